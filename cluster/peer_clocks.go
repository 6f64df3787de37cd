package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

// The control plane does not depend on wall-clock time, but lifecycle rules and Object Lock do.
// Nodes therefore exchange clock readings in each hello, so that a node can detect that its own
// clock is wrong.
//
// A reading is stored as the time that the clock would have shown when this process started. It
// stays the same until that clock is set. A step of the local clock therefore counts immediately,
// and a step of a peer's clock at the next hello.

// clockReadingLifetime is how long a peer's clock reading stays valid. Even in a large cluster,
// every peer is contacted again within this time.
const clockReadingLifetime = time.Hour

// clockReading is a reading of a peer's clock.
type clockReading struct {
	reading time.Duration // since the Unix epoch
	at      time.Time     // when the reading was recorded
}

// clockTracker compares the local wall clock with those of the other nodes. It performs no I/O.
type clockTracker struct {
	wallClock func() time.Time // If nil, time.Now is used.
	opened    time.Time        // the moment to which all readings refer
	// storageNodes holds the readings that tally last published, so that requests need no lock. It
	// is nil until the first hello.
	storageNodes atomic.Pointer[wallclock.Peers]

	mu       sync.Mutex
	readings map[disk.ID]clockReading
}

// newClockTracker returns a clockTracker without readings.
func newClockTracker(wallClock func() time.Time) *clockTracker {
	return &clockTracker{wallClock: wallClock, opened: time.Now(), readings: map[disk.ID]clockReading{}}
}

// now returns the time by the local wall clock.
func (t *clockTracker) now() time.Time {
	if t.wallClock != nil {
		return t.wallClock()
	}
	return time.Now()
}

// readingOf converts the current time of a clock to a reading.
func (t *clockTracker) readingOf(now time.Time) time.Duration {
	return time.Duration(now.UnixNano()) - time.Since(t.opened)
}

// ownReading returns the reading of the local clock.
func (t *clockTracker) ownReading() time.Duration { return t.readingOf(t.now()) }

// record records a peer's time, in Unix milliseconds. Older versions send 0, which is ignored. A
// reply is also ignored if its request was sent more than callTimeout ago, for example because this
// process was paused.
func (t *clockTracker) record(node disk.ID, unixMilli int64, sent time.Time) {
	if unixMilli == 0 || time.Since(sent) > callTimeout {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readings[node] = clockReading{reading: t.readingOf(time.UnixMilli(unixMilli)), at: time.Now()}
}

// tally drops expired readings, and publishes those of the storage nodes. Gateways are not trusted,
// so they have no vote.
func (t *clockTracker) tally(nodes []Node, self disk.ID) *wallclock.Peers {
	t.mu.Lock()
	defer t.mu.Unlock()
	for node, reading := range t.readings {
		if time.Since(reading.at) > clockReadingLifetime {
			delete(t.readings, node)
		}
	}

	peers := new(wallclock.Peers)
	for _, n := range nodes {
		if n.Roles&RoleStorage == 0 {
			continue
		}
		peers.Nodes++
		if n.ID == self {
			peers.IsNode = true
		} else if reading, ok := t.readings[n.ID]; ok {
			peers.Readings = append(peers.Readings, reading.reading)
		}
	}
	slices.Sort(peers.Readings)
	t.storageNodes.Store(peers)
	return peers
}

// check implements Control.CheckClock. The time earliest has certainly passed.
func (t *clockTracker) check(earliest time.Time) wallclock.Status {
	now := t.now()
	status := wallclock.Status{TooEarly: now.Before(earliest)}
	if peers := t.storageNodes.Load(); peers != nil {
		status.Lead = peers.Lead(t.readingOf(now))
	}
	return status
}

// aheadOfMedian implements Control.ClockAhead.
func (t *clockTracker) aheadOfMedian() time.Duration {
	own := t.ownReading()
	offsets := []time.Duration{0} // how far the local clock is ahead of each clock, including itself
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, peer := range t.readings {
		if time.Since(peer.at) <= clockReadingLifetime {
			offsets = append(offsets, own-peer.reading)
		}
	}
	slices.Sort(offsets)
	return offsets[len(offsets)/2]
}

// tallyClocks publishes and returns the clock readings of the current storage nodes.
func (c *Control) tallyClocks() *wallclock.Peers { return c.clocks.tally(c.State().nodes, c.self()) }

// CheckClock evaluates the local wall clock. It does not block, and is cheap enough for every
// request.
func (c *Control) CheckClock() wallclock.Status { return c.clocks.check(c.config.EarliestTime) }

// ClocksAgree reports whether the latest readings give AgreedTime a result. It does not block.
func (c *Control) ClocksAgree() bool {
	_, ok := c.tallyClocks().Agreed(c.clocks.ownReading())
	return ok
}

// ReadClocks reads the clocks of the storage nodes, until a majority confirms the local one or all
// have been tried. Call it before the process serves requests, because CheckClock accepts a clock
// that it cannot compare.
func (c *Control) ReadClocks(ctx context.Context) {
	confirmed := func() bool { return c.tallyClocks().Confirms(c.clocks.ownReading()) }
	if !c.hasNetwork() || confirmed() {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := c.State()
	hello := appendGenerationID(nil, s.gen.generationID)
	slots := make(chan struct{}, maxPeersQueried)
	var queries sync.WaitGroup
	for _, n := range s.nodes {
		if n.ID == c.self() || n.Roles&RoleStorage == 0 || ctx.Err() != nil {
			continue
		}
		slots <- struct{}{}
		queries.Go(func() {
			defer func() { <-slots }()
			sent := time.Now()
			response, err := c.call(ctx, n.ID, methodHello, hello, callTimeout/2)
			if err != nil {
				return
			}
			c.clocks.record(n.ID, response.clock, sent)
			if confirmed() {
				cancel()
			}
		})
	}
	queries.Wait()
}

// AgreedTime returns the latest time that the clocks of a majority of the nodes have reached. In a
// standalone server, that is the local time. The error is of kind Unavailable if no majority
// agrees, or if the time is before Config.EarliestTime.
func (c *Control) AgreedTime(ctx context.Context) (time.Time, error) {
	const op = "cluster.AgreedTime"
	c.ReadClocks(ctx) // The readings may be from before a correction.
	now := c.clocks.now()
	own := c.clocks.readingOf(now)
	reading, ok := c.tallyClocks().Agreed(own)
	if !ok {
		return time.Time{}, errs.E(op, errs.Unavailable, "the clocks of the nodes differ by over an hour")
	}
	agreed := now.Add(reading - own)
	if agreed.Before(c.config.EarliestTime) {
		return time.Time{}, errs.E(op, errs.Unavailable, wallclock.Status{TooEarly: true}.Problem())
	}
	return agreed, nil
}

// ClockAhead returns how far the local clock is ahead of the median of all clocks seen in the last
// hour, including the local one. With an even number of clocks, the median is the slower of the two
// in the middle. The result is 0 for a standalone process.
func (c *Control) ClockAhead() time.Duration { return c.clocks.aheadOfMedian() }
