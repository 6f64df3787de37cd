package erasure

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
	"github.com/ostraka/ostraka/internal/errs"
)

// ErrLagging is wrapped in the error of a sink that was dropped because it delayed the other sinks.
// The sink's last Write may still be running.
var ErrLagging = errors.New("stopped writing this shard because its drive fell behind the other drives")

// errAbsent is the error of a nil sink.
var errAbsent = errs.E("erasure.Encode", errs.Unavailable, "no drive is available to store this shard")

// EncoderOptions configures an Encoder. The zero value is valid. Group and Memory apply only to
// streams without a Flow, because a Flow sizes a stream's buffers by the speed of its client.
type EncoderOptions struct {
	// Coders is the state shared with other encoders and readers. If nil, a private one is created.
	Coders *Coders
	// Depth is the number of stripe groups that one stream may have in flight. A group is a run of
	// stripes that is written with one Write per shard. One group is being read from the input
	// while the others are being written. The default is 3 and the minimum is 2.
	Depth int
	// Group is the maximum number of stripes per Write. Grouping keeps writes large when k is
	// small. The default amounts to 1 MiB per shard.
	Group int
	// Memory is the target size, in bytes, of the buffers of all streams together. The default is
	// 48 MiB. As the budget fills, new streams get smaller stripe groups. The target is not a hard
	// limit, because every stream gets at least two groups of one stripe. The caller must therefore
	// limit the number of streams.
	Memory int64
	// LagTimeout is how long a sink may stall a stream after another sink has finished writing the
	// same group of stripes. A slower sink is dropped. The default is 10 s.
	//
	// For a sink on another node, the time that the link takes does not count while the link moves
	// at least 16 KiB/s. After LagTimeout, such a sink is dropped only if the required sinks have
	// finished the group, and its link is much slower than theirs: four times if k+1 sinks remain
	// without it, and otherwise ten times.
	LagTimeout time.Duration
	// TailTimeout is how long the remaining sinks may take once all input has been read and the
	// required number of sinks are complete. The default is LagTimeout.
	TailTimeout time.Duration
	// MaxStuck limits the number of writers abandoned in a hung Write, each of which holds one
	// group's buffer. At the limit, new streams fail with errs.Busy. The default is 128.
	MaxStuck int
}

// Options is an alias for EncoderOptions.
type Options = EncoderOptions

// Encoder encodes data into shards. It is safe for concurrent use.
type Encoder struct {
	o      EncoderOptions
	coders *Coders

	// mu guards the fields below.
	mu       sync.Mutex
	reserved int64 // buffer bytes reserved for running streams
	stuck    int   // writers that outlived their stream
}

// NewEncoder returns an Encoder with the given options.
func NewEncoder(o Options) *Encoder {
	if o.Coders == nil {
		o.Coders = NewCoders(nil)
	}
	if o.Depth == 0 {
		o.Depth = 3
	}
	o.Depth = max(o.Depth, 2)
	if o.Group <= 0 {
		o.Group = 1 << 20 / BlockSize
	}
	if o.Memory <= 0 {
		o.Memory = 48 << 20
	}
	if o.LagTimeout <= 0 {
		o.LagTimeout = 10 * time.Second
	}
	if o.TailTimeout <= 0 {
		o.TailTimeout = o.LagTimeout
	}
	if o.MaxStuck <= 0 {
		o.MaxStuck = 128
	}
	return &Encoder{o: o, coders: o.Coders}
}

// Wait waits for running streams and for writers that were abandoned in a hung Write.
func (e *Encoder) Wait(ctx context.Context) error { return e.coders.Wait(ctx) }

// Result reports the outcome for each shard.
type Result struct {
	// Failed has one entry per shard. The entry is nil if the sink received the whole file.
	Failed []error
}

// Stored returns the number of shards that were written completely.
func (r Result) Stored() int {
	n := 0
	for _, err := range r.Failed {
		if err == nil {
			n++
		}
	}
	return n
}

// Borrower is an input that needs its data after Read has returned, for example to hash it in the
// background. The encoder lends it its own buffers, which saves a copy. Lent memory stays charged to
// the stream's Flow.
type Borrower interface {
	io.Reader
	// Borrow receives the data that was read, in order, in blocks. It must not modify p, and must call
	// release exactly once when it no longer needs p.
	Borrow(p []byte, release func())
	// ReturnAll blocks until every block has been released.
	ReturnAll()
}

// Encode reads exactly c.Size bytes from r and writes the shard files of c, one to each sink. A nil
// sink stands for a shard that cannot be written now. The int argument is the required number of
// sinks: Encode succeeds if at least that many receive their whole file. A sink that fails or lags
// is dropped and reported in the result. The sink's owner is responsible for making the file
// durable.
//
// Errors:
//
//   - errs.Incomplete if r ends early or fails with an error that has no kind. If the error of r
//     has a kind, Encode keeps that kind. The reader's error is wrapped in both cases.
//   - errs.Unavailable if fewer than the required number of sinks remain.
//   - errs.Busy if too many writers are hung.
//   - errs.Invalid, or the error of ctx.
//
// r is read on the calling goroutine, and its Read must return when ctx is done. After a failure,
// Encode waits up to LagTimeout for the writers to return, so that the caller can clean up.
func (e *Encoder) Encode(ctx context.Context, c Chunk, r io.Reader, need int, sinks []Sink) (Result, error) {
	return e.EncodeFlow(ctx, c, r, need, sinks, nil)
}

// EncodeFlow is like Encode. If f is not nil, it determines how much is written at a time.
func (e *Encoder) EncodeFlow(ctx context.Context, c Chunk, r io.Reader, need int, sinks []Sink, f *Flow) (Result, error) {
	const op = "erasure.Encode"
	if err := c.check(op); err != nil {
		return Result{}, err
	}
	n := c.Profile.N()
	if len(sinks) != n || need < 0 || need > n {
		return Result{}, errs.E(op, errs.Invalid, fmt.Sprintf(
			"internal error: invalid shard writer counts (%d given, %d required) for erasure profile %s", len(sinks), need, c.Profile))
	}

	s, err := e.newStream(ctx, c, need, sinks, f)
	if err != nil {
		return Result{}, err
	}
	defer s.close()
	s.borrower, _ = r.(Borrower)
	err = s.run(r)
	return s.finish(err), err
}

// reserve chooses the group size and depth of a new stream and charges its buffers to the memory
// budget. A stream gets at most a fifth of the remaining budget, so that many can start together.
// A stream with a Flow is charged elsewhere.
func (e *Encoder) reserve(c Chunk, g geometry, f *Flow) (group, depth int, bytes int64, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stuck >= e.o.MaxStuck {
		return 0, 0, 0, errs.E("erasure.Encode", errs.Busy, fmt.Sprintf("%d shard writers are not responding", e.stuck))
	}
	if f != nil {
		return 0, e.o.Depth, 0, nil
	}

	stripeBytes := int64(c.Profile.N()) * BlockSize
	allowed := (e.o.Memory - e.reserved) / 5
	group = e.o.Group
	depth = e.o.Depth
	for int64(group)*int64(depth)*stripeBytes > allowed {
		if group > 1 {
			group = (group + 1) / 2
		} else if depth > 2 {
			depth--
		} else {
			break
		}
	}

	groups := (g.blocks() + group - 1) / group
	bytes = min(int64(g.n)*g.fileSize(), int64(min(groups, depth)*group)*stripeBytes)
	e.reserved += bytes
	return group, depth, bytes, nil
}

// stream is the state of one Encode call. The calling goroutine fills groups of stripes from the
// input, and one writer per sink writes its shard of each group.
type stream struct {
	e        *Encoder
	c        Chunk
	g        geometry
	need     int      // number of sinks that must receive their whole file
	flow     *Flow    // may be nil
	borrower Borrower // the input, if it is a Borrower
	group    int      // stripes per group, without a flow
	depth    int      // maximum number of groups in flight
	reserved int64    // this stream's part of Encoder.reserved
	sums     [][]byte // per shard, the checksum table for its footer

	// carried is the input of a stripe that was incomplete when its group ended early. It is in the
	// buffer of carriedIn, to which the stream holds a reference until the next group has copied it.
	carried   [][]byte
	carriedIn *group

	ctx       context.Context // canceling it stops all writers
	cancel    context.CancelFunc
	callerCtx context.Context // the caller's context

	event chan struct{} // capacity 1: a writer made progress

	// mu guards everything below, and the mutable parts of groups and writers.
	mu      sync.Mutex
	writers []*writer
	groups  []*group // in flight, oldest first
	sent    int      // number of groups dispatched
}

// group is a run of stripes being written to the sinks. Its buffer has one region per shard.
type group struct {
	seq     int // position in the stream, from 0
	buf     *bufpool.Buf
	region  int           // length of a region
	length  int           // bytes to write from each region
	meter   *budget.Meter // counts buf until its last reference is released; may be nil
	refs    atomic.Int32  // references to buf
	pending int           // live writers that have not finished this group
	done    time.Time     // when the first writer finished this group, or zero
}

// shard returns the bytes that the group adds to the file of shard j.
func (g *group) shard(j int) []byte { return g.buf.Bytes()[j*g.region:][:g.length] }

// release drops a reference to the group's buffer.
func (g *group) release() {
	if g.refs.Add(-1) == 0 {
		size := int64(g.buf.Cap())
		g.buf.Release()
		g.meter.Give(size)
	}
}

// newStream reserves the memory of a stream, and starts a writer for each sink.
func (e *Encoder) newStream(ctx context.Context, c Chunk, need int, sinks []Sink, f *Flow) (*stream, error) {
	g := geometryOf(c.Profile, c.Size)
	groupLen, depth, reserved, err := e.reserve(c, g, f)
	if err != nil {
		return nil, err
	}

	s := &stream{
		e:         e,
		c:         c,
		g:         g,
		need:      need,
		flow:      f,
		group:     groupLen,
		depth:     depth,
		reserved:  reserved,
		sums:      make([][]byte, g.n),
		callerCtx: ctx,
		event:     make(chan struct{}, 1),
		writers:   make([]*writer, g.n),
	}
	s.ctx, s.cancel = context.WithCancel(ctx)

	table := g.blocks() * sumSize
	tables := make([]byte, g.n*table)
	for j, sink := range sinks {
		s.sums[j] = tables[j*table : (j+1)*table]
		w := &writer{s: s, index: j, sink: sink, wake: make(chan struct{}, 1)}
		s.writers[j] = w
		if sink == nil {
			w.err = errAbsent
			continue
		}
		w.running = true
		w.ctx = w.link.Attach(s.ctx)
		e.coders.spawn(w.run)
	}
	return s, nil
}

// close returns the stream's memory to the budget. Writers release the buffers that they still
// hold.
func (s *stream) close() {
	s.cancel()
	s.dropCarried()
	s.e.mu.Lock()
	s.e.reserved -= s.reserved
	s.e.mu.Unlock()
}

// run reads, encodes and dispatches all groups, and waits until they are written.
func (s *stream) run(r io.Reader) error {
	next := 0 // the first stripe that has not been dispatched
	for {
		stripes, err := s.nextGroup(next)
		if err != nil {
			return err
		}
		next, err = s.fill(r, next, min(next+stripes, s.g.blocks()))
		if err != nil {
			return err
		}
		if next == s.g.blocks() {
			return s.waitWritten()
		}
	}
}
