package disk

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
)

const (
	trackedShardBytes = 32 << 20
	trackedShardSize  = trackedShardBytes + 2*page // with the header and the footer
)

func trackedShard(n int) erasure.ShardID { return erasure.ShardID{Chunk: uint32(n)} }

func newRereads(budget int64) *rereads {
	r := &rereads{}
	r.budget.Store(budget)
	return r
}

// readRange reads the footer and the blocks that cover a range of shard n, and reports whether it
// used the page cache.
func readRange(r *rereads, n int, off, length int64) bool {
	cached := r.shouldCache(trackedShard(n))
	var read blockSet
	read.add(trackedShardSize-page, page)
	start := off - off%erasure.BlockSize
	read.add(page+start, int(min(off+length, trackedShardBytes)-start))
	r.recordRead(trackedShard(n), &read, trackedShardSize)
	return cached
}

// readShards reads count whole shards, starting at first, and returns how many used the page cache.
func readShards(r *rereads, first, count int) (cached int) {
	for n := first; n < first+count; n++ {
		if readRange(r, n, 0, trackedShardBytes) {
			cached++
		}
	}
	return cached
}

func TestShardsAreCachedFromTheirSecondRead(t *testing.T) {
	for _, c := range []struct {
		name   string
		budget int64
		want   [4]int // cached shards in each pass over ten shards
	}{
		{"they fit", 10 * trackedShardSize, [4]int{0, 10, 10, 10}},
		{"they would evict each other", 9 * trackedShardSize, [4]int{}},
		{"each exceeds the budget", trackedShardSize - 1, [4]int{}},
		{"caching is disabled", 0, [4]int{}},
	} {
		r := newRereads(c.budget)
		var got [4]int
		for pass := range got {
			got[pass] = readShards(r, 0, 10)
		}
		if got != c.want {
			t.Errorf("%s: got %v cached shards per pass, want %v", c.name, got, c.want)
		}
	}
}

func TestOneReadInRangesLeavesAShardCold(t *testing.T) {
	for _, length := range []int64{16 << 10, 100_000, 300_000, 1<<20 + 1, 4 << 20} {
		r := newRereads(trackedShardSize)
		for off := int64(0); off < trackedShardBytes; off += length {
			if readRange(r, 0, off, length) && off < trackedShardBytes-erasure.BlockSize {
				t.Errorf("ranges of %d bytes: the first pass uses the page cache at %d", length, off)
			}
		}
		if r.hot.Len() != 0 {
			t.Errorf("ranges of %d bytes: the shard is hot after one pass", length)
		}
		for off := int64(0); off < trackedShardBytes; off += length {
			if !readRange(r, 0, off, length) {
				t.Errorf("ranges of %d bytes: the second pass bypasses the page cache at %d", length, off)
			}
		}
		if r.hot.Len() != 1 || r.cold.Len() != 0 {
			t.Errorf("ranges of %d bytes: the shard is not hot after two passes", length)
		}
	}
}

func TestRepeatedReadsOfAPartMakeAShardHot(t *testing.T) {
	r := newRereads(trackedShardSize)
	for reads := range 5 {
		if got := readRange(r, 0, 0, trackedShardBytes/2); got != (reads >= 3) {
			t.Errorf("after %d reads of half a shard, the next is cached: %v", reads, got)
		}
	}
}

func TestOnlyHotShardsDisplaceHotShards(t *testing.T) {
	r := newRereads(10 * trackedShardSize)
	readShards(r, 0, 10)
	readShards(r, 0, 10)
	if cached := readShards(r, 100, 1000); cached != 0 {
		t.Errorf("%d shards of a scan were cached, want 0", cached)
	}
	if cached := readShards(r, 0, 10); cached != 10 {
		t.Errorf("%d shards are cached after a scan, want 10", cached)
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
	r := newRereads(limit * minTrackedSize)
	var read blockSet
	read.add(page, page)
	for n := range 10 * limit {
		for range 1 + n%2 {
			r.recordRead(trackedShard(n), &read, 3*page)
		}
	}
	if cold, hot := r.cold.Len(), r.hot.Len(); cold < limit-1 || cold > limit || hot != limit {
		t.Errorf("%d cold and %d hot shards are tracked, want %d of each", cold, hot, limit)
	}
}
