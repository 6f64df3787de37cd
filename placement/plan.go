package placement

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// Move replaces one member of a partition with another drive, or adds a member when the partition
// is widened. Position is the index of that member.
type Move struct {
	Partition uint32
	Position  int
	From, To  uint16 // drive numbers; From is 0 if a member is added
}

// Joins reports whether the move adds a member instead of replacing one. All such moves of one
// partition are applied together.
func (m Move) Joins() bool { return m.From == 0 }

// Canceled reports whether the move leaves the slot with its source drive. Such a move only starts
// a new epoch with the same members, which unblocks a partition whose move had started.
func (m Move) Canceled() bool { return m.From == m.To && m.From != 0 }

// GoalDrive is the desired state of a drive.
type GoalDrive struct {
	Drive
	Leaving bool // the drive is drained or dead and must be removed from all partitions
}

// Goal is the desired state that a plan is computed for.
type Goal struct {
	// Drives lists all drives of the layout, with their current node, zone and capacity, and any
	// new drives.
	Drives []GoalDrive
	// Profile is the target profile, which must be the layout's profile or a wider one. The zero
	// value keeps the layout's profile.
	Profile erasure.Profile
	// Bytes holds, for each partition, the amount of data on one of its members. If Bytes is nil,
	// Average applies to every partition. Both are used only to report how much data moves.
	Bytes   []uint64
	Average uint64
	// Disks lists the drives that share a metadata disk. The plan limits the members of a partition
	// on each of these disks, as it does for nodes.
	Disks SharedDisks
}

// MoveState is the progress of a planned move.
type MoveState uint8

// The states of a move:
//
//   - MovePlanned: the move can still be canceled.
//   - MoveBegun: the partition's members may have stopped serving the current epoch, so only the
//     same plan can finish the move.
//   - MovePublished: the destination drive is a member, and the shards are being copied to it.
//
// When all shards have been copied, the move is removed from the plan.
const (
	MovePlanned MoveState = iota
	MoveBegun
	MovePublished
)

// PlannedMove is an unfinished move of a plan.
type PlannedMove struct {
	Move
	State MoveState
	At    uint64 // if published, the number of the layout that published it
}

// Plan describes how to transform a layout to meet a goal. It is a value that can be reviewed and
// then applied or discarded. It is valid only for the layout that it was computed from; see Fits.
type Plan struct {
	// Layout is the number of the layout that the plan was computed from.
	Layout uint64
	// Profiles are the layout's new profiles if the plan widens partitions beyond the current
	// profile. Otherwise they are zero.
	Profiles Profiles
	// Widened is the number of partitions that are widened. Each gets all of its new members
	// together.
	Widened int
	// Drives lists the drives of the next layouts by ascending number, as described by the goal. It
	// includes new and leaving drives.
	Drives []Drive
	// Leaving lists the drives that belong to no partition after all moves, in ascending order.
	// They are removed from the layout once nothing refers to them. The list omits a drive that the
	// goal marks as leaving but that must stay in a partition for now. The Reasons field then
	// explains why.
	Leaving []uint16
	// Moves lists the moves in execution order. If possible, the moves of a partition are ordered
	// so that no step puts more of its members into one failure domain. Partitions are independent
	// of each other.
	Moves []Move
	// Least is a lower bound on the number of moves needed to give each drive its share of
	// partitions without exceeding NodeCap and ZoneCap.
	Least int
	// Bytes is the total amount of data that moves. A member that is added by widening receives
	// only metadata rows, no shards.
	Bytes uint64
	// NodeCap and ZoneCap are the maximum members of a partition that the plan puts on one node and
	// in one zone. They are at most the parity count m, unless the cluster has too few nodes or
	// zones for that. They are lower if that costs less than 5% of the usable capacity.
	NodeCap, ZoneCap int
	// Capacity is the total size in bytes of the remaining drives. UsableBefore and UsableAfter are
	// the raw bytes, including parity, that the cluster can store before and after the plan. Limit
	// is the most that the cluster could store with any table that respects NodeCap and ZoneCap.
	// All four are 0 if a drive's capacity is unknown.
	Capacity, UsableBefore, UsableAfter, Limit uint64
	// Changes describes the plan's effect on each drive, in the order of Drives.
	Changes []DriveChange
	// Before and After describe the fault tolerance before and after the plan.
	Before, After Exposure
	// Reasons holds human-readable explanations of why the result is not ideal. It is empty if the
	// result is ideal.
	Reasons []string

	bits uint8
	// by partition: maximum members in one failure domain, before and after all moves
	spreads, then []uint8
	narrow        int // partitions that cannot be widened yet
}

// DriveChange describes a plan's effect on one drive.
type DriveChange struct {
	Drive         uint16
	Before, After int // number of partitions that the drive is a member of
	In, Out       int // number of moves to and from the drive
	BytesIn       uint64
	BytesOut      uint64
}

// Exposure describes how a table tolerates the loss of failure domains.
type Exposure struct {
	// Drives, Nodes and Zones are the numbers of simultaneous drive, node or zone failures that the
	// table tolerates in the worst case. Every partition then still has at least k members.
	Drives, Nodes, Zones int
	// Domains has each node and each zone, nodes first.
	Domains []DomainLoss
}

// DomainLoss describes the effect of losing one failure domain.
type DomainLoss struct {
	Node       [16]byte // of a node; zero for a zone
	Zone       string   // the zone, or the node's zone
	IsZone     bool
	Drives     int // drives with slots, including leaving drives
	Most       int // maximum members of one partition in the domain
	NoWrites   int // partitions left with fewer than W members
	Unreadable int // partitions left with fewer than k or R members
}

// Fits returns an error of kind Stale unless the plan was computed from l. It compares layout
// numbers.
func (p *Plan) Fits(l *Layout) error {
	if p.Layout != l.number || p.bits != l.bits {
		return errs.E("placement.Plan", errs.Stale, fmt.Sprintf("the plan was created for layout %d, but the current layout is %d; create a new plan", p.Layout, l.number))
	}
	return nil
}

// Spread returns a partition's maximum number of members in one failure domain, before and after
// all moves.
func (p *Plan) Spread(partition uint32) (before, after int) {
	return int(p.spreads[partition]), int(p.then[partition])
}

// Apply returns the layout after all moves, for display and for simulations. A running cluster
// applies the moves one by one instead. The error is that of Fits, or of kind Invalid if a move
// does not fit its partition.
func (p *Plan) Apply(l *Layout) (*Layout, error) {
	const op = "placement.Plan.Apply"
	if err := p.Fits(l); err != nil {
		return nil, err
	}
	n := l.next()
	n.drives = slices.Clone(p.Drives)
	if err := checkDrives(n.drives); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	n.table, n.epochs, n.spreads, n.stages = slices.Clone(l.table), slices.Clone(l.epochs), slices.Clone(l.spreads), slices.Clone(l.stages)
	if p.Profiles != (Profiles{}) {
		var err error
		if n, err = n.WithProfile(p.Profiles.Standard, p.Profiles.Reduced); err != nil {
			return nil, err
		}
		n.number = l.number + 1
	}
	for moves := p.Moves; len(moves) > 0; {
		set := nextMoveGroup(moves)
		for _, m := range set {
			if err := n.checkMove(m); err != nil {
				return nil, errs.As(op, errs.Invalid, err)
			}
		}
		part := set[0].Partition
		g := n.Next(set)
		if n.epochs[part]++; set[0].Joins() {
			if n.Width(part)+len(set) != n.N() {
				return nil, errs.E(op, errs.Invalid, fmt.Sprintf("partition %d would not get the number of drives that the new erasure profile requires", part))
			}
			n.stages[part] = uint8(len(n.earlier))
		}
		copy(n.members(part), g.Drives)
		n.spreads[part] = uint8(g.Spread)
		moves = moves[len(set):]
	}
	n.trimStages()
	n.drives = slices.DeleteFunc(n.drives, func(d Drive) bool {
		return slices.Contains(p.Leaving, d.Num) && !slices.Contains(n.sources, d.Num)
	})
	for _, num := range n.table {
		if _, ok := n.search(num); !ok {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d is a partition member but is not in the layout", num))
		}
	}
	return n, nil
}

// nextMoveGroup returns the leading moves that must be applied together: a single move, or all
// moves that widen one partition.
func nextMoveGroup(moves []Move) []Move {
	n := 1
	for moves[0].Joins() && n < len(moves) && moves[n].Joins() && moves[n].Partition == moves[0].Partition {
		n++
	}
	return moves[:n]
}

// checkMove returns an error if a move does not fit the table.
func (l *Layout) checkMove(m Move) error {
	if m.Partition >= l.Partitions() || m.Position < 0 || m.Position >= l.N() {
		return fmt.Errorf("shard %d does not exist in partition %d", m.Position, m.Partition)
	}
	row := l.members(m.Partition)
	switch {
	case m.Joins() && m.Position < len(row):
		return fmt.Errorf("shard %d of partition %d is already assigned to drive %d", m.Position, m.Partition, row[m.Position])
	case !m.Joins() && m.Position >= len(row):
		return fmt.Errorf("partition %d has no drive assigned to shard %d yet", m.Partition, m.Position)
	case !m.Joins() && row[m.Position] != m.From:
		return fmt.Errorf("shard %d of partition %d is assigned to drive %d, not drive %d", m.Position, m.Partition, row[m.Position], m.From)
	}
	if slices.Contains(row, m.To) {
		return fmt.Errorf("drive %d is already in partition %d", m.To, m.Partition)
	}
	if _, ok := l.search(m.To); !ok {
		return fmt.Errorf("drive %d is not in the layout", m.To)
	}
	return nil
}
