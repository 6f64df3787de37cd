package disk

import (
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/lru"
)

const (
	// hotAfter is the number of complete reads after which a shard is hot. Filling the page cache
	// costs about as much CPU time as two direct reads.
	hotAfter = 2
	// minTrackedSize is the minimum number of bytes that a shard counts against the budget, however
	// small it is. This limits the number of entries.
	minTrackedSize = 256 << 10
)

// rereads decides which shards are read through the page cache: those that clients have recently
// read hotAfter times. All other reads bypass it.
type rereads struct {
	// budget is the maximum total size of the shards in each of the two lists. If it is 0, no shard
	// becomes hot.
	budget int64

	mu sync.Mutex // guards the fields below
	// The lists are separate, so that shards that are read once cannot displace hot ones.
	// Their values are the total sizes of all reads.
	cold, hot lru.Cache[erasure.ShardID, int64]
}

// shouldCache reports whether the shard is hot.
func (r *rereads) shouldCache(id erasure.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hot.Contains(id)
}

// recordRead adds a client's read of the given number of bytes to the history of a shard.
func (r *rereads) recordRead(id erasure.ShardID, read, size int64) {
	if r.budget <= 0 || read <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	readWhileCold, _ := r.cold.Remove(id)
	readWhileHot, _ := r.hot.Remove(id)
	read += readWhileCold + readWhileHot

	list := &r.cold
	if read >= hotAfter*(size-size/8) { // Readers skip the header and padding.
		list = &r.hot
	}
	list.Add(id, read, max(size, minTrackedSize), r.budget)
}
