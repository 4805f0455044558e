package circlet

import (
	"context"
	"iter"
	"log/slog"
	"net/http"
	"time"
)

const pollMin = 200 * time.Millisecond

// Holder is who holds a lock.
type Holder struct {
	Token uint64 `json:",string"`
	Value string
}

// Holder returns the holder of a lock, or nil if it has none.
func (a *Atomic[T]) Holder(ctx context.Context, key string) (*Holder, error) {
	return holderOf(a.client.call(ctx, request{method: "GET", route: "locks", names: []string{a.name, key}}))
}

// WatchHolder yields what Holder returns, now and whenever that changes. It goes on through an outage until the
// context ends. Only a final refusal, or a failed first request, yields an error.
func (a *Atomic[T]) WatchHolder(ctx context.Context, key string) iter.Seq2[*Holder, error] {
	return func(yield func(*Holder, error) bool) {
		var etag string // Empty while the lock is free.
		for isFirst, failures := true, 0; ; isFirst = false {
			r := request{method: "GET", route: "locks", names: []string{a.name, key}}
			if !isFirst && failures == 0 {
				r.query, r.headers = fields{"wait": seconds(lockWaitMax)}, fields{"If-None-Match": etag}
				r.waits, r.isFinal = lockWaitMax, func(*Error) bool { return true }
			}
			in, err := a.client.send(ctx, r)
			if ctx.Err() != nil {
				return
			}
			now := in.header.Get("Circlet-ETag")
			if err == nil && r.waits > 0 && (now == etag || in.status == http.StatusNotModified) {
				sleep(ctx, pollMin-time.Since(in.sent)) // A coordinator that shuts down ends every wait at once.
				continue
			}
			holder, err := holderOf(in, err)
			switch {
			case err == nil:
				if (isFirst || now != etag) && !yield(holder, nil) {
					return
				}
				etag, failures = now, 0
			// A token can expire during a wait, and the next request has a fresh one.
			case r.waits > 0 || !isFirst && details(err).Transient:
				if failures++; failures == 2 {
					slog.Warn("circlet: the watch of a lock waits for the cluster", "bucket", a.name, "error", err)
				}
				sleep(ctx, backoff(failures+1))
			default:
				yield(nil, err)
				return
			}
		}
	}
}

func holderOf(in response, err error) (holder *Holder, _ error) {
	if err != nil {
		return nil, err
	}
	if in.status != http.StatusNotFound {
		err = parse(in.body, &holder)
	} else if problem := problemError(in.status, in.body); problem.Reason != "no_holder" {
		err = problem
	}
	return holder, err
}
