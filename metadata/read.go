package metadata

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/placement"
)

// Read returns the chosen state of one register. If the newest state is not known to be chosen,
// Read first runs a round that makes it chosen. Errors are of kind Unavailable, Stale, Busy,
// Canceled or Timeout.
func (c *Client) Read(ctx context.Context, g placement.Group, a Address, o ReadOptions) (*View, error) {
	if err := a.Check(); err != nil {
		return nil, err
	}
	if len(g.Drives) != g.Quorum.N || g.Quorum.N == 0 {
		return nil, errs.E("metadata.Read", errs.Internal, "internal error: the partition's drive count does not match its quorum settings")
	}
	if err := c.enter("metadata.Read"); err != nil {
		return nil, err
	}
	defer c.work.Done()

	r := c.newQuorumRead(ctx, &g, &a, &o)
	defer r.cancel()
	if err := r.collect(ctx); err != nil {
		return nil, err
	}
	r.probe() // Occasionally measure the response time of a drive that the read did not need.
	if r.top.isResult(topRow{}) {
		return r.view(ctx)
	}

	if r.top.chosen {
		// The row is doubtful, which is normal while a new member is being filled. The key's lock
		// is not needed to confirm it, and would make the readers of a key wait for each other.
		again := c.newQuorumRead(ctx, &g, &a, &o)
		defer again.cancel()
		if err := again.collect(ctx); err != nil {
			return nil, err
		}
		if again.top.isResult(r.top) {
			return again.view(ctx)
		}
	}

	// A writer in this process may be updating the key, so wait for it to finish.
	if o.Turn != nil {
		o.Turn.Leave()
	}
	lock, err := c.keys.lock(ctx, string(headKey(&a)))
	if err != nil {
		return nil, err
	}
	defer lock.unlock()

	// Read again, this time from all drives.
	second := c.newQuorumRead(ctx, &g, &a, &o)
	defer second.cancel()
	second.queryAll = true
	if err := second.collect(ctx); err != nil {
		return nil, err
	}
	if second.top.isResult(r.top) {
		return second.view(ctx)
	}
	return c.resolve(ctx, &g, &a, &o, second.top.highest)
}

// resolve runs a consensus round that proposes the newest state unchanged, so that this state
// becomes chosen, and then returns the state. The caller holds the key's lock.
func (c *Client) resolve(ctx context.Context, g *placement.Group, a *Address, o *ReadOptions, seen Ballot) (*View, error) {
	p := newProposer(g.Quorum, a.Kind, nil, mutations{})
	p.seen = seen
	p.query = o.Query
	lock := &keyLock{name: string(headKey(a))} // A read never yields, so it needs no history.
	c.propose(ctx, lock, g, a, p, o.BucketEpoch)

	v, err := c.result(p)
	if err != nil {
		if errs.Is(err, errs.Unknown) {
			err = errs.As("metadata.Read", errs.Unavailable, err)
		}
		return nil, err
	}
	if o.Inline {
		r := c.newQuorumRead(ctx, g, a, o)
		defer r.cancel()
		r.top = topRow{row: &Row{Ballot: v.Ballot, State: *v.State}, chosen: true}
		r.versions = v.Versions
		return r.view(ctx)
	}
	return v, nil
}

// quorumRead holds the state of one quorum read in progress.
type quorumRead struct {
	c *Client
	g *placement.Group
	a *Address
	o *ReadOptions

	calls    context.Context // the context of the calls to the drives
	cancel   context.CancelFunc
	timer    stall.Timer    // limits the calls of collect
	order    []int          // member indexes, in the order in which the members are queried
	next     int            // index into r.order of the next member to query
	initial  int            // number of drives queried initially
	queryAll bool           // query all drives concurrently and wait briefly for all of them
	waiting  int            // number of calls in flight
	events   chan readEvent // buffered for all replies
	replies  []*ReadReply   // by member index
	errs     []error        // by member index
	shared   sharedRow      // lets the local drives decode the row only once

	// The remaining fields are the result.
	top      topRow // the newest row
	versions []Version
	inlineID erasure.DataID
}

// readEvent is the result of a read from the member with index pos.
type readEvent struct {
	pos   int
	reply *ReadReply
	err   error
}

func (c *Client) newQuorumRead(ctx context.Context, g *placement.Group, a *Address, o *ReadOptions) *quorumRead {
	n := g.Quorum.N
	r := &quorumRead{
		c:       c,
		g:       g,
		a:       a,
		o:       o,
		order:   c.readOrder(g, o),
		events:  make(chan readEvent, 2*n),
		replies: make([]*ReadReply, n),
		errs:    make([]error, n),
	}
	r.calls, r.cancel = context.WithCancel(r.timer.Attach(ctx))
	r.shared.head = headKey(a)
	return r
}

// readOrder returns the member indexes in the order in which a read queries them. Local drives
// precede remote ones, and near ones precede distant ones. Drives that usually respond slowly
// (Client.SlowLast), and those that have just delayed a read (lateDrives), come last.
func (c *Client) readOrder(g *placement.Group, o *ReadOptions) []int {
	n := g.Quorum.N
	first := 0
	if !o.Inline {
		// Start at a random drive to spread the load. Reads of inline data start with the data
		// shards instead.
		first = int(c.Rand() % uint64(n))
	}

	// Fill in the local drives from the front, and the remote ones from the back.
	order := make([]int, n)
	near := 0
	far := n
	for i := range n {
		pos := (first + i) % n
		if c.Far != nil && c.Far(g.Drives[pos]) {
			far--
			order[far] = pos
		} else {
			order[near] = pos
			near++
		}
	}
	slices.Reverse(order[near:])
	if n-near > 1 {
		c.NearFirst(order[near:], g.Drives)
	}

	c.SlowLast(order, max(g.Quorum.R, o.Ask), func(pos int) uint16 { return g.Drives[pos] })
	c.late.moveLast(order, g.Drives, c.Now)
	return order
}

// queryMore sends the read to more drives, at most the given number. Offline drives do not count.
func (r *quorumRead) queryMore(count int) {
	for ; count > 0 && r.next < len(r.order); r.next++ {
		pos := r.order[r.next]
		m := &ReadRequest{
			Header:  r.c.header(r.calls, r.g, pos, r.o.BucketEpoch),
			Address: *r.a,
			Query:   r.o.Query,
			Inline:  r.o.Inline,
			// Of the drives that are queried initially, only the first needs to send an object
			// that is stored as a full copy on each drive.
			Spare:       r.waiting > 0 && r.next < r.initial,
			Unannotated: r.o.Unannotated,
		}
		if r.call(pos, m) {
			count--
		}
	}
}

// call sends m to the drive at pos. It returns false if the drive is offline.
func (r *quorumRead) call(pos int, m *ReadRequest) bool {
	rep, ok := r.c.Replicas.Replica(r.g.Drives[pos])
	if !ok {
		r.errs[pos] = errOffline
		return false
	}

	c := &readCall{m: *m, shared: &r.shared, e: readEvent{pos: pos}, events: r.events}
	c.ctx, c.span = tracing.AtDrive(r.calls, "read", m.Drive)
	if r.c.Far != nil && r.c.Far(m.Drive) {
		r.c.start(rep, timedRead{c, r.c})
	} else {
		r.c.start(rep, c)
	}
	r.waiting++
	return true
}

// collect reads until the row is known to be chosen or all responsive drives have been queried.
func (r *quorumRead) collect(ctx context.Context) error {
	q := r.g.Quorum
	r.initial = min(max(q.R, r.o.Ask), q.N)
	if r.queryAll {
		r.initial = q.N
	}
	r.queryMore(r.initial)

	// Each tick of the hedge timer queries one more drive, in case an earlier one hangs.
	hedge := time.NewTimer(min(r.c.HedgeAfter, r.c.CallTimeout))
	defer hedge.Stop()
	defer r.timer.Stop()
	var timeout <-chan struct{} // created only once a reply is late, which is rare
	idleTicks := 0              // hedge ticks since the last drive was queried
	for {
		top, hasQuorum := evaluateRead(q, r.replies)
		allQueried := r.next >= len(r.order)
		allResponded := allQueried && r.waiting == 0
		switch {
		case hasQuorum && top.chosen && !r.queryAll: // The row is chosen, so further replies add nothing.
			r.setResult(top)
			return nil
		case hasQuorum && (allResponded || idleTicks > 1):
			// The drives that have not responded have had a full hedge interval. The row may not be
			// chosen, which the caller checks.
			r.setResult(top)
			return nil
		case hasQuorum && !top.chosen && !allQueried:
			r.queryMore(q.N) // The other drives may show that the row is chosen.
			continue
		case allResponded:
			return r.quorumError()
		}

		select {
		case e := <-r.events:
			r.waiting--
			r.replies[e.pos] = e.reply
			r.errs[e.pos] = e.err
			if e.err != nil {
				r.queryMore(1)
			}
		case <-hedge.C:
			if timeout == nil {
				timeout = r.timer.After(r.c.CallTimeout - r.c.HedgeAfter)
			}
			r.recordLateDrives()
			if allQueried {
				idleTicks++
			}
			r.queryMore(1)
			hedge.Reset(r.c.HedgeAfter)
		case <-timeout:
			return r.quorumError()
		case <-ctx.Done():
			return errs.Wrap("metadata.Read", ctx.Err())
		}
	}
}

// recordLateDrives makes later reads avoid the queried drives that have not responded yet.
func (r *quorumRead) recordLateDrives() {
	for _, pos := range r.order[:r.next] {
		if r.replies[pos] == nil && r.errs[pos] == nil {
			r.c.late.record(r.g.Drives[pos], r.c.Now)
		}
	}
}

// quorumError returns the error of a read that has not reached a quorum.
func (r *quorumRead) quorumError() error {
	const op = "metadata.Read"
	if slices.ContainsFunc(r.errs, func(err error) bool { return errs.Is(err, errs.Stale) }) {
		return errs.E(op, errs.Stale, "the read used an outdated layout: the drives have a newer one")
	}

	responses := 0
	for _, reply := range r.replies {
		if reply != nil {
			responses++
		}
	}
	return tooFewDrivesError(op, responses, len(r.replies), r.g.Quorum.R)
}

// setResult stores the result of the read and its version rows. It takes those from a member that
// has the state, and prefers one that has it under the newest ballot.
func (r *quorumRead) setResult(top topRow) {
	r.top = top
	for _, pos := range top.holders {
		r.versions = r.replies[pos].Versions
		if r.replies[pos].Row.Ballot == top.row.Ballot {
			break
		}
	}
}

// view builds the result, and fetches more inline shards if there are too few.
func (r *quorumRead) view(ctx context.Context) (*View, error) {
	v := &View{}
	if r.top.row == nil {
		return v, nil
	}
	v.State = &r.top.row.State
	v.Ballot = r.top.row.Ballot
	v.Versions = r.versions
	if !r.o.Inline {
		return v, nil
	}

	chosen := ReadReply{Row: r.top.row, Versions: r.versions}
	r.inlineID = inlineData(&chosen, &r.o.Query, false)
	if r.inlineID == (erasure.DataID{}) {
		return v, nil
	}

	v.Inline = make([][]byte, r.g.Quorum.N)
	for pos, reply := range r.replies {
		if reply != nil && reply.InlineID == r.inlineID {
			v.Inline[pos] = reply.Inline
		}
	}
	return v, r.fetchInlineShards(ctx, v, r.inlineShardsNeeded())
}

// inlineShardsNeeded returns the number of shards that it takes to decode the inline data.
func (r *quorumRead) inlineShardsNeeded() int {
	version := requestedVersion(r.top.row, r.versions, &r.o.Query)
	switch {
	case version == nil:
		return 1
	case version.Data != nil && version.Data.ID == r.inlineID:
		return int(version.Data.Profile.Data)
	case version.Manifest != nil:
		return int(version.Manifest.Profile.Data)
	}
	return 1
}

// fetchInlineShards requests additional inline shards by data ID, until v has the needed number or
// all drives have been queried.
func (r *quorumRead) fetchInlineShards(ctx context.Context, v *View, needed int) error {
	if countShards(v.Inline) >= needed {
		return nil
	}

	// Use the replies that have already arrived, and abandon the remaining calls.
	for r.waiting > 0 && len(r.events) > 0 {
		e := <-r.events
		r.replies[e.pos] = e.reply
		r.addInlineShard(v, e)
	}
	r.cancel()

	calls, cancel := stall.WithTimeout(ctx, r.c.CallTimeout)
	defer cancel()
	r.calls = calls
	r.events = make(chan readEvent, r.g.Quorum.N)
	r.waiting = 0
	for pos := range v.Inline {
		queried := r.replies[pos] != nil && r.replies[pos].InlineID == r.inlineID
		if v.Inline[pos] == nil && !queried {
			r.call(pos, &ReadRequest{
				Header:      r.c.header(calls, r.g, pos, r.o.BucketEpoch),
				Address:     *r.a,
				InlineID:    r.inlineID,
				Unannotated: r.o.Unannotated,
			})
		}
	}

	for r.waiting > 0 && countShards(v.Inline) < needed {
		select {
		case e := <-r.events:
			r.addInlineShard(v, e)
		case <-calls.Done():
			return errs.Wrap("metadata.Read", ctx.Err()) // nil if only the calls timed out
		}
	}
	return nil
}

// addInlineShard counts a call as finished, and adds its inline shard to v if it is the wanted one.
func (r *quorumRead) addInlineShard(v *View, e readEvent) {
	r.waiting--
	if e.err == nil && e.reply.InlineID == r.inlineID {
		v.Inline[e.pos] = e.reply.Inline
	}
}

// countShards returns the number of shards that are not nil.
func countShards(shards [][]byte) (n int) {
	for _, shard := range shards {
		if shard != nil {
			n++
		}
	}
	return n
}
