package disk

import (
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/erasure"
)

func TestFilesRereadFromASlowDiskAreCached(t *testing.T) {
	const size, direct, cached = 32 << 20, false, true
	id := func(n int) erasure.ShardID { return erasure.ShardID{Data: erasure.DataID{byte(n), byte(n >> 8)}} }
	r := rereads{budget: 10 * size}

	r.recordRead(id(0), size/2, size, direct)
	if r.shouldCache(id(0)) {
		t.Error("shouldCache is true after half of the file was read, want false")
	}
	r.recordRead(id(0), size/2-4096, size, direct)
	if !r.shouldCache(id(0)) {
		t.Error("shouldCache is false after two requests read the whole file, want true")
	}
	r.recordRead(id(0), size, size, cached)
	if !r.shouldCache(id(0)) {
		t.Error("shouldCache is false after a read from the page cache, want true")
	}
	r.observe(size, time.Millisecond)
	r.recordRead(id(1), size, size, direct)
	if r.shouldCache(id(1)) {
		t.Error("shouldCache is true on a fast disk, want false")
	}

	r.credit.Store(0)
	for n := range 4 { // other files that also fit in the page cache
		r.recordRead(id(2+n), size, size, direct)
	}
	if !r.shouldCache(id(0)) {
		t.Error("shouldCache is false within the budget, want true")
	}
	for n := range 12 {
		r.recordRead(id(6+n), size, size, direct)
	}
	if r.shouldCache(id(0)) {
		t.Error("shouldCache is true for a file that the page cache has evicted, want false")
	}
	for n := range 10_000 {
		r.recordRead(id(n), 1, 1, direct)
	}
	if n := len(r.young) + len(r.old); n > 10*size/minTrackedSize {
		t.Errorf("%d small files are tracked, want no more than the budget allows", n)
	}

	none := rereads{}
	none.recordRead(id(0), size, size, direct)
	if none.shouldCache(id(0)) {
		t.Error("shouldCache is true without a budget, want false")
	}
}

func TestBusyCPUsDoNotEnableCaching(t *testing.T) {
	const size = 1 << 20
	r := rereads{budget: 1 << 30}
	read := func(n int, took time.Duration) (cached bool) {
		id := erasure.ShardID{Chunk: uint32(n)}
		r.observe(size, took)
		r.recordRead(id, size, size, false)
		return r.shouldCache(id)
	}
	for n := range 201 {
		took := time.Millisecond
		if n%10 != 0 { // Nine of ten reads wait for a CPU.
			took += 50 * time.Millisecond
		}
		if read(n, took) {
			t.Fatalf("read %d enabled caching, although the disk is fast", n)
		}
	}
	for n := 1; n <= slowStreak; n++ {
		if got := read(1000+n, time.Second); got != (n == slowStreak) {
			t.Errorf("slow read %d in a row: cached %v", n, got)
		}
	}
}

func TestAShardIsReadThroughThePageCacheAndVerifiedWithoutIt(t *testing.T) {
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
	id, size := b.chunk().Shard(0), b.spec().FileSize
	d.rereads.recordRead(id, size, size, false)
	src, err := d.OpenShard(bg, id)
	if err != nil {
		t.Fatal(err)
	}
	defer src.Close()
	if s := src.(*shardSource); !s.cached {
		t.Error("a file that is read again from a slow disk is not cached")
	}
	if err := b.checkSource(src); err != nil {
		t.Error(err)
	}
	scrubbed, err := d.openShard(bg, id, d.files.Open)
	if err != nil {
		t.Fatal(err)
	}
	defer scrubbed.Close()
	if err := b.checkSource(scrubbed); err != nil || scrubbed.cached {
		t.Errorf("verified with the page cache: %v, %v, want an uncached read", scrubbed.cached, err)
	}
}
