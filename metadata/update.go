package metadata

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// ErrContention is in the chain of an error if an operation failed because of other writers of the
// same key, and not because of the drives. The error's kind is Unknown if the operation may have
// been applied, and otherwise Busy.
var ErrContention = errs.E("metadata.Update", errs.Busy, "too many concurrent writes to this key")

// Update changes one register and returns the state that it wrote. If another proposer had already
// completed an operation with the same ID, it returns the newest state.
//
// Errors of Apply and Pin are returned unchanged. Other errors have these kinds:
//
//   - Unavailable: nothing was changed.
//   - Unknown: the change may have been applied, or may still be.
//   - Stale: reload the layout or the bucket. To retry, pass SentBallot(err) as Operation.Sent.
//   - Full, Busy, Canceled or Timeout.
func (c *Client) Update(ctx context.Context, g placement.Group, a Address, op Operation) (*View, error) {
	if err := a.Check(); err != nil {
		return nil, err
	}
	if op.ID == 0 || op.Apply == nil {
		return nil, errs.E("metadata.Update", errs.Invalid, "internal error: a metadata update has no ID or no change to apply")
	}
	if err := c.enter("metadata.Update"); err != nil {
		return nil, op.UnknownIfSent(err)
	}
	defer c.work.Done()

	lock, err := c.keys.lock(ctx, string(headKey(&a)))
	if err != nil {
		return nil, op.UnknownIfSent(err)
	}
	defer c.finishWrite(ctx, lock)

	p := c.newWriter(g.Quorum, a.Kind, &op)
	c.propose(ctx, lock, &g, &a, p, op.BucketEpoch)
	return c.result(p)
}

// UnknownIfSent changes the kind of err to Unknown if an earlier attempt at the operation has sent an
// Accept. The write may then still take effect, because a member may carry the accepted value into
// the next epoch. The caller must therefore keep the data that the write references.
func (op *Operation) UnknownIfSent(err error) error {
	if op.Sent.IsZero() {
		return err
	}
	return errs.As("metadata.Update", errs.Unknown, err)
}

// newWriter returns the proposer for an operation of this client.
func (c *Client) newWriter(q placement.Quorum, kind RegisterKind, op *Operation) *proposer {
	p := newProposer(q, kind, op, mutations{})
	p.ring.finished = &c.finished
	return p
}

// result returns the outcome of p, which has ended.
func (c *Client) result(p *proposer) (*View, error) {
	if p.err != nil {
		return nil, p.err
	}
	if p.op != nil && p.op.SingleUse {
		c.finished.add(p.op.ID)
	}
	return &p.view, nil
}

// Orphan runs the consensus round of orphan collection for the data id, which appears to be
// unreferenced. If the result free is true, no record references the data. The caller may then
// delete its shards by passing the returned guard ballot to MayDelete.
func (c *Client) Orphan(
	ctx context.Context, g placement.Group, a Address, id erasure.DataID, bucketEpoch uint64,
) (guard Ballot, free bool, err error) {
	if err := a.Check(); err != nil {
		return Ballot{}, false, err
	}
	if err := c.enter("metadata.Orphan"); err != nil {
		return Ballot{}, false, err
	}
	defer c.work.Done()

	lock, err := c.keys.lock(ctx, string(headKey(&a)))
	if err != nil {
		return Ballot{}, false, err
	}
	defer lock.unlock()

	p := newProposer(g.Quorum, a.Kind, nil, mutations{})
	p.orphan = id
	c.propose(ctx, lock, &g, &a, p, bucketEpoch)
	if p.err != nil || p.referenced {
		return Ballot{}, false, p.err
	}
	return p.ballot, true, nil
}

// propose runs p to completion. The caller holds the key's lock.
func (c *Client) propose(ctx context.Context, lock *keyLock, g *placement.Group, a *Address, p *proposer, bucketEpoch uint64) {
	if len(g.Drives) != g.Quorum.N || g.Quorum.W > g.Quorum.N {
		p.abortWith(errs.E("metadata.Update", errs.Internal,
			"internal error: the partition's drive count does not match its quorum settings"))
		return
	}

	retries := contender{c: c, g: g, a: a, p: p, bucketEpoch: bucketEpoch, lock: lock}
	b := c.ballot(record.MaxBallot(p.seen, lock.history.ballot))
	for attempt := 1; ; attempt++ {
		p.begin(b)
		r := &round{
			c:           c,
			g:           g,
			a:           a,
			p:           p,
			bucketEpoch: bucketEpoch,
			key:         lock.name,
			previous:    c.ordering.replies(lock.name),
			events:      make(chan event, 3*g.Quorum.N), // a Prepare and two Accepts per member
		}
		start := time.Now()
		r.run(ctx)
		took := time.Since(start) - r.waitedInVain
		if p.chosen {
			lock.history.recordCommit(b, took)
		}
		if p.phase == phaseDone {
			return
		}

		if attempt >= c.Attempts {
			p.abortWith(ErrContention)
			return
		}
		var ok bool
		b, ok = retries.nextBallot(ctx, took)
		if !ok {
			p.abortWith(ctx.Err())
			return
		}
	}
}

// round holds the state of one attempt at an operation, under a single ballot.
type round struct {
	c           *Client
	g           *placement.Group
	a           *Address
	p           *proposer
	bucketEpoch uint64

	events       chan event      // buffered for all calls of the round
	waiting      int             // events still to come
	calls        context.Context // the context of the calls to the drives
	timer        stall.Timer     // limits the current phase
	tried        []bool          // by member index: the member was sent the state with all version rows
	manyVersions bool            // the state has more than one page of version rows
	// waitedInVain is how long the round was stalled before it was abandoned. This time says nothing
	// about the duration of a rival's round, so it must not lengthen the pause before the retry.
	waitedInVain time.Duration

	queued []*pending // queued decisions, by member index

	// These fields order the rounds of one key; see ordering.go.
	key      string      // the name of the key's lock
	previous lateReplies // of the previous round
	late     lateReplies // of this round, after it has returned
}

// event is the result of a call to the drive at pos.
type event struct {
	pos     int
	prepare *PrepareReply
	accept  *AcceptReply
	err     error
	phase   phase
}

// run performs the I/O of the round. It reports each reply and timeout to the proposer, and carries
// out the step that the proposer returns.
func (r *round) run(ctx context.Context) {
	p := r.p
	watched := r.timer.Attach(ctx)
	// The calls outlive the caller's context, because slow drives are awaited in the background.
	calls, cancel := context.WithCancel(context.WithoutCancel(watched))
	r.calls = calls
	expired := r.timer.After(r.timeout(phasePrepare))

	start := time.Now()
	var stalled <-chan time.Time // nil unless the current phase is stalled; see stalled.go
	var stallTime time.Duration
	var spaceTimeout <-chan time.Time // nil unless the round waits for reports of free space
	var spaceWait time.Duration       // the length of that wait when spaceTimeout fires
	r.broadcast(ctx, phasePrepare)
	next := stepWait
	for next != stepDone && next != stepRetry {
		if stalled == nil && p.isStalled() {
			stallTime = max(stallWait, time.Since(start))
			stalled = time.After(stallTime)
		}
		if spaceWait == 0 && p.awaitsSpace {
			spaceWait = r.c.HedgeAfter
			spaceTimeout = time.After(spaceWait)
		}
		select {
		case <-spaceTimeout:
			next = r.stopAwaitingSpace(spaceWait)
			spaceTimeout = time.After(r.c.SettleAfter)
			spaceWait += r.c.SettleAfter
		case <-stalled:
			stalled = nil
			next = r.stopWaiting()
			if next == stepRetry {
				r.waitedInVain = stallTime
			}
		case e := <-r.events:
			next = r.handleEvent(e)
		case <-expired:
			expired = nil
			next = p.expire()
			if next == stepWait {
				next = stepRetry
				p.abortWith(errs.E("metadata.Update", errs.Unavailable, "too few drives responded in time"))
			}
		case <-ctx.Done():
			p.abortWith(ctx.Err())
			next = stepDone
		}

		// One step can lead to the next, so these are not alternatives.
		if next == stepPin {
			next = p.pinned(p.op.Pin(ctx, p.ballot))
		}
		if next == stepAccept {
			stalled = nil
			spaceTimeout = nil
			expired = r.timer.After(r.timeout(phaseAccept))
			r.broadcast(ctx, phaseAccept)
			next = stepWait
		}
		if next == stepCatchUp {
			next = r.catchUp(watched)
			if r.manyVersions { // reading and writing this many rows is slow
				expired = r.timer.After(r.c.PersistTimeout)
			}
		}
		if next == stepWait && r.waiting == 0 { // no calls are outstanding
			next = p.retry()
		}
	}

	r.timer.Stop()
	if !p.chosen {
		cancel()
		return
	}
	r.settle(cancel)
}

// timeout returns the time limit of a phase. A Prepare that syncs shard files gets more time.
func (r *round) timeout(ph phase) time.Duration {
	if ph == phasePrepare && r.p.op != nil {
		for _, s := range r.p.op.Persist {
			if s != nil && s.Inline == nil {
				return r.c.PersistTimeout
			}
		}
	}
	return r.c.CallTimeout
}

// handleEvent reports an event to the proposer.
func (r *round) handleEvent(e event) step {
	r.waiting--
	if e.phase == phasePrepare {
		return r.p.promise(e.pos, e.prepare, e.err)
	}
	r.releaseDrive(r.g.Drives[e.pos])
	return r.p.accepted(e.pos, e.accept, e.err)
}

// broadcast sends the request of phase ph to every drive of the group.
func (r *round) broadcast(ctx context.Context, ph phase) {
	for pos := range r.g.Drives {
		h := r.c.header(ctx, r.g, pos, r.bucketEpoch)
		if ph == phasePrepare {
			space := r.awaitSpaceReport(pos)
			r.call(&roundCall{prepare: r.p.prepareRequest(h, r.a, pos), space: space, e: event{pos: pos, phase: ph}})
			continue
		}
		r.sendAccept(pos, r.p.acceptRequest(h, r.a, pos))
	}
}

func (r *round) sendAccept(pos int, m *AcceptRequest) {
	r.call(&roundCall{accept: m, e: event{pos: pos, phase: phaseAccept}})
}

// call starts a call to one drive. Its result arrives in r.events, even if the drive is offline.
func (r *round) call(c *roundCall) {
	r.waiting++
	c.events = r.events
	drive := r.g.Drives[c.e.pos]
	rep, ok := r.c.Replicas.Replica(drive)
	if !ok {
		c.Done(errOffline)
		return
	}
	c.ctx, c.span = tracing.AtDrive(r.calls, phaseNames[c.e.phase], drive)
	r.startInOrder(drive, rep, c)
}
