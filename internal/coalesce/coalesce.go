// Package coalesce lets concurrent requests share one call.
//
// Unlike with singleflight, a request to a Queue never receives the result of a call that started before
// the request. It waits for the next call, which it shares with all other waiting requests. A Cache
// also reuses earlier results, for as long as each request allows.
package coalesce

import (
	"context"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
)

// Queue runs one call at a time, for as long as requests are waiting. Set its exported fields
// before the first request. It is safe for concurrent use.
type Queue[T any] struct {
	// Call computes the result. No request can cancel it, so it must limit its own duration.
	Call func() (T, error)
	// Delay, if set, runs before each call and may block to limit the rate of calls. Requests that
	// arrive before it returns share that call.
	Delay func()
	// Go must run its argument on a new goroutine. The Queue uses it to start the goroutine that
	// makes the calls, so that the Queue's owner can wait for that goroutine.
	Go func(func())

	mu sync.Mutex
	// result of the next call, which has not started yet; nil if no request is waiting
	next    *Result[T]
	running bool
}

// Result is the future result of a call.
type Result[T any] struct {
	done  chan struct{} // closed when value and err are set
	value T
	err   error
}

// Request returns the result of a call that starts after Request was called. It does not block.
func (q *Queue[T]) Request() *Result[T] {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.next == nil {
		q.next = &Result[T]{done: make(chan struct{})}
	}
	if !q.running {
		q.running = true
		q.Go(q.run)
	}
	return q.next
}

func (q *Queue[T]) run() {
	for more := true; more; {
		if q.Delay != nil {
			q.Delay()
		}
		q.mu.Lock()
		r := q.next
		q.next = nil // Later requests wait for the next call.
		q.mu.Unlock()

		r.value, r.err = q.Call()
		close(r.done)

		q.mu.Lock()
		more = q.next != nil
		q.running = more
		q.mu.Unlock()
	}
}

// Wait returns the result. If ctx ends first, it returns the context's error, wrapped with op, and
// the call continues for the other requests.
func (r *Result[T]) Wait(ctx context.Context, op string) (value T, err error) {
	select {
	case <-r.done:
		return r.value, r.err
	case <-ctx.Done():
		return value, errs.Wrap(op, ctx.Err())
	}
}
