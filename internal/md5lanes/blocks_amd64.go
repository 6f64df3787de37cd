package md5lanes

import (
	"math"

	"github.com/klauspost/cpuid/v2"
)

// Lanes returns how many bodies this processor hashes in about the time of one.
//
// Vector registers are used where that was measured: they pay with two bodies only if an instruction on them takes one cycle, as on general ones.
func Lanes() int {
	if cpuid.CPU.VendorID == cpuid.Intel && hasVectors() {
		return MaxLanes
	}
	return 2
}

func hasVectors() bool { return cpuid.CPU.Supports(cpuid.AVX2, cpuid.AVX512F, cpuid.AVX512VL) }

// blocks adds the next n > 0 blocks of two to MaxLanes bodies to their sums.
func blocks(bodies []*body, n int) {
	if Lanes() == MaxLanes {
		inVectors(bodies, n)
	} else {
		inPairs(bodies, n)
	}
}

func inPairs(bodies []*body, n int) {
	for ; len(bodies) > 1; bodies = bodies[2:] {
		pair(&bodies[0].sum, &bodies[1].sum, &bodies[0].p[0], &bodies[1].p[0], n)
	}
	if len(bodies) == 1 {
		pair(&bodies[0].sum, new([4]uint32), &bodies[0].p[0], &bodies[0].p[0], n)
	}
}

func inVectors(bodies []*body, n int) {
	var sums [4][MaxLanes]uint32
	var at [MaxLanes]*byte
	for lane := range at {
		b := bodies[min(lane, len(bodies)-1)] // lanes that are left over do the same as the last one
		at[lane] = &b.p[0]
		for i, word := range b.sum {
			sums[i][lane] = word
		}
	}
	eight(&sums, &at, &sines, n)
	for lane, b := range bodies {
		for i := range b.sum {
			b.sum[i] = sums[i][lane]
		}
	}
}

// sines is the table T of RFC 1321, section 3.4.
var sines = func() (t [64]uint32) {
	for i := range t {
		t[i] = uint32(math.Abs(math.Sin(float64(i+1))) * (1 << 32))
	}
	return t
}()

// pair adds n > 0 blocks of 64 bytes at p to the state s, and as many at q to t.
//
//go:noescape
func pair(s, t *[4]uint32, p, q *byte, n int)

// eight adds n > 0 blocks of 64 bytes at each of at to the state in its lane of sums. It needs hasVectors.
//
//go:noescape
func eight(sums *[4][MaxLanes]uint32, at *[MaxLanes]*byte, sines *[64]uint32, n int)
