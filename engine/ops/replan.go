package ops

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/work"
)

// reassign plans the moves off all force-removed drives. If a plan is open, its unstarted moves are
// replaced. draining lists the drives that were leaving the layout before the forced removal.
func (p Planner) reassign(ctx context.Context, draining []uint16) (report *adminapi.PlanReport, err error) {
	for range forceRemoveAttempts {
		if report, err = p.reassignOnce(ctx, draining); !errs.Is(err, errs.Stale) && !errs.Is(err, errs.NotFound) {
			break
		}
	}
	return report, err
}

func (p Planner) reassignOnce(ctx context.Context, draining []uint16) (*adminapi.PlanReport, error) {
	if err := p.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	st := p.Control.State()
	q := adminapi.PlanRequest{DrainDrives: slices.DeleteFunc(slices.Clone(draining), st.Retired)}
	open, running := st.Plan()
	if !running {
		report, err := p.Apply(ctx, adminapi.ApplyRequest{PlanRequest: q, Layout: st.Layout().Number()})
		return &report, err
	}
	l, err := st.Projected()
	if err != nil {
		return nil, err
	}
	plan, report, err := p.planFrom(ctx, st, l, q)
	if err != nil {
		return nil, err
	}
	if err := p.Control.Replan(ctx, open.ID, plan.Moves, plan.Leaving); err != nil {
		return nil, err
	}
	if err := p.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	st = p.Control.State()
	if now, ok := st.Plan(); ok && slices.ContainsFunc(plan.Leaving, func(num uint16) bool {
		return !slices.Contains(now.Leaving, num) && work.Placed(st.Layout(), num)
	}) {
		return nil, errs.E("server.GiveUp", errs.Stale, "the running plan advanced while its moves were replanned")
	}
	report.ID = open.ID
	return report, nil
}
