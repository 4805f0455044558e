package circlet

import (
	"cmp"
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
	batchMax    = 256
	parallelMax = 32 // Of one call, so that other calls still get connections.
)

// BatchError holds the error of each key for which a call for many keys has failed. [errors.Is] and [errors.As] search them all.
type BatchError struct{ Errors map[string]error }

func (e *BatchError) Error() string {
	return fmt.Sprintf("circlet: the call failed for %d of the keys: %v", len(e.Errors), errors.Join(e.Unwrap()[:min(1, len(e.Errors))]...))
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
	readers := make(chan struct{}, parallelMax)
	for batch := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(keys))), batchMax) {
		states, batchErr := k.readBatch(ctx, batch)
		for _, key := range batch {
			readers <- struct{}{}
			running.Go(func() {
				defer func() { <-readers }()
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
			})
		}
	}
	running.Wait()
	if len(failures) > 0 {
		return values, &BatchError{failures}
	}
	return values, nil
}

// get is an operation of a batch.
type get struct {
	Op     string `json:"op"`
	Bucket string `json:"bucket"`
	Key    string `json:"key"`
	Atomic bool   `json:"atomic,omitempty"`
}

// readBatch returns the keys that one request could read. The others need a get each, which retries or says why it fails.
func (k *keys[T]) readBatch(ctx context.Context, keys []string) (map[string]state, error) {
	// JSON would turn a name that is not UTF-8 into another name.
	if !utf8.ValidString(k.name) || slices.ContainsFunc(keys, func(key string) bool { return !utf8.ValidString(key) }) {
		return nil, nil
	}
	var gets []get
	for _, key := range keys {
		gets = append(gets, get{"get", k.name, key, k.kind == "atomic"})
	}
	r := request{method: "POST", route: "batch", query: k.quorum, onlyReads: true}
	// A proxy may refuse only the batch, and a single get of an atomic key needs none.
	r.isFinal = func(e *Error) bool {
		isRefusal := e.Status/100 == 4 && e.Status != http.StatusRequestTimeout && e.Status != http.StatusTooManyRequests
		// While large responses fill a coordinator's memory, it refuses a batch but serves small gets.
		lacksRoom := e.Code == "overloaded" && e.Reason != "rate"
		return k.kind == "atomic" && (isRefusal || lacksRoom)
	}
	in, err := k.client.call(ctx, r.withJSON("operations", gets))
	if r.isFinal(details(err)) {
		return nil, nil
	}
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

// SetMany sets each key. It is not a transaction: if some keys fail, [errors.As] finds a [*BatchError].
func (k *keys[T]) SetMany(ctx context.Context, values map[string]T, options ...Option) error {
	puts := map[string]request{}
	for key, value := range values {
		if puts[key], _ = k.putRequest(key, value, nil, combined(ttlOption|labelOption, options...)); puts[key].invalid != nil {
			return puts[key].invalid
		}
	}
	_, err := writeEach(ctx, slices.Collect(maps.Keys(puts)), func(ctx context.Context, key string) error { return k.replace(ctx, puts[key]) })
	return err
}

// DeleteMany deletes each key, and fails as SetMany does.
func (k *keys[T]) DeleteMany(ctx context.Context, keys []string) error {
	_, err := writeEach(ctx, slices.Compact(slices.Sorted(slices.Values(keys))), k.delete)
	return err
}

// DeleteAll deletes every key. It is not a transaction, and returns how many keys it has deleted even if it fails.
func (k *keys[T]) DeleteAll(ctx context.Context) (int, error) { return k.deleteRange(ctx, Range{}) }

// DeletePrefix is like DeleteAll, for the keys with a prefix. It refuses an empty one, which is likely an unset variable.
func (k *keys[T]) DeletePrefix(ctx context.Context, prefix string) (int, error) {
	if prefix == "" {
		return 0, invalid("The prefix must not be empty. To delete every key, call DeleteAll.")
	}
	return k.deleteRange(ctx, Range{Prefix: prefix})
}

func (k *keys[T]) deleteRange(ctx context.Context, within Range) (deleted int, err error) {
	defer func() { details(err).OutcomeUnknown = OutcomeUnknown(err) || deleted > 0 }()
	var batch []string
	for key, err := range k.Keys(ctx, within) {
		if err != nil {
			return deleted, err
		}
		if batch = append(batch, key); len(batch) == batchMax {
			count, err := writeEach(ctx, batch, k.delete)
			if deleted, batch = deleted+count, nil; err != nil {
				return deleted, err
			}
		}
	}
	count, err := writeEach(ctx, batch, k.delete)
	return deleted + count, err
}

func (k *keys[T]) delete(ctx context.Context, key string) (err error) {
	if k.kind == "atomic" {
		_, err = (&Atomic[T]{*k}).Delete(ctx, key)
	} else {
		_, err = (&Bucket[T]{*k}).Delete(ctx, key)
	}
	return err
}

// writeEach returns how many writes have succeeded.
func writeEach(ctx context.Context, keys []string, write func(context.Context, string) error) (int, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	errs, slots := make([]error, len(keys)), make(chan struct{}, parallelMax)
	var running sync.WaitGroup
	for i, key := range keys {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			errs[i] = write(ctx, key)
		})
	}
	running.Wait()
	failures := map[string]error{}
	failure := &Error{Code: "batch_failed", Transient: true, cause: &BatchError{failures}}
	for i, err := range errs {
		failure.OutcomeUnknown = failure.OutcomeUnknown || err == nil || OutcomeUnknown(err)
		if err != nil {
			failures[keys[i]], failure.Transient = err, failure.Transient && details(err).Transient
		}
	}
	if len(failures) == 0 {
		return len(keys), nil
	}
	failure.Detail = fmt.Sprintf("%d of the keys could not be written. The first: %v", len(failures), cmp.Or(errs...))
	return len(keys) - len(failures), failure
}
