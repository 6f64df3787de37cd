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

// hookedDrive calls beforeDelete before each DeleteShard, and counts deletions and shard listings.
type hookedDrive struct {
	node.Drive
	beforeDelete      func() error
	deletes, listings int
}

func (d *hookedDrive) DeleteShard(ctx context.Context, a metadata.Address, id erasure.DataID, chunk uint32, guard metadata.Ballot) error {
	d.deletes++
	if d.beforeDelete != nil {
		if err := d.beforeDelete(); err != nil {
			return err
		}
	}
	return d.Drive.DeleteShard(ctx, a, id, chunk, guard)
}

func (d *hookedDrive) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	d.listings++
	return d.Drive.ShardRows(ctx, after, chunk, limit)
}

// worldWithOrphan returns a world in which orphan collection is due for two chunks of the key "k".
// The hooked drive is the first that the collection scans.
func worldWithOrphan(t *testing.T) (*world, erasure.DataID, *hookedDrive) {
	t.Helper()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	orphan := w.orphan("k")
	w.Heal()
	w.Upkeep()
	w.Healer.StartCheck()
	w.Check()
	local := w.Healer.Config.Local()
	d := &hookedDrive{Drive: local[0]}
	w.Rewire(func(c *upkeep.Config) {
		c.Drives = w.Patched(map[uint16]node.Drive{d.Num(): d})
		c.Local = func() []node.Drive { return append([]node.Drive{d}, local[1:]...) }
	})
	w.Clock.Pass(25 * time.Hour)
	return w, orphan.ID, d
}

// upkeepFor runs the maintenance every ten seconds of the given period.
func (w *world) upkeepFor(period time.Duration) {
	w.T.Helper()
	for range period / (10 * time.Second) {
		w.Upkeep()
		w.Clock.Pass(10 * time.Second)
	}
}

func (w *world) wantCollected(orphan erasure.DataID) {
	w.T.Helper()
	if n, s := w.shardsOf(orphan), w.Healer.Status(); n != 0 || s.State != health.StateHealthy {
		w.T.Errorf("%d shards of the orphan remain, and the state is %s %q; want 0 and healthy", n, s.State, s.Why)
	}
	w.Whole("k")
}

func tooManyOpenFiles() error { return errs.E("test", errs.Busy, "too many open files") }

// A write between the collector's round and its deletion makes the drive reject the deletion.
func TestOrphanOfBusyKeyDoesNotDegradeTheStatus(t *testing.T) {
	t.Parallel()
	w, orphan, d := worldWithOrphan(t)
	d.beforeDelete = func() error {
		w.Put("k", 100)
		w.Settle()
		return nil
	}
	w.upkeepFor(time.Minute)
	if w.shardsOf(orphan) == 0 {
		t.Fatal("the drive deleted the shard despite a newer write")
	}
	if s := w.Healer.Status(); s.State != health.StateHealthy {
		t.Errorf("the state is %s %q, want healthy", s.State, s.Why)
	}
	d.beforeDelete = nil
	w.upkeepFor(2 * time.Minute)
	w.wantCollected(orphan)
}

func TestFailedOrphanCollectionIsRetriedWithBackoff(t *testing.T) {
	t.Parallel()
	w, orphan, d := worldWithOrphan(t)
	d.beforeDelete = tooManyOpenFiles
	w.Upkeep()
	d.deletes, d.listings = 0, 0
	w.upkeepFor(time.Hour)
	if retries := d.deletes / 2; retries < 6 || retries > 15 || d.listings != 0 {
		t.Errorf("%d retries and %d scans of the drive in an hour, want 6 to 15 retries and no scan", retries, d.listings)
	}
	if s := w.Healer.Status(); s.State != health.StateDegraded || s.Blocked != 2 {
		t.Errorf("the state is %s with %d blocked shards, want degraded with 2", s.State, s.Blocked)
	}
	d.beforeDelete = nil
	w.upkeepFor(11 * time.Minute)
	w.wantCollected(orphan)
}

func TestRequestsCancelOrphanBackoff(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]func(*world){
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
			w, orphan, d := worldWithOrphan(t)
			d.beforeDelete = tooManyOpenFiles
			w.Upkeep()
			w.Upkeep()
			d.beforeDelete = nil
			request(w)
			w.Upkeep()
			w.wantCollected(orphan)
		})
	}
}

func TestRejectedOrphanDeletionDoesNotHideAnError(t *testing.T) {
	t.Parallel()
	w, _, _ := worldWithOrphan(t)
	calls, drives := 0, map[uint16]node.Drive{}
	for _, d := range w.Healer.Config.Local() {
		drives[d.Num()] = &hookedDrive{Drive: d, beforeDelete: func() error {
			if calls++; calls%len(drives) == 1 {
				return errs.E("test", errs.Conflict, "the shard is in use")
			}
			return tooManyOpenFiles()
		}}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(drives) })
	w.Upkeep()
	if n := w.Healer.Status().Blocked; n != 2 {
		t.Errorf("%d blocked shards, want 2", n)
	}
}

func TestOrphansBeyondTheRetryLimitAreFoundByAScan(t *testing.T) {
	t.Parallel()
	w, orphan, d := worldWithOrphan(t)
	w.Healer.Parts.Orphans.SetRetryLimit(1)
	d.beforeDelete = tooManyOpenFiles
	w.Upkeep()
	d.listings = 0
	w.upkeepFor(time.Minute)
	if n := w.Healer.Status().Blocked; n != 2 || d.listings != 0 {
		t.Errorf("%d blocked shards and %d scans while the error persists, want 2 and 0", n, d.listings)
	}
	d.beforeDelete = nil
	w.upkeepFor(2 * time.Minute)
	w.wantCollected(orphan)
}
