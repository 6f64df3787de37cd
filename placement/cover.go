package placement

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
)

// Cover is a set of drives that includes a read quorum (Quorum.R members) of every partition, so
// that their combined replies are a quorum read of every partition. A listing queries a Cover. It
// is immutable and may be cached while its layout is current.
type Cover struct {
	layout *Layout
	drives []uint16 // in the order in which they were chosen
	failed []uint16 // excluded from selection
	// tiers groups the indexes of Layout.drives by distance, nearest first. If nil, there is one tier.
	tiers [][]int
}

// Cover returns a small set of drives that includes a read quorum of every partition. The given
// failed drives are excluded. If every drive is a member of every partition, the result is any R
// drives, which is minimal. Otherwise the set is chosen greedily. The salt breaks ties, so that
// different salts spread the load. The error is of kind Unavailable if some partition has fewer
// than R members that have not failed.
func (l *Layout) Cover(salt uint64, failed ...uint16) (Cover, error) {
	return Cover{layout: l}.grow(salt, failed)
}

// NearCover is like Cover, but uses a drive only for partitions that the nearer drives do not cover.
// distances has a number for each element of Drives. Extend has the same preference.
func (l *Layout) NearCover(salt uint64, distances []int) (Cover, error) {
	levels := slices.Compact(slices.Sorted(slices.Values(distances)))
	tiers := make([][]int, len(levels))
	for i, distance := range distances {
		tier, _ := slices.BinarySearch(levels, distance)
		tiers[tier] = append(tiers[tier], i)
	}
	return Cover{layout: l, tiers: tiers}.grow(salt, nil)
}

// Layout returns the layout that is covered.
func (c Cover) Layout() *Layout { return c.layout }

// Drives returns the drives to query, the most useful first. The caller must not modify the result.
func (c Cover) Drives() []uint16 { return c.drives }

// Extend removes the failed drives from the cover and adds as few others as it can. It returns the
// new cover and the added drives. Drives that failed earlier stay excluded. The error is of kind
// Unavailable if no cover exists.
func (c Cover) Extend(salt uint64, failed ...uint16) (next Cover, added []uint16, err error) {
	failed = append(slices.Clone(c.failed), failed...)
	kept := slices.DeleteFunc(slices.Clone(c.drives), func(d uint16) bool { return slices.Contains(failed, d) })
	next, err = Cover{layout: c.layout, drives: kept, tiers: c.tiers}.grow(salt, failed)
	if err != nil {
		return Cover{}, nil, err
	}
	return next, next.drives[len(kept):], nil
}

// WithAllDrives returns the cover with every member of any partition, except for drives that have
// failed.
func (c Cover) WithAllDrives() Cover {
	seen := map[uint16]bool{}
	for _, d := range slices.Concat(c.drives, c.failed) {
		seen[d] = true
	}

	c.drives = slices.Clone(c.drives)
	for p := range c.layout.Partitions() {
		for _, d := range c.layout.members(p) {
			if !seen[d] {
				seen[d] = true
				c.drives = append(c.drives, d)
			}
		}
	}
	return c
}

// Satisfied reports whether the drives that responded include a read quorum of every partition. The
// callback reports whether a drive responded.
func (c Cover) Satisfied(answered func(drive uint16) bool) bool {
	responded := map[uint16]bool{}
	for _, d := range c.layout.drives {
		responded[d.Num] = answered(d.Num)
	}

	for p := range c.layout.Partitions() {
		have := 0
		for _, d := range c.layout.members(p) {
			if responded[d] {
				have++
			}
		}
		if have < c.layout.Group(p).Quorum.R {
			return false
		}
	}
	return true
}

// grow adds drives to c until it covers all partitions. In each step, it adds the drive that is a
// member of the most partitions that are not covered yet, from the nearest tier that has such a member.
func (c Cover) grow(salt uint64, failed []uint16) (Cover, error) {
	c.failed = slices.Compact(slices.Sorted(slices.Values(failed)))
	c.drives = slices.Clone(c.drives)

	if c.tiers == nil {
		all := make([]int, len(c.layout.drives))
		for i := range all {
			all[i] = i
		}
		c.tiers = [][]int{all}
	}

	search := newCoverSearch(c)
	for search.missing > 0 {
		best, ok := search.bestDrive(salt, c.tiers)
		if !ok {
			return Cover{}, errs.E("placement.Cover", errs.Unavailable,
				fmt.Sprintf("with %d drives unavailable, some partitions have no read quorum", len(c.failed)))
		}
		search.add(best)
		c.drives = append(c.drives, c.layout.drives[best].Num)
	}
	return c, nil
}

// coverSearch is the state of Cover.grow. It identifies a drive by its index in Layout.drives.
type coverSearch struct {
	layout *Layout
	index  map[uint16]int // by drive number

	need    []int // by partition: the members that the cover still needs for a read quorum
	missing int   // the total number of members that are still needed

	// The remaining fields are indexed by drive.
	usable   []bool     // The drive has not failed, and is not in the cover.
	memberOf [][]uint32 // the drive's partitions that were uncovered at the start
	gain     []int      // the number of the drive's partitions that are still uncovered
}

// newCoverSearch determines what c needs to cover all partitions.
func newCoverSearch(c Cover) coverSearch {
	l := c.layout
	s := coverSearch{
		layout:   l,
		index:    make(map[uint16]int, len(l.drives)),
		need:     make([]int, l.Partitions()),
		usable:   make([]bool, len(l.drives)),
		memberOf: make([][]uint32, len(l.drives)),
		gain:     make([]int, len(l.drives)),
	}
	for i := range l.drives {
		num := l.drives[i].Num
		s.index[num] = i
		s.usable[i] = !slices.Contains(c.failed, num) && !slices.Contains(c.drives, num)
	}

	for p := range l.Partitions() {
		s.need[p] = l.Group(p).Quorum.R
		for _, d := range l.members(p) {
			if slices.Contains(c.drives, d) {
				s.need[p]--
			}
		}
		if s.need[p] <= 0 {
			continue
		}

		s.missing += s.need[p]
		for _, d := range l.members(p) {
			if i := s.index[d]; s.usable[i] {
				s.memberOf[i] = append(s.memberOf[i], p)
				s.gain[i]++
			}
		}
	}
	return s
}

// bestDrive returns the usable drive with the highest gain in the first tier that helps, or false if no
// drive helps. The salt determines where the search starts, which breaks ties.
func (s *coverSearch) bestDrive(salt uint64, tiers [][]int) (best int, ok bool) {
	for _, tier := range tiers {
		bestGain := 0
		for j := range tier {
			i := tier[(salt+uint64(j))%uint64(len(tier))]
			if s.usable[i] && s.gain[i] > bestGain {
				best = i
				bestGain = s.gain[i]
			}
		}
		if bestGain > 0 {
			return best, true
		}
	}
	return 0, false
}

// add counts the drive as part of the cover.
func (s *coverSearch) add(drive int) {
	s.usable[drive] = false
	for _, p := range s.memberOf[drive] {
		if s.need[p] == 0 {
			continue
		}
		s.need[p]--
		s.missing--
		if s.need[p] == 0 { // The partition is covered, so its other members gain nothing from it.
			for _, d := range s.layout.members(p) {
				s.gain[s.index[d]]--
			}
		}
	}
}
