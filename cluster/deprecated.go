package cluster

import (
	"github.com/ostraka/ostraka/metadata"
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
