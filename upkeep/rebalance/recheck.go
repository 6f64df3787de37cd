package rebalance

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/work"
)

// A finished rebuild is followed by a partial check of the new drive, or by a full check if the
// rebuild could have overlooked a chunk. Its state stays on the drive until the request has taken
// effect, so that a restart does not lose it.

// owedCheck is the check that a drive's rebuild has requested, if any.
type owedCheck struct {
	requested, full bool
	previous        time.Time // when the newest check at the time of the request began
}

// isOnlyFailure reports whether the drive is the only one that is missing shards, and all data has
// parity. Otherwise, a later chunk may have no shard row left by which a walk could find it.
func (r *Rebuilds) isOnlyFailure(ctx context.Context, fill *fillJob) bool {
	layout := r.Layout()
	_, offline := r.Members(layout)
	return r.filler.isScoped() && len(offline) == 0 && layout.Profile().Parity > 0 && layout.Reduced().Parity > 0 &&
		layout.FirstWidth() == layout.N() && // The profile before a widening is unknown.
		!slices.ContainsFunc(r.filler.scopeOf(fill, layout).online, func(drive node.Drive) bool {
			rebuilding, err := r.Incomplete(ctx, drive)
			return fill.destinations[drive.Num()] == nil && (rebuilding || err != nil)
		})
}

// requestCheck requests the check that follows the rebuild of a drive.
func (r *Rebuilds) requestCheck(driveNum uint16, state *rebuildState) {
	previous, restorable := r.LastCheck()
	full := !state.OnlyFailure || state.Bad > state.Repaired || !restorable
	if r.owedChecks[driveNum] = (owedCheck{true, full, previous}); !full {
		r.doubts.TaintAway(driveNum)
		r.AskJobs.Kick()
		return
	}
	r.doubts.Taint("a drive was replaced")
	r.doubts.StartCheck()
}

// UpdateOwedChecks repeats the requests that a restart has lost, and deletes the state of the
// rebuilds whose request has taken effect. After a start, the list of open replacements may be
// incomplete.
func (r *Rebuilds) UpdateOwedChecks(ctx context.Context) {
	open := r.Replacements()
	for _, drive := range r.Local() {
		driveNum := drive.Num()
		var state rebuildState
		switch owed, known := r.owedChecks[driveNum]; {
		case slices.ContainsFunc(open, func(replacement Replacement) bool { return replacement.New == driveNum }):
			delete(r.owedChecks, driveNum) // It may finish although FinishReplace reports an error.
		case !known && r.Load(ctx, drive, work.JobRebuild, &state) == nil:
			if r.owedChecks[driveNum] = (owedCheck{}); state.Verified {
				r.requestCheck(driveNum, &state)
			}
		case owed.requested:
			begun, _ := r.LastCheck()
			if reason, _ := r.doubts.Why(); reason == "" && !r.doubts.Wanted() && (!owed.full || !begun.Equal(owed.previous)) &&
				drive.SetJob(ctx, work.JobRebuild, nil) == nil {
				r.owedChecks[driveNum] = owedCheck{}
			}
		}
	}
}
