package disk

import (
	"context"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/rpc"
)

const trackedShardSize = 32 << 20

func trackedShard(n int) erasure.ShardID { return erasure.ShardID{Chunk: uint32(n)} }

// readShards reads count whole shards, starting at first, and returns how many of them were hot.
func readShards(r *rereads, first, count int) (hot int) {
	for n := first; n < first+count; n++ {
		if r.shouldCache(trackedShard(n)) {
			hot++
		}
		r.recordRead(trackedShard(n), trackedShardSize-4096, trackedShardSize)
	}
	return hot
}

func TestShardsAreHotFromTheirThirdRead(t *testing.T) {
	for _, c := range []struct {
		name   string
		budget int64
		want   [4]int // hot shards in each pass over ten shards
	}{
		{"they fit", 10 * trackedShardSize, [4]int{0, 0, 10, 10}},
		{"they would evict each other", 9 * trackedShardSize, [4]int{}},
		{"each exceeds the budget", trackedShardSize - 1, [4]int{}},
		{"caching is disabled", 0, [4]int{}},
	} {
		r := &rereads{budget: c.budget}
		var got [4]int
		for pass := range got {
			got[pass] = readShards(r, 0, 10)
		}
		if got != c.want {
			t.Errorf("%s: got %v hot shards per pass, want %v", c.name, got, c.want)
		}
	}
}

func TestRangeReadsAddUp(t *testing.T) {
	r := &rereads{budget: trackedShardSize}
	for reads := 1; reads <= 4; reads++ {
		r.recordRead(trackedShard(0), trackedShardSize/2, trackedShardSize)
		if got := r.shouldCache(trackedShard(0)); got != (reads == 4) {
			t.Errorf("after %d reads of half a shard, hot is %v", reads, got)
		}
	}
}

func TestOnlyHotShardsDisplaceHotShards(t *testing.T) {
	r := &rereads{budget: 10 * trackedShardSize}
	readShards(r, 0, 10)
	readShards(r, 0, 10)
	if hot := readShards(r, 100, 1000); hot != 0 {
		t.Errorf("%d shards of a scan were hot, want 0", hot)
	}
	if hot := readShards(r, 0, 10); hot != 10 {
		t.Errorf("%d shards are hot after a scan, want 10", hot)
	}

	readShards(r, 0, 1)
	readShards(r, 10, 1)
	readShards(r, 10, 1)
	for n, want := range map[int]bool{0: true, 1: false, 2: true, 10: true} {
		if got := r.shouldCache(trackedShard(n)); got != want {
			t.Errorf("after shard 10 became hot, shard %d is hot: %v, want %v", n, got, want)
		}
	}
}

func TestReadHistoryIsBounded(t *testing.T) {
	const limit = 100
	r := &rereads{budget: limit * minTrackedSize}
	for n := range 10 * limit {
		r.recordRead(trackedShard(n), int64(1+n%2)<<10, 1<<10)
	}
	if cold, hot := r.cold.Len(), r.hot.Len(); cold != limit || hot != limit {
		t.Errorf("%d cold and %d hot shards are tracked, want %d of each", cold, hot, limit)
	}
}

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
	}{{repair, false}, {repair, false}, {bg, false}, {bg, false}, {bg, true}, {repair, false}, {bg, true}} {
		src, err := d.OpenShard(c.ctx, b.chunk().Shard(0))
		if err != nil {
			t.Fatal(err)
		}
		if got := src.(*shardSource).cached; got != c.cached {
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
