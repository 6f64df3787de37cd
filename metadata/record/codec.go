package record

import (
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
)

// AppendTo appends the encoding of a.
func (a *Address) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(a.Kind))
	b = fields.AppendUint(b, 2, a.Bucket)
	b = fields.AppendBytes(b, 3, a.Key)
	b = fields.AppendID(b, 4, a.Upload)
	return fields.AppendUint(b, 5, uint64(a.Part))
}

// Unmarshal decodes the output of AppendTo into a, replacing its contents.
func (a *Address) Unmarshal(b []byte) error {
	*a = Address{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			a.Kind = RegisterKind(f.Uint8())
		case 2:
			a.Bucket = f.Uint64()
		case 3:
			a.Key = f.Bytes(MaxKey)
		case 4:
			a.Upload = f.ID()
		case 5:
			a.Part = f.Uint32()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// Check returns errs.Invalid when a is not the address of a register.
func (a *Address) Check() error {
	ok := len(a.Key) >= 1 && len(a.Key) <= MaxKey
	switch a.Kind {
	case KindObject:
		ok = ok && a.Upload == UploadID{} && a.Part == 0
	case KindUpload:
		ok = ok && a.Upload != UploadID{} && a.Part == 0
	case KindPart:
		ok = ok && a.Upload != UploadID{} && a.Part >= 1 && a.Part <= 10000
	default:
		ok = false
	}
	if !ok {
		return errs.E("metadata.Address", errs.Invalid, "malformed bucket or key in a metadata record")
	}
	return nil
}

// AppendTo appends the encoding of d.
func (d *Data) AppendTo(b []byte) []byte {
	b = fields.AppendID(b, 1, d.ID)
	b = fields.AppendUint(b, 2, uint64(d.Profile.Data)<<8|uint64(d.Profile.Parity))
	b = fields.AppendUint(b, 3, uint64(d.Size))
	b = fields.AppendUint(b, 4, uint64(d.ChunkSize))
	for i := range d.Transforms {
		t := &d.Transforms[i]
		b = fields.AppendMessage(b, 5, func(b []byte) []byte {
			return fields.AppendBytes(fields.AppendUint(b, 1, uint64(t.Kind)), 2, t.Params)
		})
	}
	return fields.AppendUint(b, 6, uint64(d.Width))
}

// Unmarshal decodes the output of AppendTo into d, replacing its contents.
func (d *Data) Unmarshal(b []byte) error {
	*d = Data{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			d.ID = f.ID()
		case 2:
			p := f.Uint16()
			d.Profile = erasure.Profile{Data: uint8(p >> 8), Parity: uint8(p)}
		case 3:
			d.Size = f.Int63()
		case 4:
			d.ChunkSize = f.Int63()
		case 5:
			if f.Room(len(d.Transforms), maxTransforms) {
				var t Transform
				f.Message(t.unmarshal)
				d.Transforms = append(d.Transforms, t)
			}
		case 6:
			d.Width = uint8(f.Uint(255))
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (t *Transform) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			t.Kind = f.Uint16()
		case 2:
			t.Params = f.Bytes(maxOpaque)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func putFields(b []byte, num fields.Number, list []Field) []byte {
	for i := range list {
		l := &list[i]
		b = fields.AppendMessage(b, num, func(b []byte) []byte { return fields.AppendString(fields.AppendString(b, 1, l.Name), 2, l.Value) })
	}
	return b
}

func (f *Reader) fields(list []Field) []Field {
	if !f.Room(len(list), maxFields) {
		return list
	}
	var l Field
	f.Message(func(b []byte) error {
		f := Read(b)
		for f.Next() {
			switch f.Num {
			case 1:
				l.Name = f.String(maxString)
			case 2:
				l.Value = f.String(maxString)
			default:
				f.Unknown()
			}
		}
		return f.Err()
	})
	return append(list, l)
}

// AppendTo appends the encoding of c.
func (c *Checksum) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(c.Algorithm))
	b = fields.AppendBool(b, 2, c.Composite)
	b = fields.AppendBytes(b, 3, c.Value)
	return fields.AppendUint(b, 4, uint64(c.Parts))
}

// Unmarshal decodes the output of AppendTo into c, replacing its contents.
func (c *Checksum) Unmarshal(b []byte) error {
	*c = Checksum{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			c.Algorithm = f.Uint8()
		case 2:
			c.Composite = f.Bool()
		case 3:
			c.Value = f.Bytes(256)
		case 4:
			c.Parts = f.Uint32()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the encoding of v.
func (v *Version) AppendTo(b []byte) []byte {
	b = fields.AppendUint(b, 1, uint64(v.Kind))
	b = fields.AppendUint(b, 2, v.Seq)
	b = fields.AppendID(b, 3, v.ID)
	b = fields.AppendFixed(b, 4, uint64(v.ModTime))
	b = fields.AppendUint(b, 5, uint64(v.Size))
	b = appendHex(b, 6, 7, 16, v.ETag) // An ETag that is an MD5 in hex is stored as raw bytes.
	b = fields.AppendString(b, 8, v.Class)
	b = putFields(b, 9, v.Headers)
	b = putFields(b, 10, v.Meta)
	b = putFields(b, 11, v.Tags)
	b = appendHex(b, 12, 13, 32, v.Owner) // A canonical user ID is stored as raw bytes.
	for i := range v.Checksums {
		b = fields.AppendMessage(b, 14, v.Checksums[i].AppendTo)
	}
	if v.Data != nil {
		b = fields.AppendMessage(b, 15, v.Data.AppendTo)
	}
	b = fields.AppendUint(b, 16, uint64(v.PartCount))
	if v.Manifest != nil {
		b = fields.AppendMessage(b, 17, v.Manifest.AppendTo)
	}
	b = fields.AppendID(b, 18, v.Upload)
	b = fields.AppendFixed(b, 19, uint64(v.RetainUntil))
	b = fields.AppendUint(b, 20, uint64(v.RetainMode))
	if v.LegalHold || v.HoldOff {
		on := uint64(0)
		if v.LegalHold {
			on = 1
		}
		b = fields.AppendAnyUint(b, 21, on)
	}
	b = fields.AppendBytes(b, 22, v.Replication)
	b = fields.AppendUint(b, 23, uint64(v.Status))
	b = fields.AppendUint(b, 24, uint64(v.ChecksumAlgo))
	b = fields.AppendUint(b, 25, uint64(v.ChecksumType))
	if v.Completed != nil {
		b = fields.AppendMessage(b, 26, v.Completed.AppendTo)
	}
	for i := range v.Tail {
		b = fields.AppendMessage(b, fieldTail, v.Tail[i].appendTo)
	}
	for i := range v.Annotations {
		b = fields.AppendMessage(b, fieldAnnotation, v.Annotations[i].appendTo)
	}
	b = fields.AppendUint(b, 29, uint64(v.Annotated))
	b = fields.AppendString(b, fieldForeignID, v.ForeignID)
	if v.Since != nil {
		b = fields.AppendMessage(b, fieldSince, v.Since.appendTo)
	}
	b = fields.AppendBytes(b, fieldACL, v.ACL)
	b = fields.AppendBytes(b, fieldEncryption, v.Encryption)
	b = fields.AppendUint(b, fieldFirstModTime, uint64(v.FirstModTime))
	if v.WriteOff != nil {
		b = fields.AppendMessage(b, fieldWriteOff, v.WriteOff.appendTo)
	}
	b = fields.AppendUint(b, fieldNoncurrentSince, uint64(v.NoncurrentSince))
	b = fields.AppendUint(b, fieldNoncurrentLag, uint64(v.NoncurrentLag))
	if v.Conditions != nil {
		b = fields.AppendMessage(b, fieldConditions, v.Conditions.appendTo)
	}
	b = fields.AppendBool(b, fieldETagIsMD5, v.ETagIsMD5)
	return append(b, v.Extra...)
}

// Unmarshal decodes the output of AppendTo into v, replacing its contents.
func (v *Version) Unmarshal(b []byte) error { return v.unmarshal(b, true, whole) }

// extent selects which fields of a row are decoded.
type extent uint8

const (
	whole       extent = iota
	unannotated        // without annotations and the undo record
	listed             // without the fields that no listing needs
	briefly            // without those fields, and also without the fields that object listings do not show
)

// omits reports whether a field of a version is skipped.
func (x extent) omits(num fields.Number) bool {
	switch x {
	case unannotated:
		return num == fieldAnnotation
	case listed:
		return num == fieldTail || num == fieldAnnotation
	case briefly:
		return num >= 9 && num <= 11 || num == 15 || num == 17 || num == fieldTail || num == fieldAnnotation || num == fieldACL || num == fieldEncryption
	}
	return false
}

// omitsOfState reports whether a field of a state is skipped. Listings skip Ring, Dead, Delta,
// Shared, WithBody and Events.
func (x extent) omitsOfState(num fields.Number) bool {
	return x >= listed && (num == 8 || num >= 10 && num <= 15)
}

// unmarshal decodes the fields of v that x selects.
func (v *Version) unmarshal(b []byte, nest bool, x extent) error {
	owner := v.Owner // usually repeats within a listing
	*v = Version{}
	f := Read(b)
	for f.Next() {
		if x != whole && x.omits(f.Num) {
			continue
		}
		switch f.Num {
		case 1:
			v.Kind = VersionKind(f.Uint8())
		case 2:
			v.Seq = f.Uint64()
		case 3:
			v.ID = f.ID()
		case 4:
			v.ModTime = int64(f.Fixed())
		case 5:
			v.Size = f.Int63()
		case 6:
			v.ETag = f.String(maxString)
		case 7:
			v.ETag = f.hex(16, "")
		case 8:
			v.Class = f.String(maxString)
		case 9:
			v.Headers = f.fields(v.Headers)
		case 10:
			v.Meta = f.fields(v.Meta)
		case 11:
			v.Tags = f.fields(v.Tags)
		case 12:
			v.Owner = f.String(maxString)
		case 13:
			v.Owner = f.hex(32, owner)
		case 14:
			if f.Room(len(v.Checksums), 64) {
				var c Checksum
				f.Message(c.Unmarshal)
				v.Checksums = append(v.Checksums, c)
			}
		case 15:
			v.Data = new(Data)
			f.Message(v.Data.Unmarshal)
		case 16:
			v.PartCount = f.Uint32()
		case 17:
			v.Manifest = new(Data)
			f.Message(v.Manifest.Unmarshal)
		case 18:
			v.Upload = f.ID()
		case 19:
			v.RetainUntil = int64(f.Fixed())
		case 20:
			v.RetainMode = f.Uint8()
		case 21:
			v.LegalHold = f.Bool()
			v.HoldOff = !v.LegalHold
		case 22:
			v.Replication = f.Bytes(maxOpaque)
		case 23:
			v.Status = UploadStatus(f.Uint8())
		case 24:
			v.ChecksumAlgo = f.Uint8()
		case 25:
			v.ChecksumType = f.Uint8()
		case 26:
			if !nest { // a completed version is never an upload, and this bounds the recursion
				f.Fail("invalid metadata: a completed upload contains another completed upload")
				continue
			}
			v.Completed = new(Version)
			f.Message(func(b []byte) error { return v.Completed.unmarshal(b, false, whole) })
		case fieldTail:
			if f.Room(len(v.Tail), MaxTail) {
				var a Appended
				f.Message(a.unmarshal)
				v.Tail = append(v.Tail, a)
			}
		case fieldAnnotation:
			if f.Room(len(v.Annotations), MaxAnnotations) {
				var a Annotation
				f.Message(a.unmarshal)
				v.Annotations = append(v.Annotations, a)
			}
		case 29:
			v.Annotated = f.Int63()
		case fieldForeignID:
			v.ForeignID = f.String(maxString)
		case fieldSince:
			v.Since = new(Held)
			f.Message(v.Since.unmarshal)
		case fieldConditions:
			v.Conditions = new(WriteConditions)
			f.Message(v.Conditions.unmarshal)
		case fieldETagIsMD5:
			v.ETagIsMD5 = f.Bool()
		case fieldACL:
			v.ACL = f.Bytes(maxOpaque)
		case fieldEncryption:
			v.Encryption = f.Bytes(maxOpaque)
		case fieldFirstModTime:
			v.FirstModTime = int64(f.Uint64())
		case fieldNoncurrentSince:
			v.NoncurrentSince = f.Int63()
		case fieldNoncurrentLag:
			v.NoncurrentLag = f.Int63()
		case fieldWriteOff:
			v.WriteOff = new(WriteOff)
			f.Message(v.WriteOff.unmarshal)
		default:
			v.Extra = f.Keep(v.Extra)
		}
	}
	return f.Err()
}

func (h *Held) appendTo(b []byte) []byte {
	return fields.AppendUint(fields.AppendFixed(fields.AppendUint(b, 1, h.Seq), 2, uint64(h.ModTime)), 3, h.NextSeq)
}

func (h *Held) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			h.Seq = f.Uint64()
		case 2:
			h.ModTime = int64(f.Fixed())
		case 3:
			h.NextSeq = f.Uint64()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func putVersions(b []byte, num fields.Number, list []Version) []byte {
	for i := range list {
		b = fields.AppendMessage(b, num, list[i].AppendTo)
	}
	return b
}

func (f *Reader) versions(list []Version) []Version {
	if !f.Room(len(list), MaxVersions) {
		return list
	}
	list = append(list, Version{})
	f.Message(list[len(list)-1].Unmarshal)
	return list
}

// AppendTo appends the encoding of d.
func (d *DeadData) AppendTo(b []byte) []byte {
	b = fields.AppendMessage(b, 1, d.Data.AppendTo)
	b = fields.AppendBool(b, 2, d.Manifest)
	return fields.AppendID(b, 3, d.Upload)
}

// Unmarshal decodes the output of AppendTo into d, replacing its contents.
func (d *DeadData) Unmarshal(b []byte) error {
	*d = DeadData{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			f.Message(d.Data.Unmarshal)
		case 2:
			d.Manifest = f.Bool()
		case 3:
			d.Upload = f.ID()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (f *Reader) dead(list []DeadData) []DeadData {
	if !f.Room(len(list), MaxDead) {
		return list
	}
	list = append(list, DeadData{})
	f.Message(list[len(list)-1].Unmarshal)
	return list
}

// appendState appends the encoding of s. The argument at is the ballot under which the state is
// sent or stored. Ballots that equal it are omitted. That is the common case and saves sixteen
// bytes each.
func (s *State) appendState(b []byte, at Ballot) []byte {
	if s.ID != at {
		b = PutBallot(b, 1, s.ID)
	}
	b = PutBallot(b, 2, s.Prev)
	b = fields.AppendUint(b, 3, s.Index)
	if s.Current != nil {
		b = fields.AppendMessage(b, 4, s.Current.AppendTo)
	}
	b = fields.AppendUint(b, 5, s.Older)
	b = fields.AppendUint(b, 6, s.NextSeq)
	b = fields.AppendUint(b, 7, s.NullSeq)
	for i := range s.Ring {
		r := &s.Ring[i]
		b = fields.AppendMessage(b, 8, func(b []byte) []byte {
			b = fields.AppendFixed(b, 1, uint64(r.Op))
			if r.Ballot != s.ID {
				b = PutBallot(b, 2, r.Ballot)
			}
			return b
		})
	}
	b = PutBallot(b, 9, s.Low)
	for i := range s.Dead {
		b = fields.AppendMessage(b, 10, s.Dead[i].AppendTo)
	}
	b = putVersions(b, 11, s.Delta.Put)
	b = fields.AppendUints(b, 12, s.Delta.Drop)
	for i := range s.Shared {
		b = fields.AppendMessage(b, 13, s.Shared[i].appendTo)
	}
	b = fields.AppendBool(b, 14, s.WithBody)
	for i := range s.Events {
		e := &s.Events[i]
		b = fields.AppendMessage(b, 15, func(b []byte) []byte {
			if e.At != s.ID {
				b = PutBallot(b, 1, e.At)
			}
			return fields.AppendBytes(b, 2, e.Note)
		})
	}
	b = fields.AppendBool(b, 16, s.Backlog.Tracked)
	b = fields.AppendUint(b, 17, s.Backlog.Pending)
	b = fields.AppendBytes(b, 18, s.Backlog.Deletion)
	b = fields.AppendBool(b, 19, s.HasForeignIDs)
	b = fields.AppendBool(b, 20, s.Backlog.Deleting)
	return append(b, s.Extra...)
}

// lastStateField is the highest number of a mandatory field of State.
const lastStateField = 20

// unmarshalState decodes the fields of s that x selects. If the argument over is not nil, the
// current version is decoded into that Version instead of a new one.
func (s *State) unmarshalState(b []byte, at Ballot, x extent, over *Version) error {
	*s = State{ID: at}
	f := Read(b)
	for f.Next() {
		if x.omitsOfState(f.Num) {
			continue
		}
		switch f.Num {
		case 1:
			s.ID = f.Ballot()
		case 2:
			s.Prev = f.Ballot()
		case 3:
			s.Index = f.Uint64()
		case 4:
			if s.Current = over; over == nil {
				s.Current = new(Version)
			}
			f.Message(func(b []byte) error { return s.Current.unmarshal(b, true, x) })
		case 5:
			s.Older = f.Uint64()
		case 6:
			s.NextSeq = f.Uint64()
		case 7:
			s.NullSeq = f.Uint64()
		case 8:
			if f.Room(len(s.Ring), MaxRing) {
				r := RingEntry{Ballot: s.ID}
				f.Message(r.unmarshal)
				s.Ring = append(s.Ring, r)
			}
		case 9:
			s.Low = f.Ballot()
		case 10:
			s.Dead = f.dead(s.Dead)
		case 11:
			s.Delta.Put = f.versions(s.Delta.Put)
		case 12:
			s.Delta.Drop = fields.Uints[uint64](&f.Reader, MaxVersions)
		case 13:
			if f.Room(len(s.Shared), MaxShared) {
				var d SharedData
				f.Message(d.unmarshal)
				s.Shared = append(s.Shared, d)
			}
		case 14:
			s.WithBody = f.Bool()
		case 15:
			if f.Room(len(s.Events), MaxEvents) {
				e := Event{At: s.ID}
				f.Message(e.unmarshal)
				s.Events = append(s.Events, e)
			}
		case 16:
			s.Backlog.Tracked = f.Bool()
		case 17:
			s.Backlog.Pending = f.Uint64()
		case 18:
			s.Backlog.Deletion = f.Bytes(maxOpaque)
		case 19:
			s.HasForeignIDs = f.Bool()
		case 20:
			s.Backlog.Deleting = f.Bool()
		default:
			s.Extra = f.Keep(s.Extra)
		}
	}
	return f.Err()
}

func (d *SharedData) appendTo(b []byte) []byte {
	b = fields.AppendID(b, 1, d.ID)
	b = fields.AppendUints(b, 2, d.Seqs)
	return fields.AppendUint(b, 3, uint64(d.Parts))
}

func (d *SharedData) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			d.ID = f.ID()
		case 2:
			d.Seqs = fields.Uints[uint64](&f.Reader, MaxShared)
		case 3:
			d.Parts = f.Int63()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (e *Event) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			e.At = f.Ballot()
		case 2:
			e.Note = f.Bytes(maxOpaque)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (r *RingEntry) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			r.Op = OpID(f.Fixed())
		case 2:
			r.Ballot = f.Ballot()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

// AppendTo appends the standalone encoding of s.
func (s *State) AppendTo(b []byte) []byte { return s.appendState(b, Ballot{}) }

// Unmarshal decodes the output of AppendTo into s, replacing its contents.
func (s *State) Unmarshal(b []byte) error { return s.unmarshalState(b, Ballot{}, whole, nil) }

// AppendTo appends the encoding of r, which is used both in messages and in the metadata database.
// The database adds a checksum.
func (r *Row) AppendTo(b []byte) []byte {
	b = PutBallot(b, 1, r.Ballot)
	b = fields.AppendBool(b, 2, r.Decided)
	b = fields.AppendMessage(b, 3, func(b []byte) []byte { return r.State.appendState(b, r.Ballot) })
	if u := r.Undo; u != nil {
		b = fields.AppendMessage(b, 4, func(b []byte) []byte {
			if u.Row != nil {
				b = fields.AppendMessage(b, 1, u.Row.AppendTo)
			}
			b = putVersions(b, 2, u.Put)
			b = fields.AppendUints(b, 3, u.Added)
			b = fields.AppendBool(b, 4, u.Lossy)
			for i := range u.Lost {
				b = fields.AppendMessage(b, 5, u.Lost[i].AppendTo)
			}
			return fields.AppendBool(b, 6, u.Guarded)
		})
	}
	return b
}

// Unmarshal decodes the output of AppendTo into r, replacing its contents.
func (r *Row) Unmarshal(b []byte) error { return r.unmarshal(b, true, whole) }

// UnmarshalUnannotated is like Unmarshal, but skips annotations and the undo record.
func (r *Row) UnmarshalUnannotated(b []byte) error { return r.unmarshal(b, true, unannotated) }

func (r *Row) unmarshal(b []byte, nest bool, x extent) error { return r.unmarshalOver(b, nest, x, nil) }

func (r *Row) unmarshalOver(b []byte, nest bool, x extent, over *Version) error {
	*r = Row{}
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			r.Ballot = f.Ballot()
		case 2:
			r.Decided = f.Bool()
		case 3:
			f.Message(func(b []byte) error { return r.State.unmarshalState(b, r.Ballot, x, over) })
		case 4:
			if x != whole {
				continue
			}
			if !nest {
				f.Fail("invalid metadata: a rollback entry contains another rollback entry")
				continue
			}
			r.Undo = new(Undo)
			f.Message(r.Undo.unmarshal)
		default:
			f.Unknown()
		}
	}
	return f.Err()
}

func (u *Undo) unmarshal(b []byte) error {
	f := Read(b)
	for f.Next() {
		switch f.Num {
		case 1:
			u.Row = new(Row)
			f.Message(func(b []byte) error { return u.Row.unmarshal(b, false, whole) })
		case 2:
			u.Put = f.versions(u.Put)
		case 3:
			u.Added = fields.Uints[uint64](&f.Reader, MaxVersions)
		case 4:
			u.Lossy = f.Bool()
		case 5:
			u.Lost = f.dead(u.Lost)
		case 6:
			u.Guarded = f.Bool()
		default:
			f.Unknown()
		}
	}
	return f.Err()
}
