package cluster

import (
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file implements the forced removal of dead drives that have no replacement on the same node.
//
// The drives are retired while they are still members of partitions. From then on they receive no
// requests, and they are rejected if they return. A layout plan can then move their slots to other
// drives and rebuild their shards. (A slot is one position in a partition's list of member drives.)
// The drives leave the layout when the plan finishes, like any drained drive.

// GivenUp returns the force-removed drives that are still in the layout and are not being replaced,
// in ascending order.
func (s *State) GivenUp() (list []uint16) {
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

// Losses lists the partitions that would be damaged if certain drives were force-removed. Drives
// that are already retired also count as lost.
type Losses struct {
	// Stuck lists the partitions that have too few members left to determine which writes were
	// committed, so their lost members cannot be replaced.
	Stuck []uint32
	// Uncertain lists the partitions that have just enough members, provided that the removed
	// drives are really dead.
	Uncertain []uint32
	// Unreadable lists the partitions that have too few shards left to read. Their object data is
	// lost, except for data stored inline in records.
	Unreadable []uint32
	// Earlier lists the partitions that have enough shards for their current erasure profile, but
	// too few for data that was written with an earlier profile and has not been re-encoded yet.
	Earlier []uint32
	// Reduced lists the partitions that have too few shards for REDUCED_REDUNDANCY data. It is
	// empty unless some bucket may contain such data.
	Reduced []uint32
	// Begun lists the partitions with a membership change in progress that could never finish. Even
	// redirecting the change to replace a lost member (see State.turn) would not let it finish.
	Begun []uint32
}

// LossesOf computes the effect of force-removing drives. A replacement drive counts as having no
// shards until its replacement has finished.
func (s *State) LossesOf(drives []uint16) (x Losses) {
	gone := func(num uint16) bool { return num != 0 && (s.Retired(num) || slices.Contains(drives, num)) }
	l, begun := s.layout, s.begunMoves()
	empty := func(num uint16) bool {
		return slices.ContainsFunc(s.replacements, func(r Replacement) bool { return r.New == num })
	}
	reduced := slices.ContainsFunc(s.Buckets(), func(b bucket.Bucket) bool { return b.Config.MayHoldReduced() })
	for p := range l.Partitions() {
		g := l.Group(p)
		members := 0
		// have[i] is true if the shards at index i of the partition's member list still exist.
		have := make([]bool, len(g.Drives))
		for pos, num := range g.Drives {
			if !gone(num) {
				members++
			}
			// While a slot of the partition is moving to another drive, its shards are split
			// between the source drive (former) and the destination drive. Both are needed.
			former, _ := g.FormerAt(pos)
			have[pos] = !gone(num) && !gone(former) && !empty(num)
		}
		if members == len(g.Drives) && !slices.ContainsFunc(g.Former, gone) {
			continue // This partition is unaffected.
		}
		is := reconfig.SurvivalOf(g.Quorum, members)
		switch {
		case !is.Replaceable:
			x.Stuck = append(x.Stuck, p)
		case !is.Certain:
			x.Uncertain = append(x.Uncertain, p)
		}
		if list := begun[p]; list != nil && is.Replaceable {
			if _, ends := s.turn(list, gone); !ends {
				x.Begun = append(x.Begun, p)
			}
		}
		own := l.ProfilesOf(p)
		if lacks(have, own.Standard) {
			x.Unreadable = append(x.Unreadable, p)
			continue
		}
		// Data written with an earlier erasure profile uses only the first Width() members of the
		// partition.
		within := func(f func(q placement.Profiles, have []bool) bool) bool {
			return slices.ContainsFunc(l.Profiles(), func(q placement.Profiles) bool { return q.Width() <= len(have) && f(q, have[:q.Width()]) })
		}
		if within(func(q placement.Profiles, have []bool) bool { return q != own && lacks(have, q.Standard) }) {
			x.Earlier = append(x.Earlier, p)
		}
		if reduced && within(func(q placement.Profiles, have []bool) bool { return lacks(have, q.Reduced) }) {
			x.Reduced = append(x.Reduced, p)
		}
	}
	return x
}

// lacks reports whether data with erasure profile p may be unreadable. The slice has one entry per
// member of the partition, which is true if that member still has its shards. If p has fewer shards
// than the partition has members, the shards may be on any of them, so lacks assumes the worst
// case.
func lacks(have []bool, p erasure.Profile) bool {
	lost := 0
	for _, there := range have {
		if !there {
			lost++
		}
	}
	return p.N()-lost < int(p.Data)
}
