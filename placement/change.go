package placement

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
)

// A drive is replaced in steps, each of which is a new layout. A position is a drive's index among
// the members of a partition. WithDrive adds the replacement to the drive list. Swap then gives it
// the old drive's positions, batch by batch. Once the old drive has no positions, Without removes
// it from the list.
//
// A drive that still works hands its positions over with Move instead. The layout then records it
// as the source drive of each position. That lasts until all
// shards of the position have moved (see Moved). During that time, readers try the current member
// first and then the source drive, and the position cannot move again.

// PartitionsOf returns the partitions of which a drive is a member, ascending.
func (l *Layout) PartitionsOf(drive uint16) []uint32 {
	var out []uint32
	for p := range l.Partitions() {
		if slices.Contains(l.members(p), drive) {
			out = append(out, p)
		}
	}
	return out
}

// WithDrive returns the next layout with d added. The drive is not a member of any partition yet.
// The error is of kind Invalid if its number or ID is taken, or the layout is full.
func (l *Layout) WithDrive(d Drive) (*Layout, error) {
	const op = "placement.WithDrive"
	if len(l.drives) >= MaxDrives {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("the layout already has the maximum of %d drives", MaxDrives))
	}
	n := l.next()
	i, _ := l.search(d.Num)
	n.drives = slices.Insert(slices.Clone(l.drives), i, d)
	if err := checkDrives(n.drives); err != nil {
		return nil, errs.As(op, errs.Invalid, err)
	}
	return n, nil
}

// Swap returns the next layout, in which one drive replaces another in each of the given
// partitions. The argument old is the replaced drive, and the argument newcomer is its replacement.
// The epochs of these partitions are incremented. Their Group.Spread does not change, so neither do
// their quorums. Source drives do not change either: shards that were moving to the replaced drive
// now move to its replacement.
//
// The error is of kind Invalid in these cases:
//
//   - No partition is given, or the replacement is not in the layout.
//   - A partition is repeated or out of range.
//   - A partition does not contain the replaced drive.
//   - A partition already has the replacement as a member or source drive.
func (l *Layout) Swap(old, replacement uint16, partitions []uint32) (*Layout, error) {
	const op = "placement.Swap"
	if len(partitions) == 0 {
		return nil, errs.E(op, errs.Invalid, "no partition was specified")
	}
	if _, ok := l.search(replacement); !ok {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d is not in the layout", replacement))
	}
	n := l.next()
	n.table, n.epochs = slices.Clone(l.table), slices.Clone(l.epochs)
	for _, p := range partitions {
		if p >= l.Partitions() {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("partition %d does not exist", p))
		}
		// Use the new layout's row, so that the check below rejects a partition that is listed
		// twice.
		row := n.members(p)
		pos := slices.Index(row, old)
		if pos < 0 {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("partition %d does not contain drive %d", p, old))
		}
		if slices.Contains(row, replacement) {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("partition %d already contains drive %d", p, replacement))
		}
		if slices.Contains(l.sourcesOf(p), replacement) {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("partition %d is still moving shards off drive %d", p, replacement))
		}
		row[pos] = replacement
		n.epochs[p]++
	}
	return n, nil
}

// Move returns the next layout, with the moves applied. For each move, the drive Move.To takes over
// the position (the member index) from Move.From. The previous member is recorded as the source
// drive of the position's shards, and the partition's epoch is incremented.
//
// The argument spreads holds the partition's new spread f for each move. The spread is the maximum
// number of members in one failure domain, and it determines the quorum.
//
// Moves with a zero From widen their partition to the layout's profile. They must cover all of the
// partition's new positions and have the same f.
//
// The error is of kind Invalid if there are no moves or a move does not fit the layout:
//
//   - The position does not belong to Move.From, or already has a source drive.
//   - The partition is repeated.
//   - Move.To is a member or source drive of the partition, or is not in the layout.
//   - f is not between 1 and the number of members.
func (l *Layout) Move(moves []Move, spreads []int) (*Layout, error) {
	return l.move(moves, spreads, false)
}

// MoveOrTakeBack is like Move, but also accepts the moves of TakesBack. A canceled move changes
// only the epoch and the spread. In a return, the member and the source drive trade roles.
func (l *Layout) MoveOrTakeBack(moves []Move, spreads []int) (*Layout, error) {
	return l.move(moves, spreads, true)
}

func (l *Layout) move(moves []Move, spreads []int, mayTakeBack bool) (*Layout, error) {
	const op = "placement.Move"
	reject := func(format string, args ...any) (*Layout, error) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf(format, args...))
	}
	if len(moves) == 0 || len(spreads) != len(moves) {
		return reject("internal error: each shard move needs one quorum setting, but there are %d moves and %d settings", len(moves), len(spreads))
	}
	n := l.next()
	n.table, n.epochs, n.spreads, n.stages = slices.Clone(l.table), slices.Clone(l.epochs), slices.Clone(l.spreads), slices.Clone(l.stages)
	n.sources = make([]uint16, len(l.table))
	copy(n.sources, l.sources)
	// for each partition being widened, the number of new members still to be assigned
	joining := make(map[uint32]int)
	for i, m := range moves {
		if err := l.MayMove(m); err != nil && (!mayTakeBack || !l.TakesBack(m)) {
			return nil, errs.As(op, errs.Invalid, err)
		}
		if spreads[i] < 1 || spreads[i] > l.N() {
			return reject("internal error: a limit of %d shards per failure domain is invalid for a partition with %d drives", spreads[i], l.N())
		}
		at, slot := m.Partition, int(m.Partition)*l.N()+m.Position
		_, again := joining[at]
		switch {
		case m.Joins() && again:
			row := n.table[slot-m.Position+l.Width(at) : slot-m.Position+l.N()]
			if n.table[slot] != 0 || slices.Contains(row, m.To) || int(n.spreads[at]) != spreads[i] {
				return reject("internal error: the shard moves for partition %d conflict (same shard, same destination drive, or different quorums)", at)
			}
			joining[at]--
		case n.epochs[at] != l.epochs[at]:
			return reject("partition %d has two concurrent moves", at)
		case m.Joins():
			joining[at] = l.N() - l.Width(at) - 1
		case !m.Canceled():
			n.sources[slot] = m.From
		}
		n.epochs[at] = l.epochs[at] + 1
		n.table[slot] = m.To
		n.spreads[at] = uint8(spreads[i])
	}
	for at, left := range joining {
		if left > 0 {
			return reject("after these moves, partition %d would have too few drives for the new erasure profile", at)
		}
		n.stages[at] = uint8(len(l.earlier))
	}
	n.trimStages()
	n.trimSources()
	return n, nil
}

// trimSources frees the table of source drives if no position has one.
func (l *Layout) trimSources() {
	if !slices.ContainsFunc(l.sources, func(num uint16) bool { return num != 0 }) {
		l.sources = nil
	}
}

// MayMove returns an error of kind Invalid if a move does not fit the layout as it is.
func (l *Layout) MayMove(m Move) error {
	const op = "placement.Move"
	if err := l.checkMove(m); err != nil {
		return errs.As(op, errs.Invalid, err)
	}
	switch source := l.sourcesOf(m.Partition); {
	case m.To == 0:
		return errs.E(op, errs.Invalid, "a shard cannot move to drive 0: drive numbers start at 1")
	case source != nil && !m.Joins() && source[m.Position] != 0:
		return errs.E(op, errs.Invalid, fmt.Sprintf("shard %d of partition %d is still moving from drive %d", m.Position, m.Partition, source[m.Position]))
	case slices.Contains(source, m.To):
		// The drive still has the shards of its old position in this partition. The shards of the
		// new position would be stored under the same names.
		return errs.E(op, errs.Invalid, fmt.Sprintf("drive %d still stores a different shard of partition %d", m.To, m.Partition))
	}
	return nil
}

// IsReturn reports whether m reverses the unfinished move of its slot. The source drive may take
// only this slot, because it still has the slot's shards.
func (l *Layout) IsReturn(m Move) bool {
	if !l.holds(m) {
		return false
	}
	source := l.sourcesOf(m.Partition)
	_, inLayout := l.search(m.To)
	return source != nil && source[m.Position] == m.To && inLayout
}

// TakesBack reports whether m fits the layout, and is either canceled or a return. MayMove rejects
// both, because a new plan must contain neither.
func (l *Layout) TakesBack(m Move) bool { return m.Canceled() && l.holds(m) || l.IsReturn(m) }

// holds reports whether m's slot exists and belongs to m.From.
func (l *Layout) holds(m Move) bool {
	return m.Partition < l.Partitions() && m.Position >= 0 && slices.Index(l.members(m.Partition), m.From) == m.Position
}

// SwapSlot is like Swap for the slot of one move, but also sets the partition's spread.
func (l *Layout) SwapSlot(m Move, spread int) (*Layout, error) {
	if spread < 1 || spread > l.N() {
		return nil, errs.E("placement.SwapSlot", errs.Invalid, fmt.Sprintf("internal error: invalid limit of %d shards per node", spread))
	}
	n, err := l.Swap(m.From, m.To, []uint32{m.Partition})
	if err != nil {
		return nil, err
	}
	n.spreads = slices.Clone(l.spreads)
	n.spreads[m.Partition] = uint8(spread)
	return n, nil
}

// Moved returns the next layout, which records that the given moves have finished. All of their
// shards are now on the current members, so their source drives are cleared. A move is skipped if
// the layout does not have Move.From as the source drive of its position. If all moves are skipped,
// Moved returns l.
func (l *Layout) Moved(moves []Move) *Layout {
	var sources []uint16
	for _, m := range moves {
		if m.Partition >= l.Partitions() || m.Position < 0 || m.Position >= l.N() || l.sources == nil {
			continue
		}
		if i := int(m.Partition)*l.N() + m.Position; l.sources[i] == m.From && m.From != 0 {
			if sources == nil {
				sources = slices.Clone(l.sources)
			}
			sources[i] = 0
		}
	}
	if sources == nil {
		return l
	}
	n := l.next()
	n.sources = sources
	n.trimSources()
	n.trimPartial()
	return n
}

// MovesFrom returns the unfinished moves whose source is the given drive.
func (l *Layout) MovesFrom(drive uint16) (list []Move) {
	for i, num := range l.sources {
		if num == drive && num != 0 {
			list = append(list, Move{uint32(i / l.N()), i % l.N(), num, l.table[i]})
		}
	}
	return list
}

// Moving returns the unfinished moves: one for every partition member that is still receiving
// shards from a source drive.
func (l *Layout) Moving() (list []Move) {
	for i, num := range l.sources {
		if num != 0 {
			list = append(list, Move{uint32(i / l.N()), i % l.N(), num, l.table[i]})
		}
	}
	return list
}

// WithoutLost is like Without, but for a permanently lost drive. Such a drive may still be the
// source drive of unfinished moves. The layout keeps it as their source drive, to show that not all
// of their shards have moved.
func (l *Layout) WithoutLost(num uint16) (*Layout, error) {
	return l.without("placement.WithoutLost", num)
}

// Without returns the next layout, with a drive removed. The error is of kind NotFound if the drive
// is not in the layout, and Invalid if it is still a member or a source drive of any partition.
func (l *Layout) Without(num uint16) (*Layout, error) {
	const op = "placement.Without"
	if list := l.MovesFrom(num); len(list) > 0 {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d might still hold data: %d shard moves to other drives have not finished", num, len(list)))
	}
	return l.without(op, num)
}

func (l *Layout) without(op string, num uint16) (*Layout, error) {
	i, ok := l.search(num)
	if !ok {
		return nil, errs.E(op, errs.NotFound, fmt.Sprintf("drive %d is not in the layout", num))
	}
	if slices.Contains(l.table, num) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d is still a member of %d partitions", num, len(l.PartitionsOf(num))))
	}
	n := l.next()
	n.drives = slices.Delete(slices.Clone(l.drives), i, i+1)
	return n, nil
}

// next returns a shallow copy of l with the next layout number.
func (l *Layout) next() *Layout {
	n := *l
	n.number++
	return &n
}
