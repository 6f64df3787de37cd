package server

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/recovery/backup"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// openWithDamagedDrives starts a store whose first two drives have damaged records, and waits until the
// server knows that. Healing is paused, so no rebuild starts.
func (x *damagedStore) openWithDamagedDrives() replicationSite {
	s := x.open()
	s.admin(200, "root", "heal/pause", struct{}{})
	mustClose(x.T, s.stack)
	x.damageTable(0, 100)
	x.damageTable(1, 100)
	s = x.open()
	s.engine.Healer.StartScrub(0)
	x.await("the damage is found", func() bool { return len(s.drives.Damaged()) == 2 })
	return s
}

func TestDamagedDriveDoesNotMakeUpForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 3, "2+1", false)
		s := x.openWithDamagedDrives()
		x.await("the third drive is compared", func() bool { return !slices.Contains(s.engine.Healer.Behind(), 3) })
		f := s.engine.SafetyFacts(t.Context(), []uint16{1})
		if v := safety.Decide(f, []uint16{1}, safety.Permanent); v.Answer == safety.Safe || !slices.Contains(f.Outstanding.Behind, 2) {
			t.Errorf("got %+v with the drives %v behind, want drive 1 to be needed because of drive 2", v, f.Outstanding.Behind)
		}
	})
}

func TestTwoDamagedDrivesAreRebuiltInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 4, "2+2", false)
		s := x.openWithDamagedDrives()
		s.admin(200, "root", "heal/resume", struct{}{})
		x.awaitRedundancy(s)
		if bad := x.unreadable(s, "reader"); len(bad) > 0 {
			t.Errorf("the objects %v are unreadable", bad)
		}
	})
}

// withDrives calls f with the drives of the stopped server.
func (x *damagedStore) withDrives(f func([]cluster.DriveStore)) {
	var stores []cluster.DriveStore
	for _, path := range x.cfg.Drives {
		d, err := disk.Open(x.Context(), vfs.Default, path, disk.Options{})
		mustSucceed(x.T, err)
		defer func() { mustSucceed(x.T, d.Close(x.Context())) }()
		stores = append(stores, cluster.DriveStore{Num: d.Num(), KV: d.Control()})
	}
	f(stores)
}

// setPolicy sets the bucket's policy, and returns the row that stores it. A new generation of the control
// plane leaves no command from which the policy could be replayed.
func (x *damagedStore) setPolicy(effect string) (row *metadata.Batch) {
	s := x.open()
	s.want(204, "root", "PUT", "/data?policy", `{"Version": "2012-10-17", "Statement": [{"Effect": "`+effect+
		`", "Principal": "*", "Action": "s3:GetObjectTagging", "Resource": "arn:aws:s3:::data/*", `+
		`"Condition": {"IpAddress": {"aws:SourceIp": "192.0.2.1/32"}}}]}`)
	mustClose(x.T, s.stack)

	row = new(metadata.Batch)
	x.withDrives(func(stores []cluster.DriveStore) {
		control, err := cluster.Open(x.Context(), cluster.Config{Drives: stores, Logger: slog.New(slog.DiscardHandler)})
		mustSucceed(x.T, err)
		mustSucceed(x.T, control.Replace(x.Context(), control.State().Superseding(control.State())))
		control.Close()
		it, err := stores[0].KV.NewIter([]byte("cO"), []byte("cP"))
		mustSucceed(x.T, err)
		for ok := it.First(); ok; ok = it.Next() {
			if bytes.Contains(it.Value(), []byte("GetObjectTagging")) {
				row.Set(bytes.Clone(it.Key()), bytes.Clone(it.Value()))
			}
		}
		mustSucceed(x.T, it.Close())
	})
	if len(row.Ops) != 1 {
		x.Fatalf("%d rows have the policy, want 1", len(row.Ops))
	}
	return row
}

// exposeOutdatedPolicy gives the first drive an older bucket policy, and damage among its control plane rows.
func (x *damagedStore) exposeOutdatedPolicy() {
	outdated := x.setPolicy("Allow")
	x.setPolicy("Deny")
	s := x.open()
	x.await("the recovery file is current", func() bool {
		file, _ := backup.ReadRecovery(x.cfg.Drives[0], disk.ID{})
		return file != nil && file.Matches(s.control.State())
	})
	mustClose(x.T, s.stack)

	large := make([]byte, 4096) // It is stored in a blob file.
	for i := range large {
		large[i] = byte(x.rng.Uint32())
	}
	outdated.Set([]byte("cZ"), large)
	x.withDrives(func(stores []cluster.DriveStore) { mustSucceed(x.T, stores[0].KV.Apply(outdated, true)) })
	x.withDrives(func([]cluster.DriveStore) {}) // Opening moves the log to tables and blob files.
	for _, path := range x.files(0) {
		if strings.HasSuffix(path, ".blob") {
			x.change(path, func(b []byte) {
				if at := bytes.Index(b, large[2000:2032]); at >= 0 {
					copy(b[at:], "destroyed")
				}
			})
		}
	}
}

// A damaged block can expose an older value of a document, so that the control plane looks complete.
func TestRepairDetectsAnOutdatedDocument(t *testing.T) {
	for _, c := range []struct {
		drives  int
		profile string
		loss    uint64
	}{{1, "1+0", 1}, {3, "2+1", 0}} {
		runInVirtualTime(t, c.profile, func(t *testing.T) {
			x := newDamagedStore(t, c.drives, c.profile, false)
			x.exposeOutdatedPolicy()
			result, plan, err := x.repair(x.cfg.Drives, nil)
			mustSucceed(t, err)
			if len(result.Drives) != 1 || result.Loss != c.loss || strings.Contains(plan, "all users, keys and settings are readable") != (c.loss == 0) {
				t.Errorf("got %+v and the plan\n%s\nwant one drive, the loss %d, and a warning only with a loss", result, plan, c.loss)
			}

			time.Sleep(time.Second)
			began := time.Now()
			s := x.open()
			if b, _ := s.control.State().Bucket("data"); !b.Config.Closed() && !strings.Contains(s.want(200, "root", "GET", "/data?policy", ""), "Deny") {
				t.Error("the outdated policy is in effect")
			}
			if status := s.engine.Healer.Status(); !status.Verified.IsZero() && status.Verified.Before(began) {
				t.Errorf("the check of %v still counts after the repair", status.Verified)
			}
			if c.loss != 0 && !s.control.State().HoldsAnyShards() {
				t.Error("the loss does not await its release")
			}
		})
	}
}

// The records of one block have survived only in the old database of a drive whose rebuild has not started.
func TestRepairReadsTheOldDatabaseOfARebuiltDrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 3, "2+1", false)
		s := x.open()
		s.admin(200, "root", "heal/pause", struct{}{})
		successor := disk.NewID()
		mustSucceed(t, s.drives.PrepareRebuild(t.Context(), 1, successor))
		_, err := s.control.BeginReplace(t.Context(), 1, placement.Drive{ID: successor}, x.cfg.Drives[0])
		mustSucceed(t, err)
		x.await("the new drive is open", func() bool { _, open := s.drives.Local(4); return open })
		mustClose(t, s.stack)

		x.damageTable(1, 100)
		x.damageTable(2, 100)
		result, _, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)
		if bad := x.unreadable(x.open(), "reader"); len(bad) > 0 || len(result.Drives) != 2 {
			t.Errorf("got %+v, and the objects %v are unreadable, want two repaired drives and all objects", result, bad)
		}
	})
}

func TestRepairRefusesALayoutThatIsOlderThanADrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 1, "1+0", false)
		x.exposeOutdatedPolicy()
		d, err := disk.Open(t.Context(), vfs.Default, x.cfg.Drives[0], disk.Options{})
		mustSucceed(t, err)
		floor := metadata.Ballot{Counter: uint64(time.Now().Add(time.Hour).UnixMicro()), Proposer: 1}
		_, err = d.Wedge(t.Context(), &metadata.WedgeRequest{Drive: 1, Partitions: []uint32{0}, Epochs: []uint64{2}, Transition: 1, Term: 1, Floor: floor})
		mustSucceed(t, errors.Join(err, d.Close(t.Context())))

		if _, plan, err := x.repair(x.cfg.Drives, nil); !errs.Is(err, errs.Precondition) || plan != "" {
			t.Errorf("got %v and the plan\n%s\nwant a refusal before any change", err, plan)
		}
	})
}

// The lost end of a log can have the creation of a bucket. Healing must keep that bucket's objects.
func TestRepairRecordsThatBucketsMayBeForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 1, "1+0", false)
		s := x.open()
		next := s.control.State().NextBucketID()
		mustClose(t, s.stack)
		for _, path := range x.files(0) {
			if strings.HasSuffix(path, ".log") {
				x.change(path, func(b []byte) { clear(b) })
			}
		}
		mustSucceed(t, os.Remove(filepath.Join(x.cfg.Drives[0], backup.RecoveryName)))
		_, plan, err := x.repair(x.cfg.Drives, nil)
		mustSucceed(t, err)

		s = x.open()
		if !backup.MayHaveForgotten(s.control.State(), next) || !strings.Contains(plan, "the control plane is readable") {
			t.Errorf("the next bucket counts as deleted after the plan\n%s", plan)
		}
		if bad := x.unreadable(s, "reader"); len(bad) > 0 {
			t.Errorf("the objects %v are unreadable", bad)
		}
	})
}
