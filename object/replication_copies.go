package object

import (
	"hash/fnv"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/metadata/record"
)

// This file stores what the sender knows about a key's current object at a replication destination, so
// that it can distinguish its own writes there from those of a client.

// ConflictPrefix starts the Mark.Failure of a change that waits for the operator to choose between the
// source's object and the destination's.
const ConflictPrefix = "conflict: "

// CauseHidden follows ConflictPrefix if the destination has stored the version below another object.
const CauseHidden = "the destination serves another state of the key"

// yieldedNote is the Mark.Note of a change that the operator has discarded.
const yieldedNote = `{"yielded":true}`

// IsConflict reports whether the mark has failed because of another object at the destination. m may be
// nil.
func (m *Mark) IsConflict() bool { return m != nil && strings.HasPrefix(m.Failure, ConflictPrefix) }

// IsHidden reports whether the mark is a conflict although the destination has stored its version. m may
// be nil.
func (m *Mark) IsHidden() bool {
	return m != nil && strings.HasPrefix(m.Failure, ConflictPrefix+CauseHidden)
}

// HasYielded reports whether the operator has kept the destination's object instead of this change.
func (m *Mark) HasYielded() bool { return m.Note == yieldedNote }

// CopyID identifies an object at a destination. The zero value identifies none.
type CopyID struct {
	Hash uint64
	Size int64
}

// NewCopyID returns the ID of the object with the given size, and the given ETag or version ID.
func NewCopyID(name string, size int64) CopyID {
	h := fnv.New64a()
	h.Write([]byte(name))
	return CopyID{Hash: h.Sum64() | 1, Size: size}
}

// CopyState describes the current object of one key at one destination.
type CopyState struct {
	Destination string
	// Own is the object that the sender may replace: the last one that it has written with a plain S3
	// request, or one that the operator has chosen to replace.
	Own CopyID
	// Conflict is the object for which the key has been listed as a conflict.
	Conflict CopyID
}

// WrittenCopy is the state in which an attempt has left a key at the destination.
type WrittenCopy struct {
	ID CopyID // the next CopyState.Own
	// VersionID is set if an Ostraka destination has generated the ID of the object or delete marker.
	VersionID string
}

// CopyState returns the state of the key at a destination, which may be empty.
func (k *KeyBacklog) CopyState(destination string) CopyState {
	if i := slices.IndexFunc(k.copies, func(c CopyState) bool { return c.Destination == destination }); i >= 0 {
		return k.copies[i]
	}
	return CopyState{Destination: destination}
}

// Apply updates c with the outcome of an attempt or with the operator's choice.
func (c *CopyState) Apply(a *Ack) {
	if a.Written != nil {
		c.Own = a.Written.ID
		c.Conflict = CopyID{}
	}
	switch {
	case a.Conflict != CopyID{}:
		c.Conflict = a.Conflict
	case a.Outcome == Overruled && c.Conflict != CopyID{}:
		c.Own = c.Conflict
	case a.Outcome == Yielded:
		c.clear()
	}
}

func (c *CopyState) clear() { *c = CopyState{Destination: c.Destination} }

// trackCopy stores what a has revealed about the destination's current object.
func (e *markEdit) trackCopy(a *Ack, m *marking) error {
	if a.Written == nil && a.Conflict == (CopyID{}) && a.Outcome != Overruled && a.Outcome != Yielded {
		return nil
	}
	if a.Written != nil {
		e.orderAfter(a.Written.VersionID, m)
	}
	return e.editCopy(a.Destination, m, func(c *CopyState) { c.Apply(a) })
}

// editCopy lets f change the key's state at a destination. It removes the states that are empty or
// have no rule.
func (e *markEdit) editCopy(destination string, m *marking, f func(*CopyState)) error {
	return e.edit(0, func(s *ReplicationState, _ *metadata.Version) {
		i := slices.IndexFunc(s.copies, func(c CopyState) bool { return c.Destination == destination })
		if i < 0 {
			i = len(s.copies)
			s.copies = append(s.copies, CopyState{Destination: destination})
		}
		f(&s.copies[i])

		configured := m.rules.Destinations()
		s.copies = slices.DeleteFunc(s.copies, func(c CopyState) bool {
			return c == CopyState{Destination: c.Destination} || !slices.Contains(configured, c.Destination)
		})
	})
}

// orderAfter makes the key's later versions sort above a version that an Ostraka destination has numbered
// by its own clock. Without that, a mirror's copy could hide the replicas that follow once versioning is
// enabled. A number that is too far ahead is ignored, because other destinations would reject its
// successors.
func (e *markEdit) orderAfter(versionID string, m *marking) {
	id, native := parseVersionID(versionID)
	limit := uint64(max(m.now.Add(maxClockSkew).UnixNano(), 0))
	if seq := seqOf(id); native && seq >= e.c.NextSeq && seq < limit {
		e.c.NextSeq = seq + 1
		e.changed = true
	}
}

func (c *CopyState) appendTo(b []byte) []byte {
	b = fields.AppendString(b, 1, c.Destination)
	b = fields.AppendUint(b, 2, c.Own.Hash)
	b = fields.AppendUint(b, 3, uint64(max(c.Own.Size, 0)))
	b = fields.AppendUint(b, 4, c.Conflict.Hash)
	return fields.AppendUint(b, 5, uint64(max(c.Conflict.Size, 0)))
}

func (c *CopyState) unmarshal(b []byte) error {
	f := record.Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			c.Destination = f.String(maxNoteText)
		case 2:
			c.Own.Hash = f.Uint64()
		case 3:
			c.Own.Size = f.Int63()
		case 4:
			c.Conflict.Hash = f.Uint64()
		case 5:
			c.Conflict.Size = f.Int63()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
