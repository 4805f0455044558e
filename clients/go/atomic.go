package circlet

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"
)

// Atomic has atomic keys, which have one value and need a majority of their owners.
type Atomic[T any] struct{ keys[T] }

// NewAtomic returns a bucket's atomic keys. Values are JSON, unless T is []byte.
func NewAtomic[T any](client *Client, name string) *Atomic[T] {
	return &Atomic[T]{keys[T]{client: client, kind: "atomic", name: name}}
}

// Set creates or replaces the value.
func (a *Atomic[T]) Set(ctx context.Context, key string, value T, options ...Option) error {
	_, err := a.put(ctx, a.request("PUT", key, options...), value, nil)
	return err
}

// CompareAndSet writes only if the key is as GetEntry returned it. The zero Entry expects a key without a value.
func (a *Atomic[T]) CompareAndSet(ctx context.Context, key string, expected Entry[T], value T, options ...Option) (bool, error) {
	_, ok, err := a.putIf(ctx, key, expected, value, options)
	return ok, err
}

// PutIf is like CompareAndSet, but also returns the new entry, which the next conditional write can expect.
// The entry's TTL follows from the options, so it lacks a TTL that the bucket has set.
func (a *Atomic[T]) PutIf(ctx context.Context, key string, expected Entry[T], value T, options ...Option) (Entry[T], bool, error) {
	// A form's "*" or list of tags would pass for any version.
	if strings.ContainsAny(expected.ETag, "*,") {
		return Entry[T]{}, false, &Error{Code: "invalid_parameter", Detail: "The ETag must be that of one entry."}
	}
	return a.putIf(ctx, key, expected, value, options)
}

func (a *Atomic[T]) putIf(ctx context.Context, key string, expected Entry[T], value T, options []Option) (Entry[T], bool, error) {
	in, err := a.put(ctx, a.request("PUT", key, options...), value, with(expected.headers, condition(expected.ETag)))
	if ok, err := wasMet(err); !ok {
		return Entry[T]{}, false, err
	}
	entry := Entry[T]{Key: key, Value: value, ETag: in.header.Get("Circlet-ETag"), TTL: expected.TTL, headers: expected.headers}
	if ttl := combined(options).ttl; ttl != "keep" {
		whole, _ := strconv.Atoi(ttl) // No TTL counts as 0.
		entry.TTL = time.Duration(whole) * time.Second
	}
	return entry, true, nil
}

// CompareAndDelete deletes the key only if it is as GetEntry returned it.
func (a *Atomic[T]) CompareAndDelete(ctx context.Context, key string, expected Entry[T]) (bool, error) {
	_, err := a.write(ctx, a.request("DELETE", key), condition(expected.ETag))
	return wasMet(err)
}

// Update stores and returns the result of change, which gets the zero T for a key without a value.
// It calls change again whenever another client wrote first.
func (a *Atomic[T]) Update(ctx context.Context, key string, change func(T) (T, error), options ...Option) (value T, err error) {
	if err := refuseIdempotencyKey(options); err != nil {
		return value, err
	}
	err = a.inTurn(ctx, key, func(ctx context.Context) error {
		for losses := 0; ; losses++ {
			entry, err := a.GetEntry(ctx, key)
			if err != nil && !errors.Is(err, ErrNotFound) {
				return err
			}
			if value, err = change(entry.Value); err != nil {
				return err
			}
			if ok, err := a.CompareAndSet(ctx, key, entry, value, options...); ok || err != nil {
				return err
			}
			sleep(ctx, backoff(losses)/10)
		}
	})
	return value, err
}

// Delete reports whether the key had a value, if the token may read it.
func (a *Atomic[T]) Delete(ctx context.Context, key string) (bool, error) {
	in, err := a.write(ctx, a.request("DELETE", key), nil)
	return in.header.Get("Circlet-Existed") == "true", err
}

// Increment adds to a counter and returns the sum. A TTL applies if this creates the key.
func (a *Atomic[T]) Increment(ctx context.Context, key string, by int64, options ...Option) (int64, error) {
	return a.IncrementWithin(ctx, key, by, -counterMax, counterMax, options...)
}

// IncrementWithin is like Increment, but fails with [ErrOutOfRange] if the sum would be below low or above high.
func (a *Atomic[T]) IncrementWithin(ctx context.Context, key string, by, low, high int64, options ...Option) (int64, error) {
	return a.Patch(ctx, key, []Operation{Path{}.IncrementWithin(by, low, high)}, options...)
}

func condition(etag string) fields {
	if etag == "" {
		return fields{"If-None-Match": "*"}
	}
	return fields{"If-Match": etag}
}

func wasMet(err error) (bool, error) {
	if details(err).Code == "precondition_failed" && !OutcomeUnknown(err) {
		return false, nil
	}
	return err == nil, err
}
