package placement

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// Limits of a layout.
const (
	DefaultBits = 12   // 4096 partitions
	MaxBits     = 16   // 65536 partitions
	MaxDrives   = 4096 // drives of one cluster
)

// Drive describes one drive in the layout.
type Drive struct {
	Num      uint16   // number in the cluster, never reused
	ID       [16]byte // the ID stored on the drive
	Node     [16]byte // the node (host) that it belongs to
	Zone     string
	Capacity uint64 // bytes; 0 means unknown and counts as the mean of the others
	Class    string // reserved for drive classes; currently always ""
}

// Group is the membership of one partition in one epoch.
type Group struct {
	Partition uint32
	Epoch     uint64
	// drive numbers of the members; an index into this slice is called a position; read only
	Drives  []uint16
	Quorum  Quorum
	Profile erasure.Profile // has one shard per member
	Spread  int             // f: maximum members in one failure domain
	// First is the number of members that partitions had in the first layout. 0 means the same
	// number as in this group.
	First int
	// Former holds the source drive of each member, indexed like Drives. A source drive is the
	// previous member at that index, and may still have shards that the current member is missing.
	// An entry is 0 if there is no source drive, and Former is nil if there is none at all. Read
	// only.
	Former []uint16
}

// SourceAt returns the source drive of the member with the given index. A source drive is the
// previous member, and may still have some of the current member's shards.
func (g Group) SourceAt(position int) (drive uint16, ok bool) {
	if position >= len(g.Former) || g.Former[position] == 0 {
		return 0, false
	}
	return g.Former[position], true
}

// SurvivingSource returns the first source drive that is not retired.
func (g Group) SurvivingSource(isRetired func(drive uint16) bool) (drive uint16, ok bool) {
	for _, source := range g.Former {
		if source != 0 && !isRetired(source) {
			return source, true
		}
	}
	return 0, false
}

// Position returns the index of a drive in g.Drives, or -1 if the drive is not a member.
func (g Group) Position(drive uint16) int { return slices.Index(g.Drives, drive) }

// Layout is a numbered, immutable table that maps each partition to its n drives.
type Layout struct {
	number  uint64
	bits    uint8
	profile erasure.Profile // the current or target profile of all partitions
	reduced erasure.Profile
	earlier []Profiles // previous profiles, ascending by width
	drives  []Drive    // ascending by Num
	table   []uint16   // drive number at partition·n + position; 0 if unassigned
	// stages identifies each partition's erasure profiles. An entry is an index into l.earlier, or
	// len(l.earlier) for the current profiles. It is nil if all partitions have the current
	// profiles.
	stages  []uint8
	epochs  []uint64 // by partition
	spreads []uint8  // by partition: maximum number of members in one failure domain
	// previous members that still hold shards, indexed like table; 0 for none; nil if there are
	// none
	sources []uint16
	partial []slot // the slots that were handed over and are still moving, ascending
	// joinEpochs holds the epoch in which each member joined, by partition and position. A missing
	// entry counts as 0; see JoinEpoch.
	joinEpochs [][]uint64
	extra      []byte // unknown optional fields, preserved
}

// NewLayout creates layout number 1 with 2^bits partitions, all in epoch 1. The result is
// deterministic and does not depend on the order of the drives.
//
// Drives get partitions in proportion to their capacity, as far as n distinct drives per partition
// allow. Each drive has each member index equally often (±1).
//
// With several nodes, members are spread as in a Plan. If there are enough nodes and zones, none
// has more than m members of a partition. The quorums follow from the resulting spread.
func NewLayout(drives []Drive, p erasure.Profile, bits uint8) (*Layout, error) {
	return SharedDisks(nil).NewLayout(drives, p, bits)
}

// NewLayout is like the function NewLayout, but also spreads each partition across the disks.
func (s SharedDisks) NewLayout(drives []Drive, p erasure.Profile, bits uint8) (*Layout, error) {
	const op = "placement.NewLayout"
	n := p.N()
	switch {
	case !p.Valid():
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("erasure profile %d+%d is out of range", p.Data, p.Parity))
	case bits > MaxBits:
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the number of partitions must be at most 2^%d, not 2^%d", MaxBits, bits))
	case len(drives) < n:
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("erasure profile %d+%d requires %d drives, but there are only %d", p.Data, p.Parity, n, len(drives)))
	case len(drives) > MaxDrives:
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("a layout can have at most %d drives, not %d", MaxDrives, len(drives)))
	}
	drives = slices.Clone(drives)
	slices.SortFunc(drives, func(a, b Drive) int { return int(a.Num) - int(b.Num) })
	if err := checkDrives(drives); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	grouped := s.regroup(drives, nil, p)
	if grouped == nil {
		grouped = drives
	}
	rows := assign(grouped, p, 1<<bits)
	l := &Layout{
		number: 1, bits: bits, profile: p, reduced: ReducedProfile(p), drives: drives,
		table:   make([]uint16, 0, n<<bits),
		epochs:  make([]uint64, 1<<bits),
		spreads: make([]uint8, 1<<bits),
	}
	oneNode := sameNode(drives)
	for i, row := range rows {
		for _, d := range row {
			l.table = append(l.table, drives[d].Num)
		}
		l.epochs[i] = 1
		l.spreads[i] = uint8(spread(drives, row, oneNode))
	}
	return l, nil
}

// Number returns the number of the layout: 1 for the first.
func (l *Layout) Number() uint64 { return l.number }

// Bits returns log2 of the number of partitions.
func (l *Layout) Bits() uint8 { return l.bits }

// Partitions returns the number of partitions.
func (l *Layout) Partitions() uint32 { return 1 << l.bits }

// Profile returns the profile of the STANDARD storage class. During a widening, it is the target
// profile.
func (l *Layout) Profile() erasure.Profile { return l.profile }

// Reduced returns the profile of the storage class REDUCED_REDUNDANCY.
func (l *Layout) Reduced() erasure.Profile { return l.reduced }

// WithReduced returns a copy of l with profile p for REDUCED_REDUNDANCY. p must fit in a partition.
func (l *Layout) WithReduced(p erasure.Profile) (*Layout, error) {
	if !p.Valid() || p.N() > l.N() {
		return nil, errs.E("placement.WithReduced", errs.Invalid,
			fmt.Sprintf("erasure profile %s does not fit into partitions of %d drives", p, l.N()))
	}
	n := *l
	n.reduced = p
	return &n, nil
}

// N returns the target number of members per partition. See Width for a partition's current number.
func (l *Layout) N() int { return l.profile.N() }

// Drives returns the drives, ascending by number. Read only.
func (l *Layout) Drives() []Drive { return l.drives }

// Drive returns the drive with number num.
func (l *Layout) Drive(num uint16) (Drive, bool) {
	i, ok := l.search(num)
	if !ok {
		return Drive{}, false
	}
	return l.drives[i], true
}

// search returns the index of a drive in l.drives, or the index at which it would be inserted.
func (l *Layout) search(num uint16) (int, bool) {
	return slices.BinarySearchFunc(l.drives, num, func(d Drive, n uint16) int { return int(d.Num) - int(n) })
}

// Group returns the membership of a partition. The partition must be below Partitions().
func (l *Layout) Group(partition uint32) Group {
	f, prof := int(l.spreads[partition]), l.ProfilesOf(partition).Standard
	return Group{
		Partition: partition, Epoch: l.epochs[partition], Drives: l.members(partition), Quorum: RecordQuorum(prof, f),
		Profile: prof, Spread: f, First: l.FirstWidth(), Former: l.sourcesOf(partition),
	}
}

// Spread returns the largest spread (Group.Spread) of any partition.
func (l *Layout) Spread() int { return int(slices.Max(l.spreads)) }

// members returns the row of a partition. Its capacity is clipped, so append cannot overwrite the
// next row.
func (l *Layout) members(partition uint32) []uint16 {
	i, n := int(partition)*l.N(), l.Width(partition)
	return l.table[i : i+n : i+n]
}

// sourcesOf returns a partition's source drives, which are previous members that may still hold
// shards. The result is indexed like the members, or nil if there are no source drives.
func (l *Layout) sourcesOf(partition uint32) []uint16 {
	if l.sources == nil {
		return nil
	}
	i, n := int(partition)*l.N(), l.Width(partition)
	row := l.sources[i : i+n : i+n]
	for _, num := range row {
		if num != 0 {
			return row
		}
	}
	return nil
}

// spread returns the spread f of a row of indexes into drives: the largest number of members on one
// node. If the whole cluster is one node, the failure domain is the drive instead, and the result
// is 1 because members are distinct.
func spread(drives []Drive, row []int, oneNode bool) int {
	if oneNode {
		return 1
	}
	f := 0
	for _, d := range row {
		same := 0
		for _, e := range row {
			if drives[d].Node == drives[e].Node {
				same++
			}
		}
		f = max(f, same)
	}
	return f
}

func sameNode(drives []Drive) bool {
	return !slices.ContainsFunc(drives, func(d Drive) bool { return d.Node != drives[0].Node })
}

// checkDrives returns an error if two drives share a number or an ID. drives must be sorted by Num.
func checkDrives(drives []Drive) error {
	byID := slices.Clone(drives)
	slices.SortFunc(byID, func(a, b Drive) int { return bytes.Compare(a.ID[:], b.ID[:]) })
	for i := 1; i < len(drives); i++ {
		if drives[i-1].Num == drives[i].Num {
			return fmt.Errorf("drive number %d appears twice", drives[i].Num)
		}
		if byID[i-1].ID == byID[i].ID {
			return fmt.Errorf("drives %d and %d have the same ID", byID[i-1].Num, byID[i].Num)
		}
	}
	return nil
}
