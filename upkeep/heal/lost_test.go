package heal_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestUnavailableDataIsNotReportedLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	w.Vanish(1, "k")
	w.Vanish(2, "k")
	w.Down[3].Store(true) // Of the two intact shards, one is now on an offline drive.
	w.Ask(4, "k")
	w.Heal()
	if status := w.Healer.Status(); upkeeptest.Names(&status, "k") || status.State != health.StateDegraded {
		t.Fatalf("with a drive offline, the status is %+v, want degraded without lost objects", status)
	}
	w.Down[3].Store(false)
	w.Heal()
	w.Whole("k")
}

// If a partition's members change during a repair, the shards are no longer where the old layout
// placed them. The repair must not report that as data loss.
func TestShardsMovedConcurrentlyAreNotLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 25<<10)
	w.Heal()
	for i := uint16(1); i <= 3; i++ {
		w.Vanish(i, "k")
		w.Ask(i, "k")
	}
	originalLayout := w.Healer.Config.Layout
	layout := originalLayout()
	nextLayout, err := layout.WithDrive(placement.Drive{Num: 99, ID: [16]byte{99}})
	if err == nil {
		nextLayout, err = nextLayout.Swap(1, 99, []uint32{layout.PartitionOf(1, []byte("k"))})
	}
	if err != nil {
		t.Fatal(err)
	}
	var layoutChanged atomic.Bool
	w.Rewire(func(config *upkeep.Config) {
		config.Layout = func() *placement.Layout {
			if layoutChanged.Load() {
				return nextLayout
			}
			return layout
		}
	})
	var verifications atomic.Int32
	drives := map[uint16]node.Drive{}
	for i := uint16(1); i <= 4; i++ {
		drive, _ := w.Shards(i)
		drives[i] = &repairHookDrive{Drive: drive, verifications: &verifications, hookAfterVerifications: 4,
			hook: func() { layoutChanged.Store(true) }}
	}
	w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(drives) })
	w.Heal()
	if !layoutChanged.Load() {
		t.Fatal("test setup: the repair verified too few shards to trigger the layout change")
	}
	if status := w.Healer.Status(); upkeeptest.Names(&status, "k") {
		t.Errorf("the object is reported as lost although its partition moved during the repair: %q", status.Why)
	}
	w.Rewire(func(config *upkeep.Config) { config.Layout, config.Drives = originalLayout, w })
	w.Heal()
	if status := w.Healer.Status(); !upkeeptest.Names(&status, "k") {
		t.Errorf("the object is not reported as lost although the layout is stable: %q", status.Why)
	}
}

// Both a multipart object and its upload reference the manifest, but a rebuilt manifest shard
// records only the object as its owner. After the object is re-encoded, the old manifest must not
// be collected as an orphan while the upload still references it.
func TestReplacedManifestIsNotReportedAsLost(t *testing.T) {
	t.Parallel()
	w, ctx := newWorld(t, object.Unversioned), t.Context()
	want, completeUpload := w.Upload("k", 20<<10, 900)
	completeUpload()
	w.Heal()
	w.Vanish(1, "k")
	w.Ask(1, "k")
	w.Heal()
	w.Reduce(3, 1)
	w.Pass(2 * time.Hour)
	if count, err := w.RecodeKey(w.Store, "k", nil); count == 0 || err != nil {
		t.Fatalf("test setup: re-encoded %d parts of the multipart object, want at least 1 (error: %v)", count, err)
	}
	w.Settle()
	if _, err := w.Healer.Orphans(ctx, time.Hour); err != nil {
		t.Fatal(err)
	}
	w.Healer.StartCheck()
	if err := w.Healer.Work(ctx); err != nil {
		t.Fatal(err)
	}
	if lost, _ := w.Healer.Lost(); len(lost) > 0 {
		t.Errorf("after re-encoding and orphan collection, the records %+v are reported as lost, want none", lost)
	}
	w.Reads("k", want)
	w.Swept()
}
