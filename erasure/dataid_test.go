package erasure

import (
	"testing"
	"time"
)

func TestInlineIDsDescendWithTimeExceptForSamples(t *testing.T) {
	const n = 1000 * SampleOneIn
	now, last := time.Unix(1.8e9, 0), ^uint64(0)
	var quarters [4]int
	for range n {
		now = now.Add(time.Millisecond)
		switch p := NewInlineID(now).Prefix(); {
		case p < SampledFrom:
			t.Fatalf("the ID prefix %x is in the range for files, want one in the inline range", p)
		case p < OrderedFrom:
			quarters[(p-SampledFrom)>>46]++
		case p >= last:
			t.Fatalf("the ID prefix %x was generated after %x, want descending prefixes", p, last)
		default:
			last = p
		}
	}
	for _, got := range quarters {
		if got < 125 || got > 375 { // The bounds are about eight standard deviations from the mean.
			t.Fatalf("the quarters of the sample have %v ids, want about 250 each", quarters)
		}
	}
}

func TestInlineIDsAreUniqueRegardlessOfTheClock(t *testing.T) {
	seen := map[DataID]bool{}
	for _, now := range []time.Time{{}, time.Unix(0, 0), time.Unix(1<<40, 0)} {
		for range 10000 {
			id := NewInlineID(now)
			if seen[id] || id.Prefix() < SampledFrom {
				t.Fatalf("at %v: %v; seen before: %v, want a new ID in the inline range", now, id, seen[id])
			}
			seen[id] = true
		}
	}
}
