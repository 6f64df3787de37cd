package vfsx

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestStallCountsOnlyPollsWithoutProgressOfTheSameKind(t *testing.T) {
	c := NewCalls("/d")
	complete := func(path string, kind callKind) { _ = c.at(path).run(kind, func() error { return nil }) }
	poll := func(n int) (last Stall) {
		for range n {
			last = c.Poll(time.Second)
		}
		return last
	}
	_ = c.at("/d/file").run(syncCall, func() error {
		if got := poll(11); got != (Stall{Writes: 10 * time.Second}) || c.Pending() != 1 {
			t.Errorf("during a sync: got %+v with %d pending calls, want 10 s of writes and 1", got, c.Pending())
		}
		complete("/d/file", writeCall)
		complete("/d/file", readCall)
		complete("/d-metadata/file", syncCall)
		if got := poll(1); got.Writes != 11*time.Second {
			t.Errorf("after other kinds and another disk made progress: got %+v, want 11 s", got)
		}
		complete("/d/other", syncCall)
		if got := poll(1); got.Longest() != 0 {
			t.Errorf("after another sync completed: got %+v, want no stall", got)
		}
		return nil
	})
	if got := poll(5); got.Longest() != 0 || c.Pending() != 0 {
		t.Errorf("when idle: got %+v with %d pending calls, want neither", got, c.Pending())
	}
}

func TestFenceStopsModificationsThroughOpenFiles(t *testing.T) {
	for _, direct := range []bool{false, true} {
		dir := t.TempDir()
		c := NewCalls(dir)
		files := NewFiles(Insist(c.Wrap(vfs.Default)), dir, direct)
		if want := NewFiles(vfs.Default, dir, direct).Direct(); files.Direct() != want {
			t.Errorf("direct I/O is %v with counting, and %v without", files.Direct(), want)
		}
		w, err := files.Create(dir+"/shard", 0)
		if err != nil {
			t.Fatal(err)
		}
		c.Fence()
		_, createErr := files.Create(dir+"/other", 0)
		for _, err := range []error{WriteAll(w, [][]byte{{1}}), w.SyncData(), files.SyncDir(dir), createErr} {
			if !errors.Is(err, ErrFenced) {
				t.Errorf("direct %v: got %v, want ErrFenced", direct, err)
			}
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestBlockedCheckIsAStallAndALongListingIsNot(t *testing.T) {
	for kind, want := range map[callKind]time.Duration{checkCall: 4 * time.Second, otherCall: 0} {
		c := NewCalls("d")
		var got Stall
		_ = c.at("d").run(kind, func() error {
			for range 5 {
				if kind == checkCall {
					_, _ = c.Wrap(vfs.NewMem()).GetDiskUsage("d") // It is sampled even while the disk hangs.
				}
				got = c.Poll(time.Second)
			}
			return nil
		})
		if got.Reads != want {
			t.Errorf("kind %d: got a stall of %v, want %v", kind, got.Reads, want)
		}
	}
}
