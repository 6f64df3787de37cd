package cluster

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// droppable reports whether a move can be removed from the plan. A succession or a return cannot,
// because it completes a move that has started.
func (s *State) droppable(m placement.PlannedMove) bool {
	return m.State == placement.MovePlanned && !s.isSuccession(m.Move) && !s.layout.IsReturn(m.Move)
}

// Projected returns the layout as it will be once the started moves of the open plan are published.
// It is the basis of the moves for Replan.
func (s *State) Projected() (l *placement.Layout, err error) {
	if l = s.layout; s.moves.plan == nil {
		return l, nil
	}
	var returns, started []placement.Move
	for _, m := range s.moves.plan.Moves {
		switch {
		case m.State == placement.MovePublished || s.droppable(m):
		case s.isSuccession(m.Move):
			if l, err = l.Swap(m.From, m.To, []uint32{m.Partition}); err != nil {
				return nil, err
			}
		case s.layout.IsReturn(m.Move):
			returns = append(returns, m.Move)
		default:
			started = append(started, m.Move)
		}
	}
	for _, list := range [][]placement.Move{returns, started} { // A partition can be in both lists.
		if len(list) == 0 {
			continue
		}
		var spreads []int
		for _, m := range list {
			spreads = append(spreads, max(l.Group(m.Partition).Spread, 1))
		}
		if l, err = l.MoveOrTakeBack(list, spreads); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// replan applies opReplan. The plan keeps running while the new moves are computed, so some may no
// longer fit. Their partitions keep the moves that they have.
func (s *State) replan(p *MovePlan, c *command) error {
	if !s.Supports(upgrade.LostPartitions) {
		return errNotFinalized("cluster.Replan")
	}
	l, err := s.Projected()
	if err != nil {
		return err
	}
	outdated := make(map[uint32]bool)
	for _, m := range c.move.moves {
		if l.MayMove(m) != nil {
			outdated[m.Partition] = true
		}
	}
	fresh := command{move: moveCommand{layout: l.Number(), leaving: c.move.leaving}}
	fresh.move.moves = slices.DeleteFunc(slices.Clone(c.move.moves), func(m placement.Move) bool { return outdated[m.Partition] })
	// The new moves must pass the checks of a new plan.
	projected := *s
	projected.layout, projected.moves.plan = l, nil
	checked := projected
	if _, err := projected.applyPlan(&checked, &fresh); err != nil {
		return err
	}
	p.Moves = slices.DeleteFunc(p.Moves, func(m placement.PlannedMove) bool { return s.droppable(m) && !outdated[m.Partition] })
	p.Moves = append(p.Moves, checked.moves.plan.Moves...)
	p.Leaving, p.Total, p.Reverted = checked.moves.plan.Leaving, p.Done+len(p.Moves), false
	s.mayLeave(p)
	p.Term++ // The mover must reload the plan.
	return nil
}

// Replan replaces the unstarted moves and the leaving drives of the open plan. The moves must be
// computed from State.Projected. If the plan has advanced since, a drive can keep some of its
// partitions, and is then missing from the plan's leaving drives. The error is of kind NotFound if
// the plan has finished.
func (k *Control) Replan(ctx context.Context, id uint64, list []placement.Move, leaving []uint16) error {
	const op = "cluster.Replan"
	if !k.State().Supports(upgrade.LostPartitions) {
		return errNotFinalized(op)
	}
	_, err := k.change(ctx, &command{op: opReplan, id: id, move: moveCommand{moves: list, leaving: leaving}})
	return errs.Wrap(op, err)
}
