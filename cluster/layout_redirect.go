package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file applies a forced removal (see layout_forceremove.go), and redirects the moves that it affects.

// without returns a predicate that matches the given drives. If one of them is a replacement drive,
// the predicate also matches the old drive that it was replacing, because the old drive then has no
// replacement.
func (s *State) without(drives []uint16) func(num uint16) bool {
	list := slices.Clone(drives)
	for _, r := range s.replacements {
		if slices.Contains(drives, r.New) {
			list = append(list, r.Old)
		}
	}
	return func(num uint16) bool { return slices.Contains(list, num) }
}

// isJoining reports whether drive num is still taking over the slots of a drive that it replaces.
func (s *State) isJoining(num uint16) bool {
	return slices.ContainsFunc(s.replacements, func(r Replacement) bool { return r.New == num && r.Phase == Membership })
}

// slot identifies a slot: a partition and an index (position) in its list of member drives.
type slot struct {
	partition uint32
	position  int
}

// startedMoves returns the started moves of the open plan, by partition. A partition usually has a
// single started move. A partition that is gaining members has one move for each new member.
func (s *State) startedMoves() map[uint32][]placement.Move {
	begun := make(map[uint32][]placement.Move)
	if s.moves.plan != nil {
		for _, m := range s.moves.plan.Moves {
			if m.State == placement.MoveBegun {
				begun[m.Partition] = append(begun[m.Partition], m.Move)
			}
		}
	}
	return begun
}

// redirectChange decides how a partition's membership change continues if members are lost after
// the change has started. The boolean result is false if the change cannot finish at all.
//
// Usually the change continues as planned, and the returned move is nil.
//
// If too few members remain for that, turn redirects the change and returns the redirected move.
// The destination drive then takes the slot of a lost member, and the drive that was going to leave
// stays. If the change was going to add members to the partition, only one drive joins and the
// number of members stays the same. The move's To field is 0 if all planned destinations are lost.
// A redirected change keeps its transition number, which is the only thing that the members know
// about the change.
//
// Redirecting is safe for the following reason. Consider the members that the transition may have
// wedged before, and the members that it can wedge now. The old epoch has ended for a majority of
// each set, and these majorities intersect. The mover (the worker that carries out the change)
// therefore obtains a floor above every ballot that earlier movers carried over.
// docs/internals/protocol.md defines wedge, floor and ballot.
func (s *State) redirectChange(begun []placement.Move, isRemoved func(uint16) bool) (to *placement.Move, ends bool) {
	l := s.layout
	g := l.Group(begun[0].Partition)
	left, lost := 0, -1
	for pos, num := range g.Drives {
		if !isRemoved(num) {
			left++
		} else if lost < 0 {
			lost = pos
		}
	}
	dead := !begun[0].Joins() && isRemoved(begun[0].From)
	if lost < 0 || reconfig.Ends(g.Quorum, l.Next(begun).Quorum, left, dead) {
		return nil, true
	}
	if dead {
		return nil, false
	}
	to = &placement.Move{Partition: g.Partition, Position: lost, From: g.Drives[lost]}
	for _, m := range begun {
		if to.To == 0 && !isRemoved(m.To) && !l.TakesBack(m) {
			to.To = m.To
		}
	}
	next := g.Quorum // The destination has not been chosen yet.
	if to.To != 0 {
		next = l.Next([]placement.Move{*to}).Quorum
	}
	return to, reconfig.Ends(g.Quorum, next, left, true)
}

// forceRemove applies opForceRemove. It retires drives that have no replacement, and adjusts the
// open plan:
//
//   - Moves to these drives that have not started are dropped.
//   - Started moves that cannot finish without these drives are redirected (see redirectChange).
//   - Started moves to these drives get the new destinations (successors) listed in the command.
//   - If shards were already moving to one of these drives, its successor first takes over its
//     slot.
//
// With upgrade.ReturningMoves, a successor can be the move's own source drive; see layout_takeback.go.
func (s *State) forceRemove(next *State, c *command) (any, error) {
	const op = "cluster.GiveUp"
	reject := func(k errs.Kind, format string, args ...any) (any, error) {
		return nil, errs.E(op, k, fmt.Sprintf(format, args...))
	}
	var drives []uint16 // the drives that are not retired yet
	for _, num := range c.move.leaving {
		if s.Retired(num) {
			if s.replaced(num) &&
				!slices.ContainsFunc(s.replacements, func(r Replacement) bool { return r.Old == num && slices.Contains(c.move.leaving, r.New) }) {
				return reject(errs.Invalid, "drive %d is being replaced", num)
			}
			continue
		}
		if _, ok := s.layout.Drive(num); !ok {
			return reject(errs.NotFound, "drive %d is not in the layout", num)
		}
		drives = append(drives, num)
	}
	if len(drives) == 0 {
		return nil, nil // A retry after a lost response.
	}
	if left := len(s.unretiredDrives()) - len(drives); left < s.layout.N() {
		return reject(errs.Precondition, "erasure profile %s requires %d drives, but only %d would remain", s.layout.Profile(), s.layout.N(), left)
	}
	switch x := s.LossesOf(drives); {
	case s.Supports(upgrade.LostPartitions): // Such partitions wait until the loss is accepted.
	case len(x.Stuck) > 0:
		return reject(errs.Precondition, "%d partitions would have too few drives left to rebuild their metadata", len(x.Stuck))
	case len(x.Begun) > 0:
		return reject(errs.Precondition, "%d partitions are switching to new drives, and the switch needs the drives that you want to remove", len(x.Begun))
	}
	isRemoved := s.without(drives)
	abandons := s.Abandons(drives) && s.Supports(upgrade.LostPartitions)
	if list := s.interruptedReplacements(drives); len(list) > 0 && !abandons {
		p, err := s.takenOver(list, isRemoved, c)
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
		next.moves = s.moves.with(p)
	}
	if s.moves.plan != nil {
		p := *s.moves.plan
		if s.Supports(upgrade.ReturningMoves) {
			// Enough drives remain for the profile of a widening, so the layout keeps it.
			if err := s.reroute(&p, drives, c.move.moves); err != nil {
				return nil, errs.Wrap(op, err)
			}
		} else {
			var err error
			if p.Moves, err = s.redirectMoves(&p, isRemoved, c.move.moves); err != nil {
				return nil, errs.Wrap(op, err)
			}
			if p.Moves, err = s.withSuccessions(&p, isRemoved, c.move.moves); err != nil {
				return nil, errs.Wrap(op, err)
			}
			s.wholeJoins(&p)
			next.layout = s.narrowed(&p)
		}
		s.mayLeave(&p)
		// Start a new term. This forces the mover (the worker that executes the plan) to reload the
		// plan. Moves that it tries to publish under the old term are rejected.
		p.Term++
		next.moves = s.moves.with(&p)
	}
	if abandons {
		for _, r := range s.interruptedReplacements(drives) {
			next.moves.abandoned = append(slices.Clip(next.moves.abandoned), r.ID)
		}
	}
	// Cancel replacements whose destination is removed. Their source drives stay retired.
	next.replacements = slices.DeleteFunc(slices.Clone(s.replacements), func(r Replacement) bool { return isRemoved(r.New) })
	for _, num := range drives {
		next.retire(num) // the commit point: the drives are never used again
	}
	return nil, nil
}

// redirectMoves returns the moves of the open plan after redirecting those that cannot finish
// without the force-removed drives.
func (s *State) redirectMoves(p *MovePlan, isRemoved func(uint16) bool, successors []placement.Move) ([]placement.PlannedMove, error) {
	const op = "cluster.turn"
	lost := func(num uint16) bool { return num != 0 && (isRemoved(num) || s.Retired(num)) }
	begun, redirected := s.startedMoves(), make(map[uint32]*placement.Move)
	for partition, list := range begun {
		if x, _ := s.redirectChange(list, lost); x != nil {
			redirected[partition] = x
		}
	}
	if len(redirected) == 0 {
		return p.Moves, nil
	}
	for _, x := range successors {
		if m := redirected[x.Partition]; m != nil && m.Position == x.Position && m.From == x.From {
			m.To = x.To
		}
	}
	var list []placement.PlannedMove
	done := make(map[uint32]bool)
	for _, m := range p.Moves {
		x := redirected[m.Partition]
		switch {
		case x == nil || m.State == placement.MovePlanned && m.Position != x.Position:
			list = append(list, m)
		case m.State == placement.MovePublished && !m.Joins():
			// Keep the published move, because the source drive is removed from the partition only
			// when this move completes. Older builds drop the move here. Their state still cannot
			// diverge, because the workers that execute the plan start no other move in the
			// partition while this move is open.
			list = append(list, m)
		case m.State == placement.MoveBegun && !done[m.Partition]:
			done[m.Partition] = true
			list = append(list, placement.PlannedMove{Move: *x, State: placement.MoveBegun})
		default:
			// Drop the move. This includes published moves that add a member to the partition
			// (joins). Such moves do occur here in practice, so all builds must treat them alike.
			p.Total--
		}
	}
	for _, partition := range slices.Sorted(maps.Keys(redirected)) {
		x, g := redirected[partition], s.layout.Group(partition)
		isPlanned := func(m placement.PlannedMove) bool { return m.Partition == partition && m.To == x.To && m.Move != *x }
		_, ok := s.layout.Drive(x.To)
		if !ok || lost(x.To) || s.isJoining(x.To) || slices.Contains(p.Leaving, x.To) || slices.ContainsFunc(list, isPlanned) || s.layout.MayMove(*x) != nil {
			return nil, errs.E(op, errs.Stale,
				fmt.Sprintf("cannot move shard %d of partition %d from drive %d to drive %d; a different destination drive is needed",
					x.Position, partition, x.From, x.To))
		}
		left := Survivors(g, lost)
		if !s.Supports(upgrade.LostPartitions) && !reconfig.Ends(g.Quorum, s.layout.Next([]placement.Move{*x}).Quorum, left, true) {
			return nil, errs.E(op, errs.Precondition,
				fmt.Sprintf("partition %d is switching to new drives, and the switch needs the drives that you want to remove", partition))
		}
	}
	return list, nil
}

// mayLeave removes from p.Leaving the drives that would still be members when the plan finishes. A
// later plan must drain them.
func (s *State) mayLeave(p *MovePlan) {
	type role struct {
		partition uint32
		drive     uint16
	}
	leaves := make(map[role]bool)
	stays := make(map[uint16]bool)
	for _, m := range p.Moves {
		if m.State != placement.MovePublished && s.layout.IsReturn(m.Move) {
			stays[m.To] = true
		}
		if m.Canceled() {
			continue
		}
		leaves[role{m.Partition, m.From}] = m.State != placement.MovePublished || leaves[role{m.Partition, m.From}]
	}
	p.Leaving = slices.DeleteFunc(slices.Clone(p.Leaving), func(num uint16) bool {
		return stays[num] ||
			slices.ContainsFunc(s.layout.PartitionsOf(num), func(partition uint32) bool { return !leaves[role{partition, num}] })
	})
}

// interruptedReplacements returns the replacements that force-removing the given drives would
// interrupt. Such a replacement has one of the drives as its destination, and may already have
// wedged partitions (blocked them for its membership change).
func (s *State) interruptedReplacements(drives []uint16) (list []Replacement) {
	for _, r := range s.replacements {
		if slices.Contains(drives, r.New) && r.Phase == Membership && r.Term > 0 && len(s.layout.PartitionsOf(r.Old)) > 0 {
			list = append(list, r)
		}
	}
	return list
}

// TakesOver reports whether force-removing the given drives interrupts a replacement. If so, the
// remaining work of that replacement becomes a layout plan. See Abandons for the exceptions.
func (s *State) TakesOver(drives []uint16) bool { return len(s.interruptedReplacements(drives)) > 0 }

// Abandons reports whether force-removing the given drives interrupts replacements that cannot
// become a plan, because there are several or a plan is open. Such a removal requires
// upgrade.LostPartitions.
func (s *State) Abandons(drives []uint16) bool {
	n := len(s.interruptedReplacements(drives))
	return n > 1 || n == 1 && s.moves.plan != nil
}

// Abandoned returns the IDs of canceled replacements that may still block partitions. The next
// membership change of such a partition takes it over; see SupersededAttempts.
func (s *State) Abandoned() []uint64 { return s.moves.abandoned }

// takenOver builds a plan for the remaining work of a replacement whose destination drive is
// force-removed. Partition members may already be wedged (blocked) for the replacement's membership
// change, and they identify that change only by its number. The plan therefore reuses the
// replacement's ID, with a higher term. All of its moves count as started.
func (s *State) takenOver(list []Replacement, isRemoved func(uint16) bool, c *command) (*MovePlan, error) {
	const op = "cluster.takenOver"
	reject := func(k errs.Kind, format string, args ...any) (*MovePlan, error) {
		return nil, errs.E(op, k, fmt.Sprintf(format, args...))
	}
	r := list[0]
	switch {
	case len(list) > 1:
		return reject(errs.Precondition, "drives %d and %d are both new drives in unfinished replacements; "+
			"force-remove them one at a time, so that no partition stays blocked", r.New, list[1].New)
	case s.moves.plan != nil:
		return reject(
			errs.Precondition,
			"drive %d was replacing drive %d, and some partitions might be blocked until that replacement finishes; "+
				"revert plan %d first, and wait for its running moves to finish",
			r.New,
			r.Old,
			s.moves.plan.ID,
		)
	}
	to := make(map[slot]uint16)
	for _, m := range c.move.moves {
		to[slot{m.Partition, m.Position}] = m.To
	}
	p := &MovePlan{ID: r.ID, Term: r.Term + 1, Layout: s.layout.Number(), Begun: c.time}
	lost := func(num uint16) bool { return isRemoved(num) || s.Retired(num) }
	for _, partition := range s.layout.PartitionsOf(r.Old) {
		g := s.layout.Group(partition)
		m := placement.Move{Partition: partition, Position: g.Position(r.Old), From: r.Old}
		m.To = to[slot{m.Partition, m.Position}]
		if _, ok := s.layout.Drive(m.To); !ok || lost(m.To) || s.isJoining(m.To) || s.layout.MayMove(m) != nil {
			return reject(errs.Stale, "cannot move shard %d of partition %d from drive %d to drive %d; a different destination drive is needed",
				m.Position, partition, m.From, m.To)
		}
		left := Survivors(g, lost)
		if !s.Supports(upgrade.LostPartitions) && !reconfig.Ends(g.Quorum, s.layout.Next([]placement.Move{m}).Quorum, left, true) {
			return reject(errs.Precondition, "partition %d is switching to new drives, and the switch needs the drives that you want to remove", partition)
		}
		p.Moves = append(p.Moves, placement.PlannedMove{Move: m, State: placement.MoveBegun})
	}
	p.Total = len(p.Moves)
	return p, nil
}

// withSuccessions returns an updated list of the open plan's moves. Each move to a force-removed
// drive is either dropped or given a new destination (a successor) from the last argument. It
// applies only without upgrade.ReturningMoves, and must not change, because older builds apply it
// too.
func (s *State) withSuccessions(p *MovePlan, isRemoved func(uint16) bool, successors []placement.Move) ([]placement.PlannedMove, error) {
	to := make(map[slot]uint16)
	for _, m := range successors {
		to[slot{m.Partition, m.Position}] = m.To
	}
	type role struct {
		partition uint32
		drive     uint16
	}
	taken := make(map[role]bool) // destinations already assigned to each partition
	var list, first []placement.PlannedMove
	for _, m := range p.Moves {
		if !isRemoved(m.To) {
			taken[role{m.Partition, m.To}] = true
		}
	}
	for _, m := range p.Moves {
		if !isRemoved(m.To) {
			list = append(list, m)
			continue
		}
		if s.droppable(m) {
			p.Total--
			continue
		}
		if m.State == placement.MovePublished && m.Joins() {
			// The drive joined the partition as an additional member, so no shards were moving to
			// it. Count the move as done, and treat the drive like any other lost member of the
			// partition.
			p.Done++
			continue
		}
		destination := to[slot{m.Partition, m.Position}]
		switch _, ok := s.layout.Drive(destination); {
		case !ok || isRemoved(destination) || s.Retired(destination) || s.isJoining(destination) || taken[role{m.Partition, destination}] || slices.Contains(p.Leaving, destination):
			return nil, errs.E("cluster.succeed", errs.Stale,
				fmt.Sprintf("cannot change the destination of shard %d of partition %d from drive %d to drive %d", m.Position, m.Partition, m.To, destination))
		case m.State != placement.MovePublished:
			m.To = destination
			if err := s.mayMove(m.Move); err != nil {
				return nil, errs.As("cluster.succeed", errs.Stale, err)
			}
			list = append(list, m)
		default:
			x := placement.Move{Partition: m.Partition, Position: m.Position, From: m.To, To: destination}
			if _, err := s.layout.Swap(x.From, x.To, []uint32{x.Partition}); err != nil {
				return nil, errs.As("cluster.succeed", errs.Stale, err)
			}
			// Put the move to the successor first. The partition's other moves wait until the
			// shards of this slot have arrived.
			first, list = append(first, placement.PlannedMove{Move: x}), append(list, m)
			p.Total++
		}
		taken[role{m.Partition, destination}] = true
	}
	return append(first, list...), nil
}

// isSuccession reports whether m is a succession. A succession gives the slot of a force-removed
// drive to another drive while shards are still moving to that slot. The shards then go to the new
// drive.
func (s *State) isSuccession(m placement.Move) bool {
	if !s.Retired(m.From) || m.Partition >= s.layout.Partitions() || s.layout.TakesBack(m) {
		return false
	}
	_, moving := s.layout.Group(m.Partition).SourceAt(m.Position)
	return moving
}

// mayMove is like Layout.MayMove, but also accepts a move that takes over a force-removed drive's
// slot while shards are still moving to it (see succeeds), a return, and a canceled move.
func (s *State) mayMove(m placement.Move) error {
	if s.layout.TakesBack(m) && s.Supports(upgrade.ReturningMoves) {
		return nil
	}
	if !s.isSuccession(m) {
		return s.layout.MayMove(m)
	}
	_, err := s.layout.Swap(m.From, m.To, []uint32{m.Partition})
	return err
}

// successionSpread returns the spread that a succession stores. The argument is the spread of the
// new members. Older builds keep the previous value.
func (s *State) successionSpread(m placement.Move, spread int) int {
	if s.Supports(upgrade.ReturningMoves) {
		return spread
	}
	return s.layout.Group(m.Partition).Spread
}

// publishSuccessions publishes the given moves and returns the new layout. Each move gives the slot
// of a force-removed drive to a successor drive (see succeeds). If an earlier published move had
// the force-removed drive as its destination, that move now goes to the successor.
func (p *MovePlan) publishSuccessions(l *placement.Layout, list []placement.Move, spreads []int) (*placement.Layout, error) {
	for at, m := range list {
		var err error
		if l, err = l.SwapSlot(m, spreads[at]); err != nil {
			return nil, err
		}
		p.Moves = slices.DeleteFunc(p.Moves, func(x placement.PlannedMove) bool { return x.Move == m })
		p.Total--
		for i := range p.Moves {
			if x := &p.Moves[i]; x.State == placement.MovePublished && x.Partition == m.Partition && x.Position == m.Position {
				x.To, x.At = m.To, l.Number()
			}
		}
	}
	return l, nil
}

// Successors chooses new destinations for the slots affected by force-removing drives:
//
//   - slots that the open plan has started to move to one of the drives,
//   - slots of lost members that would prevent a started move from finishing, and
//   - slots that one of the drives was taking over in a replacement.
//
// With upgrade.ReturningMoves, it prefers the move's source drive. Among the other usable drives,
// it prefers those in different failure domains from the partition's other members, then those with
// the fewest slots for their size. If a slot has no candidate, the error is of kind Invalid.
func (s *State) Successors(drives []uint16, usable func(num uint16) bool) ([]placement.Move, error) {
	return s.successors(drives, usable, s.Supports(upgrade.ReturningMoves))
}

// NeedsReturningMoves reports whether the drives can be force-removed only once the cluster
// supports upgrade.ReturningMoves.
func (s *State) NeedsReturningMoves(drives []uint16, usable func(num uint16) bool) bool {
	if _, err := s.Successors(drives, usable); err == nil {
		return false
	}
	_, err := s.successors(drives, usable, true)
	return err == nil
}

// successors implements Successors. If mayReturn is set, it follows the rules of State.reroute.
func (s *State) successors(drives []uint16, usable func(num uint16) bool, mayReturn bool) ([]placement.Move, error) {
	plan, isRemoved := s.moves.plan, s.without(drives)
	if plan == nil {
		plan = new(MovePlan)
	}
	leaving := plan.Leaving
	if mayReturn {
		leaving = s.LeavingAfter(drives)
	}
	c := s.newChooser(func(num uint16) bool {
		return !s.Retired(num) && !isRemoved(num) && !s.isJoining(num) && !slices.Contains(leaving, num) && usable(num)
	})
	for _, m := range plan.Moves {
		if !mayReturn || !s.droppable(m) {
			c.taken[m.Partition] = append(c.taken[m.Partition], m.To)
		}
	}
	var list []placement.Move
	if interrupted := s.interruptedReplacements(drives); len(interrupted) > 0 && !s.Abandons(drives) {
		r := interrupted[0]
		for _, partition := range s.layout.PartitionsOf(r.Old) {
			m := placement.Move{Partition: partition, Position: s.layout.Group(partition).Position(r.Old), From: r.Old}
			var err error
			if m.To, err = c.choose(partition, m.Position, r.New); err != nil {
				return nil, err
			}
			list = append(list, m)
		}
	}
	redirected, begun := make(map[uint32]bool), s.startedMoves()
	for _, partition := range slices.Sorted(maps.Keys(begun)) {
		x, _ := s.redirectChange(begun[partition], func(num uint16) bool { return num != 0 && (isRemoved(num) || s.Retired(num)) })
		if x == nil {
			continue
		}
		redirected[partition] = true
		if x.To == 0 {
			var err error
			if x.To, err = c.choose(partition, x.Position, x.From); err != nil {
				return nil, err
			}
		}
		list = append(list, *x)
	}
	if mayReturn {
		more, err := s.chooseReroutes(plan, c, isRemoved, redirected)
		return append(list, more...), err
	}
	for _, m := range plan.Moves {
		if !isRemoved(m.To) || s.droppable(m) || m.State == placement.MovePublished && m.Joins() || m.State == placement.MoveBegun && redirected[m.Partition] {
			continue
		}
		to, err := c.choose(m.Partition, m.Position, m.To)
		if err != nil {
			return nil, err
		}
		from := m.To
		if m.State != placement.MovePublished {
			from = m.From
		}
		list = append(list, placement.Move{Partition: m.Partition, Position: m.Position, From: from, To: to})
	}
	return list, nil
}

// chooser picks destination drives for slots.
type chooser struct {
	l          *placement.Layout
	may        func(num uint16) bool
	slotCounts map[uint16]int
	taken      map[uint32][]uint16 // incoming drives, by partition
}

func (s *State) newChooser(may func(num uint16) bool) *chooser {
	c := &chooser{l: s.layout, may: may, slotCounts: make(map[uint16]int), taken: make(map[uint32][]uint16)}
	for p := range c.l.Partitions() {
		for _, num := range c.l.Group(p).Drives {
			c.slotCounts[num]++
		}
	}
	return c
}

// choose returns a destination drive for one slot (position) of a partition. The last argument is
// the drive that the result replaces; it is used only in the error message.
func (c *chooser) choose(partition uint32, position int, replaced uint16) (uint16, error) {
	g := c.l.Group(partition)
	others := slices.Concat(g.Drives, g.Former, c.taken[partition])
	// near scores how many other members share a failure domain with d. Exceeding the parity count
	// on a node is worst, followed by exceeding it in a zone. Below that, one member on the same
	// node counts for more than any number in the same zone.
	near := func(d placement.Drive) int {
		onNode, inZone := 0, 0
		for pos, num := range g.Drives {
			o, ok := c.l.Drive(num)
			if !ok || pos == position {
				continue
			}
			if o.Node == d.Node {
				onNode++
			}
			if o.Zone == d.Zone {
				inZone++
			}
		}
		parity := int(g.Profile.Parity)
		return max(onNode+1-parity, 0)<<24 | max(inZone+1-parity, 0)<<16 | onNode<<8 | inZone
	}
	var best placement.Drive
	for _, d := range c.l.Drives() {
		if slices.Contains(others, d.Num) || !c.may(d.Num) {
			continue
		}
		if a, b := near(d), near(best); best.Num == 0 || a < b || a == b && fuller(c.slotCounts[best.Num], best, c.slotCounts[d.Num], d) {
			best = d
		}
	}
	if best.Num == 0 {
		return 0, errs.E("cluster.Successors", errs.Invalid,
			fmt.Sprintf("no drive can take over shard %d of partition %d from drive %d", position, partition, replaced))
	}
	c.slotCounts[best.Num]++
	c.taken[partition] = append(c.taken[partition], best.Num)
	return best.Num, nil
}

// fuller reports whether drive a with na slots is fuller, relative to its capacity, than drive b
// with nb slots.
func fuller(na int, a placement.Drive, nb int, b placement.Drive) bool {
	if a.Capacity == 0 || b.Capacity == 0 {
		return na > nb
	}
	return float64(na)/float64(a.Capacity) > float64(nb)/float64(b.Capacity)
}

// ForceRemove force-removes drives that have no replacement. They are retired permanently, and are
// rejected if they return. Pass the result of State.Successors as the last argument. ForceRemove is
// idempotent.
//
// The error is of kind Precondition if too few drives or members would remain, Stale if the
// successors are no longer valid, and NotFound if a drive is not in the layout.
func (k *Control) ForceRemove(ctx context.Context, drives []uint16, successors []placement.Move) error {
	_, err := k.change(ctx, &command{op: opForceRemove, time: time.Now().UnixNano(), move: moveCommand{leaving: drives, moves: successors}})
	return err
}
