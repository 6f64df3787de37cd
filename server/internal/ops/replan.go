package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// reassign plans the moves off all force-removed drives. If a plan is open, its unstarted moves are
// replaced. draining lists the drives that were leaving the layout before the forced removal.
func (p Planner) reassign(ctx context.Context, draining []uint16) (report *admin.PlanReport, err error) {
	for range giveUpTries {
		if report, err = p.reassignOnce(ctx, draining); !errs.Is(err, errs.Stale) && !errs.Is(err, errs.NotFound) {
			break
		}
	}
	return report, err
}

func (p Planner) reassignOnce(ctx context.Context, draining []uint16) (*admin.PlanReport, error) {
	if err := p.Control.Refresh(ctx); err != nil {
		return nil, err
	}
	st := p.Control.State()
	q := admin.PlanRequest{DrainDrives: slices.DeleteFunc(slices.Clone(draining), st.Retired)}
	open, running := st.Plan()
	if !running {
		report, err := p.Apply(ctx, admin.ApplyRequest{PlanRequest: q, Layout: st.Layout().Number()})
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

// planProblem explains why the open plan cannot finish without the operator, or returns "".
func planProblem(st *cluster.State, plan *cluster.MovePlan, online func(uint16) bool) string {
	l := st.Layout()
	var offline []uint16
	for _, d := range l.Drives() {
		if !online(d.Num) && !st.Retired(d.Num) &&
			(work.Placed(l, d.Num) || slices.ContainsFunc(plan.Moves, func(m placement.PlannedMove) bool { return m.To == d.Num })) {
			offline = append(offline, d.Num)
		}
	}
	loss, _ := st.PendingLoss()
	unplanned := slices.DeleteFunc(st.GivenUp(), func(num uint16) bool { return slices.Contains(plan.Leaving, num) })
	switch {
	case len(offline) > 0:
		return admin.AreGiven(offline) + " offline, so the plan cannot finish; if the failure is permanent, " +
			"run `ostraka admin node drain NAME --dead` or `ostraka admin drive drain NUMBER --dead`"
	case loss.Partitions != nil:
		return fmt.Sprintf("%d partitions have lost their quorum; run `ostraka admin lost list`, and then `ostraka admin lost accept`",
			len(loss.Partitions.List()))
	case len(unplanned) > 0 && !plan.Reverted:
		return fmt.Sprintf("%s force-removed, but not covered by this plan; run `ostraka admin layout revert %d`, wait for the started moves, "+
			"and create a new plan", admin.AreGiven(unplanned), plan.ID)
	case len(plan.Moves) == 0 && st.HoldsAnyShards() && slices.ContainsFunc(plan.Leaving, online):
		return "the drained drives might have shards that are kept after a data loss; see `ostraka admin lost release`"
	case st.Settings().HealPaused:
		return "healing is paused; run `ostraka admin heal resume`"
	}
	return ""
}
