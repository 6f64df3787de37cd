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
// of rows that the next epoch begins with. Each participating drive has an index. The first n
// indexes are the partition's positions. They are followed by one index for the replacement drive
// or, if the partition is widened and no member leaves, by one index for each joining drive.
//
// The driver (Mover.Swap or a simulator) probes the drives, wedges them, copies rows, installs the
// epoch and publishes it, in this order:
//
//	MarkReachable(index)… CanStart → Wedge(index)… Wedged →
//	CompareRows for each register, transfer → MarkInstalled(index)… Ready → Publish
//
// The driver reports a failed drive with MarkFailed.
// "Change of membership" in docs/internals/protocol.md
// explains why this is safe.
type Change struct {
	quorum placement.Quorum
	// number of members that must have the next epoch's rows: the larger W of the two epochs
	requiredCopies int
	oldIndex       int  // index of the drive being replaced; -1 when widening
	oldDriveLost   bool // the replaced drive will never serve again and is not contacted
	disabledRules  Broken
	nextQuorum     placement.Quorum // the next epoch's quorum, when widening

	// retiredIndexes is nil unless the change is forced. It then lists the indexes of the retired
	// members.
	retiredIndexes []int

	reachable []bool // by drive index: the drive responded before anything was changed
	// by drive index: the drive has stopped serving the old epoch and has not failed since
	wedged          []bool
	epochInstalled  []bool
	oldEpochStopped bool // the transition has already stopped the old epoch on a drive
	resumeOnly      bool // the change may be resumed, but not started
	copyAllRows     bool // joining drives count only if they receive every row
}

func NewChange(quorum placement.Quorum, oldIndex int, oldDriveLost bool, disabledRules Broken) *Change {
	participants := quorum.N + 1
	return &Change{quorum: quorum, requiredCopies: quorum.W, oldIndex: oldIndex, oldDriveLost: oldDriveLost, disabledRules: disabledRules,
		reachable: make([]bool, participants), wedged: make([]bool, participants), epochInstalled: make([]bool, participants)}
}

// NewWidening returns a Change in which no member leaves and joining drives widen the partition to
// next.N members.
func NewWidening(quorum, next placement.Quorum, disabledRules Broken) *Change {
	c := NewChange(quorum, -1, false, disabledRules)
	c.nextQuorum = next
	if !disabledRules.OldQuorum {
		c.requiredCopies = max(quorum.W, next.W)
	}
	c.reachable, c.wedged, c.epochInstalled = make([]bool, next.N), make([]bool, next.N), make([]bool, next.N)
	return c
}

// forceWithoutQuorum makes a replacement proceed without a quorum. The argument lists the indexes
// of the retired members, including the replaced one. All other members and the joining drive must
// then take part in every step. Chosen states can be lost; see
// docs/internals/restarting-partitions.md.
func (c *Change) forceWithoutQuorum(retiredIndexes []int) {
	c.retiredIndexes, c.requiredCopies = retiredIndexes, c.quorum.N-len(retiredIndexes)+1
}

// coversWriteQuorums reports whether the listed members are enough to compute the image. Any n−W+1
// members overlap every write quorum, so together they know every chosen state and every accepted
// ballot. A forced change needs all survivors instead.
func (c *Change) coversWriteQuorums(includedDrives []bool) bool {
	if c.retiredIndexes != nil {
		return countTrue(includedDrives[:c.quorum.N]) == c.quorum.N-len(c.retiredIndexes)
	}
	return countTrue(includedDrives[:c.quorum.N]) >= c.quorum.N-c.quorum.W+1
}

// Position converts the index of a drive within this change to the drive's index
// among the members of the next epoch.
func (c *Change) Position(index int) int {
	if index == c.quorum.N && c.oldIndex >= 0 {
		return c.oldIndex
	}
	return index
}

// FirstJoining returns the index of the first joining drive.
func (c *Change) FirstJoining() int { return c.quorum.N }

// Joins reports whether the drive with the given index is joining the partition.
func (c *Change) Joins(index int) bool { return index >= c.quorum.N }

// IsContacted reports whether the drive with the given index is contacted during the change. All
// drives are contacted, except a replaced drive that is permanently lost, and the retired members
// in a forced change.
func (c *Change) IsContacted(index int) bool {
	return (index != c.oldIndex || !c.oldDriveLost) && !slices.Contains(c.retiredIndexes, index)
}

// Target reports whether the drive with the given index is a member of the next epoch.
func (c *Change) Target(index int) bool { return index != c.oldIndex }

// MarkReachable records that the drive with the given index responded and can take part in the
// change.
func (c *Change) MarkReachable(index int) { c.reachable[index] = true }

// MarkStarted records that an earlier term of the transition has already stopped the old epoch on
// some drives.
func (c *Change) MarkStarted() { c.oldEpochStopped = true }

// Wedge records that the drive with the given index has stopped serving the old epoch. It must not
// be called once the driver has started to copy rows.
func (c *Change) Wedge(index int) { c.wedged[index] = true }

// MarkFailed records that the drive with the given index failed. The drive may or may not have
// stored the rows sent so far.
func (c *Change) MarkFailed(index int) { c.wedged[index] = false }

// MarkInstalled records that the next epoch is installed on the drive with the given index.
func (c *Change) MarkInstalled(index int) { c.epochInstalled[index] = true }

// CanStart reports whether enough drives have responded to start. If not, the driver must change
// nothing. A new change requires all joining drives. A change that has already started must finish
// without them, provided that enough other drives can hold the rows of the next epoch.
func (c *Change) CanStart() bool {
	return c.hasEnoughDrives(c.reachable) && (c.oldEpochStopped || !c.resumeOnly && !slices.Contains(c.reachable[c.FirstJoining():], false))
}

// Wedged reports whether enough drives have stopped serving the old epoch for the change to
// continue. It also determines whether joining drives must receive every row.
func (c *Change) Wedged() bool {
	c.copyAllRows = c.countRemainingMembers(c.wedged) < c.requiredCopies && !c.disabledRules.BareJoin
	return c.hasEnoughDrives(c.wedged)
}

// countRemainingMembers counts the drives that are flagged in the list and are members of both the
// old and the new epoch.
func (c *Change) countRemainingMembers(includedDrives []bool) int {
	count := 0
	for index, selected := range includedDrives[:c.quorum.N] {
		if selected && c.Target(index) {
			count++
		}
	}
	return count
}

func (c *Change) hasEnoughDrives(includedDrives []bool) bool {
	quorum := c.quorum
	reportingMembers := countTrue(includedDrives[:quorum.N]) // old members that report their rows
	stoppedMembers := reportingMembers                       // old members that will never respond in the old epoch again
	if c.oldDriveLost {
		stoppedMembers++
	}
	// Count the drives that can hold the image, which is the set of rows that the next epoch begins
	// with. If enough old members remain, they are sufficient. Joining drives are then not needed,
	// and an unreachable one is treated as an offline member. Otherwise the joining drives receive
	// every row and are counted together with the remaining members.
	fullCopyHolders := c.countRemainingMembers(includedDrives) + countTrue(includedDrives[c.FirstJoining():])
	if c.disabledRules.NewZ && c.oldIndex < 0 {
		return reportingMembers > 0 && countTrue(includedDrives) >= c.nextQuorum.Z
	}
	if c.retiredIndexes != nil || c.disabledRules.WedgeTooFew {
		return includedDrives[c.FirstJoining()] && c.coversWriteQuorums(includedDrives)
	}
	// A transition can have several coordinators in succession. Each one stops (wedges) a set of
	// drives and gives them a lower bound for ballots (the floor). Any two of these sets must
	// overlap, so that the later floor is above the earlier one. The common drive must be an old
	// member, because joining drives may have failed. A majority of the old members is therefore
	// required.
	memberCount := quorum.N
	if c.oldDriveLost {
		memberCount--
	}
	return c.coversWriteQuorums(includedDrives) && stoppedMembers >= quorum.Z && fullCopyHolders >= c.requiredCopies &&
		2*reportingMembers > memberCount
}

// WillHaveAllRows reports whether the drive with the given index will have all rows of the next
// epoch once copying has finished.
func (c *Change) WillHaveAllRows(index int) bool {
	return c.wedged[index] && c.Target(index) && (!c.Joins(index) || c.copyAllRows || c.disabledRules.BareJoin)
}

// NeedsInstall reports whether the next epoch is to be installed on the drive with the given index.
func (c *Change) NeedsInstall(index int) bool {
	return c.WillHaveAllRows(index) || c.Joins(index) && c.wedged[index]
}

// HasEnoughCopies reports whether copying is complete, which requires two things:
//
//   - Enough drives have the rows that the next epoch begins with.
//   - Enough of the stopped (wedged) old members are still available that together they know all
//     chosen states. This is checked because the leaving drive may have failed before it reported
//     its rows.
func (c *Change) HasEnoughCopies() bool {
	return c.countFullCopies(c.wedged) >= c.requiredCopies && c.coversWriteQuorums(c.wedged)
}

// Ready reports whether the next epoch may be published.
func (c *Change) Ready() bool { return c.countFullCopies(c.epochInstalled) >= c.requiredCopies }

// CanProceedWithout reports whether the change can continue without some drives, so that the driver
// need not wait for them. The callback selects those drives by index. The argument wedgeDone must
// be true if the wedge phase, which stops the old epoch on the drives, is complete.
func (c *Change) CanProceedWithout(wedgeDone bool, isExcluded func(index int) bool) bool {
	respondingDrives := c.reachable
	if wedgeDone {
		respondingDrives = c.wedged
	}
	usable := make([]bool, len(respondingDrives))
	for index := range respondingDrives {
		// Run the callback before reading candidates[index], because a drive that has not responded
		// yet may respond at any moment.
		usable[index] = !isExcluded(index) && respondingDrives[index]
	}
	if !wedgeDone {
		// with fewer remaining members, every row would have to be copied
		return c.hasEnoughDrives(usable) && c.countRemainingMembers(usable) >= c.requiredCopies
	}
	return c.countFullCopies(usable) >= c.requiredCopies && c.coversWriteQuorums(usable)
}

func (c *Change) countFullCopies(includedDrives []bool) int {
	count := 0
	for index, selected := range includedDrives {
		if selected && c.WillHaveAllRows(index) {
			count++
		}
	}
	return count
}

// CompareRows decides how to copy one register into the next epoch. The argument rows holds the
// register's row on each drive. An entry is nil if the drive has no row or has not been stopped
// (wedged). The results are:
//
//   - newest: the newest row.
//   - decided: whether that row is decided.
//   - source: the index of a drive that has that row and its version rows.
//   - targets: the indexes of the drives that must receive the row.
func (c *Change) CompareRows(rows []*record.Row, floor record.Ballot) (newest *record.Row, decided bool, source int, targets []int) {
	if !c.coversWriteQuorums(c.wedged) {
		// Too few members have been stopped (wedged), so the chosen state may not be among these
		// rows. Copy nothing. A copied row gets a new, high ballot (the floor), so a later attempt
		// at the change would prefer that row to the chosen state.
		return nil, false, 0, nil
	}
	for index, row := range rows {
		if c.wedged[index] && row != nil && (newest == nil || newest.Ballot.Less(row.Ballot)) {
			newest, source = row, index
		}
	}
	if newest == nil {
		return nil, false, 0, nil
	}
	for index, row := range rows {
		decided = decided || c.wedged[index] && row != nil && row.Decided && row.State.ID == newest.State.ID
	}
	for index, row := range rows {
		if !c.wedged[index] || !c.Target(index) || c.Joins(index) && !c.copyAllRows && row == nil {
			continue
		}
		switch {
		case row == nil || row.State.ID != newest.State.ID:
			// The drive does not have this state, and needs it for the next epoch.
			targets = append(targets, index)
		case !decided && row.Ballot.Less(floor):
			// The drive has the state, but the state is not known to be chosen. Copy it again,
			// which raises its ballot to the next epoch's lower bound (the floor). An offline
			// member may hold another state under a higher ballot, and that state must not outrank
			// this one later.
			targets = append(targets, index)
		case row.Ballot.Less(newest.Ballot) && !c.disabledRules.NoLevel:
			// The drive has the state, but under a ballot that is too low. The state was chosen, or
			// was confirmed against another write, under a higher ballot. An offline member may
			// have a row with a ballot between the two, and that row must not outrank this state.
			// Copy the state again to raise its ballot.
			targets = append(targets, index)
		}
	}
	return newest, decided, source, targets
}

// IsWedged reports whether the drive with the given index has stopped serving the old epoch and has
// not failed since.
func (c *Change) IsWedged(index int) bool { return c.wedged[index] }

// Restart forgets which drives have been stopped (wedged). The driver can then repeat the wedge
// phase with a higher lower bound for ballots.
func (c *Change) Restart() { clear(c.wedged) }

// RequiredCopies returns the number of drives that must hold all rows that the next epoch begins
// with.
func (c *Change) RequiredCopies() int { return c.requiredCopies }

func countTrue(flags []bool) int {
	count := 0
	for _, flag := range flags {
		if flag {
			count++
		}
	}
	return count
}
