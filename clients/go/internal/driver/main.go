// The driver carries out the commands of clients/testing/driver.ts.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log"
	"math"
	"math/big"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"circlet"
)

type command struct {
	ID                                                    int
	Client, Token, CA, Op, Bucket, Key, Copy              string
	URLs                                                  []string
	Atomic, Merge, Schema                                 bool
	Value                                                 any
	Deadline                                              float64
	TTL                                                   *int64
	Max                                                   int64
	Wait                                                  *int
	If, ContentType, IdempotencyKey, Cursor, Method, Path string
	KeepTTL                                               bool
	Meta                                                  map[string]string
	Quorum                                                circlet.Quorum
	Keys                                                  []string
	Steps                                                 []command
	Range                                                 struct {
		circlet.Range
		Key    string
		Prefix *string
	}
}

type session struct {
	client *circlet.Client
	ctx    context.Context
	close  func()
	unlock chan struct{}
	locks  sync.Map
}

type handle interface {
	Has(context.Context, string) (bool, error)
	GetMany(context.Context, []string) (map[string]any, error)
	SetMany(context.Context, map[string]any, ...circlet.Option) error
	DeleteMany(context.Context, []string) error
	DeleteAll(context.Context) (int, error)
	DeletePrefix(context.Context, string) (int, error)
	KeysAndFolders(context.Context, circlet.Range, string) iter.Seq2[string, error]
	WatchFrom(context.Context, circlet.Watch, string, func(string)) iter.Seq2[circlet.Change[any], error]
	Get(context.Context, string) (any, error)
	GetEntry(context.Context, string) (circlet.Entry[any], error)
	Set(context.Context, string, any, ...circlet.Option) error
	Update(context.Context, string, func(any) (any, error), ...circlet.Option) (any, error)
	Delete(context.Context, string) (bool, error)
	Touch(context.Context, string, time.Duration) (bool, error)
	Keys(context.Context, circlet.Range) iter.Seq2[string, error]
	Entries(context.Context, circlet.Range) iter.Seq2[circlet.Entry[any], error]
	Watch(context.Context, circlet.Watch) iter.Seq2[circlet.Change[any], error]
}

// named reads only objects with a name.
type named struct{}

func (*named) UnmarshalJSON(text []byte) error {
	var fields struct{ Name *string }
	if err := json.Unmarshal(text, &fields); err != nil || fields.Name != nil {
		return err
	}
	return errors.New("it has no name")
}

func readable[T any](c command, entries iter.Seq2[circlet.Entry[T], error]) ([]string, error) {
	keys := []string{}
	for entry, err := range entries {
		var failure *circlet.Error
		switch {
		case err == nil:
			keys = append(keys, entry.Key)
		case entry.Key != "" && errors.As(err, &failure):
			c.reply("event", []string{entry.Key, failure.Code})
		default:
			return nil, err
		}
	}
	return keys, nil
}

func nextID(old any) (any, error) {
	id, _ := new(big.Int).SetString(old.(map[string]any)["id"].(json.Number).String(), 10)
	return map[string]any{"id": id.Add(id, big.NewInt(1))}, nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func (c command) reply(field string, value any) {
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"id": c.ID, field: value}))
}

func union(lists []any) any {
	text, err := json.Marshal(lists)
	check(err)
	var numbers [][]int
	check(json.Unmarshal(text, &numbers))
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(numbers...))))
}

func holderOf(holder *circlet.Holder) []string {
	if holder == nil {
		return []string{}
	}
	return []string{fmt.Sprint(holder.Token), holder.Value}
}

func entryOf[T any](e circlet.Entry[T]) map[string]any {
	if e.ETag == "" {
		return nil
	}
	return map[string]any{
		"value": e.Value, "etag": e.ETag, "revision": fmt.Sprint(e.Revision), "expiresAt": max(0, e.ExpiresAt.UnixMilli()),
		"contentType": e.ContentType(), "meta": e.Meta(),
	}
}

func (c command) condition() circlet.Option {
	switch revision, err := strconv.ParseUint(c.If, 10, 64); {
	case err == nil:
		return circlet.IfRevision(revision)
	case c.If == "exists":
		return circlet.IfExists()
	case c.If == "absent":
		return circlet.IfAbsent()
	}
	return circlet.IfMatch(c.If)
}

func (c command) ttl() time.Duration { return time.Duration(*cmp.Or(c.TTL, new(int64))) * time.Second }

func (c command) options() (options []circlet.Option) {
	switch {
	case c.KeepTTL && c.TTL != nil:
		options = append(options, circlet.KeepTTLOr(c.ttl()))
	case c.KeepTTL:
		options = append(options, circlet.KeepTTL())
	case c.TTL != nil:
		options = append(options, circlet.WithTTL(c.ttl()))
	}
	if c.If != "" {
		options = append(options, c.condition())
	}
	if c.Meta != nil {
		options = append(options, circlet.WithMeta(c.Meta), circlet.WithContentType(c.ContentType))
	}
	if c.IdempotencyKey != "" {
		options = append(options, circlet.WithIdempotencyKey(c.IdempotencyKey))
	}
	return options
}

func (s *session) lock(key string) *circlet.Lock {
	lock, _ := s.locks.Load(key)
	return lock.(*circlet.Lock)
}

func (s *session) addSteps(ctx context.Context, tx *circlet.Transaction, c command) (err error) {
	var read circlet.Entry[any]
	for _, step := range c.Steps {
		bucket := circlet.NewAtomic[any](s.client, cmp.Or(step.Bucket, c.Bucket))
		keys, checked := bucket.In(tx), circlet.NewAtomic[named](s.client, c.Bucket).In(tx)
		if object, _ := read.Value.(map[string]any); step.Copy != "" {
			step.Value = map[string]any{"whole": object, "nested": map[string]any{"inner": object}, "id": map[string]any{"ref": object["id"]}}[step.Copy]
		}
		patch := []circlet.Operation{circlet.Path{"field"}.Set(step.Value), circlet.Path{"n"}.Increment(1)}
		switch number, _ := strconv.ParseUint(step.If, 10, 64); {
		case step.Op == "get" && c.Op == "transact":
			read.Value, err = keys.Get(ctx, step.Key)
		case step.Op == "get":
			read, err = bucket.GetEntry(ctx, step.Key)
			keys.Check(step.Key, read)
		case step.Op == "patch" && step.Schema:
			checked.Patch(step.Key, patch, step.options()...)
		case step.Op == "patch":
			keys.Patch(step.Key, patch, step.options()...)
		case step.Op == "set":
			keys.Set(step.Key, step.Value, step.options()...)
		case step.Op == "create":
			keys.Create(step.Key, step.Value, step.options()...)
		case step.Op == "delete":
			keys.Delete(step.Key)
		case step.Op == "increment" && step.Schema:
			checked.Increment(step.Key, int64(step.Value.(float64)))
		case step.Op == "increment":
			keys.IncrementWithin(step.Key, int64(step.Value.(float64)), math.MinInt64, cmp.Or(step.Max, math.MaxInt64), step.options()...)
		case step.Op == "checkLock" && number > 0:
			keys.CheckLock(step.Key, number)
		case step.Op == "checkLock":
			tx.CheckLock(s.lock(step.Key))
		case number > 0:
			keys.CheckRevision(step.Key, number)
		case step.If == "exists":
			keys.CheckExists(step.Key)
		case step.If == "absent":
			keys.Check(step.Key, circlet.Entry[any]{})
		default:
			keys.Check(step.Key, circlet.Entry[any]{ETag: step.If})
		}
		if err != nil && !errors.Is(err, circlet.ErrNotFound) {
			return err
		}
	}
	return nil
}

func (s *session) commit(ctx context.Context, c command) (any, error) {
	tx := s.client.Transaction()
	if err := s.addSteps(ctx, tx, c); err != nil {
		return nil, err
	}
	done, err := tx.Commit(ctx, c.options()...)
	counter := done.Counter(circlet.NewAtomic[any](s.client, c.Bucket), c.Key)
	return map[string]any{"etag": done.ETag, "revision": fmt.Sprint(done.Revision), "counter": counter}, err
}

func (s *session) transfer(ctx context.Context, c command) (balances [2]float64, err error) {
	amount := c.Value.(float64)
	err = s.client.Transact(ctx, func(tx *circlet.Transaction) error {
		keys := circlet.NewAtomic[float64](s.client, c.Bucket).In(tx)
		read := func() (err error) {
			for i, key := range []string{"a", "b"} {
				if balances[i], err = keys.Get(ctx, key); err != nil && !errors.Is(err, circlet.ErrNotFound) {
					return err
				}
			}
			return nil
		}
		if err := read(); err != nil {
			return err
		}
		if amount > 0 {
			keys.Set("a", balances[0]-amount).Set("b", balances[1]+amount)
		}
		if balances[0] < amount {
			return &circlet.Error{Code: "too_poor"}
		}
		return read()
	})
	return balances, err
}

func (s *session) perform(c command) (any, error) {
	ctx, ttl := s.ctx, c.ttl()
	if c.Deadline > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, time.Duration(c.Deadline*float64(time.Second)))
		defer cancel()
	}
	atomic := circlet.NewAtomic[any](s.client, c.Bucket)
	var keys handle = circlet.NewBucket[any](s.client, c.Bucket, nil).WithQuorum(c.Quorum)
	if c.Atomic {
		keys = atomic
	} else if c.Merge {
		keys = circlet.NewBucket(s.client, c.Bucket, union).WithQuorum(c.Quorum)
	}
	options := c.options()
	text, _ := c.Value.(string)
	c.Range.Range.Prefix = *cmp.Or(c.Range.Prefix, new(string))
	listed := []any{}
	switch c.Op {
	case "get":
		return keys.Get(ctx, c.Key)
	case "set":
		return nil, keys.Set(ctx, c.Key, c.Value, options...)
	case "delete":
		if len(options) > 0 {
			return atomic.DeleteWith(ctx, c.Key, options...)
		}
		return keys.Delete(ctx, c.Key)
	case "touch":
		if c.If != "" {
			return atomic.TouchIf(ctx, c.Key, ttl, c.condition())
		}
		return keys.Touch(ctx, c.Key, ttl)
	case "ttl":
		entry, err := keys.GetEntry(ctx, c.Key)
		return entry.TTL.Seconds(), err
	case "add":
		return keys.Update(ctx, c.Key, func(old any) (any, error) { return union([]any{old, c.Value}), nil }, options...)
	case "rewrite":
		_, err := keys.Update(ctx, c.Key, func(old any) (any, error) { return old, nil })
		return nil, err
	case "nextId":
		if _, err := keys.Update(ctx, c.Key, nextID); err != nil {
			return nil, err
		}
		stored, err := keys.Get(ctx, c.Key)
		fields, _ := stored.(map[string]any)
		return fmt.Sprint(fields["id"]), err
	case "readable":
		if c.Schema {
			return readable(c, circlet.NewAtomic[named](s.client, c.Bucket).Entries(ctx, c.Range.Range))
		}
		return readable(c, keys.Entries(ctx, c.Range.Range))
	case "increment":
		if c.Schema {
			return circlet.NewAtomic[named](s.client, c.Bucket).Increment(ctx, c.Key, int64(c.Value.(float64)))
		}
		if c.Max > 0 {
			return atomic.IncrementWithin(ctx, c.Key, int64(c.Value.(float64)), math.MinInt64, c.Max)
		}
		return atomic.Increment(ctx, c.Key, int64(c.Value.(float64)), options...)
	case "swap", "remove":
		if revision, err := strconv.ParseUint(c.If, 10, 64); c.Op == "swap" && err == nil {
			return atomic.CompareAndSet(ctx, c.Key, circlet.Entry[any]{Revision: revision}, c.Value)
		} else if c.Op == "swap" && c.If != "" {
			return atomic.CompareAndSet(ctx, c.Key, circlet.Entry[any]{ETag: c.If}, c.Value)
		} else if c.If != "" {
			deleted, err := atomic.DeleteWith(ctx, c.Key, options...)
			if errors.Is(err, circlet.ErrPreconditionFailed) {
				return false, nil
			}
			return deleted, err
		}
		entry, err := atomic.GetEntry(ctx, c.Key)
		if err != nil && !errors.Is(err, circlet.ErrNotFound) {
			return nil, err
		}
		if c.Op == "remove" {
			return atomic.CompareAndDelete(ctx, c.Key, entry)
		}
		return atomic.CompareAndSet(ctx, c.Key, entry, c.Value, options...)
	case "keys", "folders":
		names := keys.Keys(ctx, c.Range.Range)
		if c.Op == "folders" {
			names = keys.KeysAndFolders(ctx, c.Range.Range, "/")
		}
		for key, err := range names {
			if err != nil {
				return nil, err
			}
			listed = append(listed, key)
		}
		return listed, nil
	case "items", "entries":
		for entry, err := range keys.Entries(ctx, c.Range.Range) {
			if err != nil {
				return nil, err
			}
			if c.Op == "entries" {
				listed = append(listed, entryOf(entry))
			} else {
				listed = append(listed, []any{entry.Key, entry.Value})
			}
		}
		return listed, nil
	case "watch":
		onStatus := func(current bool, _ error) { c.reply("current", current) }
		for change, err := range keys.Watch(ctx, circlet.Watch{Key: c.Range.Key, Prefix: c.Range.Range.Prefix, OnStatus: onStatus}) {
			if err != nil {
				return nil, err
			}
			c.reply("event", []any{change.Type, change.Key, change.Value})
		}
	case "lock":
		acquire, wait := atomic.Lock, time.Hour
		if c.Wait != nil && *c.Wait == 0 {
			acquire = atomic.TryLock
		} else if c.Wait != nil {
			wait = time.Duration(*c.Wait) * time.Second
		}
		waiting, cancel := context.WithTimeout(ctx, wait)
		lock, err := acquire(waiting, c.Key, append(options, circlet.WithLockValue(text))...)
		cancel() // This must end neither the renewals nor the release.
		if err != nil {
			return nil, err
		}
		s.locks.Store(c.Key, lock)
		c.reply("event", strconv.FormatUint(lock.Token, 10))
		stop := context.AfterFunc(lock.Context(), func() { c.reply("event", "lost") })
		<-s.unlock
		stop()
		return nil, errors.Join(lock.Unlock(), lock.Unlock())
	case "turn":
		lock, err := atomic.Lock(ctx, c.Key, options...)
		if err != nil {
			return nil, err
		}
		return strconv.FormatUint(lock.Token, 10), lock.Unlock()
	case "unlock":
		s.unlock <- struct{}{}
	case "has":
		return keys.Has(ctx, c.Key)
	case "entry":
		entry, err := keys.GetEntry(ctx, c.Key)
		return entryOf(entry), err
	case "getMany":
		return keys.GetMany(ctx, c.Keys)
	case "setMany":
		values := map[string]any{}
		for _, key := range c.Keys {
			values[key] = c.Value
		}
		return nil, keys.SetMany(ctx, values, options...)
	case "deleteMany":
		return nil, keys.DeleteMany(ctx, c.Keys)
	case "deleteAll":
		if c.Range.Prefix == nil {
			return keys.DeleteAll(ctx)
		}
		return keys.DeletePrefix(ctx, *c.Range.Prefix)
	case "keep":
		return keys.Update(ctx, c.Key, func(any) (any, error) { return nil, circlet.ErrUnchanged })
	case "take":
		return atomic.Take(ctx, c.Key)
	case "put":
		entry, err := atomic.Put(ctx, c.Key, c.Value)
		return entryOf(entry), err
	case "patch":
		patch := atomic.PatchEntry
		if c.Schema {
			patch = circlet.NewAtomic[named](s.client, c.Bucket).PatchEntry
		}
		entry, err := patch(ctx, c.Key, []circlet.Operation{circlet.Path{"field"}.Set(c.Value)}, options...)
		return entryOf(entry), err
	case "request":
		in, err := s.client.Do(ctx, c.Method, c.Path, map[string]string{"content-type": "application/json"}, []byte(text))
		return []any{in.Status, string(in.Body)}, err
	case "follow":
		for change, err := range keys.WatchFrom(ctx, circlet.Watch{}, c.Cursor, func(cursor string) { c.reply("event", cursor) }) {
			if err != nil {
				return nil, err
			}
			c.reply("event", entryOf(change.Entry))
		}
	case "holder":
		holder, err := atomic.Holder(ctx, c.Key)
		return holderOf(holder), err
	case "watchHolder":
		for holder, err := range atomic.WatchHolder(ctx, c.Key) {
			if err != nil {
				return nil, err
			}
			c.reply("event", holderOf(holder))
		}
	case "setLockValue":
		return nil, s.lock(c.Key).SetValue(ctx, text)
	case "commit":
		return s.commit(ctx, c)
	case "transact":
		return nil, s.client.Transact(ctx, func(tx *circlet.Transaction) error { return s.addSteps(ctx, tx, c) })
	case "snapshot":
		entries, reads := make([]circlet.Entry[any], len(c.Keys)), []circlet.Read{}
		for i, key := range c.Keys {
			reads = append(reads, atomic.Into(key, &entries[i]))
		}
		err := s.client.Snapshot(ctx, reads...)
		for _, entry := range entries {
			listed = append(listed, entryOf(entry))
		}
		return listed, err
	case "transfer":
		return s.transfer(ctx, c)
	case "close":
		s.close()
		s.client.Close()
	}
	return nil, nil
}

func main() {
	sessions := map[string]*session{}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		check(input.Decode(&c))
		if sessions[c.Client] == nil {
			client, err := circlet.New(circlet.Config{URLs: c.URLs, Token: c.Token, CAFile: c.CA})
			check(err)
			ctx, cancel := context.WithCancel(context.Background())
			sessions[c.Client] = &session{client, ctx, cancel, make(chan struct{}), sync.Map{}}
		}
		go func(s *session) {
			result, err := s.perform(c)
			if err == nil || errors.Is(err, circlet.ErrNotFound) {
				c.reply("result", result)
				return
			}
			failure := &circlet.Error{}
			errors.As(err, &failure)
			refusal := &circlet.TransactionError{}
			errors.As(err, &refusal)
			c.reply("error", map[string]any{"code": failure.Code, "unknown": circlet.OutcomeUnknown(err), "message": err.Error(), "key": refusal.Key, "holder": holderOf(failure.Holder)})
		}(sessions[c.Client])
	}
}
