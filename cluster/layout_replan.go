package cluster

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// This file replaces the unstarted moves of a layout plan that is in progress.

// isDroppable reports whether a move can be removed from the plan. It must not have started. It
// also must not complete a move that has started, as a succession (see isSuccession) or a return
// (see Layout.IsReturn) does.
func (s *State) isDroppable(move placement.PlannedMove) bool {
	return move.State == placement.MovePlanned && !s.isSuccession(move.Move) && !s.layout.IsReturn(move.Move)
}

// Projected returns the layout as it will be once the started moves of the open plan are published.
// It is the basis of the moves for Replan.
func (s *State) Projected() (layout *placement.Layout, err error) {
	layout = s.layout
	if s.moves.plan == nil {
		return layout, nil
	}
	var returns, started []placement.Move
	for _, move := range s.moves.plan.Moves {
		switch {
		case move.State == placement.MovePublished || s.isDroppable(move):
			continue // The move is already in the layout, or has not started.
		case s.isSuccession(move.Move):
			if layout, err = layout.Swap(move.From, move.To, []uint32{move.Partition}); err != nil {
				return nil, err
			}
		case s.IsHandover(move.Move):
			spread := max(layout.Group(move.Partition).Spread, 1)
			if layout, err = layout.HandOver([]placement.Move{move.Move}, []int{spread}); err != nil {
				return nil, err
			}
		case s.layout.IsReturn(move.Move):
			returns = append(returns, move.Move)
		default:
			started = append(started, move.Move)
		}
	}

	for _, list := range [][]placement.Move{returns, started} { // A partition can be in both lists.
		if len(list) == 0 {
			continue
		}
		var spreads []int // Each partition keeps its Group.Spread.
		for _, move := range list {
			spreads = append(spreads, max(layout.Group(move.Partition).Spread, 1))
		}
		if layout, err = layout.MoveOrTakeBack(list, spreads); err != nil {
			return nil, err
		}
	}
	return layout, nil
}

// replan applies opReplan. The plan keeps running while the new moves are computed, so some may no
// longer fit. Their partitions keep the moves that they have.
func (s *State) replan(plan *MovePlan, cmd *command) error {
	// A command with a term repeats the plan's moves, so it must not undo a concurrent change.
	isConditional := cmd.term != 0 && !s.follows(unconditionalReplans)
	if isConditional && (cmd.term != plan.Term || plan.Reverted) {
		return errs.E("cluster.Replan", errs.Stale, "the layout plan changed while its moves were replanned")
	}
	layout, err := s.Projected()
	if err != nil {
		return err
	}
	outdated := make(map[uint32]bool)
	for _, move := range cmd.move.moves {
		if layout.MayMove(move) != nil {
			outdated[move.Partition] = true
		}
	}

	fitting := slices.DeleteFunc(slices.Clone(cmd.move.moves), func(move placement.Move) bool {
		return outdated[move.Partition]
	})
	newPlan, err := s.trialPlan(layout, fitting, cmd.move.leaving)
	if err != nil {
		return err
	}

	plan.Moves = slices.DeleteFunc(plan.Moves, func(move placement.PlannedMove) bool {
		return s.isDroppable(move) && !outdated[move.Partition]
	})
	plan.Moves = append(plan.Moves, newPlan.Moves...)
	plan.Leaving = newPlan.Leaving
	plan.Total = plan.Done + len(plan.Moves)
	plan.Reverted = false
	s.cancelIncompleteDrains(plan)
	plan.Term++ // The mover must reload the plan.
	return nil
}

// trialPlan returns the plan that the moves and leaving drives would form if s had the given layout
// and no open plan. It runs all checks of a new plan, and does not change s.
func (s *State) trialPlan(layout *placement.Layout, moves []placement.Move, leaving []uint16) (*MovePlan, error) {
	before := *s
	before.layout = layout
	before.moves.plan = nil

	after := before
	cmd := command{move: moveCommand{layout: layout.Number(), moves: moves, leaving: leaving}}
	if _, err := before.applyPlan(&after, &cmd); err != nil {
		return nil, err
	}
	return after.moves.plan, nil
}

// Replan replaces the unstarted moves and the leaving drives of the open plan. The moves must be
// computed from State.Projected. If the plan has advanced since, a drive can keep some of its
// partitions, and is then missing from the plan's leaving drives. The error is of kind NotFound if
// the plan has finished.
func (c *Control) Replan(ctx context.Context, id uint64, list []placement.Move, leaving []uint16) error {
	const op = "cluster.Replan"
	_, err := c.submit(ctx, &command{op: opReplan, id: id, move: moveCommand{moves: list, leaving: leaving}})
	return errs.Wrap(op, err)
}
