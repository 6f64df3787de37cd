package cluster

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/fields"
)

// This file decides whether one state includes the changes of another one that belongs to a
// different generation. If neither includes the other, their histories have diverged; see
// history_conflict.go.

// RecoveriesCollection has one document for each recovery, which describes the state that it
// continued from. A generation without a document was started by a restore, or by release 0.8.0 or
// earlier, and replaces all earlier generations.
const RecoveriesCollection = "recoveries"

// housekeepingCollections lists the collections that the servers rewrite without a request. A
// history that differs only in these has no change that must be kept. Imports and rewinds are not
// listed, because their progress is stored with the operator's requests.
var housekeepingCollections = []string{
	"declared", "kms-probes", "undo-window-events", // These only describe other changes, or keys.
	RecoveriesCollection, VotersCollection, UnconfirmedCollection, RecodedCollection, rejectedStartsCollection,
	"key-problems", "lock", "quota-usage", "replication-checks", "spare-claim", "stop-reservation", "usage-history",
}

// contentDigest identifies the contents of a state, apart from housekeeping. The zero value means
// that they are unknown.
type contentDigest [sha256.Size]byte

// contentDigest returns the digest of s. It is comparable only within one generation, because it
// represents documents by their revisions. It has no secrets, so gateways get the same result.
func (s *State) contentDigest() contentDigest {
	base := s.withoutSecrets(func([]byte) []byte { return nil })
	base.Applied = 0
	base.results = newRetainedResults()
	base.documents = noDocuments()
	base.nodes = slices.DeleteFunc(slices.Clone(s.nodes), func(n Node) bool { return n.Roles&RoleStorage == 0 })

	hash := sha256.New()
	hash.Write(base.encodeBase())
	for d := range s.AllDocuments() {
		version := d.Revision
		switch {
		case slices.Contains(housekeepingCollections, d.Collection) || strings.HasPrefix(d.Collection, "iam-used-"):
			continue
		case d.Collection == startsCollection:
			// A node whose start is forgotten looks like a clone. Its ceilings are housekeeping.
			start, _ := decodeRegisteredStart(d.Value)
			version = start.number
		}
		fmt.Fprintf(hash, "%s\x00%s\x00%d\x00", d.Collection, d.Key, version)
	}
	return contentDigest(hash.Sum(nil))
}

// position is a point in the history of the control plane.
type position struct {
	gen    generationID
	index  uint64
	digest contentDigest
}

// recoveryRecord is the value of a document in RecoveriesCollection.
type recoveryRecord struct {
	parent        position       // the last committed state that the generation continued from
	initialDigest contentDigest  // of the generation's first state
	discarded     []generationID // generations whose changes the operator has given up
}

func (r *recoveryRecord) encode() []byte {
	b := fields.AppendBytes(nil, 1, appendGenerationID(nil, r.parent.gen))
	b = fields.AppendUint(b, 2, r.parent.index)
	b = fields.AppendBytes(b, 3, r.parent.digest[:])
	b = fields.AppendBytes(b, 4, r.initialDigest[:])
	for _, gen := range r.discarded {
		b = fields.AppendAnyBytes(b, 5, appendGenerationID(nil, gen))
	}
	return b
}

func decodeRecoveryRecord(b []byte) (r recoveryRecord, err error) {
	err = eachField(b, func(f field) (known bool, err error) {
		switch f.num {
		case 1:
			r.parent.gen, err = decodeGenerationID(f.bytes)
		case 2:
			r.parent.index = f.integer
		case 3:
			err = decodeFixed(r.parent.digest[:], f.bytes)
		case 4:
			err = decodeFixed(r.initialDigest[:], f.bytes)
		case 5:
			var gen generationID
			gen, err = decodeGenerationID(f.bytes)
			r.discarded = append(r.discarded, gen)
		default:
			return false, nil
		}
		return true, err
	})
	return r, err
}

// documentKey returns the key of the generation's document in RecoveriesCollection.
func (g generationID) documentKey() string {
	return fmt.Sprintf("%d-%d-%x", g.number, g.startedAt, g.tag)
}

// recoveryOf returns the record of the recovery that started a generation. An unreadable record
// describes a generation that includes no other.
func (s *State) recoveryOf(gen generationID) (r recoveryRecord, ok bool) {
	d, ok := s.Document(RecoveriesCollection, gen.documentKey())
	if !ok || gen.number == 0 {
		return r, false
	}
	r, err := decodeRecoveryRecord(d.Value)
	if err != nil || r.parent.gen.number >= gen.number {
		return recoveryRecord{}, true
	}
	return r, true
}

// recordRecovery records that s continues from previous, and that the operator has given up the
// discarded generations. s must be the finished first state of a generation, and not published yet.
func (s *State) recordRecovery(previous *State, discarded []generationID) {
	if s.follows(withoutDocuments) {
		return
	}
	record := recoveryRecord{
		parent:        position{gen: s.gen.parent, index: s.gen.parentApplied},
		initialDigest: s.contentDigest(),
		discarded:     discarded,
	}
	if previous.hasCommitted() {
		record.parent.digest = previous.contentDigest()
	} else if interrupted, ok := previous.recoveryOf(previous.gen.generationID); ok {
		record.parent.digest = interrupted.parent.digest
		record.discarded = slices.Concat(interrupted.discarded, discarded)
	}
	s.documents = s.documents.with(&Document{
		Collection: RecoveriesCollection,
		Key:        s.gen.documentKey(),
		Revision:   s.Applied,
		Value:      record.encode(),
	})
}

// hasPassed reports whether the history of s contains the changes up to p, or the operator has
// given them up.
func (s *State) hasPassed(p position) bool {
	own := position{gen: s.gen.generationID, index: s.Applied}
	for own.gen != p.gen {
		record, ok := s.recoveryOf(own.gen)
		if !ok {
			return p.gen.compare(own.gen) < 0
		}
		if slices.Contains(record.discarded, p.gen) {
			return true
		}
		own = record.parent
	}
	hasSameContents := p.digest != contentDigest{} && p.digest == own.digest
	return p.index <= own.index || hasSameContents
}

// includes reports whether s can replace other without the loss of a committed change, apart from
// housekeeping. It reads all documents of other, unless the log indexes decide.
func (s *State) includes(other *State) bool {
	gen, index := other.lastCommand()
	if s.hasPassed(position{gen: gen, index: index}) {
		return true
	}

	p := position{gen: other.gen.generationID, index: other.Applied, digest: other.contentDigest()}
	for !s.hasPassed(p) {
		// A generation that has changed nothing is equivalent to the state that it started from.
		record, ok := other.recoveryOf(p.gen)
		if !ok || record.initialDigest != p.digest {
			return false
		}
		p = record.parent
	}
	return true
}

// hasDivergedFrom reports whether the newer of two states is missing changes of the older one.
func (s *State) hasDivergedFrom(other *State) bool {
	switch {
	case s.gen == other.gen:
		return false
	case s.newerThan(other):
		return !s.includes(other)
	default:
		return !other.includes(s)
	}
}
