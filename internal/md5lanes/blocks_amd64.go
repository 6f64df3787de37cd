package md5lanes

import (
	"math"

	"github.com/klauspost/cpuid/v2"
)

// Lanes returns how many of the given number of streams should be hashed together on one core.
func Lanes(streams int) int { return vectors.lanes(streams) }

// vectorUse describes when a CPU hashes in vector registers. The zero value means never.
type vectorUse struct {
	minStreams int  // the fewest streams for which vectors are faster than pairs
	avx512     bool // use AVX-512 instead of AVX2
	// slow is true if a vector instruction takes two cycles. Fewer than minStreams streams then gain
	// nothing from sharing a core, except in pairs.
	slow bool
}

// vectors describes this CPU.
var vectors = vectorUseOf(cpuid.CPU.VendorID, cpuid.CPU.Family, hasAVX2(), hasAVX512())

// vectorUseOf enables vectors only on the kinds of CPU where they were measured to be faster.
func vectorUseOf(vendor cpuid.Vendor, family int, avx2, avx512 bool) vectorUse {
	const zen3And4 = 0x19
	const zen5 = 0x1a
	switch {
	case vendor == cpuid.Intel && avx512:
		return vectorUse{minStreams: 2, avx512: true}
	case vendor == cpuid.AMD && family == zen3And4 && avx2:
		return vectorUse{minStreams: 3}
	case vendor == cpuid.AMD && family == zen5 && avx512:
		return vectorUse{minStreams: 5, avx512: true, slow: true}
	}
	return vectorUse{}
}

// pays reports whether vectors are faster than pairs for the given number of streams.
func (v vectorUse) pays(streams int) bool { return v.minStreams > 0 && streams >= v.minStreams }

func (v vectorUse) lanes(streams int) int {
	if v.pays(streams) || v.pays(MaxLanes) && !v.slow {
		return MaxLanes
	}
	return 2
}

func hasAVX2() bool   { return cpuid.CPU.Supports(cpuid.AVX2) }
func hasAVX512() bool { return cpuid.CPU.Supports(cpuid.AVX2, cpuid.AVX512F, cpuid.AVX512VL) }

// blocks hashes the next n > 0 blocks of each of 2 to MaxLanes streams.
func blocks(bodies []*body, n int) {
	if vectors.pays(len(bodies)) {
		inVectors(bodies, n, vectors.avx512)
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
