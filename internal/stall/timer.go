package stall

import (
	"context"
	"errors"
	"sync"
	"time"
)

// pollInterval is how often a running Timer polls its Watch. Requests that finish sooner cause no ping.
const pollInterval = 250 * time.Millisecond

// Timer is a timer that pauses while slow links delay the requests of its Watch. The zero value
// is stopped, and ready for Attach.
type Timer struct {
	Watch

	mu       sync.Mutex // guards the fields below
	ticker   *time.Timer
	limit    time.Duration
	started  time.Time
	deadline time.Time
	expire   func() // nil while the timer is stopped
}

// AfterFunc starts or restarts the timer. When it expires, it calls f on another goroutine.
func (t *Timer) AfterFunc(limit time.Duration, f func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limit = limit
	t.started = time.Now()
	t.deadline = t.started.Add(limit)
	t.expire = f
	if t.ticker == nil {
		t.ticker = time.AfterFunc(min(limit, pollInterval), t.tick)
	} else {
		t.ticker.Reset(min(limit, pollInterval))
	}
}

// After starts or restarts the timer, and returns a channel that is closed when it expires.
func (t *Timer) After(limit time.Duration) <-chan struct{} {
	expired := make(chan struct{})
	t.AfterFunc(limit, func() { close(expired) })
	return expired
}

// Stop stops the timer.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expire = nil
	if t.ticker != nil {
		t.ticker.Stop()
	}
}

func (t *Timer) tick() {
	t.mu.Lock()
	expire := t.expire
	if expire == nil {
		t.mu.Unlock()
		return
	}

	excused, _ := t.Poll()
	now := time.Now()
	left := min(t.deadline.Sub(now)+excused, t.limit) // Delays from before a restart do not add up.
	if t.IsHung(t.limit) {
		left = t.limit - now.Sub(t.started)
	}
	if left > 0 {
		t.deadline = now.Add(left)
		t.ticker.Reset(min(left, pollInterval))
		t.mu.Unlock()
		return
	}
	t.expire = nil
	t.mu.Unlock()
	expire()
}

// WithTimeout is like context.WithTimeout with a Timer. The context has no deadline of its own.
func WithTimeout(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	c := &timeoutContext{limit: limit}
	c.Context = c.timer.Attach(parent)
	inner, cancel := context.WithCancelCause(parent)
	c.inner = inner
	c.timer.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	return c, func() {
		c.timer.Stop()
		cancel(nil)
	}
}

// Limit returns the limit of a context from WithTimeout, or 0 for any other. Another node can apply it
// to its own part of a request.
func Limit(ctx context.Context) time.Duration {
	if c, ok := ctx.Value(timeoutKey{}).(*timeoutContext); ok && c.Done() == ctx.Done() {
		return c.limit
	}
	return 0
}

type timeoutKey struct{}

// timeoutContext is the context of WithTimeout. It hides inner from derived contexts, which would
// otherwise report context.Canceled after a timeout.
type timeoutContext struct {
	context.Context
	inner context.Context
	limit time.Duration
	timer Timer
}

func (c *timeoutContext) Done() <-chan struct{} { return c.inner.Done() }

func (c *timeoutContext) Err() error {
	err := c.inner.Err()
	if err != nil && errors.Is(context.Cause(c.inner), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

func (c *timeoutContext) Value(key any) any {
	if key == (timeoutKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// AfterFunc lets package context derive contexts without a goroutine for each.
func (c *timeoutContext) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(c.inner, f) }
