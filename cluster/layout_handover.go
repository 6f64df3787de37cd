package cluster

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// This file redirects the rebuilds of a plan whose destination has no space. A rebuild is a move
// off a retired drive, so it has no source to return to.
//
//   - An unpublished move gets another destination, as it does if its destination is force-removed.
//   - A published move gets a handover: an ordinary move of the same slot, from the full drive to
//     another one. Publishing the handover ends the original move. See placement.Layout.HandOver.
//
// The moves of a partition need distinct destinations, and its other moves wait for its rebuild. If
// the only drive with space is the destination of an unstarted balancing move, the partition's
// balancing moves are dropped. The planner chose them together, so none of them is kept alone.
// For the destinations of drains and widenings, see layout_exchange.go.

// IsHandover reports whether move passes a slot on from a working drive on which it is still being
// rebuilt.
func (s *State) IsHandover(move placement.Move) bool {
	if move.Joins() || move.Canceled() || move.Partition >= s.layout.Partitions() || s.Retired(move.From) {
		return false
	}
	group := s.layout.Group(move.Partition)
	if group.Position(move.From) != move.Position || s.follows(noRedirectedRebuilds) {
		return false
	}
	source, moving := group.SourceAt(move.Position)
	return moving && s.Retired(source) && move.To != source
}

// SpaceBudget decides which drives have space for a redirected rebuild.
type SpaceBudget interface {
	// Accepts reports whether the destination of move can take it.
	Accepts(move placement.Move) bool
	// Reserve deducts move from the space of its destination.
	Reserve(move placement.Move)
}

// RedirectRebuilds gives other destinations to the listed rebuilds of the open plan. It chooses
// among the drives that the budget accepts, as State.Successors does. It returns the moves for
// which it has found none. If there are any others, the plan has a new term.
func (c *Control) RedirectRebuilds(ctx context.Context, id uint64, stuck []placement.Move,
	budget SpaceBudget) (remaining []placement.Move, err error) {
	s := c.State()
	redirected, remaining := s.chooseRebuildDestinations(stuck, budget)
	var cmd *command
	if len(redirected) > 0 {
		cmd = &command{op: opRedirectRebuilds, id: id, move: moveCommand{moves: redirected}}
	} else {
		cmd, remaining = s.exchangeDestinations(stuck, budget)
	}
	if cmd != nil {
		_, err = c.submit(ctx, cmd)
	}
	return remaining, errs.Wrap("cluster.RedirectRebuilds", err)
}

// chooseRebuildDestinations returns the moves for opRedirectRebuilds, and the stuck moves that have
// no alternative.
func (s *State) chooseRebuildDestinations(stuck []placement.Move, budget SpaceBudget) (redirected, remaining []placement.Move) {
	plan := s.moves.plan
	if plan == nil {
		return nil, stuck
	}
	var candidate placement.Move
	var mayDisplace bool
	balancing := make(map[partitionDrive]bool) // the destinations of the moves that can be displaced
	destinations := s.newChooser(func(num uint16) bool {
		move := candidate
		move.To = num
		isAvailable := mayDisplace || !balancing[partitionDrive{move.Partition, num}]
		return isAvailable && s.mayReceive(plan, num) && budget.Accepts(move)
	})
	published := make(map[placement.Move]bool)
	for _, move := range plan.Moves {
		if s.IsDisplaceable(move) {
			balancing[partitionDrive{move.Partition, move.To}] = true
			continue
		}
		destinations.taken[move.Partition] = append(destinations.taken[move.Partition], move.To)
		published[move.Move] = move.State == placement.MovePublished
	}

	for _, move := range stuck {
		candidate = move
		if published[move] {
			candidate.From = move.To
		}
		mayDisplace = false
		to, err := destinations.choose(move.Partition, move.Position, move.To)
		if err != nil {
			mayDisplace = true
			to, err = destinations.choose(move.Partition, move.Position, move.To)
		}
		if err != nil {
			remaining = append(remaining, move)
			continue
		}
		candidate.To = to
		budget.Reserve(candidate)
		redirected = append(redirected, candidate)
	}
	return redirected, remaining
}

// IsDisplaceable reports whether a rebuild may take the destination of a move of the open plan. That
// is true of an unstarted balancing move, which is not part of a widening, a drain or a rebuild.
func (s *State) IsDisplaceable(move placement.PlannedMove) bool {
	isDrain := slices.Contains(s.moves.plan.Leaving, move.From)
	isRequired := move.Joins() || isDrain || s.Retired(move.From) || s.IsHandover(move.Move)
	return s.isDroppable(move) && !isRequired
}

// mayReceive reports whether a drive may become the destination of further moves of plan.
func (s *State) mayReceive(plan *MovePlan, num uint16) bool {
	return !s.Retired(num) && !s.isJoining(num) && !slices.Contains(plan.Leaving, num)
}

// redirectRebuilds applies opRedirectRebuilds. The plan keeps running while the destinations are
// chosen, so it skips the moves that no longer fit. That also makes a retry harmless.
func (s *State) redirectRebuilds(plan *MovePlan, list []placement.Move) {
	for _, move := range list {
		rival := slices.IndexFunc(plan.Moves, func(other placement.PlannedMove) bool {
			return other.Partition == move.Partition && other.To == move.To
		})
		isTaken := rival >= 0 && !s.IsDisplaceable(plan.Moves[rival])
		if isTaken || !s.mayReceive(plan, move.To) || s.layout.TakesBack(move) || s.checkMove(move) != nil {
			continue
		}
		if s.redirectRebuild(plan, move) && rival >= 0 {
			plan.dropMoves(func(other placement.PlannedMove) bool {
				return other.Partition == move.Partition && s.IsDisplaceable(other)
			})
		}
	}
	s.cancelIncompleteDrains(plan)
	plan.Term++ // The mover must reload the plan.
}

// redirectRebuild makes move part of plan if it continues a rebuild, and reports whether it did.
func (s *State) redirectRebuild(plan *MovePlan, move placement.Move) bool {
	isHandover := s.IsHandover(move)
	if move.Joins() || !isHandover && !s.Retired(move.From) {
		return false
	}
	i := slices.IndexFunc(plan.Moves, func(other placement.PlannedMove) bool {
		return slotOf(other.Move) == slotOf(move) && other.From == move.From && other.State != placement.MovePublished
	})
	switch {
	case i < 0 && isHandover:
		plan.Moves = slices.Insert(plan.Moves, 0, placement.PlannedMove{Move: move})
		plan.Total++
	case i >= 0 && !s.layout.TakesBack(plan.Moves[i].Move):
		previous := plan.Moves[i].To
		plan.Moves[i].To = move.To
		// The plan may have been going to move the slot on from its previous destination.
		plan.dropMoves(func(other placement.PlannedMove) bool {
			return slotOf(other.Move) == slotOf(move) && other.From == previous && s.isDroppable(other)
		})
	default:
		return false
	}
	return true
}

// publishHandovers publishes the given handovers, ends the rebuilds that they continue, and returns
// the new layout.
func (p *MovePlan) publishHandovers(layout *placement.Layout, list []placement.Move, spreads []int) (*placement.Layout, error) {
	if len(list) == 0 {
		return layout, nil
	}
	layout, err := layout.HandOver(list, spreads)
	if err != nil {
		return nil, err
	}
	for _, move := range list {
		p.dropMoves(func(earlier placement.PlannedMove) bool {
			return earlier.State == placement.MovePublished && slotOf(earlier.Move) == slotOf(move)
		})
		published := &p.Moves[p.find(move)]
		published.State = placement.MovePublished
		published.At = layout.Number()
	}
	return layout, nil
}
