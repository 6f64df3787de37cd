package md5lanes

import (
	"testing"

	"github.com/klauspost/cpuid/v2"
)

func TestVectorsAreUsedOnlyIfTheyPay(t *testing.T) {
	for _, c := range []struct {
		name         string
		use          vectorUse
		streams      int
		wantLanes    int
		wantsVectors bool
	}{
		{"Zen 5", vectorUseOf(cpuid.AMD, 0x1a, true, true), 4, 2, false},
		{"Zen 5", vectorUseOf(cpuid.AMD, 0x1a, true, true), 5, MaxLanes, true},
		{"Zen 5 without AVX-512", vectorUseOf(cpuid.AMD, 0x1a, true, false), 8, 2, false},
		{"Zen 3", vectorUseOf(cpuid.AMD, 0x19, true, false), 2, MaxLanes, false},
		{"Zen 3", vectorUseOf(cpuid.AMD, 0x19, true, false), 3, MaxLanes, true},
		{"Zen 2", vectorUseOf(cpuid.AMD, 0x17, true, false), 8, 2, false},
		{"Intel", vectorUseOf(cpuid.Intel, 6, true, true), 2, MaxLanes, true},
		{"Intel without AVX-512", vectorUseOf(cpuid.Intel, 6, true, false), 8, 2, false},
	} {
		if lanes, pays := c.use.lanes(c.streams), c.use.pays(c.streams); lanes != c.wantLanes || pays != c.wantsVectors {
			t.Errorf("%s, %d streams: %d lanes, vectors %v; want %d, %v", c.name, c.streams, lanes, pays, c.wantLanes, c.wantsVectors)
		}
	}
}

// Test all implementations, regardless of which one this CPU uses.

func TestSumsInPairs(t *testing.T) {
	checkSums(t, MaxLanes, func(pieces []Piece) { write(pieces, inPairs) })
}

func TestSumsWithAVX2(t *testing.T) {
	if !hasAVX2() {
		t.Skip("NOT RUN: this processor has no AVX2")
	}
	checkSums(t, MaxLanes, func(pieces []Piece) { write(pieces, func(b []*body, n int) { inVectors(b, n, false) }) })
}

func TestSumsWithAVX512(t *testing.T) {
	if !hasAVX512() {
		t.Skip("NOT RUN: this processor has no AVX-512")
	}
	checkSums(t, MaxLanes, func(pieces []Piece) { write(pieces, func(b []*body, n int) { inVectors(b, n, true) }) })
}
