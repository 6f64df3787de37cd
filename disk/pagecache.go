package disk

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// rereads tracks which shard files were read recently, how much of each, and how fast.
//
// Shard reads normally bypass the page cache. Most shards are not read again soon, and a direct
// read from a fast disk uses less CPU than a copy from the cache. However, once a file has been
// read completely from a slow or busy disk, later reads go through the page cache and run at memory
// speed.
//
// A file's entry is evicted after between budget/2 and budget bytes of other files have been read.
// By then the page cache would have evicted the file too.
type rereads struct {
	budget int64
	// credit is the number of slow reads that must still follow the last fast one before the disk
	// counts as slow.
	credit atomic.Int32

	// mu guards all fields below.
	mu sync.Mutex
	// The entries are kept in two maps. When the young map is full, it replaces the old map.
	young, old map[erasure.ShardID]readHistory
	youngBytes int64 // total size of the files in young
}

// readHistory records how much of a file has been read.
type readHistory struct {
	bytes, size int64
	slow        bool // the disk was slow when the file was last read from it
}

// slowRead is the time that a busy or seeking disk takes to read 1 MiB. Fast disks take a tenth of
// that.
const slowRead = 10 * time.Millisecond

// slowStreak is the number of consecutive slow reads after which a fast disk counts as slow. Waiting
// for a CPU can make a read look slow, but never fast. One fast read therefore proves that the disk is
// fast, whereas an average would also measure the load on the CPUs.
const slowStreak = 32

// observe records one read of n bytes that bypassed the page cache.
func (r *rereads) observe(n int, took time.Duration) {
	isFast := took.Seconds()*(1<<20) <= slowRead.Seconds()*float64(n)
	if isFast {
		r.credit.Store(slowStreak)
	} else if r.credit.Load() > 0 {
		r.credit.Add(-1)
	}
}

// shouldCache reports whether the file should be read through the page cache, because it has
// already been read completely and slowly.
func (r *rereads) shouldCache(id erasure.ShardID) bool {
	if r.budget <= 0 {
		return false
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.young[id]
	if !ok {
		e, ok = r.old[id]
	}
	wasReadCompletely := e.bytes >= e.size-e.size/8 // Readers skip the header and padding.
	return ok && e.slow && wasReadCompletely
}

// recordRead updates the entry of a shard file after a read. The arguments give the number of bytes
// read, the size of the file, and whether the read went through the page cache.
func (r *rereads) recordRead(id erasure.ShardID, read, size int64, cached bool) {
	if r.budget <= 0 || read <= 0 {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.young[id]
	if !ok {
		charge := max(size, minTrackedSize)
		if r.youngBytes+charge > r.budget/2 {
			r.old = r.young
			r.young = nil
			r.youngBytes = 0
		}
		if r.young == nil {
			r.young = make(map[erasure.ShardID]readHistory)
		}
		r.youngBytes += charge
		e = r.old[id]
	}

	if !cached {
		e.slow = r.credit.Load() <= 0
	}
	r.young[id] = readHistory{bytes: min(e.bytes+read, size), size: size, slow: e.slow}
}

// minTrackedSize is the minimum number of bytes that a file counts against the budget, however
// small it is. This limits the number of entries in the maps.
const minTrackedSize = 256 << 10
