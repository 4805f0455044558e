// The driver carries out the commands of clients/testing/driver.ts.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"log"
	"math"
	"os"
	"slices"
	"strconv"
	"time"

	"circlet"
)

type command struct {
	ID                                 int
	Client, Token, CA, Op, Bucket, Key string
	URLs                               []string
	Atomic, Merge                      bool
	Value                              any
	Deadline                           float64
	TTL, Max                           int64
	Wait                               *int
	Range                              struct {
		circlet.Range
		Key string
	}
}

type session struct {
	client *circlet.Client
	ctx    context.Context
	close  func()
	unlock chan struct{}
}

type handle interface {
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

func (s *session) perform(c command) (any, error) {
	ctx, ttl := s.ctx, time.Duration(c.TTL)*time.Second
	if c.Deadline > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, time.Duration(c.Deadline*float64(time.Second)))
		defer cancel()
	}
	atomic := circlet.NewAtomic[any](s.client, c.Bucket)
	var keys handle = circlet.NewBucket[any](s.client, c.Bucket, nil)
	if c.Atomic {
		keys = atomic
	} else if c.Merge {
		keys = circlet.NewBucket(s.client, c.Bucket, union)
	}
	var options []circlet.Option
	if ttl > 0 {
		options = append(options, circlet.WithTTL(ttl))
	}
	listed := []any{}
	switch c.Op {
	case "get":
		return keys.Get(ctx, c.Key)
	case "set":
		return nil, keys.Set(ctx, c.Key, c.Value, options...)
	case "delete":
		return keys.Delete(ctx, c.Key)
	case "touch":
		return keys.Touch(ctx, c.Key, ttl)
	case "ttl":
		entry, err := keys.GetEntry(ctx, c.Key)
		return entry.TTL.Seconds(), err
	case "add":
		return keys.Update(ctx, c.Key, func(old any) (any, error) { return union([]any{old, c.Value}), nil })
	case "rewrite":
		_, err := keys.Update(ctx, c.Key, func(old any) (any, error) { return old, nil }, circlet.KeepTTL())
		return nil, err
	case "increment":
		if c.Max > 0 {
			return atomic.IncrementWithin(ctx, c.Key, int64(c.Value.(float64)), math.MinInt64, c.Max)
		}
		return atomic.Increment(ctx, c.Key, int64(c.Value.(float64)))
	case "swap", "remove":
		entry, err := atomic.GetEntry(ctx, c.Key)
		if err != nil && !errors.Is(err, circlet.ErrNotFound) {
			return nil, err
		}
		if c.Op == "remove" {
			return atomic.CompareAndDelete(ctx, c.Key, entry)
		}
		return atomic.CompareAndSet(ctx, c.Key, entry, c.Value)
	case "keys":
		for key, err := range keys.Keys(ctx, c.Range.Range) {
			if err != nil {
				return nil, err
			}
			listed = append(listed, key)
		}
		return listed, nil
	case "items":
		for entry, err := range keys.Entries(ctx, c.Range.Range) {
			if err != nil {
				return nil, err
			}
			listed = append(listed, []any{entry.Key, entry.Value})
		}
		return listed, nil
	case "watch":
		onStatus := func(current bool, _ error) { c.reply("current", current) }
		for change, err := range keys.Watch(ctx, circlet.Watch{Key: c.Range.Key, Prefix: c.Range.Prefix, OnStatus: onStatus}) {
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
		lock, err := acquire(waiting, c.Key, options...)
		cancel() // This must end neither the renewals nor the release.
		if err != nil {
			return nil, err
		}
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
			sessions[c.Client] = &session{client, ctx, cancel, make(chan struct{})}
		}
		go func(s *session) {
			result, err := s.perform(c)
			if err == nil || errors.Is(err, circlet.ErrNotFound) {
				c.reply("result", result)
				return
			}
			failure := &circlet.Error{}
			errors.As(err, &failure)
			c.reply("error", map[string]any{"code": failure.Code, "unknown": circlet.OutcomeUnknown(err), "message": err.Error()})
		}(sessions[c.Client])
	}
}
