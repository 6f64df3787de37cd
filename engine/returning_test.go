package engine

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/node"
)

// The database of d1 is older than its shards, as in a copy of a running server.
func TestRolledBackDriveKeepsShardsWithoutRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		fs := vfs.NewMem()
		check := func(results ...error) {
			t.Helper()
			if err := errors.Join(results...); err != nil {
				t.Fatal(err)
			}
		}
		run := func(detects bool, paths ...string) {
			o := node.Options{FS: fs, WatchEvery: -1, Disk: disk.Options{MemTableSize: 256 << 10}}
			d := must(OpenDrives(ctx, paths, o))
			time.Sleep(time.Second) // Another drive, or the control plane, is slow to open.
			if detects {
				d.DetectRollbacks(ctx)
			}
			d.Serve(func() Members { return new(cluster.State) }, nil, nil, slog.New(slog.DiscardHandler))
			time.Sleep(time.Second)
			check(d.MarkFormed(ctx), d.Close(ctx))
		}
		shard := "/shards/00/" + strings.Repeat("0", 31) + "1.0.0"
		wantShard := func(when, path string, want bool) {
			t.Helper()
			if _, err := fs.Stat(path + shard); (err == nil) != want {
				t.Fatalf("%s: the shard on %s exists: %v, want %v", when, path, err == nil, want)
			}
		}

		all := []string{"/d1", "/d2", "/d3"}
		for _, path := range all {
			check(fs.MkdirAll(path, 0o700))
		}
		run(true, all...)
		must(vfs.Clone(fs, fs, "/d1/meta", "/old"))
		run(true, all...)
		check(fs.RemoveAll("/d1/meta"), fs.Rename("/old", "/d1/meta"))
		for _, path := range all {
			check(vfsx.WriteFile(fs, path+shard, []byte(strings.Repeat("x", 3*4096))))
		}

		run(true, "/d1")
		wantShard("without the other drives", "/d1", true)
		run(true, all...)
		wantShard("with all drives", "/d1", true)
		wantShard("with all drives", "/d2", false)
		run(false, "/d1")
		wantShard("after the evidence is gone", "/d1", true)
	})
}
