package work

import (
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Losses is a snapshot of the losses that an operator has accepted. *cluster.State implements it,
// and documents the methods.
type Losses interface {
	AcceptedAsLost(g placement.Group) []uint16
	MustYield(id uint64, g placement.Group) bool
	SupersededAttempts(l *placement.Layout) metadata.Superseded
	HoldsShards(partition uint32) bool
	HoldsAnyShards() bool
}

// Losses returns the accepted losses. They are at least as new as any layout that was read before.
func (e *Env) Losses() Losses {
	if e.AcceptedLosses == nil {
		return noLosses{}
	}
	return e.AcceptedLosses()
}

type noLosses struct{}

func (noLosses) AcceptedAsLost(placement.Group) []uint16                  { return nil }
func (noLosses) MustYield(uint64, placement.Group) bool                   { return false }
func (noLosses) SupersededAttempts(*placement.Layout) metadata.Superseded { return nil }
func (noLosses) HoldsShards(uint32) bool                                  { return false }
func (noLosses) HoldsAnyShards() bool                                     { return false }
