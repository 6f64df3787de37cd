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

// isOnlyIncompleteDrive reports whether the job's destination is the only drive that is missing
// shards, and all data has parity. Otherwise, a chunk after the first may have no shard row left by
// which a walk could find it.
func (r *Rebuilds) isOnlyIncompleteDrive(ctx context.Context, job *copyJob) bool {
	layout := r.Layout()
	_, offline := r.Members(layout)
	if len(offline) > 0 {
		return false
	}

	hasParity := layout.Profile().Parity > 0 && layout.Reduced().Parity > 0
	wasWidened := layout.FirstWidth() != layout.N() // The profile before a widening is unknown.
	if !hasParity || wasWidened {
		return false
	}

	for _, drive := range r.shardCopier.scopeOf(job, layout).onlineDrives {
		rebuilding, err := r.Incomplete(ctx, drive)
		isDestination := job.destinations[drive.Num()] != nil
		if !isDestination && (rebuilding || err != nil) {
			return false
		}
	}
	return true
}

// requestCheck requests the check that follows the rebuild of a drive.
func (r *Rebuilds) requestCheck(driveNum uint16, state *rebuildState) {
	previousCheckStart, partialCheckSuffices := r.LastCheck()
	hasUnrepairedData := state.Bad > state.Repaired
	fullCheck := !state.OnlyFailure || hasUnrepairedData || !partialCheckSuffices
	r.postRebuildChecks[driveNum] = postRebuildCheck{
		requested:          true,
		fullCheck:          fullCheck,
		previousCheckStart: previousCheckStart,
	}

	if !fullCheck {
		// A partial check covers the drives that are recorded as having been offline.
		r.checkInvalidations.RecordOffline(driveNum)
		r.AskJobs.Kick()
		return
	}
	r.checkInvalidations.Invalidate("a drive was replaced")
	r.checkInvalidations.StartCheck()
}

// UpdateOwedChecks repeats the requests that a restart has lost, and deletes the state of the
// rebuilds whose request has taken effect. After a start, the list of open replacements may be
// incomplete.
func (r *Rebuilds) UpdateOwedChecks(ctx context.Context) {
	openReplacements := r.Replacements()
	for _, drive := range r.Local() {
		driveNum := drive.Num()
		fillsDrive := func(replacement Replacement) bool { return replacement.New == driveNum }
		check, stateLoaded := r.postRebuildChecks[driveNum]
		switch {
		case slices.ContainsFunc(openReplacements, fillsDrive):
			// Load the state again later: the rebuild may finish although FinishReplace reports an
			// error.
			delete(r.postRebuildChecks, driveNum)
		case !stateLoaded:
			r.repeatCheckRequest(ctx, drive)
		case check.requested && r.hasTakenEffect(check):
			if err := drive.SetJob(ctx, work.JobRebuild, nil); err == nil {
				r.postRebuildChecks[driveNum] = postRebuildCheck{}
			}
		}
	}
}

// repeatCheckRequest requests a check if the drive stores the state of a finished rebuild. If the
// state cannot be read, the next call of UpdateOwedChecks tries again.
func (r *Rebuilds) repeatCheckRequest(ctx context.Context, drive node.Drive) {
	var state rebuildState
	if err := r.Load(ctx, drive, work.JobRebuild, &state); err != nil {
		return
	}
	r.postRebuildChecks[drive.Num()] = postRebuildCheck{}
	if state.Verified {
		r.requestCheck(drive.Num(), &state)
	}
}

// hasTakenEffect reports whether a requested check would survive a restart: the checker has
// accepted all requests and, for a full check, has started a new one.
func (r *Rebuilds) hasTakenEffect(check postRebuildCheck) bool {
	lastCheckStart, _ := r.LastCheck()
	unsavedReason, _ := r.checkInvalidations.UnsavedReason()
	if unsavedReason != "" || r.checkInvalidations.CheckRequested() {
		return false
	}
	return !check.fullCheck || !lastCheckStart.Equal(check.previousCheckStart)
}
