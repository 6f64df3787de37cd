package cluster

import (
	"slices"

	"github.com/ostraka/ostraka/placement"
)

// The only drive with space for a rebuild can be the destination of a drain or a widening of the
// same partition. Those moves must stay in the plan. If none of the partition's moves has started,
// the two moves exchange their destinations. The partition ends up with the same members as
// planned, but regains its redundancy first, and the other move waits for the space instead.

// exchangeDestinations returns the opReplan command that exchanges the destinations of stuck
// rebuilds, or nil if there is none. It also returns the stuck moves that the command does not
// change.
func (s *State) exchangeDestinations(stuck []placement.Move, budget SpaceBudget) (cmd *command, remaining []placement.Move) {
	plan := s.moves.plan
	if plan == nil || plan.Term == 0 {
		return nil, stuck
	}
	var moves []placement.Move
	indexes := make(map[uint32][]int) // of moves, by partition
	fixed := make(map[uint32]bool)    // the partitions whose moves must not change
	for _, move := range plan.Moves {
		if !s.isDroppable(move) || s.layout.MayMove(move.Move) != nil {
			fixed[move.Partition] = true
		}
		if s.isDroppable(move) {
			indexes[move.Partition] = append(indexes[move.Partition], len(moves))
			moves = append(moves, move.Move)
		}
	}

	for _, rebuild := range stuck {
		if fixed[rebuild.Partition] || !s.exchange(rebuild, moves, indexes[rebuild.Partition], budget) {
			remaining = append(remaining, rebuild)
			continue
		}
		fixed[rebuild.Partition] = true
	}
	if len(remaining) == len(stuck) {
		return nil, stuck
	}

	// The mover would repeat a rejected command forever, instead of making its other moves.
	cmd = &command{op: opReplan, id: plan.ID, term: plan.Term, move: moveCommand{moves: moves, leaving: plan.Leaving}}
	trial := *plan
	trial.Moves = slices.Clone(plan.Moves)
	if s.replan(&trial, cmd) != nil {
		return nil, stuck
	}
	return cmd, remaining
}

// exchange looks for a drain or a widening whose destination has space for rebuild, among the moves
// at the given indexes. It exchanges their destinations in moves, and reports whether it has found
// one.
func (s *State) exchange(rebuild placement.Move, moves []placement.Move, indexes []int, budget SpaceBudget) bool {
	own := slices.IndexFunc(indexes, func(i int) bool { return moves[i] == rebuild })
	if own < 0 || !s.Retired(rebuild.From) {
		return false
	}
	for _, i := range indexes {
		other := moves[i]
		isDrain := slices.Contains(s.moves.plan.Leaving, other.From) && !s.Retired(other.From)
		exchanged := rebuild
		exchanged.To = other.To
		if (isDrain || other.Joins()) && s.mayReceive(s.moves.plan, other.To) && budget.Accepts(exchanged) {
			budget.Reserve(exchanged)
			moves[indexes[own]] = exchanged
			moves[i].To = rebuild.To
			return true
		}
	}
	return false
}
