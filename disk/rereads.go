package disk

import (
	"sync"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// rereads remembers which shard files were read lately, how much of them, and how fast. Shards are read past the page cache: most are not
// read again soon, and from a fast disk that takes less of the processor than a copy of what the cache has. But a file that has been read
// whole already, from a disk that is slow or busy, is read through the page cache from then on, which serves it at the speed of memory.
//
// A file is forgotten once others of budget bytes, or of half of that, have been read after it: by then the page cache would have lost
// it, too.
type rereads struct {
	budget int64

	// mu guards all fields below.
	mu         sync.Mutex
	young, old map[erasure.ShardID]reading // generations: old is dropped when young is full
	noted      int64                       // size of all files in young
	lately     int                         // how many more files were read slowly than fast, within ±steady
}

// reading is what was read of a file.
type reading struct {
	bytes, size int64
	slow        bool // when the disk was asked last
}

// slowRead is what a MiB takes from a disk that has to seek, or is busy. Fast ones need a tenth of it.
const slowRead = 10 * time.Millisecond

// steady bounds rereads.lately: a disk that was fast counts as slow after one file more than this was read slowly. A single slow read says little, as a
// busy processor makes one too.
const steady = 8

// again reports whether a file that is opened has been read whole already.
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
	return ok && e.slow && e.bytes >= e.size-e.size/8 // of the header and the padding readers do without
}

// note adds what was read of a file of size bytes. took is for how long the disk was asked, 0 if the page cache was.
func (r *rereads) note(id erasure.ShardID, read, size int64, took time.Duration) {
	if r.budget <= 0 || read <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e, ok := r.young[id]
	if !ok {
		size := max(size, leastNoted)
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
			r.lately = min(r.lately+1, steady)
		} else {
			r.lately = max(r.lately-1, -steady)
		}
		e.slow = slow && r.lately > 0
	}
	r.young[id] = reading{min(e.bytes+read, size), size, e.slow}
}

// leastNoted is what the smallest file counts as, so that the generations stay small.
const leastNoted = 256 << 10
