package circlet_test

import (
	"context"
	"errors"
	"math"
	"runtime/debug"
	"strings"
	"testing"

	"circlet"
)

// readPair reads two keys that are equal in every committed state. If it tears, it changes both between its gets.
func readPair(keys *circlet.Atomic[float64], tx *circlet.Transaction, tears bool) (a, b float64) {
	a, _ = keys.In(tx).Get(ctx, "a")
	if tears {
		rival := direct.Transaction()
		keys.In(rival).Set("a", a+1).Set("b", a+1)
		must(rival.Commit(ctx))
	}
	b, _ = keys.In(tx).Get(ctx, "b")
	return a, b
}

func TestTransactRunsAgainAfterAPanicOrAnInvalidStepThatRestsOnATornRead(t *testing.T) {
	keys := circlet.NewAtomic[float64](direct, t.Name())
	for _, compute := range []func(a, b float64) float64{
		func(a, b float64) float64 { return []float64{0}[int(b-a)] },
		func(a, b float64) float64 { return math.Sqrt(a - b) }, // JSON has no NaN.
	} {
		runs := 0
		expect(t, direct.Transact(ctx, func(tx *circlet.Transaction) error {
			runs++
			keys.In(tx).Set("c", compute(readPair(keys, tx, runs == 1)))
			return nil
		}), nil)
		expect(t, runs, 2)
	}
}

func fail() { panic("a bug") }

func TestTransactPassesOnAPanicFromAConsistentViewWithItsStack(t *testing.T) {
	keys := circlet.NewAtomic[float64](direct, t.Name())
	defer func() {
		expect(t, recover(), "a bug")
		expect(t, strings.Contains(string(debug.Stack()), "circlet_test.fail"), true)
		expect(t, must(keys.Has(ctx, "c")), false)
	}()
	must(0, direct.Transact(ctx, func(tx *circlet.Transaction) error {
		readPair(keys, tx, false)
		keys.In(tx).Set("c", 1)
		fail()
		return nil
	}))
}

func TestTransactReturnsAnErrorIfItCannotTellWhetherAPanicCounts(t *testing.T) {
	short, cancel := context.WithCancel(ctx)
	defer cancel()
	err := direct.Transact(short, func(tx *circlet.Transaction) error {
		readPair(circlet.NewAtomic[float64](direct, t.Name()), tx, true)
		cancel()
		fail()
		return nil
	})
	expect(t, errors.Is(err, context.Canceled), true)
	expect(t, strings.Contains(err.Error(), "had panicked"), true)
}

func TestACallThatIsCancelledWhileItWaitsForItsTurnWritesNothing(t *testing.T) {
	keys := circlet.NewAtomic[int](direct, t.Name())
	count := func(tx *circlet.Transaction) {
		n, _ := keys.In(tx).Get(ctx, "n")
		keys.In(tx).Set("n", n+1)
	}
	runs := 0
	expect(t, direct.Transact(ctx, func(tx *circlet.Transaction) error {
		count(tx)
		if runs++; runs == 1 {
			must(keys.Increment(ctx, "n", 1))
			return nil
		}
		short, cancel := context.WithCancel(ctx)
		defer cancel()
		err := direct.Transact(short, func(nested *circlet.Transaction) error {
			count(nested)
			cancel()
			return nil
		})
		expect(t, errors.Is(err, context.Canceled) && !circlet.OutcomeUnknown(err), true)
		return nil
	}), nil)
	expect(t, must(keys.Get(ctx, "n")), 2)
}

func TestASetKeepsTheLabelsOfAnEarlierStepOnlyIfTheKeyWasRead(t *testing.T) {
	keys := circlet.NewAtomic[int](direct, t.Name())
	for _, key := range []string{"read", "blind"} {
		must(keys.Put(ctx, key, 0, circlet.WithMeta(map[string]string{"by": "ada"}), circlet.WithContentType("text/old")))
	}
	expect(t, direct.Transact(ctx, func(tx *circlet.Transaction) error {
		_, err := keys.In(tx).Get(ctx, "read")
		for _, key := range []string{"read", "blind"} {
			keys.In(tx).Set(key, 1, circlet.WithMeta(map[string]string{"by": "bob"})).Set(key, 2)
		}
		return err
	}), nil)
	read, blind := must(keys.GetEntry(ctx, "read")), must(keys.GetEntry(ctx, "blind"))
	expect(t, read.Meta(), map[string]string{"by": "bob"})
	expect(t, read.ContentType(), "text/old")
	expect(t, blind.Meta(), map[string]string{})
	expect(t, blind.ContentType(), "application/json")
}
