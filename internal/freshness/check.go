package freshness

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// catchUpTimeout is how long a request waits for the revision in its first quorum of replies.
const catchUpTimeout = 2 * time.Second

// Source is the process's copy of the control plane.
type Source interface {
	// Mark returns the current mark. It must be cheap.
	Mark() Mark
	// CatchUp waits until the local state has the revisions that nodes have reported since a mark.
	CatchUp(ctx context.Context, since Mark) error
	// Prove makes the local state include every setting that was acknowledged before the call. It
	// takes a round trip. Its errors are of kind Unavailable, unless ctx has ended.
	Prove(ctx context.Context) error
}

// Request is a request that has made decisions with a state that may be outdated.
type Request interface {
	// Recheck returns an error unless the decisions so far also hold with the current state.
	Recheck() error
}

// Check establishes once that a request acts on current settings. It is also the request's context,
// so that it needs no allocation of its own. It is safe for concurrent use.
type Check struct {
	context.Context
	source  Source
	request Request
	start   Mark

	done atomic.Bool // Once it is set, changed and err are immutable.

	mu      sync.Mutex    // guards the fields below
	running chan struct{} // closed when a slow check has finished; nil if none has started
	changed bool          // The state has changed since the start.
	err     error
}

type checkKey struct{}

// Begin starts the check. Call it before the request reads any state, and then use c instead of ctx.
func (c *Check) Begin(ctx context.Context, source Source, request Request) {
	c.Context, c.source, c.request, c.start = ctx, source, request, source.Mark()
}

// Value implements context.Context.
func (c *Check) Value(key any) any {
	if key == (checkKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// Without returns a context that is like ctx, but has no Check. Request.Recheck must use it.
func Without(ctx context.Context) context.Context {
	return context.WithValue(ctx, checkKey{}, false)
}

// AfterQuorum completes the check of the request that ctx belongs to, if there is one. Call it when
// a quorum of a partition has replied, before the result has any effect. If the state has changed
// since the request started, changed is true. After an error, the request must have no effect.
func AfterQuorum(ctx context.Context) (changed bool, err error) {
	c, ok := ctx.Value(checkKey{}).(*Check)
	if !ok {
		return false, nil
	}
	c.complete(true)
	return c.changed, c.err
}

// Prove is like AfterQuorum for a request that has not reached a quorum. It takes a round trip,
// unless the check is complete.
func Prove(ctx context.Context) error {
	c, ok := ctx.Value(checkKey{}).(*Check)
	if !ok {
		return nil
	}
	c.complete(false)
	return c.err
}

// Pending reports whether the check has yet to be completed.
func (c *Check) Pending() bool { return !c.done.Load() }

// End returns the error of the check, and prevents it from running later.
func (c *Check) End() error {
	if c.claim() {
		c.done.Store(true)
		c.mu.Unlock()
	}
	return c.err
}

// claim returns true, with mu held, if the caller must complete the check. Otherwise it waits until
// the check is complete.
func (c *Check) claim() bool {
	if c.done.Load() {
		return false
	}
	c.mu.Lock()
	running := c.running
	if running == nil && !c.done.Load() {
		return true
	}
	c.mu.Unlock()
	if running != nil {
		<-running
	}
	return false
}

func (c *Check) complete(afterQuorum bool) {
	if !c.claim() {
		return
	}
	if afterQuorum && c.source.Mark() == c.start {
		c.done.Store(true)
		c.mu.Unlock()
		return
	}
	c.running = make(chan struct{})
	c.mu.Unlock()
	defer close(c.running)
	defer c.done.Store(true)
	// If the node that reported the newest revision has failed, a new quorum shows whether that
	// revision was ever acknowledged.
	if !afterQuorum || c.catchUp() != nil {
		if c.err = c.source.Prove(c.Context); c.err != nil {
			return
		}
	}
	if c.changed = c.source.Mark().Revision != c.start.Revision; c.changed {
		c.err = c.request.Recheck()
	}
}

func (c *Check) catchUp() error {
	ctx, cancel := context.WithTimeout(c.Context, catchUpTimeout)
	defer cancel()
	return c.source.CatchUp(ctx, c.start)
}
