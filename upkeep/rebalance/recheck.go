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

// postRebuildCheck is the check that a drive's rebuild has requested, if any.
type postRebuildCheck struct {
	requested, fullCheck bool
	previousCheckStart   time.Time // when the newest check at the time of the request began
}

// isOnlyIncompleteDrive reports whether the drive is the only one that is missing shards, and all
// data has parity. Otherwise, a later chunk may have no shard row left by which a walk could find
// it.
func (r *Rebuilds) isOnlyIncompleteDrive(ctx context.Context, job *copyJob) bool {
	layout := r.Layout()
	_, offline := r.Members(layout)
	return r.shardCopier.readsOnlyTargetPartitions() && len(offline) == 0 && layout.Profile().Parity > 0 && layout.Reduced().Parity > 0 &&
		layout.FirstWidth() == layout.N() && // The profile before a widening is unknown.
		!slices.ContainsFunc(r.shardCopier.scopeOf(job, layout).onlineDrives, func(drive node.Drive) bool {
			rebuilding, err := r.Incomplete(ctx, drive)
			return job.destinations[drive.Num()] == nil && (rebuilding || err != nil)
		})
}

// requestCheck requests the check that follows the rebuild of a drive.
func (r *Rebuilds) requestCheck(driveNum uint16, state *rebuildState) {
	previousCheckStart, partialCheckSuffices := r.LastCheck()
	fullCheck := !state.OnlyFailure || state.Bad > state.Repaired || !partialCheckSuffices
	if r.postRebuildChecks[driveNum] = (postRebuildCheck{true, fullCheck, previousCheckStart}); !fullCheck {
		r.checkInvalidations.TaintAway(driveNum)
		r.AskJobs.Kick()
		return
	}
	r.checkInvalidations.Taint("a drive was replaced")
	r.checkInvalidations.StartCheck()
}

// UpdateOwedChecks repeats the requests that a restart has lost, and deletes the state of the
// rebuilds whose request has taken effect. After a start, the list of open replacements may be
// incomplete.
func (r *Rebuilds) UpdateOwedChecks(ctx context.Context) {
	openReplacements := r.Replacements()
	for _, drive := range r.Local() {
		driveNum := drive.Num()
		var state rebuildState
		switch check, stateLoaded := r.postRebuildChecks[driveNum]; {
		case slices.ContainsFunc(openReplacements, func(replacement Replacement) bool { return replacement.New == driveNum }):
			delete(r.postRebuildChecks, driveNum) // It may finish although FinishReplace reports an error.
		case !stateLoaded && r.Load(ctx, drive, work.JobRebuild, &state) == nil:
			if r.postRebuildChecks[driveNum] = (postRebuildCheck{}); state.Verified {
				r.requestCheck(driveNum, &state)
			}
		case check.requested:
			lastCheckStart, _ := r.LastCheck()
			if reason, _ := r.checkInvalidations.Why(); reason == "" && !r.checkInvalidations.Wanted() && (!check.fullCheck || !lastCheckStart.Equal(check.previousCheckStart)) &&
				drive.SetJob(ctx, work.JobRebuild, nil) == nil {
				r.postRebuildChecks[driveNum] = postRebuildCheck{}
			}
		}
	}
}
