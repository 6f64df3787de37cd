package cluster

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file lets a plan outlast the failure of one of its drives.
//
// A started move goes back to its source drive in one of two ways:
//
//   - An unpublished move is canceled: its destination becomes its source. The source is still a
//     member, and may have the only copy of a record, so it must not be emptied.
//   - A published move gets a return, which is an ordinary move in the opposite direction. The
//     original stays in the plan until the return is published.
//
// "Taking a move back" in docs/internals/protocol.md explains why both are safe.

// takeBack cancels or returns the listed moves of plan, as far as possible.
func (s *State) takeBack(plan *MovePlan, list []placement.Move) {
	listed := make(map[placement.Move]bool, len(list))
	for _, move := range list {
		listed[move] = true
	}
	pending := s.pendingSlots(plan)
	var returns []placement.PlannedMove
	changed := false
	for i, move := range plan.Moves {
		if !listed[move.Move] || !s.canTakeBack(move, pending) {
			continue
		}
		changed = true
		if move.State == placement.MoveBegun {
			plan.Moves[i].To = move.From
		} else {
			returns = append(returns, placement.PlannedMove{Move: onwardMove(move.Move, move.From)})
		}
	}

	if changed {
		plan.Moves = append(returns, plan.Moves...)
		plan.Total += len(returns)
		plan.Term++ // The mover must reload the plan.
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
	for _, move := range s.moves.plan.Moves {
		if !s.canTakeBack(move, pending) || !online(move.From) {
			continue
		}
		cannotBePublished := move.State == placement.MoveBegun && (full(move.To) || !online(move.To))
		onlySourceHasSpace := full(move.To) && !full(move.From)
		if cannotBePublished || onlySourceHasSpace {
			list = append(list, move.Move)
		}
	}
	return list
}

// DestinationsWithoutReturn returns the full drives with published moves that cannot go back,
// because their source is also full. Moves off a retired drive are redirected instead; see
// layout_handover.go.
func (s *State) DestinationsWithoutReturn(full func(num uint16) bool) (drives []uint16) {
	if s.moves.plan == nil {
		return nil
	}
	for _, move := range s.moves.plan.Moves {
		isCopyingShards := move.State == placement.MovePublished && !move.Joins()
		if isCopyingShards && full(move.To) && full(move.From) {
			drives = append(drives, move.To)
		}
	}
	slices.Sort(drives)
	return slices.Compact(drives)
}

// canTakeBack reports whether move has started, has a source to go back to, and is not going back
// yet.
func (s *State) canTakeBack(move placement.PlannedMove, pending map[slot]bool) bool {
	if move.State == placement.MovePlanned || move.Joins() || move.Canceled() || s.Retired(move.From) {
		return false
	}
	if move.State == placement.MoveBegun {
		return true
	}
	return !pending[slotOf(move.Move)] && !s.Retired(move.To)
}

// onwardMove returns the move that passes the slot of a published move on to another drive.
func onwardMove(move placement.Move, to uint16) placement.Move {
	return placement.Move{Partition: move.Partition, Position: move.Position, From: move.To, To: to}
}

// pendingSlots returns the slots with an unpublished move that cannot be dropped.
func (s *State) pendingSlots(plan *MovePlan) map[slot]bool {
	pending := make(map[slot]bool)
	for _, move := range plan.Moves {
		if move.State != placement.MovePublished && !s.isDroppable(move) {
			pending[slotOf(move.Move)] = true
		}
	}
	return pending
}

// dropTakenBack removes the moves that have ended with the publication of the given moves: canceled
// moves, and the originals of returns. s is the state before the publication.
func (s *State) dropTakenBack(plan *MovePlan, published []placement.Move) {
	ended := make(map[placement.Move]bool)
	for _, move := range published {
		if s.layout.TakesBack(move) {
			ended[onwardMove(move, move.From)] = true // A canceled move is its own reverse.
		}
	}
	plan.dropMoves(func(move placement.PlannedMove) bool { return ended[move.Move] })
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
	isWorking := func(num uint16) bool { return !s.Retired(num) && !slices.Contains(drives, num) }
	return slices.DeleteFunc(leaving, isWorking)
}

// rerouting drops or redirects the moves whose destination is being force-removed.
type rerouting struct {
	*State
	isRemoved func(uint16) bool // matches the drives that are being force-removed
	pending   map[slot]bool     // see pendingSlots
}

// isLost reports whether a drive is retired or is being force-removed.
func (r rerouting) isLost(num uint16) bool { return r.isRemoved(num) || r.Retired(num) }

// needsSuccessor reports whether move needs another destination.
func (r rerouting) needsSuccessor(move placement.PlannedMove) bool {
	switch {
	case !r.isRemoved(move.To) || r.isDroppable(move):
		return false
	case move.State == placement.MovePublished:
		return !move.Joins() && !r.pending[slotOf(move.Move)]
	}
	// If a return that has not started loses its destination, the original move can continue.
	return move.State == placement.MoveBegun || r.isLost(move.From)
}

// sourceOf returns the drive to which move's slot can go back, or 0 if there is none.
func (r rerouting) sourceOf(move placement.PlannedMove) uint16 {
	source := move.From
	if move.State != placement.MovePublished && r.isLost(source) {
		source, _ = r.layout.Group(move.Partition).SourceAt(move.Position)
	}
	if r.isLost(source) {
		return 0
	}
	return source
}

// chooseReroutes chooses the successors for State.reroute. redirected holds the partitions
// whose started move is redirected to another slot.
func (s *State) chooseReroutes(plan *MovePlan, destinations *chooser, isRemoved func(uint16) bool,
	redirected map[uint32]bool) (list []placement.Move, err error) {
	r := rerouting{State: s, isRemoved: isRemoved, pending: s.pendingSlots(plan)}
	for _, move := range plan.Moves {
		isRedirected := move.State == placement.MoveBegun && redirected[move.Partition]
		if !r.needsSuccessor(move) || isRedirected {
			continue
		}
		successor := move.Move
		if move.State == placement.MovePublished {
			successor.From = move.To
		}
		successor.To = r.sourceOf(move)
		if !r.prefersSource(successor, destinations) {
			other, err := destinations.choose(move.Partition, move.Position, move.To)
			if err == nil {
				successor.To = other
			} else if successor.To == 0 {
				return nil, err
			}
		}
		list = append(list, successor)
	}
	return list, nil
}

// prefersSource reports whether to use move, which takes a slot back to its source, although
// another drive could take the slot.
func (r rerouting) prefersSource(move placement.Move, destinations *chooser) bool {
	if move.To == 0 {
		return false
	}
	group := r.layout.Group(move.Partition)
	if _, moving := group.SourceAt(move.Position); moving && move.Canceled() {
		return true // The slot cannot move elsewhere until its shards have arrived.
	}
	// Without a quorum, the source's outdated records may be the only other copy, and a return deletes
	// them if the partition has a survivor.
	hasQuorum := reconfig.SurvivalOf(group.Quorum, Survivors(group, r.isLost)).Replaceable
	return destinations.isEligible(move.To) && (hasQuorum || move.Canceled())
}

// reroute adjusts plan to the forced removal of drives. The successors come from State.Successors.
func (s *State) reroute(plan *MovePlan, drives []uint16, successors []placement.Move) error {
	isRemoved := s.removedBy(drives)
	plan.Leaving = s.LeavingAfter(drives)
	rerouted := make(map[uint32]bool)
	for _, move := range successors {
		rerouted[move.Partition] = true
	}

	// The unstarted moves of a rerouted partition were planned for other members.
	plan.Moves = slices.Clone(plan.Moves)
	plan.dropMoves(func(move placement.PlannedMove) bool { return rerouted[move.Partition] && s.isDroppable(move) })

	var err error
	if plan.Moves, err = s.redirectMoves(plan, isRemoved, successors); err != nil {
		return err
	}
	r := rerouting{State: s, isRemoved: isRemoved, pending: s.pendingSlots(plan)}
	if plan.Moves, err = r.assignSuccessors(plan, destinationsBySlot(successors)); err != nil {
		return err
	}
	s.dropIncompleteJoins(plan)
	return nil
}

// assignSuccessors returns the moves of plan, in which those to the force-removed drives are
// dropped, or lead to the given successors.
func (r rerouting) assignSuccessors(plan *MovePlan, successors map[slot]uint16) ([]placement.PlannedMove, error) {
	taken := make(map[uint32][]uint16) // destinations, by partition
	for _, move := range plan.Moves {
		taken[move.Partition] = append(taken[move.Partition], move.To)
	}
	var successions, list []placement.PlannedMove
	for _, move := range plan.Moves {
		published := move.State == placement.MovePublished
		if !r.needsSuccessor(move) {
			switch {
			case !r.isRemoved(move.To) || (published && !move.Joins()):
				list = append(list, move)
			case published: // No shards were moving to the drive, so it is lost like any other member.
				plan.Done++
			default:
				plan.Total--
			}
			continue
		}

		successor := move.Move
		successor.To = successors[slotOf(move.Move)]
		if published {
			successor.From = move.To
		}
		returnsToSource := successor.To != 0 && successor.To == r.sourceOf(move)
		isUnavailable := slices.Contains(taken[move.Partition], successor.To) || slices.Contains(plan.Leaving, successor.To)
		if !returnsToSource && (isUnavailable || !r.mayTakeSlot(successor)) {
			return nil, errs.E("cluster.reroute", errs.Stale, fmt.Sprintf(
				"cannot change the destination of shard %d of partition %d from drive %d to drive %d",
				move.Position, move.Partition, move.To, successor.To))
		}
		taken[move.Partition] = append(taken[move.Partition], successor.To)
		if published {
			successions = append(successions, placement.PlannedMove{Move: successor})
			plan.Total++
		} else {
			move.Move = successor
		}
		list = append(list, move)
	}
	return append(successions, list...), nil
}

// mayTakeSlot reports whether move is valid once the drives are retired. Its destination is not the
// slot's source drive.
func (r rerouting) mayTakeSlot(move placement.Move) bool {
	if r.isLost(move.To) || r.isJoining(move.To) {
		return false
	}
	if _, moving := r.layout.Group(move.Partition).SourceAt(move.Position); moving && r.isLost(move.From) {
		_, err := r.layout.Swap(move.From, move.To, []uint32{move.Partition})
		return err == nil
	}
	return r.layout.MayMove(move) == nil
}

// inheritMoves gives a replacement drive the old drive's part in the open plan. Moves off the old
// drive follow when their slot is swapped; see adjustPlanToSwap.
func (s *State) inheritMoves(old, replacement uint16) {
	plan := *s.moves.plan
	plan.Moves = make([]placement.PlannedMove, 0, len(plan.Moves))
	for _, move := range s.moves.plan.Moves {
		switch {
		case move.To != old || move.State == placement.MovePublished: // The move stays as it is.
		case !s.layout.IsReturn(move.Move) || s.Retired(move.From):
			move.To = replacement
		case move.State == placement.MoveBegun:
			// This started return leads to the old drive. Cancel it, so that the original move
			// continues.
			move.To = move.From
		default: // Drop an unstarted return to the old drive.
			plan.Total--
			continue
		}
		plan.Moves = append(plan.Moves, move)
	}

	if i := slices.Index(plan.Leaving, old); i >= 0 {
		// The list stays sorted, because the new drive has the highest number.
		plan.Leaving = append(slices.Delete(slices.Clone(plan.Leaving), i, i+1), replacement)
	}
	plan.Term++ // The mover must reload the plan.
	s.moves = s.moves.withPlan(&plan)
}
