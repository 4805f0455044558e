// Wrappers and test doubles, written against 0.3.0. It needs a cluster at CIRCLET_URL.
package main

import (
	"context"
	"errors"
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
	Get(ctx, string) (int, error)
	GetEntry(ctx, string) (entry, error)
	GetMany(ctx, []string) (map[string]int, error)
	Set(ctx, string, int, ...option) error
	Update(ctx, string, func(int) (int, error), ...option) (int, error)
	Touch(ctx, string, time.Duration) (bool, error)
	Delete(ctx, string) (bool, error)
	Keys(ctx, circlet.Range) iter.Seq2[string, error]
	Entries(ctx, circlet.Range) iter.Seq2[entry, error]
	Watch(ctx, circlet.Watch) iter.Seq2[circlet.Change[int], error]
}

type atomicKeys interface {
	keys
	PutIf(ctx, string, entry, int, ...option) (entry, bool, error)
	CompareAndSet(ctx, string, entry, int, ...option) (bool, error)
	CompareAndDelete(ctx, string, entry) (bool, error)
	Increment(ctx, string, int64, ...option) (int64, error)
	IncrementWithin(ctx, string, int64, int64, int64, ...option) (int64, error)
	Patch(ctx, string, []circlet.Operation, ...option) (int64, error)
	Lock(ctx, string, ...option) (*circlet.Lock, error)
	TryLock(ctx, string, ...option) (*circlet.Lock, error)
}

var (
	_ keys = (*circlet.Bucket[int])(nil)
	_ interface {
		Context() ctx
		Unlock() error
	} = (*circlet.Lock)(nil)
	_ func(*circlet.Atomic[int], ctx, string, int, ...option) error = (*circlet.Atomic[int]).Set

	_ = circlet.Change[int]{Entry: entry{Key: "k", Value: 1, TTL: time.Minute}, Type: "set"}
)

// rebuilding passes on an entry that it has built from the fields of the real one.
type rebuilding struct{ *circlet.Atomic[int] }

func (r rebuilding) GetEntry(c ctx, key string) (entry, error) {
	found, err := r.Atomic.GetEntry(c, key)
	return entry{Key: found.Key, Value: found.Value, ETag: found.ETag, TTL: found.TTL}, err
}

type empty struct{ atomicKeys }

func (empty) GetEntry(ctx, string) (entry, error) { return entry{}, &circlet.Error{Code: "not_found"} }

func double(c ctx, counters atomicKeys) (bool, error) {
	found, err := counters.GetEntry(c, "k")
	if err != nil {
		return false, err
	}
	return counters.CompareAndSet(c, "k", found, 2*found.Value)
}

func main() {
	c := context.Background()
	counters := circlet.NewAtomic[int](must(circlet.New(circlet.Config{})), time.Now().String())
	must(counters.Increment(c, "k", 1))
	must(double(c, counters))
	must(double(c, rebuilding{counters}))
	if values := must(counters.GetMany(c, []string{"k", "missing"})); len(values) != 1 || values["k"] != 4 {
		log.Fatal(values)
	}
	if _, err := double(c, empty{}); !errors.Is(err, circlet.ErrNotFound) {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
