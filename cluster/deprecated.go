package cluster

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// DataAtRest is the cluster version that introduced encryption, compression and Object Lock.
//
// Deprecated: Use State.Supports.
const DataAtRest = 2

// Finalized reports whether the cluster version is at least 1.
//
// Deprecated: Use State.Supports.
func (s *State) Finalized() bool { return s.Version >= 1 }

// FinalizedAt reports whether the cluster version is at least the given one.
//
// Deprecated: Use State.Supports.
func (s *State) FinalizedAt(version uint64) bool { return s.Version >= version }

// AdoptCopy loads the copy on a returning drive if it is newer than the current state.
//
// Deprecated: Use Control.AdoptCopy.
func AdoptCopy(k *Control, kv metadata.KV) { k.AdoptCopy(kv) }

// GiveUp is the previous name of ForceRemove.
//
// Deprecated: Use ForceRemove.
func (c *Control) GiveUp(ctx context.Context, drives []uint16, successors []placement.Move) error {
	return c.ForceRemove(ctx, drives, successors)
}

// GivenUp is the previous name of ForceRemoved.
//
// Deprecated: Use ForceRemoved.
func (s *State) GivenUp() (list []uint16) {
	return s.ForceRemoved()
}

// TellCeilings is the previous name of ReportCeilings.
//
// Deprecated: Use ReportCeilings.
func (c *Control) TellCeilings(ctx context.Context, ceilings map[uint16]uint64) error {
	return c.ReportCeilings(ctx, ceilings)
}

// Shown is the previous name of StartProof.
//
// Deprecated: Use StartProof.
func (c *Control) Shown() string {
	return c.StartProof()
}

// RefusedCopy is the previous name of RejectedClone.
//
// Deprecated: Use RejectedClone.
func (s *State) RefusedCopy(node disk.ID) (at time.Time, ok bool) { return s.RejectedClone(node) }
