package ops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/placement"
)

// This file rejects plans that could only block partitions, and unblocks them after a revert.

const (
	// switchTimeout is how long a revert waits for started moves to be published before it cancels
	// them. A batch usually takes less than a second.
	switchTimeout      = 3 * time.Second
	switchPollInterval = 50 * time.Millisecond
)

// damagedDrives returns the drives of all nodes whose databases are known to have damaged records.
func (p Planner) damagedDrives(ctx context.Context) (drives []uint16) {
	if p.Reports == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	return doctor.DrivesWithDamagedRecords(p.Reports(ctx))
}

// checkRecordsReadable returns an error if one of the moves needs records that no member may be able
// to read.
func checkRecordsReadable(layout *placement.Layout, moves []placement.Move, damaged []uint16) error {
	isIntact := func(num uint16) bool { return !slices.Contains(damaged, num) }
	for _, move := range moves {
		members := layout.Group(move.Partition).Drives
		if !slices.ContainsFunc(members, isIntact) {
			return errs.E("server.Plan", errs.Precondition, fmt.Sprintf("the metadata database of drive %d has damaged records, "+
				"and no other drive has an intact copy to move: run `ostraka repair` as `ostraka doctor` describes, "+
				"and then create the plan again", members[0]))
		}
	}
	return nil
}

// cancelStalledMoves cancels the started moves of a reverted plan that are not published in time.
func (p Planner) cancelStalledMoves(ctx context.Context, id uint64) error {
	for waited := time.Duration(0); ; waited += switchPollInterval {
		state := p.Control.State()
		if plan, open := state.Plan(); !open || plan.ID != id {
			return nil
		}
		moves := state.CancelableMoves(p.Online)
		if len(moves) == 0 {
			return nil
		}
		if waited >= switchTimeout {
			return p.Control.RevertPlanAndMoves(ctx, id, moves)
		}
		if !retry.Sleep(ctx, switchPollInterval) {
			return errs.Wrap("server.Revert", ctx.Err())
		}
	}
}
