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
// streams without a Flow.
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

// writer feeds one sink from its queue.
type writer struct {
	s     *stream
	index int
	sink  Sink

	// The following are guarded by stream.mu.
	queue   []*group
	closed  bool  // no more groups will come
	running bool  // the goroutine is running
	busy    bool  // in a Write
	err     error // why the writer was dropped
	wrote   int   // number of groups written
	wake    chan struct{}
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

// nextGroup waits until the stream may fill a group that starts at the stripe first, and returns its
// number of stripes. With a flow, it also charges the group's buffer.
func (s *stream) nextGroup(first int) (stripes int, err error) {
	if s.flow == nil {
		return s.group, s.waitForSlot(s.depth)
	}

	stripes = max(s.flow.stripes(s.g), 1)
	depth := s.depth
	if stripes == maxStripes { // Such a group takes long enough to even out the drives' delays.
		depth = 2
	}
	if err := s.waitForSlot(depth); err != nil {
		return 0, err
	}

	for ; stripes > 0; stripes /= 2 {
		if s.flow.meter.Take(s.g.groupMemory(first, stripes)) {
			return stripes, nil
		}
	}

	// The admission covers one stripe, which is available once all earlier groups are written.
	if err := s.waitForSlot(1); err != nil {
		return 0, err
	}
	s.reclaimBorrowed()
	s.flow.meter.Force(s.g.groupMemory(first, 1))
	return 1, nil
}

// reclaimBorrowed waits until the input has returned the buffers that it borrowed.
func (s *stream) reclaimBorrowed() {
	if s.borrower != nil {
		s.borrower.ReturnAll()
	}
}

// fill reads the stripes [first, end) directly into their shard regions in a new group, encodes
// them, and dispatches the group to the writers. It returns the next stripe, which is before end if
// the input has become slow.
func (s *stream) fill(r io.Reader, first, end int) (next int, err error) {
	region := s.g.groupRegion(first, end)
	gr := &group{
		buf:    s.e.coders.pool.Get(region * s.g.n),
		region: region,
		length: region,
	}
	gr.refs.Store(1)
	if s.flow != nil {
		gr.meter = s.flow.meter
	}

	start := time.Now()
	var deadline time.Time
	if s.flow != nil && end-first > 1 {
		deadline = start.Add(2 * stepTime)
	}
	if next, err = s.fillGroup(r, gr, first, end, deadline); err != nil {
		gr.release()
		return 0, err
	}
	if s.flow != nil {
		s.flow.observe(int64(s.g.k*s.g.span(first, next)), time.Since(start))
	}

	endedEarly := next < end
	if endedEarly && next == first { // Not even one stripe is complete.
		gr.release()
	} else {
		s.dispatch(gr)
	}
	if s.flow != nil && (endedEarly || s.flow.stripes(s.g) == 0) {
		s.reclaimBorrowed() // A slow client must not hold more than the stripe that it is sending.
	}
	return next, nil
}

// fillGroup implements fill. If the deadline is not zero and passes, it ends the group before the
// current stripe, and leaves that stripe's input in s.carried.
func (s *stream) fillGroup(r io.Reader, gr *group, first, end int, deadline time.Time) (next int, err error) {
	offset := 0 // in each shard's region
	if first == 0 {
		for j := range s.g.n {
			encodeHeader(gr.shard(j), Header{Chunk: s.c, Shard: uint8(j)})
		}
		offset = headerSize
	}

	blocks := make([][]byte, s.g.n) // the current stripe, by shard
	for stripe := first; stripe < end; stripe++ {
		blockSize := s.g.span(stripe, stripe+1)
		for j := range blocks {
			blocks[j] = gr.shard(j)[offset : offset+blockSize]
		}
		complete, err := s.readStripe(r, gr, stripe, blocks, deadline)
		if err != nil {
			return 0, err
		}
		if !complete {
			gr.length = offset
			return stripe, nil
		}

		if err := s.e.coders.encode(s.c.Profile, blocks); err != nil {
			return 0, err
		}
		for j, block := range blocks {
			// Compute the checksums now, while the stripe is still in the CPU cache.
			putSum(s.sums[j][stripe*sumSize:], blockSum(s.c.Shard(j), stripe, block))
		}
		offset += blockSize
	}

	if end == s.g.blocks() {
		for j := range s.g.n {
			encodeFooter(gr.shard(j)[offset:], s.c, j, s.sums[j])
		}
	}
	return end, nil
}

// readStripe fills the data blocks of one stripe of gr, and lends them to the input if it is a
// Borrower. If the deadline passes first, it saves the partial input in s.carried and returns false.
func (s *stream) readStripe(r io.Reader, gr *group, stripe int, blocks [][]byte, deadline time.Time) (complete bool, err error) {
	for j, block := range blocks[:s.g.k] {
		size := s.g.content(stripe, j)
		// All carried blocks but the last were complete, and so have been lent.
		alreadyLent := len(s.carried) > 1
		got, err := s.read(r, block[:size], deadline)
		if err != nil {
			return false, err
		}

		if got < size {
			for i := range j {
				s.carried = append(s.carried, blocks[i][:s.g.content(stripe, i)])
			}
			s.carried = append(s.carried, block[:got])
			s.carriedIn = gr
			gr.refs.Add(1)
			return false, nil
		}

		clear(block[size:])
		if s.borrower != nil && size > 0 && !alreadyLent {
			gr.refs.Add(1)
			s.borrower.Borrow(block[:size], gr.release)
		}
	}
	return true, nil
}

// read fills p from s.carried and then from r, and returns the number of bytes. That is less than
// len(p) only if the deadline, unless it is zero, has passed.
func (s *stream) read(r io.Reader, p []byte, deadline time.Time) (got int, err error) {
	const op = "erasure.Encode"
	if len(s.carried) > 0 { // Each element is the start of one block.
		got = copy(p, s.carried[0])
		s.carried = s.carried[1:]
		if len(s.carried) == 0 {
			s.dropCarried()
		}
	}

	emptyReads := 0 // consecutive reads without progress
	for got < len(p) {
		if err := s.callerCtx.Err(); err != nil {
			return 0, errs.Wrap(op, err)
		}
		if !deadline.IsZero() && time.Now().After(deadline) {
			break
		}

		n, err := r.Read(p[got:])
		if n < 0 || n > len(p)-got {
			return 0, errs.E(op, errs.Internal, "the body reader returned an invalid byte count")
		}
		got += n
		switch {
		case got == len(p): // An error does not matter once p is full.
		case err != nil:
			return 0, inputError(err)
		case n == 0:
			emptyReads++
			if emptyReads == maxEmptyReads {
				return 0, errs.As(op, errs.Incomplete, io.ErrNoProgress)
			}
		default:
			emptyReads = 0
		}
	}
	return got, nil
}

// maxEmptyReads is the number of consecutive reads without data after which the input counts as broken.
const maxEmptyReads = 100

// inputError converts an error of the input into the error of Encode.
func inputError(err error) error {
	const op = "erasure.Encode"
	var known *errs.Error
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return &errs.Error{Op: op, Kind: errs.Incomplete, Msg: "the body is shorter than its declared size", Err: err}
	case errors.As(err, &known), errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return errs.Wrap(op, err)
	}
	return errs.As(op, errs.Incomplete, err)
}

// dropCarried releases the buffer that holds the carried input.
func (s *stream) dropCarried() {
	if s.carriedIn != nil {
		s.carriedIn.release()
	}
	s.carried = nil
	s.carriedIn = nil
}

// dispatch queues a group for each live writer.
func (s *stream) dispatch(gr *group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gr.seq = s.sent
	s.sent++
	for _, w := range s.writers {
		if w.err == nil {
			gr.refs.Add(1)
			gr.pending++
			w.queue = append(w.queue, gr)
			signal(w.wake)
		}
	}
	s.groups = append(s.groups, gr)
	gr.release() // the writers' references remain
}

// waitForSlot waits until fewer than depth groups are in flight, so that another may be filled.
func (s *stream) waitForSlot(depth int) error {
	return s.wait(s.e.o.LagTimeout, func() bool { return len(s.groups) < depth })
}

// waitWritten waits until every writer has finished or been dropped. Once the required number of
// writers (s.need) have finished, the others have TailTimeout to finish.
func (s *stream) waitWritten() error {
	s.mu.Lock()
	for _, w := range s.writers {
		w.closed = true
		signal(w.wake)
	}
	s.mu.Unlock()

	enoughComplete := func() bool {
		complete := 0
		for _, w := range s.writers {
			if w.err == nil && w.wrote == s.sent {
				complete++
			}
		}
		return len(s.groups) == 0 || complete >= max(s.need, 1)
	}
	if err := s.wait(s.e.o.LagTimeout, enoughComplete); err != nil {
		return err
	}
	return s.wait(s.e.o.TailTimeout, func() bool { return len(s.groups) == 0 })
}

// wait blocks until the callback returns true. It runs the callback with mu held. It returns an
// error if too few writers remain or the caller's context is done.
//
// A writer is dropped if it takes longer than the given duration to finish the oldest group. That
// time is measured from the start of the wait or from when another writer finished the group,
// whichever is later.
func (s *stream) wait(lag time.Duration, ready func() bool) error {
	var timer *time.Timer
	var began time.Time
	for {
		s.mu.Lock()
		s.removeWritten()
		if err := s.checkEnoughWriters(); err != nil {
			s.mu.Unlock()
			return err
		}
		if ready() {
			s.mu.Unlock()
			return nil
		}

		now := time.Now()
		if began.IsZero() {
			began = now
		}
		left := time.Duration(-1) // There is no time limit until one writer has finished the group.
		if oldest := s.groups[0]; !oldest.done.IsZero() {
			since := oldest.done
			if since.Before(began) {
				since = began
			}
			left = since.Add(lag).Sub(now)
			if left <= 0 {
				s.dropLaggards(oldest)
				s.mu.Unlock()
				continue
			}
		}
		s.mu.Unlock()

		var expired <-chan time.Time
		if left > 0 {
			if timer == nil {
				timer = time.NewTimer(left)
				defer timer.Stop()
			} else {
				timer.Reset(left)
			}
			expired = timer.C
		}
		select {
		case <-s.event:
		case <-expired:
		case <-s.callerCtx.Done():
			return errs.Wrap("erasure.Encode", s.callerCtx.Err())
		}
	}
}

// removeWritten removes the leading groups that have no pending writers. The caller holds mu.
func (s *stream) removeWritten() {
	for len(s.groups) > 0 && s.groups[0].pending == 0 {
		s.groups = s.groups[1:]
	}
}

// checkEnoughWriters returns an error if fewer than s.need writers are left. The caller holds mu.
func (s *stream) checkEnoughWriters() error {
	live := 0
	var causes []error
	for _, w := range s.writers {
		if w.err == nil {
			live++
		} else {
			causes = append(causes, fmt.Errorf("shard %d: %w", w.index, w.err))
		}
	}
	// At least one writer is required, even if s.need is 0.
	if live >= max(s.need, 1) {
		return nil
	}
	if s.callerCtx.Err() != nil { // the cancellation caused the writers' errors
		return errs.Wrap("erasure.Encode", s.callerCtx.Err())
	}
	return errs.As("erasure.Encode", errs.Unavailable, errors.Join(causes...))
}

// dropLaggards drops the writers that have not finished gr. The caller holds mu.
func (s *stream) dropLaggards(gr *group) {
	for _, w := range s.writers {
		if w.err == nil && w.wrote <= gr.seq {
			s.drop(w, errs.As("erasure.Encode", errs.Timeout, ErrLagging))
		}
	}
}

// drop removes a writer from the stream and releases its queued groups. A group that it is
// currently writing is released when the Write returns. The caller holds mu.
func (s *stream) drop(w *writer, err error) {
	w.err = err
	w.closed = true
	// Groups are written in order, so the unfinished ones start at w.wrote.
	for _, gr := range s.groups {
		if gr.seq >= w.wrote {
			gr.pending--
		}
	}
	for _, gr := range w.queue {
		gr.release()
	}
	w.queue = nil
	signal(w.wake)
	signal(s.event)
}

// finish stops all writers and returns the result. err is the stream's error, or nil on success.
func (s *stream) finish(err error) Result {
	if err != nil {
		s.cancel()
		s.mu.Lock()
		for _, w := range s.writers {
			if w.err == nil {
				s.drop(w, err)
			}
		}
		s.mu.Unlock()
		s.waitWriters()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	res := Result{Failed: make([]error, len(s.writers))}
	for j, w := range s.writers {
		res.Failed[j] = w.err
		// The caller must learn that the Write of a dropped writer is still running.
		if w.busy && w.err != nil && !errors.Is(w.err, ErrLagging) {
			res.Failed[j] = errs.As("erasure.Encode", errs.KindOf(w.err), errors.Join(ErrLagging, w.err))
		}
	}

	s.e.mu.Lock()
	defer s.e.mu.Unlock()
	for _, w := range s.writers {
		if w.running && w.busy {
			// This tells writer.run to decrement Encoder.stuck when its Write returns.
			w.running = false
			s.e.stuck++
		}
	}
	return res
}

// waitWriters waits, up to LagTimeout, until no writer is in a Write.
func (s *stream) waitWriters() {
	timer := time.NewTimer(s.e.o.LagTimeout)
	defer timer.Stop()
	for {
		s.mu.Lock()
		busy := false
		for _, w := range s.writers {
			busy = busy || w.busy
		}
		s.mu.Unlock()
		if !busy {
			return
		}
		select {
		case <-s.event:
		case <-timer.C:
			return
		}
	}
}

// run is the goroutine of a writer. It writes the queued groups in order, until the queue is closed.
func (w *writer) run() {
	s := w.s
	for {
		s.mu.Lock()
		if len(w.queue) == 0 {
			if w.closed {
				w.running = false
				s.mu.Unlock()
				return
			}
			s.mu.Unlock()
			// This cannot block forever. s.dispatch, s.drop and s.waitWritten all signal w.wake,
			// and one of the last two is always called eventually.
			<-w.wake
			continue
		}

		gr := w.queue[0]
		w.queue = w.queue[1:]
		w.busy = true
		s.mu.Unlock()

		err := gr.buf.Share(s.ctx, w.sink, gr.shard(w.index))
		gr.release()

		s.mu.Lock()
		w.busy = false
		switch {
		case w.err != nil: // dropped during the Write
			if !w.running { // abandoned and counted as stuck
				s.e.mu.Lock()
				s.e.stuck--
				s.e.mu.Unlock()
			}
		case err != nil:
			s.drop(w, err)
		default:
			w.wrote++
			gr.pending--
			if gr.done.IsZero() {
				gr.done = time.Now()
			}
		}
		s.mu.Unlock()
		signal(s.event)
	}
}

// signal signals a channel of capacity 1 without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
