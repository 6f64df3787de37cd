package record

import (
	"maps"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// maxSlices is the maximum length of a list of digest slices (see Digest).
const maxSlices = 1 << 16

// The optional fields of RowsRequest and RowsReply for the log of new keys.
const (
	fieldNewSince = 1000
	fieldPosition = 1000
	fieldGap      = 1001
)

// putBallots writes each ballot as a separate field, including zero ballots.
func putBallots(b []byte, num fields.Number, list []Ballot) []byte {
	for _, v := range list {
		b = fields.AppendMessage(b, num, func(b []byte) []byte { return AppendBallot(b, v) })
	}
	return b
}

func (f *Reader) ballots(list []Ballot) []Ballot {
	if !f.Room(len(list), MaxBatch) {
		return list
	}
	return append(list, f.Ballot())
}

func putFences(b []byte, num fields.Number, list []Fence) []byte {
	for _, v := range list {
		b = fields.AppendMessage(b, num, func(b []byte) []byte { return fields.AppendUint(fields.AppendUint(b, 1, v.Bucket), 2, v.Epoch) })
	}
	return b
}

func (f *Reader) fences(list []Fence) []Fence {
	if !f.Room(len(list), MaxVersions) {
		return list
	}
	var v Fence
	f.Message(func(b []byte) error {
		f := Read(b)
		for f.Next() {
			switch f.Num {
			case 1:
				v.Bucket = f.Uint64()
			case 2:
				v.Epoch = f.Uint64()
			default:
				f.Unknown()
			}
		}
		return f.Err()
	})
	return append(list, v)
}

// AppendTo appends the encoding of m.
func (m *RowsRequest) AppendTo(b []byte) []byte {
	if m.After != nil {
		b = fields.AppendMessage(b, 1, m.After.AppendTo)
	}
	b = fields.AppendUints(b, 2, m.Slices)
	b = fields.AppendUint(b, 3, uint64(m.Limit))
	b = fields.AppendBool(b, 4, m.Marked)
	return fields.AppendUint(b, fieldNewSince, m.NewSince)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *RowsRequest) Unmarshal(b []byte) error {
	*m = RowsRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.After = new(Address)
			f.Message(m.After.Unmarshal)
		case 2:
			m.Slices = fields.Uints[uint16](&f.Reader, maxSlices)
		case 3:
			m.Limit = int(f.Uint32())
		case 4:
			m.Marked = f.Bool()
		case fieldNewSince:
			m.NewSince = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *RowsReply) AppendTo(b []byte) []byte {
	for i := range m.Rows {
		r := &m.Rows[i]
		b = fields.AppendMessage(b, 1, func(b []byte) []byte {
			b = fields.AppendMessage(b, 1, r.Address.AppendTo)
			return fields.AppendBool(putRow(b, 2, Bare(r.Row)), 3, r.Unsettled)
		})
	}
	if m.Next != nil {
		b = fields.AppendMessage(b, 2, m.Next.AppendTo)
	}
	b = fields.AppendBool(b, 3, m.More)
	b = fields.AppendUint(b, fieldPosition, m.Position)
	return fields.AppendBool(b, fieldGap, m.Gap)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *RowsReply) Unmarshal(b []byte) error {
	*m = RowsReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			if f.Room(len(m.Rows), maxEntries) {
				m.Rows = append(m.Rows, RegisterRow{})
				f.Message(m.Rows[len(m.Rows)-1].unmarshal)
			}
		case 2:
			m.Next = new(Address)
			f.Message(m.Next.Unmarshal)
		case 3:
			m.More = f.Bool()
		case fieldPosition:
			m.Position = f.Uint64()
		case fieldGap:
			m.Gap = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (r *RegisterRow) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(r.Address.Unmarshal)
		case 2:
			r.Row = f.row()
			r.Row.Undo = nil // never sent
		case 3:
			r.Unsettled = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *LookupRequest) AppendTo(b []byte) []byte {
	for i := range m.Addresses {
		b = fields.AppendMessage(b, 1, m.Addresses[i].AppendTo)
	}
	return b
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *LookupRequest) Unmarshal(b []byte) error {
	*m = LookupRequest{}
	f := Read(b)
	for f.Next() {
		if f.Num != 1 {
			f.Unknown()
			continue
		}
		if f.Room(len(m.Addresses), MaxRows) {
			m.Addresses = append(m.Addresses, Address{})
			f.Message(m.Addresses[len(m.Addresses)-1].Unmarshal)
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *WedgeRequest) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(m.Drive))
	b = fields.AppendUint(b, 2, m.Transition)
	b = fields.AppendUint(b, 3, m.Term)
	b = PutBallot(b, 4, m.Floor)
	b = fields.AppendUints(b, 5, m.Partitions)
	b = fields.AppendUints(b, 6, m.Epochs)
	var pairs []uint64
	for _, id := range slices.Sorted(maps.Keys(m.Superseded)) {
		pairs = append(pairs, id, m.Superseded[id])
	}
	return fields.AppendUints(b, 7, pairs)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *WedgeRequest) Unmarshal(b []byte) error {
	*m = WedgeRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Drive = f.Uint16()
		case 2:
			m.Transition = f.Uint64()
		case 3:
			m.Term = f.Uint64()
		case 4:
			m.Floor = f.Ballot()
		case 5:
			m.Partitions = fields.Uints[uint32](&f.Reader, MaxBatch)
		case 6:
			m.Epochs = fields.Uints[uint64](&f.Reader, MaxBatch)
		case 7:
			pairs := fields.Uints[uint64](&f.Reader, 2<<16) // Each replacement uses up a drive number.
			if len(pairs)%2 != 0 {
				return errs.E("metadata.Wedge", errs.Corrupt, "malformed list of superseded layout changes")
			}
			for pair := range slices.Chunk(pairs, 2) {
				if m.Superseded == nil {
					m.Superseded = Superseded{}
				}
				m.Superseded[pair[0]] = pair[1]
			}
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *WedgeReply) AppendTo(b []byte) []byte {
	b = fields.AppendBool(b, 1, m.Done)
	b = PutBallot(b, 2, m.Hint)
	b = fields.AppendUints(b, 3, m.Refused)
	b = putBallots(b, 4, m.Floors)
	b = fields.AppendUints(b, 5, m.Installed)
	b = putFences(b, 6, m.Fences)
	return fields.AppendUints(b, 7, m.Begun)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *WedgeReply) Unmarshal(b []byte) error {
	*m = WedgeReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Done = f.Bool()
		case 2:
			m.Hint = f.Ballot()
		case 3:
			m.Refused = fields.Uints[uint32](&f.Reader, MaxBatch)
		case 4:
			m.Floors = f.ballots(m.Floors)
		case 5:
			m.Installed = fields.Uints[uint64](&f.Reader, MaxBatch)
		case 6:
			m.Fences = f.fences(m.Fences)
		case 7:
			m.Begun = fields.Uints[uint32](&f.Reader, MaxBatch)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *TransferRequest) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(m.Drive))
	b = fields.AppendUint(b, 2, m.Transition)
	b = fields.AppendUint(b, 3, m.Term)
	b = PutBallot(b, 4, m.Floor)
	for i := range m.Rows {
		r := &m.Rows[i]
		b = fields.AppendMessage(b, 5, func(b []byte) []byte { return r.appendTo(b, m.Floor) })
	}
	return b
}

func (r *TransferRow) appendTo(b []byte, floor Ballot) []byte {
	b = fields.AppendMessage(b, 1, r.Address.AppendTo)
	b = fields.AppendUint(b, 2, uint64(r.Partition))
	b = fields.AppendBool(b, 3, r.Decided)
	b = fields.AppendMessage(b, 4, func(b []byte) []byte { return r.State.appendState(b, floor) })
	b = fields.AppendBool(b, 5, r.Whole)
	b = putVersions(b, 6, r.Full)
	b = putPersist(b, 7, r.Body)
	return fields.AppendUint(b, 8, r.JoinEpoch)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *TransferRequest) Unmarshal(b []byte) error {
	*m = TransferRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Drive = f.Uint16()
		case 2:
			m.Transition = f.Uint64()
		case 3:
			m.Term = f.Uint64()
		case 4:
			m.Floor = f.Ballot()
		case 5:
			if f.Room(len(m.Rows), MaxRows) {
				m.Rows = append(m.Rows, TransferRow{})
				r := &m.Rows[len(m.Rows)-1]
				f.Message(func(b []byte) error { return r.unmarshal(b, m.Floor) })
			}
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (r *TransferRow) unmarshal(b []byte, floor Ballot) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(r.Address.Unmarshal)
		case 2:
			r.Partition = f.Uint32()
		case 3:
			r.Decided = f.Bool()
		case 4:
			f.Message(func(b []byte) error { return r.State.unmarshalState(b, floor, whole, nil) })
		case 5:
			r.Whole = f.Bool()
		case 6:
			r.Full = f.versions(r.Full)
		case 7:
			r.Body = f.persist()
		case 8:
			r.JoinEpoch = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *TransferReply) AppendTo(b []byte) []byte { return fields.AppendUints(b, 1, m.Behind) }

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *TransferReply) Unmarshal(b []byte) error {
	*m = TransferReply{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Behind = fields.Uints[uint32](&f.Reader, MaxRows)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of m.
func (m *InstallEpochRequest) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(m.Drive))
	b = fields.AppendUint(b, 2, m.Transition)
	b = fields.AppendUint(b, 3, m.Term)
	b = fields.AppendUints(b, 4, m.Partitions)
	b = fields.AppendUints(b, 5, m.Epochs)
	b = putBallots(b, 6, m.Floors)
	return putFences(b, 7, m.Fences)
}

// Unmarshal decodes the output of AppendTo into m, replacing its contents.
func (m *InstallEpochRequest) Unmarshal(b []byte) error {
	*m = InstallEpochRequest{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			m.Drive = f.Uint16()
		case 2:
			m.Transition = f.Uint64()
		case 3:
			m.Term = f.Uint64()
		case 4:
			m.Partitions = fields.Uints[uint32](&f.Reader, MaxBatch)
		case 5:
			m.Epochs = fields.Uints[uint64](&f.Reader, MaxBatch)
		case 6:
			m.Floors = f.ballots(m.Floors)
		case 7:
			m.Fences = f.fences(m.Fences)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
