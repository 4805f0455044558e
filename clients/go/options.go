package circlet

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"
)

// Option changes a write or a lock.
type Option struct {
	ttl, idempotencyKey string
	err                 error
}

// WithTTL sets a value's lifetime or a lock's lease, rounded up to seconds. With 0, a value never expires.
func WithTTL(ttl time.Duration) Option {
	if ttl > 0 && ttl < time.Millisecond {
		return Option{err: invalid(fmt.Sprintf("A TTL of %v is too short. For seconds, multiply it by time.Second.", ttl))}
	}
	return Option{ttl: seconds(ttl)}
}

// KeepTTL makes the new value expire when the present one does.
func KeepTTL() Option { return Option{ttl: "keep"} }

// WithIdempotencyKey makes all calls with this name and the same arguments one write, also from other processes.
// An atomic key remembers the name and the result for ten minutes, and an ordinary key the name for a day.
// Update and locks refuse it.
func WithIdempotencyKey(name string) Option {
	if name == "" || len(name) > 128 || strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' }) {
		return Option{err: invalid("An idempotency key must have 1 to 128 visible ASCII characters.")}
	}
	return Option{idempotencyKey: name}
}

// combined lets the last option of each kind win.
func combined(options []Option) (all Option) {
	for _, o := range options {
		all = Option{cmp.Or(o.ttl, all.ttl), cmp.Or(o.idempotencyKey, all.idempotencyKey), cmp.Or(all.err, o.err)}
	}
	return all
}

// refuseIdempotencyKey is for calls that would send another request when they are repeated.
func refuseIdempotencyKey(options []Option) error {
	if combined(options).idempotencyKey != "" {
		return invalid("Update and locks take no idempotency key. To repeat an update safely, record its id in the value.")
	}
	return nil
}

// seconds rounds away from 0, which would mean for ever.
func seconds(d time.Duration) string {
	return fmt.Sprint(int64(math.Copysign(math.Ceil(d.Abs().Seconds()), float64(d))))
}
