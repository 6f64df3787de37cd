package cluster

import (
	"fmt"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/upgrade"
)

// releasedEpochRule reports whether releases up to 0.8.0 start a new bucket epoch for a change of a
// document. It deliberately does not use the declarations in package bucket.
func releasedEpochRule(name string, version uint64, inline, changed, deleting bool) bool {
	switch name {
	case "object-lock", "encryption", "undo-window":
		return version >= 5 && changed && !deleting
	case "replication":
		return version >= 3
	case "import":
		return version >= 3 && !inline
	case "iceberg":
		return version >= 4
	default:
		return false
	}
}

// Nodes of different releases apply the same log, and must compute the same epochs.
func TestDocumentChangesReplayWithTheEpochsOfTheReleases(t *testing.T) {
	const lastReleased = 8
	names := []string{"undeclared"}
	for _, d := range bucket.Declarations() {
		if upgrade.At(lastReleased).Supports(d.Requires) {
			names = append(names, d.Name)
		}
	}
	for _, name := range names {
		for version := uint64(0); version <= lastReleased; version++ {
			for _, deleting := range []bool{false, true} {
				checkEpochs(t, name, version, true, deleting)
				if version > 0 { // Version 0 stores every document inline.
					checkEpochs(t, name, version, false, deleting)
				}
			}
		}
	}
}

// checkEpochs sets, repeats, changes, empties and removes a document, and checks the epoch after
// each step.
func checkEpochs(t *testing.T, name string, version uint64, inline, deleting bool) {
	s := emptyState()
	s.ClusterID[0] = 1
	s.layout = testLayout(t, 1)
	s.Version = version
	s.putBucket(&bucket.Bucket{ID: 1, Name: "aaa", Owner: "a", Epoch: 1, Versioning: bucket.Enabled, Deleting: deleting})
	key := configurationKey(1, name)
	about := fmt.Sprintf("%s at version %d (inline %v, deleting %v)", name, version, inline, deleting)

	want := uint64(1)
	for i, value := range [][]byte{[]byte("a"), []byte("a"), []byte("b"), {}, nil} {
		c := &command{op: opSetConfig, id: 1, document: name, value: value}
		if !inline {
			current, _ := s.Document(bucketCollection, key)
			c = &command{op: opPutDocument, collection: bucketCollection, document: key, epoch: current.Revision, value: value}
		}
		var result any
		s, result = s.apply(s.Applied+1, c)
		if err, failed := result.(error); failed {
			t.Fatalf("%s, step %d: %v", about, i, err)
		}
		if releasedEpochRule(name, version, inline, i != 1, deleting) {
			want++
		}
		if got := s.bucketByID(1).Epoch; got != want {
			t.Fatalf("%s, step %d: the epoch is %d, want %d", about, i, got, want)
		}
	}
}
