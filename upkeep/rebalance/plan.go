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
}

func (p *MovePlan) lost(num uint16) bool { return p.Lost != nil && p.Lost(num) }

// pending returns the unpublished moves in the order of execution: started moves, moves off lost
// drives, and the rest. Until its lost members are replaced, a partition may be unable to make any
// other move.
func (p *MovePlan) pending() []placement.PlannedMove {
	var started, urgent, rest []placement.PlannedMove
	for _, x := range p.Moves {
		switch {
		case x.State == placement.MovePublished:
		case x.State == placement.MoveBegun:
			started = append(started, x)
		case p.lost(x.From):
			urgent = append(urgent, x)
		default:
			rest = append(rest, x)
		}
	}
	return slices.Concat(started, urgent, rest)
}

// mayMove reports whether the move x can start now. Normally that requires that no shards of the
// partition are moving. However, x may replace a force-removed member if that member was still
// receiving shards, or if the shards might wait for x: the partition has no write quorum, or an
// abandoned replacement may have blocked it.
func (p *MovePlan) mayMove(l *placement.Layout, x placement.Move) bool {
	g := l.Group(x.Partition)
	if g.Former == nil {
		return l.MayMove(x) == nil
	}
	if !p.lost(x.From) {
		return false
	}
	if _, moving := g.FormerAt(x.Position); !moving {
		return (lacksWriteQuorum(g, p.lost) || len(p.Abandoned) > 0) && l.MayMove(x) == nil
	}
	_, err := l.Swap(x.From, x.To, []uint32{x.Partition})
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
	BeginMoves(ctx context.Context, id, term uint64, list []placement.Move) error
	// PublishMoves makes the destination drives members and sets each partition's
	// placement.Group.Spread. The last argument holds the bucket fences that were sent to the
	// members of the new epochs.
	PublishMoves(ctx context.Context, id, term uint64, list []placement.Move, spreads []int, fences []metadata.Fence) error
	// MovesDone records that all shards of the moves were verified on their destination drives.
	MovesDone(ctx context.Context, id, term uint64, list []placement.Move) error
	// ReleaseDrive removes a drive that no longer has any role from the layout.
	ReleaseDrive(ctx context.Context, id, term uint64, num uint16) error
}
