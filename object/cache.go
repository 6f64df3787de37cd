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

// blockCache caches decoded, verified blocks by (data ID, chunk, block). Blocks are immutable and
// data IDs are never reused, so no invalidation is needed. The record that references the blocks is
// still read from a quorum on every request.
//
// A block is offered to the cache only on its second miss, as recorded in a small table of recent
// misses. Data that is read once therefore costs neither a copy nor an eviction. Ristretto's
// frequency sketch then decides whether to keep the block, but only after the block has been
// copied. To limit wasted copies, a full cache is offered only a random sample of blocks, which
// soon includes the frequently read ones.
//
// Long responses bypass the cache, because they would evict everything else and cost a copy of each
// block. Blocks are stored in pool buffers, which are off the heap and are reused.
type blockCache struct {
	blocks       *ristretto.Cache[uint64, *cachedBlock] // nil if caching is disabled
	pool         *bufpool.Pool
	max          int64           // bytes
	usedBytes    atomic.Int64    // bytes in blocks that are cached, awaiting admission or being read
	recentMisses []atomic.Uint64 // hashes of recently missed blocks, indexed by hash

	// These counters are reported in Stats.
	hits, misses, hitBytes, added atomic.Uint64
}

// cachedBlock is one entry of a blockCache. It includes its full key, so that a hash collision is a
// miss.
type cachedBlock struct {
	cache        *blockCache
	id           erasure.DataID
	chunk, block uint32
	data         *bufpool.Buf
	refs         atomic.Int32 // one for the cache and one per reader; the last release frees data
}

// retain adds a reference. It returns false if the block was evicted and freed during the lookup.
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

// release drops a reference. The last one returns the data to the pool.
func (v *cachedBlock) release() {
	if v.refs.Add(-1) == 0 {
		v.cache.usedBytes.Add(-int64(v.data.Cap()))
		v.data.Release()
	}
}

const (
	// missSlots is the size of the table of recent misses, which takes 512 KiB. It remembers about
	// half of the last missSlots misses.
	missSlots = 1 << 16
	// typicalBlockSize is used to estimate how many blocks fit into the cache.
	typicalBlockSize = 64 << 10
	// admissionAllowance is an allowance, in bytes, for blocks that are waiting for Ristretto to
	// admit or reject them, which is slow when the CPUs are busy. Memory use may exceed the cache
	// size by this amount or by a quarter of the cache size, whichever is more.
	admissionAllowance = 1 << 20
	// minBlockCost is the overhead, in bytes, that each block is charged in addition to its data.
	minBlockCost = 256
	// A full cache is offered one block in fullSampleRate.
	fullSampleRate = 8
	// A response that is longer than the cache size divided by bypassDivisor bypasses the cache.
	bypassDivisor = 16
)

// newBlockCache returns a cache of size bytes. If size is not positive, caching is disabled.
func newBlockCache(size int64, pool *bufpool.Pool) *blockCache {
	b := &blockCache{pool: pool, max: size}
	if size <= 0 {
		return b
	}
	c, err := ristretto.NewCache(&ristretto.Config[uint64, *cachedBlock]{
		NumCounters: max(10*size/typicalBlockSize, 1024),
		MaxCost:     size,
		BufferItems: 64,
		// The cost passed to Set already includes the per-block overhead.
		IgnoreInternalCost: true,
		KeyToHash:          func(k uint64) (uint64, uint64) { return k, 0 },
		OnExit: func(v *cachedBlock) {
			if v != nil { // nil if the block was removed before its eviction
				v.release()
			}
		},
	})
	if err != nil {
		return b // NewCache rejects only a size that is not positive
	}
	b.blocks = c
	b.recentMisses = make([]atomic.Uint64, missSlots)
	return b
}

// blockKey returns the hash under which a block is cached.
func blockKey(id erasure.DataID, chunk, block uint32) uint64 {
	var b [len(id) + 8]byte
	copy(b[:], id[:])
	binary.LittleEndian.PutUint32(b[len(id):], chunk)
	binary.LittleEndian.PutUint32(b[len(id)+4:], block)
	return xxh3.Hash(b[:])
}

// Get implements erasure.BlockCache.
func (b *blockCache) Get(id erasure.DataID, chunk, block uint32) ([]byte, func(), bool) {
	v, ok := b.blocks.Get(blockKey(id, chunk, block))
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
	key := blockKey(id, chunk, block)
	slot := &b.recentMisses[key%missSlots]
	if slot.Load() != key { // This is the block's first recent miss.
		slot.Store(key)
		return
	}

	used := b.usedBytes.Load()
	overLimit := used > b.max+max(b.max/4, admissionAllowance)
	nearlyFull := used > b.max-b.max/8
	if overLimit || nearlyFull && rand.IntN(fullSampleRate) != 0 {
		return
	}

	v := &cachedBlock{cache: b, id: id, chunk: chunk, block: block, data: b.pool.Get(len(p))}
	b.usedBytes.Add(int64(v.data.Cap()))
	copy(v.data.Bytes(), p)
	v.refs.Store(1)
	if b.blocks.Set(key, v, int64(v.data.Cap())+minBlockCost) {
		b.added.Add(1)
	} else {
		v.release()
	}
}

// reader returns the cache for a response of n bytes, or nil if caching is disabled or the response
// is too long.
func (b *blockCache) reader(n int64) erasure.BlockCache {
	if b.blocks == nil || n > b.max/bypassDivisor {
		return nil
	}
	return b
}

func (b *blockCache) close() {
	if b.blocks != nil {
		b.blocks.Close()
	}
}

// manifestCache is an LRU cache of decoded manifests. Its memory is limited to the equivalent of
// maxManifestParts parts; a part with transforms counts as more than one. The manifest of a data ID
// never changes.
type manifestCache struct {
	mu      sync.Mutex // guards the fields below
	entries map[erasure.DataID]*manifestEntry
	clock   uint64 // counts accesses
	parts   int    // the total size of all entries
}

type manifestEntry struct {
	parts []manifestPart
	size  int    // in units of one part without transforms
	used  uint64 // the value of manifestCache.clock at the last access
}

const (
	maxManifestParts = 100_000 // about 20 MB
	bytesPerPart     = 200     // the approximate memory of a part without transforms
)

func (m *manifestCache) get(id erasure.DataID) ([]manifestPart, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[id]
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
	if m.entries == nil {
		m.entries = make(map[erasure.DataID]*manifestEntry)
	}
	if m.entries[id] != nil {
		return
	}

	m.clock++
	e := &manifestEntry{parts: parts, size: len(parts), used: m.clock}
	for i := range parts {
		for _, t := range parts[i].data.Transforms {
			e.size += 1 + len(t.Params)/bytesPerPart
		}
	}
	m.entries[id] = e
	m.parts += e.size

	for m.parts > maxManifestParts && len(m.entries) > 1 {
		m.evictOldest()
	}
}

// evictOldest removes the least recently used entry. The caller must hold mu.
func (m *manifestCache) evictOldest() {
	var oldest erasure.DataID
	oldestUse := ^uint64(0)
	for id, e := range m.entries {
		if e.used < oldestUse {
			oldest = id
			oldestUse = e.used
		}
	}
	m.parts -= m.entries[oldest].size
	delete(m.entries, oldest)
}

// counters holds the counters behind Stats.
type counters struct {
	repairsQueued atomic.Uint64
	damaged       atomic.Uint64
	rereads       atomic.Uint64
	followed      atomic.Uint64
	droppedEvents atomic.Uint64
}

// Stats is a snapshot of a Store's counters.
type Stats struct {
	CacheHits     uint64 // blocks found in the cache
	CacheMisses   uint64 // blocks not found in the cache
	CacheHitBytes uint64 // bytes served from the cache
	CacheAdded    uint64 // blocks offered to the cache
	RepairsAsked  uint64 // repairs queued by reads and writes
	DamagedShards uint64 // shards found missing or corrupt by reads
	Rereads       uint64 // reads that restarted from the record
	// Followed counts the request steps that were retried in a newer layout or bucket epoch.
	Followed uint64
	// UntoldEvents counts the events that were dropped because too many were pending for one key.
	UntoldEvents uint64
}

// Stats returns a snapshot of the counters.
func (s *Store) Stats() Stats {
	return Stats{
		CacheHits:     s.cache.hits.Load(),
		CacheMisses:   s.cache.misses.Load(),
		CacheHitBytes: s.cache.hitBytes.Load(),
		CacheAdded:    s.cache.added.Load(),
		RepairsAsked:  s.stats.repairsQueued.Load(),
		DamagedShards: s.stats.damaged.Load(),
		Rereads:       s.stats.rereads.Load(),
		Followed:      s.stats.followed.Load(),
		UntoldEvents:  s.stats.droppedEvents.Load(),
	}
}
