package circlet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"unicode/utf8"
)

const (
	batchMax   = 256
	readersMax = 32 // Of one GetMany, so that other calls still get connections.
)

// BatchError holds the error of each key that GetMany could not read. [errors.Is] and [errors.As] search them all.
type BatchError struct{ Errors map[string]error }

func (e *BatchError) Error() string {
	return fmt.Sprintf("circlet: could not read %d of the keys: %v", len(e.Errors), errors.Join(e.Unwrap()[:min(1, len(e.Errors))]...))
}

func (e *BatchError) Unwrap() (all []error) {
	for _, key := range slices.Sorted(maps.Keys(e.Errors)) {
		all = append(all, e.Errors[key])
	}
	return all
}

// GetMany returns the values of those keys that have one. They are not a snapshot.
// If some keys fail, it returns the values of the others and a [*BatchError].
func (k *keys[T]) GetMany(ctx context.Context, keys []string) (map[string]T, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	values, failures := map[string]T{}, map[string]error{}
	var results sync.Mutex
	var running sync.WaitGroup
	readers := make(chan struct{}, readersMax)
	for batch := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(keys))), batchMax) {
		states, batchErr := k.readBatch(ctx, batch)
		for _, key := range batch {
			readers <- struct{}{}
			running.Add(1)
			go func() {
				defer func() { <-readers; running.Done() }()
				s, err := states[key], batchErr
				if err == nil && (s.Status == 0 || s.SiblingsOmitted > 0) {
					s, err = k.readWhole(ctx, key)
				}
				results.Lock() // Also keeps the caller's merge from running concurrently.
				defer results.Unlock()
				var entry Entry[T]
				if err == nil {
					entry, err = resolve(s, k.merge)
				}
				if err == nil {
					values[key] = entry.Value
				} else if !errors.Is(err, ErrNotFound) {
					failures[key] = err
				}
			}()
		}
	}
	running.Wait()
	if len(failures) > 0 {
		return values, &BatchError{failures}
	}
	return values, nil
}

// readBatch returns the keys that one request could read. The others need a get each, which retries or says why it fails.
func (k *keys[T]) readBatch(ctx context.Context, keys []string) (map[string]state, error) {
	// Atomic keys have no batches. JSON would turn a name that is not UTF-8 into another name.
	if k.kind == "atomic" || !utf8.ValidString(k.name) || slices.ContainsFunc(keys, func(key string) bool { return !utf8.ValidString(key) }) {
		return nil, nil
	}
	var gets []fields
	for _, key := range keys {
		gets = append(gets, fields{"op": "get", "bucket": k.name, "key": key})
	}
	contentType, body, err := encode(map[string]any{"operations": gets})
	if err != nil {
		return nil, err
	}
	in, err := k.send(ctx, request{method: "POST", route: "batch", headers: fields{"Content-Type": contentType}, body: body})
	var batch struct{ Results []state }
	if err != nil || parse(in.body, &batch) != nil || len(batch.Results) != len(keys) {
		return nil, err
	}
	states := map[string]state{}
	for i, s := range batch.Results {
		if s.Status <= http.StatusMultipleChoices || s.Status == http.StatusNotFound {
			states[keys[i]] = s
		}
	}
	return states, nil
}
