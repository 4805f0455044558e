package circlet

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

const countersMax = 10_000

type slot struct {
	path   string
	number int
}

// A key stores an entry for each of its writers, so all clients of a process share a few names.
var writers = struct {
	sync.Mutex
	name           string
	counters       map[slot]uint64
	inFlight       map[slot]bool
	highestDropped uint64
}{name: randomName(), counters: map[slot]uint64{}, inFlight: map[slot]bool{}}

func randomName() string { return fmt.Sprintf("%016x%016x", rand.Uint64(), rand.Uint64()) }

// numberWrite returns the headers for all attempts at one write. A writer has one write of a key in flight.
func numberWrite(path string) (headers fields, done func()) {
	writers.Lock()
	defer writers.Unlock()
	writer := slot{path: path}
	for writers.inFlight[writer] {
		writer.number++
	}
	if _, ok := writers.counters[writer]; !ok {
		for other, sequence := range writers.counters {
			if len(writers.counters) < countersMax {
				break
			}
			writers.highestDropped = max(writers.highestDropped, sequence)
			delete(writers.counters, other)
		}
		// A number must never be reused, so a new counter starts above all that were dropped.
		writers.counters[writer] = writers.highestDropped
	}
	writers.counters[writer]++
	writers.inFlight[writer] = true
	name := fmt.Sprintf("%s-%d", writers.name, writer.number)
	return fields{"Idempotency-Key": name, "Circlet-Sequence": fmt.Sprint(writers.counters[writer])}, func() {
		writers.Lock()
		defer writers.Unlock()
		delete(writers.inFlight, writer)
	}
}

// gates holds a semaphore for each path and width that is in use.
type gates struct {
	sync.Mutex
	inUse map[slot]*gate
}

type gate struct {
	inside chan struct{}
	users  int
}

// run admits width calls for a path at a time. The deadline of work includes the wait.
func (g *gates) run(ctx context.Context, path string, width int, work func(context.Context) error) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	mine, drop := g.use(slot{path, width})
	defer drop()
	select {
	case mine.inside <- struct{}{}:
		defer func() { <-mine.inside }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return transient("deadline_exceeded", ctx.Err())
	}
	return work(ctx)
}

// try enters the gate if it has room, until the caller leaves.
func (g *gates) try(path string, width int) (leave func(), ok bool) {
	mine, drop := g.use(slot{path, width})
	select {
	case mine.inside <- struct{}{}:
		return func() { <-mine.inside; drop() }, true
	default:
		drop()
		return nil, false
	}
}

// use returns the gate, which exists until all its users have dropped it.
func (g *gates) use(id slot) (mine *gate, drop func()) {
	g.Lock()
	defer g.Unlock()
	if g.inUse[id] == nil {
		g.inUse[id] = &gate{inside: make(chan struct{}, id.number)}
	}
	mine = g.inUse[id]
	mine.users++
	return mine, func() {
		g.Lock()
		defer g.Unlock()
		if mine.users--; mine.users == 0 {
			delete(g.inUse, id)
		}
	}
}

// call sends a request once the client has a connection to spare.
func (c *Client) call(ctx context.Context, r request) (in response, err error) {
	err = c.gates.run(ctx, "", requestsMax, func(ctx context.Context) error {
		in, err = c.send(ctx, r)
		return err
	})
	return in, err
}

// write numbers the request as a write of the key with this path.
func (c *Client) write(ctx context.Context, r request, bucket, path string) (in response, err error) {
	err = c.gates.run(ctx, path, writersMax, func(ctx context.Context) error {
		// With the caller's key, even the first attempt may follow one of another call.
		identity := fields{"Circlet-Retry": "true"}
		if r.headers["Idempotency-Key"] == "" {
			var done func()
			identity, done = numberWrite(path)
			defer done()
		}
		r.headers = with(r.headers, identity)
		in, err = c.call(ctx, r)
		return err
	})
	c.logWarning(in.header.Get("Circlet-Warning"), bucket)
	return in, err
}

func (c *Client) logWarning(warning, bucket string) {
	minute := time.Now().Unix() / 60
	if strings.Contains(warning, "bucket_ttl") && c.warnedIn.Swap(minute) != minute {
		slog.Warn("circlet: a value may lack its bucket's TTL", "bucket", bucket)
	}
}
