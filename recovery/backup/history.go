package backup

import (
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
)

// Restores has one document for each restore of the control plane. The keys sort in the order of the restores.
var Restores = &docstore.Collection[restoreRecord]{Name: "restores", Noun: "record of a restore", Restore: docstore.Local}

// restoreRecord describes the state that a restore was based on.
type restoreRecord struct {
	// ID is above the IDs of all buckets from before the restore, and below those of all later ones.
	ID uint64 `json:"id"`
	// Parent is the ID of the last restore that the state included, or 0.
	Parent      uint64           `json:"parent"`
	NextBucket  uint64           `json:"next_bucket"`
	Revision    cluster.Revision `json:"revision"`
	Fingerprint string           `json:"fingerprint"`
}

func (r *restoreRecord) key() string { return fmt.Sprintf("%016x", r.ID) }

func restoresOf(s *cluster.State) (list []*restoreRecord) {
	for d := range s.Documents(Restores.Name) {
		if r, err := Restores.Decode(d.Key, d.Value); err == nil {
			list = append(list, r)
		}
	}
	return list
}

// LastRestore returns the ID of the last restore that s includes, or 0 if there is none.
func LastRestore(s *cluster.State) uint64 {
	if list := restoresOf(s); len(list) > 0 {
		return list[len(list)-1].ID
	}
	return 0
}

// MayHaveForgotten reports whether a bucket with the given ID would have been unknown to a restore or
// recovery. If s has no such bucket, that does not prove that the bucket was deleted.
func MayHaveForgotten(s *cluster.State, bucket uint64) bool {
	if s.MayHaveMissedBucket(bucket) {
		return true
	}
	return slices.ContainsFunc(restoresOf(s), func(r *restoreRecord) bool { return r.NextBucket <= bucket && bucket < r.ID })
}

// MissedBy reports whether r has changes that s is missing because s was restored from an older state.
func (r *Recovery) MissedBy(s *cluster.State) bool {
	own := LastRestore(r.State)
	for _, restore := range slices.Backward(restoresOf(s)) {
		switch own {
		case restore.Parent:
			return r.State.Revision().Compare(restore.Revision) > 0 && r.fingerprint() != restore.Fingerprint
		case restore.ID:
			return false
		}
	}
	return own < LastRestore(s) // r follows an earlier restore that is unknown to s.
}
