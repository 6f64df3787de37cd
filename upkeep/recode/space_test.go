package recode_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep/recode"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

const reserve = 256 << 10

// smallFS limits the shards of the world's first drive to capacity bytes, once drive is set.
type smallFS struct {
	vfs.FS
	drive         atomic.Pointer[node.Drive]
	capacity      atomic.Int64
	leastObserved atomic.Int64
}

func (f *smallFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	drive := f.drive.Load()
	if drive == nil || !strings.HasPrefix(path, "/d0") {
		return vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 40}, nil
	}
	_, used, err := (*drive).ShardUsage(context.Background())
	avail := f.capacity.Load() - used
	if avail < f.leastObserved.Load() {
		f.leastObserved.Store(avail)
	}
	// More than half is free, so the reserve does not include space for compactions.
	return vfs.DiskUsage{TotalBytes: 1, AvailBytes: uint64(max(avail, 0))}, err
}

// newFullWorld returns a world with the objects that fill writes with the profile from. The first
// drive is then just below its reserve.
func newFullWorld(t *testing.T, from erasure.Profile, fill func(*world)) (*world, *smallFS) {
	w := &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}
	fs := &smallFS{FS: w.FS}
	w.Stop()
	w.Reserve = reserve
	w.Start(fs)
	w.Reduce(from.Data, from.Parity)
	fill(w)
	w.Heal()

	drive, _ := w.Shards(1)
	_, used, err := drive.ShardUsage(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	fs.capacity.Store(used + reserve - 1)
	fs.leastObserved.Store(reserve)
	fs.drive.Store(&drive)
	w.Clock.Pass(time.Hour)
	return w, fs
}

// recodeAndCollect alternates re-encoding and garbage collection.
func (w *world) recodeAndCollect(rounds int) {
	w.T.Helper()
	for range rounds {
		if err := w.Recode(); err != nil {
			w.T.Fatal(err)
		}
		w.Collected()
	}
}

func TestFullDriveIsRecodedInItsReserve(t *testing.T) {
	t.Parallel()
	want := map[string][]byte{}
	w, fs := newFullWorld(t, erasure.Profile{Data: 1, Parity: 3}, func(w *world) {
		for i := range 12 {
			key := fmt.Sprint("key-", i)
			want[key] = w.PutReduced(key, 75<<10)
		}
		data, complete := w.Upload("parts", 75<<10, 900)
		complete()
		want["parts"] = data
	})
	w.Reduce(2, 2)
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	if old := w.Old(); old == 0 {
		t.Fatal("test setup: all objects fit simultaneously")
	}
	w.recodeAndCollect(8)
	if old := w.Old(); old > 0 {
		t.Fatalf("%d data IDs have the old profile; status: %+v", old, w.Healer.Status())
	}
	if least := fs.leastObserved.Load(); least < reserve/2 {
		t.Errorf("only %d bytes were free, but delete markers need %d", least, reserve/2)
	}
	w.Same(want)
}

// With one parity shard, a manifest that a full drive rejects would fail the completion.
func TestCompletionStoresItsManifestInTheReserve(t *testing.T) {
	t.Parallel()
	var want []byte
	var complete func()
	w, _ := newFullWorld(t, erasure.Profile{Data: 2, Parity: 2}, func(w *world) {
		want, complete = w.Upload("parts", 20<<10, 900)
	})
	before := w.ShardsOn(1)
	complete()
	if added := w.ShardsOn(1) - before; added != 1 {
		t.Errorf("the full drive has stored %d shards of the manifest, want 1", added)
	}
	w.Reads("parts", want)
}

// overlapRecorder records whether two re-encodings have run at the same time.
type overlapRecorder struct {
	recode.Recoder
	running    atomic.Int32
	overlapped atomic.Bool
}

func (r *overlapRecorder) Recode(
	ctx context.Context, a metadata.Address, seq uint64, pace func(context.Context, int) error,
) (dataIDs int, size int64, err error) {
	if r.running.Add(1) > 1 {
		r.overlapped.Store(true)
	}
	defer r.running.Add(-1)
	return r.Recoder.Recode(ctx, a, seq, pace)
}

// Concurrent versions could each take the space for a first chunk, so that all of them fail.
func TestFullDriveIsRecodedOneVersionAtATime(t *testing.T) {
	t.Parallel()
	w, _ := newFullWorld(t, erasure.Profile{Data: 1, Parity: 3}, func(w *world) {
		for i := range 4 {
			w.PutReduced(fmt.Sprint("key-", i), 75<<10)
		}
	})
	w.Reduce(2, 2)
	before := w.Old()
	recorder := &overlapRecorder{Recoder: w.Store}
	w.Healer.Parts.Recoding.Recoder = recorder
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	if recorder.overlapped.Load() {
		t.Error("two versions were re-encoded at the same time")
	}
	if w.Old() == before {
		t.Error("no version was re-encoded")
	}
}

// The power fails while re-encoding has used up its part of the reserve.
func TestDeletesWorkAfterACrashDuringRecodingInTheReserve(t *testing.T) {
	t.Parallel()
	want := map[string][]byte{}
	w, fs := newFullWorld(t, erasure.Profile{Data: 1, Parity: 3}, func(w *world) {
		for i := range 12 {
			key := fmt.Sprint("key-", i)
			want[key] = w.PutReduced(key, 75<<10)
		}
	})
	w.Reduce(2, 2)
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	if least := fs.leastObserved.Load(); w.Old() == 0 || least > reserve*7/8 {
		t.Fatalf("test setup: %d data IDs have the old profile, and %d bytes were free", w.Old(), least)
	}

	crashed := w.FS.CrashClone(vfs.CrashCloneCfg{})
	restarted := &smallFS{FS: crashed}
	restarted.capacity.Store(fs.capacity.Load())
	restarted.leastObserved.Store(reserve)
	fs.drive.Store(nil)
	w.Stop()
	w.FS = crashed
	w.Start(restarted)
	drive, _ := w.Shards(1)
	restarted.drive.Store(&drive)
	w.Clock.Pass(time.Hour)

	w.Down[2].Store(true) // The write quorum now needs the full drive.
	w.Delete("key-0")
	delete(want, "key-0")
	w.Down[2].Store(false)
	w.recodeAndCollect(8)
	if old := w.Old(); old > 0 {
		t.Fatalf("%d data IDs have the old profile; status: %+v", old, w.Healer.Status())
	}
	if least := restarted.leastObserved.Load(); least < reserve/2 {
		t.Errorf("only %d bytes were free, but delete markers need %d", least, reserve/2)
	}
	w.Same(want)
}

func TestInlineShardsAreRecodedOnAFullDrive(t *testing.T) {
	t.Parallel()
	w, _ := newFullWorld(t, erasure.Profile{Data: 2, Parity: 2}, func(w *world) { w.PutReduced("key", 20<<10) })
	w.Reduce(3, 1)
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Whole("key")
	if old := w.Old(); old > 0 {
		t.Errorf("%d data IDs have the old profile", old)
	}
}

func TestRecodingThatGrowsAShareLeavesTheReserveAlone(t *testing.T) {
	t.Parallel()
	w, _ := newFullWorld(t, erasure.Profile{Data: 3, Parity: 1}, func(w *world) { w.PutReduced("key", 75<<10) })
	w.Reduce(2, 2)
	if _, err := w.RecodeKey(w.Store, "key", nil); !errs.Is(err, errs.Full) || !strings.Contains(err.Error(), "drive 1 is full") {
		t.Errorf("got %v, want an error that calls drive 1 full", err)
	}
	w.recodeAndCollect(1)
	if shortages := w.Healer.Status().Shortages; len(shortages) != 1 || shortages[0].Drive != 1 {
		t.Errorf("the shortages are %+v, want one of drive 1", shortages)
	}
}

func TestShortageOfAnObjectThatCannotFitIsEnough(t *testing.T) {
	t.Parallel()
	w, fs := newFullWorld(t, erasure.Profile{Data: 1, Parity: 3}, func(w *world) { w.PutReduced("large", 400<<10) })
	w.Reduce(2, 2)
	w.recodeAndCollect(2)
	shortages := w.Healer.Status().Shortages
	if w.Old() == 0 || len(shortages) != 1 || shortages[0].Drive != 1 {
		t.Fatalf("%d data IDs have the old profile, and the shortages are %+v, want one of drive 1", w.Old(), shortages)
	}

	fs.capacity.Add(int64(shortages[0].Bytes))
	w.recodeAndCollect(4)
	if shortages := w.Healer.Status().Shortages; w.Old() > 0 || len(shortages) > 0 {
		t.Errorf("after freeing the space, %d data IDs have the old profile, and the shortages are %+v", w.Old(), shortages)
	}
}
