package cluster

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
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
func (s *State) widerLayout(c *command) (*placement.Layout, error) {
	l := s.layout
	if p := c.move.profile; p != (placement.Profiles{}) && (p.Standard != l.Profile() || !l.Widening()) {
		var err error
		if l, err = l.WithProfile(p.Standard, p.Reduced); err != nil {
			return nil, err
		}
	}
	for partition, n := range joinsOf(c.move.moves) {
		if partition >= l.Partitions() || l.Width(partition)+n != l.N() {
			return nil, errs.E("cluster.ApplyPlan", errs.Invalid, fmt.Sprintf("the plan does not give partition %d the number of drives that the new erasure profile requires", partition))
		}
	}
	return l, nil
}

// joinsOf counts, for each partition, the moves that add a new member instead of replacing one.
func joinsOf(list []placement.Move) map[uint32]int {
	joins := make(map[uint32]int)
	for _, m := range list {
		if m.Joins() {
			joins[m.Partition]++
		}
	}
	return joins
}

// wholeJoins ensures that each partition gains either all of its new members or none. If the plan
// has lost one of the drives that were to join a partition, wholeJoins drops the unstarted moves of
// the other joining drives. A later plan can add the members to that partition.
func (s *State) wholeJoins(p *MovePlan) {
	var left []placement.Move
	for _, m := range p.Moves {
		if m.State != placement.MovePublished {
			left = append(left, m.Move)
		}
	}
	joins := joinsOf(left)
	n := len(p.Moves)
	p.Moves = slices.DeleteFunc(p.Moves, func(m placement.PlannedMove) bool {
		return m.Joins() && m.State == placement.MovePlanned && s.layout.Width(m.Partition)+joins[m.Partition] != s.layout.N()
	})
	p.Total -= n - len(p.Moves)
}

// narrowed returns the layout with its target erasure profile removed, if that profile is unused.
// The profile is unused if no partition has gained members for it and the plan p will not add any.
// Otherwise narrowed returns the layout unchanged.
func (s *State) narrowed(p *MovePlan) *placement.Layout {
	if slices.ContainsFunc(p.Moves, func(m placement.PlannedMove) bool { return m.Joins() }) {
		return s.layout
	}
	return s.layout.WithoutProfile()
}

// appendProfiles appends the data and parity shard counts of both profiles, or nothing if p is
// zero.
func appendProfiles(b []byte, p placement.Profiles) []byte {
	if p == (placement.Profiles{}) {
		return b
	}
	return append(b, p.Standard.Data, p.Standard.Parity, p.Reduced.Data, p.Reduced.Parity)
}

func decodeProfiles(b []byte) (p placement.Profiles, err error) {
	if len(b) != 4 {
		return p, errMalformed()
	}
	p.Standard, p.Reduced = erasure.Profile{Data: b[0], Parity: b[1]}, erasure.Profile{Data: b[2], Parity: b[3]}
	return p, nil
}
