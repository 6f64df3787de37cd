package rebalance

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file keeps partitions without a quorum from delaying the rebuild of the others.

// doctorHint ends the errors of jobs that may need the operator.
const doctorHint = "; see `ostraka doctor`"

var (
	errPartitionsNotReassigned = errs.E("rebalance.joinPartitions", errs.Unavailable,
		"some partitions could not be reassigned yet: too few of their drives respond"+doctorHint)
	errRecordsUnreadable = errs.E("rebalance.joinPartitions", errs.Unavailable,
		"some partitions could not be reassigned yet: a drive failed to read their records"+doctorHint)
	errNoReadQuorum = errs.E("rebalance.copyNextPage", errs.Unavailable, "cannot copy shards: some partitions have no read quorum"+doctorHint)
)

// canFindAllRecords reports whether a walk without the offline drives finds every record that still
// exists. Each partition needs a read quorum, to which empty drives do not count, or all of its
// surviving members.
func (f *Filler) canFindAllRecords(layout *placement.Layout, offline, emptyDrives []uint16) bool {
	unusable := func(driveNum uint16) bool {
		return slices.Contains(offline, driveNum) || slices.Contains(emptyDrives, driveNum)
	}
	mayReturn := func(driveNum uint16) bool { return slices.Contains(offline, driveNum) && !f.Retired(driveNum) }
	for partition := range layout.Partitions() {
		if group := layout.Group(partition); cluster.Survivors(group, unusable) < group.Quorum.R &&
			slices.ContainsFunc(group.Drives, mayReturn) {
			return false
		}
	}
	return true
}

// lacksWriteQuorum reports whether a partition cannot be written until retired members are
// replaced.
func lacksWriteQuorum(group placement.Group, retired func(uint16) bool) bool {
	return cluster.Survivors(group, retired) < group.Quorum.W
}

// partialRebuildState is the progress of rebuildPartitionsWithQuorum.
type partialRebuildState struct {
	Partitions int // the number of the drive's partitions at the start of the walk
	After      sweep.Cursor
	Walked     bool
}

// rebuildPartitionsWithQuorum rebuilds what it can while a replacement waits for partitions without
// a quorum. It ignores records that fail, because the replacement does not finish without a
// complete walk.
func (r *Rebuilds) rebuildPartitionsWithQuorum(ctx context.Context, rebuild *rebuildJob, shouldYield func() bool) error {
	dest, ok := r.Drive(rebuild.Replacement.New)
	partitionCount := len(r.Layout().PartitionsOf(rebuild.Replacement.New))
	if !ok || partitionCount == 0 {
		return nil
	}
	progress := &rebuild.state.Partial
	if progress.Partitions != partitionCount {
		*progress = partialRebuildState{Partitions: partitionCount}
	}
	job := &copyJob{state: &rebuild.state.copyProgress, destinations: map[uint16]node.Drive{dest.Num(): dest},
		publishProgress: func() { r.updateStatus(rebuild, func(*health.Job) {}) }}
	for !progress.Walked && !r.Paused() && !r.replacementMustJoin() && !shouldYield() {
		layout := r.Layout()
		online, offline := r.Members(layout)
		page, err := sweep.ReadAroundDamage(ctx, r.Env, layout, online, progress.After.Address(), nil)
		if err != nil {
			return err
		}
		if err := r.Pace.Take(ctx, len(page.List)*work.NominalBytes); err != nil {
			return err
		}
		r.shardCopier.copyRegisters(ctx, job, layout, slices.DeleteFunc(page.List, func(register sweep.Register) bool {
			return cluster.Survivors(register.Group,
				func(driveNum uint16) bool { return slices.Contains(offline, driveNum) }) < register.Group.Quorum.R
		}))
		if ctx.Err() != nil {
			return ctx.Err()
		}
		progress.After, progress.Walked = sweep.CursorOf(page.Next), !page.More
		if err := work.Save(ctx, dest, work.JobRebuild, &rebuild.state); err != nil {
			return err
		}
		job.publishProgress()
	}
	return nil
}
