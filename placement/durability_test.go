package placement

import (
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/erasure"
)

// TestDurabilityTableMatchesPlacement computes the table of docs/trust.md#durability-model from
// real layouts.
func TestDurabilityTableMatchesPlacement(t *testing.T) {
	const failuresPerDriveYear = 0.02
	page, err := os.ReadFile("../docs/trust.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		profile     erasure.Profile
		nodes, each int
	}{
		{erasure.Profile{Data: 2, Parity: 1}, 3, 1},
		{erasure.Profile{Data: 2, Parity: 2}, 1, 4},
		{erasure.Profile{Data: 2, Parity: 1}, 6, 4},
		{erasure.Profile{Data: 4, Parity: 2}, 6, 4},
		{erasure.Profile{Data: 6, Parity: 3}, 6, 4},
		{erasure.Profile{Data: 8, Parity: 4}, 6, 4},
		{erasure.Profile{Data: 4, Parity: 2}, 20, 12},
		{erasure.Profile{Data: 8, Parity: 4}, 20, 12},
	} {
		l, err := NewLayout(hosts(c.nodes, c.each, 1), c.profile, DefaultBits)
		if err != nil {
			t.Fatal(err)
		}
		sets := countDriveSets(l, int(c.profile.Parity)+1)
		row := fmt.Sprintf("| %s | %d × %d | %d |", c.profile, c.nodes, c.each, sets)
		m := float64(c.profile.Parity)
		for _, days := range []float64{1, 7, 30} {
			losses := float64(sets) * (m + 1) * failuresPerDriveYear * math.Pow(failuresPerDriveYear*days/365, m)
			row += fmt.Sprintf(" %.0e |", losses)
		}
		if !strings.Contains(string(page), row) {
			t.Errorf("the page is missing this row:\n%s", row)
		}
	}
}

// countDriveSets returns the number of distinct sets of size drives that share a partition. The size
// must be at most 5, and drive numbers must fit in 12 bits.
func countDriveSets(l *Layout, size int) int {
	var sets []uint64
	var choose func(drives []uint16, left int, set uint64)
	choose = func(drives []uint16, left int, set uint64) {
		if left == 0 {
			sets = append(sets, set)
			return
		}
		for i, d := range drives {
			choose(drives[i+1:], left-1, set<<12|uint64(d))
		}
	}
	for p := range l.Partitions() {
		choose(slices.Sorted(slices.Values(l.Group(p).Drives)), size, 0)
	}
	slices.Sort(sets)
	return len(slices.Compact(sets))
}
