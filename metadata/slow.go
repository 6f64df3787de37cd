package metadata

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

// A slow node can respond well before a read is hedged, and still multiply the read's latency. The
// client therefore measures the response times of remote drives, and queries outliers last. This
// changes only the order of the drives, and never the quorum.
const (
	// A drive is slow if it takes longer than slowFactor times the best possible read, plus slowMargin.
	slowFactor = 3
	slowMargin = 500 * time.Microsecond

	// One in probeEvery reads also measures a drive that it did not need, unless that drive was
	// measured within probeAfter. A recovery is thus detected without delaying any request.
	probeEvery   = 16
	probeAfter   = 100 * time.Millisecond
	probeTimeout = time.Second
)

// responseTimes tracks how long remote drives take to respond to reads.
type responseTimes struct {
	mu    sync.Mutex
	by    map[uint16]responseTime
	reads uint
}

type responseTime struct {
	average time.Duration // exponentially weighted; 0 if unknown
	updated time.Time     // when a read last succeeded or a probe started
}

// observe records a read. If it failed or was abandoned, its duration is only a lower bound.
func (t *responseTimes) observe(drive uint16, began, ended time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	took, known := max(ended.Sub(began), 1), t.by[drive]
	if err == nil {
		known.average, known.updated = cmp.Or(known.average, took), ended
	} else if known.average == 0 || took < known.average {
		return
	}
	known.average += (took - known.average) / 4
	t.by[drive] = known
}

// nextProbe counts the read, and selects the member to probe, if any.
func (r *reading) nextProbe() (pos int, ok bool) {
	t, drives := &r.c.times, r.g.Drives
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reads++; t.reads%probeEvery != 0 {
		return 0, false
	}
	now, oldest := r.c.Now(), probeAfter
	for p, drive := range drives {
		if age := now.Sub(t.by[drive].updated).Abs(); age > oldest && r.replies[p] == nil && r.c.Far(drive) {
			pos, ok, oldest = p, true, age
		}
	}
	if ok {
		t.by[drives[pos]] = responseTime{t.by[drives[pos]].average, now}
	}
	return pos, ok
}

// SlowLast moves slow remote drives to the end of order, with the slowest last. A drive is slow if
// other drives can complete the read much sooner. The argument need is the number of replies that
// the read requires. The function drive maps an element of order to a drive number.
func (c *Client) SlowLast(order []int, need int, drive func(int) uint16) {
	if c.Far == nil || !slices.ContainsFunc(order, func(i int) bool { return c.Far(drive(i)) }) {
		return
	}
	c.times.mu.Lock()
	defer c.times.mu.Unlock()
	known := make([]time.Duration, 0, 32)
	for _, i := range order {
		if !c.Far(drive(i)) {
			need--
		} else if average := c.times.by[drive(i)].average; average > 0 {
			known = append(known, average)
		}
	}
	if len(known) == 0 {
		return
	}
	slices.Sort(known)
	// The median would not do, because one slow node can have most of the remote drives.
	limit := slowFactor*known[min(max(need, 1), len(known))-1] + slowMargin
	if known[len(known)-1] <= limit {
		return
	}
	penalty := func(i int) time.Duration {
		if average := c.times.by[drive(i)].average; average > limit && c.Far(drive(i)) {
			return average
		}
		return 0
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(penalty(a), penalty(b)) })
}

// timedRead is a readCall to a remote drive.
type timedRead struct {
	*readCall
	client *Client
}

// Run implements Call.
func (c timedRead) Run(r Replica) {
	began := c.client.Now()
	c.readCall.Run(r)
	c.client.times.observe(c.m.Drive, began, c.client.Now(), c.e.err)
}

// probe occasionally repeats a finished read on another remote drive, and discards the reply.
func (r *reading) probe() {
	c := r.c
	if c.Far == nil || !slices.ContainsFunc(r.g.Drives, c.Far) {
		return
	}
	pos, ok := r.nextProbe()
	if !ok {
		return
	}
	replica, ok := c.Replicas.Replica(r.g.Drives[pos])
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	call := &readCall{ctx: ctx, m: ReadRequest{Header: c.header(ctx, r.g, pos, r.o.BucketEpoch), Address: *r.a, Unannotated: true}}
	call.m.Address.Key = slices.Clone(r.a.Key) // The probe outlives the read.
	c.work.Go(func() {
		defer cancel()
		timedRead{call, c}.Run(replica)
	})
}
