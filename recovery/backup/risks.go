package backup

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/barrier"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// firstRecoveryVersion is the lowest cluster version whose drives have recovery files.
const firstRecoveryVersion = 4

// CheckRisks is barrier.CheckRisks for the inputs of a restore or a repair, which raise the cluster
// version without the barrier. States may be nil.
func CheckRisks(now time.Time, files []*Recovery, states ...*cluster.State) error {
	reached := uint64(firstRecoveryVersion)
	for _, s := range states {
		if s != nil {
			reached = max(reached, s.Version)
		}
	}

	// A release without the barrier wrote its own version into a recovery file, although the cluster
	// may have been at a lower one.
	states = slices.Clone(states)
	for _, file := range files {
		if file.State.Version <= upgrade.Oldest {
			assumed := *file.State
			assumed.Version = reached
			states = append(states, &assumed)
		}
	}
	return barrier.CheckRisks(now, states...)
}
