package cluster

import (
	"encoding/hex"
	"strconv"

	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// DrainedCollection has one document for each drive that has left the layout by a complete drain. The
// key is the drive's ID in hex, and the value is its number in decimal.
const DrainedCollection = "drained-drives"

// WasDrained reports whether the drive with the given ID has left the layout after all its moves were
// verified. It is false for a drive that was replaced or force-removed, and for one that left before
// cluster version 9.
func (s *State) WasDrained(num uint16, id [16]byte) bool {
	_, isRecorded := s.Document(DrainedCollection, hex.EncodeToString(id[:]))
	return isRecorded && s.Retired(num)
}

// recordDrain stores in next that d leaves the layout by a drain, unless d was retired earlier.
func (s *State) recordDrain(next *State, d placement.Drive) {
	if s.Retired(d.Num) || !s.Supports(upgrade.DrainRecords) {
		return
	}
	next.documents = next.documents.with(&Document{
		Collection: DrainedCollection,
		Key:        hex.EncodeToString(d.ID[:]),
		Revision:   next.Applied,
		Value:      strconv.AppendUint(nil, uint64(d.Num), 10),
	})
}
