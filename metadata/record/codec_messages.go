package record

import (
	"bytes"
	"slices"

	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/placement"
)

// AppendTo appends the encoding of h.
func (h *Header) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(h.Drive))
	b = fields.AppendUint(b, 2, uint64(h.Partition))
	b = fields.AppendUint(b, 3, h.Epoch)
	b = fields.AppendUint(b, 4, h.BucketEpoch)
	b = fields.AppendFixed(b, 5, uint64(h.Deadline))
	return fields.AppendID(b, 6, h.Trace)
}

// Unmarshal decodes the output of AppendTo into h, replacing its contents.
func (h *Header) Unmarshal(b []byte) error {
	*h = Header{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			h.Drive = f.Uint16()
		case 2:
			h.Partition = f.Uint32()
		case 3:
			h.Epoch = f.Uint64()
		case 4:
			h.BucketEpoch = f.Uint64()
		case 5:
			h.Deadline = int64(f.Fixed())
		case 6:
			h.Trace = f.ID()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// putHead appends the header and address that start nearly every message.
func putHead(b []byte, h *Header, a *Address) []byte {
	b = fields.AppendMessage(b, 1, h.AppendTo)
	return fields.AppendMessage(b, 2, a.AppendTo)
}

func (f *Reader) head(h *Header, a *Address) {
	switch f.Num {
	case 1:
		f.Message(h.Unmarshal)
	case 2:
		f.Message(a.Unmarshal)
	default:
		f.Unknown()
	}
}

func putQuery(b []byte, num fields.Number, q *Query) []byte {
	if len(q.Seqs) == 0 && q.Below == 0 {
		return b
	}
	return fields.AppendMessage(b, num, func(b []byte) []byte {
		b = fields.AppendUint(fields.AppendUints(b, 1, q.Seqs), 2, q.Below)
		return fields.AppendUint(b, 1000, uint64(q.Page))
	})
}

func (f *Reader) query(q *Query) {
	f.Message(func(b []byte) error {
		f := Read(b)
		for f.Next() {
			switch f.Num {
			case 1:
				q.Seqs = fields.Uints[uint64](&f.Reader, maxFields)
			case 2:
				q.Below = f.Uint64()
			case 1000:
				q.Page = int(f.Uint16())
			default:
				f.Unknown()
			}
		}
		return f.Err()
	})
}

func putRow(b []byte, num fields.Number, r *Row) []byte {
	if r == nil {
		return b
	}
	return fields.AppendMessage(b, num, r.AppendTo)
}

func (f *Reader) row() *Row {
	r := new(Row)
	f.Message(r.Unmarshal)
	return r
}

// AppendTo appends the encoding of s.
func (s *Persist) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, s.Data.AppendTo)
	b = fields.AppendUint(b, 2, uint64(s.Index))
	b = fields.AppendBytes(b, 3, s.Inline)
	return fields.AppendBool(b, 1000, s.Recoded)
}

// Unmarshal decodes the output of AppendTo into s, replacing its contents.
func (s *Persist) Unmarshal(b []byte) error {
	*s = Persist{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(s.Data.Unmarshal)
		case 2:
			s.Index = f.Uint8()
		case 3:
			s.Inline = f.Bytes(maxInline)
		case 1000:
			s.Recoded = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func putPersist(b []byte, num fields.Number, s *Persist) []byte {
	if s == nil {
		return b
	}
	return fields.AppendMessage(b, num, s.AppendTo)
}

func (f *Reader) persist() *Persist {
	s := new(Persist)
	f.Message(s.Unmarshal)
	return s
}

// AppendTo appends the encoding of m.
func (m *PrepareRequest) AppendTo(b []byte) []byte {
	b = putHead(b, &m.Header, &m.Address)
	b = PutBallot(b, 3, m.Ballot)
	b = putPersist(b, 4, m.Persist)
	b = putQuery(b, 5, &m.Query)
	b = fields.AppendID(b, 6, m.Orphan)
	return fields.AppendBool(fields.AppendBool(b, 7, m.Room), 1000, m.Grows)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *PrepareRequest) Unmarshal(b []byte) error {
	*m = PrepareRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			m.Ballot = f.Ballot()
		case 4:
			m.Persist = f.persist()
		case 5:
			f.query(&m.Query)
		case 6:
			m.Orphan = f.ID()
		case 7:
			m.Room = f.Bool()
		case 1000:
			m.Grows = f.Bool()
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *PrepareReply) AppendTo(b []byte) []byte {
	b = fields.AppendBool(b, 1, m.Promised)
	b = PutBallot(b, 2, m.Hint)
	b = putRow(b, 3, m.Row)
	b = PutBallot(b, 4, m.Floor)
	b = fields.AppendBool(b, 5, m.Have)
	b = fields.AppendUint(b, 6, uint64(m.PersistKind))
	b = putVersions(b, 7, m.Versions)
	return fields.AppendBool(b, 8, m.Names)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *PrepareReply) Unmarshal(b []byte) error {
	*m = PrepareReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Promised = f.Bool()
		case 2:
			m.Hint = f.Ballot()
		case 3:
			m.Row = f.row()
		case 4:
			m.Floor = f.Ballot()
		case 5:
			m.Have = f.Bool()
		case 6:
			m.PersistKind = f.Uint8()
		case 7:
			m.Versions = f.versions(m.Versions)
		case 8:
			m.Names = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *AcceptRequest) AppendTo(b []byte) []byte {
	b = putHead(b, &m.Header, &m.Address)
	b = PutBallot(b, 3, m.Ballot)
	b = fields.AppendMessage(b, 4, func(b []byte) []byte { return m.State.appendState(b, m.Ballot) })
	b = fields.AppendBool(b, 5, m.Whole)
	b = putVersions(b, 6, m.Full)
	return putPersist(b, 7, m.Body)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *AcceptRequest) Unmarshal(b []byte) error {
	*m = AcceptRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			m.Ballot = f.Ballot()
		case 4:
			f.Message(func(b []byte) error { return m.State.unmarshalState(b, m.Ballot, whole, nil) })
		case 5:
			m.Whole = f.Bool()
		case 6:
			m.Full = f.versions(m.Full)
		case 7:
			m.Body = f.persist()
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *AcceptReply) AppendTo(b []byte) []byte {
	b = fields.AppendBool(b, 1, m.Accepted)
	b = fields.AppendBool(b, 2, m.Behind)
	return PutBallot(b, 3, m.Hint)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *AcceptReply) Unmarshal(b []byte) error {
	*m = AcceptReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Accepted = f.Bool()
		case 2:
			m.Behind = f.Bool()
		case 3:
			m.Hint = f.Ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *Decision) AppendTo(b []byte) []byte {
	b = putHead(b, &m.Header, &m.Address)
	b = PutBallot(b, 3, m.Ballot)
	b = fields.AppendBool(b, 4, m.Settled)
	return fields.AppendBytes(b, 5, m.Missing)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *Decision) Unmarshal(b []byte) error {
	*m = Decision{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			m.Ballot = f.Ballot()
		case 4:
			m.Settled = f.Bool()
		case 5:
			m.Missing = f.Bytes(MaxPositions)
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}

// Decisions is a message that carries a batch of decisions.
type Decisions []Decision

// AppendTo appends the encoding of m.
func (m Decisions) AppendTo(b []byte) []byte {
	for i := range m {
		b = fields.AppendMessage(b, 1, m[i].AppendTo)
	}
	return b
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *Decisions) Unmarshal(b []byte) error {
	*m = nil
	f := Read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		if f.Room(len(*m), maxEntries) {
			*m = append(*m, Decision{})
			f.Message((*m)[len(*m)-1].Unmarshal)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *ReadRequest) AppendTo(b []byte) []byte {
	b = putHead(b, &m.Header, &m.Address)
	b = putQuery(b, 3, &m.Query)
	b = fields.AppendBool(b, 4, m.Inline)
	b = fields.AppendID(b, 5, m.InlineID)
	return fields.AppendBool(fields.AppendBool(b, 1000, m.Spare), 1001, m.Unannotated)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *ReadRequest) Unmarshal(b []byte) error {
	*m = ReadRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			f.query(&m.Query)
		case 4:
			m.Inline = f.Bool()
		case 5:
			m.InlineID = f.ID()
		case 1000:
			m.Spare = f.Bool()
		case 1001:
			m.Unannotated = f.Bool()
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *ReadReply) AppendTo(b []byte) []byte {
	b = putRow(b, 1, m.Row)
	b = PutBallot(b, 2, m.Floor)
	b = putVersions(b, 3, m.Versions)
	b = fields.AppendBytes(b, 4, m.Inline)
	return fields.AppendID(b, 5, m.InlineID)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *ReadReply) Unmarshal(b []byte) error {
	*m = ReadReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Row = f.row()
		case 2:
			m.Floor = f.Ballot()
		case 3:
			m.Versions = f.versions(m.Versions)
		case 4:
			m.Inline = f.Bytes(maxInline)
		case 5:
			m.InlineID = f.ID()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *VersionsRequest) AppendTo(b []byte) []byte {
	b = putHead(b, &m.Header, &m.Address)
	b = fields.AppendUint(b, 3, m.Below)
	b = fields.AppendUint(b, 4, uint64(m.Limit))
	b = fields.AppendBool(b, 5, m.Body)
	b = fields.AppendBool(b, 1000, m.Listed)
	return fields.AppendBool(b, 1001, m.Brief)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *VersionsRequest) Unmarshal(b []byte) error {
	*m = VersionsRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			m.Below = f.Uint64()
		case 4:
			m.Limit = int(f.Uint32())
		case 5:
			m.Body = f.Bool()
		case 1000:
			m.Listed = f.Bool()
		case 1001:
			m.Brief = f.Bool()
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *VersionsReply) AppendTo(b []byte) []byte {
	b = putRow(b, 1, m.Row)
	b = putVersions(b, 2, m.Versions)
	b = fields.AppendBool(b, 3, m.More)
	return fields.AppendBytes(b, 4, m.Body)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *VersionsReply) Unmarshal(b []byte) error {
	*m = VersionsReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Row = f.row()
		case 2:
			m.Versions = f.versions(m.Versions)
		case 3:
			m.More = f.Bool()
		case 4:
			m.Body = f.Bytes(maxInline)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *InstallRequest) AppendTo(b []byte) []byte {
	b = putHead(b, &m.Header, &m.Address)
	b = putRow(b, 3, &m.Row)
	b = fields.AppendBool(b, 4, m.Whole)
	return putVersions(b, 5, m.Full)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *InstallRequest) Unmarshal(b []byte) error {
	*m = InstallRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			f.Message(m.Row.Unmarshal)
		case 4:
			m.Whole = f.Bool()
		case 5:
			m.Full = f.versions(m.Full)
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *PinRequest) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Header.AppendTo)
	b = fields.AppendID(b, 2, m.Data)
	b = fields.AppendUint(b, 3, uint64(m.Chunk))
	return PutBallot(b, 4, m.Ballot)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *PinRequest) Unmarshal(b []byte) error {
	*m = PinRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Header.Unmarshal)
		case 2:
			m.Data = f.ID()
		case 3:
			m.Chunk = f.Uint32()
		case 4:
			m.Ballot = f.Ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *PinReply) AppendTo(b []byte) []byte {
	return PutBallot(fields.AppendBool(b, 1, m.Have), 2, m.Hint)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *PinReply) Unmarshal(b []byte) error {
	*m = PinReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Have = f.Bool()
		case 2:
			m.Hint = f.Ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *ScanRequest) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Header.AppendTo)
	b = fields.AppendUint(b, 2, uint64(m.Kind))
	b = fields.AppendUint(b, 3, m.Bucket)
	b = fields.AppendBytes(b, 4, m.Prefix)
	b = fields.AppendBytes(b, 5, m.After)
	b = fields.AppendBool(b, 6, m.AfterPrefix)
	b = fields.AppendBytes(b, 7, m.AfterSub)
	b = fields.AppendBytes(b, 8, m.Delimiter)
	b = fields.AppendUint(b, 9, uint64(m.Limit))
	b = fields.AppendID(b, 10, m.Upload)
	b = fields.AppendUint(b, 11, uint64(m.From))
	b = fields.AppendBool(b, 12, m.Fenced)
	b = fields.AppendBool(b, 1000, m.OmitDeleted)
	b = fields.AppendBool(b, 1001, m.Brief)
	b = fields.AppendUint(b, 1002, uint64(m.MaxBytes))
	return fields.AppendBool(b, 1003, m.OmitDeletedWitnesses)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *ScanRequest) Unmarshal(b []byte) error {
	*m = ScanRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Header.Unmarshal)
		case 2:
			m.Kind = RegisterKind(f.Uint8())
		case 3:
			m.Bucket = f.Uint64()
		case 4:
			m.Prefix = f.Bytes(MaxKey)
		case 5:
			m.After = f.Bytes(2 * MaxKey)
		case 6:
			m.AfterPrefix = f.Bool()
		case 7:
			m.AfterSub = f.Bytes(16)
		case 8:
			m.Delimiter = f.Bytes(MaxKey)
		case 9:
			m.Limit = int(f.Uint32())
		case 10:
			m.Upload = f.ID()
		case 11:
			m.From = f.Uint32()
		case 12:
			m.Fenced = f.Bool()
		case 1000:
			m.OmitDeleted = f.Bool()
		case 1001:
			m.Brief = f.Bool()
		case 1002:
			m.MaxBytes = f.Int63()
		case 1003:
			m.OmitDeletedWitnesses = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *ScanReply) AppendTo(b []byte) []byte {
	for i := range m.Entries {
		e := &m.Entries[i]
		b = fields.AppendMessage(b, 1, func(b []byte) []byte {
			b = fields.AppendMessage(b, 1, e.Address.AppendTo)
			b = fields.AppendBytes(b, 2, e.Prefix)
			if e.Row == nil && e.head.enc != nil {
				return fields.AppendMessage(b, 3, e.head.appendSlim)
			}
			return putRow(b, 3, e.Row)
		})
	}
	b = fields.AppendBool(b, 2, m.Truncated)
	return appendEnded(b, 3, m.Over)
}

// appendEnded appends a list of ended epochs as a field, unless the list is empty.
func appendEnded(b []byte, num fields.Number, list []EndedEpoch) []byte {
	if len(list) == 0 {
		return b
	}
	over := make([]uint64, 0, 2*len(list)) // pairs of partition delta and epoch
	var last uint32
	for _, o := range list {
		over = append(over, uint64(o.Partition-last), o.Epoch)
		last = o.Partition
	}
	return fields.AppendUints(b, num, over)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *ScanReply) Unmarshal(b []byte) error { return m.unmarshal(b, false) }

// UndecodedScanReply decodes a ScanReply into the same form that a local drive returns. It decodes
// only the ballot, the state ID and the decided flag of each row (see ScanEntry.Heading). Decoding
// more would be wasted, because most rows duplicate a row from another drive.
type UndecodedScanReply struct{ ScanReply }

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *UndecodedScanReply) Unmarshal(b []byte) error { return m.unmarshal(bytes.Clone(b), true) }

// unmarshal decodes m. Undecoded rows alias b.
func (m *ScanReply) unmarshal(b []byte, undecoded bool) error {
	*m = ScanReply{}
	n := 0
	for f := Read(b); n < maxEntries && f.Next() && f.Num == 1; {
		n++
	}
	m.Entries = slices.Grow(m.Entries, n)
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			if f.Room(len(m.Entries), maxEntries) {
				m.Entries = append(m.Entries, ScanEntry{})
				f.Message(func(b []byte) error { return m.Entries[len(m.Entries)-1].unmarshal(b, undecoded) })
			}
		case 2:
			m.Truncated = f.Bool()
		case 3:
			m.Over = f.ended()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// ended decodes the current field as the list of ended epochs in ScanReply.Over.
func (f *Reader) ended() []EndedEpoch {
	list := fields.Uints[uint64](&f.Reader, 2<<placement.MaxBits)
	over := make([]EndedEpoch, 0, len(list)/2)
	at := uint64(0)
	for i := 0; i+1 < len(list); i += 2 {
		if at += list[i]; list[i] >= 1<<placement.MaxBits || at >= 1<<placement.MaxBits || i > 0 && list[i] == 0 {
			break
		}
		over = append(over, EndedEpoch{uint32(at), list[i+1]})
	}
	if len(list) == 0 || 2*len(over) != len(list) {
		f.Fail("malformed list")
		return nil
	}
	return over
}

func (e *ScanEntry) unmarshal(b []byte, undecoded bool) error {
	if !undecoded {
		e.Row = new(Row)
	}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(e.Address.Unmarshal)
		case 2:
			e.Prefix = f.Bytes(MaxKey)
		case 3:
			if undecoded {
				e.head = scanHead{enc: f.View(len(b))}
				f.FailWith(e.head.read(e.head.enc))
			} else {
				f.Message(e.Row.Unmarshal)
			}
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *FenceRequest) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, m.Header.AppendTo)
	b = fields.AppendUint(b, 2, m.Bucket)
	return fields.AppendUint(b, 3, m.Epoch)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *FenceRequest) Unmarshal(b []byte) error {
	*m = FenceRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(m.Header.Unmarshal)
		case 2:
			m.Bucket = f.Uint64()
		case 3:
			m.Epoch = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *DropRequest) AppendTo(b []byte) []byte {
	return PutBallot(putHead(b, &m.Header, &m.Address), 3, m.Ballot)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *DropRequest) Unmarshal(b []byte) error {
	*m = DropRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 3:
			m.Ballot = f.Ballot()
		default:
			f.head(&m.Header, &m.Address)
		}
	}
	return f.Err()
}
