package heal_test

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// These are object sizes for the tests' chunk size of 64 KiB.
const (
	oneChunk      = 20 << 10
	severalChunks = 175 << 10
)

// outage is a world in which one drive is offline, and healing's shard verifications are counted.
type outage struct {
	*world
	offline       uint16
	verifications atomic.Int32
	// hook is called after the verification with the number hookAfter.
	hook      func()
	hookAfter int32
}

// startOutage takes the first member of a key's partition offline. A request that names no member
// lists that one.
func (w *world) startOutage(key string) *outage {
	w.Heal()
	layout := w.Control.Present
	return w.takeOffline(layout.Group(layout.PartitionOf(1, []byte(key))).Drives[0])
}

func (w *world) takeOffline(driveNum uint16) *outage {
	o := &outage{world: w, offline: driveNum}
	w.Down[o.offline].Store(true)
	w.Rewire(func(config *upkeep.Config) { config.Drives = o })
	return o
}

func (o *outage) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := o.World.Shards(driveNum)
	return &repairHookDrive{Drive: drive, verifications: &o.verifications, hookAfterVerifications: o.hookAfter, hook: o.hook}, ok
}

// idle runs passes for an hour without clearing the backoffs, and returns the number of shards that
// they have verified.
func (o *outage) idle() int32 {
	o.T.Helper()
	before := o.verifications.Load()
	for range 6 {
		o.Settle()
		o.runPassAfter(10 * time.Minute)
	}
	return o.verifications.Load() - before
}

// damage flips a byte in the first chunk of a key on an online drive, and returns that drive.
func (o *outage) damage(key string) node.Drive {
	group, _, _ := o.registerOf(key)
	driveNum := group.Drives[1]
	o.Flip(driveNum, o.FirstChunks(key, 0)[driveNum].ID, 4100)
	drive, _ := o.World.Shards(driveNum)
	return drive
}

// expectIntactOnOnlineDrives fails the test unless the offline drive is a key's only problem.
func (o *outage) expectIntactOnOnlineDrives(key string) {
	o.T.Helper()
	inspection, err := o.Store.Inspect(o.T.Context(), "bkt", key, true)
	if err != nil {
		o.T.Fatal(err)
	}
	for _, shard := range inspection.Shards {
		if shard.Drive != o.offline && shard.Status != object.ShardVerified {
			o.T.Errorf("a shard on an online drive was not repaired: %+v", shard)
		}
	}
}

func TestWritesThatMissOnlyOfflineMembersNeedNoReadsAndNoMemory(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Enabled).startOutage("k")
	want := map[string][]byte{}
	for i, size := range []int{100, 3000, oneChunk} {
		key := fmt.Sprint("k", i)
		o.Put(key, oneChunk)
		want[key] = o.Put(key, size)
	}
	for _, when := range []string{"after the writes", "after a restart"} {
		if count := o.idle(); count != 0 {
			t.Errorf("%s, healing verified %d shards, want 0", when, count)
		}
		status := o.Healer.Parts.Passes.CurrentStatus()
		if status.Blocked != len(want) || status.Backlog != len(want) || status.Tracked != 0 {
			t.Errorf("%s, the status is %+v, want %d blocked records and no retry state", when, status, len(want))
		}
		o.Reborn()
	}

	o.Down[o.offline].Store(false)
	o.idle()
	o.Same(want)
	if status := o.Healer.Status(); o.Repairs() != 0 || status.Blocked != 0 {
		t.Errorf("after the drive's return, %d repair rows remain and %d records are blocked, want 0", o.Repairs(), status.Blocked)
	}
}

func TestVersionsWithSeveralChunksAreVerifiedOnce(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Enabled).startOutage("k")
	for _, step := range []struct {
		size int
		want int32
	}{{severalChunks, 3 * 3}, {severalChunks, 3 * 3}, {oneChunk, 3}} {
		o.Put("k", step.size)
		if count := o.idle(); count != step.want {
			t.Errorf("after a write of %d bytes, healing verified %d shards, want only its %d", step.size, count, step.want)
		}
	}
	if wants := o.Healer.Outstanding(t.Context()).Wants; len(wants) != 1 || len(wants[0].Drives) != 1 {
		t.Errorf("the outstanding repairs are %+v, want one that names the offline drive", wants)
	}

	o.Down[o.offline].Store(false)
	o.idle()
	o.Whole("k")
}

// A pass can take minutes, so the layout can change between its start and one of its repairs. If the
// repair took over the earlier verification, a busy key would wait for the retired drive forever.
func TestWaitEndsIfTheOfflineDriveIsReplacedDuringAPass(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Enabled).startOutage("k")
	o.Put("k", severalChunks)
	o.idle()
	o.Put("k", severalChunks)
	o.Settle()
	o.Clock.Pass(time.Hour)
	passes := o.Healer.Parts.Passes
	tasks, err := passes.ReadWorkLists(t.Context())
	if err != nil || len(tasks) != 1 {
		t.Fatalf("test setup: got %d tasks and the error %v, want one task", len(tasks), err)
	}

	o.Replace(o.offline, 5)
	o.Rebuilt()
	before := o.verifications.Load()
	passes.RunTask(t.Context(), tasks[0])

	if count, want := o.verifications.Load()-before, int32(2*3*4); count != want {
		t.Errorf("the repair verified %d shards, want all %d of both versions", count, want)
	}
	if blocked := passes.CurrentStatus().Blocked; blocked != 0 {
		t.Errorf("after the replacement, %d records wait for offline drives, want 0", blocked)
	}
	o.Whole("k")
}

// A drive that does not know the layout lists the first member in its report. A later write must
// not hide that report, although the row then lists only the offline drive.
func TestDamageToWaitingRecordIsRepaired(t *testing.T) {
	t.Parallel()
	for _, size := range []int{oneChunk, severalChunks} {
		o := newWorld(t, object.Enabled).startOutage("k")
		o.Put("k", size)
		o.idle()

		_, addr, _ := o.registerOf("k")
		if err := o.damage("k").AddRepair(t.Context(), metadata.RepairRow{Address: addr, Positions: []uint8{0}}); err != nil {
			t.Fatal(err)
		}
		o.Settle()
		if _, err := o.Store.Delete(t.Context(), "bkt", "k", object.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		o.idle()
		if written := o.Healer.Progress().Shards; written != 1 {
			t.Errorf("healing rewrote %d shards of %d bytes of data, want the damaged one", written, size)
		}
		if count := o.idle(); count != 0 {
			t.Errorf("after the repair of %d bytes, healing verified %d more shards, want 0", size, count)
		}
	}
}

func TestDamageReportedDuringVerificationEndsTheWait(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Unversioned).startOutage("k")
	o.Put("k", severalChunks)
	o.hookAfter = 3 * 3
	o.hook = func() { o.Ask(o.damage("k").Num(), "k") }
	o.idle()
	if count := o.verifications.Load(); count < o.hookAfter {
		t.Fatalf("test setup: only %d shards were verified, so the damage was never injected", count)
	}
	o.expectIntactOnOnlineDrives("k")
}

// putMultipart uploads an object whose parts are inline, have one chunk, and have several chunks.
func (w *world) putMultipart(key string) {
	w.T.Helper()
	ctx := w.T.Context()
	upload, err := w.Store.CreateUpload(ctx, "bkt", key, object.UploadOptions{})
	if err != nil {
		w.T.Fatal(err)
	}
	var parts []object.CompletedPart
	for i, size := range []int{100, oneChunk, severalChunks} {
		part, err := w.Store.PutPart(ctx, "bkt", key, upload.UploadID, i+1, bytes.NewReader(make([]byte, size)), object.PartOptions{Size: int64(size)})
		if err != nil {
			w.T.Fatal(err)
		}
		parts = append(parts, object.CompletedPart{Number: i + 1, ETag: part.ETag})
	}
	if _, err := w.Store.CompleteUpload(ctx, "bkt", key, upload.UploadID, parts, object.CompleteOptions{}); err != nil {
		w.T.Fatal(err)
	}
	w.Settle()
}

func TestReplacedDataIsDeletedWithoutTheOfflineDrive(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	w.putMultipart("k")
	w.Put("large", 768<<10)
	keptContent := w.Put("kept", 768<<10)
	o := w.startOutage("k")

	w.putMultipart("k")
	w.Put("k", oneChunk)
	w.Delete("large")
	w.Settle()
	w.runPassAfter(time.Second)
	w.Reborn() // The grace periods start again.
	o.idle()
	for _, key := range []string{"k", "large"} {
		addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}
		group := w.Control.Present.Group(w.Control.Present.PartitionOf(1, addr.Key))
		view, err := w.Meta.Read(t.Context(), group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
		if err != nil {
			t.Fatal(err)
		}
		if len(view.State.Dead) != 0 {
			t.Errorf("the record of %s lists %d replaced objects after their grace period, want 0", key, len(view.State.Dead))
		}
	}
	if count := o.idle(); count != 0 {
		t.Errorf("after the deletion, healing verified %d more shards, want 0", count)
	}

	// Orphan collection deletes the returned drive's share, and nothing else.
	w.Down[o.offline].Store(false)
	w.Healer.Returned(o.offline)
	for range 2 {
		w.Collected()
		w.Clock.Pass(24 * time.Hour)
		w.Upkeep()
	}
	live := map[erasure.DataID]bool{w.DataOf("k"): true, w.DataOf("kept"): true}
	drive, _ := w.Shards(o.offline)
	rows, err := drive.ShardRows(t.Context(), erasure.DataID{}, 0, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range rows {
		if !live[row.ID.Data] {
			t.Errorf("two days after its return, the drive still has shard %v of the deleted %+v", row.ID, row.Address)
		}
	}
	w.Whole("k")
	w.Same(map[string][]byte{"kept": keptContent})
}

// If the offline drive is not a member of the key's partition, a write can leave the repair rows
// unchanged.
func TestStatusNamesOfflineDriveAfterWriteThatMissesNoDrive(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 6)
	w.Heal()
	group := w.Control.Present.Group(w.Control.Present.PartitionOf(1, []byte("k")))
	offline := uint16(1)
	for group.Position(offline) >= 0 {
		offline++
	}
	o := w.takeOffline(offline)
	o.Put("k", 40*64<<10) // so many chunks that the offline drive should have one
	o.idle()

	o.Delete("k")
	if count := o.idle(); count != 0 {
		t.Errorf("after a delete marker was added, healing verified %d shards, want 0", count)
	}
	if wants := o.Healer.Outstanding(t.Context()).Wants; len(wants) != 1 || len(wants[0].Drives) != 1 {
		t.Errorf("the outstanding repairs are %+v, want one that names the offline drive", wants)
	}
}

// The mark of an interrupted write stays while a member is offline. A verification covers only the
// mark that it has seen.
func TestUnsettledMarksAreVerifiedOnce(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Unversioned).startOutage("k")
	o.Put("k", oneChunk)
	o.Settle()
	for write := range 2 {
		o.useReplicas(decisionDroppingDrives{world: o.world})
		o.Put("k", oneChunk)
		o.useReplicas(o.world)
		o.damage("k")
		o.idle()
		o.expectIntactOnOnlineDrives("k")

		o.Reborn()
		count := o.idle()
		marks, _ := o.Marks()
		if tracked := o.Healer.Parts.Passes.CurrentStatus().Tracked; count != 0 || tracked != 0 || marks == 0 {
			t.Errorf("after write %d and a restart, healing verified %d shards and tracks %d records with %d marks, want only marks",
				write, count, tracked, marks)
		}
	}
}

// The repair row lists only the drive that has missed the write, even after a repair has failed on
// another drive.
func TestFailedRepairIsRetriedAfterTheListedDriveGoesOfflineAgain(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Unversioned).startOutage("k")
	o.Put("k", oneChunk)
	o.Settle()
	damaged := o.damage("k").Num()

	o.Down[o.offline].Store(false)
	o.Rewire(func(config *upkeep.Config) {
		config.Drives = o.WithConditions(map[uint16]upkeeptest.Condition{damaged: upkeeptest.Busy})
	})
	o.runPassAfter(time.Second)
	if failing := o.Healer.Status().Failing; failing != 1 {
		t.Fatalf("test setup: %d repairs have failed, want 1", failing)
	}

	o = o.takeOffline(o.offline)
	o.idle()
	o.expectIntactOnOnlineDrives("k")
	if count := o.idle(); count != 0 {
		t.Errorf("after the repair, healing verified %d more shards, want 0", count)
	}
}

// unsettlingReplicas lets the drives learn that a write was chosen, but not which members have
// missed it. That happens if the writer crashes while it waits for a member.
type unsettlingReplicas struct{ *world }

func (r unsettlingReplicas) Replica(driveNum uint16) (metadata.Replica, bool) {
	drive, ok := r.Shards(driveNum)
	return unsettlingDrive{drive}, ok
}

type unsettlingDrive struct{ node.Drive }

func (d unsettlingDrive) Decide(ctx context.Context, decisions []metadata.Decision) error {
	var unsettled []metadata.Decision
	for _, decision := range decisions {
		decision.Missing = nil
		decision.Settled = false
		unsettled = append(unsettled, decision)
	}
	return d.Drive.Decide(ctx, unsettled)
}

// A verification must not cover a recent mark that is the only sign of a write that a second
// offline member has missed.
func TestSecondOfflineDriveGetsInterruptedWriteAfterItsReturn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Heal()
	members := w.Control.Present.Group(w.Control.Present.PartitionOf(1, []byte("k"))).Drives
	second := members[1]
	w.Down[second].Store(true)
	w.useReplicas(unsettlingReplicas{w})
	w.Put("k", oneChunk)
	w.useReplicas(w)
	_, addr, _ := w.registerOf("k")

	o := w.takeOffline(members[0])
	for _, driveNum := range members[2:] {
		drive, _ := w.Shards(driveNum)
		if err := drive.AddRepair(t.Context(), metadata.RepairRow{Address: addr, Positions: []uint8{0}}); err != nil {
			t.Fatal(err)
		}
	}
	w.runPassAfter(time.Second)

	w.Down[second].Store(false)
	w.Healer.Returned(second)
	w.Upkeep()
	o.idle()
	o.expectIntactOnOnlineDrives("k")
}

// startLongOutage is like startOutage, but the repair rows of other keys exceed one pass.
func (w *world) startLongOutage(key string) *outage {
	o := w.startOutage(key)
	limits := &w.Healer.Parts.Passes.Limits
	limits.Pending = 5
	limits.Page = 2
	for i := range 20 {
		w.Put(fmt.Sprint("backlog-", i), 100)
	}
	return o
}

func TestLongBacklogIsNotBlockedAfterTheDriveReturns(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Unversioned).startLongOutage("k")
	o.idle()
	if status := o.Healer.Status(); status.Blocked == 0 {
		t.Fatal("no record is blocked during the outage")
	}

	o.Down[o.offline].Store(false)
	o.runPassAfter(time.Second)
	if status := o.Healer.Status(); status.Blocked != 0 || !status.MoreBacklog {
		t.Errorf("after the return, %d records are blocked and MoreBacklog is %v, want 0 and true", status.Blocked, status.MoreBacklog)
	}
}

func TestUnsettledMarksAreNotVerifiedAgainInLongBacklog(t *testing.T) {
	t.Parallel()
	o := newWorld(t, object.Unversioned).startLongOutage("k")
	o.useReplicas(decisionDroppingDrives{world: o.world})
	o.Put("k", oneChunk)
	o.Upload("parts", oneChunk)
	_, complete := o.Upload("completed", oneChunk)
	complete()
	o.useReplicas(o.world)

	idleForLong := func() (verifications int32) {
		for range 20 { // Each pass reads only a part of one drive's lists.
			verifications += o.idle()
		}
		return verifications
	}
	if idleForLong() == 0 {
		t.Fatal("the interrupted writes were not verified")
	}
	if count := idleForLong(); count != 0 {
		t.Errorf("healing verified %d more shards, want 0", count)
	}
}

// With reduced redundancy, a member may store only the row.
func TestInterruptedWriteIsNotVerifiedAgainIfOfflineMemberNeedsNoShard(t *testing.T) {
	t.Parallel()
	for pos := range 4 {
		w := newWorld(t, object.Unversioned)
		w.Heal()
		o := w.takeOffline(w.Control.Present.Group(w.Control.Present.PartitionOf(1, []byte("k"))).Drives[pos])
		o.useReplicas(decisionDroppingDrives{world: w})
		o.PutReduced("k", oneChunk)
		o.useReplicas(w)
		o.idle()
		if count := o.idle(); count != 0 {
			t.Errorf("with member %d offline, healing verified %d more shards, want 0", pos, count)
		}
	}
}
