package cluster

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/placement"
)

// This file compares and derives states outside of Raft, for recovery files and restores.

// Revision identifies the last command that a state includes.
type Revision = freshness.Revision

// Revision returns the revision of s.
func (s *State) Revision() Revision {
	gen, index := s.lastCommand()
	return gen.revision(index)
}

func (g generationID) revision(index uint64) Revision {
	return Revision{Generation: g.number, Started: g.startedAt, Tag: g.tag, Index: index}
}

// generationOf returns the generation that a revision belongs to.
func generationOf(r Revision) generationID {
	return generationID{number: r.Generation, startedAt: r.Started, tag: r.Tag}
}

// Established reports whether the control plane exists, and is not the result of an interrupted
// recovery.
func (s *State) Established() bool { return s.Initialized() && s.hasCommitted() }

// NextBucketID returns the ID of the next bucket. All earlier buckets have lower IDs.
func (s *State) NextBucketID() uint64 { return s.nextBucketID }

// SameStructure reports whether two states of one process differ at most in buckets and documents.
func (s *State) SameStructure(other *State) bool {
	encode := func(state State) []byte { // The argument is a copy, so its ignored parts can be cleared.
		state.Applied = 0
		state.nextBucketID = 0
		state.layout = nil
		state.bucketsByName = iradix.New()
		state.results = newRetainedResults()
		state.documents = noDocuments()
		return state.encodeBase()
	}
	return s.layout == other.layout && bytes.Equal(encode(*s), encode(*other))
}

// SameContents reports whether two states of one process differ at most in the ignored collections.
func (s *State) SameContents(other *State, ignored func(collection string) bool) bool {
	same := s.bucketsByName == other.bucketsByName && s.SameStructure(other)
	if same && s.documents.tree != other.documents.tree {
		s.documents.diff(other.documents, func(_ []byte, before, after *Document) {
			same = same && ignored(cmp.Or(before, after).Collection)
		})
	}
	return same
}

// Rewrite returns a copy of s, at this build's cluster version, that has only the given buckets and
// documents. Bucket settings are taken from each bucket's Config. Of two documents with the same
// name, the later one is used.
func (s *State) Rewrite(buckets []bucket.Bucket, documents []Document) *State {
	next := *s
	empty := emptyState()
	next.Version = Version
	next.bucketsByName = empty.bucketsByName
	next.bucketsByID = empty.bucketsByID
	next.usageByOwner = empty.usageByOwner
	next.results = empty.results
	var list []*Document
	for _, d := range documents {
		if d.Collection != bucketCollection {
			list = append(list, &d)
		}
	}

	for _, b := range buckets {
		next.putBucket(&b)
		for name, value := range b.Config.Documents() {
			list = append(list, &Document{
				Collection: bucketCollection,
				Key:        configurationKey(b.ID, name),
				Revision:   1,
				Value:      value,
			})
		}
	}
	next.documents = noDocuments().with(list...)
	return &next
}

// WithoutCredentials returns a copy of s without the initial root key, the trust state and the
// gateways.
func (s *State) WithoutCredentials() *State {
	next := *s
	next.keys = nil
	next.trust = nil
	next.trustRevision = 0
	next.nodes = slices.DeleteFunc(slices.Clone(s.nodes), func(n Node) bool { return n.Roles&RoleStorage == 0 })
	return &next
}

// WithPaused returns a copy of s in which replication and lifecycle rules are paused in the
// selected buckets.
func (s *State) WithPaused(reason string, selected func(*bucket.Bucket) bool) *State {
	next := *s
	next.pauseBuckets(reason, selected)
	return &next
}

// Superseding returns a copy of s that is newer than newest, and that reuses none of its numbers.
func (s *State) Superseding(newest *State) *State {
	next := *s
	next.gen = newest.gen
	next.Applied = max(s.Applied, newest.Applied) + restoredGap

	// The drives may still have objects of buckets that neither state lists. The time keeps the IDs
	// rising if the same states are restored again; see skipBucketNumbers.
	highestID := max(s.nextBucketID, newest.nextBucketID)
	idFromClock := uint64(max(time.Now().UnixMicro(), 0))
	next.nextBucketID = max(highestID+restoredGap, idFromClock)

	next.lastReplacement = max(s.lastReplacement, newest.lastReplacement)
	next.lastDrive = max(s.lastDrive, newest.lastDrive)
	return &next
}

// ChangingPartitions returns the partitions whose change of membership may have started, but is not
// published.
func (s *State) ChangingPartitions() map[uint32]bool {
	changing := map[uint32]bool{}
	for _, r := range s.replacements {
		for partition := range s.layout.Partitions() {
			if s.layout.Group(partition).Position(r.Old) >= 0 {
				changing[partition] = true
			}
		}
	}
	if plan, ok := s.Plan(); ok {
		for _, move := range plan.Moves {
			if move.State == placement.MoveBegun {
				changing[move.Partition] = true
			}
		}
	}
	return changing
}
