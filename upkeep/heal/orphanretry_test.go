package heal_test

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

// deleteHookDrive calls beforeDelete before each DeleteShard, and counts deletions and shard
// listings.
type deleteHookDrive struct {
	node.Drive
	beforeDelete           func() error
	deletes, shardListings int
}

func (drive *deleteHookDrive) DeleteShard(
	ctx context.Context, addr metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot,
) error {
	drive.deletes++
	if drive.beforeDelete != nil {
		if err := drive.beforeDelete(); err != nil {
			return err
		}
	}
	return drive.Drive.DeleteShard(ctx, addr, id, chunk, guard)
}

func (drive *deleteHookDrive) ShardRows(
	ctx context.Context, after erasure.DataID, chunk uint32, limit int,
) ([]disk.ShardRow, error) {
	drive.shardListings++
	return drive.Drive.ShardRows(ctx, after, chunk, limit)
}

// worldWithOrphan returns a world in which orphan collection is due for two chunks of the key "k".
// The hooked drive is the first that the collection scans.
func worldWithOrphan(t *testing.T) (*world, erasure.DataID, *deleteHookDrive) {
	t.Helper()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	orphan := w.createOrphan("k")
	w.Heal()
	w.Upkeep()
	w.Healer.StartCheck()
	w.Check()
	local := w.Healer.Config.Local()
	drive := &deleteHookDrive{Drive: local[0]}
	w.Rewire(func(config *upkeep.Config) {
		config.Drives = w.Patched(map[uint16]node.Drive{drive.Num(): drive})
		config.Local = func() []node.Drive { return append([]node.Drive{drive}, local[1:]...) }
	})
	w.Clock.Pass(25 * time.Hour)
	return w, orphan.ID, drive
}

// runUpkeepFor runs the maintenance every ten seconds of the given period.
func (w *world) runUpkeepFor(period time.Duration) {
	w.T.Helper()
	for range period / (10 * time.Second) {
		w.Upkeep()
		w.Clock.Pass(10 * time.Second)
	}
}

func (w *world) assertOrphanCollected(orphan erasure.DataID) {
	w.T.Helper()
	if count, status := w.countShards(orphan), w.Healer.Status(); count != 0 || status.State != health.StateHealthy {
		w.T.Errorf("after the retry, %d orphaned shards remain, and the state is %s %q; want 0 and healthy", count,
			status.State, status.Why)
	}
	w.Whole("k")
}

func tooManyOpenFiles() error { return errs.E("test", errs.Busy, "too many open files") }

// A write between the collector's round and its deletion makes the drive reject the deletion.
func TestOrphanOfBusyKeyDoesNotDegradeTheStatus(t *testing.T) {
	t.Parallel()
	w, orphan, drive := worldWithOrphan(t)
	drive.beforeDelete = func() error {
		w.Put("k", 100)
		w.Settle()
		return nil
	}
	w.runUpkeepFor(time.Minute)
	if w.countShards(orphan) == 0 {
		t.Fatal("the orphaned shards were deleted although a newer write to the key should have prevented that")
	}
	if status := w.Healer.Status(); status.State != health.StateHealthy {
		t.Errorf("while writes delay orphan collection, the state is %s %q, want healthy", status.State, status.Why)
	}
	drive.beforeDelete = nil
	w.runUpkeepFor(2 * time.Minute)
	w.assertOrphanCollected(orphan)
}

func TestFailedOrphanCollectionIsRetriedWithBackoff(t *testing.T) {
	t.Parallel()
	w, orphan, drive := worldWithOrphan(t)
	drive.beforeDelete = tooManyOpenFiles
	w.Upkeep()
	drive.deletes, drive.shardListings = 0, 0
	w.runUpkeepFor(time.Hour)
	if retries := drive.deletes / 2; retries < 6 || retries > 15 || drive.shardListings != 0 {
		t.Errorf("in an hour of failing deletions, orphan collection made %d retries and %d drive scans, want 6 to 15 retries and no scan",
			retries, drive.shardListings)
	}
	if status := w.Healer.Status(); status.State != health.StateDegraded || status.Blocked != 2 {
		t.Errorf("while deletions fail, the state is %s with %d orphaned shards awaiting deletion, want degraded with 2", status.State,
			status.Blocked)
	}
	drive.beforeDelete = nil
	w.runUpkeepFor(11 * time.Minute)
	w.assertOrphanCollected(orphan)
}

func TestRequestsCancelOrphanBackoff(t *testing.T) {
	t.Parallel()
	for name, requestRetry := range map[string]func(*world){
		"trigger": func(w *world) { w.Healer.Trigger() },
		"integrity check": func(w *world) {
			w.Healer.StartCheck()
			w.Check()
		},
		"interrupted retry": func(w *world) {
			w.Healer.Trigger()
			w.Healer.Came.Store(true)
			if err := w.Healer.Parts.Orphans.RetrySkipped(w.T.Context()); err != nil {
				w.T.Fatal(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, orphan, drive := worldWithOrphan(t)
			drive.beforeDelete = tooManyOpenFiles
			w.Upkeep()
			w.Upkeep()
			drive.beforeDelete = nil
			requestRetry(w)
			w.Upkeep()
			w.assertOrphanCollected(orphan)
		})
	}
}

func TestRejectedOrphanDeletionDoesNotHideAnError(t *testing.T) {
	t.Parallel()
	w, _, _ := worldWithOrphan(t)
	calls, drives := 0, map[uint16]node.Drive{}
	for _, drive := range w.Healer.Config.Local() {
		drives[drive.Num()] = &deleteHookDrive{Drive: drive, beforeDelete: func() error {
			if calls++; calls%len(drives) == 1 {
				return errs.E("test", errs.Conflict, "the shard is in use")
			}
			return tooManyOpenFiles()
		}}
	}
	w.Rewire(func(config *upkeep.Config) { config.Drives = w.Patched(drives) })
	w.Upkeep()
	if count := w.Healer.Status().Blocked; count != 2 {
		t.Errorf("after one drive rejected each deletion and the others failed, %d shards are reported as blocked from deletion, want 2", count)
	}
}

func TestOrphansBeyondTheRetryLimitAreFoundByAScan(t *testing.T) {
	t.Parallel()
	w, orphan, drive := worldWithOrphan(t)
	w.Healer.Parts.Orphans.SetRetryLimit(1)
	drive.beforeDelete = tooManyOpenFiles
	w.Upkeep()
	drive.shardListings = 0
	w.runUpkeepFor(time.Minute)
	if count := w.Healer.Status().Blocked; count != 2 || drive.shardListings != 0 {
		t.Errorf("while deletions fail, %d shards are blocked from deletion and the drive was scanned %d times, want 2 and 0", count,
			drive.shardListings)
	}
	drive.beforeDelete = nil
	w.runUpkeepFor(2 * time.Minute)
	w.assertOrphanCollected(orphan)
}
