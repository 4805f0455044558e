package circlet

import (
	"context"
	"errors"
	"net/http"
)

// Bucket has ordinary keys, which keep concurrent writes as siblings. Values are JSON, unless T is []byte.
type Bucket[T any] struct{ keys[T] }

// NewBucket returns a bucket's ordinary keys. merge combines concurrent values, which it gets oldest first.
// If it is nil, reading such values fails with [ErrConflict].
func NewBucket[T any](client *Client, name string, merge func([]T) T) *Bucket[T] {
	return &Bucket[T]{keys[T]{client: client, kind: "kv", name: name, merge: merge}}
}

// Set creates the value, or replaces all present ones.
func (b *Bucket[T]) Set(ctx context.Context, key string, value T, options ...Option) error {
	r := b.request("PUT", key, options...)
	r.query["replace"] = "1"
	return b.inTurn(ctx, key, func(ctx context.Context) error {
		_, err := b.put(ctx, r, value, nil)
		return err
	})
}

// Update stores and returns the result of change, which gets the zero T for a key without a value.
// A concurrent write becomes a sibling, which a read merges.
func (b *Bucket[T]) Update(ctx context.Context, key string, change func(T) (T, error), options ...Option) (value T, err error) {
	if err := refuseIdempotencyKey(options); err != nil {
		return value, err
	}
	err = b.inTurn(ctx, key, func(ctx context.Context) error {
		for {
			s, err := b.readForUpdate(ctx, key)
			if err != nil {
				return err
			}
			entry, err := resolve(s, b.merge)
			if err != nil && !errors.Is(err, ErrNotFound) {
				return err
			}
			headers := with(entry.headers, fields{"Circlet-Context": s.Context})
			if s.SiblingsOmitted == 0 || err != nil {
				if value, err = change(entry.Value); err != nil {
					return err
				}
				_, err = b.put(ctx, b.request("PUT", key, options...), value, headers)
				return err
			}
			// Storing the merge of these siblings makes room for the rest.
			if _, err := b.put(ctx, b.request("PUT", key, KeepTTL()), entry.Value, headers); err != nil {
				return err
			}
		}
	})
	return value, err
}

// Delete reports whether the key had a value. It reads first, so that a retry deletes no later write.
func (b *Bucket[T]) Delete(ctx context.Context, key string) (existed bool, err error) {
	err = b.inTurn(ctx, key, func(ctx context.Context) error {
		for {
			s, err := b.read(ctx, b.request("GET", key))
			if err != nil || s.Status == http.StatusNotFound {
				return err
			}
			existed = true
			_, err = b.write(ctx, b.request("DELETE", key), fields{"Circlet-Context": s.Context})
			if err != nil || s.SiblingsOmitted == 0 {
				return err
			}
		}
	})
	return existed, err
}

// With a merge, readForUpdate goes on without owners that are down: a value that they hold becomes a sibling.
func (b *Bucket[T]) readForUpdate(ctx context.Context, key string) (state, error) {
	r := b.request("GET", key)
	if b.merge == nil {
		return b.read(ctx, r)
	}
	r.isFinal = func(e *Error) bool { return e.ownersDown }
	s, err := b.read(ctx, r)
	if failure := details(err); failure.ownersDown && failure.got > 0 {
		r.query["r"] = "1"
		s, err = b.read(ctx, r)
	}
	if details(err).ownersDown {
		return state{Status: http.StatusNotFound}, nil
	}
	return s, err
}
