package metadata

import (
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// This file simulates members that die permanently during a membership change that cannot finish
// without them. The change is then redirected, which the code calls "turned": under a higher term
// of the same transition, the joining drive replaces the dead member, and the drive that was going
// to leave stays. If the change is a widening, the first joining drive replaces the dead member and
// the partition is not widened.
//
// The simulation also redirects changes that could have finished. With features.turns, joining
// drives can be force-removed too, in which case other drives join under the same transition.

// drawTurns randomly decides whether this schedule force-removes members. It uses its own random
// generator, so that the schedule's other random choices are not affected.
func (s *sim) drawTurns(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 10))
	s.with.turns = s.with.swap && s.mut == (mutations{}) && (rng.IntN(2) == 0 || *simMoves) || s.mut.awayGone
}

// turn randomly force-removes a member or a joining drive during transition t. The transition then
// continues under a new term.
func (s *sim) turn(t *transition) {
	if !s.with.turns || t.term == 0 || t.turned != nil {
		return
	}
	if t.joins == nil && s.rng.IntN(6) == 0 {
		t.new = uint16(len(s.drives))
		t.term++
		s.addDrive()
		s.tr("drive%d is to take the place of drive%d", t.new, t.old)
	}
	spare := s.cfg.spare() && (!s.with.widen || s.wide.spare()) && !s.lost
	if t.gone || !spare && !s.mut.awayGone || s.rng.IntN(2) == 0 {
		return
	}
	var parts []int
	for p := range s.layout {
		if s.concerns(t, p, &s.layout[p]) {
			parts = append(parts, p)
		}
	}
	if len(parts) == 0 {
		return
	}
	members := s.layout[parts[s.rng.IntN(len(parts))]].Drives
	dead := members[s.rng.IntN(len(members))]
	if dead == t.old && t.joins == nil {
		return
	}
	if !s.mut.awayGone {
		s.dies(dead)
	}
	turned := map[int]uint16{}
	for _, p := range parts {
		if s.layout[p].Position(dead) >= 0 {
			turned[p] = dead
			s.turned++
			s.tr("transition %d replaces drive%d in partition %d with its joining drive", t.id, dead, p)
		}
	}
	t.turned = turned
	t.term++ // Raise the term in the same step, so that earlier movers can no longer publish.
}

func (t *transition) clone() transition {
	c := *t
	c.turned = maps.Clone(t.turned)
	return c
}

// oldOf returns the drive that is replaced in a partition.
func (t *transition) oldOf(part int) uint16 {
	if dead, ok := t.turned[part]; ok {
		return dead
	}
	return t.old
}

// goneIn reports whether the drive that is replaced in a partition is permanently lost.
func (t *transition) goneIn(part int) bool {
	_, ok := t.turned[part]
	return ok || t.gone
}

// joinsOf returns the drives that widen a partition, or nil for a replacement.
func (t *transition) joinsOf(part int) []uint16 {
	if _, ok := t.turned[part]; ok {
		return nil
	}
	return t.joins
}

// newcomersOf returns the drives that become members of a partition.
func (t *transition) newcomersOf(part int) []uint16 {
	if _, ok := t.turned[part]; ok {
		return t.joiningDrives()[:1]
	}
	return t.joiningDrives()
}

// leftBehind returns a transition that replaces a dead drive that is still a member of some
// partitions. It returns nil if there is no such drive.
func (s *sim) leftBehind() *transition {
	for i, d := range s.drives {
		if !d.gone || !slices.ContainsFunc(s.layout, func(g placement.Group) bool { return g.Position(uint16(i)) >= 0 }) {
			continue
		}
		s.swaps++
		t := &transition{id: uint64(s.swaps), old: uint16(i), new: uint16(len(s.drives)), gone: true}
		s.addDrive()
		return t
	}
	return nil
}
