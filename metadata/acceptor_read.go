package metadata

import (
	"bytes"
	"context"
	"sync/atomic"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/record"
)

// Read returns the head row, which is the register's main row and holds its current version. If
// requested, it also returns the rows of older versions and an inline shard.
func (a *Acceptor) Read(ctx context.Context, m *ReadRequest) (*ReadReply, error) {
	return a.readSharing(ctx, m, nil)
}

// readSharing implements Read. If shared is not nil, the drives of one read share the decoded row.
func (a *Acceptor) readSharing(ctx context.Context, m *ReadRequest, shared *sharedRow) (*ReadReply, error) {
	if err := m.Address.Check(); err != nil {
		return nil, err
	}
	reply, err := a.read("metadata.Read", m, shared)
	if err != nil {
		return nil, err
	}

	if id := requestedInline(m, reply); id != (erasure.DataID{}) {
		if reply.Inline, err = a.shards.Inline(ctx, id); err != nil {
			// The row is still useful without the inline shard.
			reply.Inline = nil
		}
		reply.InlineID = id
	}
	return reply, nil
}

// requestedInline returns the ID of the inline shard that belongs in the reply to m, or zero.
func requestedInline(m *ReadRequest, reply *ReadReply) erasure.DataID {
	if m.InlineID == (erasure.DataID{}) && m.Inline {
		// A spare request also went to another drive, which returns any full copy.
		return inlineData(reply, &m.Query, m.Spare)
	}
	return m.InlineID
}

// read returns the head row and the requested version rows, without an inline shard.
func (a *Acceptor) read(op string, m *ReadRequest, shared *sharedRow) (*ReadReply, error) {
	head := shared.key(&m.Address)
	st := a.stripeOf(&m.Address)
	st.mu.RLock()
	defer st.mu.RUnlock()
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}

	row, ok := st.cached(head, m.Unannotated)
	if !ok {
		value, err := a.kv.Get(head)
		if value != nil && err == nil {
			row, err = shared.decode(head, value, m.Unannotated)
		}
		if err != nil {
			return nil, errs.Wrap(op, err)
		}
	}

	reply := &ReadReply{Row: record.Bare(row), Floor: a.floor(m.Partition)}
	var err error
	if reply.Versions, err = a.queryVersions(&m.Address, row, &m.Query); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if m.Unannotated {
		for i := range reply.Versions {
			reply.Versions[i].Annotations = nil
		}
	}

	// Check membership again. Wedge does not wait for readers, so it may have ended the epoch
	// during the read.
	return reply, a.checkMembership(op, &m.Header)
}

// RunFromMemory is like c.Run(a), but never blocks. It succeeds only for a read that needs nothing
// but the row that was last written in its stripe. Otherwise it returns false, and c must still be
// run.
func (a *Acceptor) RunFromMemory(c Call) bool {
	const op = "metadata.Read"
	call, ok := c.(*readCall)
	if !ok || len(call.m.Query.Seqs) > 0 || call.m.Query.Below != 0 {
		return false
	}

	m := &call.m
	st := a.stripeOf(&call.m.Address)
	// Do not wait for st.mu or a.floorMu. Writers hold them during I/O, which can hang.
	if !st.mu.TryRLock() {
		return false
	}
	defer st.mu.RUnlock()

	row, ok := st.cached(call.shared.key(&m.Address), m.Unannotated)
	if !ok || a.checkMembership(op, &m.Header) != nil {
		return false
	}
	// Compute the same floor as a.floor, but without waiting for its lock.
	if !a.floorMu.TryRLock() {
		return false
	}
	droppedBallot := a.floors[m.Partition]
	a.floorMu.RUnlock()

	reply := &ReadReply{
		Row:   record.Bare(row),
		Floor: record.MaxBallot(droppedBallot, a.epochRow(m.Partition).floor),
	}
	if requestedInline(m, reply) != (erasure.DataID{}) {
		return false
	}
	if a.checkMembership(op, &m.Header) != nil { // As in read, a wedge may have ended the epoch.
		return false
	}
	call.e.reply = reply
	return true
}

// cached returns the row with the database key head, if the stripe's cache has it. If unannotated is
// true, it omits annotations. The caller holds st.mu.
func (st *stripe) cached(head []byte, unannotated bool) (_ *Row, ok bool) {
	if !st.hasCache || st.head != string(head) {
		return nil, false
	}
	if !unannotated || st.row == nil || st.row.State.Current == nil || len(st.row.State.Current.Annotations) == 0 {
		return st.row, true
	}

	// Cached rows are immutable, so remove the annotations from a copy.
	row := *st.row
	current := *st.row.State.Current
	current.Annotations = nil
	row.State.Current = &current
	return &row, true
}

// sharedRow lets the local drives of one quorum read decode their row only once, if they store the
// same bytes. Each drive still reads its own copy. The requests must agree in Unannotated.
type sharedRow struct {
	head []byte // the database key
	last atomic.Pointer[decodedRow]
}

// decodedRow is a row together with the stored bytes that it was decoded from.
type decodedRow struct {
	value []byte
	row   *Row
}

// key returns the database key of the register's head row. s may be nil.
func (s *sharedRow) key(a *Address) []byte {
	if s == nil {
		return headKey(a)
	}
	return s.head
}

// decode decodes a stored row. If s is nil, the result is not shared.
func (s *sharedRow) decode(head, value []byte, unannotated bool) (*Row, error) {
	if s != nil {
		if last := s.last.Load(); last != nil && bytes.Equal(last.value, value) {
			return last.row, nil
		}
	}

	unmarshal := (*Row).Unmarshal
	if unannotated {
		unmarshal = (*Row).UnmarshalUnannotated
	}
	row, err := decodeRowBy(unmarshal, head, value)
	if s != nil && err == nil {
		s.last.Store(&decodedRow{value: value, row: row})
	}
	return row, err
}

// inlineData returns the ID of the inline data of the version that a read requests, or zero. If
// skipFullCopies is true, it ignores data that is stored as a full copy on every drive.
func inlineData(reply *ReadReply, q *Query, skipFullCopies bool) erasure.DataID {
	v := requestedVersion(reply.Row, reply.Versions, q)
	switch {
	case v == nil:
		return erasure.DataID{}
	case v.Manifest != nil && v.Manifest.Inline():
		return v.Manifest.ID
	case v.Data == nil || !v.Data.Inline():
		return erasure.DataID{}
	case skipFullCopies && v.Data.Profile.Data == 1:
		return erasure.DataID{}
	}
	return v.Data.ID
}

// requestedVersion returns the version that a read requests: the current version if q is empty, and
// otherwise the first version that q selects. It returns nil if that version does not exist.
func requestedVersion(row *Row, versions []Version, q *Query) *Version {
	if row == nil {
		return nil
	}
	current := row.State.Current
	if len(q.Seqs) == 0 && q.Below == 0 {
		return current
	}

	if len(q.Seqs) > 0 {
		if current != nil && current.Seq == q.Seqs[0] {
			return current
		}
		for i := range versions {
			if versions[i].Seq == q.Seqs[0] {
				return &versions[i]
			}
		}
		return nil
	}
	for i := range versions {
		if versions[i].Seq < q.Below {
			return &versions[i]
		}
	}
	return nil
}
