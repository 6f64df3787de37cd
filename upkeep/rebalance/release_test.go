package rebalance_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
)

// The control plane needs the voter of the first drained drive until the second one has left.
func TestRejectedReleaseDoesNotBlockOtherDrainedDrives(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 6)
	control := w.installFakeMoveControl()
	for _, driveNum := range []uint16{2, 3} {
		moves := w.drainMoves(driveNum)
		for i := range moves {
			// A move must not return a partition to the drive that was emptied first.
			group := w.Control.Layout().Group(moves[i].Partition)
			others := []uint16{1, 4, 5, 6}
			moves[i].To = others[slices.IndexFunc(others, func(num uint16) bool { return group.Position(num) < 0 })]
		}
		control.startPlan(moves)
		w.runPlanToCompletion(control)
	}

	rejected := false
	control.failHook = func(call string) error {
		if call != "release" || rejected {
			return nil
		}
		rejected = true
		return errs.E("test", errs.Busy, "the control plane would lose its majority without this drive")
	}
	control.startPlan(nil, 2, 3)
	if err := w.Healer.Work(t.Context()); err != nil {
		t.Fatal(err)
	}
	jobs := w.Healer.Status().Jobs
	if !slices.ContainsFunc(jobs, func(job health.Job) bool { return strings.Contains(job.LastErr, "lose its majority") }) {
		t.Errorf("the jobs are %+v, want one that reports the rejection", jobs)
	}
	if plan, _ := control.Plan(); !slices.Equal(plan.Leaving, []uint16{2}) {
		t.Fatalf("after the first run, drives %v have yet to leave, want only drive 2", plan.Leaving)
	}
	w.runPlanToCompletion(control)
}

// Moves copy only referenced shards, so the drained drive can have the only remains of a lost upload.
func TestLostWritesDelayTheReleaseOfADrainedDrive(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 6)
	control := w.installFakeMoveControl()
	setRollback := func(value string) {
		drive, _ := w.Shards(3)
		if err := drive.SetJob(t.Context(), "rolled-back", []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	setRollback("detected")
	control.startPlan(w.drainMoves(2))
	w.runPlanToCompletion(control)

	control.startPlan(nil, 2)
	if err := w.Healer.Work(t.Context()); err != nil {
		t.Fatal(err)
	}
	jobs := w.Healer.Status().Jobs
	isExplained := slices.ContainsFunc(jobs, func(job health.Job) bool { return strings.Contains(job.LastErr, "WRITES_LOST") })
	if _, isListed := w.Control.Layout().Drive(2); !isListed || !isExplained {
		t.Fatalf("drive 2 is in the layout: %v, and the jobs are %+v; want it to wait for the acknowledgment", isListed, jobs)
	}
	setRollback("acknowledged")
	w.runPlanToCompletion(control)
}
