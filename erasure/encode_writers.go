package erasure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/silence"
	"github.com/ostraka/ostraka/internal/stall"
)

// writer feeds one sink from its queue.
type writer struct {
	s     *stream
	index int
	sink  Sink
	ctx   context.Context // the stream's context, with link attached
	link  stall.Watch

	// The following are guarded by stream.mu.
	queue   []*group
	closed  bool  // no more groups will come
	running bool  // the goroutine is running
	busy    bool  // in a Write
	err     error // why the writer was dropped
	wrote   int   // number of groups written
	wake    chan struct{}
	excused time.Duration // how long a slow link has delayed the writer in the current wait
}

// run is the goroutine of a writer. It writes the queued groups in order, until the queue is
// closed.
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

		err := gr.buf.Share(w.ctx, w.sink, gr.shard(w.index))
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
// Writers that delay the oldest group by more than lag may be dropped; see dropLaggards. That time
// is measured from the start of the wait or from when another writer finished the group, whichever is
// later. A writer whose node is silent can be dropped sooner; see dropSilent.
func (s *stream) wait(lag time.Duration, ready func() bool) error {
	var timer *time.Timer
	var began, polled time.Time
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
			polled = now
		}
		oldest := s.groups[0]
		since := now // Drives have no time limit until one writer has finished the group.
		if !oldest.done.IsZero() {
			since = oldest.done
		}
		if since.Before(began) {
			since = began
		}
		late := now.Sub(since)
		for _, w := range s.writers {
			w.excused = min(w.excused, late) // Earlier delays do not excuse this one.
		}

		if now.Sub(polled) >= silence.CheckInterval {
			polled = now
			s.pollLinks(late)
		}
		left := s.dropLaggards(oldest, late, lag)
		if late >= silence.CheckInterval {
			s.dropSilent(oldest)
		}
		s.mu.Unlock()

		left = min(left, silence.CheckInterval-now.Sub(polled))
		if timer == nil {
			timer = time.NewTimer(left)
			defer timer.Stop()
		} else {
			timer.Reset(left)
		}
		select {
		case <-s.event: // Dropping a writer also signals this.
		case <-timer.C:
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

// isWriting reports whether w is live and has not finished gr. The caller holds mu.
func (w *writer) isWriting(gr *group) bool { return w.err == nil && w.wrote <= gr.seq }

// pollLinks updates the excused time of the writers, up to the time by which the oldest group is late.
// It drops those whose links have stalled. The caller holds mu.
func (s *stream) pollLinks(late time.Duration) {
	for _, w := range s.writers {
		if w.err != nil {
			continue
		}
		excused, stalled := w.link.Poll()
		w.excused = min(w.excused+excused, late)
		if stalled >= s.e.o.LagTimeout {
			s.dropLagging(w, "its link has stalled")
		}
	}
}

// dropLagging drops a writer with ErrLagging and a reason. The caller holds mu.
func (s *stream) dropLagging(w *writer, reason string) {
	s.drop(w, errs.As("erasure.Encode", errs.Timeout, fmt.Errorf("%w: %s", ErrLagging, reason)))
}

// dropLaggards drops the writers that have not finished gr, if gr is late by lag or more, and either
// their drives are to blame or their links are much slower than the others. It returns the time until
// the next writer can become due. The caller holds mu.
func (s *stream) dropLaggards(gr *group, late, lag time.Duration) (left time.Duration) {
	left = lag
	for _, w := range s.writers {
		if !w.isWriting(gr) {
			continue
		}
		own := lag + w.excused - late
		switch {
		case own <= 0:
			s.dropLagging(w, "the write took too long")
		case late >= lag && w.link.IsHung(lag):
			s.dropLagging(w, "its node has the data, but has not written it")
		case late >= lag && s.isOutpaced(w, gr):
			s.dropLagging(w, "its link is much slower than the others")
		default:
			left = min(left, own)
		}
	}
	return left
}

// isOutpaced reports whether the link of w is so much slower than those of the writers that have
// finished gr that the stream should continue without w. The caller holds mu.
func (s *stream) isOutpaced(w *writer, gr *group) bool {
	var finished, alsoLate []Sink
	for _, other := range s.writers {
		if other.err != nil || other == w {
			continue
		}
		if other.isWriting(gr) {
			alsoLate = append(alsoLate, other.sink)
		} else {
			finished = append(finished, other.sink)
		}
	}
	redundant := len(finished)+len(alsoLate) > int(s.c.Profile.Data)
	return stall.IsOutpaced(w.sink, finished, s.need, redundant, alsoLate...)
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
		var stopped []*writer // Those that were dropped earlier have returned, or have had their time.
		s.mu.Lock()
		for _, w := range s.writers {
			if w.err == nil {
				s.drop(w, err)
				stopped = append(stopped, w)
			}
		}
		s.mu.Unlock()
		s.waitWriters(stopped)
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

// waitWriters waits, up to LagTimeout, until none of the writers is in a Write.
func (s *stream) waitWriters(writers []*writer) {
	timer := time.NewTimer(s.e.o.LagTimeout)
	defer timer.Stop()
	for {
		s.mu.Lock()
		busy := false
		for _, w := range writers {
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

// signal signals a channel of capacity 1 without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
