// Package usage computes the usage of all buckets from the drives' counters, without listing any
// objects.
//
// Each drive updates its counters in the commits that change its registers (metadata/usage.go). A
// register is stored on several members but must be counted only once, so one member is chosen and
// queried for each slice of the keys (assignment.go). If a drive has never counted its registers,
// or was written by a build without counters, this package makes it count them at the background
// rate.
//
// One process computes the totals, and the others query that process. If two processes briefly
// compute them, the only effect is duplicate work.
package usage

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	// Every is the interval at which drives without a complete usage count are made to count.
	Every = time.Minute
	// CheckInterval is the interval at which all drives are checked for missing counts, even if no
	// client requests usage.
	CheckInterval = time.Hour
	// MaxCountAge is the maximum age of a drive's usage count. After this time, the drive counts
	// its registers again as a precaution.
	MaxCountAge = 7 * 24 * time.Hour

	countPerQuery = 1000 // approximate number of rows that a drive counts before it responds to a query
	countStep     = 5000 // approximate number of rows per step of a background count
	maxRounds     = 4    // attempts to replace drives that do not respond or have not counted
)

// Totals is the usage of all buckets.
type Totals struct {
	Buckets map[uint64]metadata.Usage // by bucket ID
	// Inexact is the number of slices, out of placement.Slices, for which no responding member has
	// an exact count.
	Inexact int
}

// Counts collects bucket usage from the drives.
type Counts struct {
	*work.Env

	turn chan struct{} // held while querying the drives; guards the fields below
	assignment
	uncounted map[uint16]bool  // drives that need to count
	counted   map[uint16]int64 // when each drive last counted, by its own clock

	lastChecked time.Time // when Work last queried all drives; used only by Work
}

// NewCounts returns a Counts.
func NewCounts(e *work.Env) *Counts {
	return &Counts{Env: e, turn: make(chan struct{}, 1), uncounted: map[uint16]bool{}, counted: map[uint16]int64{}}
}

// Collect queries the drives for bucket usage. The result includes all writes acknowledged before
// the call, except those that a member has missed since it was chosen. It returns an Unavailable
// error if no member of some slice responds.
func (c *Counts) Collect(ctx context.Context) (*Totals, error) {
	const op = "usage.Collect"
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return nil, errs.Wrap(op, ctx.Err())
	}
	t, err := c.collect(ctx)
	return t, errs.Wrap(op, err)
}

func (c *Counts) collect(ctx context.Context) (*Totals, error) {
	unresponsive := map[uint16]bool{}
	for round := 1; ; round++ {
		if err := c.choose(ctx, c.Env, unresponsive, c.uncounted); err != nil {
			return nil, err
		}
		replies := c.queryDrives(ctx, func(d node.Drive) *metadata.UsageRequest {
			return &metadata.UsageRequest{Slices: c.slices[d.Num()], Count: countPerQuery}
		})
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		t := &Totals{Buckets: map[uint64]metadata.Usage{}}
		retry := false
		for num := range c.slices {
			r := replies[num]
			if r == nil {
				retry, unresponsive[num] = true, true
				continue
			}
			if len(r.Inexact) > 0 && !c.uncounted[num] {
				retry, c.uncounted[num] = true, true // another member may have an exact count
			}
			t.Inexact += len(r.Inexact)
			for _, b := range r.Buckets {
				t.Buckets[b.Bucket] = t.Buckets[b.Bucket].Plus(b.Usage, 1)
			}
		}
		if !retry {
			return t, nil
		}
		if round == maxRounds {
			if len(unresponsive) > 0 {
				return nil, errs.E("usage.Collect", errs.Unavailable, "some drives are not responding")
			}
			return t, nil
		}
	}
}

// queryDrives queries the drives and returns the successful replies. The callback builds the
// request for a drive. If the callback returns nil, that drive is skipped.
func (c *Counts) queryDrives(ctx context.Context, request func(node.Drive) *metadata.UsageRequest) map[uint16]*metadata.UsageReply {
	online, _ := c.Members(c.Layout())
	replies := make([]*metadata.UsageReply, len(online))
	var queries sync.WaitGroup
	for i, d := range online {
		m := request(d)
		if m == nil {
			continue
		}
		queries.Go(func() {
			r, err := d.Usage(ctx, m)
			if err != nil {
				c.Logger.Debug("failed to read a drive's usage counters", "drive", d.Num(), "err", err)
				return
			}
			replies[i] = r
		})
	}
	queries.Wait()
	by := map[uint16]*metadata.UsageReply{}
	for i, d := range online {
		r := replies[i]
		if r == nil {
			continue
		}
		by[d.Num()] = r
		c.counted[d.Num()] = r.Counted
		if !r.Counting && r.Counted != 0 && len(r.Inexact) == 0 {
			delete(c.uncounted, d.Num())
		} else {
			c.uncounted[d.Num()] = true
		}
	}
	return by
}

// Work makes the drives without a complete usage count continue counting until they are done. It
// also repeats old counts, one drive at a time.
func (c *Counts) Work(ctx context.Context) error {
	if c.Layout() == nil || c.Paused() {
		return nil
	}
	if now := c.Now(); c.lastChecked.IsZero() || work.Passed(now, c.lastChecked, CheckInterval) && c.InWindow() {
		t, err := c.Collect(ctx)
		switch {
		case errs.Is(err, errs.Unavailable):
			return nil // offline drives are reported elsewhere
		case err != nil:
			return err
		case t.Inexact == 0:
			c.lastChecked = now
		}
	}
	for {
		if err := c.Pace.Take(ctx, countStep*work.NominalBytes/8); err != nil {
			return err
		}
		more, err := c.countBatch(ctx)
		if err != nil || !more {
			return err
		}
	}
}

// countBatch makes drives count one batch of registers, and reports whether more remain.
func (c *Counts) countBatch(ctx context.Context) (more bool, err error) {
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	recountDrive := uint16(0)
	now := c.Now()
	if len(c.uncounted) == 0 {
		for num, at := range c.counted {
			if _, online := c.Drive(num); online && work.Passed(now, time.Unix(0, at), MaxCountAge) && (recountDrive == 0 || num < recountDrive) {
				recountDrive = num
			}
		}
		if recountDrive == 0 || !c.InWindow() {
			return false, nil
		}
	}
	replies := c.queryDrives(ctx, func(d node.Drive) *metadata.UsageRequest {
		switch {
		case d.Num() == recountDrive:
			return &metadata.UsageRequest{Slices: c.slices[recountDrive], Count: countStep, Anew: c.counted[recountDrive] + 1}
		case c.uncounted[d.Num()]:
			return &metadata.UsageRequest{Slices: c.slices[d.Num()], Count: countStep}
		}
		return nil
	})
	for _, r := range replies {
		more = more || r.Counting
	}
	return more, ctx.Err()
}
