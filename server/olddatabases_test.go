package server

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/recovery/repair"
	"github.com/ostraka/ostraka/upkeep/health"
)

// wantKeptUntilReleased checks that a healthy store keeps and reports a drive's old databases, and
// then releases them.
func (x *damagedStore) wantKeptUntilReleased(s replicationSite, drive uint16) {
	x.Helper()
	x.await("the store is healthy", func() bool { return s.engine.Healer.Status().State == health.StateHealthy })
	time.Sleep(30 * time.Second)
	isReported := func() bool {
		return slices.ContainsFunc(s.stack.admin.Findings(x.Context()), func(f admin.Finding) bool {
			return f.Code == doctor.OldDatabasesKept && f.Severity == doctor.Info &&
				f.Branches[0].Steps[1].Shell() == fmt.Sprint("ostraka admin drive release-databases ", drive)
		})
	}
	d, _ := s.drives.Local(drive)
	paths := d.OldDatabases()
	if len(paths) == 0 || !isReported() {
		x.Fatalf("the old databases are %v, and reported: %t; want them kept and reported", paths, isReported())
	}

	s.admin(200, "root", "drives/release-databases", adminapi.ReleaseDatabasesRequest{Drive: drive})
	for _, path := range paths {
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			x.Errorf("%s after its release: got %v, want it deleted", path, err)
		}
	}
	x.await("the finding is cleared", func() bool { return !isReported() })
}

// rebuildInPlace turns drive 1 into drive 4.
func (x *damagedStore) rebuildInPlace(s replicationSite) {
	successor := disk.NewID()
	mustSucceed(x.T, s.drives.PrepareRebuild(x.Context(), 1, successor))
	_, err := s.control.BeginReplace(x.Context(), 1, placement.Drive{ID: successor}, x.cfg.Drives[0])
	mustSucceed(x.T, err)
	x.await("the rebuild ends", func() bool { return len(s.control.State().Replacements()) == 0 })
}

// damageSmallObjects destroys about a quarter of the inline shards of a drive.
func (x *damagedStore) damageSmallObjects(drive int) {
	for _, path := range x.files(drive) {
		if info, err := os.Stat(path); err == nil && strings.HasSuffix(path, ".blob") && info.Size() > 100_000 {
			x.change(path, func(b []byte) { clear(b[len(b)/4 : len(b)/2]) })
		}
	}
}

func TestRepairWithoutALossKeepsTheOldDatabase(t *testing.T) {
	for _, separateMetadata := range metadataPlacements() {
		runInVirtualTime(t, fmt.Sprint("metadata directories ", separateMetadata), func(t *testing.T) {
			x := newDamagedStore(t, 3, "2+1", separateMetadata)
			x.flipTableBits(0)
			x.flipTableBits(1)
			if result, _, err := x.repair(x.cfg.Drives, nil); err != nil || result.Loss != 0 {
				t.Fatalf("got %+v and %v, want a repair without a loss", result, err)
			}
			s := x.open()
			x.wantKeptUntilReleased(s, 2)
			x.rebuildInPlace(s)
			x.wantKeptUntilReleased(s, 4)
		})
	}
}

func TestRebuildInPlaceTakesShardsFromTheOldDatabase(t *testing.T) {
	for _, separateMetadata := range metadataPlacements() {
		runInVirtualTime(t, fmt.Sprint("metadata directories ", separateMetadata), func(t *testing.T) {
			x := newDamagedStore(t, 3, "2+1", separateMetadata)
			x.damageSmallObjects(1)
			s := x.open()
			x.rebuildInPlace(s)
			x.await("the old database is removed", func() bool {
				d, _ := s.drives.Local(4)
				return len(d.OldDatabases()) == 0
			})
			if bad := x.unreadable(s, "reader"); len(bad) > 0 {
				t.Errorf("the objects %v are unreadable", bad)
			}
		})
	}
}

// newStoreWithWriteOffs returns a stopped store in which a rebuild has ended with a write-off.
func newStoreWithWriteOffs(t *testing.T) *damagedStore {
	x := newDamagedStore(t, 3, "2+1", false)
	x.damageSmallObjects(0)
	x.damageSmallObjects(1)
	s := x.open()
	x.rebuildInPlace(s)
	time.Sleep(time.Minute)
	s.admin(200, "root", "lost/write-off", adminapi.WriteOffRequest{Entries: x.listLost(s, true)})
	x.await("the store is healthy", func() bool { return s.engine.Healer.Status().State == health.StateHealthy })
	mustClose(t, s.stack)
	return x
}

func TestWriteOffKeepsTheOldDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newStoreWithWriteOffs(t)
		x.wantKeptUntilReleased(x.open(), 4)
	})
}

func TestReleasedRepairKeepsTheDatabaseOfAnEarlierRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newStoreWithWriteOffs(t)
		mustClose(t, x.open().stack) // The logs then have no records of objects.
		x.spoilFiles(0, ".log")
		x.spoilFiles(2, ".log")
		result, _, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)
		s := x.open()
		s.admin(200, "root", "lost/release", map[string]uint64{"id": result.Loss})
		x.await("the old database of the repair is removed", func() bool {
			d, _ := s.drives.Local(3)
			return len(d.OldDatabases()) == 0
		})
		x.wantKeptUntilReleased(s, 4)
	})
}

func TestOldDatabasesOfAStoppedServerCanBeReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 1, "", false)
		mustRepair := func() {
			_, _, err := x.repair(x.cfg.Drives, nil)
			mustSucceed(t, err)
		}
		release := func(answer error) (int, error) {
			return repair.ReleaseOldDatabases(repair.Request{Drives: x.cfg.Drives, Confirm: func([]string) error { return answer }})
		}
		x.flipTableBits(0)
		mustRepair()
		if _, err := release(os.ErrClosed); !errors.Is(err, os.ErrClosed) {
			t.Fatalf("a declined release returned %v", err)
		}
		d, err := disk.Open(t.Context(), vfs.Default, x.cfg.Drives[0], disk.Options{})
		mustSucceed(t, err)
		if err := d.MoveMetadata(t.Context(), t.TempDir()); !strings.Contains(fmt.Sprint(err), "repair --release-databases") {
			t.Errorf("moving the metadata returned %v, want a refusal that names the release", err)
		}

		// The source of an unfinished repair must survive the release, and the next repair.
		x.flipTableBits(0)
		stopped, err := disk.OpenStopped(t.Context(), vfs.Default, x.cfg.Drives[0], disk.Options{})
		mustSucceed(t, err)
		mustSucceed(t, errors.Join(stopped.BeginRepair(), stopped.Close()))
		if n, err := release(nil); n != 1 || err != nil {
			t.Fatalf("the release returned %d and %v, want one drive", n, err)
		}
		mustRepair()
		x.flipTableBits(0)
		mustRepair()
		want := []string{"meta/retired-1-2", "meta/retired-1-3"}
		if got := disk.Inspect(vfs.Default, x.cfg.Drives[0]).Identity.OldDatabases; !slices.Equal(got, want) {
			t.Errorf("the old databases are %v, want %v", got, want)
		}
		if bad := x.unreadable(x.open(), "reader"); len(bad) > 0 {
			t.Errorf("the objects %v are unreadable", bad)
		}
	})
}
