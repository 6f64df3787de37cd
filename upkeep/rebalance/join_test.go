package rebalance_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// A member is offline while another drive is replaced, so it misses the new epochs of its
// partitions. It must catch up when it comes back online.
func TestMemberOfflineDuringSwapRejoins(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.Fill(14)
	w.Heal()
	w.Replace(1, 6)
	w.Down[2].Store(true)
	if err := w.Healer.Parts.Rebuilds.JoinPartitions(context.Background(), w.takeOverReplacement()); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"key-003", "key-006", "new"} {
		// The three online drives acknowledge the write.
		want[key] = w.Put(key, 75<<10)
	}
	w.Delete("key-004")
	delete(want, "key-004")
	w.Settle()
	w.Reborn() // Restart, so that a different process must install the new epochs on drive 2.
	w.Upkeep()
	w.Down[2].Store(false)
	if installed, total := w.countInstalledEpochs(2); installed == total {
		t.Fatal("test setup: the offline member already has the new epochs installed")
	}
	// When drive 2 comes back, too few other members are online to determine the floor of the new
	// epoch. The rejoin must be retried later, although the drive's return is reported only once.
	for _, driveNum := range []uint16{3, 4, 5, 6} {
		w.Down[driveNum].Store(true)
	}
	w.Healer.Returned(2)
	if err := w.Healer.Upkeep(context.Background()); err == nil {
		t.Error("the returned drive rejoined its partitions although too few other members were online to confirm the new epoch")
	}
	for _, driveNum := range []uint16{3, 4, 5, 6} {
		w.Down[driveNum].Store(false)
	}
	w.Upkeep()
	if installed, total := w.countInstalledEpochs(2); installed != total {
		t.Fatalf("the returned member has the current epoch in %d of %d partitions, want all", installed, total)
	}
	w.Rebuilt()
	for range 3 {
		w.Heal()
		w.Upkeep()
	}
	w.EqualDigests()
	w.Same(want)
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after the rebuild, the status is %+v, want healthy", status)
	}
}

// A member hangs while another drive is replaced, and still hangs when the drives are checked under
// the new layout. The member must rejoin once it responds again, even though it never went offline
// and so no return is reported.
func TestMemberHungDuringSwapRejoins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := context.Background()
		w := newWorld(t, object.Unversioned)
		want := w.Fill(14)
		w.Heal()
		w.Upkeep()
		w.Replace(1, 6)
		w.Down[2].Store(true) // Drive 2 misses only the swap.
		if err := w.Healer.Parts.Rebuilds.JoinPartitions(ctx, w.takeOverReplacement()); err != nil {
			t.Fatal(err)
		}
		w.Down[2].Store(false)
		drive, _ := w.Shards(2)
		faultyDrive := &upkeeptest.HungInline{Drive: drive, Release: make(chan struct{})}
		w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(map[uint16]node.Drive{2: faultyDrive}) })
		driveWithTimeout, _ := w.Healer.Drive(2)
		if _, err := driveWithTimeout.InlineShards(ctx, nil); !errs.Is(err, errs.Timeout) {
			t.Fatalf("a call to the hung drive returned %v, want a timeout", err)
		}
		_ = w.Healer.Upkeep(ctx) // Errors are expected because drive 2 hangs.
		if installed, total := w.countInstalledEpochs(2); installed == total {
			t.Fatal("test setup: the hung member already has the new epochs installed")
		}
		close(faultyDrive.Release)
		if err := w.Healer.Wait(ctx); err != nil {
			t.Fatal(err)
		}
		w.Rewire(func(config *upkeep.Config) { config.Drives = w })
		w.Heal()
		w.Upkeep()
		if installed, total := w.countInstalledEpochs(2); installed != total {
			t.Fatalf("the member that responds again has the current epoch in %d of %d partitions, want all", installed, total)
		}
		w.Rebuilt()
		for range 2 {
			w.Heal()
			w.Upkeep()
		}
		if count := w.Repairs(); count != 0 {
			t.Errorf("%d repairs are still queued after the member rejoined, want 0", count)
		}
		w.EqualDigests()
		w.Same(want)
	})
}

// A member is offline during a replacement, so the replacement drive receives every row under the
// first ballot of the new epoch, while the other members keep older ballots. Tombstones must still
// be dropped.
func TestTombstonesAreDroppedAfterASwapThatCopiedEverything(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	// Disable orphan collection, because its consensus round would rewrite the tombstone.
	w.Rewire(func(config *upkeep.Config) { config.OrphanEvery = -1 })
	w.Put("k", 100)
	w.Put("stays", 100)
	w.Heal()
	w.Delete("k")
	w.Settle()
	w.Replace(1, 6)
	w.Down[2].Store(true)
	if err := w.Healer.Parts.Rebuilds.JoinPartitions(context.Background(), w.takeOverReplacement()); err != nil {
		t.Fatal(err)
	}
	w.Down[2].Store(false)
	w.Healer.Returned(2)
	w.Upkeep()
	w.Rebuilt()
	for range 5 {
		w.Heal()
		w.Clock.Pass(time.Hour)
		w.Upkeep()
	}
	if count := w.Heads(); count != 4 {
		t.Errorf("after tombstone collection, the drives store %d copies of object records, want 4 (one per drive for the object that was not deleted); progress: %+v",
			count, w.Healer.Progress())
	}
	w.Whole("stays")
}

// countInstalledEpochs returns the number of partitions for which a drive has the current epoch
// installed, and the total number of the drive's partitions.
func (w *world) countInstalledEpochs(driveNum uint16) (installed, total int) {
	w.T.Helper()
	layout := w.Control.Layout()
	partitions := layout.PartitionsOf(driveNum)
	drive, ok := w.Shards(driveNum)
	if !ok {
		w.T.Fatalf("cannot read the installed epochs of drive %d, because it is offline", driveNum)
	}
	epochs, err := drive.Installed(context.Background(), partitions)
	if err != nil {
		w.T.Fatal(err)
	}
	for i, partition := range partitions {
		if epochs[i] == layout.Group(partition).Epoch {
			installed++
		}
	}
	return installed, len(partitions)
}
