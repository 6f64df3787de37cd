package rebalance

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// MovePlan is the layout plan that is in progress, with related cluster state.
type MovePlan struct {
	cluster.MovePlan // read only
	// Elsewhere means that another process should execute the plan.
	Elsewhere bool
	Lost      func(uint16) bool // reports whether a drive is permanently lost
	Abandoned []uint64          // see cluster.State.Abandoned
	// Replacements are the drive replacements in progress, on all nodes.
	Replacements []cluster.Replacement
	// HandsOver is cluster.State.IsHandover. If nil, no move is a handover.
	HandsOver func(placement.Move) bool
	// Displaceable is cluster.State.IsDisplaceable. If nil, a rebuild displaces no move.
	Displaceable func(placement.PlannedMove) bool
}

func (p *MovePlan) isDisplaceable(move placement.PlannedMove) bool {
	return p.Displaceable != nil && p.Displaceable(move)
}

func (p *MovePlan) isHandover(move placement.Move) bool {
	return p.HandsOver != nil && p.HandsOver(move)
}

func (p *MovePlan) isLost(driveNum uint16) bool { return p.Lost != nil && p.Lost(driveNum) }

// isRebuild reports whether a move restores the shards of a retired drive.
func (p *MovePlan) isRebuild(move placement.Move) bool {
	return p.isLost(move.From) || p.isHandover(move)
}

// cancellations counts the canceled moves whose partitions have not started their next epoch yet.
func (p *MovePlan) cancellations() (count int) {
	for _, move := range p.Moves {
		if move.Canceled() {
			count++
		}
	}
	return count
}

// pendingMoves returns the unpublished moves in the order of execution: started moves, returns and
// handovers, moves off lost drives, and the rest. Until its lost members are replaced, a partition
// may be unable to make any other move.
func (p *MovePlan) pendingMoves(layout *placement.Layout) []placement.PlannedMove {
	var started, returns, movesFromLostDrives, otherMoves []placement.PlannedMove
	for _, move := range p.Moves {
		switch {
		case move.State == placement.MovePublished:
		case move.State == placement.MoveBegun:
			started = append(started, move)
		case layout.IsReturn(move.Move):
			returns = append(returns, move)
		case p.isHandover(move.Move) && !lacksWriteQuorum(layout.Group(move.Partition), p.isLost):
			returns = append(returns, move)
		case p.isLost(move.From):
			movesFromLostDrives = append(movesFromLostDrives, move)
		default:
			otherMoves = append(otherMoves, move)
		}
	}
	return slices.Concat(started, returns, movesFromLostDrives, otherMoves)
}

// continuesMove reports whether a move takes over a slot whose shards are still moving.
func continuesMove(layout *placement.Layout, move placement.Move) bool {
	_, moving := layout.Group(move.Partition).SourceAt(move.Position)
	return moving
}

// restoresQuorum reports whether a move replaces a lost member of a partition that may be unable to
// serve writes until then.
func (p *MovePlan) restoresQuorum(layout *placement.Layout, move placement.Move) bool {
	return p.isLost(move.From) && (lacksWriteQuorum(layout.Group(move.Partition), p.isLost) || len(p.Abandoned) > 0)
}

// isReplacing reports whether a drive is the old or the new drive of a replacement.
func (p *MovePlan) isReplacing(driveNum uint16) bool {
	return slices.ContainsFunc(p.Replacements, func(r cluster.Replacement) bool { return r.Old == driveNum || r.New == driveNum })
}

// mayInterruptRebuild reports whether slots may leave a replacement drive before its rebuild has
// finished. Moves.admitMoves starts such moves only if the rebuild has run out of space.
func (p *MovePlan) mayInterruptRebuild(driveNum uint16) bool {
	isJoining := func(r cluster.Replacement) bool { return r.New == driveNum && r.Phase == cluster.Membership }
	_, isNew := cluster.CreatorOf(p.Replacements, driveNum)
	return isNew && !slices.ContainsFunc(p.Replacements, isJoining)
}

// awaitsReplacement reports whether an unstarted move must wait until one of its drives is rebuilt.
// Moves off force-removed drives do not wait, because the rebuild may need their partitions.
func (p *MovePlan) awaitsReplacement(layout *placement.Layout, move placement.Move) bool {
	awaitsSource := p.isReplacing(move.From) && !p.mayInterruptRebuild(move.From)
	awaitsDestination := p.isReplacing(move.To) && !p.isLost(move.From) && !continuesMove(layout, move)
	return awaitsSource || awaitsDestination
}

// layoutAllowsMove reports whether a move can start now. Normally that requires that no shards of
// the partition are moving. However, the move may replace a force-removed member if that member was
// still receiving shards, or if the shards might wait for the move: the partition has no write
// quorum, or an abandoned replacement may have blocked it. A handover can also start.
func (p *MovePlan) layoutAllowsMove(layout *placement.Layout, move placement.Move) bool {
	if layout.TakesBack(move) {
		return true
	}
	group := layout.Group(move.Partition)
	if group.Former == nil {
		return layout.MayMove(move) == nil
	}
	if !p.isLost(move.From) && !p.isHandover(move) {
		return false
	}
	if _, moving := group.SourceAt(move.Position); !moving {
		return p.restoresQuorum(layout, move) && layout.MayMove(move) == nil
	}
	_, err := layout.Swap(move.From, move.To, []uint32{move.Partition})
	return err == nil
}

// MoveControl is the part of the control plane that moves use, backed by cluster.Control. Methods
// that take a term return errs.Stale if another process has taken over the plan.
type MoveControl interface {
	// Plan returns the plan that is in progress, or false if there is none.
	Plan() (MovePlan, bool)
	// TakeOverPlan makes this process the one that executes the plan, and returns its term.
	TakeOverPlan(ctx context.Context, id uint64) (term uint64, err error)
	// BeginMoves records that the partitions of the moves are about to be blocked for their
	// membership change.
	BeginMoves(ctx context.Context, id, term uint64, moves []placement.Move) error
	// PublishMoves makes the destination drives members and sets each partition's
	// placement.Group.Spread. The last argument holds the bucket fences that were sent to the
	// members of the new epochs.
	PublishMoves(ctx context.Context, id, term uint64, moves []placement.Move, spreads []int, fences []metadata.Fence) error
	// MovesDone records that all shards of the moves were verified on their destination drives.
	MovesDone(ctx context.Context, id, term uint64, moves []placement.Move) error
	// RedirectRebuilds gives other destinations to moves off lost drives, and returns the moves for
	// which the budget accepts none.
	RedirectRebuilds(ctx context.Context, id uint64, stuck []placement.Move, budget cluster.SpaceBudget) (remaining []placement.Move, err error)
	// ReleaseDrive removes a drive that no longer has any role from the layout.
	ReleaseDrive(ctx context.Context, id, term uint64, driveNum uint16) error
}
