package rebalance_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

// newSingleDriveWorld returns a world whose partitions are all on its first drive, without parity,
// and whose other drives are newly added.
func newSingleDriveWorld(t *testing.T, versioning object.Versioning, driveCount int) *world {
	t.Helper()
	return newSingleDriveWorldWithBits(t, versioning, driveCount, 3)
}

// newSingleDriveWorldWithBits is like newSingleDriveWorld, with 2^bits partitions.
func newSingleDriveWorldWithBits(t *testing.T, versioning object.Versioning, driveCount int, bits uint8) *world {
	t.Helper()
	w := newWorldOf(t, versioning, driveCount)
	drives := w.Control.Layout().Drives()
	layout, err := placement.NewLayout(drives[:1], erasure.Profile{Data: 1}, bits)
	for _, member := range drives[1:] {
		if err == nil {
			layout, err = layout.WithDrive(member)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Control.Present = layout
	return w
}

// widen changes the erasure profile to k+m and opens a plan that extends every partition to k+m
// drives.
func (w *world) widen(control *fakeMoveControl, dataShards, parityShards uint8) {
	w.T.Helper()
	profile := erasure.Profile{Data: dataShards, Parity: parityShards}
	if err := w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) {
		return layout.WithProfile(profile, placement.ReducedProfile(profile))
	}); err != nil {
		w.T.Fatal(err)
	}
	control.startPlan(w.wideningMoves())
}

// wideningMoves returns the moves that extend every partition to the layout's erasure profile.
func (w *world) wideningMoves() (moves []placement.Move) {
	layout := w.Control.Layout()
	for partition := range layout.Partitions() {
		group := layout.Group(partition)
		drives := slices.Clone(layout.Drives())
		for i, pos := int(partition), len(group.Drives); pos < layout.N(); i++ {
			if member := drives[i%len(drives)]; group.Position(member.Num) < 0 {
				moves = append(moves, placement.Move{Partition: partition, Position: pos, To: member.Num})
				pos++
			}
		}
	}
	return moves
}

// reencodeAll re-encodes all data that has an outdated erasure profile. It retries a few times,
// because a slow drive can make an attempt fail.
func (w *world) reencodeAll() {
	w.T.Helper()
	for range 5 {
		if err := w.Recode(); err == nil && w.Old() == 0 {
			return
		}
		w.Heal()
		w.Clock.Pass(time.Hour)
	}
	w.T.Fatalf("after 5 re-encoding attempts, %d data IDs still have an old erasure profile, want 0; jobs: %+v", w.Old(), w.Healer.Status().Jobs)
}

func TestSingleDriveExpandsToMany(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Enabled, 6)
	want := w.Fill(24)
	w.Delete("key-007")
	delete(want, "key-007")
	w.Heal()
	control := w.installFakeMoveControl()
	w.widen(control, 2, 2)
	w.runPlanToCompletion(control)
	layout := w.Control.Layout()
	if layout.Widening() || layout.Group(3).Quorum.W != 3 {
		t.Fatalf("after the plan, %d partitions have fewer drives than the new erasure profile needs, and partition 3 has a write quorum of %d, want 0 and 3",
			layout.Narrow(), layout.Group(3).Quorum.W)
	}
	jobs := w.Healer.Status().Jobs
	if i := slices.IndexFunc(jobs, func(job health.Job) bool { return job.Kind == health.KindMove }); i < 0 ||
		jobs[i].State != health.JobDone || jobs[i].Swaps == 0 || jobs[i].MovesDone != 24 {
		t.Errorf("after expanding the partitions to 4 drives, the jobs are %+v, want a finished move job with 24 moves", jobs)
	}
	w.EqualDigests()
	w.Same(want)
	want["new"], want["new and large"] = w.Put("new", 100), w.Put("new and large", 175<<10)
	// Data written before the expansion is still stored on a single drive. All background jobs must
	// find it there.
	w.Vanish(layout.Group(layout.PartitionOf(1, []byte("new and large"))).Drives[3], "new and large")
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateWorking || !slices.Equal(status.Why, []string{health.AwaitingRecoding}) {
		t.Errorf("after the integrity check, the status is %+v, want only the re-encoding to be pending", status)
	}
	for key := range want {
		w.Whole(key)
	}
	if w.Old() == 0 {
		t.Fatal("test setup: no data has the old erasure profile")
	}
	if !w.Healer.Outstanding(t.Context()).OldProfiles {
		t.Error("the outstanding work includes no re-encoding (OldProfiles = false) although data with the old erasure profile exists")
	}
	w.reencodeAll()
	if w.Healer.Outstanding(t.Context()).OldProfiles {
		if err := w.Recode(); err != nil { // This walk finds no data left to re-encode.
			t.Fatal(err)
		}
		w.Clock.Pass(time.Hour)
		if err := w.Recode(); err != nil || w.Healer.Outstanding(t.Context()).OldProfiles {
			t.Errorf("after all data was re-encoded, old erasure profiles reported as still in use = %v, want false (error: %v)",
				w.Healer.Outstanding(t.Context()).OldProfiles, err)
		}
	}
	if w.Healer.Status().AwaitsRecoding {
		t.Error("the status still reports pending re-encoding (AwaitsRecoding = true) after all data was re-encoded")
	}
	w.Collected()
	w.EqualDigests()
	w.Same(want)
	w.assertReadableWithAnyDriveOffline(want)
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("these shards remain on drives that no longer own them: %v", displaced)
	}
	w.Heal() // Repair any writes that slow drives missed.
	w.Heal()
	if count := w.Repairs(); count != 0 {
		t.Errorf("%d repairs are still queued after expanding the partitions and re-encoding, want 0", count)
	}
}

// One drive of a widened partition is drained, and another is lost and replaced, before the
// existing data has been re-encoded to the new profile.
func TestDrivesOfAWidenedPartitionAreDrainedAndReplaced(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 6)
	want := w.Fill(16)
	w.Heal()
	control := w.installFakeMoveControl()
	w.widen(control, 2, 2)
	w.runPlanToCompletion(control)
	for i := range 6 {
		key := fmt.Sprint("wide-", i)
		want[key] = w.Put(key, 75<<10*(i%3))
	}
	w.Heal()
	control.startPlan(w.drainMoves(1), 1) // Drive 1 stores all data that has the old profile.
	w.runPlanToCompletion(control)
	layout := w.Control.Layout()
	if _, inLayout := layout.Drive(1); inLayout {
		t.Fatal("drained drive 1 is still in the layout")
	}
	w.EqualDigests()
	w.Same(want)
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("these shards remain on drives that no longer own them: %v", displaced)
	}
	w.Same(want)
	w.reencodeAll()
	w.Collected()
	w.Replace(2, 9)
	w.Rebuilt()
	w.Heal()
	w.EqualDigests()
	w.Same(want)
	w.assertReadableWithAnyDriveOffline(want)
}

// Writes, reads and listings continue while partitions are widened.
func TestWideningUnderLoad(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 5)
	want := w.Fill(20)
	w.Heal()
	control := w.installFakeMoveControl()
	w.Healer.Parts.Moves.Batch = 2
	w.widen(control, 2, 2)
	timedMover := &timingMover{Mover: w.Healer.Config.Mover}
	w.Rewire(func(config *upkeep.Config) { config.Mover = timedMover })
	ops := w.runUnderLoad([]int{10, 3000, 75 << 10, 175 << 10}, want, func() { w.runPlanToCompletion(control) })
	t.Logf("%d concurrent operations; %d membership changes, taking %v on average and %v at most", ops, timedMover.swaps,
		timedMover.total/time.Duration(max(timedMover.swaps, 1)), timedMover.longest)
	w.EqualDigests()
	w.Same(want)
	if w.Control.Layout().Widening() {
		t.Errorf("after the plan, %d partitions have fewer drives than the new erasure profile needs, want 0", w.Control.Layout().Narrow())
	}
}
