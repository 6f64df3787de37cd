// Package bufpool provides large, page-aligned, reference-counted byte buffers outside the Go heap.
// Touching fresh memory costs more than erasure-coding it, so buffers are reused. Because they are
// not on the heap, they neither trigger nor slow down the garbage collector.
//
// Invariants:
//
//   - A Buf's address and capacity are multiples of 4096.
//   - A Buf of 256 KiB or more uses huge pages if the system has them. Buffers smaller than a huge
//     page share one.
//   - A Buf returns to the pool only when its last reference is released. Code that passes a buffer
//     to an operation that may hang (drive or network I/O) must hold a reference until the
//     operation returns.
//   - Idle memory never exceeds Options.MaxIdle, apart from the unused parts of huge pages that
//     contain buffers in use. Callers must limit the memory in use.
//
// Buffers are never cleared, so they contain the previous user's data.
//
// On Unix, buffers are anonymous mappings. On other systems, and under the race detector, which
// does not see mapped memory, they come from the heap.
package bufpool

import (
	"bytes"
	"fmt"
	"math/bits"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Page is the alignment of a buffer and the granularity of its size.
	Page = 4096
	// MaxPooled is the largest buffer that is kept for reuse; larger ones are mapped and unmapped.
	MaxPooled = 64 << 20
	// DefaultMaxIdle is the default for Options.MaxIdle.
	DefaultMaxIdle = 64 << 20

	// A pool has one shard for every cpusPerShard CPUs, if each shard can keep minShardIdle bytes.
	cpusPerShard = 4
	minShardIdle = 2 * MaxPooled

	poisonByte = 0xDB
)

// Options configures a Pool. The zero value is valid.
type Options struct {
	// MaxIdle is the maximum idle memory in bytes. If 0, DefaultMaxIdle is used. If negative, no
	// memory is kept.
	MaxIdle int64
	// Poison overwrites each released buffer and panics if the buffer is modified while idle. It
	// costs a pass over the memory on each Get and Release and is meant for tests.
	Poison bool
	// Now is the clock used by Trim. If nil, time.Now is used.
	Now func() time.Time
}

// Stats is a snapshot of a pool. Sizes are in bytes of mapped memory; pages that were never
// touched count too, though they are not resident.
type Stats struct {
	InUse, Idle  int64
	PeakInUse    int64  // an upper bound if the pool has shards
	Buffers      int64  // buffers in use
	Gets, Hits   uint64 // Hits counts the Gets served from idle memory
	Maps, Unmaps uint64
	// DoubleRelease counts double releases. They panic, so it is nonzero only after a recovered
	// panic.
	DoubleRelease uint64
}

// Pool hands out buffers. Its methods are safe for concurrent use.
type Pool struct {
	maxIdle int64
	poison  bool
	now     func() time.Time
	newSlab func() *slab // replaced in tests

	doubles atomic.Uint64

	// On a large machine, the pool has no memory of its own, and uses these pools in turn. Each has
	// its own lock, and fewer slabs to search.
	shards []*Pool
	turn   atomic.Uint64

	// growing is held while a slab is mapped. Acquire it before mu.
	growing sync.Mutex

	// mu guards all fields below.
	mu     sync.Mutex
	idle   map[int][]*Buf // by capacity, most recently released last
	slabs  []*slab
	stats  Stats
	closed bool
}

// Buf is a reference-counted buffer. It is in use until Release has been called once for its Get
// and once for each Retain.
type Buf struct {
	pool *Pool
	mem  []byte // the whole capacity
	slab *slab  // the slab that contains mem, or nil
	n    int    // requested length
	refs atomic.Int32
	free time.Time // when it became idle; guarded by pool.mu
}

// New returns an empty pool.
func New(o Options) *Pool {
	if o.MaxIdle == 0 {
		o.MaxIdle = DefaultMaxIdle
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	p := newPool(o)
	if n := min(int64(runtime.GOMAXPROCS(0)/cpusPerShard), o.MaxIdle/minShardIdle); n > 1 {
		o.MaxIdle /= n
		for range n {
			p.shards = append(p.shards, newPool(o))
		}
	}
	return p
}

func newPool(o Options) *Pool {
	return &Pool{maxIdle: max(o.MaxIdle, 0), poison: o.Poison, now: o.Now, newSlab: newSlab, idle: make(map[int][]*Buf)}
}

// Get returns a buffer of n bytes with one reference. Its content is arbitrary. n may be 0.
func (p *Pool) Get(n int) *Buf {
	if n < 0 {
		panic(fmt.Sprintf("bufpool: Get(%d)", n))
	}
	if p.shards != nil {
		p = p.shards[p.turn.Add(1)%uint64(len(p.shards))]
	}
	size := ClassSize(n)
	p.mu.Lock()
	p.stats.Gets++
	p.stats.InUse += int64(size)
	p.stats.PeakInUse = max(p.stats.PeakInUse, p.stats.InUse)
	p.stats.Buffers++
	if slabbed(size) {
		b := p.cut(size) // releases p.mu
		b.n = n
		return b
	}
	var b *Buf
	if list := p.idle[size]; len(list) > 0 {
		b = list[len(list)-1]
		list[len(list)-1] = nil
		p.idle[size] = list[:len(list)-1]
		p.stats.Idle -= int64(size)
		p.stats.Hits++
	} else {
		p.stats.Maps++
	}
	p.mu.Unlock()

	if b == nil {
		b = &Buf{pool: p, mem: mapMemory(size)}
	} else if p.poison {
		checkPoison(b.mem)
	}
	b.n = n
	b.refs.Store(1)
	return b
}

// cut allocates a buffer from a slab. The caller must hold mu, and cut releases it.
func (p *Pool) cut(size int) *Buf {
	b := &Buf{pool: p}
	b.refs.Store(1)
	if !p.cutExisting(b, size) {
		// Map one slab at a time. Callers that waited meanwhile can often share the new slab.
		p.mu.Unlock()
		p.growing.Lock()
		defer p.growing.Unlock()
		p.mu.Lock()
		if !p.cutExisting(b, size) {
			p.stats.Maps++
			p.mu.Unlock()
			if b.slab = p.newSlab(); p.poison {
				poison(b.slab.mem)
			}
			b.mem = b.slab.cut(size)
			p.mu.Lock()
			p.slabs = append(p.slabs, b.slab)
		}
	}
	p.mu.Unlock()
	if p.poison {
		checkPoison(b.mem)
	}
	return b
}

// cutExisting gives b memory from the first slab that has room, and reports whether there was one.
// The caller must hold mu.
func (p *Pool) cutExisting(b *Buf, size int) bool {
	for _, s := range p.slabs {
		free := s.used == 0
		if b.mem = s.cut(size); b.mem != nil {
			if free {
				p.stats.Idle -= slabSize
			}
			p.stats.Hits++
			b.slab = s
			return true
		}
	}
	return false
}

// Stats returns a snapshot.
func (p *Pool) Stats() Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.stats
	s.DoubleRelease = p.doubles.Load()
	for _, shard := range p.shards {
		t := shard.Stats()
		s = Stats{s.InUse + t.InUse, s.Idle + t.Idle, s.PeakInUse + t.PeakInUse, s.Buffers + t.Buffers,
			s.Gets + t.Gets, s.Hits + t.Hits, s.Maps + t.Maps, s.Unmaps + t.Unmaps, s.DoubleRelease + t.DoubleRelease}
	}
	return s
}

// Trim returns memory that has been idle for longer than age to the system. The pool's owner should
// call it periodically.
func (p *Pool) Trim(age time.Duration) {
	for _, shard := range p.shards {
		shard.Trim(age)
	}
	limit := p.now().Add(-age)
	p.mu.Lock()
	var out [][]byte
	for mem := p.evict(limit); mem != nil; mem = p.evict(limit) {
		out = append(out, mem)
	}
	p.mu.Unlock()
	unmap(out)
}

// Close frees all idle memory. Buffers in use stay valid and are unmapped when they are released.
// Get still works afterwards, but does not reuse buffers.
func (p *Pool) Close() {
	for _, shard := range p.shards {
		shard.Close()
	}
	p.mu.Lock()
	p.closed = true
	var out [][]byte
	for mem := p.evict(p.now()); mem != nil; mem = p.evict(p.now()) {
		out = append(out, mem)
	}
	p.mu.Unlock()
	unmap(out)
}

// put takes back a buffer whose last reference was released.
func (p *Pool) put(b *Buf) {
	size := len(b.mem)
	if p.poison {
		poison(b.mem)
	}
	p.mu.Lock()
	p.stats.InUse -= int64(size)
	p.stats.Buffers--
	var out [][]byte
	switch {
	case b.slab != nil:
		b.slab.join(b.mem)
		b.mem = nil // A use after release panics instead of reading another buffer's data.
		if b.slab.used == 0 {
			b.slab.free = p.now()
			p.stats.Idle += slabSize
		}
	case p.closed || size > MaxPooled || int64(size) > p.maxIdle:
		p.stats.Unmaps++
		out = append(out, b.mem)
		b.mem = nil
	default:
		b.free = p.now()
		p.idle[size] = append(p.idle[size], b)
		p.stats.Idle += int64(size)
	}
	for p.stats.Idle > p.maxIdle || p.closed && p.stats.Idle > 0 {
		out = append(out, p.evict(p.now()))
	}
	p.mu.Unlock()
	unmap(out)
}

// evict removes from the pool the memory that has been idle longest, so that an unused size class
// does not crowd out an active one. It returns that memory, or nil if no memory became idle at or
// before limit. The caller must hold mu and must unmap the result.
func (p *Pool) evict(limit time.Time) []byte {
	class, page := 0, -1
	oldest := limit.Add(1)
	for size, list := range p.idle { // lists are ordered by the time of release
		if len(list) > 0 && list[0].free.Before(oldest) {
			class, oldest = size, list[0].free
		}
	}
	for i, s := range p.slabs {
		if s.used == 0 && s.free.Before(oldest) {
			page, oldest = i, s.free
		}
	}
	var mem []byte
	switch {
	case page >= 0:
		mem = p.slabs[page].mapped
		p.slabs = slices.Delete(p.slabs, page, page+1)
		p.stats.Idle -= slabSize
	case class > 0:
		list := p.idle[class]
		mem, list[0].mem = list[0].mem, nil // A use after release panics instead of segfaulting.
		p.idle[class] = slices.Delete(list, 0, 1)
		p.stats.Idle -= int64(class)
	default:
		return nil
	}
	p.stats.Unmaps++
	return mem
}

func unmap(mems [][]byte) {
	for _, mem := range mems {
		unmapMemory(mem)
	}
}

// Bytes returns a slice of the requested length, with the capacity of the size class. It is valid
// while the caller holds a reference.
func (b *Buf) Bytes() []byte { return b.mem[:b.n] }

// Cap returns the size of the buffer's class.
func (b *Buf) Cap() int { return len(b.mem) }

// Retain adds a reference. The caller must already hold a reference.
func (b *Buf) Retain() {
	if b.refs.Add(1) <= 1 {
		panic("bufpool: Retain of a released buffer")
	}
}

// Release drops a reference. Dropping the last reference returns the buffer to its pool. Release
// panics if the buffer has no references.
func (b *Buf) Release() {
	switch n := b.refs.Add(-1); {
	case n == 0:
		b.pool.put(b)
	case n < 0:
		b.pool.doubles.Add(1)
		panic("bufpool: buffer released twice")
	}
}

// ClassSize returns the memory that a buffer of n bytes occupies. n is rounded up to whole pages.
// Above 32 KiB, it is rounded to one of eight steps per power of two, or to whole slab units, so
// that at most an eighth is wasted.
func ClassSize(n int) int {
	pages := max((n+Page-1)/Page, 1)
	if pages*Page > MaxPooled || pages <= 8 {
		return pages * Page
	}
	if slabbed(pages * Page) {
		return (pages*Page + slabUnit - 1) &^ (slabUnit - 1)
	}
	shift := bits.Len(uint(pages-1)) - 4 // leaves four significant bits
	step := 1 << max(shift, 0)
	return (pages + step - 1) &^ (step - 1) * Page
}

func poison(p []byte) {
	if len(p) == 0 {
		return
	}
	p[0] = poisonByte
	for n := 1; n < len(p); n *= 2 {
		copy(p[n:], p[:n])
	}
}

var poisoned = bytes.Repeat([]byte{poisonByte}, Page)

func checkPoison(p []byte) {
	for i := 0; i < len(p); i += Page {
		if !bytes.Equal(p[i:i+Page], poisoned) {
			panic("bufpool: buffer was written to after its release")
		}
	}
}
