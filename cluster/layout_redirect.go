package cluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file redirects the moves and replacements that a forced removal affects.
// layout_forceremove.go applies the removal, and layout_successors.go chooses the new destinations.

// removedBy returns a predicate that matches the given drives. If one of them is a replacement
// drive, the predicate also matches the old drive that it was replacing, because the old drive then
// has no replacement.
func (s *State) removedBy(drives []uint16) func(num uint16) bool {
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
	return slices.ContainsFunc(s.replacements, func(r Replacement) bool {
		return r.New == num && r.Phase == Membership
	})
}

// startedMoves returns the started moves of the open plan, by partition. A partition usually has a
// single started move. A partition that is gaining members has one move for each new member.
func (s *State) startedMoves() map[uint32][]placement.Move {
	started := make(map[uint32][]placement.Move)
	if s.moves.plan != nil {
		for _, move := range s.moves.plan.Moves {
			if move.State == placement.MoveBegun {
				started[move.Partition] = append(started[move.Partition], move.Move)
			}
		}
	}
	return started
}

// redirectChange decides how a partition's membership change continues if members are lost after
// the change has started. canFinish is false if the change cannot finish at all.
//
// Usually the change continues as planned, and the returned move is nil.
//
// If too few members remain for that, redirectChange returns the redirected move.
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
func (s *State) redirectChange(started []placement.Move,
	isRemoved func(uint16) bool) (redirected *placement.Move, canFinish bool) {
	group := s.layout.Group(started[0].Partition)
	survivors := Survivors(group, isRemoved)
	lostPosition := slices.IndexFunc(group.Drives, isRemoved)
	sourceIsLost := !started[0].Joins() && isRemoved(started[0].From)
	if lostPosition < 0 {
		return nil, true // No member is lost.
	}
	if reconfig.Ends(group.Quorum, s.layout.Next(started).Quorum, survivors, sourceIsLost) {
		return nil, true // Enough members survive to end the old epoch as planned.
	}
	if sourceIsLost {
		return nil, false // The change already replaces a lost member.
	}

	redirected = &placement.Move{Partition: group.Partition, Position: lostPosition, From: group.Drives[lostPosition]}
	for _, move := range started {
		if redirected.To == 0 && !isRemoved(move.To) && !s.layout.TakesBack(move) {
			redirected.To = move.To
		}
	}
	nextQuorum := group.Quorum // This applies if the destination has not been chosen yet.
	if redirected.To != 0 {
		nextQuorum = s.layout.Next([]placement.Move{*redirected}).Quorum
	}
	const replacesLostMember = true
	return redirected, reconfig.Ends(group.Quorum, nextQuorum, survivors, replacesLostMember)
}

// redirectMoves returns the moves of the open plan after redirecting those that cannot finish
// without the force-removed drives.
func (s *State) redirectMoves(plan *MovePlan, isRemoved func(uint16) bool,
	successors []placement.Move) ([]placement.PlannedMove, error) {
	isLost := func(num uint16) bool { return num != 0 && (isRemoved(num) || s.Retired(num)) }
	redirects := make(map[uint32]*placement.Move) // by partition
	for partition, started := range s.startedMoves() {
		if redirect, _ := s.redirectChange(started, isLost); redirect != nil {
			redirects[partition] = redirect
		}
	}
	if len(redirects) == 0 {
		return plan.Moves, nil
	}
	for _, successor := range successors {
		redirect := redirects[successor.Partition]
		if redirect != nil && redirect.Position == successor.Position && redirect.From == successor.From {
			redirect.To = successor.To
		}
	}

	list := plan.withRedirects(redirects)
	for _, partition := range slices.Sorted(maps.Keys(redirects)) {
		if err := s.checkRedirect(*redirects[partition], list, plan.Leaving, isLost); err != nil {
			return nil, err
		}
	}
	return list, nil
}

// withRedirects returns the moves of p, with each partition's redirected move in place of its
// started moves. It subtracts the moves that it drops from p.Total.
func (p *MovePlan) withRedirects(redirects map[uint32]*placement.Move) (list []placement.PlannedMove) {
	inserted := make(map[uint32]bool) // by partition
	for _, move := range p.Moves {
		redirect := redirects[move.Partition]
		switch {
		case redirect == nil:
			list = append(list, move)
		case move.State == placement.MovePlanned && move.Position != redirect.Position:
			list = append(list, move)
		case move.State == placement.MovePublished && !move.Joins():
			// Keep the published move, because the source drive is removed from the partition only
			// when this move completes. Older builds drop the move here. Their state still cannot
			// diverge, because the workers that execute the plan start no other move in the
			// partition while this move is open.
			list = append(list, move)
		case move.State == placement.MoveBegun && !inserted[move.Partition]:
			inserted[move.Partition] = true
			list = append(list, placement.PlannedMove{Move: *redirect, State: placement.MoveBegun})
		default:
			// Drop the move. This includes published moves that add a member to the partition
			// (joins). Such moves do occur here in practice, so all builds must treat them alike.
			p.Total--
		}
	}
	return list
}

// checkRedirect checks that a redirected move has a usable destination and can finish. planned and
// leaving are the moves and the leaving drives of its plan.
func (s *State) checkRedirect(redirect placement.Move, planned []placement.PlannedMove,
	leaving []uint16, isLost func(uint16) bool) error {
	const op = "cluster.turn"
	sharesDestination := func(move placement.PlannedMove) bool {
		return move.Partition == redirect.Partition && move.To == redirect.To && move.Move != redirect
	}
	if slices.Contains(leaving, redirect.To) || slices.ContainsFunc(planned, sharesDestination) {
		return errNeedsOtherDestination(op, redirect)
	}
	return s.checkReplacesLostMember(op, redirect, isLost)
}

// checkReplacesLostMember checks a started move that takes over the slot of a lost member.
func (s *State) checkReplacesLostMember(op string, move placement.Move, isLost func(uint16) bool) error {
	_, inLayout := s.layout.Drive(move.To)
	if !inLayout || isLost(move.To) || s.isJoining(move.To) || s.layout.MayMove(move) != nil {
		return errNeedsOtherDestination(op, move)
	}
	if s.follows(noLostPartitions) {
		return s.checkMoveCanFinish(op, move, isLost)
	}
	return nil // A partition with too few members waits until the loss is accepted.
}

func errNeedsOtherDestination(op string, move placement.Move) error {
	return errs.E(op, errs.Stale, fmt.Sprintf("cannot move shard %d of partition %d from drive %d to drive %d; "+
		"a different destination drive is needed", move.Position, move.Partition, move.From, move.To))
}

// cancelIncompleteDrains removes from plan.Leaving the drives that would still be members when the
// plan finishes. A later plan must drain them.
func (s *State) cancelIncompleteDrains(plan *MovePlan) {
	willLeave := make(map[partitionDrive]bool)
	willReturn := make(map[uint16]bool)
	for _, move := range plan.Moves {
		if move.State == placement.MovePublished {
			continue // The layout already shows the result.
		}
		if s.layout.IsReturn(move.Move) {
			willReturn[move.To] = true
		}
		if !move.Canceled() {
			willLeave[partitionDrive{move.Partition, move.From}] = true
		}
	}
	plan.Leaving = slices.DeleteFunc(slices.Clone(plan.Leaving), func(num uint16) bool {
		staysIn := func(partition uint32) bool { return !willLeave[partitionDrive{partition, num}] }
		return willReturn[num] || slices.ContainsFunc(s.layout.PartitionsOf(num), staysIn)
	})
}

// interruptedReplacements returns the replacements that force-removing the given drives would
// interrupt. Such a replacement has one of the drives as its destination, and may already have
// wedged partitions (blocked them for its membership change).
func (s *State) interruptedReplacements(drives []uint16) (list []Replacement) {
	for _, r := range s.replacements {
		isChangingMembers := r.Phase == Membership && r.Term > 0
		if slices.Contains(drives, r.New) && isChangingMembers && len(s.layout.PartitionsOf(r.Old)) > 0 {
			list = append(list, r)
		}
	}
	return list
}

// TakesOver reports whether force-removing the given drives interrupts a replacement. If so, the
// remaining work of that replacement becomes a layout plan. See Abandons for the exceptions.
func (s *State) TakesOver(drives []uint16) bool { return len(s.interruptedReplacements(drives)) > 0 }

// Abandons reports whether force-removing the given drives interrupts replacements that cannot
// become a plan, because there are several or a plan is open.
func (s *State) Abandons(drives []uint16) bool {
	n := len(s.interruptedReplacements(drives))
	return n > 1 || (n == 1 && s.moves.plan != nil)
}

// Abandoned returns the IDs of canceled replacements that may still block partitions. The next
// membership change of such a partition takes it over; see SupersededAttempts.
func (s *State) Abandoned() []uint64 { return s.moves.abandoned }

// planFromReplacement builds a plan for the remaining work of a replacement whose destination drive
// is force-removed. Partition members may already be wedged (blocked) for the replacement's
// membership change, and they identify that change only by its number. The plan therefore reuses
// the replacement's ID, with a higher term. All of its moves count as started.
func (s *State) planFromReplacement(r Replacement, isRemoved func(uint16) bool, cmd *command) (*MovePlan, error) {
	const op = "cluster.takenOver"
	destinations := destinationsBySlot(cmd.move.moves)
	isLost := func(num uint16) bool { return isRemoved(num) || s.Retired(num) }
	plan := &MovePlan{ID: r.ID, Term: r.Term + 1, Layout: s.layout.Number(), Begun: cmd.time}
	for _, partition := range s.layout.PartitionsOf(r.Old) {
		move := placement.Move{Partition: partition, Position: s.layout.Group(partition).Position(r.Old), From: r.Old}
		move.To = destinations[slotOf(move)]
		if err := s.checkReplacesLostMember(op, move, isLost); err != nil {
			return nil, err
		}
		plan.Moves = append(plan.Moves, placement.PlannedMove{Move: move, State: placement.MoveBegun})
	}
	plan.Total = len(plan.Moves)
	return plan, nil
}

// destinationsBySlot returns the destination drive of each move.
func destinationsBySlot(list []placement.Move) map[slot]uint16 {
	destinations := make(map[slot]uint16)
	for _, move := range list {
		destinations[slotOf(move)] = move.To
	}
	return destinations
}

// isSuccession reports whether move is a succession. A succession gives the slot of a force-removed
// drive to another drive while shards are still moving to that slot. The shards then go to the new
// drive.
func (s *State) isSuccession(move placement.Move) bool {
	if !s.Retired(move.From) || move.Partition >= s.layout.Partitions() || s.layout.TakesBack(move) {
		return false
	}
	_, moving := s.layout.Group(move.Partition).SourceAt(move.Position)
	return moving
}

// checkMove is like Layout.MayMove, but also accepts a move that takes over a force-removed drive's
// slot while shards are still moving to it (see isSuccession), a handover, a return, and a canceled
// move.
func (s *State) checkMove(move placement.Move) error {
	if s.layout.TakesBack(move) && !s.follows(noReturningMoves) {
		return nil
	}
	if !s.isSuccession(move) && !s.IsHandover(move) {
		return s.layout.MayMove(move)
	}
	_, err := s.layout.Swap(move.From, move.To, []uint32{move.Partition})
	return err
}

// publishSuccessions publishes the given moves and returns the new layout. Each move gives the slot
// of a force-removed drive to a successor drive (see isSuccession). If an earlier published move
// had the force-removed drive as its destination, that move now goes to the successor.
func (p *MovePlan) publishSuccessions(layout *placement.Layout, list []placement.Move,
	spreads []int) (*placement.Layout, error) {
	for n, move := range list {
		var err error
		if layout, err = layout.SwapSlot(move, spreads[n]); err != nil {
			return nil, err
		}
		p.Moves = slices.DeleteFunc(p.Moves, func(earlier placement.PlannedMove) bool { return earlier.Move == move })
		p.Total--
		for i := range p.Moves {
			earlier := &p.Moves[i]
			if earlier.State == placement.MovePublished && slotOf(earlier.Move) == slotOf(move) {
				earlier.To = move.To
				earlier.At = layout.Number()
			}
		}
	}
	return layout, nil
}
