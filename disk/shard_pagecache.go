package disk

import (
	"context"
	"io"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// This file reads shards through the page cache. shard_rereads.go decides which ones.

// resizeEvery is the minimum time between two measurements of the database's size.
const resizeEvery = 10 * time.Second

// resizeRereads divides Options.PageCache between the metadata database and the shards. It is driven
// by reads, so that an idle drive does no work.
func (d *Drive) resizeRereads() {
	if d.o.PageCache <= 0 {
		return
	}
	last := d.resized.Load()
	if last != nil && time.Since(*last) < resizeEvery || !d.resized.CompareAndSwap(last, new(time.Now())) {
		return
	}
	if d.resizing.Swap(true) {
		return
	}
	d.spawn(func() { // The database can block while it writes to a disk that hangs.
		defer d.resizing.Store(false)
		if m := d.store.metrics(); m != nil {
			d.rereads.budget.Store(shardCacheSize(d.o.PageCache, int64(m.DiskSpaceUsage())))
		}
	})
}

// shardCacheSize returns the bytes of the page cache that remain for shards beside a database of the
// given size. They get at least a quarter, because a database that also stores many small objects
// can exceed any memory.
func shardCacheSize(pageCache, database int64) int64 { return max(pageCache-database, pageCache/4) }

// hotSource is a shardSource that reads through the page cache. It implements erasure.CachedSource.
type hotSource struct {
	*shardSource
	inRAM io.ReaderAt // the shard, as far as it is cached; nil if that is not supported
}

// openHot opens a shard for a client that reads it through the page cache.
func (d *Drive) openHot(ctx context.Context, id erasure.ShardID) (*hotSource, error) {
	opener := hotOpener{files: d.files}
	src, err := d.openShard(ctx, id, opener.open)
	if err != nil {
		return nil, err
	}

	src.forClient = true
	src.cached = true
	hot := &hotSource{shardSource: src, inRAM: opener.file.Cached()}
	if packed, ok := src.r.(*entryReader); ok && hot.inRAM != nil {
		hot.inRAM = &entryReader{placed: packed.placed, from: hot.inRAM, size: packed.size}
	}
	return hot, nil
}

// ReadCached implements erasure.CachedSource. A miss is not a failed read, and is not counted.
func (s *hotSource) ReadCached(p []byte, off int64) bool {
	if s.inRAM == nil || s.d.fault.Load() != nil {
		return false
	}
	start := time.Now()
	if n, _ := s.inRAM.ReadAt(p, off); n < len(p) {
		return false
	}
	s.recordRead(off, len(p), start)
	return true
}

// dropCachedCopy evicts a shard that clients read through the page cache. A client may have found
// damage that only the cached copy has, for example because of faulty memory. No repair would then
// replace the file, and every later read would find the same damage.
func (d *Drive) dropCachedCopy(ctx context.Context, id erasure.ShardID) {
	if !d.rereads.shouldCache(id) {
		return
	}
	// The verification that follows reports any problem with the shard or the drive.
	_ = d.run(ctx, "disk.VerifyShard", func(context.Context) error {
		opener := hotOpener{files: d.files}
		r, _, err := d.openGuarded(id, opener.open)
		if err != nil {
			return err
		}
		at := extent{length: r.Size()}
		if packed, ok := r.(*entryReader); ok {
			at = packed.extent
		}
		opener.file.Evict(at.offset, at.end())
		return r.Close()
	})
}

// hotOpener opens a shard's file or pack for reading through the page cache, and retains the file.
type hotOpener struct {
	files vfsx.Files
	file  *vfsx.HotFile
}

func (o *hotOpener) open(name string) (_ vfsx.Reader, err error) {
	o.file, err = o.files.OpenHot(name)
	if err != nil {
		return nil, err
	}
	return o.file, nil
}
