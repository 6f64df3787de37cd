// Package retry computes exponential backoff delays, waits for them, and paces the requests to a
// service that throttles them. A Backoff adds no jitter, so that simulations can supply the
// randomness.
package retry

import (
	"context"
	"math/rand/v2"
	"time"
)

// Backoff is a delay that starts at First and doubles until it reaches Max.
type Backoff struct {
	First, Max time.Duration
}

// Delay returns First doubled n times, but at most Max. A negative n counts as zero. The result
// never overflows.
func (b Backoff) Delay(n int) time.Duration {
	n = max(n, 0)
	if b.First > b.Max>>n {
		return b.Max
	}
	return b.First << n
}

// Next returns the delay that follows d: twice d, but at least First and at most Max.
func (b Backoff) Next(d time.Duration) time.Duration {
	return min(max(2*d, b.First), b.Max)
}

// Jitter returns a random duration between half of d and one and a half times d.
func Jitter(d time.Duration) time.Duration { return d/2 + rand.N(d+1) }

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
