package md5lanes

import "testing"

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
