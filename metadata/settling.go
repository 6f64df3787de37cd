package metadata

import (
	"context"
	"sync"

	"github.com/ostraka/ostraka/internal/errs"
)

// maxSettling is the maximum number of writes that wait for slow drives in the background.
const maxSettling = 4096

// settlingWrites counts the writes that have returned at their quorum, and still wait for the
// replies of their remaining drives. The zero value is ready to use.
type settlingWrites struct {
	mu    sync.Mutex // guards the fields below
	count int
	idle  chan struct{} // if not nil, closed when count reaches zero
}

// tryAdd counts one more write. It returns false if maxSettling writes are already waiting.
func (s *settlingWrites) tryAdd() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.count == maxSettling {
		return false
	}
	s.count++
	return true
}

// done removes a write that tryAdd has counted.
func (s *settlingWrites) done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count--
	if s.count == 0 && s.idle != nil {
		close(s.idle)
		s.idle = nil
	}
}

// wait blocks until the count is zero or ctx is done.
func (s *settlingWrites) wait(ctx context.Context) error {
	s.mu.Lock()
	if s.count == 0 {
		s.mu.Unlock()
		return nil
	}
	if s.idle == nil {
		s.idle = make(chan struct{})
	}
	idle := s.idle
	s.mu.Unlock()

	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return errs.Wrap("metadata.WaitForSlowDrives", ctx.Err())
	}
}

// WaitForSlowDrives blocks until no write that has returned still waits for a drive. Update returns
// as soon as a quorum has replied, and waits up to SettleAfter for the other drives in the
// background. Tests call WaitForSlowDrives before they inspect every drive.
//
// It does not wait for batched updates or queued decisions. Unlike Close, it is safe to call while
// other operations run, but a continuous stream of writes can delay it indefinitely.
func (c *Client) WaitForSlowDrives(ctx context.Context) error {
	return c.settling.wait(ctx)
}

// settle notifies the drives that the state is chosen. Once all drives have responded or timed out,
// it also reports to them which members are missing the write. It waits for slow drives in the
// background. At most maxSettling operations can wait at a time.
func (r *round) settle(cancel context.CancelFunc) {
	finish := func() {
		cancel()
		r.announce()
		r.reportMissing()
	}

	r.announce()
	for r.waiting > 0 && len(r.events) > 0 {
		r.handleEvent(<-r.events)
	}
	if r.waiting == 0 || !r.c.settling.tryAdd() {
		finish()
		return
	}

	r.publishLateReplies()
	r.c.work.Go(func() {
		defer r.c.settling.done()
		defer r.releaseAllDrives()
		expired := r.timer.After(r.c.SettleAfter)
		defer r.timer.Stop()
		for late := false; r.waiting > 0 && !late; {
			select {
			case e := <-r.events:
				r.handleEvent(e)
			case <-expired:
				late = true
			}
		}
		finish()
	})
}

// announce queues a decision for each drive that has accepted the state and has none queued yet.
func (r *round) announce() {
	if r.queued == nil {
		r.queued = make([]*pending, len(r.p.acks))
	}
	for pos, ok := range r.p.acks {
		if ok && r.queued[pos] == nil {
			r.queued[pos] = r.queueDecision(pos)
		}
	}
}

// queueDecision queues the notice that the state is chosen for the member with index pos.
func (r *round) queueDecision(pos int) *pending {
	h := Header{Drive: r.g.Drives[pos], Partition: r.g.Partition, Epoch: r.g.Epoch, BucketEpoch: r.bucketEpoch}
	return r.c.decider(h.Drive).add(Decision{Header: h, Address: *r.a, Ballot: r.p.ballot})
}

// reportMissing updates the queued decisions with the members that are missing the write. It is
// called once all drives have responded or timed out.
func (r *round) reportMissing() {
	missing := r.p.missing()
	for pos, q := range r.queued {
		if q != nil {
			r.c.decider(r.g.Drives[pos]).settle(q, missing, r.p.settles())
		} else if r.p.state.Backlog.Any() {
			// This drive missed the write, but its process may be responsible for replicating it.
			r.queueDecision(pos)
		}
	}
}
