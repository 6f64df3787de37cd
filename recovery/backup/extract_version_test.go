package backup

import (
	"testing"

	"github.com/ostraka/ostraka/internal/upgrade"
)

func TestRecoveryFileHasTheClusterVersion(t *testing.T) {
	unfinalized := sample(t).State
	unfinalized.Version = upgrade.Oldest
	finalized := *unfinalized
	finalized.Version = upgrade.Version

	for want, whole := range map[uint64]*Recovery{upgrade.Oldest: Extract(unfinalized), upgrade.Version: Extract(&finalized)} {
		for _, file := range []*Recovery{whole, whole.WithoutCredentials()} {
			read, err := ParseRecovery(file.Encode())
			if err != nil {
				t.Fatal(err)
			}
			if got := read.State.Version; got != want {
				t.Errorf("partial %t: got the version %d, want %d", file.Partial, got, want)
			}
		}
	}

	if finalized.SameStructure(unfinalized) {
		t.Error("finalizing would not update the recovery files")
	}
}
