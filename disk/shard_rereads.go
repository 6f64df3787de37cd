package disk

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/lru"
)

const (
	// minTrackedSize is the minimum number of bytes that a shard counts against the budget, however
	// small it is. This limits the number of entries.
	minTrackedSize = 256 << 10
	// maxTrackedBlocks is the number of blocks in a shard of 64 MiB. Later blocks are ignored.
	maxTrackedBlocks = 256
)

// rereads decides which shards are read through the page cache: those that clients have recently
// read completely, and hot ones. A shard is hot once clients have read about as many of its blocks
// again as it has. All other reads bypass the cache.
//
// It tracks blocks instead of counting bytes, because a download in ranges reads the blocks at their
// boundaries repeatedly, and must still count as one read.
type rereads struct {
	// budget is the maximum total size of the shards in each of the two lists. If it is 0, no shard
	// is cached.
	budget atomic.Int64

	mu sync.Mutex // guards the fields below, and the histories
	// The lists are separate, so that shards that are read once cannot displace hot ones.
	cold, hot lru.Cache[erasure.ShardID, *readHistory]
}

// readHistory describes the recent reads of one shard.
type readHistory struct {
	seen     [maxTrackedBlocks / 64]uint64 // bitmap of the blocks that were read
	last     int                           // the last block of the previous read
	repeats  int                           // reads of blocks that were in seen
	complete bool                          // seen has all blocks
}

// blockSet is a bitmap of the blocks that one reader has read. It is safe for concurrent use.
type blockSet [maxTrackedBlocks / 64]atomic.Uint64

// add adds the blocks that start within n bytes at the given offset of a shard file.
func (s *blockSet) add(off int64, n int) {
	first := (max(off-page, 0) + erasure.BlockSize - 1) / erasure.BlockSize
	for b := first; b < maxTrackedBlocks && page+b*erasure.BlockSize < off+int64(n); b++ {
		s[b/64].Or(1 << (b % 64))
	}
}

// trackedBlocks returns the number of blocks in a shard file of the given size. It omits a tiny last
// block, which may contain only padding.
func trackedBlocks(size int64) int {
	const overhead = 4 * page // the header, the largest footer and such a block
	return int(min(max((size-overhead+erasure.BlockSize-1)/erasure.BlockSize, 1), maxTrackedBlocks))
}

// shouldCache reports whether the next read of a shard should use the page cache.
func (r *rereads) shouldCache(id erasure.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hot.Contains(id) {
		return true
	}
	h, ok := r.cold.Peek(id)
	return ok && h.complete
}

// recordRead adds a client's read to the history of a shard whose file has the given size.
func (r *rereads) recordRead(id erasure.ShardID, read *blockSet, size int64) {
	budget := r.budget.Load()
	if budget <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	h, ok := r.hot.Peek(id)
	if !ok {
		h, ok = r.cold.Peek(id)
	}
	if !ok {
		h = &readHistory{}
	}
	blocks := trackedBlocks(size)
	if !h.add(read, blocks) {
		return
	}

	list := &r.cold
	if h.repeats >= blocks-blocks/8 {
		r.cold.Remove(id)
		list = &r.hot
	}
	list.Add(id, h, max(size, minTrackedSize), budget)
}

// add records a read of a shard with the given number of blocks, and reports whether it had any.
func (h *readHistory) add(read *blockSet, blocks int) bool {
	found := false
	seen := 0
	for i := range read {
		for word := read[i].Load(); word != 0; word &= word - 1 {
			bit := bits.TrailingZeros64(word)
			block := 64*i + bit
			if block >= blocks {
				break
			}
			// A range that starts in the block where the previous one ended continues that read.
			continues := !found && block == h.last && blocks > 1
			if h.seen[i]&(1<<bit) != 0 && !continues {
				h.repeats = min(h.repeats+1, blocks)
			}
			h.seen[i] |= 1 << bit
			h.last = block
			found = true
		}
		seen += bits.OnesCount64(h.seen[i])
	}
	h.complete = seen == blocks
	return found
}
