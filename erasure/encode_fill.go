package erasure

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file is the input side of a stream: it reads and encodes one group of stripes at a time.
//
// Without a Flow, all groups have the same size. With one, a group holds about what the client
// sends in stepTime, and its buffer is charged to the memory budget. If the client slows down, the
// group ends early, and the stripe that was being read is carried over into the next group.
// nextGroup waits until the stream may fill a group that starts at the stripe first, and returns
// its number of stripes. With a flow, it also charges the group's buffer.
func (s *stream) nextGroup(first int) (stripes int, err error) {
	if s.flow == nil {
		return s.group, s.waitForSlot(s.depth)
	}

	stripes = max(s.flow.stripes(s.g), 1)
	depth := s.depth
	if stripes == maxStripes {
		// Extra groups in flight absorb the short delays of single drives. With the largest groups,
		// two are enough for that.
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

	// The budget has no free memory. Memory for one stripe was reserved when the request was
	// admitted, and the stream can reuse it once all earlier groups are written.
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
	clientIsSlow := s.flow != nil && (endedEarly || s.flow.stripes(s.g) == 0)
	if clientIsSlow {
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
// Borrower. If the deadline passes first, it saves the partial input in s.carried and returns
// false.
func (s *stream) readStripe(r io.Reader, gr *group, stripe int, blocks [][]byte, deadline time.Time) (complete bool, err error) {
	for j, block := range blocks[:s.g.k] {
		size := s.g.content(stripe, j)
		// s.read takes this block from the front of s.carried. If another carried block follows,
		// this one was complete in the previous group, and was lent then.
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

// maxEmptyReads is the number of consecutive reads without data after which the input counts as
// broken.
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
