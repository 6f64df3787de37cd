package safety

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Margin describes the least redundant partition, and the effect of the pending repairs.
type Margin struct {
	Members    int // drives of the partition
	Online     int // members that are online
	Filled     int // online members that also have all their shards
	Partitions int // number of partitions in this condition
	ReadsNeed  int // drives needed to read
	WritesNeed int // drives needed to write

	Readable, Writable bool // true if all partitions have enough drives
	MayLose            int  // further drive failures that leave all STANDARD objects readable

	Pending    int // records that await repair
	Doubtful   int // pending records that may be unreadable
	Unreadable int // doubtful records that are known to have too few shards online
	Behind     int // online drives that may have missed writes that are not listed yet
	Full       int // partitions with too few online drives that have free space

	// Stalled counts the partitions whose membership change cannot finish, and Until describes the
	// condition that would unblock them.
	Stalled int
	Until   string
	// MorePending is set if the repair lists were not read to their end. MoreDoubtful is also set
	// unless the write quorums guarantee that the other records have enough shards on the filled
	// drives.
	MorePending, MoreDoubtful bool
	// ExposedClass is a storage class with less parity than a partition has missing drives, if any.
	ExposedClass string
}

func (s *scenario) margin() Margin {
	m := Margin{Readable: true, Writable: true, MayLose: s.Layout.N(), Behind: len(s.lateDrives())}
	m.MorePending = s.Outstanding.More
	var full []uint16
	for num, is := range s.Full {
		if is {
			full = append(full, num)
		}
	}
	least := 0 // how many more drives the worst partition so far has than reads need
	for p := range s.Layout.Partitions() {
		g := s.Layout.Group(p)
		up := s.count(g, online, nil)
		reads, writes := g.Quorum.Allows(g.Profile, up)
		spare := min(up-g.Quorum.R, s.spare(g, filled, nil))
		m.Readable = m.Readable && reads && spare >= 0
		m.Writable = m.Writable && m.Readable && writes
		m.MayLose = min(m.MayLose, spare, s.spare(g, current, nil))
		switch {
		case p == 0 || spare < least || spare == least && up < m.Online:
			least, m.Partitions = spare, 1
			m.Members, m.Online, m.Filled = len(g.Drives), up, s.count(g, filled, nil)
			m.ReadsNeed, m.WritesNeed = max(g.Quorum.R, int(g.Profile.Data)), g.Quorum.W
		case spare == least && up == m.Online:
			m.Partitions++
		}
		if len(full) > 0 && s.lacksSpace(g, full) {
			m.Full, m.Writable = m.Full+1, false
		}
		class, parity := s.weakest(g)
		if class != "" && s.spareOf(g, filled, nil, parity) < 0 {
			m.ExposedClass = class
		}
		if m.MorePending && (s.Outstanding.OldProfiles || !s.coversAckedWrites(g, filled, parity)) {
			m.MoreDoubtful = true
		}
	}
	for _, w := range s.Outstanding.Wants {
		s.addPending(&m, w)
	}
	if m.Stalled, m.Until = s.stalled(); m.Stalled > 0 {
		m.Readable, m.Writable = false, false
	}
	if m.MayLose < 0 || m.Stalled > 0 || s.Outstanding.More {
		m.MayLose = 0
	}
	return m
}

// lacksSpace reports whether uploads to g fail because of the given full drives.
func (s *scenario) lacksSpace(g placement.Group, full []uint16) bool {
	fullMembers := 0
	for _, num := range g.Drives {
		if slices.Contains(full, num) && !s.removes(num) && !s.Changes.retired(num) {
			fullMembers++
		}
	}
	return fullMembers >= placement.FullLimit(g.Profile) || s.count(g, online, full) < placement.ShardQuorum(g.Profile, g.Spread)
}

// addPending adjusts m for records that await repair.
func (s *scenario) addPending(m *Margin, w health.Want) {
	m.Pending += w.Registers
	spare, doubtful, unreadable := 0, false, w.Checked == health.Unreadable
	if !unreadable && w.Partition < s.Layout.Partitions() {
		g := s.Layout.Group(w.Partition)
		// The check counted the shards on all online drives, so it proves nothing if one is removed.
		isReadable := w.Checked == health.Readable && !slices.ContainsFunc(s.without, s.removesOnline)
		if k := int(g.Profile.Data); s.attributed(w) {
			spare = s.count(g, current, w.Drives) - k
			doubtful = !isReadable && s.count(g, filled, w.Drives) < k
			// If no member is absent, the drives have probably missed different writes of a busy key.
			unreadable = doubtful && s.count(g, filled, nil) < len(g.Drives)
		} else {
			doubtful = !isReadable && !s.coversAckedWrites(g, filled, int(g.Profile.Parity))
		}
	}
	m.MayLose = min(m.MayLose, spare)
	if doubtful || unreadable {
		m.Doubtful += w.Registers
	}
	if unreadable {
		m.Unreadable += w.Registers
	}
}
