package salvage

import (
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// Reasons why a version is uncertain.
const (
	reasonNoQuorum    = "too few drives have its record, so it may have been overwritten or deleted"
	reasonUnconfirmed = "its write was in progress when the drives stopped, so it may not have been acknowledged"
	reasonSuperseded  = "a later write, which may not have been acknowledged, replaced or deleted it"
	reasonRestarted   = "its partition was restarted after a data loss, and the current and the retired drives disagree about it"
	reasonNoBucket    = "its bucket is not in the control plane, so the bucket may have been deleted"
	reasonNoRecord    = "no record refers to this data, so it may be deleted, outdated, incomplete, compressed or encrypted"
)

// record is the result of merging the copies of one key's record.
type record struct {
	address metadata.Address
	copies  []metadata.StoredCopy // by index in source.databases
	// newest is the copy that is taken as the record. It is nil if the key does not exist.
	newest *metadata.Row
	// quorum is true if enough trusted drives were read to include every acknowledged write.
	quorum bool
	// committed is true if newest is known to have been committed.
	committed bool
	// restarted is true if the key's partition was restarted after a loss. The members' record then
	// need not descend from the one on retired drives. If they differ, older is the older of the two.
	restarted bool
	older     *record
}

// merge returns the record of a key.
func (s *source) merge(a metadata.Address, copies []metadata.StoredCopy) *record {
	g := s.groupOf(a.Bucket, a.Key)
	if !s.restarted[g.Partition] {
		return s.choose(a, g, copies)
	}
	others := slices.Clone(copies)
	for i := range others {
		if s.databases[i].isMemberOf(g) {
			others[i].Row = nil
		}
	}
	r, retired := s.choose(a, g, copies), s.choose(a, placement.Group{}, others)
	switch {
	case retired.newest == nil:
	case r.newest == nil || r.newest.State.ID.Less(retired.newest.State.ID):
		r, retired.older = retired, r
	case r.newest.State.ID != retired.newest.State.ID:
		r.older = retired
	}
	r.restarted = true
	return r
}

// choose chooses among the copies of a record, as a read of the consensus protocol does. With a read
// quorum of g, only its members count. Without one, every copy is evidence.
func (s *source) choose(a metadata.Address, g placement.Group, copies []metadata.StoredCopy) *record {
	r, members := &record{address: a, copies: copies}, 0
	for i, c := range copies {
		if c.Err == nil && s.databases[i].isMemberOf(g) {
			members++
		}
	}
	r.quorum = members > 0 && members >= g.Quorum.R
	for i := range copies {
		if r.quorum && !s.databases[i].isMemberOf(g) {
			copies[i].Row = nil
		}
		if row := copies[i].Row; row != nil && (r.newest == nil || r.newest.Ballot.Less(row.Ballot)) {
			r.newest = row
		}
	}
	accepted := 0
	for _, c := range copies {
		if c.Row != nil && c.Row.State.ID == r.newest.State.ID {
			r.committed = r.committed || c.Row.Decided
			if c.Row.Ballot == r.newest.Ballot {
				accepted++
			}
		}
	}
	r.committed = r.committed || r.quorum && accepted >= g.Quorum.W
	return r
}

// lookUp reads and merges the record of one key.
func (s *source) lookUp(bucket uint64, key []byte) *record {
	a := metadata.Address{Kind: metadata.KindObject, Bucket: bucket, Key: key}
	copies := make([]metadata.StoredCopy, len(s.databases))
	for i, db := range s.databases {
		copies[i].Row, copies[i].Err = metadata.StoredRow(db.KV, &a)
	}
	return s.merge(a, copies)
}

// version is one version that a record yields.
type version struct {
	*metadata.Version
	current bool
	// superseded means that the version is not part of the newest copy of the record.
	superseded  bool
	uncertainty string // why the version is uncertain, or ""
}

// eachVersion calls f for the versions of r, newest first, until f returns false. It returns the
// number of older versions that the record lists but no database could supply.
func (s *source) eachVersion(r *record, f func(version) bool) (unreadable uint64) {
	if r.older == nil {
		return s.eachChosenVersion(r, f)
	}
	type content struct {
		seq  uint64
		size int64
	}
	seen, more := map[content]bool{}, true
	unreadable = s.eachChosenVersion(r, func(v version) bool {
		seen[content{v.Seq, v.Size}], more = true, f(v)
		return more
	})
	if !more {
		return 0
	}
	return unreadable + s.eachChosenVersion(r.older, func(v version) bool {
		return seen[content{v.Seq, v.Size}] || f(version{Version: v.Version, superseded: true, uncertainty: reasonRestarted})
	})
}

// eachChosenVersion is like eachVersion, but ignores r.older.
func (s *source) eachChosenVersion(r *record, f func(version) bool) (unreadable uint64) {
	if r.newest == nil {
		return 0
	}
	state := &r.newest.State
	uncertainty := func(v *metadata.Version) string {
		switch {
		case !r.quorum && r.restarted:
			return reasonRestarted
		case !r.quorum:
			return reasonNoQuorum
		case !r.committed && (v == state.Current || slices.ContainsFunc(state.Delta.Put, func(p metadata.Version) bool { return p.Seq == v.Seq })):
			return reasonUnconfirmed
		}
		return ""
	}
	superseded := r.possiblyCommitted()
	yield := func(v *metadata.Version) bool {
		superseded = slices.DeleteFunc(superseded, func(other *metadata.Version) bool { return sameContent(v, other) })
		return f(version{Version: v, current: v == state.Current, uncertainty: uncertainty(v)})
	}
	if state.Current != nil && !yield(state.Current) {
		return 0
	}
	unreadable = state.Older
	for below := ^uint64(0); unreadable > 0; unreadable-- {
		v := s.olderVersion(r, below)
		if v == nil {
			break
		}
		if below = v.Seq; !yield(v) {
			return 0
		}
	}
	for _, v := range superseded {
		if !f(version{Version: v, superseded: true, uncertainty: reasonSuperseded}) {
			return 0
		}
	}
	return unreadable
}

// olderVersion returns the newest version row below a sequence number, from any database that has
// the chosen copy of the record.
func (s *source) olderVersion(r *record, below uint64) *metadata.Version {
	for i, c := range r.copies {
		if c.Row != nil && c.Row.State.ID == r.newest.State.ID {
			if v, err := metadata.StoredVersion(s.databases[i].KV, &r.address, below); err == nil && v != nil {
				return v
			}
		}
	}
	return nil
}

// possiblyCommitted returns the versions that the key may have if the newest copy of its record was
// never committed. They come from the other copies, and from the undo records.
func (r *record) possiblyCommitted() (list []*metadata.Version) {
	if r.committed {
		return nil
	}
	add := func(v *metadata.Version) {
		if v.IsLive() && !slices.ContainsFunc(list, func(other *metadata.Version) bool { return sameContent(v, other) }) {
			list = append(list, v)
		}
	}
	for _, c := range r.copies {
		for row := c.Row; row != nil; row = row.Undo.Row {
			if add(row.State.Current); row.Undo == nil {
				break
			}
			for i := range row.Undo.Put {
				add(&row.Undo.Put[i])
			}
		}
	}
	return list
}

func sameContent(a, b *metadata.Version) bool {
	return a.Seq == b.Seq && a.Size == b.Size && dataID(a) == dataID(b)
}

// dataID returns the ID of a version's data or part list. It is zero for a delete marker.
func dataID(v *metadata.Version) erasure.DataID {
	switch {
	case v.Manifest != nil:
		return v.Manifest.ID
	case v.Data != nil:
		return v.Data.ID
	}
	return erasure.DataID{}
}
