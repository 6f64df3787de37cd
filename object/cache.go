package object

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/dgraph-io/ristretto/v2"
	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/bufpool"
)

// blockCache keeps decoded, verified blocks under (data id, chunk, block). They are immutable and
// their ids never come again, so it is coherent by construction; the record that leads to them is
// read by quorum every time.
//
// A block is admitted when it is asked for a second time within the memory of a small table: a body
// that is read once costs neither a copy nor an eviction. Among what is admitted, ristretto's
// frequency sketch decides, but only after the copy: so a full cache is offered few, by lot, and what is read often soon is among them.
// Long answers go past it: they would push out everything else, and cost a copy of each block. Blocks lie in buffers of the pool, so that they are no heap
// and their memory is used again.
type blockCache struct {
	c    *ristretto.Cache[uint64, *cachedBlock] // nil: no cache
	pool *bufpool.Pool
	max  int64           // bytes
	held atomic.Int64    // bytes of all blocks: those of the cache, and those that wait for its decision or are being read
	seen []atomic.Uint64 // hashes of blocks that were missed lately, by hash

	hits, misses, hitBytes, added atomic.Uint64
}

// cachedBlock carries its whole name, so that a collision of hashes is a miss.
type cachedBlock struct {
	of           *blockCache
	id           erasure.DataID
	chunk, block uint32
	data         *bufpool.Buf
	refs         atomic.Int32 // the cache, and who reads; data goes back to the pool with the last one
}

// retain adds a reference, unless the last one is gone: the cache may drop a block while it is looked up.
func (v *cachedBlock) retain() bool {
	for {
		n := v.refs.Load()
		if n == 0 {
			return false
		}
		if v.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (v *cachedBlock) release() {
	if v.refs.Add(-1) == 0 {
		v.of.held.Add(-int64(v.data.Cap()))
		v.data.Release()
	}
}

const (
	seenSlots    = 1 << 16 // 512 KiB: half of what was missed among as many blocks is remembered
	blockGuess   = 64 << 10
	undecided    = 1 << 20 // that may wait for the cache's decision, in bytes, or a quarter of its size: it takes its time when the processors are busy
	minBlockCost = 256
	whenFull     = 8  // one of so many blocks is offered to a cache that is full
	longAnswer   = 16 // an answer of more than this part of the cache is long
)

func newBlockCache(size int64, pool *bufpool.Pool) *blockCache {
	b := &blockCache{pool: pool, max: size}
	if size <= 0 {
		return b
	}
	c, err := ristretto.NewCache(&ristretto.Config[uint64, *cachedBlock]{
		NumCounters: max(10*size/blockGuess, 1024),
		MaxCost:     size,
		BufferItems: 64,
		// The cost given is the memory taken, head included.
		IgnoreInternalCost: true,
		KeyToHash:          func(k uint64) (uint64, uint64) { return k, 0 },
		OnExit: func(v *cachedBlock) {
			if v != nil { // it is, where a block had gone before its eviction
				v.release()
			}
		},
	})
	if err != nil {
		return b // only a size that is not positive is refused
	}
	b.c = c
	b.seen = make([]atomic.Uint64, seenSlots)
	return b
}

func blockKey(id erasure.DataID, chunk, block uint32) uint64 {
	var b [len(id) + 8]byte
	copy(b[:], id[:])
	binary.LittleEndian.PutUint32(b[len(id):], chunk)
	binary.LittleEndian.PutUint32(b[len(id)+4:], block)
	return xxh3.Hash(b[:])
}

// Get implements erasure.BlockCache.
func (b *blockCache) Get(id erasure.DataID, chunk, block uint32) ([]byte, func(), bool) {
	v, ok := b.c.Get(blockKey(id, chunk, block))
	if !ok || v.id != id || v.chunk != chunk || v.block != block || !v.retain() {
		b.misses.Add(1)
		return nil, nil, false
	}
	p := v.data.Bytes()
	b.hits.Add(1)
	b.hitBytes.Add(uint64(len(p)))
	return p, v.release, true
}

// Put implements erasure.BlockCache.
func (b *blockCache) Put(id erasure.DataID, chunk, block uint32, p []byte) {
	k := blockKey(id, chunk, block)
	slot := &b.seen[k%seenSlots]
	if slot.Load() != k {
		slot.Store(k)
		return
	}
	if held := b.held.Load(); held > b.max+max(b.max/4, undecided) || held > b.max-b.max/8 && rand.IntN(whenFull) != 0 {
		return
	}
	v := &cachedBlock{of: b, id: id, chunk: chunk, block: block, data: b.pool.Get(len(p))}
	b.held.Add(int64(v.data.Cap()))
	copy(v.data.Bytes(), p)
	v.refs.Store(1)
	if b.c.Set(k, v, int64(v.data.Cap())+minBlockCost) {
		b.added.Add(1)
	} else {
		v.release()
	}
}

// reader is what the reader of an answer of n bytes is given: nil where there is no cache, or the answer is long.
func (b *blockCache) reader(n int64) erasure.BlockCache {
	if b.c == nil || n > b.max/longAnswer {
		return nil
	}
	return b
}

func (b *blockCache) close() {
	if b.c != nil {
		b.c.Close()
	}
}

// manifestCache keeps decoded manifests, at most as much as maxManifestParts plain parts take, the least recently
// used go first. A manifest is immutable under its data id.
type manifestCache struct {
	mu    sync.Mutex // guards the fields below
	by    map[erasure.DataID]*manifestEntry
	clock uint64
	parts int
}

type manifestEntry struct {
	parts []manifestPart
	size  int // in plain parts
	used  uint64
}

const maxManifestParts = 100_000 // some 20 MB

func (m *manifestCache) get(id erasure.DataID) ([]manifestPart, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.by[id]
	if e == nil {
		return nil, false
	}
	m.clock++
	e.used = m.clock
	return e.parts, true
}

func (m *manifestCache) put(id erasure.DataID, parts []manifestPart) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.by == nil {
		m.by = make(map[erasure.DataID]*manifestEntry)
	}
	if m.by[id] != nil {
		return
	}
	m.clock++
	e := &manifestEntry{parts: parts, size: len(parts), used: m.clock}
	for i := range parts {
		for _, t := range parts[i].data.Transforms {
			e.size += 1 + len(t.Params)/200
		}
	}
	m.by[id] = e
	m.parts += e.size
	for m.parts > maxManifestParts && len(m.by) > 1 {
		var oldest erasure.DataID
		least := ^uint64(0)
		for k, e := range m.by {
			if e.used < least {
				oldest, least = k, e.used
			}
		}
		m.parts -= m.by[oldest].size
		delete(m.by, oldest)
	}
}

// counters of a Store.
type counters struct {
	repairsAsked, damaged, rereads, followed, untold atomic.Uint64
}

// Stats is a snapshot of what a Store counts.
type Stats struct {
	CacheHits, CacheMisses, CacheHitBytes, CacheAdded uint64 // blocks; HitRate = hits / (hits + misses)
	RepairsAsked                                      uint64 // repair rows left for what reads and writes noticed
	DamagedShards                                     uint64 // shards found missing or corrupt by reads
	Rereads                                           uint64 // reads that began again at the record
	Followed                                          uint64 // steps of requests that went on in a newer layout or bucket epoch
	UntoldEvents                                      uint64 // events that were never told, as too many of the key waited
}

// Stats returns a snapshot.
func (s *Store) Stats() Stats {
	return Stats{CacheHits: s.cache.hits.Load(), CacheMisses: s.cache.misses.Load(), CacheHitBytes: s.cache.hitBytes.Load(),
		CacheAdded: s.cache.added.Load(), RepairsAsked: s.stats.repairsAsked.Load(), DamagedShards: s.stats.damaged.Load(),
		Rereads: s.stats.rereads.Load(), Followed: s.stats.followed.Load(), UntoldEvents: s.stats.untold.Load()}
}
