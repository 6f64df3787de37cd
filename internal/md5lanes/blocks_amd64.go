package md5lanes

import (
	"math"

	"github.com/klauspost/cpuid/v2"
)

// Lanes returns the number of streams that this CPU can hash in little more than the time of one.
func Lanes() int {
	if useAVX512() || useAVX2() {
		return MaxLanes
	}
	return 2
}

// Vector registers pay off only if a vector instruction takes one cycle, like a scalar one. They are
// used only on the kinds of CPU where they were measured to be faster.
func useAVX512() bool { return cpuid.CPU.VendorID == cpuid.Intel && hasAVX512() }

func useAVX2() bool {
	const zen3And4 = 0x19
	return cpuid.CPU.VendorID == cpuid.AMD && cpuid.CPU.Family == zen3And4 && hasAVX2()
}

func hasAVX2() bool   { return cpuid.CPU.Supports(cpuid.AVX2) }
func hasAVX512() bool { return cpuid.CPU.Supports(cpuid.AVX2, cpuid.AVX512F, cpuid.AVX512VL) }

// blocks hashes the next n > 0 blocks of each of 2 to MaxLanes streams.
func blocks(bodies []*body, n int) {
	// With AVX2, two streams are faster as a pair.
	if avx512 := useAVX512(); avx512 || useAVX2() && len(bodies) > 2 {
		inVectors(bodies, n, avx512)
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

func inVectors(bodies []*body, n int, avx512 bool) {
	var sums [4][MaxLanes]uint32
	var at [MaxLanes]*byte
	for lane := range at {
		b := bodies[min(lane, len(bodies)-1)] // Unused lanes repeat the last stream.
		at[lane] = &b.p[0]
		for i, word := range b.sum {
			sums[i][lane] = word
		}
	}
	if avx512 {
		eight(&sums, &at, &sines, n)
	} else {
		eightAVX2(&sums, &at, &sines, n)
	}
	for lane, b := range bodies {
		for i := range b.sum {
			b.sum[i] = sums[i][lane]
		}
	}
}

// sines holds the sine-derived MD5 constants (table T in RFC 1321, section 3.4).
var sines = func() (t [64]uint32) {
	for i := range t {
		t[i] = uint32(math.Abs(math.Sin(float64(i+1))) * (1 << 32))
	}
	return t
}()

// pair advances two MD5 states at once. It hashes n blocks of 64 bytes from p into state s, and n
// blocks from q into state t. n must be positive.
//
//go:noescape
func pair(s, t *[4]uint32, p, q *byte, n int)

// eight advances eight MD5 states at once. For each lane i, it hashes n blocks of 64 bytes from
// at[i] into lane i of sums. n must be positive, and hasAVX512 must be true.
//
//go:noescape
func eight(sums *[4][MaxLanes]uint32, at *[MaxLanes]*byte, sines *[64]uint32, n int)

// eightAVX2 is like eight, but requires only AVX2.
//
//go:noescape
func eightAVX2(sums *[4][MaxLanes]uint32, at *[MaxLanes]*byte, sines *[64]uint32, n int)
