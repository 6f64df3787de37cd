package erasure

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// download is the state of one call of WriteFlow. It divides the range into segments, which are
// runs of stripes that are read together. It is also the writer to which the segments are emitted.
//
// A write blocks for as long as the client does not read. If a segment takes too long, a timer
// therefore sheds the download: it releases all buffers but the one that is being written. The
// download then continues with smaller segments.
//
// If the download has a Flow, each segment's memory is charged to the memory budget (see package
// budget) before the segment starts. The segment's charge is the number of bytes counted there.
type download struct {
	r         *ChunkReader
	w         io.Writer
	flow      *Flow           // if nil, segments have a fixed size and are never shed
	fetching  context.Context // the context of the reads from the shards
	sent, end int64           // offsets in the chunk: of the next byte to write, and of the end of the range
	timer     *time.Timer

	// mu guards the fields below. The timer's goroutine uses ahead and its segments only while writing
	// is set, so the download's own goroutine needs no lock for them at other times.
	mu           sync.Mutex
	ahead        []*segment // started, oldest first
	writing      bool       // A write to w is in progress.
	deadline     time.Time  // of the segment that is being emitted
	releaseBlock func()     // set by shed; releases the block that is being written
}

// errShed means that the download has released its segments, and must plan new ones.
var errShed = errors.New("the buffers of a slow download were released")

// run writes the range. ctx is the caller's context.
func (d *download) run(ctx context.Context) error {
	defer d.release()
	if err := d.sendCached(ctx); err != nil {
		return err
	}
	for d.sent < d.end {
		d.plan()
		s := d.ahead[0]
		from := d.sent
		took, err := d.send(ctx, s)
		switch {
		case err == nil:
			s.finish()
			d.ahead = d.ahead[1:]
		case !errors.Is(err, errShed):
			return err
		}
		d.observe(d.sent-from, took)
	}
	return nil
}

// observe adapts the download to a client that has just received n bytes in the given time.
func (d *download) observe(n int64, took time.Duration) {
	if d.flow == nil {
		return
	}
	d.flow.observe(n, took)
	if d.flow.Fast() && d.end-d.sent > startBytes {
		d.flow.lease.WidenSocket()
	}
}

// send waits for the blocks of s and writes them. If a block turns out to be damaged, it reads
// other shards and continues. The result took is the time spent on writing. ctx is the caller's
// context.
func (d *download) send(ctx context.Context, s *segment) (took time.Duration, err error) {
	err = errDamaged // Run the loop at least once.
	for err == errDamaged {
		if err := s.collect(d.fetching); err != nil {
			if ctx.Err() != nil {
				return 0, errs.Wrap("erasure.WriteRange", ctx.Err())
			}
			return 0, err
		}
		start := time.Now()
		if d.flow != nil {
			d.flow.quickReads = start.Sub(s.began) <= stepTime
		}
		err = d.emit(s, start)
		took += time.Since(start)
	}
	return took, err
}

// plan makes sure that the next segment is being read, and starts up to ReadAhead more.
func (d *download) plan() {
	readAhead := max(d.r.o.ReadAhead, 0)
	if d.flow != nil && !d.flow.quickReads {
		readAhead = min(readAhead, 1)
	}
	for len(d.ahead) <= readAhead {
		off := d.sent
		if n := len(d.ahead); n > 0 {
			last := d.ahead[n-1]
			off = last.to
			if off == d.end || last.single {
				return
			}
		}

		s := d.largestSegment(off)
		if s == nil && len(d.ahead) > 0 {
			return
		}
		if s == nil {
			s = d.singleBlock(off)
		}
		s.start(d.fetching)
		d.ahead = append(d.ahead, s)
	}
}

// largestSegment returns the largest segment at off that suits the client's speed and the budget, or
// nil if there is none. The segment is charged for the blocks of all k+m shards, which leaves
// memory for hedged reads and decoded blocks.
func (d *download) largestSegment(off int64) *segment {
	r := d.r
	if d.flow == nil {
		return r.segmentAt(off, d.end, r.group)
	}
	for stripes := d.flow.stripes(r.g); stripes > 0; stripes /= 2 {
		s := r.segmentAt(off, d.end, stripes)
		memory := int64(r.g.n * r.g.span(s.a, s.b))
		if d.flow.meter.Take(memory) {
			s.flow = d.flow
			s.charged = memory
			return s
		}
	}
	return nil
}

// singleBlock returns a segment for the rest of the block at off. Its memory is charged even if the
// budget is exhausted.
func (d *download) singleBlock(off int64) *segment {
	g := d.r.g
	block := d.r.blockAt(off)
	stripe := block / g.k
	shard := block % g.k
	blockEnd := g.bodyOff(stripe, shard) + int64(g.content(stripe, shard))

	s := d.r.segmentAt(off, min(d.end, blockEnd), 1)
	s.flow = d.flow
	s.charged = int64(g.span(stripe, stripe+1))
	s.single = true
	d.flow.meter.Force(s.charged)
	return s
}

// emit writes a collected segment, and watches the time that this takes.
func (d *download) emit(s *segment, now time.Time) error {
	if d.flow == nil || s.single {
		return s.emit(d)
	}

	d.mu.Lock()
	d.deadline = now.Add(2 * stepTime)
	d.mu.Unlock()
	if d.timer == nil {
		d.timer = time.AfterFunc(2*stepTime, d.expire)
	} else {
		d.timer.Reset(2 * stepTime)
	}
	defer d.timer.Stop()
	return s.emit(d)
}

// Write implements io.Writer for segment.emit. It returns errShed if it wrote all of p, but the
// download was shed during the write. The rest of the segment must then be read again.
func (d *download) Write(p []byte) (n int, err error) {
	if d.flow == nil {
		n, err = d.w.Write(p)
		d.sent += int64(n)
		return n, err
	}

	d.mu.Lock()
	d.writing = true
	// A single-block segment may have read a whole stripe to decode its block. Release that memory
	// before the write, which can block on the client.
	if d.ahead[0].single || d.overdue() {
		d.shed()
	}
	d.mu.Unlock()

	n, err = d.w.Write(p)
	d.sent += int64(n)

	d.mu.Lock()
	releaseBlock := d.releaseBlock
	d.writing = false
	d.releaseBlock = nil
	d.mu.Unlock()
	if releaseBlock != nil {
		releaseBlock()
		if err == nil && n == len(p) {
			err = errShed
		}
	}
	return n, err
}

// expire sheds the download if it is blocked in an overdue write. It runs on the timer's goroutine.
func (d *download) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.writing && d.releaseBlock == nil && d.overdue() {
		d.shed()
	}
}

// overdue reports whether the current segment has taken too long. The caller holds mu.
func (d *download) overdue() bool { return !time.Now().Before(d.deadline) }

// shed finishes all segments, and keeps only the buffer of the block that is being written. The
// caller holds mu.
func (d *download) shed() {
	d.releaseBlock = d.ahead[0].detachEmittingBlock()
	d.release()
}

// release finishes all started segments, which frees their buffers.
func (d *download) release() {
	for _, s := range d.ahead {
		s.finish()
	}
	d.ahead = nil
}

// detachEmittingBlock makes the block that emit is writing outlive the segment. The block's buffer
// stays charged to the budget until the caller releases the block with the returned function.
func (s *segment) detachEmittingBlock() func() {
	var release func()
	size := BlockSize
	if hit, ok := s.hits[s.emitting]; ok { // The block is in the cache.
		delete(s.hits, s.emitting)
		release = hit.release
	} else {
		stripe := s.emitting / s.r.g.k
		shard := s.emitting % s.r.g.k
		buf := s.decoded
		// asRead has k+m entries per stripe, starting at the segment's first stripe, s.a.
		if s.asRead[(stripe-s.a)*s.r.g.n+shard] {
			buf = s.tries[shard].buf
		}
		buf.Retain()
		size = buf.Cap()
		release = buf.Release
	}

	meter := s.flow.meter
	charged := min(int64(size), s.charged)
	s.charged -= charged
	return func() {
		release()
		meter.Give(charged)
	}
}

// mayWiden reports whether the segment may read other shards to reconstruct its blocks. A segment
// of a single block has memory for only that block, so it first needs more from the budget, or else
// one of the budget's decoder slots. If the result is false, the caller can wait for a slot by
// sending to the returned channel, and must then set s.decoding.
func (s *segment) mayWiden() (ok bool, slots chan struct{}) {
	if !s.single || s.widened || s.decoding {
		return true, nil
	}
	memory := int64(s.r.g.n * s.r.g.span(s.a, s.b))
	if s.flow.meter.Take(memory) {
		s.charged += memory
		s.widened = true
		return true, nil
	}
	slots = s.flow.lease.Decoders()
	return slots == nil, slots
}
