package sse

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// stallAfter is the duration of a KMS call from which the KMS counts as hung. It is a little
	// longer than one attempt in package kms.
	stallAfter = 11 * time.Second
	// queueFor is how long after the last admission a caller may queue if the limit is reached. A
	// working KMS admits callers more often, so a burst of requests does not fail.
	queueFor = time.Second
	// recoveryWait is how long callers share a call although the KMS counts as hung. The KMS may have
	// recovered since the last call.
	recoveryWait = time.Second
)

// externalCalls keeps a slow or hung KMS from holding up the work that does not need it.
type externalCalls struct {
	waiting chan struct{} // one element per caller that waits for the KMS; nil if there is no limit

	mu        sync.Mutex // guards the fields below
	admitted  time.Time  // when the last caller was admitted
	stall     chan struct{}
	isStalled bool // stall is closed
}

func newExternalCalls(maxWaiting int) *externalCalls {
	e := &externalCalls{stall: make(chan struct{})}
	if maxWaiting > 0 {
		e.waiting = make(chan struct{}, maxWaiting)
	}
	return e
}

// enter admits a caller that is about to wait for the KMS. The caller must call leave afterwards.
func (e *externalCalls) enter(ctx context.Context) (leave func(), err error) {
	if e.waiting == nil {
		return func() {}, nil
	}
	e.mu.Lock()
	select {
	case e.waiting <- struct{}{}:
		e.admitted = time.Now()
		e.mu.Unlock()
		return e.leave, nil
	default:
	}
	timeout := time.NewTimer(queueFor - time.Since(e.admitted))
	defer timeout.Stop()
	e.mu.Unlock()

	select {
	case e.waiting <- struct{}{}:
		e.mu.Lock()
		defer e.mu.Unlock()
		e.admitted = time.Now()
		return e.leave, nil
	case <-timeout.C:
		return nil, errs.E("sse", errs.Unavailable, "too many requests are waiting for the KMS")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (e *externalCalls) leave() { <-e.waiting }

// await waits for a call that another caller has started. It gives up if the KMS counts as hung and
// the call has taken recoveryWait.
func (e *externalCalls) await(ctx context.Context, a *cacheEntry) error {
	stalled := e.stalled()
	var timeout <-chan time.Time
	for {
		select {
		case <-a.done:
			return nil
		case <-stalled:
			stalled = nil
			timeout = time.After(recoveryWait - time.Since(a.started))
		case <-timeout:
			return errs.E("sse", errs.Unavailable, "the KMS does not respond")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stalled returns a channel that is closed when the KMS counts as hung.
func (e *externalCalls) stalled() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.stall
}

// call runs f within kmsTimeout. If f takes stallAfter, the KMS counts as hung until a call succeeds.
func (e *externalCalls) call(ctx context.Context, f keyCall) (crypt.Key, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, kmsTimeout)
	defer cancel()
	late := time.AfterFunc(stallAfter, func() { e.setStalled(true) })
	key, wrapped, err := f(ctx)
	late.Stop()
	if err == nil {
		e.setStalled(false)
	}
	return key, wrapped, err
}

func (e *externalCalls) setStalled(stalled bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case stalled == e.isStalled:
	case stalled:
		close(e.stall)
	default:
		e.stall = make(chan struct{})
	}
	e.isStalled = stalled
}
