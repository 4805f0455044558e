package circlet

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	writersMax = 8 // Each takes one of an atomic key's receipts.
	pageMax    = 1000
)

// Range selects the keys with Prefix, from Start up to but not including End. The zero Range selects all.
type Range struct {
	Prefix, Start, End string
	Reverse            bool
	Limit              int // The most keys to yield, or 0 for all.
}

// keys has the calls that ordinary and atomic keys share.
type keys[T any] struct {
	client     *Client
	kind, name string
	merge      func([]T) T
}

// Get returns the value, or [ErrNotFound].
func (k *keys[T]) Get(ctx context.Context, key string) (T, error) {
	entry, err := k.GetEntry(ctx, key)
	return entry.Value, err
}

// GetEntry returns the value with its version and the time that it has left, or [ErrNotFound].
func (k *keys[T]) GetEntry(ctx context.Context, key string) (Entry[T], error) {
	s, err := k.readWhole(ctx, key)
	if err != nil {
		return Entry[T]{}, err
	}
	return resolve(s, k.merge)
}

// Touch sets the lifetime, or removes the expiry with 0. It reports whether the key has a value.
func (k *keys[T]) Touch(ctx context.Context, key string, ttl time.Duration) (bool, error) {
	r := k.request("POST", key, WithTTL(ttl))
	r.route = "touch/" + k.kind
	in, err := k.send(ctx, r)
	return err == nil && in.status != http.StatusNotFound, err
}

// Keys yields the keys in UTF-8 order. It ends with an error rather than omit any.
func (k *keys[T]) Keys(ctx context.Context, within Range) iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		if err := k.list(ctx, within, "0", func(s state) (bool, bool) { return true, yield(s.Key, nil) }); err != nil {
			yield("", err)
		}
	}
}

// Entries is like Keys, but also yields the values. It goes on after the error of a single key.
func (k *keys[T]) Entries(ctx context.Context, within Range) iter.Seq2[Entry[T], error] {
	return func(yield func(Entry[T], error) bool) {
		err := k.list(ctx, within, "1", func(s state) (bool, bool) {
			entry, err := k.resolve(ctx, s)
			entry.Key = s.Key
			isGone := errors.Is(err, ErrNotFound)
			return !isGone, isGone || yield(entry, err)
		})
		if err != nil {
			yield(Entry[T]{}, err)
		}
	}
}

func (k *keys[T]) list(ctx context.Context, within Range, values string, yield func(state) (counts, goesOn bool)) error {
	if within.Limit < 0 {
		return invalid("A Limit must not be negative.")
	}
	left := cmp.Or(within.Limit, math.MaxInt)
	query := fields{"prefix": within.Prefix, "start": within.Start, "end": within.End, "reverse": strconv.FormatBool(within.Reverse), "values": values}
	for {
		query["limit"] = strconv.Itoa(min(left, pageMax))
		page, err := k.completePage(ctx, query)
		if err != nil {
			return err
		}
		for _, key := range page.Keys {
			page.Objects = append(page.Objects, state{Key: key})
		}
		for _, s := range page.Objects {
			counts, goesOn := yield(s)
			if counts {
				left--
			}
			if !goesOn || left == 0 {
				return nil
			}
		}
		if query["cursor"] = page.Cursor; page.Cursor == "" {
			return nil
		}
	}
}

type keyPage struct {
	Keys               []string
	Objects            []state
	Cursor             string
	Complete, Degraded bool
}

func (k *keys[T]) completePage(ctx context.Context, query fields) (keyPage, error) {
	ctx, cancel := bounded(ctx)
	defer cancel()
	for failures := 0; ; failures++ {
		var page keyPage
		in, err := k.send(ctx, request{method: "GET", route: k.kind, names: []string{k.name}, query: query})
		if err == nil {
			err = parse(in.body, &page)
		}
		isCutShort := failures > 0 && ctx.Err() != nil
		if err != nil && !isCutShort || page.Complete && !page.Degraded {
			return page, err
		}
		if !sleep(ctx, backoff(failures)) {
			return page, &Error{Code: "incomplete_listing", Detail: "Too few replicas replied.", Transient: true, cause: ctx.Err()}
		}
	}
}

func (k *keys[T]) resolve(ctx context.Context, s state) (Entry[T], error) {
	// A get has room for more siblings than a page or an event has.
	if s.SiblingsOmitted > 0 {
		return k.GetEntry(ctx, s.Key)
	}
	return resolve(s, k.merge)
}

func (k *keys[T]) request(method, key string, options ...Option) request {
	all := combined(options)
	headers := fields{"Circlet-TTL": all.ttl, "Idempotency-Key": all.idempotencyKey}
	return request{method: method, route: k.kind, names: []string{k.name, key}, query: fields{}, headers: headers, invalid: all.err}
}

// inTurn keeps the client's own calls from making siblings or contending.
func (k *keys[T]) inTurn(ctx context.Context, key string, work func(context.Context) error) error {
	return k.client.gates.run(ctx, k.request("", key).path(), 1, work)
}

func (k *keys[T]) send(ctx context.Context, r request) (in response, err error) {
	err = k.client.gates.run(ctx, "", requestsMax, func(ctx context.Context) error {
		in, err = k.client.send(ctx, r)
		return err
	})
	return in, err
}

func (k *keys[T]) read(ctx context.Context, r request) (state, error) {
	in, err := k.send(ctx, r)
	if err != nil {
		return state{}, err
	}
	return stateOf(r.names[1], in)
}

func (k *keys[T]) readWhole(ctx context.Context, key string) (state, error) {
	s, err := k.read(ctx, k.request("GET", key))
	if err == nil && s.SiblingsOmitted > 0 {
		err = &Error{Code: "incomplete_siblings", Detail: "The key has too many siblings. Update or set it."}
	}
	return s, err
}

func (k *keys[T]) write(ctx context.Context, r request, headers fields) (in response, err error) {
	err = k.client.gates.run(ctx, r.path(), writersMax, func(ctx context.Context) error {
		// With the caller's key, even the first attempt may follow one of another call.
		identity := fields{"Circlet-Retry": "true"}
		if r.headers["Idempotency-Key"] == "" {
			var done func()
			identity, done = numberWrite(r.path())
			defer done()
		}
		r.headers = with(with(r.headers, headers), identity)
		in, err = k.send(ctx, r)
		return err
	})
	return in, err
}

func (k *keys[T]) put(ctx context.Context, r request, value T, headers fields) (in response, err error) {
	if r.headers["Content-Type"], r.body, err = encode(value); err != nil {
		return in, err
	}
	if in, err = k.write(ctx, r, headers); err != nil {
		return in, err
	}
	minute := time.Now().Unix() / 60
	if strings.Contains(in.header.Get("Circlet-Warning"), "bucket_ttl") && k.client.warnedIn.Swap(minute) != minute {
		slog.Warn("circlet: a value may lack its bucket's TTL", "bucket", k.name)
	}
	return in, nil
}
