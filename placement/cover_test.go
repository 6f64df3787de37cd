package placement

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
)

// covers reports whether drives includes a read quorum of every partition. It is the reference
// definition of a cover.
func covers(l *Layout, drives []uint16) bool {
	for p := range l.Partitions() {
		have := 0
		for _, d := range l.Group(p).Drives {
			if slices.Contains(drives, d) {
				have++
			}
		}
		if have < l.Group(p).Quorum.R {
			return false
		}
	}
	return true
}

func TestAnyRDrivesCoverIfEveryDriveIsInEveryPartition(t *testing.T) {
	l := mustLayout(t, cluster(1, equal(12)...), 8, 4, 8)
	asked := map[uint16]int{}
	for salt := range uint64(12) {
		c, err := l.Cover(salt)
		if err != nil || len(c.Drives()) != 7 || !covers(l, c.Drives()) {
			t.Fatalf("salt %d: %v %v, want 7 drives", salt, c.Drives(), err)
		}
		for _, d := range c.Drives() {
			asked[d]++
		}
	}
	for d := uint16(1); d <= 12; d++ {
		if asked[d] != 7 {
			t.Errorf("drive %d was selected %d times of 12, want 7: %v", d, asked[d], asked)
		}
	}
}

func TestANearCoverSpreadsOverTheNearestDrivesThatSuffice(t *testing.T) {
	l := mustLayout(t, cluster(1, equal(6)...), 4, 2, 6) // R is 4.
	distances := []int{0, 5, 1, 1, 1, 1}
	asked := map[uint16]int{}
	for salt := range uint64(4) {
		c, err := l.NearCover(salt, distances)
		if err != nil || !covers(l, c.Drives()) {
			t.Fatalf("salt %d: got the drives %v and the error %v, want a cover", salt, c.Drives(), err)
		}
		for _, d := range c.Drives() {
			asked[d]++
		}

		next, added, err := c.Extend(salt, 1)
		if err != nil || slices.Contains(added, 2) {
			t.Errorf("salt %d: the substitutes are %v with the error %v, want the last near drive", salt, added, err)
		}
		if _, added, err = next.Extend(salt, 3); err != nil || !slices.Equal(added, []uint16{2}) {
			t.Errorf("salt %d: the substitutes are %v with the error %v, want the far drive", salt, added, err)
		}
	}
	if want := map[uint16]int{1: 4, 3: 3, 4: 3, 5: 3, 6: 3}; !maps.Equal(asked, want) {
		t.Errorf("the drives were selected %v times, want %v", asked, want)
	}
}

func TestACoverIsExtendedWhenDrivesFailUntilItIsImpossible(t *testing.T) {
	// R is 4, so two of the six drives may fail.
	l := mustLayout(t, cluster(1, equal(6)...), 4, 2, 6)
	c, err := l.Cover(0)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		dead := c.Drives()[1]
		next, added, err := c.Extend(0, dead)
		if err != nil || len(added) != 1 || !covers(l, next.Drives()) || slices.Contains(next.Drives(), dead) {
			t.Fatalf("without %d: %v, added %v, %v", dead, next.Drives(), added, err)
		}
		if !slices.Contains(c.Drives(), dead) {
			t.Fatal("the cover itself was changed")
		}
		c = next
	}
	if _, _, err := c.Extend(0, c.Drives()[0]); !errs.Is(err, errs.Unavailable) {
		t.Errorf("three of six failed: %v, want Unavailable", err)
	}
	if _, err := l.Cover(3, 1, 2, 3); !errs.Is(err, errs.Unavailable) {
		t.Errorf("three of six failed from the start: %v, want Unavailable", err)
	}
}

func TestCoversOfRandomLayouts(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 40 {
		n := 1 + rnd.IntN(6)
		k := 1 + rnd.IntN(n)
		capacities := make([]uint64, n+rnd.IntN(12))
		for i := range capacities {
			capacities[i] = 1 + rnd.Uint64N(8)<<40
		}
		l := mustLayout(t, cluster(1+rnd.IntN(4), capacities...), k, n-k, 6)
		var failed []uint16
		c, err := l.Cover(rnd.Uint64())
		for err == nil {
			if !covers(l, c.Drives()) || !c.Satisfied(func(d uint16) bool { return slices.Contains(c.Drives(), d) }) {
				t.Fatalf("seed %d: %v does not cover", seed, c.Drives())
			}
			// The empty set of drives must never satisfy the cover.
			if c.Satisfied(func(uint16) bool { return false }) {
				t.Fatalf("seed %d: an empty set of drives satisfies the cover", seed)
			}
			d := c.Drives()[rnd.IntN(len(c.Drives()))]
			failed = append(failed, d)
			c, _, err = c.Extend(rnd.Uint64(), d)
		}
		var left []uint16
		for _, d := range l.Drives() {
			if !slices.Contains(failed, d.Num) {
				left = append(left, d.Num)
			}
		}
		if !errs.Is(err, errs.Unavailable) || covers(l, left) {
			t.Fatalf("seed %d: no cover was found without %v, although %v cover: %v", seed, failed, left, covers(l, left))
		}
	}
}

func BenchmarkCover(b *testing.B) {
	l := mustLayout(b, cluster(1, equal(100)...), 8, 4, DefaultBits)
	for b.Loop() {
		if _, err := l.Cover(0); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkNewLayout(b *testing.B) {
	for b.Loop() {
		mustLayout(b, cluster(20, equal(100)...), 8, 4, DefaultBits)
	}
}

func TestACoverWithAllDrivesOmitsOnlyTheFailedOnes(t *testing.T) {
	l := mustLayout(t, cluster(1, equal(6)...), 2, 2, 6)
	c, err := l.Cover(0, 3)
	if err != nil {
		t.Fatal(err)
	}
	got := slices.Sorted(slices.Values(c.WithAllDrives().Drives()))
	if want := []uint16{1, 2, 4, 5, 6}; !slices.Equal(got, want) {
		t.Errorf("got the drives %v, want %v", got, want)
	}
}
