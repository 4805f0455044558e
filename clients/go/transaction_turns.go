package circlet

import (
	"context"
	"slices"
	"sync"
	"time"
)

// A turn ends by itself after turnTime. Its call may hang, or wait for a nested call that wants the same turn.
// Turns only save runs, and the commit's checks keep a call without one safe.
const turnTime = time.Second

// turns lets the calls of Transact in one client take turns on a key. The other clients have the same rules.
type turns struct {
	sync.Mutex
	lines map[keyName][]*turn
}

type turn struct {
	names []keyName // Without repeats.
	begun chan struct{}
	timer *time.Timer // Nil until the turn begins.
	ended bool
}

// takeFree returns a turn on the keys that are free, and the other keys.
func (t *turns) takeFree(names []keyName) (_ *turn, taken []keyName) {
	t.Lock()
	defer t.Unlock()
	var free []keyName
	for _, at := range names {
		if len(t.lines[at]) == 0 {
			free = append(free, at)
		} else {
			taken = append(taken, at)
		}
	}
	return t.join(free), taken
}

// take returns when the turn has begun, or the context has ended.
// It queues for all the keys at once, so a caller that holds no other turn cannot deadlock.
func (t *turns) take(ctx context.Context, names []keyName) *turn {
	t.Lock()
	mine := t.join(names)
	t.Unlock()
	select {
	case <-mine.begun:
	case <-ctx.Done():
	}
	return mine
}

func (t *turns) isOver(mine *turn) bool {
	t.Lock()
	defer t.Unlock()
	return mine.ended
}

// end also gives up a turn that has not begun.
func (t *turns) end(mine *turn) {
	t.Lock()
	defer t.Unlock()
	if mine.ended {
		return
	}
	mine.ended = true
	if mine.timer != nil {
		mine.timer.Stop()
	}
	for _, at := range mine.names {
		t.lines[at] = slices.DeleteFunc(t.lines[at], func(each *turn) bool { return each == mine })
		if len(t.lines[at]) == 0 {
			delete(t.lines, at)
		} else {
			t.beginIfFirst(t.lines[at][0])
		}
	}
}

func (t *turns) join(names []keyName) *turn {
	if t.lines == nil {
		t.lines = map[keyName][]*turn{}
	}
	mine := &turn{names: names, begun: make(chan struct{})}
	for _, at := range names {
		t.lines[at] = append(t.lines[at], mine)
	}
	t.beginIfFirst(mine)
	return mine
}

func (t *turns) beginIfFirst(next *turn) {
	if next.timer == nil && !slices.ContainsFunc(next.names, func(at keyName) bool { return t.lines[at][0] != next }) {
		next.timer = time.AfterFunc(turnTime, func() { t.end(next) })
		close(next.begun)
	}
}
