package engine

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

func TestOnlyUnplannedDriveLossesAreLoggedAsProblems(t *testing.T) {
	var log strings.Builder
	open := func(level slog.Level) *Drives {
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: level}))
		d, err := OpenDrives(t.Context(), []string{t.TempDir(), t.TempDir()}, node.Options{WatchEvery: -1, Logger: logger})
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	// closeAndLog closes the drives first, so that nothing writes to the log concurrently.
	closeAndLog := func(d *Drives) string {
		if err := d.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		defer log.Reset()
		return log.String()
	}

	d := open(slog.LevelInfo)
	d.SetRetired(func(num uint16) bool { return num == 2 })
	d.Check()
	got := closeAndLog(d)
	if strings.Contains(got, "level=WARN") || strings.Contains(got, "level=ERROR") || !strings.Contains(got, "state=replaced") {
		t.Errorf("a planned removal logged the following, want only information:\n%s", got)
	}
	if n := strings.Count(got, "formatted"); n != 1 {
		t.Errorf("formatting two drives logged %d lines, want 1:\n%s", n, got)
	}

	d = open(slog.LevelWarn)
	d.Open()[0].Quarantine("a write failed", nil)
	d.Check()
	if got := closeAndLog(d); strings.Count(got, "\n") != 1 || !strings.Contains(got, `ERROR msg="drive went offline"`) {
		t.Errorf("a failure logged the following, want one error:\n%s", got)
	}
}

// The only voter is on a drive that opens after the control plane, but before that is attached.
func TestControlPlaneLearnsOfADriveThatWasLateAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, fs := t.Context(), vfs.NewMem()
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		check(fs.MkdirAll("/d1", 0o755))
		check(fs.MkdirAll("/d2", 0o755))
		d, err := OpenDrives(ctx, []string{"/d1", "/d2"}, node.Options{FS: fs, WatchEvery: -1})
		check(err)
		defer d.Close(ctx)
		first, err := cluster.Open(ctx, cluster.Config{Drives: d.Copies()})
		check(err)
		founders := []placement.Drive{{Num: 1, ID: d.Founders()[0].Drive}, {Num: 2, ID: d.Founders()[1].Drive}}
		l, err := placement.NewLayout(founders, erasure.Profile{Data: 1, Parity: 1}, 3)
		check(err)
		check(first.Init(ctx, d.Cluster(), l, cluster.Account{ID: "a"}, cluster.AccessKey{}))
		first.Close()

		d.Open()[0].Quarantine("it is late", nil)
		d.Check()
		control, err := cluster.Open(ctx, cluster.Config{Drives: d.Copies()})
		check(err)
		defer control.Close()
		check(d.Reopen(ctx, "/d1"))
		d.Tell(control)
		if voters := control.Voters(); len(voters) != 1 || voters[0].Drive != 1 || !voters[0].Here {
			t.Errorf("got the voters %+v, want one that runs on drive 1", voters)
		}
		check(control.PutAccessKey(ctx, cluster.AccessKey{ID: "key"}))
	})
}
