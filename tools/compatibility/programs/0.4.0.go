// Wrappers and test doubles of what 0.4.0 added. It needs a cluster at CIRCLET_URL.
package main

import (
	"context"
	"iter"
	"log"
	"time"

	"circlet"
)

type (
	ctx    = context.Context
	entry  = circlet.Entry[int]
	option = circlet.Option
)

type keys interface {
	Has(ctx, string) (bool, error)
	SetMany(ctx, map[string]int, ...option) error
	DeleteMany(ctx, []string) error
	DeleteAll(ctx) (int, error)
	DeletePrefix(ctx, string) (int, error)
	KeysAndFolders(ctx, circlet.Range, string) iter.Seq2[string, error]
	WatchFrom(ctx, circlet.Watch, string, func(string)) iter.Seq2[circlet.Change[int], error]
}

type atomicKeys interface {
	keys
	Put(ctx, string, int, ...option) (entry, error)
	Take(ctx, string) (int, error)
	DeleteWith(ctx, string, ...option) (bool, error)
	TouchIf(ctx, string, time.Duration, option) (bool, error)
	PatchEntry(ctx, string, []circlet.Operation, ...option) (circlet.Entry[int64], error)
	Holder(ctx, string) (*circlet.Holder, error)
	WatchHolder(ctx, string) iter.Seq2[*circlet.Holder, error]
	In(*circlet.Transaction) circlet.Steps[int]
	Into(string, *entry) circlet.Read
}

type client interface {
	Transaction() *circlet.Transaction
	Transact(ctx, func(*circlet.Transaction) error) error
	Snapshot(ctx, ...circlet.Read) error
	Do(ctx, string, string, map[string]string, []byte) (circlet.Response, error)
}

var (
	_ keys                                     = (*circlet.Bucket[int])(nil)
	_ interface{ SetValue(ctx, string) error } = (*circlet.Lock)(nil)

	// These have only exported fields, so a double may leave their names out.
	_       = circlet.Holder{1, "ada"}
	_       = circlet.Response{200, nil, nil}
	_       = circlet.Committed{ETag: `"a"`, Revision: 7}
	_ error = &circlet.TransactionError{Bucket: "b", Key: "k"}
)

// counting counts the runs of each function.
type counting struct {
	client
	runs int
}

func (w *counting) Transact(c ctx, work func(*circlet.Transaction) error) error {
	return w.client.Transact(c, func(tx *circlet.Transaction) error { w.runs++; return work(tx) })
}

// bare returns only the revision of what it has stored.
type bare struct{ *circlet.Atomic[int] }

func (b bare) Put(c ctx, key string, value int, options ...option) (entry, error) {
	stored, err := b.Atomic.Put(c, key, value, options...)
	return entry{Revision: stored.Revision}, err
}

func main() {
	c, real := context.Background(), must(circlet.New(circlet.Config{}))
	wrapped := &counting{client: real}
	var counters atomicKeys = bare{circlet.NewAtomic[int](real, time.Now().String())}
	stored := must(counters.Put(c, "k", 1))
	err := wrapped.Transact(c, func(tx *circlet.Transaction) error {
		counters.In(tx).CheckRevision("k", stored.Revision).Set("k", 2)
		return nil
	})
	if value := must(counters.Take(c, "k")); err != nil || value != 2 || wrapped.runs != 1 {
		log.Fatal(err, value, wrapped.runs)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
