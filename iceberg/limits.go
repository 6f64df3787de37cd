package iceberg

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ostraka/ostraka/iceberg/tablemeta"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/jsonscan"
	"github.com/ostraka/ostraka/s3api"
)

const (
	maxRequestSize = 4 << 20
	// maxCommitSize fits the expiry of all snapshots: removing one takes no more bytes than storing it.
	maxCommitSize = maxMetadataSize
	bodyTimeout   = 30 * time.Second
	// Request bodies are read before they are authenticated. Beyond smallBody bytes each, they share
	// bodyBudget bytes.
	smallBody  = 64 << 10
	bodyBudget = 256 << 20

	maxRequests        = 128 // running concurrently in one process
	maxAccountRequests = 32
	queueTimeout       = 20 * time.Second
)

// keyedLimiter limits the concurrent holders of each key.
type keyedLimiter struct {
	limit int

	mu    sync.Mutex // guards slots and their users
	slots map[string]*slots
}

type slots struct {
	held  chan struct{}
	users int // holding or waiting
}

func newKeyedLimiter(limit int) *keyedLimiter {
	return &keyedLimiter{limit: limit, slots: map[string]*slots{}}
}

// acquire waits for a slot of key, for at most queueTimeout. contended reports whether all slots were
// taken.
func (l *keyedLimiter) acquire(ctx context.Context, key string) (release func(), contended bool, err error) {
	l.mu.Lock()
	s := l.slots[key]
	if s == nil {
		s = &slots{held: make(chan struct{}, l.limit)}
		l.slots[key] = s
	}
	s.users++
	contended = s.users > l.limit
	l.mu.Unlock()
	leave := func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if s.users--; s.users == 0 {
			delete(l.slots, key)
		}
	}
	timer := time.NewTimer(queueTimeout)
	defer timer.Stop()
	select {
	case s.held <- struct{}{}:
		return func() { <-s.held; leave() }, contended, nil
	case <-timer.C:
		err = tooManyRequests("too many concurrent requests: try again")
	case <-ctx.Done():
		err = errs.Wrap(op, ctx.Err())
	}
	leave()
	return nil, contended, err
}

// budgetedBody charges the bytes that it reads to a shared budget.
type budgetedBody struct {
	io.Reader
	used          *atomic.Int64
	read, charged int64
}

func (b *budgetedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if b.read += int64(n); b.read > smallBody {
		if b.charged += int64(n); b.used.Add(int64(n)) > bodyBudget {
			return n, tooManyRequests("too many large requests: try again")
		}
	}
	return n, err
}

// readBody reads a request body of at most limit bytes. The caller must always call release.
func (s *Service) readBody(w http.ResponseWriter, r *http.Request, limit int64) (body []byte, release func(), err error) {
	b := &budgetedBody{Reader: io.LimitReader(r.Body, limit+1), used: &s.bodyBytes}
	release = func() { s.bodyBytes.Add(-b.charged) }
	if r.ContentLength != 0 && r.ContentLength <= limit {
		deadline := http.NewResponseController(w).SetReadDeadline
		_ = deadline(time.Now().Add(bodyTimeout)) // A forwarded request has no connection.
		if body, err = io.ReadAll(b); err == nil {
			_ = deadline(time.Time{})
		}
	}
	if _, known := err.(*failure); err != nil && !known {
		err = badRequest("the request body is incomplete")
	} else if r.ContentLength > limit || b.read > limit {
		err = fail(http.StatusRequestEntityTooLarge, "BadRequestException", "the request body exceeds %d KiB", limit>>10)
	}
	return body, release, err
}

// admitBody reserves the memory for decoding the request's body in the server's budget, unless it is little.
func (c *call) admitBody() (*budget.Lease, error) {
	const copies, bytesPerElement = 5, 300
	elements, _ := jsonscan.Count(c.body)
	// A body with more elements is rejected, or consists of removals, which take no more than its copies.
	cost := int64(copies*len(c.body) + bytesPerElement*min(elements, tablemeta.MaxElements))
	if cost <= copies*smallBody {
		return nil, nil
	}
	lease, err := c.s.Budget.Admit(c.ctx, budget.Other, s3api.BudgetOwner(&c.signed.Identity, c.s.Operator.Canonical), budget.Cost{Bytes: cost})
	if errors.Is(err, budget.ErrExhausted) {
		err = tooManyRequests("too many large requests: try again")
	}
	return lease, err
}

// keyedThrottle limits rates by key, in constant memory. Keys that collide share a limit.
type keyedThrottle struct {
	seed     maphash.Seed
	limiters [4096]*rate.Limiter
}

func newKeyedThrottle(perSecond rate.Limit, burst int) *keyedThrottle {
	t := &keyedThrottle{seed: maphash.MakeSeed()}
	for i := range t.limiters {
		t.limiters[i] = rate.NewLimiter(perSecond, burst)
	}
	return t
}

func (t *keyedThrottle) of(key string) *rate.Limiter {
	return t.limiters[maphash.String(t.seed, key)%uint64(len(t.limiters))]
}
