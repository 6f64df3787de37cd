package heal

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/stall"
)

const (
	// maxRepairWorkers limits the concurrent repairs of a process, however far away the other nodes are.
	maxRepairWorkers = 64
	// idleAfter is the time without client requests after which repairs may queue at the drives.
	idleAfter = 10 * time.Second
)

// workerPool overlaps the round trips of repairs without adding load to the drives. It measures which
// share of their time the workers spend on round trips, and runs so many that on average busy of them
// do anything else: use a drive, transfer data, or wait in a queue or for the rate limit.
//
// On one machine or a fast network, it therefore runs busy workers. It also returns to that number if
// the drives or the links are saturated.
//
// That measurement mistakes a busy CPU, jitter and TCP's slow start for work at the drives. If there are
// no client requests to protect, the pool therefore runs at least busy workers per millisecond of the
// round trip.
type workerPool struct {
	busy, most  int
	hasRequests func() bool // reports whether client requests are in flight
	step        func() bool
	workers     sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	running int
	// These are decaying sums over the recent units of work: of their durations, and of the parts that
	// were not round trips.
	elapsed, occupied time.Duration
	roundTrip         time.Duration // a moving average over the same units
	lastRequest       time.Time     // when a client request was last seen
}

// run lets each worker call step until that returns false, and waits for all workers.
func (p *workerPool) run(step func() bool) {
	p.step = step
	p.mu.Lock()
	p.grow(p.busy)
	p.mu.Unlock()
	p.workers.Wait()
}

// measure runs one unit of work for a worker, and starts more workers if the pool has become too small.
func (p *workerPool) measure(ctx context.Context, unit func(context.Context)) {
	const memory = 16 // units of work
	var watch stall.Watch
	began := time.Now()
	unit(watch.Attach(ctx))
	took := time.Since(began)
	hasRequests := p.hasRequests()

	p.mu.Lock()
	defer p.mu.Unlock()
	p.elapsed += took - p.elapsed/memory
	p.occupied += max(took-watch.Latency(), 0) - p.occupied/memory
	p.roundTrip += (watch.RoundTrip() - p.roundTrip) / memory
	if hasRequests {
		p.lastRequest = time.Now()
	}
	p.grow(2) // One fast unit must not start all workers.
}

// size returns the number of workers that should run. The caller must hold mu.
func (p *workerPool) size() int {
	overlapped := float64(p.busy) * float64(p.elapsed+1) / float64(p.occupied+1)
	if time.Since(p.lastRequest) >= idleAfter {
		overlapped = max(overlapped, float64(p.busy)*float64(p.roundTrip)/float64(time.Millisecond))
	}
	return min(max(int(min(overlapped, float64(p.most))), p.busy), p.most)
}

// grow starts up to n of the workers that are missing. The caller must hold mu.
func (p *workerPool) grow(n int) {
	for range min(n, p.size()-p.running) {
		p.running++
		p.workers.Go(func() {
			for p.continues(p.step()) {
			}
		})
	}
}

// continues reports whether a worker takes another step. The argument is the result of its last one.
func (p *workerPool) continues(moreWork bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if moreWork && p.running <= p.size() {
		return true
	}
	p.running--
	return false
}
