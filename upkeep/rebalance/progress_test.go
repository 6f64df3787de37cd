package rebalance_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestRebuildEstimateIncludesEmptyObjects(t *testing.T) {
	t.Parallel()
	const objects = 30
	w := newWorld(t, object.Unversioned)
	for i := range objects {
		w.Put(fmt.Sprint("empty-", i), 0)
	}
	w.Heal()
	for _, d := range w.Healer.Local() {
		if _, err := d.Usage(t.Context(), &metadata.UsageRequest{Count: 1000}); err != nil {
			t.Fatal(err)
		}
	}

	// The pause stops the rebuild before its first page.
	w.Replace(1, 6)
	w.Rewire(func(config *upkeep.Config) { config.Drives = w })
	w.Healer.Env.Configure(health.Settings{Paused: true})
	if err := w.Healer.Parts.Rebuilds.Work(t.Context(), func() bool { return false }); err != nil {
		t.Fatal(err)
	}
	if jobs := w.Healer.Parts.Rebuilds.Running(); len(jobs) != 1 || jobs[0].Done != 0 || jobs[0].Total < objects/2 || jobs[0].Total > objects {
		t.Errorf("got the jobs %+v, want a rebuild of up to %d records", jobs, objects)
	}
}

func TestPlanCountsTransferredRepairs(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	w.Put("k", 100)
	w.Heal()
	layout := w.Control.Layout()
	source := layout.Group(layout.PartitionOf(1, []byte("k"))).Drives[0]
	w.Ask(source, "k")
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(source), source)
	if err := w.Healer.Parts.Moves.Work(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	jobs := w.Healer.Status().Jobs
	if !slices.ContainsFunc(jobs, func(job health.Job) bool { return job.Kind == health.KindMove && job.Transferred == 1 }) {
		t.Errorf("got the jobs %+v, want a move with one transferred repair", jobs)
	}
}
