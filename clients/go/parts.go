package circlet

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	partMax     = 256
	parallelMax = 32 // Of one call, so that other calls still get connections.
)

// inParts runs a call for many keys in parts, each of which has the time of a whole call.
// Both it and run return the error of each key, in order.
func inParts(ctx context.Context, keys []string, run func(context.Context, []string) []error) (errs []error) {
	ofPart, cancel := bounded(ctx)
	for part := range slices.Chunk(keys, partMax) {
		results := run(ofPart, part)
		errs = append(errs, results...)
		// An outage must end the call after one deadline, and not after one for each part.
		if slices.ContainsFunc(results, func(err error) bool { return err == nil || !details(err).Transient }) {
			cancel()
			ofPart, cancel = bounded(ctx)
		}
	}
	cancel()
	return errs
}

// inParallel calls work with each number below count.
func inParallel(count int, work func(int)) {
	var taken atomic.Int64
	var running sync.WaitGroup
	for range min(count, parallelMax) {
		running.Go(func() {
			for i := taken.Add(1); i <= int64(count); i = taken.Add(1) {
				work(int(i - 1))
			}
		})
	}
	running.Wait()
}
