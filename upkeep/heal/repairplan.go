package heal

import (
	"maps"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// This file has the decisions of a register's repair, without I/O. register.go collects the facts
// and carries out the plan.

// repairOutcome is the result of an attempt to repair a register, from worst to best.
type repairOutcome uint8

const (
	// repairFailed means that an error occurred, or that damage remains.
	repairFailed repairOutcome = iota
	// changedConcurrently means that no damage remains, but concurrent writes kept the repair from
	// updating the members' rows.
	changedConcurrently
	// repairBlocked means that the register is repaired as far as possible while drives are offline.
	repairBlocked
	// Verified means that the register is verified on every drive, and that released data is waiting
	// for its grace period to pass.
	Verified
	// verifiedWhileChanging means that all data that existed throughout the repair is verified on
	// every drive, but that unsettled marks remain, because the register is still being written.
	verifiedWhileChanging
	// fullyRepaired means that the register is verified on every drive, and nothing is left to do.
	fullyRepaired
)

// shardReport is the result of repairing the shards of all chunks of a register.
type shardReport struct {
	shardProblems
	// spansPartitions is true if some data has several chunks. Chunks after the first may be on
	// drives outside the register's partition.
	spansPartitions bool
	examined        map[erasure.DataID]bool // the data that the report covers
	verifiedEarlier map[erasure.DataID]bool // the data whose shards need not be read
	lost            lostChunks              // Their shards do not count as damaged.
	hasWriteOff     bool                    // A version has a write-off, which may be void.
}

// newShardReport returns an empty report. If earlier is from the same layout, the report reuses its
// results. In a later layout, another drive may have the slot of an offline one. earlier may be nil.
func newShardReport(earlier *verification, layout *placement.Layout) shardReport {
	report := shardReport{examined: map[erasure.DataID]bool{}, lost: lostChunks{}}
	if earlier == nil || earlier.layoutNumber != layout.Number() || len(earlier.intactData) == 0 {
		return report
	}

	report.offline = slices.Clone(earlier.offline)
	report.verifiedEarlier = make(map[erasure.DataID]bool, len(earlier.intactData))
	for _, id := range earlier.intactData {
		report.verifiedEarlier[id] = true
	}
	return report
}

// dataAwaitingDrives returns the data that the report covers, if the given offline drives are its
// only problem. They can include a member that is missing the row, but needs no shard.
func (r *shardReport) dataAwaitingDrives(offline []uint16) []erasure.DataID {
	if len(offline) == 0 || r.damaged > 0 || len(r.lost) > 0 || r.hasWriteOff {
		return nil
	}
	return slices.Collect(maps.Keys(r.examined))
}

// repairFacts describes a register after its shards were repaired and before its rows are updated.
type repairFacts struct {
	members          []uint16 // the drives of the register's partition
	online           []int    // indexes of the members that are online after the shard repair
	shards           shardReport
	listedPositions  []uint8 // indexes of the members that the repair rows list
	hasRepairRow     bool
	hasUnsettledMark bool
}

// repairPlan specifies the remaining steps of a repair. Its invariant is that a shard that may be
// missing always has an entry on a work list: a repair row or an unsettled mark.
type repairPlan struct {
	verifiedPositions []uint8  // indexes of the online members whose shards were all checked
	offline           []uint16 // drives that may be missing a row or a shard; may contain duplicates

	// queueRepair adds a repair row for all members before the rows are updated. The repair row
	// takes over from the unsettled mark, which the update removes.
	queueRepair bool
	// keepUnsettledMarks preserves the marks that other drives may have. Such a mark may be the
	// only record that an unchecked member is missing something.
	keepUnsettledMarks bool
	// damageRemains ends the repair after the row update, and leaves the repair rows unchanged.
	damageRemains bool
	// unlistVerifiedBeforeGC removes the verified members from repair rows that must stay until
	// released data is deleted. The members then do not count as incomplete if another drive fails
	// in the meantime. This must precede the deletion, which changes the verified state.
	unlistVerifiedBeforeGC bool
	// keepAllMembersListed prevents removing any member from the repair rows. The rows can list
	// only members of the register's own partition, so they cannot identify the drive that is
	// missing a shard in another partition.
	keepAllMembersListed bool
}

// planRepair decides how to continue a repair after the shards.
func planRepair(facts repairFacts) repairPlan {
	shards := facts.shards
	plan := repairPlan{offline: slices.Clone(shards.offline), damageRemains: shards.damaged > 0}
	uncheckedAndUnlisted := false // A member was not checked, and no repair row lists it.
	for pos, driveNum := range facts.members {
		// A drive that was offline during the shard repair may be online again.
		unchecked := slices.Contains(shards.offline, driveNum)
		if unchecked && !slices.Contains(facts.listedPositions, uint8(pos)) {
			uncheckedAndUnlisted = true
		}
		switch {
		case !slices.Contains(facts.online, pos):
			plan.offline = append(plan.offline, driveNum)
		case !unchecked:
			plan.verifiedPositions = append(plan.verifiedPositions, uint8(pos))
		}
	}
	shardsIncomplete := len(shards.offline) > 0 || plan.damageRemains
	// A row that lists only offline members waits for them, and not for the drive of a later chunk.
	missesOtherDrive := slices.ContainsFunc(shards.offline, func(driveNum uint16) bool {
		return !slices.Contains(facts.members, driveNum)
	})
	mustListAllMembers := missesOtherDrive && len(facts.listedPositions) < len(facts.members)
	plan.queueRepair = shardsIncomplete && !facts.hasRepairRow || uncheckedAndUnlisted && facts.hasUnsettledMark || mustListAllMembers
	plan.keepUnsettledMarks = uncheckedAndUnlisted && !facts.hasUnsettledMark
	plan.unlistVerifiedBeforeGC = len(plan.offline) == 0 && len(facts.listedPositions) > 1
	plan.keepAllMembersListed = shards.spansPartitions && len(shards.offline) > 0
	return plan
}

// workListUpdate is the change to the work lists with which a repair ends.
type workListUpdate uint8

const (
	keepEntries           workListUpdate = iota // change nothing
	removeVerifiedMembers                       // keep unsettled marks and the other listed members
	removeEntries                               // remove the repair rows and the unsettled marks
)

// decideOutcome decides how a repair ends if no damage remains.
// The arguments are the result of deleting the register's released data.
func (p repairPlan) decideOutcome(deadDataDeleted, deletionFailed bool) (repairOutcome, workListUpdate) {
	switch {
	case p.keepAllMembersListed:
		return repairBlocked, keepEntries
	case len(p.offline) > 0 || deletionFailed:
		// If the verified members stayed listed, every drive that ever missed a write would appear
		// incomplete until the last offline drive returns.
		return repairBlocked, removeVerifiedMembers
	case !deadDataDeleted:
		return Verified, keepEntries
	}
	return fullyRepaired, removeEntries
}
