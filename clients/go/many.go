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
	unique, values := distinct(keys), map[string]T{}
	var resolving sync.Mutex // Also keeps the caller's merge from running concurrently.
	errs := inParts(ctx, unique, func(ctx context.Context, part []string) []error {
		states, err := k.readBatch(ctx, part, k.needsGets)
		if err != nil && !k.needsGets(details(err)) {
			return slices.Repeat([]error{err}, len(part))
		}
		errs := make([]error, len(part))
		inParallel(len(part), func(i int) {
			s, ok := states[part[i]]
			if !ok {
				if s, errs[i] = k.readWhole(ctx, part[i]); errs[i] != nil {
					return
				}
			}
			resolving.Lock()
			defer resolving.Unlock()
			if entry, err := resolve(s, k.merge); err == nil {
				values[part[i]] = entry.Value
			} else if !errors.Is(err, ErrNotFound) {
				errs[i] = err
			}
		})
		return errs
	})
	if failures := failuresOf(unique, errs); len(failures) > 0 {
		return values, &BatchError{failures}
	}
	return values, nil
}

// needsGets reports whether single gets may succeed although their batch has failed.
// A proxy may refuse only the batch, and a single get of an atomic key needs none.
func (k *keys[T]) needsGets(e *Error) bool {
	isRefusal := e.Status/100 == 4 && e.Status != http.StatusRequestTimeout && e.Status != http.StatusTooManyRequests
	// While large responses fill a coordinator's memory, it refuses a batch but serves small gets.
	lacksRoom := e.Code == "overloaded" && e.Reason != "rate"
	return k.kind == "atomic" && (isRefusal || lacksRoom)
}

// get is an operation of a batch.
type get struct {
	Op     string `json:"op"`
	Bucket string `json:"bucket"`
	Key    string `json:"key"`
	Atomic bool   `json:"atomic,omitempty"`
}

// readBatch returns the keys that one request could read with all their siblings.
// The others need a get each, which retries or says why it fails.
func (k *keys[T]) readBatch(ctx context.Context, keys []string, isFinal func(*Error) bool) (map[string]state, error) {
	// JSON would turn a name that is not UTF-8 into another name.
	if len(keys) == 0 || !utf8.ValidString(k.name) || slices.ContainsFunc(keys, func(key string) bool { return !utf8.ValidString(key) }) {
		return nil, nil
	}
	var gets []get
	for _, key := range keys {
		gets = append(gets, get{"get", k.name, key, k.kind == "atomic"})
	}
	r := request{method: "POST", route: "batch", query: k.quorum, onlyReads: true, isFinal: isFinal}
	in, err := k.client.call(ctx, r.withJSON("operations", gets))
	var batch struct{ Results []state }
	if err != nil || parse(in.body, &batch) != nil || len(batch.Results) != len(keys) {
		return nil, err
	}
	states := map[string]state{}
	for i, s := range batch.Results {
		if isRead := s.Status == http.StatusOK || s.Status == http.StatusMultipleChoices || s.Status == http.StatusNotFound; isRead && s.SiblingsOmitted == 0 {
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
	putsOf := func(_ context.Context, keys []string) map[string]*request {
		requests := map[string]*request{}
		for _, key := range keys {
			requests[key] = new(k.replacing(puts[key]))
		}
		return requests
	}
	set := func(ctx context.Context, key string) error { return k.replace(ctx, puts[key]) }
	_, err := writeEach(ctx, slices.Collect(maps.Keys(puts)), batchedWrites{k.client, k.kind, k.name, putsOf, set})
	return err
}

// DeleteMany deletes each key, and fails as SetMany does.
func (k *keys[T]) DeleteMany(ctx context.Context, keys []string) error {
	_, err := k.deleteEach(ctx, distinct(keys))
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
		if batch = append(batch, key); len(batch) == partMax {
			count, err := k.deleteEach(ctx, batch)
			if deleted, batch = deleted+count, nil; err != nil {
				return deleted, err
			}
		}
	}
	count, err := k.deleteEach(ctx, batch)
	return deleted + count, err
}

func (k *keys[T]) deleteEach(ctx context.Context, keys []string) (int, error) {
	return writeEach(ctx, keys, batchedWrites{k.client, k.kind, k.name, k.deletesOf, k.delete})
}

// deletesOf reads ordinary keys first, as a single delete does.
func (k *keys[T]) deletesOf(ctx context.Context, keys []string) map[string]*request {
	requests := map[string]*request{}
	if k.kind == "atomic" {
		for _, key := range keys {
			requests[key] = new(k.request("DELETE", key))
		}
		return requests
	}
	states, err := k.readBatch(ctx, keys, func(*Error) bool { return true })
	if err != nil {
		return nil // Each key gets a single call, which retries or says why it fails.
	}
	for key, s := range states {
		if requests[key] = nil; s.Status != http.StatusNotFound {
			requests[key] = new(k.request("DELETE", key))
			requests[key].headers["Circlet-Context"] = s.Context
		}
	}
	return requests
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
func writeEach(ctx context.Context, keys []string, writes batchedWrites) (int, error) {
	errs := inParts(ctx, keys, writes.run)
	failures := failuresOf(keys, errs)
	if len(failures) == 0 {
		return len(keys), nil
	}
	failure := &Error{Code: "batch_failed", Transient: true, OutcomeUnknown: len(failures) < len(keys), cause: &BatchError{failures}}
	for _, err := range failures {
		failure.OutcomeUnknown = failure.OutcomeUnknown || OutcomeUnknown(err)
		failure.Transient = failure.Transient && details(err).Transient
	}
	failure.Detail = fmt.Sprintf("%d of the keys could not be written. The first: %v", len(failures), cmp.Or(errs...))
	return len(keys) - len(failures), failure
}

func failuresOf(keys []string, errs []error) map[string]error {
	failures := map[string]error{}
	for i, err := range errs {
		if err != nil {
			failures[keys[i]] = err
		}
	}
	return failures
}

func distinct(keys []string) []string { return slices.Compact(slices.Sorted(slices.Values(keys))) }
