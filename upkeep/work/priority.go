package work

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// priorityHold is how long other background work keeps yielding after priority work was last
// allowed to proceed.
const priorityHold = 500 * time.Millisecond

type priorityKey struct{}

// WithPriority marks the work that is done with the returned context as urgent. Such work obeys the
// rate limit, but does not yield to requests. While it runs, all other background work together may
// proceed only once per second.
func WithPriority(ctx context.Context) context.Context {
	return context.WithValue(ctx, priorityKey{}, true)
}

// decidePriority is like decide, for priority work.
func (p pacing) decidePriority(now time.Time, size int) (pacing, time.Duration) {
	if p.rate > 0 && p.rateLimitedUntil.After(now) {
		return p, p.rateLimitedUntil.Sub(now)
	}
	p.lastPriorityGrant = now
	p.charge(now, size)
	return p, 0
}

// yieldsToPriority returns how long other work must still wait for priority work.
func (p *pacing) yieldsToPriority(now time.Time) time.Duration {
	if p.lastPriorityGrant.IsZero() || p.lastPriorityGrant.After(now) {
		return 0
	}
	return max(min(priorityHold-now.Sub(p.lastPriorityGrant), longestRest-now.Sub(p.waitingSince)), 0)
}

// takePriority implements Take for priority work.
func (p *Pace) takePriority(ctx context.Context, size int) error {
	for ctx.Err() == nil {
		p.mu.Lock()
		var wait time.Duration
		p.state, wait = p.state.decidePriority(p.now(), size)
		p.mu.Unlock()
		if wait == 0 {
			return nil
		}
		retry.Sleep(ctx, min(wait, paceTick))
	}
	return errs.Wrap("work.Pace", ctx.Err())
}

// holdWatch limits how long a caller yields to one grant of priority work. It measures that time
// with the monotonic clock, so that the caller proceeds even if the clock of the Pace stops.
type holdWatch struct {
	grant time.Time // the value of pacing.lastPriorityGrant
	since time.Time // when the caller first saw that value
}

// expire ends the hold of p if no priority work has proceeded for priorityHold.
func (w *holdWatch) expire(p *Pace) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.since.IsZero() || !w.grant.Equal(p.state.lastPriorityGrant) {
		w.grant = p.state.lastPriorityGrant
		w.since = time.Now()
	} else if time.Since(w.since) >= priorityHold {
		p.state.lastPriorityGrant = time.Time{}
	}
}
