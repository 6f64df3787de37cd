package heal_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

func TestTombstonesAreDroppedSoon(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range 20 {
		w.Put(fmt.Sprintf("k%02d", i), []int{100, 20 << 10, 175 << 10}[i%3])
	}
	w.Put("stays", 100)
	for i := range 20 {
		w.Delete(fmt.Sprintf("k%02d", i))
	}
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	if count := w.Heads(); count != 4 {
		t.Errorf("after tombstone collection, %d object rows remain, want 4 (the live object on each drive); progress: %+v",
			count, w.Healer.Progress())
	}
	w.Whole("stays")
	w.Put("k00", 10)
	w.Heal()
	w.Whole("k00")
}

// Repair passes keep seeing a deleted object's garbage rows during the grace period, long after its
// tombstone was dropped. They must not start tracking the tombstone again.
func TestDroppedTombstoneIsNotHintedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range 20 {
		w.Put(fmt.Sprint(i), 100)
	}
	w.Heal()
	for i := range 20 {
		w.Delete(fmt.Sprint(i))
	}
	tombstoneCollector := w.Healer.Parts.Tombs
	for i, want := range []int{20, 0, 0} {
		w.Heal()
		if count := tombstoneCollector.CandidateCount(); count != want {
			t.Errorf("after repair pass %d, %d tombstones are tracked for removal, want %d", i, count, want)
		}
		w.Clock.Pass(time.Hour)
		w.Upkeep()
	}
	if count := w.Heads(); count != 0 {
		t.Errorf("%d tombstone rows remain after the objects were deleted and collected, want 0", count)
	}
	w.Put("back", 100)
	w.Delete("back")
	if w.Heal(); tombstoneCollector.CandidateCount() != 1 {
		t.Errorf("%d tombstones are tracked for removal after another deletion, want 1", tombstoneCollector.CandidateCount())
	}
}

func TestTombstonesStayWhileADriveIsOffline(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Heal()
	w.Down[1].Store(true)
	w.Delete("k")
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	if count := w.Heads(); count != 3 {
		t.Fatalf("after a deletion with one drive offline, the 3 online drives have %d tombstone rows, want 3", count)
	}
	w.Down[1].Store(false)
	w.Healer.Returned(1)
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	if count := w.Heads(); count != 0 {
		t.Errorf("%d tombstone rows remain after the objects were deleted and collected, want 0", count)
	}
	if _, err := w.Store.Get(context.Background(), "bkt", "k", object.GetOptions{}); !errs.Is(err, errs.NotFound) {
		t.Errorf("reading the deleted object returned %v, want NotFound", err)
	}
}

func TestDailyScanFindsMissedTombstones(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Heal()
	w.Delete("k")
	w.Settle()
	clearGarbageLists(w)
	w.Heal()
	w.Upkeep()
	w.Clock.Pass(time.Hour)
	w.Upkeep()
	if count := w.Heads(); count != 4 {
		t.Fatalf("%d tombstone rows exist before the daily scan, want 4", count)
	}
	w.Clock.Pass(24 * time.Hour)
	w.Upkeep() // The daily scan finds the tombstones.
	for range 3 {
		// The garbage rows are gone, so this takes several passes: the consensus round that deletes
		// the shards also rewrites the tombstone.
		w.Heal()
		w.Upkeep()
	}
	if count := w.Heads(); count != 0 {
		t.Errorf("%d tombstone rows remain after the daily scan, want 0; progress: %+v", count, w.Healer.Progress())
	}
}

// clearGarbageLists clears the garbage rows of all drives before a pass sees them.
func clearGarbageLists(w *world) {
	w.T.Helper()
	for _, drive := range w.Healer.Config.Local() {
		garbage, err := drive.Garbage(context.Background(), w.Clock.Now().Add(time.Hour), 100)
		if err == nil {
			err = drive.ClearGarbage(context.Background(), garbage)
		}
		if err != nil {
			w.T.Fatal(err)
		}
	}
}

func TestTombstonesBeyondTableLimitAreDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // Use virtual time so that no drive call times out.
		w := newWorld(t, object.Unversioned)
		w.Healer.Parts.Tombs.SetMaxCandidates(8)
		w.Put("stays", 100)
		for i := range 30 {
			w.Put(fmt.Sprint(i), 0)
		}
		w.Heal()
		for i := range 30 {
			w.Delete(fmt.Sprint(i))
		}
		w.Settle()
		clearGarbageLists(w)
		w.Upkeep()
		w.Clock.Pass(25 * time.Hour)
		for i := range 8 {
			w.Heal()
			if tombstoneCollector := w.Healer.Parts.Tombs; i == 1 { // By now the scan has found some tombstones.
				droppedBefore := tombstoneCollector.Dropped.Load()
				w.Healer.Came.Store(true)
				if err := tombstoneCollector.Drop(t.Context()); err != nil || tombstoneCollector.Dropped.Load() != droppedBefore {
					t.Errorf("%d tombstones were dropped before a returned drive had caught up, want 0 (error: %v)",
						tombstoneCollector.Dropped.Load()-droppedBefore, err)
				}
			}
			w.Upkeep()
		}
		if count := w.Heads(); count != 4 {
			t.Errorf("after tombstone collection, %d object rows remain, want 4 (the live object on each drive); progress: %+v",
				count, w.Healer.Progress())
		}
	})
}

func TestBlockedTombstonesDoNotDelayOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // Use virtual time so that no drive call times out.
		const offlineDrive = 1
		w := newWorldOf(t, object.Unversioned, 6)
		w.Healer.Parts.Tombs.SetMaxCandidates(8)
		layout, blockedKeys := w.Control.Present, 0
		for i := range 60 {
			key := fmt.Sprint(i)
			w.Put(key, 0)
			if slices.Contains(layout.Group(layout.PartitionOf(1, []byte(key))).Drives, offlineDrive) {
				blockedKeys++
			}
		}
		w.Heal()
		w.Down[offlineDrive].Store(true)
		for i := range 60 {
			w.Delete(fmt.Sprint(i))
		}
		for range 12 {
			clearGarbageLists(w)
			w.Heal()
			w.Upkeep()
		}
		if count, want := w.Heads(), blockedKeys*(layout.N()-1); blockedKeys < 8 || count != want {
			t.Errorf("with drive %d offline, %d tombstone rows remain, want the %d rows of its %d keys (at least 8 keys); progress: %+v",
				offlineDrive, count, want, blockedKeys, w.Healer.Progress())
		}
		w.Down[offlineDrive].Store(false)
		w.Healer.Returned(offlineDrive)
		for range 12 {
			clearGarbageLists(w)
			w.Heal()
			w.Upkeep()
		}
		if count := w.Heads(); count != 0 {
			t.Errorf("%d tombstone rows remain with all drives online, want 0; progress: %+v", count, w.Healer.Progress())
		}
	})
}

func TestDailyScanFindsUnlistedDeadManifest(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	upload, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	part, err := w.Store.PutPart(ctx, "bkt", "k", upload.UploadID, 1, bytes.NewReader(make([]byte, 100)),
		object.PartOptions{Size: 100})
	if err != nil {
		t.Fatal(err)
	}
	parts := []object.CompletedPart{{Number: 1, ETag: part.ETag}}
	if _, err := w.Store.CompleteUpload(ctx, "bkt", "k", upload.UploadID, parts, object.CompleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Heal()
	w.Put("k", 100)
	w.Settle()
	for _, drive := range w.Healer.Config.Local() { // Simulate the loss of the garbage lists.
		garbage, err := drive.Garbage(ctx, w.Clock.Now().Add(time.Hour), 100)
		if err == nil && len(garbage) == 0 {
			t.Errorf("test setup: drive %d has no garbage list entries to remove", drive.Num())
		}
		if err == nil {
			err = drive.ClearGarbage(ctx, garbage)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	countUploadLeftovers := func() (count int) {
		// countUploadLeftovers counts the live rows of the upload and its part, plus all dead list
		// entries.
		t.Helper()
		for _, drive := range w.Healer.Config.Local() {
			reply, err := drive.Rows(ctx, &metadata.RowsRequest{Limit: 1000})
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range reply.Rows {
				if row.Address.Kind != metadata.KindObject && row.Row.State.Current != nil {
					count++
				}
				count += len(row.Row.State.Dead)
			}
		}
		return count
	}
	w.Heal()
	w.Upkeep()
	w.Clock.Pass(time.Hour)
	w.Upkeep()
	if count := countUploadLeftovers(); count != 3*4 {
		t.Fatalf("%d leftovers of the overwritten multipart object (upload and part records, data awaiting deletion) exist before the daily scan, want 3 on each of 4 drives", count)
	}
	w.Clock.Pass(24 * time.Hour)
	w.Upkeep() // The daily scan finds the dead manifest.
	w.Reborn() // The finding must survive a restart, because it is stored in the work lists.
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	if count := countUploadLeftovers(); count != 0 {
		t.Errorf("%d leftovers of the overwritten multipart object (upload and part records, data awaiting deletion) remain after the daily scan, want 0; progress: %+v", count,
			w.Healer.Progress())
	}
	if count := w.Repairs(); count != 0 {
		t.Errorf("%d repair rows remain after healing, want 0; progress: %+v", count, w.Healer.Progress())
	}
	w.Whole("k")
}

// createOrphan simulates a writer that crashed before its Accept. It persists the shards of two
// chunks that no record references, and returns their data descriptor.
func (w *world) createOrphan(key string) metadata.Data {
	w.T.Helper()
	ctx := context.Background()
	addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}
	layout := w.Control.Present
	group := layout.Group(layout.PartitionOf(1, addr.Key))
	data := metadata.Data{ID: erasure.NewDataID(), Profile: layout.Profile(), Size: 512 << 10, ChunkSize: 256 << 10}
	for i := range data.Chunks() {
		chunkGroup, chunk := work.ChunkGroup(layout, group, &data, i), work.ChunkOf(addr, &data, i)
		for shardIndex, driveNum := range chunkGroup.Drives {
			drive, _ := w.Shards(driveNum)
			size := erasure.ShardFileSize(chunk.Profile, chunk.Size)
			writer, err := drive.CreateShard(ctx, disk.ShardSpec{ID: chunk.Shard(shardIndex), FileSize: size, Owner: chunk.Owner})
			if err == nil {
				err = writer.Write(ctx, make([]byte, size))
			}
			if err == nil && i == 0 {
				err = drive.PersistShard(ctx, addr, &metadata.Persist{Data: data, Index: uint8(shardIndex)})
			} else if err == nil {
				err = drive.PersistChunk(ctx, data.ID, i)
			}
			if err != nil {
				w.T.Fatal(err)
			}
		}
	}
	return data
}

func (w *world) countShards(id erasure.DataID) (count int) {
	w.T.Helper()
	for _, drive := range w.Healer.Config.Local() {
		rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 1000)
		if err != nil {
			w.T.Fatal(err)
		}
		for _, row := range rows {
			if row.ID.Data == id {
				count++
			}
		}
	}
	return count
}

func TestOrphansAreCollectedByADurableSchedule(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	orphan := w.createOrphan("k")
	w.Heal()
	w.Upkeep() // This starts the first collection period.
	if count := w.countShards(orphan.ID); count != 8 {
		t.Fatalf("%d orphaned shards exist before the first collection, want 8", count)
	}
	for range 25 { // Hourly restarts must not postpone the collection.
		w.Clock.Pass(time.Hour)
		w.Reborn()
		w.Upkeep()
	}
	if count := w.countShards(orphan.ID); count != 0 {
		t.Errorf("%d orphaned shards remain after 25 hours with hourly restarts, want 0", count)
	}
	w.Whole("k")
}

func TestOrphansAreKeptWithoutWriteQuorum(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	orphan := w.createOrphan("k")
	liveData := w.DataOf("k")
	w.Heal()
	w.Upkeep()
	w.Down[1].Store(true)
	w.Down[2].Store(true)
	w.Clock.Pass(25 * time.Hour)
	_ = w.Healer.Upkeep(context.Background()) // Errors are expected because two drives are offline.
	if count := w.countShards(orphan.ID); count != 4 {
		t.Errorf("the two online drives have %d orphaned shards, want all 4 to be kept", count)
	}
	if status := w.Healer.Status(); status.Blocked == 0 || status.State != health.StateDegraded {
		t.Errorf("without a quorum, the status is %+v, want degraded, with orphaned shards that cannot be deleted yet", status)
	}
	w.Down[1].Store(false)
	w.Down[2].Store(false)
	for range 3 {
		w.Clock.Pass(25 * time.Hour)
		w.Heal()
		w.Upkeep()
	}
	if count := w.countShards(orphan.ID); count != 0 {
		t.Errorf("%d orphaned shards remain after a collection with all drives online, want 0", count)
	}
	if count := w.countShards(liveData); count != 12 {
		t.Errorf("after orphan collection, the live object has %d shards, want 12", count)
	}
	if status := w.Healer.Status(); status.Blocked != 0 {
		t.Errorf("with all drives online, the status is %+v, want no orphaned shards awaiting deletion", status)
	}
}

func TestSkippedOrphansAreRetriedWhenDrivesReturn(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	orphan := w.createOrphan("k")
	w.Heal()
	w.Upkeep()
	w.Down[1].Store(true)
	w.Down[2].Store(true)
	w.Clock.Pass(25 * time.Hour)
	w.Heal()
	_ = w.Healer.Upkeep(context.Background()) // Errors are expected because two drives are offline.
	if status := w.Healer.Status(); status.Blocked == 0 {
		t.Fatalf("with two drives offline, the status is %+v, want orphaned shards that cannot be deleted yet", status)
	}
	w.Down[1].Store(false)
	w.Down[2].Store(false)
	w.Heal() // The pass detects that the drives are back online.
	w.Upkeep()
	if count := w.countShards(orphan.ID); count != 0 {
		t.Errorf("%d orphaned shards remain after a collection with all drives online, want 0", count)
	}
	if status := w.Healer.Status(); status.Blocked != 0 {
		t.Errorf("%d shards are still blocked from deletion after the drives returned, want 0", status.Blocked)
	}
	w.Whole("k")
}

// An earlier process could not determine whether some shards are orphans. If all drives are online
// when the next process finishes the scan, it must examine those shards again instead of leaving
// them blocked for a day.
func TestSkippedOrphansAreRetriedAfterRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Heal()
	w.Upkeep()
	for _, drive := range w.Healer.Config.Local() {
		interruptedState := fmt.Sprintf(`{"Last":"2027-01-01T00:00:00Z","Walk":{"Round":1,"Begun":%q},"Aside":1}`, w.Clock.Now().Format(time.RFC3339))
		if err := drive.SetJob(context.Background(), work.JobOrphans, []byte(interruptedState)); err != nil {
			t.Fatal(err)
		}
	}
	w.Reborn()
	w.Heal()
	w.Upkeep() // This finishes the interrupted scan.
	if count := w.Healer.Parts.Orphans.SetAside(); count != 4 {
		t.Fatalf("after a restart, orphan collection reports %d skipped shards, want 1 on each of 4 drives", count)
	}
	w.Upkeep()
	if status := w.Healer.Status(); status.Blocked != 0 {
		t.Errorf("after the rescan, the status is %+v, want no orphaned shards awaiting deletion", status)
	}
}

// Shards that could not be classified as orphans count as blocked. If their drive is lost and
// replaced, they must stop counting.
func TestSkippedOrphansOfReplacedDriveStopCounting(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	orphan := w.createOrphan("k")
	w.Heal()
	w.Upkeep()
	w.Down[1].Store(true)
	w.Down[2].Store(true)
	w.Clock.Pass(25 * time.Hour)
	_ = w.Healer.Upkeep(context.Background()) // Errors are expected because two drives are offline.
	if count := w.Healer.Parts.Orphans.SetAside(); count == 0 {
		t.Fatal("test setup: orphan collection skipped no shard while two drives were offline")
	}
	w.Down[1].Store(false)
	w.Down[2].Store(false)
	w.Replace(3, 6)
	w.Rebuilt()
	w.Heal()
	w.Upkeep()
	if status := w.Healer.Status(); status.Blocked != 0 {
		t.Errorf("after the drive was replaced, orphan collection still skips %d shards, want 0; status: %+v",
			w.Healer.Parts.Orphans.SetAside(), status)
	}
	if count := w.countShards(orphan.ID); count != 0 {
		t.Errorf("%d orphaned shards remain after a collection with all drives online, want 0", count)
	}
	w.Whole("k")
}

// Without a read quorum, the current state of a record is unknown. A shard must then be kept even
// if the reachable drives have no reference to it.
func TestOrphansAreKeptWithoutReadQuorum(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	orphan := w.createOrphan("k")
	w.Heal()
	w.Upkeep()
	for onlineDrive := uint16(1); onlineDrive <= 4; onlineDrive++ {
		for driveNum := uint16(1); driveNum <= 4; driveNum++ {
			w.Down[driveNum].Store(driveNum != onlineDrive)
		}
		w.Clock.Pass(25 * time.Hour)
		_ = w.Healer.Upkeep(context.Background())
		if count := w.countShards(orphan.ID); count != 2 {
			t.Errorf("with only drive %d online, %d orphaned shards remain, want both to be kept", onlineDrive, count)
		}
		if status := w.Healer.Status(); status.State != health.StateDegraded || status.Blocked == 0 {
			t.Errorf("with only drive %d online, the status is %+v, want degraded, with orphaned shards that cannot be deleted yet", onlineDrive, status)
		}
	}
}
