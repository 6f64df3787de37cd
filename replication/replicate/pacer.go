package replicate

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
)

// The rates of a Pacer, in requests per second.
const (
	minRate   = 0.5
	firstRate = 200  // after the first rejection
	maxRate   = 5000 // above this, requests are not spaced
)

const (
	pacedAttempts = 6
	pacedTimeout  = 15 * time.Second // after this time, a rejected request is not repeated
)

// Pacer keeps the requests to a destination near the rate that the destination allows. Each rejection
// reduces the rate by a third, and each accepted request raises it slightly, so that few requests are
// rejected. The zero value does not limit the rate. A Pacer is safe for concurrent use.
type Pacer struct {
	mu     sync.Mutex    // guards the fields below
	rate   float64       // 0 means no limit
	next   time.Time     // the earliest start of the next request
	slowed uint64        // the number of reductions
	turn   chan struct{} // holds an element while a caller waits for next
}

// Do calls send at the permitted rate. send reports whether the destination has rejected the request
// because of its rate; Do then repeats it for a limited time. It returns an error only if ctx ends before
// the first call. A nil Pacer only paces the repetitions.
func (p *Pacer) Do(ctx context.Context, send func() (throttled bool)) error {
	if p == nil {
		p = new(Pacer)
	}
	for attempt, began := 0, time.Now(); attempt < pacedAttempts && (attempt == 0 || time.Since(began) < pacedTimeout); attempt++ {
		// Other processes may share the destination's limit, so repetitions are not synchronized.
		if attempt > 0 && !retry.Sleep(ctx, jitter(retry.Backoff{First: 50 * time.Millisecond, Max: time.Second}.Delay(attempt-1))) {
			return nil
		}
		slowed, ok := p.wait(ctx)
		switch {
		case !ok && attempt == 0:
			return ctx.Err()
		case !ok:
			return nil
		}
		throttled := send()
		if p.observe(slowed, throttled); !throttled {
			break
		}
	}
	return nil
}

// jitter returns a random duration between half of d and one and a half times d.
func jitter(d time.Duration) time.Duration { return d/2 + rand.N(d+1) }

// wait blocks until a request may start, and returns the number of reductions so far. Callers take turns,
// so that each pause follows the latest rate.
func (p *Pacer) wait(ctx context.Context) (slowed uint64, ok bool) {
	p.mu.Lock()
	if p.turn == nil {
		p.turn = make(chan struct{}, 1)
	}
	turn := p.turn
	p.mu.Unlock()
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return 0, false
	}
	p.mu.Lock()
	pause := time.Until(p.next)
	p.mu.Unlock()
	if pause > 0 && !retry.Sleep(ctx, pause) {
		return 0, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate > 0 {
		p.next = time.Now().Add(jitter(time.Duration(float64(time.Second) / p.rate)))
	}
	return p.slowed, true
}

// observe adapts the rate to a response. Requests that were sent before the last reduction are ignored.
func (p *Pacer) observe(slowed uint64, throttled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case slowed != p.slowed:
	case throttled && p.rate == 0:
		p.rate, p.slowed = firstRate, slowed+1
	case throttled:
		p.rate, p.slowed = max(p.rate*2/3, minRate), slowed+1
	case p.rate > maxRate:
		p.rate = 0
	case p.rate > 0:
		p.rate += max(p.rate*0.03, 0.25)
	}
}
