package cluster

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// This file supports plans that widen partitions, that is, add members to them. Such a plan carries
// an erasure profile, which becomes the layout's target profile. Its moves have no source drive,
// and are called joins.
//
// For each partition, the plan adds either all new members or none. The joins of one partition are
// started and published together. Whatever happens to the plan, each partition therefore has either
// its old or its new number of members.

// widerLayout returns the layout that a plan's moves apply to: the current layout, with the plan's
// profile if it has one.
func (s *State) widerLayout(cmd *command) (*placement.Layout, error) {
	layout := s.layout
	profiles := cmd.move.profile
	alreadyTarget := profiles.Standard == layout.Profile() && layout.Widening()
	if profiles != (placement.Profiles{}) && !alreadyTarget {
		var err error
		if layout, err = layout.WithProfile(profiles.Standard, profiles.Reduced); err != nil {
			return nil, err
		}
	}
	joins := countJoins(cmd.move.moves)
	for _, partition := range sortedKeys(joins) { // Every node must report the same partition.
		if partition >= layout.Partitions() || layout.Width(partition)+joins[partition] != layout.N() {
			return nil, errs.E("cluster.ApplyPlan", errs.Invalid,
				fmt.Sprintf("the plan does not give partition %d the number of drives that the new erasure profile requires", partition))
		}
	}
	return layout, nil
}

// countJoins counts, for each partition, the moves that add a new member instead of replacing one.
func countJoins(list []placement.Move) map[uint32]int {
	joins := make(map[uint32]int)
	for _, move := range list {
		if move.Joins() {
			joins[move.Partition]++
		}
	}
	return joins
}

// dropIncompleteJoins ensures that each partition gains either all of its new members or none. If
// the plan has lost one of the drives that were to join a partition, dropIncompleteJoins drops the
// unstarted moves of the other joining drives. A later plan can add the members to that partition.
func (s *State) dropIncompleteJoins(plan *MovePlan) {
	var unpublished []placement.Move
	for _, move := range plan.Moves {
		if move.State != placement.MovePublished {
			unpublished = append(unpublished, move.Move)
		}
	}
	joins := countJoins(unpublished)
	plan.dropMoves(func(move placement.PlannedMove) bool {
		if !move.Joins() || move.State != placement.MovePlanned {
			return false
		}
		return s.layout.Width(move.Partition)+joins[move.Partition] != s.layout.N()
	})
}

// layoutWithoutUnusedProfile returns the layout with its target erasure profile removed, if that
// profile is unused. The profile is unused if no partition has gained members for it and the plan
// will not add any. Otherwise the layout is returned unchanged.
func (s *State) layoutWithoutUnusedProfile(plan *MovePlan) *placement.Layout {
	if slices.ContainsFunc(plan.Moves, func(move placement.PlannedMove) bool { return move.Joins() }) {
		return s.layout
	}
	return s.layout.WithoutProfile()
}
