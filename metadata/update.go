package metadata

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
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
//   - Stale: reload the layout or the bucket, and see SentBallot.
//   - Full, Busy, Canceled or Timeout.
func (c *Client) Update(ctx context.Context, g placement.Group, a Address, op Operation) (*View, error) {
	if err := a.Check(); err != nil {
		return nil, err
	}
	if op.ID == 0 || op.Apply == nil {
		return nil, errs.E("metadata.Update", errs.Invalid, "internal error: a metadata update has no ID or no change to apply")
	}
	if err := c.enter("metadata.Update"); err != nil {
		return nil, err
	}
	defer c.work.Done()

	unlock, err := c.keys.lock(ctx, string(headKey(&a)))
	if err != nil {
		return nil, err
	}
	defer unlock()

	p := c.newWriter(g.Quorum, a.Kind, &op)
	c.propose(ctx, &g, &a, p, op.BucketEpoch)
	return c.result(p)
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

	unlock, err := c.keys.lock(ctx, string(headKey(&a)))
	if err != nil {
		return Ballot{}, false, err
	}
	defer unlock()

	p := newProposer(g.Quorum, a.Kind, nil, mutations{})
	p.orphan = id
	c.propose(ctx, &g, &a, p, bucketEpoch)
	if p.err != nil || p.referenced {
		return Ballot{}, false, p.err
	}
	return p.ballot, true, nil
}

// propose runs p to completion. The caller holds the key's lock.
func (c *Client) propose(ctx context.Context, g *placement.Group, a *Address, p *proposer, bucketEpoch uint64) {
	if len(g.Drives) != g.Quorum.N || g.Quorum.W > g.Quorum.N {
		p.abortWith(errs.E("metadata.Update", errs.Internal,
			"internal error: the partition's drive count does not match its quorum settings"))
		return
	}
	var took time.Duration // duration of the last round
	for try := 0; ; try++ {
		if try >= c.Attempts {
			p.abortWith(ErrContention)
			return
		}
		if try > 0 && !c.pause(ctx, try, took) {
			p.abortWith(ctx.Err())
			return
		}

		p.begin(c.ballot(p.seen))
		r := &round{
			c:           c,
			g:           g,
			a:           a,
			p:           p,
			bucketEpoch: bucketEpoch,
			events:      make(chan event, 3*g.Quorum.N), // a Prepare and two Accepts per member
		}
		start := time.Now()
		r.run(ctx)
		if p.phase == phaseDone {
			return
		}
		took = time.Since(start)
	}
}

// pause waits for a random time. The upper limit doubles with each attempt, up to about half a
// second. If rounds are slow, the limit can grow to two seconds. Competing writers avoid each other
// only if they wait longer than a round takes. It returns false if ctx is done first.
func (c *Client) pause(ctx context.Context, try int, took time.Duration) bool {
	byAttempt := retry.Backoff{First: time.Millisecond, Max: 512 * time.Millisecond}
	byDuration := retry.Backoff{First: took, Max: min(8*took, 2*time.Second)}
	limit := max(byAttempt.Delay(try), byDuration.Delay(try))
	return retry.Sleep(ctx, time.Duration(c.Rand()%uint64(limit)))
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
	tried        []bool          // by member index: the member was sent the state with all version rows
	manyVersions bool            // the state has more than one page of version rows

	queued []*pending // queued decisions, by member index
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
	// The calls outlive the caller's context, because slow drives are awaited in the background.
	calls, cancel := context.WithCancel(context.WithoutCancel(ctx))
	r.calls = calls
	timer := time.NewTimer(r.timeout(phasePrepare))
	defer timer.Stop()

	r.broadcast(ctx, phasePrepare)
	next := stepWait
	for next != stepDone && next != stepRetry {
		select {
		case e := <-r.events:
			next = r.handleEvent(e)
		case <-timer.C:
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
			timer.Reset(r.timeout(phaseAccept))
			r.broadcast(ctx, phaseAccept)
			next = stepWait
		}
		if next == stepCatchUp {
			next = r.catchUp(ctx)
			if r.manyVersions { // reading and writing this many rows is slow
				timer.Reset(r.c.PersistTimeout)
			}
		}
		if next == stepWait && r.waiting == 0 { // no calls are outstanding
			next = p.retry()
		}
	}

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
	return r.p.accepted(e.pos, e.accept, e.err)
}

// broadcast sends the request of phase ph to every drive of the group.
func (r *round) broadcast(ctx context.Context, ph phase) {
	for pos := range r.g.Drives {
		h := r.c.header(ctx, r.g, pos, r.bucketEpoch)
		if ph == phasePrepare {
			r.call(&roundCall{prepare: r.p.prepareRequest(h, r.a, pos), e: event{pos: pos, phase: ph}})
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
	r.c.start(rep, c)
}

// catchUp sends the state with all its version rows to the drives that are behind. If too many of
// them cannot be caught up, it ends the round.
func (r *round) catchUp(ctx context.Context) step {
	p := r.p
	if r.tried == nil {
		r.tried = make([]bool, len(p.acks))
	}

	// A round that proposes an existing state again has no inline copy of its own to send.
	needsCopy := p.identity && p.state.WithBody
	var full []Version
	var body []byte
	loaded := false
	for pos, behind := range p.behind {
		if !behind || r.tried[pos] {
			continue
		}
		r.tried[pos] = true

		if !loaded {
			var err error
			full, body, err = r.c.fullState(ctx, r.g, r.a, p.state, p.acks, needsCopy)
			if err != nil {
				next := r.reportLoadError(pos, err)
				if p.phase != phaseAccept {
					return next
				}
				continue
			}
			loaded = true
			r.manyVersions = len(full) > maxPage
		}

		m := p.acceptRequest(r.c.header(ctx, r.g, pos, r.bucketEpoch), r.a, pos)
		m.Whole = true
		m.Full = full
		if needsCopy {
			m.Body = copyFor(r.g, p.state, body, pos)
			if m.Body != nil && body == nil { // None of the drives that have the state stores a copy.
				next := p.catchUpFailed(pos)
				if p.phase != phaseAccept {
					return next
				}
				continue
			}
		}
		r.sendAccept(pos, m)
	}
	return stepWait
}

// reportLoadError reports to the proposer that the member at pos cannot be caught up, because
// fullState has failed.
func (r *round) reportLoadError(pos int, err error) step {
	r.c.Logger.Debug("failed to read the full metadata record, which is needed to update drives that missed writes", "err", err)
	if errs.Is(err, errs.Stale) {
		return r.p.catchUpPreempted(pos)
	}
	return r.p.catchUpFailed(pos)
}

// fullState reads all version rows of a state from one of the members that hasState selects. If
// withBody is true, it also reads the inline copy of the object data. The returned copy is nil if
// none of those members stores one.
func (c *Client) fullState(
	ctx context.Context, g *placement.Group, a *Address, s *State, hasState []bool, withBody bool,
) (full []Version, body []byte, err error) {
	if s.Older > record.MaxVersions {
		return nil, nil, record.TooManyVersions("metadata.fullState", a, s)
	}

	lastErr := errs.E("metadata.fullState", errs.Unavailable, "no drive returned the object's older versions")
	found := false
	for pos, ok := range hasState {
		if !ok {
			continue
		}
		versions, body, err := c.allVersions(ctx, g, a, s, pos, withBody)
		switch {
		case err != nil:
			lastErr = err
		case body != nil || !withBody:
			return versions, body, nil
		default: // Another member may still have the inline copy.
			full = versions
			found = true
		}
	}
	if !found {
		return nil, nil, lastErr
	}
	return full, nil, nil
}

// allVersions is like fullState, but reads from the member with index pos. The error is Stale if
// that member no longer has the state s.
func (c *Client) allVersions(
	ctx context.Context, g *placement.Group, a *Address, s *State, pos int, withBody bool,
) (full []Version, body []byte, err error) {
	rep, ok := c.Replicas.Replica(g.Drives[pos])
	if !ok {
		return nil, nil, errOffline
	}

	m := &VersionsRequest{
		Header:  c.header(ctx, g, pos, 0),
		Address: *a,
		Below:   ^uint64(0),
		Limit:   maxPage,
		Body:    withBody,
	}
	for {
		call, cancel := context.WithTimeout(ctx, c.CallTimeout)
		r, err := rep.Versions(call, m)
		cancel()
		if err != nil {
			return nil, nil, err
		}
		if r.Row == nil || r.Row.State.ID != s.ID {
			return nil, nil, errs.E("metadata.allVersions", errs.Stale, "the record changed concurrently")
		}
		if m.Body {
			body = r.Body
			shouldHaveCopy := copyFor(g, s, nil, pos) != nil
			if body == nil && shouldHaveCopy {
				return nil, nil, errs.E("metadata.allVersions", errs.NotFound, "the object data is not on this drive")
			}
		}

		full = append(full, r.Versions...)
		if !r.More || len(r.Versions) == 0 {
			return full, body, nil
		}
		next := *m
		next.Below = r.Versions[len(r.Versions)-1].Seq
		next.Body = false
		m = &next
	}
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

// reportMissing updates the queued decisions with the members that are missing the write. It is called
// once all drives have responded or timed out.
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

	r.c.work.Go(func() {
		defer r.c.settling.done()
		timer := time.NewTimer(r.c.SettleAfter)
		defer timer.Stop()
		for late := false; r.waiting > 0 && !late; {
			select {
			case e := <-r.events:
				r.handleEvent(e)
			case <-timer.C:
				late = true
			}
		}
		finish()
	})
}
