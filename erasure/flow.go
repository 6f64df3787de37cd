package erasure

import (
	"math/bits"
	"time"

	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/internal/bufpool"
)

const (
	// startBytes is the data per step of a stream whose speed is not known yet.
	startBytes = 2 << 20
	// maxStripes limits a step, so that each shard is read or written in pieces of up to 2 MiB.
	maxStripes = 2 << 20 / BlockSize
	// stepTime is how long the client should take for one step. After twice that time, the stream
	// counts as slow and gives up the buffers of the step.
	stepTime = time.Second
	// maxGrowth is the factor by which a step may exceed the previous one.
	maxGrowth = 8
)

// Flow adapts the buffers of one stream to the speed of its client, and charges them to the stream's
// lease. A stream moves data in steps: a fast one many stripes at a time, and a slow one, or one that
// cannot borrow memory, the smallest possible unit. A Flow outlives a chunk, so that the next chunk
// starts at the same speed. One goroutine uses it at a time.
type Flow struct {
	lease *budget.Lease
	meter *budget.Meter
	step  int64 // bytes of data that the client is expected to move in stepTime

	// quickReads is set if the last segment of a download had its turn within stepTime of its start.
	// Both the drives and the client must be fast for that.
	quickReads bool
}

// NewFlow returns the Flow of a stream. prepaid is the part of the lease that is for the Flow: at
// least MinReadMemory or MinWriteMemory. A nil lease has no limits.
func NewFlow(lease *budget.Lease, prepaid int64) *Flow {
	return &Flow{lease: lease, meter: lease.Meter(prepaid), step: startBytes}
}

// MinReadMemory is the memory in bytes that a reader needs: one block.
const MinReadMemory = BlockSize

// MinWriteMemory returns the memory in bytes that encoding a chunk needs: one stripe.
func MinWriteMemory(p Profile, chunkSize int64) int64 {
	return geometryOf(p, chunkSize).groupMemory(0, 1)
}

// Fast reports whether the client has shown that it is fast.
func (f *Flow) Fast() bool { return f.step > startBytes }

// observe records that the client took d to move n bytes.
func (f *Flow) observe(n int64, d time.Duration) {
	f.step = min(max(f.step, n)*maxGrowth, n*int64(stepTime)/int64(max(d, time.Microsecond)))
}

// stripes returns the number of stripes for the next step, or 0 if even one is too much. The result
// is a power of two, so that buffers come in few sizes.
func (f *Flow) stripes(g geometry) int {
	step := f.step
	if step == startBytes { // A stripe of a wide profile is larger than that.
		step = max(step, int64(g.k)*BlockSize)
	}
	n := min(step/(int64(g.k)*BlockSize), maxStripes)
	return 1 << bits.Len64(uint64(n)) >> 1
}

// groupRegion returns the bytes of one shard for stripes [a, b), with the header and the footer if
// the stripes are the first or the last.
func (g geometry) groupRegion(a, b int) int {
	n := g.span(a, b)
	if a == 0 {
		n += headerSize
	}
	if b == g.blocks() {
		n += g.footerLen()
	}
	return n
}

// groupMemory returns the memory of the encoder's buffer for up to the given number of stripes,
// starting at stripe a.
func (g geometry) groupMemory(a, stripes int) int64 {
	return int64(bufpool.ClassSize(g.n * g.groupRegion(a, min(a+stripes, g.blocks()))))
}
