package work

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// NominalBytes is the cost that the rate limiter charges for a register, in addition to its shards.
const NominalBytes = 4 << 10

const (
	// RestFactor is the ratio of waiting time (rest) to working time while requests are in flight.
	// It gives background work a fifth of the time.
	RestFactor = 4
	// minRestFactor is that ratio under a sustained backlog. It gives background work two fifths of
	// the time, so requests always keep the larger share.
	minRestFactor = 1.5
	// restRampTime is the total rest over which the ratio falls from RestFactor to minRestFactor.
	restRampTime = 10 * time.Minute
	// restResetTime is the time without requests, or without work, after which the ratio is
	// RestFactor again.
	restResetTime = 10 * time.Second

	// longestRest limits a single rest, so that work proceeds at least once a second under any
	// load. If a rest lasts longer than intended, the excess shortens later ones. That credit is
	// also limited to longestRest.
	longestRest = time.Second
	// maxWorkTime limits how much of the time since the last grant counts as working time. Some of
	// that time may have been idle.
	maxWorkTime = longestRest / RestFactor
	// paceTick is the interval at which waiting work rechecks the load. It is also the shortest
	// rest, because waking up on a busy machine takes longer than a small unit of work. Shorter
	// rests are added up until they reach paceTick.
	paceTick = 20 * time.Millisecond
	// paceBurst is the burst allowed after an idle period, as a duration at the rate limit.
	paceBurst = 250 * time.Millisecond
)

// pacing is the state of the rate limiter. It is a plain value, and its methods read no clock.
//
// A caller asks for a grant before each unit of work. It waits for the longest of three delays:
//
//   - The rate limit: each grant moves rateLimitedUntil forward by the duration of its bytes.
//   - Rest: while requests are in flight, working adds to restDue, and waiting subtracts from it. For
//     example, 10 ms of work are followed by 40 ms of rest.
//   - Priority work, which goes first; see priority.go.
type pacing struct {
	rate             int64     // bytes per second; 0 means unlimited
	rateLimitedUntil time.Time // earliest time at which the rate limit allows another grant

	lastGrant         time.Time // when work was last allowed to proceed
	lastPriorityGrant time.Time // the same for priority work
	waitingSince      time.Time // when the current caller first asked; zero if no caller is waiting
	updatedAt         time.Time // when restDue and totalRest were last computed

	// restDue is how long background work must still rest. It is negative if the last rest was
	// longer than required.
	restDue time.Duration
	// totalRest is how long the current backlog has rested so far. It lowers restFactor.
	totalRest time.Duration
	// noRequestsSince is when the last request was seen to have finished. It is zero while requests
	// are in flight.
	noRequestsSince time.Time
}

// restFactor returns the current ratio of waiting time to working time.
func (p *pacing) restFactor() float64 {
	progress := min(float64(p.totalRest)/float64(restRampTime), 1)
	return RestFactor - (RestFactor-minRestFactor)*progress
}

// recordWork is called at a caller's first attempt. It counts the time since the last grant as
// work.
func (p *pacing) recordWork(now time.Time) {
	if p.lastGrant.IsZero() {
		return
	}
	elapsed := now.Sub(p.lastGrant)
	if elapsed >= restResetTime { // The backlog had ended.
		p.totalRest = 0
	}
	worked := min(max(elapsed, 0), maxWorkTime)
	p.restDue += time.Duration(p.restFactor() * float64(worked))
}

// recordRest is called at a caller's later attempts. It counts the time since the previous one as
// rest.
func (p *pacing) recordRest(now time.Time) {
	rested := max(now.Sub(p.updatedAt), 0)
	p.restDue -= rested
	wasRateLimited := p.rate > 0 && p.rateLimitedUntil.After(p.updatedAt)
	if !wasRateLimited {
		p.totalRest += rested
	}
}

// recordLoad takes the number of requests in flight into account. Without requests, no rest is due.
func (p *pacing) recordLoad(now time.Time, load int) {
	switch {
	case load > 0:
		p.noRequestsSince = time.Time{}
	case p.noRequestsSince.IsZero():
		p.noRequestsSince = now
	case now.Sub(p.noRequestsSince) >= restResetTime:
		p.totalRest = 0
	}
	if load == 0 {
		p.restDue = min(p.restDue, 0)
	}
}

// decide determines whether a unit of work may proceed. load is the number of requests in flight,
// and size is the work's size in bytes. It returns the new state, and the maximum time to wait
// before trying again. A wait of 0 is a grant: the work may proceed now.
func (p pacing) decide(now time.Time, load int, size int) (pacing, time.Duration) {
	isFirstAttempt := p.waitingSince.IsZero()
	if isFirstAttempt {
		p.waitingSince = now
		p.recordWork(now)
	} else {
		p.recordRest(now)
	}
	p.recordLoad(now, load)
	p.restDue = min(max(p.restDue, -longestRest), longestRest)
	p.updatedAt = now

	var wait time.Duration
	if p.rate > 0 && p.rateLimitedUntil.After(now) {
		wait = p.rateLimitedUntil.Sub(now)
	}
	postponesRest := isFirstAttempt && p.restDue < paceTick
	if load > 0 && !postponesRest {
		wait = max(wait, p.restDue)
	}
	wait = max(wait, p.yieldsToPriority(now))
	if wait > 0 {
		return p, wait
	}

	p.lastGrant = now
	p.waitingSince = time.Time{}
	p.charge(now, size)
	return p, 0
}

// charge counts the given number of bytes against the rate limit.
func (p *pacing) charge(now time.Time, size int) {
	if p.rate <= 0 {
		return
	}
	burstStart := now.Add(-paceBurst)
	if p.rateLimitedUntil.Before(burstStart) {
		p.rateLimitedUntil = burstStart
	}
	seconds := float64(size) / float64(p.rate)
	p.rateLimitedUntil = p.rateLimitedUntil.Add(time.Duration(seconds * float64(time.Second)))
}

// Pace is the rate limiter that all background work shares: repairs, rebuilds, checks, scrubs and
// garbage collection. Without requests, work runs up to the configured rate. While requests are in
// flight, work gets about a fifth of the time, rising to two fifths under a sustained backlog, and
// is never starved. If a wait lasts longer than intended because the machine is overloaded, later
// waits are shortened to compensate.
type Pace struct {
	load func() int
	now  func() time.Time
	turn chan struct{} // held while waiting for a grant; serves callers roughly in order

	mu    sync.Mutex // guards state
	state pacing
}

// NewPace returns a Pace without a rate limit. load returns the number of requests in flight. It
// may be nil.
func NewPace(load func() int, now func() time.Time) *Pace {
	if load == nil {
		load = func() int { return 0 }
	}
	return &Pace{load: load, now: now, turn: make(chan struct{}, 1)}
}

// HasRequests reports whether client requests are in flight.
func (p *Pace) HasRequests() bool { return p.load() > 0 }

// setRate sets the limit in bytes per second. Zero means unlimited.
func (p *Pace) setRate(rate int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.rate = max(rate, 0)
	p.state.rateLimitedUntil = time.Time{}
}

// decide calls pacing.decide with the current time and load, and returns the time to wait.
func (p *Pace) decide(size int) time.Duration {
	load := p.load()
	p.mu.Lock()
	defer p.mu.Unlock()
	var wait time.Duration
	p.state, wait = p.state.decide(p.now(), load, size)
	return wait
}

// Take blocks until the given number of bytes may be processed. It fails only if ctx is done.
func (p *Pace) Take(ctx context.Context, size int) error {
	if ctx.Value(priorityKey{}) != nil {
		return p.takePriority(ctx, size)
	}
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return errs.Wrap("work.Pace", ctx.Err())
	}
	defer func() { <-p.turn }()

	wait := p.decide(size)
	if wait == 0 {
		return nil
	}

	timer := time.NewTimer(min(wait, paceTick))
	defer timer.Stop()
	var hold holdWatch
	for {
		select {
		case <-timer.C:
			hold.expire(p)
		case <-ctx.Done():
			p.mu.Lock()
			p.state.waitingSince = time.Time{}
			p.mu.Unlock()
			return errs.Wrap("work.Pace", ctx.Err())
		}
		wait = p.decide(size)
		if wait == 0 {
			return nil
		}
		timer.Reset(min(wait, paceTick))
	}
}
