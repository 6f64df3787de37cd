package cluster

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file lets a plan outlast the failure of one of its drives. It applies only with
// upgrade.ReturningMoves.
//
// A started move goes back to its source drive in one of two ways:
//
//   - An unpublished move is canceled: its destination becomes its source. The source is still a
//     member, and may have the only copy of a record, so it must not be emptied.
//   - A published move gets a return, which is an ordinary move in the opposite direction. The
//     original stays in the plan until the return is published.
//
// "Taking a move back" in docs/internals/protocol.md explains why both are safe.

// takeBack cancels or returns the listed moves of p, as far as possible.
func (s *State) takeBack(p *MovePlan, list []placement.Move) {
	listed := make(map[placement.Move]bool, len(list))
	for _, m := range list {
		listed[m] = true
	}
	pending := s.pendingSlots(p)
	var returns []placement.PlannedMove
	changed := false
	for i, m := range p.Moves {
		if !listed[m.Move] || !s.canTakeBack(m, pending) {
			continue
		}
		changed = true
		if m.State == placement.MoveBegun {
			p.Moves[i].To = m.From
		} else {
			returns = append(returns, placement.PlannedMove{Move: afterMove(m.Move, m.From)})
		}
	}
	if changed {
		p.Moves = append(returns, p.Moves...)
		p.Total += len(returns)
		p.Term++ // The mover must reload the plan.
	}
}

// BlockedMoves returns the started moves of the open plan that cannot finish on their destination,
// but can go back to their source. A published move does not go back from an offline destination,
// because the return would wait for that drive too.
func (s *State) BlockedMoves(online, full func(num uint16) bool) (list []placement.Move) {
	if s.moves.plan == nil {
		return nil
	}
	pending := s.pendingSlots(s.moves.plan)
	for _, m := range s.moves.plan.Moves {
		if !s.canTakeBack(m, pending) || !online(m.From) {
			continue
		}
		if m.State == placement.MoveBegun && (full(m.To) || !online(m.To)) || full(m.To) && !full(m.From) {
			list = append(list, m.Move)
		}
	}
	return list
}

// DestinationsWithoutReturn returns the full drives with published moves that cannot go back, because
// their source is retired or also full.
func (s *State) DestinationsWithoutReturn(full func(num uint16) bool) (drives []uint16) {
	if s.moves.plan == nil {
		return nil
	}
	for _, m := range s.moves.plan.Moves {
		if m.State == placement.MovePublished && !m.Joins() && full(m.To) && (s.Retired(m.From) || full(m.From)) {
			drives = append(drives, m.To)
		}
	}
	slices.Sort(drives)
	return slices.Compact(drives)
}

// canTakeBack reports whether m has started, has a source to go back to, and is not going back yet.
func (s *State) canTakeBack(m placement.PlannedMove, pending map[slot]bool) bool {
	if m.State == placement.MovePlanned || m.Joins() || m.Canceled() || s.Retired(m.From) {
		return false
	}
	return m.State == placement.MoveBegun || !pending[slot{m.Partition, m.Position}] && !s.Retired(m.To)
}

// afterMove returns the move that passes the slot of the published move m on to another drive.
func afterMove(m placement.Move, to uint16) placement.Move {
	return placement.Move{Partition: m.Partition, Position: m.Position, From: m.To, To: to}
}

// pendingSlots returns the slots with an unpublished move that cannot be dropped.
func (s *State) pendingSlots(p *MovePlan) map[slot]bool {
	pending := make(map[slot]bool)
	for _, m := range p.Moves {
		if m.State != placement.MovePublished && !s.droppable(m) {
			pending[slot{m.Partition, m.Position}] = true
		}
	}
	return pending
}

// dropTakenBack removes the moves that have ended with the publication of the given moves: canceled
// moves, and the originals of returns. s is the state before the publication.
func (s *State) dropTakenBack(p *MovePlan, published []placement.Move) {
	ended := make(map[placement.Move]bool)
	for _, m := range published {
		if s.layout.TakesBack(m) {
			ended[afterMove(m, m.From)] = true // A canceled move is its own reverse.
		}
	}
	n := len(p.Moves)
	p.Moves = slices.DeleteFunc(p.Moves, func(m placement.PlannedMove) bool { return ended[m.Move] })
	p.Total -= n - len(p.Moves)
}

// LeavingAfter returns the drives that the open plan still removes if the given drives are
// force-removed. If too few drives would remain otherwise, the drains of working drives are
// canceled.
func (s *State) LeavingAfter(drives []uint16) []uint16 {
	if s.moves.plan == nil {
		return nil
	}
	leaving := slices.Clone(s.moves.plan.Leaving)
	remaining := slices.DeleteFunc(s.unretiredDrives(), func(num uint16) bool {
		return slices.Contains(drives, num) || slices.Contains(leaving, num)
	})
	if len(remaining) >= s.layout.N() {
		return leaving
	}
	return slices.DeleteFunc(leaving, func(num uint16) bool { return !s.Retired(num) && !slices.Contains(drives, num) })
}

// rerouting decides what becomes of the moves whose destination is being force-removed.
type rerouting struct {
	*State
	isRemoved func(uint16) bool // matches the drives that are being force-removed
	pending   map[slot]bool
}

func (r rerouting) lost(num uint16) bool { return r.isRemoved(num) || r.Retired(num) }

// needsSuccessor reports whether m needs another destination.
func (r rerouting) needsSuccessor(m placement.PlannedMove) bool {
	switch {
	case !r.isRemoved(m.To) || r.droppable(m):
		return false
	case m.State == placement.MovePublished:
		return !m.Joins() && !r.pending[slot{m.Partition, m.Position}]
	}
	// If a return that has not started loses its destination, the original move can continue.
	return m.State == placement.MoveBegun || r.lost(m.From)
}

// sourceOf returns the drive to which m's slot can go back, or 0 if there is none.
func (r rerouting) sourceOf(m placement.PlannedMove) uint16 {
	source := m.From
	if m.State != placement.MovePublished && r.lost(source) {
		source, _ = r.layout.Group(m.Partition).SourceAt(m.Position)
	}
	if r.lost(source) {
		return 0
	}
	return source
}

// chooseReroutes chooses the successors for State.reroute. The argument turned holds the partitions
// whose started move is redirected to another slot.
func (s *State) chooseReroutes(p *MovePlan, c *chooser, isRemoved func(uint16) bool, redirected map[uint32]bool) (list []placement.Move, err error) {
	r := rerouting{s, isRemoved, s.pendingSlots(p)}
	for _, m := range p.Moves {
		if !r.needsSuccessor(m) || m.State == placement.MoveBegun && redirected[m.Partition] {
			continue
		}
		next := m.Move
		if m.State == placement.MovePublished {
			next.From = m.To
		}
		next.To = r.sourceOf(m)
		if !r.prefersSource(next, c) {
			other, err := c.choose(m.Partition, m.Position, m.To)
			if err == nil {
				next.To = other
			} else if next.To == 0 {
				return nil, err
			}
		}
		list = append(list, next)
	}
	return list, nil
}

// prefersSource reports whether to use m, which takes a slot back to its source, although another
// drive could take the slot.
func (r rerouting) prefersSource(m placement.Move, c *chooser) bool {
	if m.To == 0 {
		return false
	}
	g := r.layout.Group(m.Partition)
	if _, moving := g.SourceAt(m.Position); moving && m.Canceled() {
		return true // The slot cannot move elsewhere until its shards have arrived.
	}
	// Without a quorum, the source's outdated records may be the only ones left, and a return would
	// delete them.
	hasQuorum := reconfig.SurvivalOf(g.Quorum, Survivors(g, r.lost)).Replaceable
	return c.may(m.To) && (hasQuorum || m.Canceled())
}

// reroute adjusts p to the forced removal of drives. The successors come from State.Successors.
func (s *State) reroute(p *MovePlan, drives []uint16, successors []placement.Move) error {
	isRemoved := s.without(drives)
	p.Leaving = s.LeavingAfter(drives)
	to := make(map[slot]uint16)
	rerouted := make(map[uint32]bool)
	for _, m := range successors {
		to[slot{m.Partition, m.Position}] = m.To
		rerouted[m.Partition] = true
	}

	// The unstarted moves of a rerouted partition were planned for other members.
	n := len(p.Moves)
	p.Moves = slices.DeleteFunc(slices.Clone(p.Moves), func(m placement.PlannedMove) bool { return rerouted[m.Partition] && s.droppable(m) })
	p.Total -= n - len(p.Moves)

	var err error
	if p.Moves, err = s.redirectMoves(p, isRemoved, successors); err != nil {
		return err
	}
	if p.Moves, err = (rerouting{s, isRemoved, s.pendingSlots(p)}).assignSuccessors(p, to); err != nil {
		return err
	}
	s.wholeJoins(p)
	return nil
}

// assignSuccessors returns the moves of p, in which those to the force-removed drives are dropped,
// or lead to the given successors.
func (r rerouting) assignSuccessors(p *MovePlan, successors map[slot]uint16) ([]placement.PlannedMove, error) {
	taken := make(map[uint32][]uint16) // destinations, by partition
	for _, m := range p.Moves {
		taken[m.Partition] = append(taken[m.Partition], m.To)
	}
	var first, list []placement.PlannedMove
	for _, m := range p.Moves {
		published := m.State == placement.MovePublished
		if !r.needsSuccessor(m) {
			switch {
			case !r.isRemoved(m.To) || published && !m.Joins():
				list = append(list, m)
			case published: // No shards were moving to the drive, so it is lost like any other member.
				p.Done++
			default:
				p.Total--
			}
			continue
		}

		next := m.Move
		next.To = successors[slot{m.Partition, m.Position}]
		if published {
			next.From = m.To
		}
		returnsToSource := next.To != 0 && next.To == r.sourceOf(m)
		if !returnsToSource && (slices.Contains(taken[m.Partition], next.To) || slices.Contains(p.Leaving, next.To) || !r.mayTakeSlot(next)) {
			return nil, errs.E("cluster.reroute", errs.Stale, fmt.Sprintf(
				"cannot change the destination of shard %d of partition %d from drive %d to drive %d",
				m.Position, m.Partition, m.To, next.To))
		}
		taken[m.Partition] = append(taken[m.Partition], next.To)
		if published {
			first = append(first, placement.PlannedMove{Move: next})
			p.Total++
		} else {
			m.Move = next
		}
		list = append(list, m)
	}
	return append(first, list...), nil
}

// mayTakeSlot reports whether m is valid once the drives are retired. Its destination is not the
// slot's source drive.
func (r rerouting) mayTakeSlot(m placement.Move) bool {
	if r.lost(m.To) || r.isJoining(m.To) {
		return false
	}
	if _, moving := r.layout.Group(m.Partition).SourceAt(m.Position); moving && r.lost(m.From) {
		_, err := r.layout.Swap(m.From, m.To, []uint32{m.Partition})
		return err == nil
	}
	return r.layout.MayMove(m) == nil
}

// inheritMoves gives a replacement drive the old drive's part in the open plan. Moves off the old
// drive follow when their slot is swapped; see planSwapped.
func (s *State) inheritMoves(old, replacement uint16) {
	p := *s.moves.plan
	p.Moves = make([]placement.PlannedMove, 0, len(p.Moves))
	for _, m := range s.moves.plan.Moves {
		switch {
		case m.To != old || m.State == placement.MovePublished:
		case !s.layout.IsReturn(m.Move) || s.Retired(m.From):
			m.To = replacement
		case m.State == placement.MoveBegun: // The return has lost its purpose, so the original continues.
			m.To = m.From
		default:
			p.Total--
			continue
		}
		p.Moves = append(p.Moves, m)
	}
	if i := slices.Index(p.Leaving, old); i >= 0 {
		// The list stays sorted, because the new drive has the highest number.
		p.Leaving = append(slices.Delete(slices.Clone(p.Leaving), i, i+1), replacement)
	}
	p.Term++ // The mover must reload the plan.
	s.moves = s.moves.with(&p)
}
