package verify_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/verify"
	"github.com/ostraka/ostraka/upkeep/work"
)

// runDueScrubSteps runs scrub steps on a drive for as long as a step is due.
func (w *world) runDueScrubSteps(driveNum uint16) int {
	w.T.Helper()
	ctx := context.Background()
	drive, ok := w.Healer.Drive(driveNum)
	if !ok {
		w.T.Fatalf("test setup: cannot scrub drive %d, because it is offline", driveNum)
	}
	scrub := w.Healer.Parts.Scrubs.MarkRunning(driveNum)
	if err := w.Healer.Load(ctx, drive, work.JobScrub, &scrub.State); err != nil {
		w.T.Fatal(err)
	}
	for count := 0; ; count++ {
		wait, err := w.Healer.Parts.Scrubs.ScrubStep(ctx, drive, scrub)
		if err != nil {
			w.T.Fatal(err)
		}
		if wait > 0 {
			return count
		}
	}
}

func TestScrubFindsDamageAndHealingRepairsIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(14)
	w.Heal()
	inspection, err := w.Store.Inspect(context.Background(), "bkt", "key-006", false)
	if err != nil {
		t.Fatal(err)
	}
	id, err := erasure.ParseDataID(inspection.DataID)
	if err != nil {
		t.Fatal(err)
	}
	shard := inspection.Shards[len(inspection.Shards)-1] // Pick a shard of the last chunk.
	w.Flip(shard.Drive, erasure.ShardID{Data: id, Chunk: uint32(shard.Chunk), Index: uint8(shard.Index)}, 4096+17)
	for driveNum := uint16(1); driveNum <= 4; driveNum++ {
		w.Healer.StartScrub(driveNum)
		w.runDueScrubSteps(driveNum)
	}
	damaged := int64(0)
	for _, status := range w.Healer.Scrubs() {
		damaged += status.Bad
		if status.State != health.JobWaiting || status.LastDone.IsZero() || status.Shards == 0 {
			t.Errorf("after scrubbing every drive, the scrub status is %+v, want a finished scrub with verified shards", status)
		}
	}
	if damaged != 1 || w.Repairs() == 0 {
		t.Fatalf("the scrubs found %d damaged shards and queued %d repairs, want 1 and at least 1", damaged, w.Repairs())
	}
	w.Heal()
	w.Whole("key-006")
	if count := w.Repairs(); count != 0 {
		t.Errorf("%d repairs are still queued after healing the damaged shard, want 0", count)
	}
}

func TestScrubResumesAfterRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range 5 * verify.ScrubStepShards {
		w.Put(fmt.Sprintf("k%04d", i), 10)
	}
	w.Heal()
	if count := w.runDueScrubSteps(1); count == 0 {
		t.Fatal("the first scrub step did not run immediately")
	}
	status := w.Healer.Scrubs()[0]
	if status.Begun.IsZero() || status.Done <= 0 || status.Done > 0.5 || status.Shards != verify.ScrubStepShards {
		t.Fatalf("after the first step, the scrub status is %+v, want a running scrub that has verified one step's worth of shards (ScrubStepShards)", status)
	}
	w.Reborn()
	w.Clock.Pass(15 * 24 * time.Hour)
	w.runDueScrubSteps(1)
	if status = w.Healer.Scrubs()[0]; status.Done < 0.5 || status.Done > 0.9 {
		t.Errorf("after half of the scrub period, the scrub status is %+v, want 50 to 90 percent done", status)
	}
	w.Healer.Configure(health.Settings{ScrubPaused: true})
	w.Clock.Pass(14 * 24 * time.Hour)
	if count := w.runDueScrubSteps(1); count != 0 || w.Healer.Scrubs()[0].State != health.JobPaused {
		t.Errorf("the paused scrub ran %d steps and has the status %+v, want 0 and paused", count, w.Healer.Scrubs()[0])
	}
	w.Healer.Configure(health.Settings{})
	w.runDueScrubSteps(1)
	if status = w.Healer.Scrubs()[0]; status.LastDone.IsZero() || !status.Begun.IsZero() ||
		status.Shards < 5*verify.ScrubStepShards || status.Bad != 0 {
		t.Errorf("after the scrub period, the scrub status is %+v, want a finished scrub that found no damage", status)
	}
	if count := w.runDueScrubSteps(1); count != 0 {
		t.Errorf("the scrub ran %d steps before the next scrub of the drive was due, want 0", count)
	}
}

// repairRejectingDrive is a drive that rejects repair rows.
type repairRejectingDrive struct{ node.Drive }

func (repairRejectingDrive) AddRepair(context.Context, metadata.RepairRow) error { return errStalled }

func TestScrubRepeatsStepIfRepairCannotBeQueued(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	w.corruptShard(1, "k")
	ctx := context.Background()
	drive, _ := w.Shards(1)
	w.Healer.StartScrub(1)
	scrub := w.Healer.Parts.Scrubs.MarkRunning(1)
	if _, err := w.Healer.Parts.Scrubs.ScrubStep(ctx, repairRejectingDrive{drive}, scrub); err == nil {
		t.Error("the scrub step succeeded although its repair could not be queued")
	}
	if count := w.Repairs(); count != 0 {
		t.Fatalf("%d repairs are queued although the drive rejected them, want 0", count)
	}
	w.runDueScrubSteps(1)
	if count := w.Repairs(); count == 0 {
		t.Error("the failed scrub step was not repeated: no repair is queued")
	}
	w.Heal()
	w.Whole("k")
}
