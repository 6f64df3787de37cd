package retry

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/blocking"
)

// The rates of a Pacer, in requests per second.
const (
	defaultMinRate = 0.5
	firstRate      = 200  // after the first rejection
	maxRate        = 5000 // above this, requests are not spaced
)

const (
	pacedAttempts = 6
	pacedTimeout  = 15 * time.Second // after this time, a rejected request is not repeated
)

// Pacer keeps the requests to a service near the rate that the service allows. Each rejection
// reduces the rate by a third, and each accepted request raises it slightly, so that few requests are
// rejected. The zero value does not limit the rate. A Pacer is safe for concurrent use.
type Pacer struct {
	// MinRate is the lowest rate, in requests per second. If it is zero, defaultMinRate applies.
	MinRate float64

	turn blocking.Mutex // held while a caller waits for next

	mu         sync.Mutex // guards the fields below
	rate       float64    // 0 means no limit
	next       time.Time  // the earliest start of the next request
	reductions uint64
}

// Permit records the rate at which a request was sent.
type Permit struct{ reductions uint64 }

// Do calls send at the permitted rate. send reports whether the service has rejected the request
// because of its rate; Do then repeats it for a limited time. It returns an error only if ctx ends before
// the first call. A nil Pacer only paces the repetitions.
func (p *Pacer) Do(ctx context.Context, send func() (throttled bool)) error {
	if p == nil {
		p = new(Pacer)
	}
	started := time.Now()
	permit, err := p.Wait(ctx)
	if err != nil {
		return err
	}

	backoff := Backoff{First: 50 * time.Millisecond, Max: time.Second}
	for attempt := 1; ; attempt++ {
		throttled := send()
		p.Observe(permit, throttled)
		if !throttled || attempt == pacedAttempts || time.Since(started) >= pacedTimeout {
			return nil
		}

		// Other processes may share the service's limit, so repetitions are not synchronized.
		if !Sleep(ctx, Jitter(backoff.Delay(attempt-1))) {
			return nil
		}
		if permit, err = p.Wait(ctx); err != nil {
			return nil
		}
	}
}

// Wait blocks until a request may start, or until ctx ends. Callers take turns, so that each pause
// follows the latest rate.
func (p *Pacer) Wait(ctx context.Context) (Permit, error) {
	select {
	case p.turn.LockChan() <- struct{}{}:
		defer p.turn.Unlock()
	case <-ctx.Done():
		return Permit{}, ctx.Err()
	}

	p.mu.Lock()
	pause := time.Until(p.next)
	p.mu.Unlock()
	if pause > 0 && !Sleep(ctx, pause) {
		return Permit{}, ctx.Err()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.rate > 0 {
		p.next = time.Now().Add(Jitter(time.Duration(float64(time.Second) / p.rate)))
	}
	return Permit{reductions: p.reductions}, nil
}

// Observe adapts the rate to a response. It ignores requests that were sent before the last reduction.
func (p *Pacer) Observe(permit Permit, throttled bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case permit.reductions != p.reductions:
	case throttled && p.rate == 0:
		p.rate = firstRate
		p.reductions++
	case throttled:
		p.rate = max(p.rate*2/3, cmp.Or(p.MinRate, defaultMinRate))
		p.reductions++
	case p.rate > maxRate:
		p.rate = 0
	case p.rate > 0:
		p.rate += max(p.rate*0.03, 0.25)
	}
}
