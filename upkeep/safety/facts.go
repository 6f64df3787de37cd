// Package safety decides whether a deployment can do without a set of drives, temporarily or
// permanently. Every command that takes drives out of service calls Decide, and so does the health
// report, with no drives.
//
// The package is pure: it performs no I/O and reads no clock. engine.Engine.SafetyFacts gathers the
// facts for a removal.
//
// A shard counts only if it was verified, or if its drive is online and up to date and no repair
// list names it. Incomplete facts therefore lead to Unknown, never to Safe. Damage that no read or
// scrub has detected is not among the facts, which is why operators keep a replaced disk until the
// rebuild is verified.
package safety

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Facts is the known state of a deployment's data. Drives are identified by number.
type Facts struct {
	Layout *placement.Layout
	// Online holds the drives that are in service.
	Online map[uint16]bool
	// Down holds the drives that no process can reach. A drive in neither set is in doubt.
	Down       map[uint16]bool
	Full       map[uint16]bool // drives that reject new shards
	Rebuilding map[uint16]bool // replacement drives that do not have all their shards yet
	// Outstanding covers the repair lists of all online drives.
	Outstanding health.Outstanding
	// Audit, if set, takes the place of Outstanding.Wants. It is valid only for a decision about the
	// drives that it was made for.
	Audit   *health.Audit
	Changes Changes
	// LeastParity may be nil if all objects have the partition's erasure profile.
	LeastParity ClassParity
	// ClassesAssumed is set if LeastParity covers classes that may have no objects.
	ClassesAssumed bool
}

// ClassParity returns the storage class with the fewest parity shards that has objects, and its
// parity in a partition.
type ClassParity func(partition uint32) (class string, parity int)

// grade is the extent to which a decision can rely on a drive. Each grade includes the lower ones.
type grade uint8

const (
	absent  grade = iota
	online        // votes on records, but may have no shards
	filled        // has its shards, but may have missed writes that are not listed yet
	current       // has every shard for which no repair is listed
)

// scenario is the state of a deployment without some of its drives.
type scenario struct {
	*Facts
	without []uint16
	grades  []grade // by drive number
}

func newScenario(f *Facts, without []uint16) *scenario {
	drives := f.Layout.Drives()
	s := &scenario{Facts: f, without: without, grades: make([]grade, int(drives[len(drives)-1].Num)+1)}
	for _, d := range drives {
		switch num := d.Num; {
		case !f.Online[num] || f.Changes.retired(num) || s.removes(num):
		case f.Rebuilding[num]:
			s.grades[num] = online
		case s.late(num):
			s.grades[num] = filled
		default:
			s.grades[num] = current
		}
	}
	return s
}

func (s *scenario) is(num uint16, least grade) bool {
	return int(num) < len(s.grades) && s.grades[num] >= least
}

func (s *scenario) remains(num uint16) bool       { return s.is(num, online) }
func (s *scenario) removes(num uint16) bool       { return slices.Contains(s.without, num) }
func (s *scenario) removesOnline(num uint16) bool { return s.removes(num) && s.Online[num] }

// late reports whether a drive may have missed writes that the facts do not list.
func (s *scenario) late(num uint16) bool {
	return slices.Contains(s.Outstanding.Behind, num) || slices.Contains(s.Outstanding.Silent, num)
}

// lateDrives returns the remaining drives that are late, in ascending order.
func (s *scenario) lateDrives() (list []uint16) {
	for _, d := range s.Layout.Drives() {
		if s.remains(d.Num) && s.late(d.Num) {
			list = append(list, d.Num)
		}
	}
	return list
}

// count returns the number of members of g that have at least the given grade and are not in except.
func (s *scenario) count(g placement.Group, least grade, except []uint16) (n int) {
	for pos, num := range g.Drives {
		// While a position is being moved, each shard is on only one of its two drives.
		former, moving := g.SourceAt(pos)
		hasAllShards := !moving || s.is(former, least) && !s.Layout.HasPartialSource(g.Partition, pos)
		if s.is(num, least) && (least == online || hasAllShards) && !slices.Contains(except, num) {
			n++
		}
	}
	return n
}

// spare returns how many more members of g can fail before a STANDARD object is unreadable.
func (s *scenario) spare(g placement.Group, least grade, except []uint16) int {
	return s.spareOf(g, least, except, int(g.Profile.Parity))
}

// spareOf is like spare, for a storage class with the given parity. A class with fewer shards than g
// has members can use any of the members, so every missing member counts against it.
func (s *scenario) spareOf(g placement.Group, least grade, except []uint16, parity int) int {
	spare := parity - len(g.Drives) + s.count(g, least, except)
	if !s.Outstanding.OldProfiles {
		return spare
	}
	// Data that was written when the partition was narrower uses only its first members.
	for _, p := range s.Layout.Profiles() {
		if p.Width() >= len(g.Drives) || p.Width() < s.Outstanding.RecodedWidth {
			continue
		}
		narrow, earlier := g, p.Standard
		narrow.Drives = g.Drives[:p.Width()]
		if parity < int(g.Profile.Parity) {
			earlier = p.Reduced
		}
		spare = min(spare, int(earlier.Parity)-p.Width()+s.count(narrow, least, except))
	}
	return spare
}

// weakest returns the least parity of any object in g, and its storage class unless that is STANDARD.
func (s *scenario) weakest(g placement.Group) (class string, parity int) {
	if s.LeastParity != nil {
		if class, parity := s.LeastParity(g.Partition); parity < int(g.Profile.Parity) {
			return class, parity
		}
	}
	return "", int(g.Profile.Parity)
}

// coversAckedWrites reports whether every acknowledged write with the given parity can be read from g,
// regardless of which members stored it. A write has at least placement.ShardQuorum shards.
func (s *scenario) coversAckedWrites(g placement.Group, least grade, parity int) bool {
	p := g.Profile
	p.Parity = uint8(parity)
	return placement.ShardQuorum(p, g.Spread)-int(p.Data) >= len(g.Drives)-s.count(g, least, nil)
}

// attributed reports whether w specifies the drives that are missing its records.
func (s *scenario) attributed(w health.Want) bool {
	return w.Drives != nil && w.Partition < s.Layout.Partitions()
}
