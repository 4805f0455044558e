package circlet

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"maps"
	"net/http"
	"strings"
	"time"
)

const silence = 12 * time.Second // A coordinator sends a heartbeat every five.

// Watch selects one Key, the keys with a Prefix, or the whole bucket.
type Watch struct {
	Key, Prefix string
	// OnStatus runs between two turns of the loop. current says that the loop has caught up, and err why the watch reconnects.
	OnStatus func(current bool, err error)
}

// Change is the new state of a key.
type Change[T any] struct {
	Entry[T]
	Type string // "set", "delete", or "error" if Get would fail with Err.
	Err  error
}

type event struct {
	state
	name, id string
	Current  bool
	Problem  json.RawMessage
}

type version struct{ etag, expiries string }

type watcher[T any] struct {
	*keys[T]
	yield       func(Change[T])
	known       map[string]version // Each live key.
	unconfirmed map[string]version // The known keys that a reset has not sent yet.
	cursor      string
}

// Watch yields the present state of the keys, and then their changes. It reconnects until the context
// ends, or a coordinator refuses it for good. Only that refusal, or a failed first connection, yields an error.
func (k *keys[T]) Watch(ctx context.Context, watch Watch) iter.Seq2[Change[T], error] {
	return k.WatchFrom(ctx, watch, "", nil)
}

// WatchFrom is like Watch, but resumes after a cursor that onCursor got earlier, unless that is "".
// onCursor gets "" when all live keys follow, and a cursor whenever the loop has handled a batch of changes.
func (k *keys[T]) WatchFrom(ctx context.Context, watch Watch, cursor string, onCursor func(string)) iter.Seq2[Change[T], error] {
	if watch.OnStatus == nil {
		watch.OnStatus = func(bool, error) {}
	}
	return func(yield func(Change[T], error) bool) {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		w := watcher[T]{keys: k, cursor: cursor, known: map[string]version{}, yield: func(change Change[T]) {
			if ctx.Err() == nil && !yield(change, nil) {
				stop()
			}
		}}
		r := request{method: "GET", route: "watch/" + k.kind, names: []string{k.name}}
		wasOpen, stallTimeout, openBy := false, silence, time.Now().Add(callTime)
		if end, ok := ctx.Deadline(); ok && end.Before(openBy) {
			openBy = end
		}
		for failures := 0; ; failures++ {
			r.query = fields{"key": watch.Key, "prefix": watch.Prefix, "cursor": w.resumeAt()}
			began, opening := time.Now(), attemptTime
			if failures < len(k.client.urls)-1 {
				opening = time.Second
			}
			err := k.client.stream(ctx, r, opening, stallTimeout, func(e event) error {
				wasOpen = true
				if onCursor != nil && (e.name == "reset" || e.id != "") {
					onCursor(e.id)
				}
				if e.name == "cursor" {
					watch.OnStatus(e.Current, nil)
				}
				if e.Current {
					failures, stallTimeout, began = 0, silence, time.Now()
				}
				return w.handle(ctx, e)
			})
			if ctx.Err() != nil {
				return
			}
			details(err).OutcomeUnknown = false
			pause := backoff(failures)
			if !details(err).Transient || !wasOpen && time.Until(openBy) < pause {
				yield(Change[T]{}, err)
				return
			}
			watch.OnStatus(false, err)
			// A long catch-up must not be restarted for ever.
			if wasOpen && time.Since(began) > stallTimeout {
				stallTimeout *= 2
			}
			sleep(ctx, pause)
		}
	}
}

func (w *watcher[T]) resumeAt() string {
	for _, each := range w.known {
		// A resumed stream is late with the expiry of values that came before its cursor.
		if each.expiries != "" {
			return ""
		}
	}
	return w.cursor
}

func (w *watcher[T]) handle(ctx context.Context, e event) error {
	switch e.name {
	case "reset":
		w.cursor, w.unconfirmed = "", maps.Clone(w.known)
	case "cursor":
		w.cursor = cmp.Or(e.id, w.cursor)
	case "synced":
		for key := range w.unconfirmed {
			w.report(key, version{}, Entry[T]{}, ErrNotFound)
		}
	case "unreadable":
		w.report(e.Key, version{}, Entry[T]{}, problemError(http.StatusOK, e.Problem))
	case "change":
		now := version{etag: e.ETag}
		for _, each := range e.live() {
			now.expiries += each.ExpiresAt
		}
		if now.etag != "" && w.known[e.Key] == now {
			delete(w.unconfirmed, e.Key)
			return nil
		}
		entry, err := w.resolve(ctx, e.state)
		if details(err).Transient {
			return err
		}
		w.report(e.Key, now, entry, err)
	}
	return nil
}

func (w *watcher[T]) report(key string, now version, entry Entry[T], err error) {
	change := Change[T]{Entry: entry, Type: "set"}
	change.Key, w.known[key] = key, now
	delete(w.unconfirmed, key)
	if errors.Is(err, ErrNotFound) {
		change.Type = "delete"
		delete(w.known, key)
	} else if err != nil {
		change.Type, change.Err = "error", err
	}
	w.yield(change)
}

// stream passes on the events of one response, and fails when it ends or makes no progress.
func (c *Client) stream(ctx context.Context, r request, opening, stallTimeout time.Duration, handle func(event) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(opening, func() { cancel(errors.New("the stream has stalled")) })
	defer stall.Stop()
	return c.attempt(ctx, r, func(in *http.Response) error {
		if !strings.HasPrefix(in.Header.Get("Content-Type"), "text/event-stream") {
			return cmp.Or(new(response).read(in), errors.New("the response is no event stream"))
		}
		stall.Reset(stallTimeout)
		// A bufio.Scanner would end at a long line.
		lines, block := bufio.NewReader(in.Body), fields{}
		for {
			line, err := lines.ReadString('\n')
			if err = cmp.Or(context.Cause(ctx), err); err != nil {
				return err
			}
			if name, text, ok := strings.Cut(line, ":"); ok {
				block[name] = strings.TrimSpace(text)
				continue
			}
			e, data := event{name: block["event"], id: block["id"]}, []byte(block["data"])
			clear(block)
			switch e.name {
			case "error":
				// A new stream may succeed, with a fresh token or on another coordinator.
				problem := problemError(in.StatusCode, data)
				problem.Transient = true
				return problem
			case "reset", "change", "unreadable", "synced", "cursor":
				if err := parse(data, &e); err != nil {
					return err
				}
				// The timer rests meanwhile, so that a slow loop does not make the coordinator look silent.
				isProgress := (e.name != "cursor" || e.Current) && stall.Stop()
				if err := handle(e); err != nil {
					return err
				}
				if isProgress {
					stall.Reset(stallTimeout)
				}
			}
		}
	})
}
