package backup

import (
	"testing"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
)

// target is a fake Target that only returns a fixed control plane state, which determines its
// cluster version.
type target struct {
	Target
	state *cluster.State
}

func (t target) State() *cluster.State { return t.state }

func TestRestoreRequiresTheBackupsClusterVersion(t *testing.T) {
	for _, c := range []struct {
		of, to uint64
		fits   bool
	}{{0, 8, true}, {7, 8, true}, {8, 8, true}, {8, 9, true}, {9, 8, false}, {9, 9, true}} {
		b, to := sample(t), sample(t).State
		b.State.Version, to.Version = c.of, c.to
		_, err := b.Restore(t.Context(), target{state: to}, b.Operator, Options{DryRun: true})
		if fits := err == nil; fits != c.fits || !fits && !errs.Is(err, errs.Precondition) {
			t.Errorf("a backup of version %d in a store of version %d: %v", c.of, c.to, err)
		}
	}
}
