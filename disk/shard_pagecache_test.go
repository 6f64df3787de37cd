package disk

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/faultfs"
	"github.com/ostraka/ostraka/internal/rpc"
)

func TestOnlyClientsReadThroughThePageCache(t *testing.T) {
	path := t.TempDir()
	if err := Format(vfs.Default, path, testIdentity(1)); err != nil {
		t.Fatal(err)
	}
	o := testOptions()
	o.PageCache = 1 << 30
	d, err := Open(bg, vfs.Default, path, o)
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, d)
	if err := d.MarkFormed(bg); err != nil {
		t.Fatal(err)
	}
	b := newBody(newRand(t), 3<<20+17, false)
	if err := b.put(d); err != nil {
		t.Fatal(err)
	}

	repair := rpc.WithMeta(bg, rpc.Meta{Priority: rpc.Background})
	for step, c := range []struct {
		ctx    context.Context
		cached bool
	}{{repair, false}, {repair, false}, {bg, false}, {bg, true}, {repair, false}, {bg, true}} {
		src, err := d.OpenShard(c.ctx, b.chunk().Shard(0))
		if err != nil {
			t.Fatal(err)
		}
		if _, got := src.(erasure.CachedSource); got != c.cached {
			t.Errorf("read %d uses the page cache: %v, want %v", step, got, c.cached)
		}
		if err := b.checkSource(src); err != nil {
			t.Error(err)
		}
		if err := src.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestCachedReadsAreCountedAndMissesAreNoFailures(t *testing.T) {
	for name, size := range map[string]int{"packed": 300_000, "file": 2 << 20} {
		t.Run(name, func(t *testing.T) {
			var empty atomic.Bool
			var blocking atomic.Int64
			o := testOptions()
			o.PageCache = 1 << 30
			d := makeDrive(t, faultfs.Wrap(vfs.NewMem(), func(c *faultfs.Call) error {
				if c.Op == faultfs.ReadCached && empty.Load() {
					return c.Fail(syscall.EAGAIN)
				}
				if c.Op == faultfs.Read && c.Cached {
					blocking.Add(1)
				}
				return c.Do()
			}), o)
			b := newBody(newRand(t), size, false)
			if err := b.put(d); err != nil {
				t.Fatal(err)
			}
			first, err := d.OpenShard(bg, b.chunk().Shard(0))
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(b.checkSource(first), first.Close()); err != nil {
				t.Fatal(err)
			}
			second, err := d.OpenShard(bg, b.chunk().Shard(0))
			if err != nil {
				t.Fatal(err)
			}
			defer second.Close()
			hot := second.(erasure.CachedSource)

			before := d.Latencies()
			got := make([]byte, erasure.BlockSize)
			empty.Store(true)
			for range failingReads {
				if hot.ReadCached(got, page) {
					t.Error("a read from an empty cache succeeded")
				}
			}
			empty.Store(false)
			if !hot.ReadCached(got, page) || !bytes.Equal(got, b.bytes[:len(got)]) {
				t.Error("a cached read failed, or returned other bytes")
			}
			after := d.Latencies()
			if reads, uncached := after.Read.Since(before.Read).Count(), after.UncachedRead.Since(before.UncachedRead).Count(); reads != 1 || uncached != 0 {
				t.Errorf("counted %d reads, of which %d are uncached, want 1 and 0", reads, uncached)
			}
			if blocking.Load() != 0 || d.ReadProblem() != "" || d.Info().ReadErrors != 0 {
				t.Errorf("got %d blocking reads, the problem %q and %d errors, want none", blocking.Load(), d.ReadProblem(), d.Info().ReadErrors)
			}

			d.Quarantine("test", nil)
			if hot.ReadCached(got, page) {
				t.Error("a quarantined drive served a cached read")
			}
		})
	}
}

func TestTheDatabaseTakesItsPartOfThePageCache(t *testing.T) {
	for database, want := range map[int64]int64{0: 1000, 300: 700, 5000: 250} {
		if got := shardCacheSize(1000, database); got != want {
			t.Errorf("beside a database of %d bytes, shards get %d of 1000, want %d", database, got, want)
		}
	}

	o := testOptions()
	o.PageCache = 1 << 30
	d := makeDrive(t, vfs.NewMem(), o)
	if err := newBody(newRand(t), 1000, true).put(d); err != nil {
		t.Fatal(err)
	}
	d.resizeRereads()
	waitFor(t, func() bool { return d.rereads.budget.Load() < o.PageCache })
}
