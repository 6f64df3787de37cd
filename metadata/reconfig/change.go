package reconfig

import (
	"slices"

	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// Broken disables rules of the membership protocol, for tests that verify that the checker detects
// the violation. The zero value enforces all rules.
type Broken struct {
	WedgeTooFew bool // the old epoch is stopped on only n−W+1 members, even if reads require more
	// NoLevel skips raising ballots when rows are copied into the next epoch. A drive that already
	// has a decided state then keeps it under a lower ballot than that of the newest row.
	NoLevel   bool
	OldQuorum bool // the rows of a widened partition are copied only to the old write quorum
	NewZ      bool // widening uses the new quorum's Z and counts joining drives
	// a drive that joins a widened partition counts toward the quorum without having the rows
	BareJoin bool
}

// Change is the state machine of a membership change for one partition. It takes events and returns
// decisions, without a clock or I/O.
//
// To wedge a drive is to make it stop serving the partition's current epoch. The image is the set
// of rows that the next epoch begins with. A seat is an index of a participating drive. The first n
// seats are the partition's positions. They are followed by one seat for the replacement drive or,
// if the partition is widened and no member leaves, by one seat for each joining drive.
//
// The driver (Mover.Swap or a simulator) probes the drives, wedges them, copies rows, installs the
// epoch and publishes it, in this order:
//
//	Here(seat)… Enough → Wedge(seat)… Wedged → Judge each register, transfer →
//	Begin(seat)… Ready → Publish
//
// The driver reports a failed drive with Lose. "Change of membership" in docs/internals/protocol.md
// explains why this is safe.
type Change struct {
	q placement.Quorum
	// number of members that must have the next epoch's rows: the larger W of the two epochs
	w      int
	old    int  // index (seat) of the drive being replaced; -1 when widening
	gone   bool // the replaced drive will never serve again and is not contacted
	broken Broken
	next   placement.Quorum // the next epoch's quorum, when widening

	// lost is nil unless the change is forced. It then lists the seats of the retired members.
	lost []int

	present []bool // by drive index: the drive responded before anything was changed
	// by drive index: the drive has stopped serving the old epoch and has not failed since
	held      []bool
	installed []bool
	begun     bool // the transition has already stopped the old epoch on a drive
	yields    bool // the change may be resumed, but not started
	full      bool // joining drives count only if they receive every row
}

func NewChange(q placement.Quorum, old int, gone bool, broken Broken) *Change {
	n := q.N + 1
	return &Change{q: q, w: q.W, old: old, gone: gone, broken: broken, present: make([]bool, n), held: make([]bool, n), installed: make([]bool, n)}
}

// NewWidening returns a Change in which no member leaves and joining drives widen the partition to
// next.N members.
func NewWidening(q, next placement.Quorum, broken Broken) *Change {
	s := NewChange(q, -1, false, broken)
	s.next = next
	if !broken.OldQuorum {
		s.w = max(q.W, next.W)
	}
	s.present, s.held, s.installed = make([]bool, next.N), make([]bool, next.N), make([]bool, next.N)
	return s
}

// force makes a replacement proceed without a quorum. lost lists the seats of the retired members,
// including the replaced one. All other members and the joining drive must then take part in every
// step. Chosen states can be lost; see docs/internals/restarting-partitions.md.
func (s *Change) force(lost []int) { s.lost, s.w = lost, s.q.N-len(lost)+1 }

// informed reports whether the listed members are enough to compute the image. Any n−W+1 members
// overlap every write quorum, so together they know every chosen state and every accepted ballot. A
// forced change needs all survivors instead.
func (s *Change) informed(list []bool) bool {
	if s.lost != nil {
		return count(list[:s.q.N]) == s.q.N-len(s.lost)
	}
	return count(list[:s.q.N]) >= s.q.N-s.q.W+1
}

// Position converts a seat, which is the index of a drive within this change, to the drive's index
// among the members of the next epoch.
func (s *Change) Position(seat int) int {
	if seat == s.q.N && s.old >= 0 {
		return s.old
	}
	return seat
}

// Newcomer returns the index (seat) of the first joining drive.
func (s *Change) Newcomer() int { return s.q.N }

// Joins reports whether the drive with the given index is joining the partition.
func (s *Change) Joins(seat int) bool { return seat >= s.q.N }

// Asks reports whether the drive with the given index is contacted during the change. All drives
// are contacted, except a replaced drive that is permanently lost, and the retired members in a
// forced change.
func (s *Change) Asks(seat int) bool {
	return (seat != s.old || !s.gone) && !slices.Contains(s.lost, seat)
}

// Target reports whether the drive with the given index is a member of the next epoch.
func (s *Change) Target(seat int) bool { return seat != s.old }

// Here records that the drive with the given index responded and can take part in the change.
func (s *Change) Here(seat int) { s.present[seat] = true }

// Began records that an earlier term of the transition has already stopped the old epoch on some
// drives.
func (s *Change) Began() { s.begun = true }

// Wedge records that the drive with the given index has stopped serving the old epoch. It must not
// be called once the driver has started to copy rows.
func (s *Change) Wedge(seat int) { s.held[seat] = true }

// Lose records that the drive with the given index failed. The drive may or may not have stored the
// rows sent so far.
func (s *Change) Lose(seat int) { s.held[seat] = false }

// Begin records that the next epoch is installed on the drive with the given index.
func (s *Change) Begin(seat int) { s.installed[seat] = true }

// Enough reports whether enough drives have responded to start. If not, the driver must change
// nothing. A new change requires all joining drives. A change that has already started must finish
// without them, provided that enough other drives can hold the rows of the next epoch.
func (s *Change) Enough() bool {
	return s.suffice(s.present) && (s.begun || !s.yields && !slices.Contains(s.present[s.Newcomer():], false))
}

// Wedged reports whether enough drives have stopped serving the old epoch for the change to
// continue. It also determines whether joining drives must receive every row.
func (s *Change) Wedged() bool {
	s.full = s.survivors(s.held) < s.w && !s.broken.BareJoin
	return s.suffice(s.held)
}

// survivors counts the drives that are flagged in the list and are members of both the old and the
// new epoch.
func (s *Change) survivors(list []bool) int {
	n := 0
	for seat, ok := range list[:s.q.N] {
		if ok && s.Target(seat) {
			n++
		}
	}
	return n
}

func (s *Change) suffice(list []bool) bool {
	q := s.q
	n := count(list[:q.N]) // old members that report their rows
	silent := n            // old members that will never respond in the old epoch again
	if s.gone {
		silent++
	}
	// Count the drives that can hold the image, which is the set of rows that the next epoch begins
	// with. If enough old members remain, they are sufficient. Joining drives are then not needed,
	// and an unreachable one is treated as an offline member. Otherwise the joining drives receive
	// every row and are counted together with the remaining members.
	image := s.survivors(list) + count(list[s.Newcomer():])
	if s.broken.NewZ && s.old < 0 {
		return n > 0 && count(list) >= s.next.Z
	}
	if s.lost != nil || s.broken.WedgeTooFew {
		return list[s.Newcomer()] && s.informed(list)
	}
	// A transition can have several coordinators in succession. Each one stops (wedges) a set of
	// drives and gives them a lower bound for ballots (the floor). Any two of these sets must
	// overlap, so that the later floor is above the earlier one. The common drive must be an old
	// member, because joining drives may have failed. A majority of the old members is therefore
	// required.
	members := q.N
	if s.gone {
		members--
	}
	return s.informed(list) && silent >= q.Z && image >= s.w && 2*n > members
}

// Counts reports whether the drive with the given index will have all rows of the next epoch once
// copying has finished.
func (s *Change) Counts(seat int) bool {
	return s.held[seat] && s.Target(seat) && (!s.Joins(seat) || s.full || s.broken.BareJoin)
}

// Begins reports whether the next epoch is to be installed on the drive with the given index.
func (s *Change) Begins(seat int) bool {
	return s.Counts(seat) || s.Joins(seat) && s.held[seat]
}

// Carried reports whether copying is complete, which requires two things:
//
//   - Enough drives have the rows that the next epoch begins with.
//   - Enough of the stopped (wedged) old members are still available that together they know all
//     chosen states. This is checked because the leaving drive may have failed before it reported
//     its rows.
func (s *Change) Carried() bool {
	return s.holders(s.held) >= s.w && s.informed(s.held)
}

// Ready reports whether the next epoch may be published.
func (s *Change) Ready() bool { return s.holders(s.installed) >= s.w }

// Spares reports whether the change can continue without some drives, so that the driver need not
// wait for them. The callback selects those drives by index. The argument wedged must be true if
// the wedge phase, which stops the old epoch on the drives, is complete.
func (s *Change) Spares(wedged bool, away func(seat int) bool) bool {
	from := s.present
	if wedged {
		from = s.held
	}
	list := make([]bool, len(from))
	for seat := range from {
		// Run the callback before reading from[seat], because a drive that has not responded yet
		// may respond at any moment.
		list[seat] = !away(seat) && from[seat]
	}
	if !wedged {
		// with fewer remaining members, every row would have to be copied
		return s.suffice(list) && s.survivors(list) >= s.w
	}
	return s.holders(list) >= s.w && s.informed(list)
}

func (s *Change) holders(list []bool) int {
	n := 0
	for seat, ok := range list {
		if ok && s.Counts(seat) {
			n++
		}
	}
	return n
}

// Judge decides how to copy one register into the next epoch. The argument rows holds the
// register's row on each drive. An entry is nil if the drive has no row or has not been stopped
// (wedged). The results are:
//
//   - top: the newest row.
//   - decided: whether that row is decided.
//   - from: the index of a drive that has that row and its version rows.
//   - need: the indexes of the drives that must receive the row.
func (s *Change) Judge(rows []*record.Row, floor record.Ballot) (top *record.Row, decided bool, from int, need []int) {
	if !s.informed(s.held) {
		// Too few members have been stopped (wedged), so the chosen state may not be among these
		// rows. Copy nothing. A copied row gets a new, high ballot (the floor), so a later attempt
		// at the change would prefer that row to the chosen state.
		return nil, false, 0, nil
	}
	for seat, r := range rows {
		if s.held[seat] && r != nil && (top == nil || top.Ballot.Less(r.Ballot)) {
			top, from = r, seat
		}
	}
	if top == nil {
		return nil, false, 0, nil
	}
	for seat, r := range rows {
		decided = decided || s.held[seat] && r != nil && r.Decided && r.State.ID == top.State.ID
	}
	for seat, r := range rows {
		if !s.held[seat] || !s.Target(seat) || s.Joins(seat) && !s.full && r == nil {
			continue
		}
		switch {
		case r == nil || r.State.ID != top.State.ID:
			// The drive does not have this state, and needs it for the next epoch.
			need = append(need, seat)
		case !decided && r.Ballot.Less(floor):
			// The drive has the state, but the state is not known to be chosen. Copy it again,
			// which raises its ballot to the next epoch's lower bound (the floor). An offline
			// member may hold another state under a higher ballot, and that state must not outrank
			// this one later.
			need = append(need, seat)
		case r.Ballot.Less(top.Ballot) && !s.broken.NoLevel:
			// The drive has the state, but under a ballot that is too low. The state was chosen, or
			// was confirmed against another write, under a higher ballot. An offline member may
			// have a row with a ballot between the two, and that row must not outrank this state.
			// Copy the state again to raise its ballot.
			need = append(need, seat)
		}
	}
	return top, decided, from, need
}

// Holds reports whether the drive with the given index has stopped serving the old epoch and has
// not failed since.
func (s *Change) Holds(seat int) bool { return s.held[seat] }

// Restart forgets which drives have been stopped (wedged). The driver can then repeat the wedge
// phase with a higher lower bound for ballots.
func (s *Change) Restart() { clear(s.held) }

// Image returns the number of drives that must hold all rows that the next epoch begins with.
func (s *Change) Image() int { return s.w }

func count(list []bool) int {
	n := 0
	for _, v := range list {
		if v {
			n++
		}
	}
	return n
}
