package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/placement"
)

// This file implements the forced removal of dead drives that have no replacement on the same node.
//
// The drives are retired while they are still members of partitions. From then on they receive no
// requests, and they are rejected if they return. A layout plan can then move their slots to other
// drives and rebuild their shards. (A slot is one position in a partition's list of member drives.)
// The drives leave the layout when the plan finishes, like any drained drive.

// ForceRemoved returns the force-removed drives that are still in the layout and are not being
// replaced, in ascending order.
func (s *State) ForceRemoved() (list []uint16) {
	if s.layout == nil {
		return nil
	}
	for _, num := range s.retired {
		if _, ok := s.layout.Drive(num); ok && !s.isBeingReplaced(num) {
			list = append(list, num)
		}
	}
	return list
}

// isBeingReplaced reports whether drive num is being replaced.
func (s *State) isBeingReplaced(num uint16) bool {
	return slices.ContainsFunc(s.replacements, func(r Replacement) bool { return r.Old == num })
}

// Losses lists the partitions whose members could not be changed if certain drives were
// force-removed. Drives that are already retired also count as lost. Package safety assesses the
// risk to objects.
type Losses struct {
	// Stuck lists the partitions that have too few members left to determine which writes were
	// committed, so their lost members cannot be replaced.
	Stuck []uint32
	// Begun lists the partitions with a membership change in progress that could never finish. Even
	// redirecting the change to replace a lost member (see State.redirectChange) would not let it
	// finish.
	Begun []uint32
}

// LossesOf computes the effect of force-removing drives.
func (s *State) LossesOf(drives []uint16) (losses Losses) {
	isLost := func(num uint16) bool { return num != 0 && (s.Retired(num) || slices.Contains(drives, num)) }
	layout := s.layout
	started := s.startedMoves()
	for partition := range layout.Partitions() {
		group := layout.Group(partition)
		survival := reconfig.SurvivalOf(group.Quorum, Survivors(group, isLost))
		if !survival.Replaceable {
			losses.Stuck = append(losses.Stuck, partition)
		}
		if moves := started[partition]; moves != nil && survival.Replaceable {
			if _, canFinish := s.redirectChange(moves, isLost); !canFinish {
				losses.Begun = append(losses.Begun, partition)
			}
		}
	}
	return losses
}

// ForceRemove force-removes drives that have no replacement. They are retired permanently, and are
// rejected if they return. successors must be the result of State.Successors. ForceRemove is
// idempotent.
//
// The error is of kind Precondition if too few drives or members would remain, Stale if the
// successors are no longer valid, and NotFound if a drive is not in the layout. See also
// WithSafetyCheck.
func (c *Control) ForceRemove(ctx context.Context, drives []uint16, successors []placement.Move) error {
	_, err := c.submit(ctx, &command{
		op:    opForceRemove,
		epoch: expectedRetirementRevision(ctx),
		time:  time.Now().UnixNano(),
		move:  moveCommand{leaving: drives, moves: successors},
	})
	return err
}

// forceRemove applies opForceRemove. It retires drives that have no replacement, and adjusts the
// open plan:
//
//   - Moves to these drives that have not started are dropped.
//   - Started moves that cannot finish without these drives are redirected (see redirectChange).
//   - Started moves to these drives get the new destinations (successors) listed in the command.
//   - If shards were already moving to one of these drives, its successor first takes over its
//     slot.
//
// A successor can be the move's own source drive; see layout_takeback.go.
func (s *State) forceRemove(next *State, cmd *command) (any, error) {
	drives, err := s.drivesToRetire(cmd.move.leaving)
	if err != nil {
		return nil, err
	}
	if len(drives) == 0 {
		return nil, nil // This is a retry after a lost response.
	}
	if err := s.checkRetirementRevision(cmd); err != nil {
		return nil, err
	}
	if err := s.checkForceRemoval(drives); err != nil {
		return nil, err
	}

	isRemoved := s.removedBy(drives)
	interrupted := s.interruptedReplacements(drives)
	abandonsReplacements := s.Abandons(drives)
	if abandonsReplacements && s.follows(noLostPartitions) {
		return nil, errForceRemove(errs.Precondition, "the drives are new drives in replacements that cannot become a plan")
	}
	if len(interrupted) > 0 && !abandonsReplacements {
		plan, err := s.planFromReplacement(interrupted[0], isRemoved, cmd)
		if err != nil {
			return nil, errs.Wrap(forceRemoveOp, err)
		}
		next.moves = s.moves.withPlan(plan)
	}
	if s.moves.plan != nil {
		if err := s.adjustPlanToRemoval(next, drives, cmd.move.moves); err != nil {
			return nil, errs.Wrap(forceRemoveOp, err)
		}
	}
	if abandonsReplacements {
		for _, r := range interrupted {
			next.moves.abandoned = append(slices.Clip(next.moves.abandoned), r.ID)
		}
	}

	// Cancel replacements whose destination is removed. Their source drives stay retired.
	next.replacements = slices.DeleteFunc(slices.Clone(s.replacements), func(r Replacement) bool {
		return isRemoved(r.New)
	})
	if losses := s.LossesOf(drives); len(losses.Stuck)+len(losses.Begun) > 0 {
		next.resetHistories()
	}
	for _, num := range drives {
		next.retire(num) // the commit point: the drives are never used again
	}
	return nil, nil
}

const forceRemoveOp = "cluster.GiveUp"

// errForceRemove returns the error for a forced removal that is not possible.
func errForceRemove(kind errs.Kind, format string, args ...any) error {
	return errs.E(forceRemoveOp, kind, fmt.Sprintf(format, args...))
}

// drivesToRetire validates the drives of a forced removal, and returns those that are not retired
// yet. A drive that is being replaced can be removed only together with its replacement.
func (s *State) drivesToRetire(requested []uint16) (drives []uint16, err error) {
	for _, num := range requested {
		if s.Retired(num) {
			losesReplacement := func(r Replacement) bool { return r.Old == num && slices.Contains(requested, r.New) }
			if s.isBeingReplaced(num) && !slices.ContainsFunc(s.replacements, losesReplacement) {
				return nil, errForceRemove(errs.Invalid, "drive %d is being replaced", num)
			}
			continue
		}
		if _, ok := s.layout.Drive(num); !ok {
			return nil, errForceRemove(errs.NotFound, "drive %d is not in the layout", num)
		}
		drives = append(drives, num)
	}
	return drives, nil
}

// checkForceRemoval checks that enough drives and partition members remain without the given
// drives.
func (s *State) checkForceRemoval(drives []uint16) error {
	remaining := len(s.unretiredDrives()) - len(drives)
	if remaining < s.layout.N() {
		return errForceRemove(errs.Precondition, "erasure profile %s requires %d drives, but only %d would remain",
			s.layout.Profile(), s.layout.N(), remaining)
	}
	if s.follows(noLostPartitions) {
		return s.checkNoPartitionIsLost(drives)
	}
	return nil // A partition with too few members waits until the loss is accepted.
}

// adjustPlanToRemoval changes the open plan in next, so that it no longer needs the given drives.
func (s *State) adjustPlanToRemoval(next *State, drives []uint16, successors []placement.Move) (err error) {
	plan := *s.moves.plan
	if s.follows(noReturningMoves) {
		err = s.rerouteWithoutReturns(next, &plan, drives, successors)
	} else {
		// If the plan widens partitions, the layout keeps the new erasure profile, because enough
		// drives remain for it.
		err = s.reroute(&plan, drives, successors)
	}
	if err != nil {
		return err
	}
	s.cancelIncompleteDrains(&plan)

	// Start a new term. This forces the mover (the worker that executes the plan) to reload the
	// plan. Moves that it tries to publish under the old term are rejected.
	plan.Term++
	next.moves = s.moves.withPlan(&plan)
	return nil
}
