package s3api

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/errs"
)

// slotWait is how long a request waits for a concurrency slot. A server with a low open file limit
// has few slots, yet clients commonly run a thousand uploads at once. Queuing the excess requests
// avoids rejecting those whose clients are willing to wait.
const slotWait = 10 * time.Second

// limiter limits the number of concurrent requests. Anonymous requests to non-public buckets have a
// small separate pool, so they cannot lock out authenticated users.
//
// Slots are also shared fairly between accounts. Once two accounts have made requests, the last few
// slots are held in reserve: an account may take one only if it has fewer running requests than
// there are free slots. A freed slot goes to the waiting account with the fewest running requests.
type limiter struct {
	untrusted chan struct{}  // slots for anonymous requests to non-public buckets; nil if there is no limit
	relieve   func() bool    // see Config.Relieve; may be nil
	spare     int            // slots reserved for other accounts
	budget    *budget.Budget // counts rejections; may be nil

	mu       sync.Mutex // guards the fields below
	free     int
	accounts map[string]*tenant // accounts with running or waiting requests
	only     string             // the only account seen so far, while several is false
	several  bool
}

// tenant tracks one account's requests. Anonymous requests to public buckets count as one account.
type tenant struct {
	running int
	waiting []*waiter // oldest first
}

// waiter is a queued request.
type waiter struct {
	come chan struct{} // closed when granted is set
	// granted is set when the request gets a slot. gone is set when the request stops waiting
	// without one. limiter.mu guards both fields.
	granted, gone bool
}

func newLimiter(c *Config) *limiter {
	p := &limiter{relieve: c.Relieve, budget: c.Budget, free: c.MaxRequests, spare: max(c.MaxRequests/16, 1), accounts: map[string]*tenant{}}
	if c.MaxRequests > 0 {
		p.untrusted = make(chan struct{}, max(c.MaxRequests/16, 4))
	}
	return p
}

// take acquires a slot for an account's request, and returns a function that releases it.
func (p *limiter) take(ctx context.Context, account string, untrusted bool) (leave func(), err error) {
	if p.untrusted == nil {
		return func() {}, nil
	}
	if untrusted {
		select {
		case p.untrusted <- struct{}{}:
			return func() { <-p.untrusted }, nil
		default:
			return nil, fail("SlowDown", "")
		}
	}
	leave = func() { p.leave(account) }
	w := p.enter(account)
	if w == nil {
		return leave, nil
	}
	if p.relieve != nil {
		p.relieve()
	}
	timer := time.NewTimer(slotWait)
	defer timer.Stop()
	select {
	case <-w.come:
		return leave, nil
	case <-timer.C:
		err = fail("SlowDown", "")
	case <-ctx.Done():
		err = errs.Wrap("s3api", ctx.Err())
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.granted { // granted just as the wait ended
		return leave, nil
	}
	w.gone = true
	if p.budget != nil && ctx.Err() == nil {
		p.budget.SlotRejections().Record()
	}
	return nil, err
}

// enter gives an account a slot and returns nil, or queues the request and returns its waiter.
func (p *limiter) enter(account string) *waiter {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.several && account != p.only {
		p.several, p.only = p.only != "", account
	}
	t := p.accounts[account]
	if t == nil {
		t = &tenant{}
		p.accounts[account] = t
	}
	if p.may(t) {
		p.free--
		t.running++
		return nil
	}
	w := &waiter{come: make(chan struct{})}
	t.waiting = append(t.waiting, w)
	return w
}

// may reports whether an account may take another slot.
func (p *limiter) may(t *tenant) bool {
	return p.free > 0 && (!p.several || p.free > p.spare || t.running < p.free)
}

// leave releases a slot, and grants free slots to the waiting accounts with the fewest running
// requests.
func (p *limiter) leave(account string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free++
	t := p.accounts[account]
	if t.running--; t.running == 0 && len(t.waiting) == 0 {
		delete(p.accounts, account)
	}
	for {
		var least *tenant
		for name, t := range p.accounts {
			for len(t.waiting) > 0 && t.waiting[0].gone {
				t.waiting = t.waiting[1:]
			}
			switch {
			case len(t.waiting) > 0:
				if p.may(t) && (least == nil || t.running < least.running) {
					least = t
				}
			case t.running == 0:
				delete(p.accounts, name)
			}
		}
		if least == nil {
			return
		}
		w := least.waiting[0]
		least.waiting = least.waiting[1:]
		p.free--
		least.running++
		w.granted = true
		close(w.come)
	}
}
