package cluster

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file has the rules for reading old logs.
//
// A drive stores a base state and the commands that followed it, and every start applies those
// commands again, as do salvage and repair. A command must then have the effect that it had when it
// was committed. Otherwise a bucket could get the ID, and so the objects, of another one. Each rule
// below therefore applies as long as the state's own cluster version is below the version that
// ended the rule, however long ago the store was upgraded.
//
// Never change or delete a rule. TestImagesReplayToRecordedStates checks the result.

// oldRule is a way in which earlier releases applied commands. Its value is the first cluster
// version at which it no longer applies.
type oldRule uint64

const (
	// The state has no documents, and its encoding has no document count.
	withoutDocuments oldRule = 1
	// Versioning can be suspended on a bucket with Object Lock.
	unguardedObjectLock oldRule = 2

	// Replication rules do not restrict the versioning state of their bucket.
	unguardedReplication oldRule = 3
	// The documents can take at most MaxDocumentsBytes.
	lowerCapacity oldRule = 3
	// Replication and import documents start no bucket epoch.
	noTransferEpochs oldRule = 3

	// A warehouse accepts any configuration, and its document starts no bucket epoch.
	noWarehouses oldRule = 4
	// No partition may lose its quorum, and no replacement may be abandoned. There are no commands
	// to accept a loss or to replan.
	noLostPartitions oldRule = 4

	// The settings that decide what a write stores start no bucket epoch.
	noSettingEpochs oldRule = 5

	// A started move cannot return to its source drive, and a plan drops the moves that a
	// replacement affects.
	noReturningMoves oldRule = 6

	// An update of an inline configuration ignores the expected revision.
	unconditionalSettings oldRule = 7
	// A rebuild cannot be redirected or handed over to another drive.
	noRedirectedRebuilds oldRule = 7

	// A move off the new drive of an unfinished replacement is an ordinary move.
	noDrainedReplacements oldRule = 8
	// opReplan ignores the expected term.
	unconditionalReplans oldRule = 8
	// A retirement ignores the revision of its safety check.
	uncheckedRetirements oldRule = 8
	// A standalone store cannot add drives.
	noStandaloneLayouts oldRule = 8
)

// follows reports whether a command that is applied to s follows an old rule.
func (s *State) follows(rule oldRule) bool { return s.Version < uint64(rule) }

// checkCommandExisted rejects a command that was introduced after the cluster version of s.
func (s *State) checkCommandExisted(op opCode) error {
	var isTooNew bool
	switch op {
	case opPutDocument:
		isTooNew = s.follows(withoutDocuments)
	case opAcceptLoss, opReplan:
		isTooNew = s.follows(noLostPartitions)
	case opRedirectRebuilds:
		isTooNew = s.follows(noRedirectedRebuilds)
	}

	if isTooNew {
		return errNotFinalized("cluster.apply")
	}
	return nil
}

// startedNoEpoch reports whether a change of the named bucket document started no epoch at the
// cluster version of s, although it does today.
func (s *State) startedNoEpoch(name string) bool {
	switch name {
	case bucket.ReplicationDocument, bucket.ImportDocument:
		return s.follows(noTransferEpochs)
	case bucket.IcebergDocument:
		return s.follows(noWarehouses)
	case bucket.LockDocument, bucket.EncryptionDocument, bucket.UndoWindowDocument:
		return s.follows(noSettingEpochs)
	}
	return false
}

// checkNoPartitionIsLost rejects a forced removal under noLostPartitions that would leave a
// partition with too few members.
func (s *State) checkNoPartitionIsLost(drives []uint16) error {
	losses := s.LossesOf(drives)
	switch {
	case len(losses.Stuck) > 0:
		return errForceRemove(errs.Precondition,
			"%d partitions would have too few drives left to rebuild their metadata", len(losses.Stuck))
	case len(losses.Begun) > 0:
		return errForceRemove(errs.Precondition, "%d partitions are switching to new drives, "+
			"and the switch needs the drives that you want to remove", len(losses.Begun))
	}
	return nil
}

// checkMoveCanFinish rejects a move under noLostPartitions that takes over the slot of a lost member
// if too few members are left to finish it.
func (s *State) checkMoveCanFinish(op string, move placement.Move, isLost func(uint16) bool) error {
	group := s.layout.Group(move.Partition)
	nextQuorum := s.layout.Next([]placement.Move{move}).Quorum
	const replacesLostMember = true
	if !reconfig.Ends(group.Quorum, nextQuorum, Survivors(group, isLost), replacesLostMember) {
		return errs.E(op, errs.Precondition, fmt.Sprintf("partition %d is switching to new drives, "+
			"and the switch needs the drives that you want to remove", move.Partition))
	}
	return nil
}

// dropMovesOfReplacedDrive is inheritMoves under noReturningMoves. It drops the unstarted moves that
// involve the old drive, and redirects the started moves to it to the replacement drive.
func (s *State) dropMovesOfReplacedDrive(old, replacement uint16) {
	plan := *s.moves.plan
	plan.Moves = slices.Clone(plan.Moves)
	plan.dropMoves(func(move placement.PlannedMove) bool {
		return (move.From == old || move.To == old) && s.isDroppable(move)
	})
	s.dropIncompleteJoins(&plan)
	s.layout = s.layoutWithoutUnusedProfile(&plan)
	for i := range plan.Moves {
		if move := &plan.Moves[i]; move.To == old && move.State != placement.MovePublished {
			move.To = replacement
		}
	}
	plan.Leaving = slices.DeleteFunc(slices.Clone(plan.Leaving), func(num uint16) bool { return num == old })
	plan.Term++ // A new term forces the worker that carries out the plan to reload it.
	s.moves = s.moves.withPlan(&plan)
}

// rerouteWithoutReturns is reroute under noReturningMoves. It also sets the layout of next.
func (s *State) rerouteWithoutReturns(next *State, plan *MovePlan, drives []uint16,
	successors []placement.Move) (err error) {
	isRemoved := s.removedBy(drives)
	if plan.Moves, err = s.redirectMoves(plan, isRemoved, successors); err != nil {
		return err
	}
	if plan.Moves, err = s.withSuccessions(plan, isRemoved, successors); err != nil {
		return err
	}
	s.dropIncompleteJoins(plan)
	next.layout = s.layoutWithoutUnusedProfile(plan)
	return nil
}

// withSuccessions returns an updated list of the open plan's moves. Each move to a force-removed
// drive is either dropped or given a new destination from successors.
func (s *State) withSuccessions(plan *MovePlan, isRemoved func(uint16) bool,
	successors []placement.Move) ([]placement.PlannedMove, error) {
	destinations := destinationsBySlot(successors)
	taken := make(map[partitionDrive]bool) // destinations already assigned to each partition
	for _, move := range plan.Moves {
		if !isRemoved(move.To) {
			taken[partitionDrive{move.Partition, move.To}] = true
		}
	}

	var list, successions []placement.PlannedMove
	for _, move := range plan.Moves {
		if !isRemoved(move.To) {
			list = append(list, move)
			continue
		}
		if s.isDroppable(move) {
			plan.Total--
			continue
		}
		if move.State == placement.MovePublished && move.Joins() {
			// The drive joined the partition as an additional member, so no shards were moving to
			// it. Count the move as done, and treat the drive like any other lost member of the
			// partition.
			plan.Done++
			continue
		}

		destination := destinations[slotOf(move.Move)]
		_, inLayout := s.layout.Drive(destination)
		isLost := isRemoved(destination) || s.Retired(destination)
		isOccupied := s.isJoining(destination) || taken[partitionDrive{move.Partition, destination}]
		switch {
		case !inLayout || isLost || isOccupied || slices.Contains(plan.Leaving, destination):
			return nil, errs.E("cluster.succeed", errs.Stale,
				fmt.Sprintf("cannot change the destination of shard %d of partition %d from drive %d to drive %d",
					move.Position, move.Partition, move.To, destination))
		case move.State != placement.MovePublished:
			move.To = destination
			if err := s.checkMove(move.Move); err != nil {
				return nil, errs.As("cluster.succeed", errs.Stale, err)
			}
			list = append(list, move)
		default:
			succession := onwardMove(move.Move, destination)
			if _, err := s.layout.Swap(succession.From, succession.To, []uint32{succession.Partition}); err != nil {
				return nil, errs.As("cluster.succeed", errs.Stale, err)
			}
			// Put the move to the successor first. The partition's other moves wait until the
			// shards of this slot have arrived.
			successions = append(successions, placement.PlannedMove{Move: succession})
			list = append(list, move)
			plan.Total++
		}
		taken[partitionDrive{move.Partition, destination}] = true
	}
	return append(successions, list...), nil
}

// successionSpread returns the spread that a succession stores. A spread is the maximum number of a
// partition's members on one node. The argument is the spread of the new members. Under
// noReturningMoves, the partition keeps its previous spread.
func (s *State) successionSpread(move placement.Move, spread int) int {
	if s.follows(noReturningMoves) {
		return s.layout.Group(move.Partition).Spread
	}
	return spread
}
