package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/node"
)

// witnessEvery is how often the drives of a standalone server record each other's progress. A
// rollback to a copy that is younger than this can go undetected after a crash.
const witnessEvery = 10 * time.Second

// CloseRolledBack closes the drives that are older than the other drives recorded while they belonged
// to a standalone server. A cluster node must call it too, because the control plane has no ceilings
// from before the expansion.
func (d *Drives) CloseRolledBack(ctx context.Context) *node.Witness {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	return node.NewWitness(ctx, d.Set)
}

// DetectRollbacks closes the drives of a standalone server that were restored from an older copy.
// Call it before the control plane opens, so that such drives cannot vote. The caller must run the
// returned function in the background until the drives receive no more writes.
func (d *Drives) DetectRollbacks(ctx context.Context) (run func(context.Context)) {
	w := d.CloseRolledBack(ctx)
	advance := func(ctx context.Context, within time.Duration, idle bool) {
		ctx, cancel := context.WithTimeout(ctx, within)
		defer cancel()
		w.Advance(ctx, idle)
	}
	advance(ctx, reportTimeout, true)
	return func(ctx context.Context) {
		for retry.Sleep(ctx, tick.Next(witnessEvery)) {
			advance(ctx, reportTimeout, false)
		}
		advance(context.WithoutCancel(ctx), finalReportTimeout, true)
	}
}

// confirmMembers implements node.Options.ConfirmMembers.
func (d *Drives) confirmMembers(ctx context.Context, drives []*disk.ReadOnly, alone bool) error {
	const op = "engine.confirmMembers"
	var state *cluster.State
	if c := d.control.Load(); c != nil {
		// Without a leader, the state is the newest copy on the drives that were in service. The
		// election may need the returning drives, so a leader cannot be required.
		if c.HasLeader() {
			ctx, cancel := context.WithTimeout(ctx, reportTimeout)
			defer cancel()
			if err := c.Refresh(ctx); err != nil {
				return err
			}
		}
		state = c.State()
	} else if !alone {
		return errs.E(op, errs.Unavailable, "the control plane has not started yet")
	} else {
		var copies []cluster.DriveStore
		for _, r := range drives {
			copies = append(copies, cluster.DriveStore{Num: r.Identity.Num, KV: r.Database()})
		}
		var err error
		if state, err = cluster.ReadState(copies); err != nil {
			return err
		}
	}
	for _, r := range drives {
		if listed, ok := state.Layout().Drive(r.Identity.Num); !ok || listed.ID != r.Identity.Drive || state.Retired(listed.Num) {
			return errs.E(op, errs.Precondition, fmt.Sprintf("drive %d was replaced, drained or force-removed", r.Identity.Num))
		}
	}
	// The copies on these drives may be outdated. In a cluster, the other nodes correct them before the
	// drives serve. On a standalone server, only an absent drive could have a newer copy.
	if !alone || len(state.Nodes()) > 0 {
		return nil
	}
	for _, member := range state.Layout().Drives() {
		if !state.Retired(member.Num) && !slices.ContainsFunc(drives, func(r *disk.ReadOnly) bool { return r.Identity.Num == member.Num }) {
			return errs.E(op, errs.Precondition, fmt.Sprintf("drive %d is missing, and might know that these drives were replaced; "+
				"attach it, or copy the objects out with `ostraka salvage`", member.Num))
		}
	}
	return nil
}
