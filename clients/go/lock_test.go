package circlet_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"circlet"
)

func expectFree(t *testing.T) {
	t.Helper()
	wait, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	lock, err := circlet.NewAtomic[any](direct, t.Name()).Lock(wait, "k")
	expect(t, err, nil)
	expect(t, lock.Unlock(), nil)
}

func TestAPanicOrACancellationAfterTheGrantLeavesNoLockHeld(t *testing.T) {
	type locks = circlet.Atomic[any]
	for _, acquire := range []func(*locks, context.Context, string, ...circlet.Option) (*circlet.Lock, error){(*locks).Lock, (*locks).TryLock} {
		panicking := through(func(r *http.Request) (*http.Response, error) {
			must(forward(r)).Body.Close()
			panic("a bug")
		})
		func() {
			defer func() { expect(t, recover(), any("a bug")) }()
			must(acquire(circlet.NewAtomic[any](panicking, t.Name()), ctx, "k", circlet.WithTTL(time.Hour)))
		}()
		expectFree(t)

		client, short := cutOff(loseResponse)
		_, err := acquire(circlet.NewAtomic[any](client, t.Name()), short, "k", circlet.WithTTL(time.Hour))
		expect(t, circlet.OutcomeUnknown(err), true)
		expectFree(t)
	}
}
