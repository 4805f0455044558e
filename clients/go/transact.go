package circlet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
)

// Transact calls work and commits its steps, provided that the keys that it has read are unchanged.
// Otherwise it calls work again, until the deadline. If work returns an error, nothing is written.
// Work can see half of another transaction, so its error or panic counts only if all its reads were true at one moment.
func (c *Client) Transact(ctx context.Context, work func(tx *Transaction) error) error {
	ctx, cancel := bounded(ctx)
	defer cancel()
	mine := &turn{ended: true}
	defer func() { c.turns.end(mine) }()
	for isFirst, losses := true, 0; isFirst || ctx.Err() == nil; isFirst = false {
		tx := c.Transaction()
		lost, err := tx.attempt(ctx, work, isFirst)
		if len(lost.names) == 0 {
			return err
		}
		if slices.ContainsFunc(lost.names, func(at keyName) bool { return !slices.Contains(mine.names, at) }) {
			c.turns.end(mine)
		}
		if !lost.madeWay {
			sleep(ctx, backoff(losses)/10)
			losses++
		}
		if c.turns.isOver(mine) {
			mine = c.turns.take(ctx, tx.readsAmong(slices.Concat(mine.names, lost.names)))
		}
	}
	return &Error{Code: "contention", Detail: "Other clients kept changing the keys that the transaction had read.", Transient: true, cause: ctx.Err()}
}

// loss says why work must run again.
type loss struct {
	names   []keyName // The keys that another call has changed, or is about to change.
	madeWay bool      // It made way for other calls of this client, and sent no commit.
}

// attempt reads keys one by one, so it can see half of another transaction. What work concludes therefore
// counts only once a commit or a snapshot has found all those keys unchanged.
// If it makesWay, it does not commit ahead of calls that take turns on a key that it reads and writes.
func (tx *Transaction) attempt(ctx context.Context, work func(*Transaction) error, makesWay bool) (lost loss, err error) {
	tx.isAttempt = true
	hasReturned := false
	defer func() {
		// A panic that counts is not recovered, so it keeps its stack.
		if !hasReturned {
			if lost, err = tx.unlessTorn(ctx, nil); len(lost.names) > 0 || err != nil {
				_ = recover()
			}
			if err != nil {
				err = fmt.Errorf("%w The function had panicked, perhaps on half of another transaction.", err)
			}
		}
	}()
	err = work(tx)
	hasReturned = true
	if err != nil || !tx.hasSteps {
		return tx.unlessTorn(ctx, cmp.Or(err, tx.err))
	}
	// While it commits, other calls make way instead of losing.
	mine, taken := tx.client.turns.takeFree(tx.readsAmong(tx.plan.written))
	defer tx.client.turns.end(mine)
	if makesWay && len(taken) > 0 && tx.err == nil {
		return loss{taken, true}, nil
	}
	_, err = tx.commit(ctx, Option{})
	var refused *TransactionError
	switch {
	case err == nil || details(err).Transient || OutcomeUnknown(err):
		return loss{}, err
	case !errors.As(err, &refused):
		return tx.unlessTorn(ctx, err)
	}
	if names := tx.readsAmong([]keyName{{refused.Bucket, refused.Key}}); len(names) > 0 && details(err).Status == http.StatusPreconditionFailed {
		return loss{names: names}, nil
	}
	// A refusal names only one key. For example, an order's number is taken because the counter has moved on.
	return tx.unlessStale(ctx, err)
}

// unlessTorn returns err if all that was read was true at one moment. A single read always was.
func (tx *Transaction) unlessTorn(ctx context.Context, err error) (loss, error) {
	if len(tx.reads) < 2 || details(tx.err).Transient {
		return loss{}, err
	}
	return tx.unlessStale(ctx, err)
}

func (tx *Transaction) unlessStale(ctx context.Context, err error) (lost loss, _ error) {
	names := slices.Collect(maps.Keys(tx.reads))
	states, readErr := tx.client.snapshot(ctx, names)
	for i, now := range states {
		if now.ETag != tx.reads[names[i]].ETag {
			lost.names = append(lost.names, names[i])
		}
	}
	return lost, cmp.Or(readErr, err)
}

func (tx *Transaction) readsAmong(names []keyName) []keyName {
	return slices.DeleteFunc(slices.Collect(maps.Keys(tx.reads)), func(at keyName) bool { return !slices.Contains(names, at) })
}
