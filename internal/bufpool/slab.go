package bufpool

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
	"unsafe"
)

const (
	// slabSize is the size of a slab, which is one huge page.
	slabSize = hugePage
	// slabUnit is the allocation unit of a slab. A slab has 64 units, so its bitmap fits in one
	// word.
	slabUnit = slabSize / 64
	// minSlabbed is the smallest buffer that is allocated from a slab. Rounding to units wastes at
	// most a ninth.
	minSlabbed = 8 * slabUnit
)

// slab is a huge page that is shared by several buffers. Buffers smaller than 2 MiB would never get
// a huge page if each had its own mapping. The kernel would then pin, copy and release each 4 KiB
// page of a direct read separately.
type slab struct {
	mapped []byte // the whole mapping
	mem    []byte // the part that is aligned to slabSize
	// used has a bit for each unit in use. All bits stay set once the slab is retired.
	used atomic.Uint64
	// free is the time at which the slab's last buffer was released, in nanoseconds since Pool.epoch.
	free atomic.Int64
}

// slabbed reports whether buffers of the given size class are allocated from slabs.
func slabbed(size int) bool { return size >= minSlabbed && size < slabSize }

func newSlab() *slab {
	mapped := mapMemory(2 * slabSize) // Untouched pages cost only address space.
	skip := int(-uintptr(unsafe.Pointer(unsafe.SliceData(mapped))) & (slabSize - 1))
	return &slab{mapped: mapped, mem: mapped[skip : skip+slabSize : skip+slabSize]}
}

// cut allocates size bytes, or returns nil if there is no free run of that size. It also reports
// whether the slab was idle. Allocation is first-fit, so that slabs at the end of a pool's list
// become completely free.
func (s *slab) cut(size int) (mem []byte, wasIdle bool) {
	n := size / slabUnit
	for {
		used := s.used.Load()
		at := stretch(^used, n)
		if at < 0 {
			return nil, false
		}
		if s.used.CompareAndSwap(used, used|(1<<n-1)<<at) {
			return s.mem[at*slabUnit : at*slabUnit+size : at*slabUnit+size], used == 0
		}
	}
}

// join frees memory that cut returned, and reports whether the slab has become idle. If so, it
// records the result of now as the time of that change.
func (s *slab) join(mem []byte, now func() time.Duration) (idle bool) {
	at := int(uintptr(unsafe.Pointer(unsafe.SliceData(mem)))-uintptr(unsafe.Pointer(unsafe.SliceData(s.mem)))) / slabUnit
	units := uint64(1<<(len(mem)/slabUnit)-1) << at
	for {
		used := s.used.Load()
		if used == units {
			s.free.Store(int64(now()))
		}
		if s.used.CompareAndSwap(used, used&^units) {
			return used == units
		}
	}
}

// retire reports whether the slab is idle. If so, no later call of cut succeeds, and the caller may
// unmap the slab.
func (s *slab) retire() bool { return s.used.CompareAndSwap(0, math.MaxUint64) }

// stretch returns the position of the first run of n consecutive 1 bits in the bitmap set, or -1 if
// there is none. n must be positive.
func stretch(set uint64, n int) int {
	for have := 1; have < n; {
		// Invariant: each 1 bit left in set marks the start of a run whose length is at least the
		// value of have.
		more := min(have, n-have)
		set &= set >> more
		have += more
	}
	if set == 0 {
		return -1
	}
	return bits.TrailingZeros64(set)
}
