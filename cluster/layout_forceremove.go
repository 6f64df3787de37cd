package cluster

import (
	"slices"

	"github.com/ostraka/ostraka/metadata/reconfig"
)

// This file implements the forced removal of dead drives that have no replacement on the same node.
//
// The drives are retired while they are still members of partitions. From then on they receive no
// requests, and they are rejected if they return. A layout plan can then move their slots to other
// drives and rebuild their shards. (A slot is one position in a partition's list of member drives.)
// The drives leave the layout when the plan finishes, like any drained drive.

// ForceRemoved returns the force-removed drives that are still in the layout and are not being
// replaced, in ascending order.
func (s *State) ForceRemoved() (list []uint16) {
	if s.layout == nil {
		return nil
	}
	for _, num := range s.retired {
		if _, ok := s.layout.Drive(num); ok && !s.replaced(num) {
			list = append(list, num)
		}
	}
	return list
}

// replaced reports whether drive num is being replaced.
func (s *State) replaced(num uint16) bool {
	return slices.ContainsFunc(s.replacements, func(r Replacement) bool { return r.Old == num })
}

// Losses lists the partitions whose members could not be changed if certain drives were force-removed.
// Drives that are already retired also count as lost. Package safety assesses the risk to objects.
type Losses struct {
	// Stuck lists the partitions that have too few members left to determine which writes were
	// committed, so their lost members cannot be replaced.
	Stuck []uint32
	// Begun lists the partitions with a membership change in progress that could never finish. Even
	// redirecting the change to replace a lost member (see State.redirectChange) would not let it
	// finish.
	Begun []uint32
}

// LossesOf computes the effect of force-removing drives.
func (s *State) LossesOf(drives []uint16) (x Losses) {
	isRemoved := func(num uint16) bool { return num != 0 && (s.Retired(num) || slices.Contains(drives, num)) }
	l, begun := s.layout, s.startedMoves()
	for p := range l.Partitions() {
		g := l.Group(p)
		members := len(slices.DeleteFunc(slices.Clone(g.Drives), isRemoved))
		is := reconfig.SurvivalOf(g.Quorum, members)
		if !is.Replaceable {
			x.Stuck = append(x.Stuck, p)
		}
		if list := begun[p]; list != nil && is.Replaceable {
			if _, ends := s.redirectChange(list, isRemoved); !ends {
				x.Begun = append(x.Begun, p)
			}
		}
	}
	return x
}
