package upgrade

import (
	"slices"
	"testing"
)

func TestEveryFeatureIsPendingUntilItsVersion(t *testing.T) {
	for _, f := range table {
		if f.version <= Oldest || f.version > Version {
			t.Fatalf("%s: version %d, want %d to %d", f.description, f.version, Oldest+1, Version)
		}
		if !slices.Contains(Pending(f.version-1), f.description) || slices.Contains(Pending(f.version), f.description) {
			t.Errorf("%s: want it pending at version %d and not at %d", f.description, f.version-1, f.version)
		}
	}
}
