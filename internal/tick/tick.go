// Package tick aligns periodic tasks, so that they wake up together. Waking an idle process costs
// more than most of these tasks.
//
// Use Next only for work within one process. Tasks that contact other nodes must keep their own
// schedule, or all nodes would send their requests at the same time. If such a task runs only every
// several seconds, it can use Within.
package tick

import (
	"context"
	"time"
)

// Next returns the time until the wall clock reaches the next multiple of period. The result is
// always greater than 0 and at most period.
func Next(period time.Duration) time.Duration {
	now := time.Now()
	return period - now.Sub(now.Truncate(period))
}

// Within returns the longest delay of at most d that ends on a whole second, when the process checks
// its drives anyway. It does not shorten a delay of less than two seconds.
func Within(d time.Duration) time.Duration {
	if d < 2*time.Second {
		return d
	}
	return d - time.Duration(time.Now().Add(d).Nanosecond())
}

// AwaitChange waits until the first whole second after changed is closed, but no longer than limit.
// A burst of changes therefore ends at most one wait per second. It returns false if ctx is done.
func AwaitChange(ctx context.Context, changed <-chan struct{}, limit time.Duration) bool {
	timer := time.NewTimer(Within(limit))
	defer timer.Stop()
	var soon <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return false
		case <-changed:
			changed = nil
			soon = time.After(Next(time.Second))
		case <-soon:
			return true
		case <-timer.C:
			return true
		}
	}
}
