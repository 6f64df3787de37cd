package metadata

import (
	"context"
	"math/bits"
	"slices"

	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// This file simulates membership changes. A mover follows the same steps as Client.Swap, driven by
// reconfig.Change, while messages are lost and duplicated. The simulated control plane issues
// increasing terms and lets only the mover with the latest term publish a layout. Movers can crash
// like gateways, and a new mover then continues under a higher term. Two movers may run
// concurrently.

// transition is a membership change that either replaces one drive or widens partitions.
type transition struct {
	id, term uint64
	old, new uint16
	gone     bool           // true if drive old is permanently lost
	joins    []uint16       // drives that join all partitions; nil if new replaces old
	turned   map[int]uint16 // by partition: a dead member that is replaced in place of drive old
}

// joiningDrives returns the drives that become members.
func (t *transition) joiningDrives() []uint16 {
	if t.joins != nil {
		return t.joins
	}
	return []uint16{t.new}
}

// startSwap starts a transition or continues an unfinished one.
func (c *proc) startSwap() {
	s := c.s
	if c.away() {
		c.end(resDrop, "")
		return
	}
	if s.moving == nil {
		limit := simSwaps
		if s.with.lag {
			limit = simSwaps2
		}
		if s.swaps++; s.swaps > limit {
			c.end(resDrop, "")
			return
		}
		if s.moving = s.newWidening(); s.moving == nil {
			s.moving = s.newSwap()
		}
	}
	s.turn(s.moving)
	if s.with.sides && s.lonely == nil && s.rng.IntN(2) == 0 {
		if s.divide(); c.away() {
			c.end(resDrop, "")
			return
		}
	}
	t := s.moving
	t.term++
	// The mover must see everything that was published before its term was issued.
	m := &mover{proc: c, t: t, plan: t.clone(), term: t.term, layout: slices.Clone(s.layout), bucket: s.bucket}
	if s.mut.staleMover {
		m.layout = slices.Clone(c.layout)
	}
	for p := range m.layout {
		if m.s.concerns(&m.plan, p, &m.layout[p]) {
			m.parts = append(m.parts, p)
		}
	}
	s.tr("op%d moves drive%d → drives %v, transition %d term %d", c.op, t.old, t.joiningDrives(), t.id, t.term)
	m.move()
}

// newSwap returns a transition that replaces a random member with a new drive.
func (s *sim) newSwap() *transition {
	t := &transition{id: uint64(s.swaps), new: uint16(len(s.drives))}
	g := s.layout[s.rng.IntN(len(s.layout))]
	t.old = g.Drives[s.rng.IntN(len(g.Drives))]
	s.addDrive()
	if t.gone = s.drives[t.old].gone; t.gone {
		return t // The drive was already force-removed during another transition.
	}
	// Decide whether the old drive is dead. A dead drive loses its shards, whereas a working drive
	// keeps them until they have been moved.
	t.gone = s.cfg.spare() && (!s.with.widen || s.wide.spare()) && !s.lost && s.rng.IntN(2) == 0
	if t.gone {
		s.dies(t.old)
	}
	return t
}

// dies simulates the permanent loss of a drive and its shards.
func (s *sim) dies(num uint16) {
	s.lost = true
	s.tr("drive%d is gone", num)
	d := s.drives[num]
	d.acc, d.gone = nil, true
	d.shards.persisted = map[simShard]bool{}
}

// spare reports whether, in this configuration, a write survives the loss of one drive right after
// it is acknowledged.
func (c simConfig) spare() bool { return min(c.need(), c.q.W)-1 >= c.k && c.q.N > c.q.W }

// mover is a process that carries out a transition, one partition at a time.
type mover struct {
	*proc
	t      *transition
	plan   transition // copy of t from when the term was issued
	term   uint64
	layout []placement.Group // layout when the term was issued, plus this mover's changes
	bucket simBucketState    // bucket state when the term was issued
	parts  []int

	part   int
	group  []int // drive numbers, by member index
	epoch  uint64
	sw     *reconfig.Change
	floor  Ballot
	hint   Ballot
	fences map[uint64]uint64
}

func (m *mover) quit() { m.end(resDrop, "") }

// move starts on the next partition or finishes the transition.
func (m *mover) move() {
	s := m.s
	if len(m.parts) == 0 {
		if s.moving == m.t && m.t.term == m.term {
			s.tr("transition %d has ended", m.t.id)
			s.moving = nil
		}
		m.quit()
		return
	}
	m.part, m.parts = m.parts[0], m.parts[1:]
	g := m.layout[m.part]
	if !s.concerns(&m.plan, m.part, &g) {
		m.move()
		return
	}
	m.epoch, m.group = g.Epoch, nil
	for _, d := range g.Drives {
		m.group = append(m.group, int(d))
	}
	for _, d := range m.plan.newcomersOf(m.part) {
		m.group = append(m.group, int(d))
	}
	if m.plan.joinsOf(m.part) != nil {
		m.sw = reconfig.NewWidening(g.Quorum, s.wide.q, s.mut.Broken)
	} else {
		m.sw = reconfig.NewChange(g.Quorum, g.Position(m.plan.oldOf(m.part)), m.plan.goneIn(m.part), s.mut.Broken)
	}
	m.hint, m.fences = Ballot{}, map[uint64]uint64{}
	m.wedge(Ballot{})
}

// concerns reports whether t still has to change the members of the given partition.
func (s *sim) concerns(t *transition, part int, g *placement.Group) bool {
	if t.joinsOf(part) != nil {
		return s.narrow(g)
	}
	return g.Position(t.oldOf(part)) >= 0
}

// each sends a request (ask) to every member that the predicate may selects, and passes each reply
// to responded. It calls after(true) once all members have replied or the stage has timed out. It
// calls after(false) for each earlier reply, so that the caller can continue early.
func (m *mover) each(what string, may func(index int) bool, ask func(index int, a *Acceptor) error, responded func(index int, err error), after func(all bool)) {
	stage := 0
	done := uint32(0)
	left := 0
	for index := range m.group {
		if may(index) {
			left++
		}
	}
	over := func(all bool) {
		m.stage++
		after(all)
	}
	stage = m.wait(func() { over(true) })
	if left == 0 {
		over(true)
		return
	}
	for index, drive := range m.group {
		if !may(index) {
			continue
		}
		simSend(m.proc, drive, what, func(a *Acceptor) (struct{}, error) { return struct{}{}, ask(index, a) }, func(_ struct{}, err error) {
			if !m.on(stage) || done>>index&1 > 0 {
				return
			}
			done |= 1 << index
			responded(index, err)
			if left--; left == 0 {
				over(true)
			} else {
				after(false)
			}
		})
	}
}

// wedge sends Wedge requests to the members. With a zero floor, the requests only probe the
// members. With a nonzero floor, they end the epoch.
func (m *mover) wedge(floor Ballot) {
	m.floor = floor
	if m.falls("wedge") {
		return
	}
	replies := make([]*WedgeReply, len(m.group))
	again := false
	m.each("wedge", m.sw.IsContacted, func(index int, a *Acceptor) (err error) {
		replies[index], err = a.Wedge(context.Background(), &WedgeRequest{Transition: m.t.id, Term: m.term, Floor: floor,
			Partitions: []uint32{uint32(m.part)}, Epochs: []uint64{m.epoch}})
		return err
	}, func(index int, err error) {
		r := replies[index]
		if err != nil {
			return
		}
		m.hint = record.MaxBallot(m.hint, r.Hint)
		for _, f := range r.Fences {
			m.fences[f.Bucket] = max(m.fences[f.Bucket], f.Epoch)
		}
		switch {
		case len(r.Begun) > 0 && floor.IsZero():
			m.sw.MarkStarted()
			if len(r.Refused) == 0 {
				m.sw.MarkReachable(index)
			}
		case len(r.Refused) > 0:
		case floor.IsZero():
			m.sw.MarkReachable(index)
		case r.Done:
			m.sw.Wedge(index)
		default:
			again = true
		}
	}, func(all bool) {
		// Normally wait for all replies. With the WedgeTooFew and NewZ mutations, continue as early
		// as possible, because they are detectable only then.
		if !all && (!m.s.mut.WedgeTooFew && !m.s.mut.NewZ || floor.IsZero() || again || !m.sw.Wedged()) {
			return
		}
		m.stage++
		switch {
		case floor.IsZero():
			if !m.sw.CanStart() {
				m.quit()
				return
			}
			m.newcomerDies()
			m.s.uniq++
			m.wedge(Ballot{Counter: m.hint.Counter + 1, Proposer: m.s.uniq})
		case again && m.hint.Counter < MaxCounter:
			m.s.uniq++
			m.sw.Restart()
			if m.tries++; m.tries > 4 {
				m.quit()
				return
			}
			m.wedge(Ballot{Counter: m.hint.Counter + 1, Proposer: m.s.uniq})
		case !m.sw.Wedged():
			m.quit()
		default:
			m.newcomerDies()
			m.carry(0)
		}
	})
}

// newcomerDies sometimes crashes a joining drive, which later restarts like any other.
func (m *mover) newcomerDies() {
	s, list := m.s, m.plan.newcomersOf(m.part)
	if s.with.away && s.rng.IntN(6) == 0 {
		d := list[0]
		if len(list) > 1 {
			d = list[s.rng.IntN(len(list))]
		}
		if s.drives[d].acc != nil {
			s.crash(int(d))
		}
	}
}

func (m *mover) heldSeat(index int) bool { return m.sw.IsWedged(index) }

// carry copies the registers, one at a time, to the members of the next epoch.
func (m *mover) carry(i int) {
	s := m.s
	if m.falls("carry") {
		return
	}
	for i < len(s.regs) && s.regs[i].part != m.part {
		i++
	}
	if i == len(s.regs) {
		if !m.sw.HasEnoughCopies() {
			m.quit()
			return
		}
		m.install()
		return
	}
	reg := s.regs[i]
	rows := make([]*Row, len(m.group))
	got := make([]bool, len(m.group))
	m.each("lookup", m.heldSeat, func(index int, a *Acceptor) error {
		r, err := a.Lookup(context.Background(), &LookupRequest{Addresses: []Address{reg.addr}})
		if err == nil {
			rows[index] = r.Rows[0].Row
		}
		return err
	}, func(index int, err error) { got[index] = err == nil }, func(all bool) {
		if !all {
			return
		}
		for index := range m.group {
			if m.sw.IsWedged(index) && !got[index] {
				m.sw.MarkFailed(index)
			}
		}
		top, decided, from, need := m.sw.CompareRows(rows, m.floor)
		if top == nil || len(need) == 0 {
			m.carry(i + 1)
			return
		}
		m.transfer(reg, TransferRow{Address: reg.addr, Partition: uint32(m.part), Decided: decided, State: top.State}, from, need, func() { m.carry(i + 1) })
	})
}

func (m *mover) transfer(reg *register, row TransferRow, from int, need []int, then func()) {
	ok := make([]bool, len(m.group))
	var behind []int
	m.each("transfer", func(index int) bool { return slices.Contains(need, index) }, func(index int, a *Acceptor) error {
		r, err := a.Transfer(context.Background(), &TransferRequest{Transition: m.t.id, Term: m.term, Floor: m.floor, Rows: []TransferRow{row}})
		if err == nil && len(r.Behind) == 0 && m.s.rowAt(m.group[index], reg) == m.floor {
			reg.states[m.floor] = &row.State
			if m.plan.joinsOf(m.part) == nil {
				m.s.holds(m.group[index], reg, m.floor, m.sw.RequiredCopies())
				// For a widening, mover.imaged records this only after publication, because a later
				// mover of this epoch might contact none of these drives.
			}
		}
		if err == nil && len(r.Behind) > 0 {
			return errDown
		}
		return err
	}, func(index int, err error) {
		if ok[index] = err == nil; err == errDown && !row.Whole {
			behind = append(behind, index)
		}
	}, func(all bool) {
		if !all {
			return
		}
		for _, index := range need {
			if !ok[index] && !slices.Contains(behind, index) {
				m.sw.MarkFailed(index)
			}
		}
		if len(behind) == 0 {
			then()
			return
		}
		var full []Version
		var body []byte
		whole := false
		m.each("copy", func(index int) bool { return index == from }, func(_ int, a *Acceptor) error {
			r, err := a.Copy(context.Background(), &VersionsRequest{Address: reg.addr, Below: ^uint64(0), Body: !row.Decided})
			if err == nil && r.Row != nil && r.Row.State.ID == row.State.ID {
				full, body, whole = r.Versions, r.Body, true
			}
			return err
		}, func(int, error) {}, func(all bool) {
			if !all {
				return
			}
			if !whole {
				for _, index := range behind {
					m.sw.MarkFailed(index)
				}
				then()
				return
			}
			if row.Whole, row.Full = true, full; body != nil {
				row.Body = &Persist{Data: *row.State.Current.Data, Inline: body}
			}
			m.transfer(reg, row, from, behind, then)
		})
	})
}

// install installs the next epoch on its members and then publishes the new layout.
func (m *mover) install() {
	s := m.s
	if m.falls("install") {
		return
	}
	m.newcomerDies()
	fences := m.fenceList()
	m.each("install epoch", m.sw.NeedsInstall, func(_ int, a *Acceptor) error {
		return a.InstallEpoch(context.Background(), &InstallEpochRequest{Transition: m.t.id, Term: m.term, Partitions: []uint32{uint32(m.part)},
			Epochs: []uint64{m.epoch + 1}, Floors: []Ballot{m.floor}, Fences: fences})
	}, func(index int, err error) {
		if err == nil {
			m.sw.MarkInstalled(index)
		}
	}, func(all bool) {
		if !all && (!m.sw.Ready() || s.rng.IntN(2) == 0) {
			return
		}
		m.stage++
		if m.falls("publish") {
			return
		}
		g := &s.layout[m.part]
		if !m.sw.Ready() || m.t.term != m.term || g.Epoch != m.epoch || m.away() {
			m.quit()
			return
		}
		// Publishing the layout is the commit point of the swap.
		next := m.next(*g)
		s.layout[m.part], m.layout[m.part] = next, next
		s.stands(m.part)
		if m.plan.joinsOf(m.part) != nil {
			m.imaged(&next)
		}
		s.moved++
		s.published()
		m.tell()
		s.quorums(m.part)
		s.tr("partition %d is in epoch %d: %v", m.part, next.Epoch, next.Drives)
		if !m.falls("published") {
			m.move()
		}
	})
}

// tell sends the published layout to a random subset of the drives.
func (m *mover) tell() {
	s := m.s
	if !s.with.lag {
		return
	}
	at := len(s.log) - 1
	for i, d := range s.drives {
		if s.rng.IntN(2) == 0 {
			continue
		}
		simSend(m.proc, i, "published", func(*Acceptor) (struct{}, error) {
			if !d.blind && s.minor>>i&1 == 0 {
				d.knows = max(d.knows, at)
			}
			return struct{}{}, nil
		}, nil)
	}
}

func (m *mover) fenceList() (list []Fence) {
	for b, e := range m.fences {
		list = append(list, Fence{Bucket: b, Epoch: e})
	}
	if b := m.bucket; b.epoch > 1 || b.deleting {
		list = append(list, Fence{Bucket: simBucket, Epoch: b.epoch})
	}
	return list
}

// startJoin installs the members of a partition that were offline when its epoch started.
func (c *proc) startJoin(part int) {
	s := c.s
	m := &mover{proc: c, part: part, fences: map[uint64]uint64{}}
	g := c.layout[m.part]
	m.epoch = g.Epoch
	if g.Epoch < 2 {
		m.quit()
		return
	}
	for _, d := range g.Drives {
		m.group = append(m.group, int(d))
	}
	var installed, responded uint32
	all := func(int) bool { return true }
	replies := make([]*WedgeReply, len(m.group))
	m.each("look", all, func(index int, a *Acceptor) (err error) {
		replies[index], err = a.Wedge(context.Background(), &WedgeRequest{Partitions: []uint32{uint32(m.part)}, Epochs: []uint64{m.epoch}})
		return err
	}, func(index int, err error) {
		if err != nil {
			return
		}
		responded |= 1 << index
		r := replies[index]
		if r.Installed[0] >= m.epoch {
			installed |= 1 << index
			m.floor = record.MaxBallot(m.floor, r.Floors[0])
		}
		for _, f := range r.Fences {
			m.fences[f.Bucket] = max(m.fences[f.Bucket], f.Epoch)
		}
	}, func(done bool) {
		if !done {
			return
		}
		if bits.OnesCount32(installed) < g.Quorum.N-g.Quorum.W+1 {
			m.quit()
			return
		}
		fences := m.fenceList()
		for index, drive := range m.group {
			if responded>>index&1 > 0 && installed>>index&1 == 0 {
				simSend(c, drive, "join", func(a *Acceptor) (struct{}, error) {
					err := a.InstallEpoch(context.Background(), &InstallEpochRequest{Partitions: []uint32{uint32(m.part)}, Epochs: []uint64{m.epoch},
						Floors: []Ballot{m.floor}, Fences: fences})
					if err == nil {
						s.quorums(m.part)
					}
					return struct{}{}, err
				}, nil)
			}
		}
		m.quit()
	})
}

// quorums checks every register of a partition against every quorum of its serving members. The
// state that a Prepare on that quorum would build on must be the last state that W members
// accepted, or a later proposal.
func (s *sim) quorums(part int) {
	g := s.layout[part]
	var serve []*Acceptor
	for _, d := range g.Drives {
		if a := s.drives[d].acc; a != nil && a.epochRow(uint32(part)).serves(g.Epoch) {
			serve = append(serve, a)
		}
	}
	for _, reg := range s.regs {
		last := reg.states[reg.chain]
		if reg.part != part || last == nil {
			continue
		}
		rows := make([]*Row, len(serve))
		for i, a := range serve {
			var err error
			if rows[i], err = a.readRow(headKey(&reg.addr)); err != nil {
				s.fail("quorums: %v", err)
			}
		}
		for set := range uint(1) << len(serve) {
			if bits.OnesCount(set) != g.Quorum.W {
				continue
			}
			var top *Row
			for i, r := range rows {
				if set>>i&1 > 0 && r != nil && (top == nil || top.Ballot.Less(r.Ballot)) {
					top = r
				}
			}
			if top == nil && !droppable(last) || top != nil && top.State.ID != last.ID && !reg.chain.Less(top.State.ID) {
				s.fail("%s: after %v was accepted by W under %v, a quorum of epoch %d has %+v on top", reg.addr.Key, last.ID, reg.chain, g.Epoch, top)
				return
			}
		}
	}
}

// settleSwaps finishes started transitions and installs offline members, without message faults.
func (s *sim) settleSwaps() {
	s.procs = nil
	// Disable these mutations, because a mover that wedges too few drives rarely finishes.
	s.mut.WedgeTooFew, s.mut.NewZ = false, false
	play := func(c *proc) {
		for i := 0; !c.done && i < 100000; i++ {
			if len(s.msgs) == 0 {
				c.timeout()
				continue
			}
			s.deliver(0, 0, 0)
		}
		for len(s.msgs) > 0 {
			s.deliver(0, 0, 0)
		}
		if !c.done {
			s.fail("a membership change does not finish")
		}
	}
	for try := 0; s.moving != nil; try++ {
		if try > 5 {
			s.fail("transition %d cannot be finished", s.moving.id)
			return
		}
		c := s.newProc(opSwap, nil)
		c.startSwap()
		play(c)
	}
	if s.moving = s.leftBehind(); s.moving != nil {
		s.settleSwaps()
		return
	}
	for p := range s.layout {
		c := s.newProc(opSwap, nil)
		c.startJoin(p)
		play(c)
		for _, d := range s.layout[p].Drives {
			if s.drives[d].gone {
				s.fail("drive %d was removed, but is still a member of partition %d", d, p)
				return
			}
			e, err := s.drives[d].acc.Installed(context.Background(), []uint32{uint32(p)})
			if err != nil || s.layout[p].Epoch > 1 && e[0] != s.layout[p].Epoch {
				s.fail("drive %d is not a member of partition %d in epoch %d: %v, %v", d, p, s.layout[p].Epoch, e, err)
			}
		}
	}
}
