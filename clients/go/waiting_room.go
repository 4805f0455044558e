package circlet

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	locksMax        = 64 // So many locks can have a slot.
	slowLocksMax    = 48 // Locks that stay held leave the other slots to those that change hands.
	furtherSlotsMax = 32 // Beyond the first of each lock.
	slotsPerLock    = 16
	triesPerLock    = 48 // So many first tries overlap, so that a burst of calls gets its places quickly.
	crowded         = 8  // From this many slots on, all calls reserve, so that none gets ahead of an earlier one.
	restPerLock     = 10 * time.Millisecond
	restMin         = 100 * time.Millisecond
	restMax         = 8 * time.Second // A queue keeps a place for ten.
)

// waitingRoom bounds a client's requests that wait for locks, each of which holds a connection. Only a call with a slot
// may send one. The others rest, and now and then send a request that does not wait. That takes the lock if it is free,
// so no call depends on those for other locks, and otherwise reserves the call's place in the lock's queue.
//
// The JavaScript and Python clients have the same rules.
type waitingRoom struct {
	sync.Mutex
	lines       map[string]*line
	withSlot    []*line
	withoutSlot []*line // In the order in which they get one.
	slots       int
}

// line holds a client's calls for one lock, in order of arrival.
type line struct {
	path    string
	tickets []*ticket
	slots   int    // So many of its first calls have a slot.
	tried   int    // So many have had their first try. They stand in the order of the responses.
	isSlow  bool   // Its first call has waited in vain, or has had to wait for a slot.
	failure *Error // Why the latest request has failed.
}

type ticket struct {
	line *line
	wake context.CancelFunc
}

func (l *line) wake(at int) {
	if at < len(l.tickets) && l.tickets[at].wake != nil {
		l.tickets[at].wake()
	}
}

func (t *ticket) hasSlot() bool { return slices.Contains(t.line.tickets[:t.line.slots], t) }

func (t *ticket) mayTry() bool {
	untried := t.line.tickets[t.line.tried:]
	return slices.Contains(untried[:min(triesPerLock, len(untried))], t)
}

// enter returns when the call may have its first try, or the context ends.
func (w *waitingRoom) enter(ctx context.Context, path string) *ticket {
	w.Lock()
	defer w.Unlock()
	if w.lines[path] == nil {
		w.lines[path] = &line{path: path}
	}
	t := &ticket{line: w.lines[path]}
	t.line.tickets = append(t.line.tickets, t)
	if len(t.line.tickets) == 1 {
		w.admit(t.line)
	}
	w.shareOut()
	for !t.mayTry() && ctx.Err() == nil {
		w.sleep(ctx, t, restMax)
	}
	return t
}

func (w *waitingRoom) isCrowded() bool {
	w.Lock()
	defer w.Unlock()
	return w.slots >= crowded
}

// rest returns when the call has a slot or should try again, or the context ends.
func (w *waitingRoom) rest(ctx context.Context, t *ticket) (hasSlot bool) {
	w.Lock()
	defer w.Unlock()
	if t.hasSlot() {
		return true
	}
	pause := restMax
	if t.line.tickets[0] == t {
		pause = min(restMax, max(restMin, time.Duration(len(w.lines))*restPerLock))
	}
	w.sleep(ctx, t, pause)
	return t.hasSlot()
}

func (w *waitingRoom) recordFailure(t *ticket, failure Error) {
	w.Lock()
	defer w.Unlock()
	l := t.line
	l.failure = &failure
	if at := slices.Index(l.tickets, t); at >= l.tried {
		l.tickets[at], l.tickets[l.tried] = l.tickets[l.tried], t
		l.tried++
		l.wake(l.tried + triesPerLock - 1)
	}
}

// lastFailure tells why the calls for this lock wait, or returns nil if none has learnt that.
func (w *waitingRoom) lastFailure(t *ticket) *Error {
	w.Lock()
	defer w.Unlock()
	return t.line.failure
}

// offerSlot follows a wait in vain, and offers the last slot of a lock to the locks that have fewer.
func (w *waitingRoom) offerSlot(t *ticket) {
	w.Lock()
	defer w.Unlock()
	l := t.line
	if l.tickets[l.slots-1] != t {
		return
	}
	l.isSlow = true
	w.takeSlot(l)
	if l.slots == 0 {
		w.withoutSlot = append(w.withoutSlot, l)
	}
	w.shareOut()
}

func (w *waitingRoom) leave(t *ticket) {
	w.Lock()
	defer w.Unlock()
	l := t.line
	at := slices.Index(l.tickets, t)
	l.tickets = slices.Delete(l.tickets, at, at+1)
	if at < l.tried {
		l.tried--
	}
	l.wake(l.tried + triesPerLock - 1)
	if at < l.slots {
		w.takeSlot(l)
	}
	if at == 0 {
		l.isSlow = false
	}
	if len(l.tickets) == 0 {
		delete(w.lines, l.path)
		w.withoutSlot = except(w.withoutSlot, l)
	}
	w.shareOut()
	if at == 0 && l.slots == 0 && len(l.tickets) > 0 {
		w.admit(l)
		l.wake(0)
	}
}

// The callers of the remaining methods hold the mutex.

func (w *waitingRoom) sleep(ctx context.Context, t *ticket, pause time.Duration) {
	ctx, t.wake = context.WithTimeout(ctx, pause)
	w.Unlock()
	<-ctx.Done()
	w.Lock()
}

func (w *waitingRoom) admit(l *line) {
	if len(w.withSlot) < locksMax {
		w.giveSlot(l)
	} else if !slices.Contains(w.withoutSlot, l) {
		w.withoutSlot = append(w.withoutSlot, l)
	}
}

func (w *waitingRoom) shareOut() {
	for len(w.withoutSlot) > 0 && len(w.withSlot) < locksMax && w.slowLocks() < slowLocksMax {
		w.withoutSlot[0].isSlow = true
		w.giveSlot(w.withoutSlot[0])
	}
	for w.slots-len(w.withSlot) < furtherSlotsMax {
		var neediest *line
		for _, l := range w.withSlot {
			if l.slots < min(slotsPerLock, len(l.tickets)) && (neediest == nil || l.slots < neediest.slots) {
				neediest = l
			}
		}
		if neediest == nil {
			break
		}
		w.giveSlot(neediest)
	}
}

func (w *waitingRoom) slowLocks() (count int) {
	for _, l := range w.withSlot {
		if l.isSlow {
			count++
		}
	}
	return count
}

func (w *waitingRoom) giveSlot(l *line) {
	if l.slots == 0 {
		w.withSlot, w.withoutSlot = append(w.withSlot, l), except(w.withoutSlot, l)
	}
	l.wake(l.slots)
	l.slots++
	w.slots++
}

func (w *waitingRoom) takeSlot(l *line) {
	l.slots--
	w.slots--
	if l.slots == 0 {
		w.withSlot = except(w.withSlot, l)
	}
}

func except(lines []*line, l *line) []*line {
	return slices.DeleteFunc(lines, func(each *line) bool { return each == l })
}
