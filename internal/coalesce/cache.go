package coalesce

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/blocking"
)

// Cache reuses the result of an expensive call for a while, and runs one call at a time. The zero value
// is empty. It is safe for concurrent use.
type Cache[T any] struct {
	calling blocking.Mutex // held during a call
	calls   atomic.Uint64  // the number of calls that have started
	last    atomic.Pointer[cachedResult[T]]
}

// Reuse specifies which cached result a request accepts.
type Reuse struct {
	// For is how long a result is reused after its call has ended.
	For time.Duration
	// Factor extends that time to a multiple of the call's duration, which limits the share of the time
	// that calls take.
	Factor int
	// Fresh requires a call that starts after the request. For and Factor are then ignored.
	Fresh bool
	// Now is optional. If nil, the Cache uses time.Now.
	Now func() time.Time
}

type cachedResult[T any] struct {
	value T
	call  uint64 // the value of Cache.calls during the call
	ended time.Time
	took  time.Duration
}

// Get returns a cached result that reuse accepts, or else the result of call. An error is not cached. If
// ctx ends during the wait for another request's call, Get returns the context's error.
func (c *Cache[T]) Get(ctx context.Context, reuse Reuse, call func() (T, error)) (value T, err error) {
	if reuse.Now == nil {
		reuse.Now = time.Now
	}
	earlierCalls := c.calls.Load()
	if last := c.last.Load(); last.satisfies(reuse, earlierCalls) {
		return last.value, nil
	}

	select {
	case c.calling.LockChan() <- struct{}{}:
		defer c.calling.Unlock()
	case <-ctx.Done():
		return value, ctx.Err()
	}
	if last := c.last.Load(); last.satisfies(reuse, earlierCalls) {
		return last.value, nil
	}

	number := c.calls.Add(1)
	started := time.Now()
	if value, err = call(); err != nil {
		return value, err
	}
	c.last.Store(&cachedResult[T]{value: value, call: number, ended: reuse.Now(), took: time.Since(started)})
	return value, nil
}

// satisfies reports whether a request accepts r, which may be nil. earlierCalls is the number of calls that
// had started before the request.
func (r *cachedResult[T]) satisfies(reuse Reuse, earlierCalls uint64) bool {
	switch {
	case r == nil:
		return false
	case reuse.Fresh:
		return r.call > earlierCalls
	}
	age := reuse.Now().Sub(r.ended)
	return age >= 0 && age < max(reuse.For, time.Duration(reuse.Factor)*r.took)
}
