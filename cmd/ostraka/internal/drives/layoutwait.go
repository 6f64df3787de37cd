package drives

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
	"github.com/ostraka/ostraka/internal/errs"
)

// layoutGoal is the outcome that a command expects from rebalancing.
type layoutGoal struct {
	plan    uint64   // the plan that must end, or 0 if it is unknown
	leaving []uint16 // the drives that must leave the layout
	revert  bool     // The command has reverted the plan.
}

// forceRemovedSlots returns the number of slots of the leaving drives that are force-removed, and
// whether any such drive is still in the layout.
func (g *layoutGoal) forceRemovedSlots(l *adminapi.LayoutReport) (slots int, found bool) {
	for _, d := range l.Drives {
		if d.GivenUp && slices.Contains(g.leaving, d.Drive) {
			slots += d.Places
			found = true
		}
	}
	return slots, found
}

// wait follows the rebalancing until no plan is running. It starts further plans as long as they take
// slots off the goal's force-removed drives. It fails if the goal was not reached.
func (g *layoutGoal) wait(ctx context.Context, f *cli.Follower) error {
	active := time.Now()
	// A forced removal can itself revert a plan that the command has not started or replanned.
	ownsPlan := g.plan != 0
	slotsLeft := math.MaxInt // of the force-removed drives, at the start of the last follow-up plan
	const interrupted = "stopped watching; the plan continues on the server; follow it with: ostraka admin layout show --wait"
	return f.Finish(f.Follow(ctx, interrupted, func(ctx context.Context) (bool, error) {
		var l adminapi.LayoutReport
		if err := f.Poll(ctx, "layout", "", &l); err != nil {
			return false, err
		}
		if x := l.Plan; x != nil {
			active = time.Now()
			g.plan = cmp.Or(g.plan, x.ID)
			f.Progress(fmt.Sprintf("plan %d", x.ID), float64(x.Done)/float64(max(x.Total, 1)),
				fmt.Sprintf("%d of %d moves done, %d in progress", x.Done, x.Total, x.Moving), x.Problem)
			return false, nil
		}
		i := slices.IndexFunc(l.History, func(r adminapi.PlanRecord) bool { return r.ID >= g.plan })
		remains := slices.IndexFunc(l.Drives, func(d adminapi.LayoutDrive) bool { return slices.Contains(g.leaving, d.Drive) })
		wasReverted := g.plan != 0 && i >= 0 && l.History[i].ID == g.plan && l.History[i].Reverted
		slots, awaitsPlan := g.forceRemovedSlots(&l)
		switch {
		case g.plan != 0 && i < 0: // This server has not seen the plan yet.
			return false, nil
		case awaitsPlan && slots < slotsLeft && !(ownsPlan && wasReverted):
			// Slots whose shards were still moving could not be reassigned during the last plan.
			var next adminapi.PlanReport
			apply := cli.Request{Method: http.MethodPost, Path: "layout/apply", Body: adminapi.ApplyRequest{Layout: l.Number}}
			if _, err := f.Endpoint.Send(ctx, apply, &next); err != nil {
				if errs.Is(err, errs.Precondition) && time.Since(active) < f.Settle {
					return false, nil // The layout may have changed concurrently.
				}
				return false, err
			}
			g.plan = next.ID
			ownsPlan = true
			slotsLeft = slots
			f.Line(fmt.Sprintf("started plan %d for the remaining partitions of the force-removed drives", next.ID), "follow-up")
			return false, nil
		case remains >= 0 && g.plan == 0 && time.Since(active) < f.Settle:
			return false, nil // This server may not have seen the forced removal yet.
		case remains >= 0:
			return false, errs.E("admin", errs.Precondition,
				fmt.Sprintf("drive %d is still in the layout, and no plan is running; run `ostraka doctor`", l.Drives[remains].Drive))
		case wasReverted && !g.revert && len(g.leaving) == 0:
			return false, errs.E("admin", errs.Precondition, fmt.Sprintf("plan %d was reverted before it finished", g.plan))
		}
		return true, nil
	}), "rebalancing has finished")
}
