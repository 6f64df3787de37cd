package server

import (
	"context"
	"log/slog"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// This file handles the aftermath of a recovery of the control plane: diverged histories, and
// forgotten buckets.

// stateSaver returns the function that backs up a state before a rejoin discards it.
func stateSaver(s *stack, cfg *config.Server, log *slog.Logger) func(*cluster.State) (string, error) {
	return func(state *cluster.State) (string, error) { return backupDrives(s, cfg).SaveDiscarded(state, log) }
}

// maxForgottenBuckets limits the forgotten buckets that one process reports.
const maxForgottenBuckets = 16

// conflictFindings returns the finding for a conflict of histories, which may be nil.
func conflictFindings(state *cluster.State, conflict *cluster.Conflict) []doctor.Finding {
	if conflict == nil {
		return nil
	}
	v := doctor.Divergence{Stopped: conflict.Outcome != cluster.Continues, OthersStopped: conflict.Outcome != cluster.Yields}
	for _, n := range conflict.Rivals {
		v.Others = append(v.Others, state.UniqueName(n))
	}
	slices.Sort(v.Others)
	return []doctor.Finding{v.Finding()}
}

// findForgottenBuckets returns a finding for each bucket whose ID a recovery has skipped, and of which
// a drive has records. It reads no drive if there was no recovery, and skips a drive that fails.
func findForgottenBuckets(ctx context.Context, state *cluster.State, drives []*disk.Drive) (list []doctor.Finding) {
	var ids []uint64
	for first, limit := range state.SkippedBuckets() {
		for _, d := range drives {
			for next := first; len(ids) < maxForgottenBuckets; {
				id, err := d.NextBucket(ctx, next, limit)
				if err != nil || id == 0 {
					break
				}
				if _, exists := state.BucketByID(id); !exists && !slices.Contains(ids, id) {
					ids = append(ids, id)
				}
				next = id + 1
			}
		}
	}

	slices.Sort(ids)
	for _, id := range ids {
		list = append(list, doctor.ForgottenBucket(id))
	}
	return list
}
