package metadata

import (
	"bytes"
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// register holds what the simulation, as an all-seeing observer, knows about one register.
type register struct {
	addr      Address
	part      int // index of the register's partition
	key       int // index of the object key that the register belongs to
	versioned bool
	up        *upload // set only for upload and part registers

	hist    []porcupine.Operation // history of operations; only for object registers
	accepts map[Ballot]uint32     // by ballot: bit mask of the drives that ever accepted it
	states  map[Ballot]*State     // by ballot: the proposed state
	stacks  map[Ballot][]*Version // by state ID: all versions, newest first
	chosen  Ballot
	chain   Ballot // highest ballot that W members accepted
}

func (s *sim) register(a Address, part int) *register {
	r := &register{addr: a, part: part, accepts: map[Ballot]uint32{}, states: map[Ballot]*State{}, stacks: map[Ballot][]*Version{}}
	s.regs = append(s.regs, r)
	return r
}

func (s *sim) at(a *Address) *register {
	for _, r := range s.regs {
		if sameAddress(&r.addr, a) {
			return r
		}
	}
	return nil
}

// body is the object data that one operation has stored or may store.
type body struct {
	op    int
	reg   *register // the register that protects the data
	data  Data
	copy  bool    // if true, stored as full copies that are sent with Accept
	parts []*body // for a manifest: the parts that it lists
}

func (c *proc) newBody(op int, reg *register, file bool) *body {
	s := c.s
	b := &body{op: op, reg: reg, data: Data{ID: erasure.DataID{byte(op), byte(op >> 8), 0xd1, 0xd2, 0xd3}, Size: 1}}
	if file {
		b.data.ChunkSize = 1
		if len(s.layout) > 1 && s.rng.IntN(2) == 0 {
			b.data.Size = 2
		}
	}
	// Encode the data for the narrowest partition that holds one of its chunks, according to the
	// gateway's layout.
	least := c.group(reg.part)
	for chunk := range int(b.data.Chunks()) {
		if g := c.group(s.chunkPart(reg, chunk)); g.Quorum.N < least.Quorum.N {
			least = g
		}
	}
	b.data.Profile = least.Profile
	if n := least.Quorum.N; n != least.First {
		b.data.Width = uint8(n)
	}
	s.bodies[op] = b
	return b
}

// places returns the positions in group g that store the shards of d.
func (s *sim) places(g *placement.Group, d *Data) []int {
	if s.mut.newPlaces {
		return placement.Positions(d.Profile, len(g.Drives), d.ID)
	}
	return g.Places(d.Profile, d.Width, d.ID)
}

// need returns the data's shard quorum.
func (b *body) need() int { return placement.ShardQuorum(b.data.Profile, 1) }

// proc is a simulated process that runs one client request or one background job, as a sequence of
// Paxos rounds and reads.
type proc struct {
	s          *sim
	kind       opKind
	op         int // operation number, from 1; also the value that it writes
	v          int // for opDelv and opGC: the operation whose write is deleted
	src        int // for opCopy, opTouch and opRecode: the operation that wrote the source version
	reg        *register
	call       int64
	skew       uint64            // offset of the gateway's clock
	gate       *simGate          // nil if the schedule does not model individual gateways
	layout     []placement.Group // the gateway's last known layout
	epoch      uint64            // the gateway's last known bucket epoch
	background bool
	paused     bool
	done       bool
	deaf       uint32 // bit mask of the drives that the process cannot reach

	stage int    // incremented for each stage, so that late replies can be ignored
	tick  int    // simulation steps since the stage started
	late  func() // called if the stage times out

	p       *proposer // proposer of the current round
	of      *register // the round's register
	wide    *body     // multi-chunk data that the round pins
	follows int
	main    bool // true if the round performs the client's request
	finish  func(p *proposer)
	tries   int
	tried   []bool

	known map[*upload]bool // uploads that are known to be completed
	lacks *upload          // upload that must be marked completed before the write can continue
	up    *upload
	list  []*body // for a completion: the parts that the client lists
}

type opKind uint8

const (
	opGet opKind = iota + 1
	opPeek
	opPut
	opPush
	opInm
	opDel
	opDelv
	opCopy
	opTouch
	opGone // the bucket was deleted
	opGC
	opDrop
	opRepair
	opList
	opPart
	opComplete
	opAbort
	opSweep
	opRemains
	opDelb
	opSwap
	opRecode
	opMerge
	opTell
)

var opNames = [...]string{"", "get", "peek", "put", "push", "inm", "del", "delv", "copy", "touch", "persist", "gc", "drop", "repair", "list", "part", "complete",
	"abort", "sweep", "remains", "delb", "swap", "recode", "merge", "tell"}

func (k opKind) String() string { return opNames[k] }

type result uint8

const (
	resOK result = iota + 1
	resDrop
	resUnknown
	resExists
	resNoVersion
)

type in struct {
	kind opKind
	v    int
}
type out struct {
	res result
	val string
}

func (s *sim) newProc(kind opKind, reg *register) *proc {
	s.clock++
	c := &proc{s: s, kind: kind, reg: reg, call: s.clock, skew: s.skew(), deaf: s.deafness(kind)}
	if c.gate = s.someGate(); c.gate != nil {
		c.skew = c.gate.skew
	}
	v := c.view()
	c.layout, c.epoch = slices.Clone(v.layout), v.bucket.epoch
	if v.bucket.deleting {
		// Use the previous bucket epoch, because a gateway that knew of the deletion would reject
		// the request.
		c.epoch--
	}
	s.procs = append(s.procs, c)
	return c
}

func (c *proc) header(part int) Header {
	return Header{Partition: uint32(part), Epoch: c.layout[part].Epoch, BucketEpoch: c.epoch}
}

// behind reports whether the control plane has membership changes that the process has not seen.
func (c *proc) behind() bool {
	c.ask()
	return epochs(c.view().layout) != epochs(c.layout)
}

// epochs returns the total number of membership changes in a layout.
func epochs(layout []placement.Group) (n int) {
	for p := range layout {
		n += int(layout[p].Epoch) - 1
	}
	return n
}

// follow reloads the control plane and reports whether a retry is worthwhile.
func (c *proc) follow() bool {
	c.ask()
	v := c.view()
	if c.follows++; c.follows > 3 || v.bucket.deleting || v.bucket.gone {
		return false
	}
	c.layout, c.epoch = slices.Clone(v.layout), v.bucket.epoch
	return true
}

func (c *proc) group(part int) *placement.Group { return &c.layout[part] }

// end finishes the process and records its result in the history. The result resDrop means that the
// request certainly had no effect, so it is left out of the history.
func (c *proc) end(res result, val string) {
	if c.done {
		return
	}
	c.done = true
	s := c.s
	s.tr("END op%d %v: %v %q", c.op, c.kind, res, val)
	s.notes.sure[c.op], s.notes.futile[c.op] = res == resOK, res != resOK && res != resUnknown
	if res == resDrop || c.kind > opGone {
		return
	}
	if c.kind <= opPeek && (res == resUnknown || s.bucket.gone) {
		// Skip reads that failed or that outlived the bucket, which could also have been rejected.
		return
	}
	s.clock++
	ret := s.clock
	if res == resUnknown {
		ret = 1<<50 + int64(c.op)
	}
	s.observe(c.reg, in{c.kind, c.v}, out{res, val}, c.call, ret)
}

func (s *sim) observe(r *register, i in, o out, call, ret int64) {
	r.hist = append(r.hist, porcupine.Operation{ClientId: len(r.hist), Input: i, Call: call, Output: o, Return: ret})
}

// kill simulates a gateway crash.
func (c *proc) kill() {
	if c.main && c.p != nil && c.p.sent {
		c.end(resUnknown, "")
	} else {
		c.end(resDrop, "")
	}
	c.done = true
}

// wait starts a new stage, in which the process waits for replies, and returns its number. If the
// stage times out, late is called.
func (c *proc) wait(late func()) int {
	c.stage++
	c.tick, c.late = 0, late
	return c.stage
}

func (c *proc) timeout() {
	c.deaf = c.s.deafness(c.kind)
	c.late()
}

// on reports whether the process is still waiting for replies to stage.
func (c *proc) on(stage int) bool { return !c.done && c.stage == stage }

// Paxos rounds.

// update runs op on a register and calls finish with the proposer when the operation has ended.
func (c *proc) update(reg *register, op *Operation, finish func(p *proposer)) {
	c.of, c.finish, c.tries, c.wide, c.main = reg, finish, 0, nil, false
	c.p = c.newProposer(reg, op)
	c.begin()
}

func (c *proc) newProposer(reg *register, op *Operation) *proposer {
	p := newProposer(c.group(reg.part).Quorum, reg.addr.Kind, op, c.s.mut)
	p.ring = ringPolicy{quiet: 2, contended: 2}
	if c.s.with.contention {
		p.ring = ringPolicy{quiet: 1, contended: 3, finished: c.s.finished}
	}
	return p
}

// ballot returns a new ballot that is higher than seen, based on a gateway clock with the given
// skew.
func (s *sim) ballot(seen Ballot, skew uint64) Ballot {
	s.uniq++
	return Ballot{Counter: max(s.now+skew, seen.Counter+1), Proposer: s.uniq}
}

func (c *proc) begin() {
	s := c.s
	c.tries++
	c.tried = make([]bool, c.p.q.N)
	b := s.ballot(c.p.seen, c.skew)
	c.p.begin(b)
	stage := c.wait(c.roundLate)
	reg := c.of
	for pos, drive := range c.group(reg.part).Drives {
		m := c.p.prepareRequest(c.header(reg.part), &reg.addr, pos)
		simSend(c, int(drive), "prepare", func(a *Acceptor) (*PrepareReply, error) {
			return a.Prepare(context.Background(), simCarry(s, m))
		}, func(r *PrepareReply, err error) {
			if c.on(stage) {
				if err == nil {
					r = simCarry(s, r)
				}
				c.next(c.p.promise(pos, r, err))
			}
		})
	}
}

// simCarry returns m as the receiver sees it. In some schedules it encodes and decodes m, to
// exercise the codec.
func simCarry[T any, P interface {
	unmarshaler[T]
	message
}](s *sim, m P) P {
	if !s.viaCodec {
		return m
	}
	return carry[T, P](m)
}

func (c *proc) accept(pos int, m *AcceptRequest) {
	s, stage, reg, w := c.s, c.stage, c.of, c.p.q.W
	drive := int(c.group(reg.part).Drives[pos])
	simSend(c, drive, "accept", func(a *Acceptor) (*AcceptReply, error) {
		r, err := a.Accept(context.Background(), simCarry(s, m))
		if err == nil && r.Accepted {
			s.holds(drive, reg, m.Ballot, w)
			s.chained(reg, m.Ballot, w)
		}
		return r, err
	}, func(r *AcceptReply, err error) {
		if c.on(stage) {
			c.next(c.p.accepted(pos, r, err))
		}
	})
}

// next performs the proposer's next step.
func (c *proc) next(st step) {
	s := c.s
	switch st {
	case stepPin:
		c.pin()
	case stepAccept:
		c.tick = 0
		if c.kind == opComplete && c.main && !c.p.identity {
			c.up.sent = true
		}
		if s.with.tombstones && s.rng.IntN(6) == 0 {
			c.paused = true
		}
		s.proposed(c.of, c.p)
		for pos := range c.group(c.of.part).Drives {
			c.accept(pos, c.p.acceptRequest(c.header(c.of.part), &c.of.addr, pos))
		}
	case stepCatchUp:
		for pos, behind := range c.p.behind {
			if behind && !c.tried[pos] {
				c.tried[pos] = true
				c.catchUp(pos)
			}
		}
	case stepRetry:
		if c.tries > 6 {
			c.p.abortWith(errs.E("sim", errs.Busy, "too many tries"))
			c.finish(c.p)
			return
		}
		c.begin()
	case stepDone:
		if c.p.chosen {
			c.decide()
		}
		c.finish(c.p)
	}
}

func (c *proc) roundLate() {
	if c.p.phase == phaseDone {
		return
	}
	st := c.p.expire()
	if st == stepWait {
		if c.tries > 6 {
			c.p.abortWith(errs.E("sim", errs.Timeout, "late"))
			c.finish(c.p)
			return
		}
		st = stepRetry
		c.p.phase = phaseIdle
	}
	c.next(st)
}

// pin pins the second chunk of the data that the round writes, under the round's ballot.
func (c *proc) pin() {
	s, p, b := c.s, c.p, c.wide
	stage := c.wait(func() { c.pinned(p, errs.E("sim", errs.Timeout, "late")) })
	part := s.chunkPart(b.reg, 1)
	var have, responded uint32
	places := s.places(c.group(part), &b.data)
	for _, pos := range places {
		drive := c.group(part).Drives[pos]
		m := &PinRequest{Header: c.header(part), Data: b.data.ID, Chunk: 1, Ballot: p.ballot}
		simSend(c, int(drive), "pin", func(a *Acceptor) (*PinReply, error) {
			return a.Pin(context.Background(), simCarry(s, m))
		}, func(r *PinReply, err error) {
			if !c.on(stage) {
				return
			}
			responded |= 1 << pos
			if err == nil && r.Have {
				have |= 1 << pos
			}
			switch {
			case bits.OnesCount32(have) >= b.need() || s.mut.noHave:
				c.pinned(p, nil)
			case bits.OnesCount32(responded) == len(places):
				c.pinned(p, errs.E("sim", errs.Unavailable, "too few pins"))
			}
		})
	}
}

func (c *proc) pinned(p *proposer, err error) {
	c.wait(c.roundLate)
	c.next(p.pinned(err))
}

// chunkPart returns the partition of a chunk.
func (s *sim) chunkPart(r *register, chunk int) int { return (r.part + chunk) % len(s.layout) }

// catchUp copies the version rows from a drive that has accepted the proposed state to the drive at
// position pos.
func (c *proc) catchUp(pos int) {
	stage, p, reg := c.stage, c.p, c.of
	from, g := slices.Index(p.acks, true), c.group(reg.part)
	m := &VersionsRequest{Header: c.header(reg.part), Address: reg.addr, Below: ^uint64(0), Body: p.identity && p.state.WithBody}
	if m.Body {
		for i, ok := range p.acks {
			if ok && copyFor(g, p.state, nil, i) != nil {
				from = i
			}
		}
	}
	simSend(c, int(g.Drives[from]), "versions", func(a *Acceptor) (*VersionsReply, error) {
		return a.Versions(context.Background(), m)
	}, func(r *VersionsReply, err error) {
		if !c.on(stage) || p.phase != phaseAccept {
			return
		}
		if c.s.with.contention && (errs.Is(err, errs.Stale) || err == nil && (r.Row == nil || r.Row.State.ID != p.state.ID)) {
			c.next(p.catchUpPreempted(pos))
			return
		}
		if err != nil || r.Row == nil || r.Row.State.ID != p.state.ID || m.Body && r.Body == nil && copyFor(g, p.state, nil, pos) != nil {
			c.next(p.catchUpFailed(pos))
			return
		}
		in := p.acceptRequest(c.header(reg.part), &reg.addr, pos)
		if in.Whole, in.Full = true, r.Versions; r.Body != nil {
			in.Body = copyFor(g, p.state, r.Body, pos)
		}
		c.accept(pos, in)
	})
}

// decide notifies the drives that the proposed state is chosen. Half of the time, it also reports
// the drives that have not responded yet as missing.
func (c *proc) decide() {
	s, reg := c.s, c.of
	d := Decision{Header: c.header(reg.part), Address: reg.addr, Ballot: c.p.ballot}
	if s.rng.IntN(2) == 0 {
		d.Settled, d.Missing = c.p.settles(), c.p.missing()
	}
	for _, drive := range c.group(reg.part).Drives {
		if s.rng.IntN(4) == 0 {
			continue
		}
		simSend(c, int(drive), "decide", func(a *Acceptor) (struct{}, error) {
			err := a.Decide(context.Background(), []Decision{d})
			if s.rng.IntN(3) == 0 {
				s.clean(int(drive))
			}
			return struct{}{}, err
		}, nil)
	}
}

// Reads.

// simRead is the result of a read. st is the chosen state, from is the position of a drive that
// stores it, and at is its ballot. ok is false if the read failed.
type simRead struct {
	st   *State
	from int
	at   Ballot
	ok   bool
}

// read finds the chosen state of a register.
func (c *proc) read(reg *register, then func(simRead)) { c.readAfter(topRow{}, reg, then) }

// readAfter is like read. The argument earlier is the outcome of a first read that was doubtful.
func (c *proc) readAfter(earlier topRow, reg *register, then func(simRead)) {
	s := c.s
	replies := make([]*ReadReply, c.group(reg.part).Quorum.N)
	stage := c.wait(func() { then(simRead{}) })
	for pos, drive := range c.group(reg.part).Drives {
		m := &ReadRequest{Header: c.header(reg.part), Address: reg.addr}
		simSend(c, int(drive), "read", func(a *Acceptor) (*ReadReply, error) {
			return a.Read(context.Background(), m)
		}, func(r *ReadReply, err error) {
			switch {
			case !c.on(stage):
			case err == nil:
				replies[pos] = simCarry(s, r)
				c.judge(earlier, reg, replies, then)
			case errs.Is(err, errs.Stale) && c.behind() && c.follow():
				c.read(reg, then)
			}
		})
	}
}

func (c *proc) judge(earlier topRow, reg *register, replies []*ReadReply, then func(simRead)) {
	s := c.s
	top, enough := evaluateRead(c.group(reg.part).Quorum, replies)
	if !enough {
		return
	}
	if s.mut.noResolve {
		top.chosen = true
	}
	if s.mut.trustedRead {
		top.doubtful = false
	}
	if !top.chosen && s.rng.IntN(2) == 0 && slices.Contains(replies, nil) {
		return // Wait for more replies.
	}
	c.stage++
	switch {
	case top.chosen && top.doubtful && earlier.row == nil:
		c.readAfter(top, reg, then)
	case !top.isResult(earlier):
		c.resolve(reg, top.highest, then)
	case top.row == nil:
		then(simRead{ok: true})
	default:
		then(simRead{&top.row.State, top.holders[0], top.row.Ballot, true})
	}
}

// resolve runs a round that makes the newest accepted state chosen, and passes that state to the
// callback.
func (c *proc) resolve(reg *register, seen Ballot, then func(simRead)) {
	c.of, c.tries, c.wide, c.main = reg, 0, nil, false
	c.p = c.newProposer(reg, nil)
	c.p.seen = seen
	epoch := c.epoch
	if c.kind == opRepair {
		c.epoch = ^uint64(0) // A bucket fence must not block repairs.
	}
	c.finish = func(p *proposer) {
		c.epoch = epoch
		if p.err != nil {
			then(simRead{})
			return
		}
		then(simRead{p.view.State, slices.Index(p.acks, true), p.ballot, true})
	}
	c.begin()
}

// versions reads the version rows of the state that the read f returned.
func (c *proc) versions(reg *register, f simRead, then func(list []Version, ok bool)) {
	if f.st.Older == 0 {
		then(nil, true)
		return
	}
	stage := c.wait(func() { then(nil, false) })
	m := &VersionsRequest{Header: c.header(reg.part), Address: reg.addr, Below: ^uint64(0)}
	simSend(c, int(c.group(reg.part).Drives[f.from]), "versions", func(a *Acceptor) (*VersionsReply, error) {
		return a.Versions(context.Background(), m)
	}, func(r *VersionsReply, err error) {
		if c.on(stage) {
			c.stage++
			ok := err == nil && r.Row != nil && r.Row.State.ID == f.st.ID
			if !ok {
				r = &VersionsReply{}
			}
			then(r.Versions, ok)
		}
	})
}

// stackString encodes a state's versions for the history, with one byte per version, newest first.
func stackString(current *Version, rows []Version) string {
	if current == nil {
		return ""
	}
	out := []byte(current.ETag)
	for i := range rows {
		out = append(out, rows[i].ETag...)
	}
	return string(out)
}

// peekString encodes the part of a state that a listing shows: the current version and the number
// of older versions.
func peekString(st *State) string {
	if st == nil || st.Current == nil {
		return ""
	}
	return peekOf(st.Current.ETag, int(st.Older))
}

func peekOf(newest string, older int) string { return newest + "+" + string(rune('0'+older)) }

// startRead runs an opGet, opPeek or opRepair operation.
func (c *proc) startRead() {
	c.read(c.reg, func(f simRead) {
		switch {
		case !f.ok:
			c.end(resUnknown, "")
		case c.kind == opPeek:
			c.end(resOK, peekString(f.st))
		case f.st == nil:
			c.end(resOK, "")
		default:
			c.versions(c.reg, f, func(list []Version, ok bool) {
				switch {
				case !ok:
					c.end(resUnknown, "")
				case c.kind == opGet:
					c.end(resOK, stackString(f.st.Current, list))
				default:
					c.install(f, list)
				}
			})
		}
	})
}

// install simulates a repair by installing the state that was read on a random subset of the
// members.
func (c *proc) install(f simRead, list []Version) {
	s, reg := c.s, c.reg
	in := &InstallRequest{Header: c.header(reg.part), Address: reg.addr, Row: Row{Ballot: f.at, Decided: true, State: *f.st}, Whole: true, Full: list}
	w := c.group(reg.part).Quorum.W
	for _, drive := range c.group(reg.part).Drives {
		if s.rng.IntN(3) > 0 {
			continue
		}
		simSend(c, int(drive), "install", func(a *Acceptor) (struct{}, error) {
			err := a.Install(context.Background(), simCarry(s, in))
			if err == nil && s.rowAt(int(drive), reg) == f.at {
				s.holds(int(drive), reg, f.at, w)
			}
			return struct{}{}, err
		}, nil)
	}
	c.end(resDrop, "")
}

func (s *sim) rowAt(i int, reg *register) Ballot {
	row, err := s.drives[i].acc.readRow(headKey(&reg.addr))
	if err != nil || row == nil {
		return Ballot{}
	}
	return row.Ballot
}

// startDrop drops the register's tombstone if all members have it.
func (c *proc) startDrop() {
	s, reg := c.s, c.reg
	q := c.group(reg.part).Quorum
	replies := make([]*ReadReply, q.N)
	need := q.N
	if s.mut.dropAtW {
		need = q.W
	}
	n := 0
	stage := c.wait(func() { c.end(resDrop, "") })
	for pos, drive := range c.group(reg.part).Drives {
		m := &ReadRequest{Header: c.header(reg.part), Address: reg.addr}
		simSend(c, int(drive), "read", func(a *Acceptor) (*ReadReply, error) {
			return a.Read(context.Background(), m)
		}, func(r *ReadReply, err error) {
			if !c.on(stage) || err != nil {
				return
			}
			if replies[pos] == nil {
				n++
			}
			if replies[pos] = r; n < need {
				return
			}
			if b, ok := evaluateTombstone(replies, need); ok {
				floors, rows := dropOrder(replies)
				c.drop(b, floors, rows)
				return
			}
			c.end(resDrop, "")
		})
	}
}

// drop drops the tombstone with ballot b. It sends the request to the positions in floors first,
// and to the positions in rows only after all of the former have replied.
func (c *proc) drop(b Ballot, floors, rows []int) {
	reg := c.reg
	ask := func(pos int, reply func(struct{}, error)) {
		m := &DropRequest{Header: c.header(reg.part), Address: reg.addr, Ballot: b}
		simSend(c, int(c.group(reg.part).Drives[pos]), "drop", func(a *Acceptor) (struct{}, error) {
			return struct{}{}, a.Drop(context.Background(), m)
		}, reply)
	}
	rest := func() {
		for _, pos := range rows {
			ask(pos, nil)
		}
		c.end(resDrop, "")
	}
	if len(floors) == 0 {
		rest()
		return
	}
	stage := c.wait(func() { c.end(resDrop, "") })
	responded := map[int]bool{} // Track replies by position, because messages may be duplicated.
	for _, pos := range floors {
		ask(pos, func(_ struct{}, err error) {
			if !c.on(stage) || err != nil {
				return
			}
			if responded[pos] = true; len(responded) == len(floors) {
				rest()
			}
		})
	}
}

// scan lists the bucket page by page. For every key, it calls the callback each with the key's row,
// or with nil if there is no row. The argument ok is false if the row is not known to be chosen.
// The callback then is called after the last page, or when a page fails.
func (c *proc) scan(after []byte, fence uint64, each func(reg *register, row *Row, ok bool, call int64), then func(ok bool)) {
	s := c.s
	l := &simScan{c: c, after: after, fence: fence, call: s.clock, each: each, then: then, waits: map[int]bool{}}
	l.first = 1 + s.rng.IntN(3)
	l.m.member = func(key []byte, drive uint16) bool {
		return c.layout[s.keys[key[1]-'0'].part].Position(drive) >= 0
	}
	l.m.quorum = func(key []byte) placement.Quorum {
		q := c.layout[s.keys[key[1]-'0'].part].Quorum
		if s.mut.trustedListing {
			q.W = q.N // No member can then have missed a deletion.
		}
		return q
	}
	s.clock++
	l.stage = c.wait(func() { then(false) })
	for _, i := range s.rng.Perm(len(s.drives)) {
		l.ask(i, nil)
	}
}

// simScan is a listing in progress. It merges the drives' replies with the production merger.
type simScan struct {
	c     *proc
	m     merger
	after []byte // last key that was listed
	fence uint64
	call  int64 // when the first drive was queried
	stage int
	first int          // number of entries in the first request to each drive
	waits map[int]bool // drives with an outstanding follow-up request
	each  func(reg *register, row *Row, ok bool, call int64)
	then  func(ok bool)
}

// ask requests from drive i the entries that follow the entry behind. If behind is nil, it requests
// entries from the start of the listing.
func (l *simScan) ask(i int, behind *ScanEntry) {
	c, s, stage := l.c, l.c.s, l.stage
	m := &ScanRequest{Kind: KindObject, Bucket: simBucket, After: l.after, Limit: l.first, Fenced: l.fence > 0}
	if behind != nil {
		m.After, m.Limit = bytes.Clone(behind.Address.Key), 1+s.rng.IntN(3)
	}
	m.BucketEpoch = l.fence
	simSend(c, i, "scan", func(a *Acceptor) (*ScanReply, error) {
		if !slices.ContainsFunc(s.known(i), func(g placement.Group) bool { return g.Position(uint16(i)) >= 0 }) {
			return nil, errDown // A drive that is in no partition does not serve scans.
		}
		return a.Scan(context.Background(), m)
	}, func(r *ScanReply, err error) {
		_, has := l.m.at[uint16(i)]
		switch {
		case !c.on(stage) || has != l.waits[i]: // Ignore late and duplicate replies.
		case err == nil && epochEnded(simCarry(s, r).Over, uint16(i), func(p uint32) (placement.Group, bool) { return c.layout[p], true }):
			if c.reloadForListing() {
				c.scan(l.after, l.fence, l.each, l.then)
			}
		case err == nil:
			delete(l.waits, i)
			l.m.add(uint16(i), simCarry(s, r))
			l.merge()
		case l.waits[i]: // The follow-up request failed, so query other drives instead.
			delete(l.waits, i)
			l.m.drop(uint16(i))
			for _, j := range s.rng.Perm(len(s.drives)) {
				if _, has := l.m.at[uint16(j)]; !has && j != i {
					l.ask(j, l.m.last)
				}
			}
			l.merge()
		}
	})
}

// merge reports all entries that can be merged from the replies so far, and requests more entries
// from the drives.
func (l *simScan) merge() {
	c, s := l.c, l.c.s
	if len(l.waits) > 0 || !c.covered(l.m.sources) {
		return
	}
	c.stage++
	most := len(s.keys)
	if s.with.onward {
		most = 1 + s.rng.IntN(most)
	}
	for i := range l.m.sources {
		l.m.sources[i].more = l.m.sources[i].more && !s.mut.pastEnd
	}
	list := l.m.next(most)
	s.clock++
	done, last := l.m.done(), l.m.last
	for _, reg := range s.keys {
		if string(reg.addr.Key) <= string(l.after) || !done && (last == nil || string(reg.addr.Key) > string(last.Address.Key)) {
			continue
		}
		i := slices.IndexFunc(list, func(x candidate) bool { return sameAddress(&x.addr, &reg.addr) })
		if i < 0 {
			l.each(reg, nil, true, l.call)
		} else {
			l.each(reg, list[i].row, list[i].chosen || s.mut.noResolve, l.call)
		}
	}
	if done {
		l.then(true)
		return
	}
	if last != nil {
		l.after = bytes.Clone(last.Address.Key)
	}
	if !s.with.onward || s.rng.IntN(4) == 0 { // Start a new page.
		c.scan(l.after, l.fence, l.each, l.then)
		return
	}
	l.stage = c.wait(func() { l.then(false) })
	for i := range l.m.sources {
		if x := &l.m.sources[i]; x.dry() || x.more && s.rng.IntN(2) == 0 {
			l.waits[int(x.drive)] = true
		}
	}
	for _, i := range s.rng.Perm(len(s.drives)) {
		if l.waits[i] {
			l.ask(i, l.m.sources[l.m.at[uint16(i)]].end)
		}
	}
	l.merge() // More entries may already be buffered.
}

// reloadForListing reloads the layout for a listing and reports whether a retry is worthwhile.
func (c *proc) reloadForListing() bool {
	if !c.behind() {
		return false
	}
	c.layout = slices.Clone(c.view().layout)
	c.follows++
	return c.follows < 6
}

// covered reports whether the drives that have replied include a read quorum of every partition.
func (c *proc) covered(scans []scanSource) bool {
	for p := range c.layout {
		n := 0
		for _, x := range scans {
			if c.layout[p].Position(x.drive) >= 0 {
				n++
			}
		}
		if n < c.layout[p].Quorum.R {
			return false
		}
	}
	return true
}

// startList runs a listing and records its result for each key in that key's history.
func (c *proc) startList() {
	s := c.s
	c.scan(nil, 0, func(reg *register, row *Row, ok bool, call int64) {
		switch {
		case s.bucket.gone:
		case !ok: // The row is not known to be chosen, so resolve it with a separate read.
			p := s.newProc(opPeek, reg)
			p.op, p.background = c.op, true
			p.startRead()
		case row == nil:
			s.observe(reg, in{opPeek, 0}, out{resOK, ""}, call, s.clock)
		default:
			s.observe(reg, in{opPeek, 0}, out{resOK, peekString(&row.State)}, call, s.clock)
		}
	}, func(bool) { c.end(resDrop, "") })
}

// Object data.

// stream sends the shards of non-inline data to the drives, and calls the callback once each chunk
// has reached its shard quorum or the stage has timed out.
func (c *proc) stream(b *body, then func(ok bool)) {
	s := c.s
	if b.data.Inline() {
		then(true)
		return
	}
	var have [2]uint32
	stage := c.wait(func() { then(false) })
	for chunk := range int(b.data.Chunks()) {
		g := c.group(s.chunkPart(b.reg, chunk))
		for _, pos := range s.places(g, &b.data) {
			drive := g.Drives[pos]
			simSend(c, int(drive), "stream", func(*Acceptor) (struct{}, error) {
				s.drives[drive].shards.stream(b.data.ID, uint32(chunk))
				return struct{}{}, nil
			}, func(struct{}, error) {
				have[chunk] |= 1 << pos
				if !c.on(stage) || bits.OnesCount32(have[0]) < b.need() || b.data.Chunks() > 1 && bits.OnesCount32(have[1]) < b.need() {
					return
				}
				then(true)
			})
		}
	}
}

// persisted configures op so that the drives persist the shards of b as part of the operation.
func (c *proc) persisted(op *Operation, b *body) {
	g := c.group(b.reg.part)
	op.Need, op.Persist, op.WithBody = b.need(), make([]*Persist, len(g.Drives)), b.copy
	for j, pos := range c.s.places(g, &b.data) {
		op.Persist[pos] = &Persist{Data: b.data, Index: uint8(j)}
		if b.data.Inline() {
			op.Persist[pos].Inline = []byte{1}
		}
	}
	if b.data.Chunks() > 1 {
		op.Pin = func(context.Context, Ballot) error { panic("the simulation pins by itself") }
	}
}

// abandon handles the data of a failed write. Half of the time, it tries to delete the data.
func (c *proc) abandon(b *body) {
	if b != nil && c.s.rng.IntN(2) == 0 {
		c.remove(b, b.reg, lastBallot, nil)
	}
}

// remove asks the drives to delete the shards of b, which reg no longer references, using the given
// guard ballot. The callback, if not nil, learns whether all drives confirmed the deletion.
func (c *proc) remove(b *body, reg *register, guard Ballot, then func(ok bool)) {
	s := c.s
	stage := 0
	if then != nil {
		stage = c.wait(func() { then(false) })
	}
	var responded [2]uint32
	left := 0
	for chunk := range b.data.Chunks() {
		left += len(c.group(s.chunkPart(reg, int(chunk))).Drives)
	}
	for chunk := range b.data.Chunks() {
		for pos, drive := range c.group(s.chunkPart(reg, int(chunk))).Drives {
			simSend(c, int(drive), "delete", func(*Acceptor) (bool, error) {
				return s.delete(int(drive), b, reg, chunk, guard), nil
			}, func(gone bool, _ error) {
				if then == nil || !c.on(stage) || responded[chunk]>>pos&1 > 0 {
					return
				}
				responded[chunk] |= 1 << pos
				if left--; !gone || left == 0 {
					c.stage++
					then(gone)
				}
			})
		}
	}
}

// delete removes one shard from drive i if the drive's guard check allows it, and reports whether
// the shard was removed.
func (s *sim) delete(i int, b *body, reg *register, chunk uint32, guard Ballot) bool {
	gone, err := s.drives[i].acc.MayDelete(reg.addr, b.data.ID, chunk, guard, func() error {
		s.tr("   drive%d deletes op%d/%d", i, b.op, chunk)
		s.drives[i].shards.remove(b.data.ID, chunk)
		return nil
	})
	if err != nil {
		s.fail("delete: %v", err)
	}
	if gone {
		s.checkAll()
	}
	return gone
}

// clean deletes the data that drive i has listed as garbage.
func (s *sim) clean(i int) {
	d := s.drives[i]
	if d.acc == nil {
		return
	}
	rows, err := d.acc.Garbage(time.UnixMicro(int64(s.now+d.skew+1)), 0)
	if err != nil {
		s.fail("garbage: %v", err)
		return
	}
	var done []GarbageRow
	for _, r := range rows {
		b := s.bodies[int(r.Dead.Data.ID[0])|int(r.Dead.Data.ID[1])<<8]
		reg := s.at(&r.Address)
		for chunk := range b.data.Chunks() {
			if _, ok := d.shards.persisted[simShard{b.data.ID, chunk}]; ok || d.shards.has(b.data.ID, chunk) {
				s.delete(i, b, reg, chunk, r.Guard)
			}
		}
		if b.data.Chunks() > 1 {
			// Other drives hold the remaining chunks, so start a process that deletes them.
			p := s.newProc(opGC, reg)
			p.remove(b, reg, r.Guard, nil)
			p.end(resDrop, "")
		}
		done = append(done, r)
	}
	if err := d.acc.ClearGarbage(done); err != nil {
		s.fail("garbage: %v", err)
	}
}

// startGC collects data that no record references.
func (c *proc) startGC() {
	s, b := c.s, c.s.bodies[c.v]
	if s.mut.orphanNoRound {
		c.remove(b, b.reg, lastBallot, nil)
		c.end(resDrop, "")
		return
	}
	c.of, c.tries = b.reg, 0
	c.p = c.newProposer(b.reg, nil)
	c.p.orphan = b.data.ID
	c.finish = func(p *proposer) {
		if p.err == nil && !p.referenced {
			c.remove(b, b.reg, p.ballot, nil)
		}
		c.end(resDrop, "")
	}
	c.begin()
}
