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

// Stats describes a pool. Sizes are in bytes of mapped memory; pages that were never touched count
// too, though they are not resident. The fields can disagree while a Get or Release is running.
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

// Pool hands out buffers. Its methods are safe for concurrent use. Buffers on slabs, which streams
// use for their blocks, are allocated and freed without a lock, unless a slab is mapped or unmapped.
type Pool struct {
	maxIdle int64
	poison  bool
	now     func() time.Time
	epoch   time.Time    // the origin of slab.free
	newSlab func() *slab // replaced in tests

	// On a large machine, the pool has no memory of its own, and uses these pools in turn. Each has
	// its own counters and lock, and fewer slabs to search.
	shards []*Pool
	turn   atomic.Uint64

	stats  counters
	closed atomic.Bool

	// growing is held while a slab is mapped. Acquire it before mu.
	growing sync.Mutex

	// mu guards idle, and serializes the changes of slabs.
	mu    sync.Mutex
	idle  map[int][]*Buf          // by capacity, most recently released last
	slabs atomic.Pointer[[]*slab] // a change replaces the whole list
}

// counters holds the current values of the fields of Stats.
type counters struct {
	inUse, idle, peakInUse, buffers   atomic.Int64
	gets, hits, maps, unmaps, doubles atomic.Uint64
}

// countGet counts a new buffer of the given size class.
func (c *counters) countGet(size int) {
	c.gets.Add(1)
	c.buffers.Add(1)
	inUse := c.inUse.Add(int64(size))
	for {
		peak := c.peakInUse.Load()
		if peak >= inUse || c.peakInUse.CompareAndSwap(peak, inUse) {
			return
		}
	}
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
	p := &Pool{
		maxIdle: max(o.MaxIdle, 0),
		poison:  o.Poison,
		now:     o.Now,
		epoch:   o.Now(),
		newSlab: newSlab,
		idle:    make(map[int][]*Buf),
	}
	p.slabs.Store(new([]*slab))
	return p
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
	p.stats.countGet(size)

	var b *Buf
	if slabbed(size) {
		b = p.cut(size)
	} else {
		b = p.reuseOrMap(size)
	}
	b.n = n
	b.refs.Store(1)
	return b
}

// reuseOrMap returns a buffer that has its own mapping.
func (p *Pool) reuseOrMap(size int) *Buf {
	p.mu.Lock()
	list := p.idle[size]
	if len(list) == 0 {
		p.mu.Unlock()
		p.stats.maps.Add(1)
		return &Buf{pool: p, mem: mapMemory(size)}
	}
	b := list[len(list)-1]
	list[len(list)-1] = nil
	p.idle[size] = list[:len(list)-1]
	p.stats.idle.Add(-int64(size))
	p.mu.Unlock()

	p.stats.hits.Add(1)
	if p.poison {
		checkPoison(b.mem)
	}
	return b
}

// cut allocates a buffer from a slab.
func (p *Pool) cut(size int) *Buf {
	b := p.cutExisting(size)
	if b == nil {
		b = p.grow(size)
	}
	if p.poison {
		checkPoison(b.mem)
	}
	return b
}

// cutExisting allocates a buffer from the first slab that has room, or returns nil if there is none.
func (p *Pool) cutExisting(size int) *Buf {
	for _, s := range *p.slabs.Load() {
		mem, wasIdle := s.cut(size)
		if mem == nil {
			continue
		}
		if wasIdle {
			p.stats.idle.Add(-slabSize)
		}
		p.stats.hits.Add(1)
		return &Buf{pool: p, mem: mem, slab: s}
	}
	return nil
}

// grow allocates a buffer from a new slab. It maps one slab at a time, because the callers that
// have waited can often share that slab.
func (p *Pool) grow(size int) *Buf {
	p.growing.Lock()
	defer p.growing.Unlock()
	if b := p.cutExisting(size); b != nil {
		return b
	}

	p.stats.maps.Add(1)
	s := p.newSlab()
	if p.poison {
		poison(s.mem)
	}
	mem, _ := s.cut(size)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.slabs.Store(new(append(slices.Clip(*p.slabs.Load()), s)))
	return &Buf{pool: p, mem: mem, slab: s}
}

// Stats returns the pool's statistics.
func (p *Pool) Stats() Stats {
	var s Stats
	for _, part := range append([]*Pool{p}, p.shards...) {
		c := &part.stats
		s.Buffers += c.buffers.Load()
		s.InUse += c.inUse.Load()
		s.Idle += c.idle.Load()
		s.PeakInUse += c.peakInUse.Load()
		s.Gets += c.gets.Load()
		s.Hits += c.hits.Load()
		s.Maps += c.maps.Load()
		s.Unmaps += c.unmaps.Load()
		s.DoubleRelease += c.doubles.Load()
	}
	return s
}

// Trim returns memory that has been idle for longer than age to the system. The pool's owner should
// call it periodically.
func (p *Pool) Trim(age time.Duration) {
	for _, shard := range p.shards {
		shard.Trim(age)
	}
	p.shrink(0, p.now().Add(-age))
}

// Close frees all idle memory. Buffers in use stay valid and are unmapped when they are released.
// Get still works afterwards, but does not reuse buffers.
func (p *Pool) Close() {
	for _, shard := range p.shards {
		shard.Close()
	}
	p.closed.Store(true)
	p.shrink(0, p.now())
}

// put takes back a buffer whose last reference was released.
func (p *Pool) put(b *Buf) {
	if p.poison {
		poison(b.mem)
	}
	p.stats.inUse.Add(-int64(len(b.mem)))
	defer p.stats.buffers.Add(-1)

	if b.slab == nil {
		p.keepOrUnmap(b)
	} else {
		mem := b.mem
		b.mem = nil // A use after release panics instead of reading another buffer's data.
		if !b.slab.join(mem, p.sinceEpoch) {
			return
		}
		p.stats.idle.Add(slabSize)
	}

	most := p.maxIdle
	if p.closed.Load() {
		most = 0
	}
	if p.stats.idle.Load() > most {
		p.shrink(most, p.now())
	}
}

func (p *Pool) sinceEpoch() time.Duration { return p.now().Sub(p.epoch) }

// keepOrUnmap takes back a buffer that has its own mapping.
func (p *Pool) keepOrUnmap(b *Buf) {
	size := len(b.mem)
	if p.closed.Load() || size > MaxPooled || int64(size) > p.maxIdle {
		p.stats.unmaps.Add(1)
		unmapMemory(b.mem)
		b.mem = nil
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	b.free = p.now()
	p.idle[size] = append(p.idle[size], b)
	p.stats.idle.Add(int64(size))
}

// shrink unmaps memory that became idle at or before limit, until at most the given number of bytes
// is idle. Memory that becomes idle later is left to the call of put that has freed it.
func (p *Pool) shrink(most int64, limit time.Time) {
	var evicted [][]byte
	p.mu.Lock()
	for p.stats.idle.Load() > most {
		mem, found := p.evict(limit)
		if !found {
			break
		}
		if mem != nil {
			evicted = append(evicted, mem)
		}
	}
	p.mu.Unlock()

	for _, mem := range evicted {
		p.stats.unmaps.Add(1)
		unmapMemory(mem)
	}
}

// evict removes from the pool the memory that has been idle longest, so that an unused size class
// does not crowd out an active one. found is false if no memory became idle at or before limit. mem
// is nil if a concurrent Get took the memory first. The caller must hold mu and must unmap mem.
func (p *Pool) evict(limit time.Time) (mem []byte, found bool) {
	oldest := limit.Add(1)
	class := 0
	for size, list := range p.idle { // lists are ordered by the time of release
		if len(list) > 0 && list[0].free.Before(oldest) {
			class = size
			oldest = list[0].free
		}
	}
	slabs := *p.slabs.Load()
	page := -1
	for i, s := range slabs {
		if s.used.Load() != 0 {
			continue
		}
		if free := p.epoch.Add(time.Duration(s.free.Load())); free.Before(oldest) {
			page = i
			oldest = free
		}
	}

	switch {
	case page >= 0:
		if !slabs[page].retire() {
			return nil, true
		}
		p.slabs.Store(new(slices.Concat(slabs[:page], slabs[page+1:])))
		p.stats.idle.Add(-slabSize)
		return slabs[page].mapped, true
	case class > 0:
		list := p.idle[class]
		mem = list[0].mem
		list[0].mem = nil // A use after release panics instead of segfaulting.
		p.idle[class] = slices.Delete(list, 0, 1)
		p.stats.idle.Add(-int64(class))
		return mem, true
	}
	return nil, false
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
		b.pool.stats.doubles.Add(1)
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
