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
	g, index := s.content()
	return g.revision(index)
}

func (g generationID) revision(index uint64) Revision {
	return Revision{Generation: g.number, Started: g.at, Tag: g.tag, Index: index}
}

// Established reports whether the control plane exists, and is not the result of an interrupted recovery.
func (s *State) Established() bool { return s.Initialized() && s.hasCommitted() }

// NextBucketID returns the ID of the next bucket. All earlier buckets have lower IDs.
func (s *State) NextBucketID() uint64 { return s.nextID }

// SameStructure reports whether two states of one process differ at most in buckets and documents.
func (s *State) SameStructure(o *State) bool {
	encode := func(x State) []byte {
		x.Applied, x.nextID, x.layout, x.byName, x.recent, x.documents = 0, 0, nil, iradix.New(), newRetainedResults(), noDocuments()
		return x.encodeBase()
	}
	return s.layout == o.layout && bytes.Equal(encode(*s), encode(*o))
}

// SameContents reports whether two states of one process differ at most in the ignored collections.
func (s *State) SameContents(o *State, ignored func(collection string) bool) bool {
	same := s.byName == o.byName && s.SameStructure(o)
	if same && s.documents.tree != o.documents.tree {
		s.documents.changed(o.documents, func(_ []byte, was, is *Document) { same = same && ignored(cmp.Or(was, is).Collection) })
	}
	return same
}

// Rewrite returns a copy of s, at this build's cluster version, that has only the given buckets and
// documents. Bucket settings are taken from each bucket's Config. Of two documents with the same name, the
// later one is used.
func (s *State) Rewrite(buckets []bucket.Bucket, documents []Document) *State {
	next, empty := *s, emptyState()
	next.Version, next.byName, next.byID, next.owners, next.recent = Version, empty.byName, empty.byID, empty.owners, empty.recent
	var list []*Document
	for _, d := range documents {
		if d.Collection != bucketCollection {
			list = append(list, &d)
		}
	}
	for _, b := range buckets {
		next.put(&b)
		for name, value := range b.Config.Documents() {
			list = append(list, &Document{Collection: bucketCollection, Key: configurationKey(b.ID, name), Revision: 1, Value: value})
		}
	}
	next.documents = noDocuments().with(list...)
	return &next
}

// WithoutCredentials returns a copy of s without the initial root key, the trust state and the gateways.
func (s *State) WithoutCredentials() *State {
	next := *s
	next.keys, next.trust, next.trustRevision = nil, nil, 0
	next.nodes = slices.DeleteFunc(slices.Clone(s.nodes), func(n Node) bool { return n.Roles&RoleStorage == 0 })
	return &next
}

// WithPaused returns a copy of s in which replication and lifecycle rules are paused in the selected buckets.
func (s *State) WithPaused(reason string, selected func(*bucket.Bucket) bool) *State {
	next := *s
	next.pauseBuckets(reason, selected)
	return &next
}

// Superseding returns a copy of s that is newer than newest, and that reuses none of its numbers.
func (s *State) Superseding(newest *State) *State {
	next := *s
	next.gen, next.Applied = newest.gen, max(s.Applied, newest.Applied)+restoredGap
	next.nextID = max(max(s.nextID, newest.nextID)+restoredGap, uint64(max(time.Now().UnixMicro(), 0)))
	next.lastReplacement, next.lastDrive = max(s.lastReplacement, newest.lastReplacement), max(s.lastDrive, newest.lastDrive)
	return &next
}

// ChangingPartitions returns the partitions whose change of membership may have started, but is not published.
func (s *State) ChangingPartitions() map[uint32]bool {
	changing := map[uint32]bool{}
	for _, r := range s.replacements {
		for p := range s.layout.Partitions() {
			if s.layout.Group(p).Position(r.Old) >= 0 {
				changing[p] = true
			}
		}
	}
	if plan, ok := s.Plan(); ok {
		for _, m := range plan.Moves {
			if m.State == placement.MoveBegun {
				changing[m.Partition] = true
			}
		}
	}
	return changing
}
