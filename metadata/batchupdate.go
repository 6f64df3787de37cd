package metadata

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/placement"
)

// Many is a batch of updates that run their first consensus round together. It is used by requests
// that delete many objects or parts. Each drive gets one message per phase and syncs once. Every
// register still has its own ballot and decision, so the updates affect only each other's latency.
//
// An update that does not finish in the shared round continues individually, for example after a
// conflict with another writer, or if a drive is behind or does not respond.
type Many struct {
	c *Client

	mu      sync.Mutex // guards the fields below
	waiting int        // number of Turns on which neither Update nor Leave has been called
	list    []*joined
}

// Turn is the handle through which one update takes part in a batch (see Many). Its methods must be
// called from one goroutine. A read can end the turn; see ReadOptions.Turn.
type Turn struct {
	m    *Many
	over bool
}

// joined is the state of one update that takes part in a batched round.
type joined struct {
	round
	ctx      context.Context // the request's context
	next     step
	done     chan struct{} // closed once the common round is over
	detached bool          // the update continues individually or has finished
}

// Together creates a batch of n updates and returns one Turn for each; n must not exceed MaxMany.
// No update starts until Update or Leave has been called on every Turn.
func (c *Client) Together(n int) []*Turn {
	m := &Many{c: c, waiting: n}
	turns := make([]*Turn, n)
	for i := range turns {
		turns[i] = &Turn{m: m}
	}
	return turns
}

// Leave releases an unused turn, so that the other updates do not wait for it.
func (t *Turn) Leave() {
	if !t.over {
		t.over = true
		t.m.arrive(nil)
	}
}

// Update is like Client.Update, except that the first call on t runs in a batch with the updates of
// the other turns.
func (t *Turn) Update(ctx context.Context, g placement.Group, a Address, op Operation) (*View, error) {
	c := t.m.c
	if t.over || op.ID == 0 || op.Apply == nil || len(op.Persist) > 0 || len(g.Drives) != g.Quorum.N || a.Check() != nil {
		t.Leave()
		return c.Update(ctx, g, a, op)
	}
	// Do not wait for the key's lock. Another batch may hold that lock while it waits for a key
	// that this batch holds, which would deadlock.
	lock := c.keys.try(string(headKey(&a)))
	if lock == nil {
		t.Leave()
		return c.Update(ctx, g, a, op)
	}
	defer c.finishWrite(ctx, lock)
	if err := c.enter("metadata.Update"); err != nil {
		t.Leave()
		return nil, op.UnknownIfSent(err)
	}
	defer c.work.Done()
	p := c.newWriter(g.Quorum, a.Kind, &op)
	j := &joined{round: round{c: c, g: &g, a: &a, p: p, bucketEpoch: op.BucketEpoch}, ctx: ctx, done: make(chan struct{})}
	p.begin(c.ballot(Ballot{}))
	t.over = true
	t.m.arrive(func() { t.m.list = append(t.m.list, j) })
	<-j.done
	if p.phase != phaseDone {
		c.propose(ctx, lock, &g, &a, p, op.BucketEpoch)
	}
	return c.result(p)
}

// arrive records that one Turn has submitted its update or has left the batch. The call for the
// last Turn runs the batched round.
func (m *Many) arrive(join func()) {
	m.mu.Lock()
	if join != nil {
		join()
	}
	m.waiting--
	last := m.waiting == 0
	m.mu.Unlock()
	if last && len(m.list) > 0 {
		m.run()
	}
}

// run runs the batched round.
func (m *Many) run() {
	// The drive calls must outlive the request, because replies from slow drives are collected in
	// the background.
	calls, cancel := context.WithCancel(context.WithoutCancel(m.list[0].ctx))
	m.begin(calls, phasePrepare).wait()
	last := m.begin(calls, phaseAccept)
	last.wait()
	last.collect(m.c.HedgeAfter, func() bool { return false }) // usually all drives have responded
	var chosen []*joined
	for _, j := range m.list {
		if j.detached = !j.p.chosen; !j.detached {
			j.announce()
			chosen = append(chosen, j)
		}
	}
	finish := func() {
		cancel()
		for _, j := range chosen {
			j.announce()
			j.reportMissing()
		}
	}
	if last.waiting == 0 || len(chosen) == 0 {
		finish()
	} else {
		m.c.work.Go(func() {
			last.collect(m.c.SettleAfter, func() bool { return false })
			finish()
		})
	}
	for _, j := range m.list {
		close(j.done)
	}
}

// batchPhase is one phase of the batched round.
type batchPhase struct {
	c       *Client
	ctx     context.Context
	timer   stall.Timer // limits collect
	phase   phase
	list    []*joined
	events  chan bundleResponse // buffered for all replies
	waiting int                 // messages without a reply
	open    int                 // number of updates that need more replies
}

// bundle holds the requests for one drive and the updates that they belong to.
type bundle struct {
	drive uint16
	list  []*joined
	// for each update, the index of this drive among the members of the update's partition
	pos      []int
	prepares Prepares
	accepts  Accepts
}

// bundleResponse holds one drive's response to a bundle of requests.
type bundleResponse struct {
	*bundle
	promised PrepareReplies
	accepted AcceptReplies
	err      error
}

// begin sends the messages of one phase.
func (m *Many) begin(ctx context.Context, ph phase) *batchPhase {
	x := &batchPhase{c: m.c, phase: ph}
	x.ctx = x.timer.Attach(ctx)
	to := map[uint16]*bundle{}
	for _, j := range m.list {
		if ph == phaseAccept && j.next != stepAccept {
			continue
		}
		j.next = stepWait
		x.list = append(x.list, j)
		for pos, num := range j.g.Drives {
			d := to[num]
			if d == nil {
				d = &bundle{drive: num}
				to[num] = d
			}
			d.list, d.pos = append(d.list, j), append(d.pos, pos)
		}
	}
	x.events, x.waiting, x.open = make(chan bundleResponse, len(to)), len(to), len(x.list)
	for _, d := range to {
		x.buildRequests(d)
		if rep, ok := m.c.Replicas.Replica(d.drive); ok {
			m.c.work.Go(func() { x.events <- d.send(x.ctx, rep) })
		} else {
			x.events <- bundleResponse{bundle: d, err: errOffline}
		}
	}
	return x
}

// buildRequests fills in the request for each update of d. Requests are large, so their list is
// allocated once.
func (x *batchPhase) buildRequests(d *bundle) {
	if x.phase == phasePrepare {
		d.prepares = make(Prepares, len(d.list))
	} else {
		d.accepts = make(Accepts, len(d.list))
	}
	for i, j := range d.list {
		if h := x.c.header(x.ctx, j.g, d.pos[i], j.bucketEpoch); x.phase == phasePrepare {
			d.prepares[i] = *j.p.prepareRequest(h, j.a, d.pos[i])
		} else {
			d.accepts[i] = *j.p.acceptRequest(h, j.a, d.pos[i])
		}
	}
}

func (d *bundle) send(ctx context.Context, rep Replica) bundleResponse {
	e := bundleResponse{bundle: d}
	if d.prepares != nil {
		e.promised, e.err = PrepareMany(ctx, rep, d.prepares)
	} else {
		e.accepted, e.err = AcceptMany(ctx, rep, d.accepts)
	}
	if e.err == nil && len(e.promised)+len(e.accepted) != len(d.list) {
		e.err = errs.E("metadata.Many", errs.Unavailable, "a response does not match its request")
	}
	return e
}

// wait processes replies until no update needs more. Once the first update can proceed, the other
// updates get a short grace period. An update that is still waiting for a drive after that period
// leaves the batch and continues individually.
func (x *batchPhase) wait() {
	canProceed := func() bool {
		return x.open < len(x.list) || slices.ContainsFunc(x.list, func(j *joined) bool { return j.p.isStalled() })
	}
	if x.collect(x.c.CallTimeout, canProceed) {
		x.collect(10*x.c.HedgeAfter, func() bool { return x.open == 0 })
		return
	}
	for _, j := range x.list {
		if x.advance(j, j.p.expire()); j.next == stepWait {
			j.p.abortWith(errs.E("metadata.Update", errs.Unavailable, "too few drives responded in time"))
		}
	}
}

// collect processes replies until all have arrived or the callback returns true. It returns false
// on timeout.
func (x *batchPhase) collect(within time.Duration, enough func() bool) bool {
	expired := x.timer.After(within)
	defer x.timer.Stop()
	for x.waiting > 0 && !enough() {
		select {
		case e := <-x.events:
			x.waiting--
			x.take(&e)
		case <-expired:
			return false
		}
	}
	return true
}

// take passes a drive's replies to the updates that they belong to.
func (x *batchPhase) take(e *bundleResponse) {
	for i, j := range e.list {
		if j.detached {
			continue
		}
		if x.phase == phasePrepare {
			r, err := e.promise(i)
			x.advance(j, j.p.promise(e.pos[i], r, err))
		} else {
			r, err := e.accept(i)
			x.advance(j, j.p.accepted(e.pos[i], r, err))
		}
	}
}

// advance records an update's next step.
func (x *batchPhase) advance(j *joined, next step) {
	if next == stepPin {
		next = j.p.pinned(j.p.op.Pin(x.ctx, j.p.ballot))
	}
	if j.next == stepWait && next != stepWait {
		j.next = next
		x.open--
	}
}

// tooLarge reports whether the request or the reply could not be sent. That happens if a batch of
// long records exceeds the message size limit. The failure counts as a rejection of every update in
// the message. Updates that need this drive then continue individually.
func (e *bundleResponse) tooLarge() bool {
	return errs.Is(e.err, errs.Internal) || errs.Is(e.err, errs.Invalid)
}

func (e *bundleResponse) promise(i int) (*PrepareReply, error) {
	if e.tooLarge() {
		return new(PrepareReply), nil
	}
	if e.err != nil {
		return nil, e.err
	}
	return &e.promised[i].PrepareReply, errorOfKind(e.promised[i].Kind)
}

func (e *bundleResponse) accept(i int) (*AcceptReply, error) {
	if e.tooLarge() {
		return new(AcceptReply), nil
	}
	if e.err != nil {
		return nil, e.err
	}
	return &e.accepted[i].AcceptReply, errorOfKind(e.accepted[i].Kind)
}

// errorOfKind converts a per-register error kind from a drive's reply into an error. It returns nil
// for kind 0.
func errorOfKind(kind uint8) error {
	if kind == 0 {
		return nil
	}
	return errs.E("metadata.Replica", errs.Kind(kind), "the drive rejected the request")
}
