package disk

import (
	"sync"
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

	// mu guards all fields below.
	mu sync.Mutex
	// The entries are kept in two maps. When the young map is full, it replaces the old map.
	young, old map[erasure.ShardID]reading
	noted      int64 // noted is the total size of the files in r.young.
	// lately is the number of slow reads minus the number of fast reads, clamped to ±maxSlowScore.
	lately int
}

// reading records how much of a file has been read.
type reading struct {
	bytes, size int64
	slow        bool // the last read from the disk was slow
}

// slowRead is the time that a busy or seeking disk takes to read 1 MiB. Fast disks take a tenth of
// that.
const slowRead = 10 * time.Millisecond

// maxSlowScore bounds the balance of slow and fast reads (rereads.lately). A fast disk is
// considered slow after maxSlowScore+1 slow file reads. A single slow read means little, because a
// busy CPU can also cause one.
const maxSlowScore = 8

// again reports whether the file should be read through the page cache, because it has already been
// read completely and slowly.
func (r *rereads) again(id erasure.ShardID) bool {
	if r.budget <= 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.young[id]
	if !ok {
		e, ok = r.old[id]
	}
	return ok && e.slow && e.bytes >= e.size-e.size/8 // Readers skip the header and padding.
}

// recordRead updates the entry of a shard file after a read. The arguments give the number of bytes
// read, the size of the file, and the time spent reading from the disk. That time is 0 if the read
// went through the page cache.
func (r *rereads) recordRead(id erasure.ShardID, read, size int64, took time.Duration) {
	if r.budget <= 0 || read <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.young[id]
	if !ok {
		size := max(size, minTrackedSize)
		if r.noted+size > r.budget/2 {
			r.old, r.young, r.noted = r.young, nil, 0
		}
		if r.young == nil {
			r.young = make(map[erasure.ShardID]reading)
		}
		r.noted += size
		e = r.old[id]
	}
	if took > 0 {
		slow := took.Seconds()*(1<<20) > slowRead.Seconds()*float64(read)
		if slow {
			r.lately = min(r.lately+1, maxSlowScore)
		} else {
			r.lately = max(r.lately-1, -maxSlowScore)
		}
		e.slow = slow && r.lately > 0
	}
	r.young[id] = reading{min(e.bytes+read, size), size, e.slow}
}

// minTrackedSize is the minimum number of bytes that a file counts against the budget, however
// small it is. This limits the number of entries in the maps.
const minTrackedSize = 256 << 10
