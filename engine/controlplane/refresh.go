package controlplane

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// refreshTimeout is the timeout of one call to the leader. anonymousInterval is the minimum
// interval between calls on behalf of unauthenticated clients.
const (
	refreshTimeout    = 10 * time.Second
	anonymousInterval = time.Second
)

// refresher coalesces the calls that check with the leader whether the local state is current.
// Every request for a missing bucket needs such a call, and cannot reuse an earlier result, because
// the bucket may have been created since. Each caller therefore waits for a call that starts after
// it arrived, and all waiting callers share that call. At most one call is in flight.
type refresher struct {
	all coalesce.Queue[struct{}]
	// queue for unauthenticated clients; it forwards to r.all at most once per anonymousInterval
	anonymous coalesce.Queue[struct{}]
	asking    sync.WaitGroup

	// mu serializes new requests with the close method, so that no goroutine starts after close has
	// begun to wait.
	mu      sync.Mutex
	closing context.Context
	stop    context.CancelFunc
}

func newRefresher(ask func(ctx context.Context) error) *refresher {
	r := &refresher{}
	r.closing, r.stop = context.WithCancel(context.Background())
	r.all.Go, r.anonymous.Go = r.asking.Go, r.asking.Go
	r.all.Call = func() (struct{}, error) {
		ctx, cancel := context.WithTimeout(context.Background(), refreshTimeout)
		defer cancel()
		return struct{}{}, ask(ctx)
	}
	var asked time.Time // A queue never runs Delay and Call concurrently.
	r.anonymous.Delay = func() { retry.Sleep(r.closing, time.Until(asked.Add(anonymousInterval))) }
	r.anonymous.Call = func() (struct{}, error) {
		asked = time.Now()
		return struct{}{}, r.Refresh(context.Background()) // ends within twice refreshTimeout
	}
	return r
}

// Refresh brings the local state up to date with every change that was acknowledged, on any node,
// before the call.
func (r *refresher) Refresh(ctx context.Context) error { return r.request(ctx, &r.all) }

// RefreshRateLimited is a rate-limited form of Refresh. It is for unauthenticated requests that
// refer to an unknown access key or bucket, which may just have been created. All such requests
// together cause at most one call to the leader per second.
func (r *refresher) RefreshRateLimited(ctx context.Context) error {
	return r.request(ctx, &r.anonymous)
}

func (r *refresher) request(ctx context.Context, q *coalesce.Queue[struct{}]) error {
	const op = "server.Refresh"
	r.mu.Lock()
	if r.closing.Err() != nil {
		r.mu.Unlock()
		return errs.E(op, errs.Unavailable, "the process is stopping")
	}
	result := q.Request()
	r.mu.Unlock()
	_, err := result.Wait(ctx, op)
	return err
}

// close rejects new requests and waits for the running calls.
func (r *refresher) close() {
	r.mu.Lock()
	r.stop()
	r.mu.Unlock()
	r.asking.Wait()
}
