package metadata

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/placement"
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

// responseTimes tracks how long remote drives take to respond to reads. It takes no locks. Concurrent
// updates can overwrite each other, which costs only a sample or an extra probe.
type responseTimes struct {
	by    sync.Map // *responseTime by drive number
	reads atomic.Uint64
}

type responseTime struct {
	average atomic.Int64 // exponentially weighted, in nanoseconds; 0 if unknown
	updated atomic.Int64 // when a read last succeeded or a probe started, in Unix nanoseconds
}

func (t *responseTimes) of(drive uint16) *responseTime {
	v, ok := t.by.Load(drive)
	if !ok {
		v, _ = t.by.LoadOrStore(drive, new(responseTime))
	}
	return v.(*responseTime)
}

func (t *responseTimes) average(drive uint16) time.Duration {
	return time.Duration(t.of(drive).average.Load())
}

// observe records a read. If it failed or was abandoned, its duration is only a lower bound.
func (t *responseTimes) observe(drive uint16, began, ended time.Time, err error) {
	known := t.of(drive)
	took, average := int64(max(ended.Sub(began), 1)), known.average.Load()
	if err == nil {
		average = cmp.Or(average, took)
		known.updated.Store(ended.UnixNano())
	} else if average == 0 || took < average {
		return
	}
	known.average.Store(average + (took-average)/4)
}

// nextProbe selects the member to probe, if any, among those without a reply.
func (c *Client) nextProbe(drives []uint16, replies []*ReadReply) (pos int, ok bool) {
	t := &c.times
	now, oldest := c.Now().UnixNano(), probeAfter
	for p, drive := range drives {
		if age := time.Duration(now - t.of(drive).updated.Load()).Abs(); age > oldest && replies[p] == nil && c.Far(drive) {
			pos, ok, oldest = p, true, age
		}
	}
	if ok {
		t.of(drives[pos]).updated.Store(now)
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
	known := make([]time.Duration, 0, 32)
	for _, i := range order {
		if !c.Far(drive(i)) {
			need--
		} else if average := c.times.average(drive(i)); average > 0 {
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
		if average := c.times.average(drive(i)); average > limit && c.Far(drive(i)) {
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
func (r *quorumRead) probe() {
	c := r.c
	if c.Far == nil || !slices.ContainsFunc(r.g.Drives, c.Far) {
		return
	}
	if c.times.reads.Add(1)%probeEvery == 0 {
		c.probe(r.g, r.a, r.o.BucketEpoch, r.replies)
	}
}

// probe reads a in the background from the member of g whose measurement is oldest.
func (c *Client) probe(g *placement.Group, a *Address, bucketEpoch uint64, replies []*ReadReply) {
	pos, ok := c.nextProbe(g.Drives, replies)
	if !ok {
		return
	}
	replica, ok := c.Replicas.Replica(g.Drives[pos])
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	call := &readCall{ctx: ctx, m: ReadRequest{Header: c.header(ctx, g, pos, bucketEpoch), Address: *a, Unannotated: true}}
	call.m.Address.Key = slices.Clone(a.Key) // The probe outlives the read.
	c.work.Go(func() {
		defer cancel()
		timedRead{call, c}.Run(replica)
	})
}
