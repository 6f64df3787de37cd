package server

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/doctor"
)

func TestLostWritesAreReportedUntilAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // Some goroutines exit only after their timeouts.
		enclosure := filepath.Join(t.TempDir(), "enclosure")
		x := &damagedStore{T: t, cfg: testConfig()}
		x.cfg.TestLayoutBits = 4
		x.cfg.RootAccessKey = accessKeyOf("root")
		x.cfg.RootSecretKey = siteSecret
		x.cfg.Drives = []string{filepath.Join(enclosure, "d1"), filepath.Join(enclosure, "d2")}
		for _, path := range x.cfg.Drives {
			mustSucceed(t, os.MkdirAll(path, 0o700))
		}
		s := x.open()
		s.want(200, "root", "PUT", "/data", "")
		mustClose(t, s.stack)
		mustSucceed(t, os.CopyFS(enclosure+".old", os.DirFS(enclosure)))

		s = x.open()
		mustSucceed(t, os.Rename(enclosure, enclosure+".lost"))
		x.await("the drives are offline", func() bool { return len(s.drives.Open()) == 0 })
		mustSucceed(t, os.MkdirAll(enclosure, 0o700))
		for _, path := range x.cfg.Drives {
			mustSucceed(t, os.Rename(filepath.Join(enclosure+".old", filepath.Base(path)), path))
		}
		x.await("the drives are rejected", func() bool { return s.drives.Status()[0].RolledBack && s.drives.Status()[1].RolledBack })
		advice := s.stack.admin.Findings(t.Context())[0].Branches
		if len(advice) != 2 || !strings.Contains(advice[0].Steps[0].Text, "snapshot") || advice[1].Steps[0].Action != doctor.StopServers {
			t.Errorf("the first advice is %+v, want to mount the current files, or else to restart", advice)
		}

		restart := func(want ...uint16) {
			t.Helper()
			mustClose(t, s.stack)
			s = x.open()
			s.want(200, "root", "PUT", "/data/key", "value")
			var got []uint16
			for _, f := range s.stack.admin.Findings(t.Context()) {
				if f.Code == doctor.WritesLost {
					got = f.Drives
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("lost writes are reported for the drives %v, want %v", got, want)
			}
		}
		restart(1, 2)
		mustSucceed(t, s.drives.Release(t.Context(), 1))
		mustSucceed(t, s.drives.Quarantine(t.Context(), 2, "a test"))
		mustSucceed(t, s.drives.Release(t.Context(), 2)) // This only ends the quarantine.
		restart(2)
		mustSucceed(t, s.drives.Release(t.Context(), 2))
		restart()
	})
}

// All databases lose their newest writes, while the shards survive. Only the first drive has recorded that.
func TestShardsOfLostWritesCanBeSalvagedUntilAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newDamagedStore(t, 3, "2+1", false)
		x.cfg.TestOrphanAge = time.Minute
		for _, path := range x.cfg.Drives {
			mustSucceed(t, os.CopyFS(path+".meta", os.DirFS(filepath.Join(path, "meta"))))
		}
		s := x.open()
		s.want(200, "root", "PUT", "/data/late-file", strings.Repeat("f", 2_200_000))
		s.want(200, "root", "PUT", "/data/late-packed", strings.Repeat("p", 400_000))
		mustClose(t, s.stack)
		for _, path := range x.cfg.Drives {
			meta := filepath.Join(path, "meta")
			mustSucceed(t, errors.Join(os.RemoveAll(meta), os.Rename(path+".meta", meta)))
		}
		d, err := disk.Open(t.Context(), vfs.Default, x.cfg.Drives[0], disk.Options{HoldSweep: true})
		mustSucceed(t, err)
		mustSucceed(t, errors.Join(d.SetJob(t.Context(), "rolled-back", []byte("detected")), d.Close(t.Context())))

		s = x.open()
		s.want(404, "root", "GET", "/data/late-file", "")
		time.Sleep(5 * x.cfg.TestOrphanAge)
		mustClose(t, s.stack)
		if got := x.salvage("late"); strings.Count(got, "_candidates/data/late-") != 2 {
			t.Errorf("salvage wrote %q, want both objects as candidates", got)
		}

		s = x.open()
		kept, _, err := s.drives.Open()[0].ShardUsage(t.Context())
		mustSucceed(t, err)
		mustSucceed(t, s.drives.Release(t.Context(), 1))
		time.Sleep(5 * x.cfg.TestOrphanAge)
		if got, _, err := s.drives.Open()[0].ShardUsage(t.Context()); err != nil || got != kept-2 {
			t.Errorf("after the release, drive 1 has %d shards (%v), want %d", got, err, kept-2)
		}
	})
}
