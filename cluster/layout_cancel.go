package cluster

import (
	"slices"

	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// This file lets a revert unblock the partitions whose membership change cannot finish, whatever the
// cause. Such a partition starts a new epoch with its old members; see layout_takeback.go.

// CancelableMoves returns the started, unpublished moves of the open plan whose partitions have enough
// online members to continue without the new drives.
func (s *State) CancelableMoves(online func(num uint16) bool) (list []placement.Move) {
	if s.moves.plan == nil {
		return nil
	}
	isUnavailable := func(num uint16) bool { return s.Retired(num) || !online(num) }
	for _, move := range s.moves.plan.Moves {
		if move.State != placement.MoveBegun {
			continue
		}
		group := s.layout.Group(move.Partition)
		hasQuorum := Survivors(group, isUnavailable) >= max(group.Quorum.W, group.Quorum.Z)
		if hasQuorum && (s.canTakeBack(move, nil) || s.canCancelJoin(move)) {
			list = append(list, move.Move)
		}
	}
	return list
}

// canCancelJoin reports whether move belongs to a widening that has started, and can be canceled.
func (s *State) canCancelJoin(move placement.PlannedMove) bool {
	return move.Joins() && move.State == placement.MoveBegun && s.Supports(upgrade.CanceledWidenings)
}

// cancelWidenings replaces the joins of each listed, unpublished widening with one canceled move.
func (s *State) cancelWidenings(plan *MovePlan, list []placement.Move) {
	listed := make(map[placement.Move]bool, len(list))
	for _, move := range list {
		listed[move] = true
	}
	canceled := make(map[uint32]bool)
	var cancellations []placement.PlannedMove
	for _, move := range plan.Moves {
		if !listed[move.Move] || !s.canCancelJoin(move) || canceled[move.Partition] {
			continue
		}
		members := s.layout.Group(move.Partition).Drives
		position := slices.IndexFunc(members, func(num uint16) bool { return !s.Retired(num) })
		if position < 0 {
			continue
		}
		canceled[move.Partition] = true
		stay := placement.Move{Partition: move.Partition, Position: position, From: members[position], To: members[position]}
		cancellations = append(cancellations, placement.PlannedMove{Move: stay, State: placement.MoveBegun})
	}
	if len(cancellations) == 0 {
		return
	}

	plan.dropMoves(func(move placement.PlannedMove) bool { return canceled[move.Partition] && s.canCancelJoin(move) })
	plan.Moves = append(cancellations, plan.Moves...)
	plan.Total += len(cancellations)
	plan.Term++ // The mover must reload the plan, and can no longer publish the widening.
}
