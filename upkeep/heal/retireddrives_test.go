package heal_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// A copy of drive 1 has the second shard that each object needs. The walk pauses after every data
// ID.
func TestRetiredDriveSuppliesOnlyReferencedShards(t *testing.T) {
	t.Parallel()
	w, want := &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}, map[string][]byte{}
	for i, size := range []int{25 << 10, 75 << 10, 25 << 10, 75 << 10} {
		key := fmt.Sprint("photos/", i)
		want[key] = w.Put(key, size)
	}
	w.Put("deleted", 25<<10)
	w.Heal()
	retiredDrive, err := disk.OpenReadOnly(w.FS.CrashClone(vfs.CrashCloneCfg{}), w.Paths[0], disk.Options{})
	if err != nil || retiredDrive.Damage != nil {
		t.Fatalf("opening the copy of the drive returned %+v and error %v, want an undamaged drive", retiredDrive, err)
	}
	defer retiredDrive.Close()
	w.Delete("deleted")
	for key := range want {
		for driveNum := range uint16(3) {
			w.Vanish(driveNum+1, key)
		}
	}

	calls, unusedShards := 0, 0
	for cursor := ""; calls == 0 || cursor != ""; calls++ {
		counts, next, err := w.Healer.Parts.Shards.RestoreFrom(t.Context(), retiredDrive, cursor, func() bool { return false })
		if err != nil || counts.Failed+counts.Damaged+counts.Present > 0 || calls > 10 {
			t.Fatalf("copying shards from the retired drive (call %d, cursor %q) returned %+v and error %v, want only copied and unused shards",
				calls, cursor, counts, err)
		}
		cursor, unusedShards = next, unusedShards+counts.Unused
	}
	if calls != len(want)+1 || unusedShards != 1 {
		t.Errorf("copying shards from the retired drive took %d calls and found %d unused shards, want %d calls (one per object) and 1 unused shard", calls,
			unusedShards, len(want)+1)
	}
	w.Heal()
	for key, content := range want {
		w.Reads(key, content)
		w.Whole(key)
	}
}

// A repair finds a shard missing and has too few sources. The shard is attached before the repair
// creates its file.
func TestFailingRepairKeepsAShardThatWasJustAttached(t *testing.T) {
	t.Parallel()
	w := &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}
	want := w.Put("photo", 25<<10)
	w.Heal()
	retiredDrive, err := disk.OpenReadOnly(w.FS.CrashClone(vfs.CrashCloneCfg{}), w.Paths[0], disk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer retiredDrive.Close()
	for driveNum := range uint16(3) {
		w.Vanish(driveNum+1, "photo")
	}
	var attached atomic.Bool
	attachRetiredDrive := upkeeptest.Fault(func(_ uint16, request any) error {
		if _, createsShard := request.(disk.ShardSpec); createsShard && !attached.Swap(true) {
			if counts, _, err := w.Healer.Parts.Shards.RestoreFrom(t.Context(), retiredDrive, "",
				func() bool { return true }); err != nil || counts.Copied != 1 {
				t.Errorf("copying shards from the retired drive during a repair returned %+v and error %v, want 1 copied shard", counts, err)
			}
		}
		return nil
	})
	w.Fault.Store(&attachRetiredDrive)
	w.Ask(4, "photo")
	w.Heal()
	w.Reads("photo", want)
}

func TestRepairOfALostObjectIsRetriedWithoutItsBackoff(t *testing.T) {
	t.Parallel()
	w := &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}
	want := w.Put("photo", 25<<10)
	w.Heal()
	retiredDrive, err := disk.OpenReadOnly(w.FS.CrashClone(vfs.CrashCloneCfg{}), w.Paths[0], disk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer retiredDrive.Close()
	for driveNum := range uint16(3) {
		w.Vanish(driveNum+1, "photo")
	}
	addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("photo")}
	if err := w.Healer.Parts.Lists.QueueRepair(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	// runPassAndCountFailures runs a pass after the given time, and returns the number of repairs
	// that failed in it.
	runPassAndCountFailures := func(delay time.Duration) int {
		failuresBefore := w.Healer.Parts.Passes.Snapshot().Failed
		w.Pass(delay)
		if err := w.Healer.Pass(t.Context()); err != nil {
			t.Fatal(err)
		}
		return int(w.Healer.Parts.Passes.Snapshot().Failed - failuresBefore)
	}
	reachLongestBackoff := func() {
		for range 8 {
			runPassAndCountFailures(time.Hour)
		}
		if n := runPassAndCountFailures(time.Minute); n != 0 {
			t.Fatalf("the lost object's repair was attempted %d times during its backoff, want 0", n)
		}
	}

	reachLongestBackoff()
	w.Healer.StartCheck()
	if n := runPassAndCountFailures(0); n != 1 {
		t.Errorf("the lost object's repair was attempted %d times after an operator started an integrity check, want 1", n)
	}

	reachLongestBackoff()
	counts, _, err := w.Healer.Parts.Shards.RestoreFrom(t.Context(), retiredDrive, "", func() bool { return true })
	if err != nil || counts.Copied != 1 {
		t.Fatalf("copying shards from the retired drive returned %+v and error %v, want one copied shard", counts, err)
	}
	runPassAndCountFailures(time.Minute)
	w.Whole("photo")
	w.Reads("photo", want)
}

// rejectionHookDrive is a drive that calls hook when it rejects the replacement of a shard.
type rejectionHookDrive struct {
	node.Drive
	hook func()
}

func (d rejectionHookDrive) CreateShard(ctx context.Context, spec disk.ShardSpec) (disk.ShardWriter, error) {
	writer, err := d.Drive.CreateShard(ctx, spec)
	if err != nil && spec.Replace {
		d.hook()
	}
	return writer, err
}

func TestAttachWaitsForARepairThatIsWritingTheShard(t *testing.T) {
	t.Parallel()
	w := &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}
	want := w.Put("photo", 25<<10)
	w.Heal()
	retiredDrive, err := disk.OpenReadOnly(w.FS.CrashClone(vfs.CrashCloneCfg{}), w.Paths[0], disk.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer retiredDrive.Close()
	row := w.FirstChunks("photo", 0)[1]
	for driveNum := range uint16(3) {
		w.Vanish(driveNum+1, "photo")
	}
	drive, _ := w.Shards(1)
	repair, err := drive.CreateShard(t.Context(), disk.ShardSpec{ID: row.ID, FileSize: row.Size})
	if err != nil {
		t.Fatal(err)
	}
	w.Rewire(func(config *upkeep.Config) {
		config.Drives = w.Patched(map[uint16]node.Drive{1: rejectionHookDrive{drive, repair.Abort}})
	})
	counts, _, err := w.Healer.Parts.Shards.RestoreFrom(t.Context(), retiredDrive, "", func() bool { return true })
	if err != nil || counts.Copied != 1 || counts.Failed != 0 {
		t.Fatalf("copying from the retired drive returned %+v and error %v, want one copied shard", counts, err)
	}
	w.Reads("photo", want)
}
