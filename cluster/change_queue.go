package cluster

import (
	"context"
	"sync"

	"github.com/ostraka/ostraka/internal/blocking"
)

// changeQueues makes the callers in one process take turns in changing a document, so that they do
// not invalidate each other's revisions. Correctness never depends on it. The zero value is ready
// to use.
type changeQueues struct {
	mu     sync.Mutex
	queues map[string]*changeQueue // by document key; only those with callers
}

type changeQueue struct {
	lock    blocking.Mutex
	callers int // guarded by changeQueues.mu
}

// isBusy reports whether a caller has the turn for a document, or waits for it.
func (c *changeQueues) isBusy(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.queues[key] != nil
}

// acquire waits for the caller's turn, and reports whether it came before ctx was done. If so, the
// caller must call release.
func (c *changeQueues) acquire(ctx context.Context, key string) bool {
	c.mu.Lock()
	q := c.queues[key]
	if q == nil {
		q = &changeQueue{}
		if c.queues == nil {
			c.queues = map[string]*changeQueue{}
		}
		c.queues[key] = q
	}
	q.callers++
	c.mu.Unlock()

	select {
	case q.lock.LockChan() <- struct{}{}:
		return true
	case <-ctx.Done():
		c.leave(key)
		return false
	}
}

// release passes the turn to the caller that has waited longest.
func (c *changeQueues) release(key string) { c.leave(key).lock.Unlock() }

// leave removes a caller from a document's queue, and returns the queue.
func (c *changeQueues) leave(key string) *changeQueue {
	c.mu.Lock()
	defer c.mu.Unlock()
	q := c.queues[key]
	q.callers--
	if q.callers == 0 {
		delete(c.queues, key)
	}
	return q
}
