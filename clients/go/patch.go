package circlet

import (
	"context"
	"encoding/json"
	"strings"
	"time"
)

const counterMax = 1<<53 - 1

// Path names a member of a JSON value, from the outermost object inwards. The empty Path is the whole value.
type Path []string

// Operation is one step of [Atomic.Patch]. The methods of [Path] make them.
type Operation struct{ fields map[string]any }

// Increment adds to an integer, which is 0 if it is missing.
func (p Path) Increment(by int64) Operation { return p.IncrementWithin(by, -counterMax, counterMax) }

// IncrementWithin is like Increment, but the patch fails with [ErrOutOfRange] if the sum would be below low or above high.
func (p Path) IncrementWithin(by, low, high int64) Operation {
	return p.operation("increment", map[string]any{"by": by, "min": max(low, -counterMax), "max": min(high, counterMax)})
}

// Add adds strings to a set, which is stored as a sorted array.
func (p Path) Add(values ...string) Operation {
	return p.operation("add", map[string]any{"values": append([]string{}, values...)})
}

// Remove removes strings from a set.
func (p Path) Remove(values ...string) Operation {
	return p.operation("remove", map[string]any{"values": append([]string{}, values...)})
}

// Set replaces the member with the value's JSON.
func (p Path) Set(value any) Operation { return p.operation("set", map[string]any{"value": value}) }

// Unset removes the member.
func (p Path) Unset() Operation { return p.operation("unset", map[string]any{}) }

func (p Path) operation(op string, fields map[string]any) Operation {
	fields["op"], fields["path"] = op, append([]string{}, p...) // A nil slice would be null.
	return Operation{fields}
}

// Patch applies all operations to the key's JSON value, or none, and returns the sum of the first increment.
// It keeps the expiry. A TTL applies if this creates the key. If T has an UnmarshalJSON that refuses an empty object,
// the key must have a value, unless an option gives another condition.
func (a *Atomic[T]) Patch(ctx context.Context, key string, operations []Operation, options ...Option) (counter int64, err error) {
	entry, err := a.PatchEntry(ctx, key, operations, options...)
	return entry.Value, err
}

// PatchEntry is like Patch, but returns the sum as the Value of an entry with the key's new version and expiry.
func (a *Atomic[T]) PatchEntry(ctx context.Context, key string, operations []Operation, options ...Option) (Entry[int64], error) {
	if combined(putOptions, options...).kinds&conditionOption != 0 || !requiresFields[T]() {
		return a.patch(ctx, key, operations, options)
	}
	entry, err := a.patch(ctx, key, operations, append([]Option{IfExists(), refusingIdleTTL(options)}, options...))
	explainMissingValue(err)
	return entry, err
}

// refusingIdleTTL fails a patch that cannot create its key, if it has a TTL that is only for a new key.
func refusingIdleTTL(options []Option) Option {
	if ttl := combined(putOptions, options...).ttl; ttl == "" || strings.HasPrefix(ttl, "keep") {
		return Option{}
	}
	return Option{err: invalid("A patch keeps the expiry, and creates no key for a type that requires fields, so WithTTL would do nothing. Use Update or Touch to change the expiry.")}
}

// explainMissingValue says where the condition came from, because the caller gave none.
func explainMissingValue(err error) {
	if failure := details(err); failure.Is(ErrPreconditionFailed) {
		failure.Detail = "The key has no value. A patch creates none for a type that requires fields. Set the whole value first."
	}
}

func (a *Atomic[T]) patch(ctx context.Context, key string, operations []Operation, options []Option) (entry Entry[int64], err error) {
	list, err := encodeOperations(operations)
	if err != nil {
		return entry, err
	}
	r := a.request("PATCH", key, combined(putOptions&^labelOption, options...))
	in, err := a.write(ctx, r.withJSON("operations", list))
	var result struct{ Counter int64 }
	if err == nil {
		err = parse(in.body, &result)
	}
	if err != nil {
		return entry, err
	}
	s, err := stateOf(key, in)
	ttl := time.Duration(s.TTLSeconds) * time.Second
	return Entry[int64]{Key: key, Value: result.Counter, ETag: s.ETag, Revision: s.Revision, TTL: ttl, ExpiresAt: s.expiry()}, err
}

func encodeOperations(operations []Operation) (list []json.RawMessage, err error) {
	list = make([]json.RawMessage, len(operations))
	for i, operation := range operations {
		if _, list[i], err = encode(operation.fields); err != nil {
			return nil, err
		}
	}
	return list, nil
}
