// Package parallel runs the iterations of a loop concurrently, with a bound.
//
// Unlike errgroup, it cancels nothing: most callers must reach every drive although one has failed,
// and collect the results by index.
package parallel

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// For calls f for each index below n, at most limit at a time, and waits for all calls. It starts
// the calls in order. A single call runs on the caller's goroutine. The limit must be positive,
// unless n is zero.
func For(n, limit int, f func(i int)) {
	if n == 1 {
		f(0)
		return
	}

	var running sync.WaitGroup
	slots := make(chan struct{}, limit)
	for i := range n {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			f(i)
		})
	}
	running.Wait()
}

// Try is like For, but f can fail. Each failure lowers the limit by one, so the remaining indexes
// are skipped after limit failures. Try returns one of the errors, or nil if all calls succeeded.
func Try(n, limit int, f func(i int) error) error {
	var taken atomic.Int64 // the number of indexes that workers have taken
	workers := min(n, limit)
	failures := make([]error, workers)
	For(workers, workers, func(worker int) {
		for failures[worker] == nil {
			i := int(taken.Add(1)) - 1
			if i >= n {
				return
			}
			failures[worker] = f(i)
		}
	})
	return cmp.Or(failures...)
}
