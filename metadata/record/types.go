package record

import (
	"fmt"
	"math"
	"time"

	"github.com/ostraka/ostraka/erasure"
)

// Ballot orders the proposals on one register, by counter and then by proposer. The counter is
// seeded with wall time in microseconds, but no decision interprets it as a time. The proposer is
// generated at random for each attempt, so that no two proposals share a ballot. The zero Ballot is
// below all others.
type Ballot struct {
	Counter  uint64
	Proposer uint64
}

// Less reports whether b orders before o.
func (b Ballot) Less(o Ballot) bool {
	return b.Counter < o.Counter || b.Counter == o.Counter && b.Proposer < o.Proposer
}

// MaxBallot returns the higher of a and b.
func MaxBallot(a, b Ballot) Ballot {
	if a.Less(b) {
		return b
	}
	return a
}

// IsZero reports whether b is the ballot of an absent row.
func (b Ballot) IsZero() bool { return b == Ballot{} }

// String returns counter.proposer in hexadecimal.
func (b Ballot) String() string { return fmt.Sprintf("%x.%x", b.Counter, b.Proposer) }

// Time returns the counter as a time. That is usually when the ballot was chosen, but ballots never
// fall, so they stay in the future after a clock was fast.
func (b Ballot) Time() time.Time { return time.UnixMicro(int64(min(b.Counter, math.MaxInt64))) }

// OpID identifies one client operation across its retries under new ballots. It is usually random.
// The ID of a multipart completion is derived from the upload ID instead, so that a repeated
// completion from any client counts as the same operation.
type OpID uint64

// UploadID identifies a multipart upload. It is zero in object addresses.
type UploadID [16]byte

// RegisterKind distinguishes the three kinds of register. All registers of one key are stored in
// that key's partition.
type RegisterKind uint8

const (
	KindObject RegisterKind = 1 // the record of a key: its versions
	KindUpload RegisterKind = 2 // the state of one multipart upload
	KindPart   RegisterKind = 3 // one part of one upload
)

// Address identifies a register.
type Address struct {
	Kind   RegisterKind
	Bucket uint64
	Key    []byte // 1..1024 bytes, any value
	Upload UploadID
	Part   uint32 // 1..10000 for KindPart
}

// VersionID is an S3 version ID: eight bytes of the version's sequence number within the key, then
// eight random bytes. The zero value is the null version.
type VersionID [16]byte

// VersionKind is the type of a Version.
type VersionKind uint8

const (
	VersionObject       VersionKind = 1
	VersionDeleteMarker VersionKind = 2
	VersionUpload       VersionKind = 3 // Current of a KindUpload register
	VersionPart         VersionKind = 4 // Current of a KindPart register
)

// UploadStatus is the state of a multipart upload. The transitions are
//
//	open → completing → completed
//	open → aborted
//	completing → aborting → aborted, or completed if the completion was applied first
//
// The manifest can no longer change once the status is UploadCompleting. While the status is
// UploadAborting, no new attempt to apply the completion starts, but an earlier attempt may have
// succeeded.
type UploadStatus uint8

const (
	UploadOpen       UploadStatus = 1
	UploadCompleting UploadStatus = 2
	UploadCompleted  UploadStatus = 3
	UploadAborted    UploadStatus = 4
	UploadAborting   UploadStatus = 5
)

func (s UploadStatus) isFinished() bool { return s == UploadCompleted || s == UploadAborted }

// Data references one immutable piece of object data and describes how it is stored. The layout
// determines its location: chunk 0 is on the key's partition, and chunk i is on partition hash(ID,
// i).
type Data struct {
	ID        erasure.DataID
	Profile   erasure.Profile
	Size      int64 // bytes stored, after transforms
	ChunkSize int64 // size of every chunk but the last; 0 means inline (shards are rows)
	// Width is the number of members that the partition had when the data was written. The shards
	// are stored on the first Width members. 0 means the number of members in the first layout. See
	// placement.Group.Places.
	Width uint8
	// Transforms is the chain of compression and encryption applied before erasure coding. A reader
	// rejects unknown transforms.
	Transforms []Transform
}

// Inline reports whether the shards are rows of the metadata database.
func (d *Data) Inline() bool { return d.ChunkSize == 0 }

// Suits reports whether d satisfies a storage class with erasure profile p without being
// re-encoded. That is the case if d has profile p. It is also the case if d is stored as full
// inline copies that tolerate at least as many failures as p.
func (d *Data) Suits(p erasure.Profile) bool {
	return d.Profile == p || d.Inline() && d.Profile.Data == 1 && d.Profile.Parity >= p.Parity
}

// Chunks returns the number of chunks, at least 1.
func (d *Data) Chunks() uint32 {
	if d.ChunkSize == 0 || d.Size == 0 {
		return 1
	}
	return uint32((d.Size + d.ChunkSize - 1) / d.ChunkSize)
}

// Transform is one step between logical and stored bytes. Package object defines the kinds.
type Transform struct {
	Kind   uint16
	Params []byte
}

// Field is one name and value. Names are lower case.
type Field struct{ Name, Value string }

// Checksum is one S3 checksum of object data. Algorithm uses the numbers of internal/checksum.
// Value is the raw checksum. Parts is the number of parts of a COMPOSITE checksum (its "-N"
// suffix), and otherwise 0.
type Checksum struct {
	Algorithm uint8
	Composite bool
	Value     []byte
	Parts     uint32
}

// Version is one version of an object, or the content of an upload's or part's register.
type Version struct {
	Kind    VersionKind
	Seq     uint64    // ascending order within the key; never reused
	ID      VersionID // zero for the null version
	ModTime int64     // Unix nanoseconds; for display
	Size    int64     // logical bytes
	ETag    string    // without quotes
	Class   string    // storage class; "" is STANDARD
	Headers []Field   // content-type, cache-control, … as the client sent them
	Meta    []Field   // x-amz-meta-*, without the prefix
	Tags    []Field   // object tags, in the client's order
	Owner   string    // canonical ID of the owning account
	// ForeignID is the ID that an imported version had in its source store. If it is set, clients
	// see it instead of ID. It is encoded as a mandatory field, because a build that ignored it
	// would show a different ID.
	ForeignID string
	// Checksums were sent by the client or computed by the server.
	Checksums []Checksum
	Data      *Data // nil for delete markers, and for versions with parts
	// PartCount is the number of parts of a completed multipart upload. Manifest references the
	// list of parts, which is stored like any other object data.
	PartCount uint32
	Manifest  *Data
	Upload    UploadID // the upload that created this version, or zero
	// Tail lists the data appended to the object, in order. It is encoded as a mandatory field,
	// which older builds reject, because a build that ignored it would collect the data as garbage.
	Tail []Appended
	// FirstModTime is the ModTime that the version had before its appends, or 0. It identifies the
	// version, whose ModTime, ETag and data IDs can all change, and whose Seq can be reused.
	FirstModTime int64
	// Annotations are sorted by name. They are encoded as a mandatory field for the same reason as
	// Tail. Annotated is their total size in bytes, and is set even if Annotations was omitted.
	Annotations []Annotation
	Annotated   int64
	// Object Lock and replication state. The register only stores these fields.
	RetainUntil int64 // Unix seconds; 0 if none
	RetainMode  uint8 // 0 none, 1 governance, 2 compliance
	LegalHold   bool
	HoldOff     bool // the legal hold was explicitly set to OFF, as opposed to never set
	Replication []byte
	// ACL is the access control list, encoded by package bucket. If empty, only the owner has
	// access.
	ACL []byte
	// Encryption describes the content's encryption, encoded by package object/sse. It is empty for
	// unencrypted content.
	Encryption []byte
	// Upload registers only.
	Status       UploadStatus
	ChecksumAlgo uint8
	ChecksumType uint8
	// the version that the completion writes; set once the status is UploadCompleting
	Completed *Version
	// Since is a snapshot of the key's register at the time when the upload started. A conditional
	// completion uses the snapshot to detect later writes. It is nil if no snapshot was recorded.
	Since *Held
	// Conditions, if not nil, must hold for the key's current version when the upload is completed.
	Conditions *WriteConditions
	// WriteOff is nil unless an operator has written off the data. Use IsWrittenOff to test it.
	WriteOff *WriteOff
	// NoncurrentSince is when the version became noncurrent at this site, in Unix seconds. It is 0
	// unless the bucket had an undo window at that time.
	NoncurrentSince int64
	// NoncurrentLag is how many seconds the Object Lock clock was at least behind NoncurrentSince.
	NoncurrentLag int64
	// ETagIsMD5 means that this store computed ETag as the MD5 of the whole content, and Checksums from
	// the same bytes. Code that changes the content or the ETag must clear it.
	ETagIsMD5 bool
	// Extra holds optional fields that this build does not know, byte for byte.
	Extra []byte
}

// Held is a snapshot that identifies the content of a key's register at one moment, so that a later
// change can be detected. Sequence numbers alone are not enough, because they restart once a
// deleted key's tombstone is dropped. The snapshot therefore also includes the modification time,
// which is compared only for equality.
type Held struct {
	Seq     uint64 // sequence number of the current version, even a delete marker; 0 if none
	ModTime int64  // modification time of the current version
	NextSeq uint64 // the register's NextSeq, at least 1
}

// HeldBy returns the Held snapshot that identifies the content of state s. A nil state represents
// an absent register.
func HeldBy(s *State) Held {
	h := Held{NextSeq: 1}
	if s != nil {
		h.NextSeq = max(h.NextSeq, s.NextSeq)
		if s.Current != nil {
			h.Seq, h.ModTime = s.Current.Seq, s.Current.ModTime
		}
	}
	return h
}

// Changed reports whether a write or deletion happened between the snapshot h and the later
// snapshot given as the argument. It misses one case: an object was written and deleted in between,
// and its tombstone has been dropped.
func (h Held) Changed(now Held) bool {
	if now.Seq == 0 {
		return h.Seq != 0 || now.NextSeq > h.NextSeq
	}
	return h.Seq != now.Seq || h.ModTime != now.ModTime
}

// IsLive reports whether v is an object's version with content.
func (v *Version) IsLive() bool { return v != nil && v.Kind == VersionObject }

// IsActive reports whether v is an object's version with content, a part, or an upload that is neither
// completed nor aborted.
func (v *Version) IsActive() bool {
	return v != nil && v.Kind != VersionDeleteMarker && !(v.Kind == VersionUpload && v.Status.isFinished())
}

// RingEntry is an entry of State.Ring, the bounded list of recently applied operations. It holds an
// operation's ID and the ballot under which the operation was first accepted.
type RingEntry struct {
	Op     OpID
	Ballot Ballot
}

// DeadData is object data that the register no longer references. An entry for single-chunk data is
// only a hint, because each drive can also tell from its own row that the data was released. An
// entry for multi-chunk data or for a manifest is kept until every drive that holds the data has
// acknowledged its deletion.
type DeadData struct {
	Data Data
	// Manifest means that Data is a manifest (a list of parts). In that case, the data of those
	// parts is released too. The Upload field identifies their multipart upload.
	Manifest bool
	Upload   UploadID // for manifests and parts
}

// State is the value of a register. Each state is computed from the previous one, so the chosen
// states form a chain. All members of the partition hold the same state at the same ballot; nothing
// in it is specific to a drive.
type State struct {
	ID   Ballot // the ballot under which this state was first proposed
	Prev Ballot // ID of the state that it was computed from; zero for the first
	// Index is the number of states before this one. It restarts when the key's tombstone is
	// dropped, so only ID shows which of two chosen states is later.
	Index   uint64
	Current *Version
	Older   uint64 // number of version rows, which hold the versions older than Current
	NextSeq uint64 // sequence for the next version
	NullSeq uint64 // Seq of the null version; 0 if none
	Ring    []RingEntry
	// Low is the ballot of the newest operation that was evicted from Ring, the list of recently
	// applied operations. Before the first eviction, it is the lower bound for ballots (the floor)
	// that the partition had when the register's first state was written.
	Low   Ballot
	Dead  []DeadData
	Delta Delta // changes to the version rows since Prev
	// Shared lists the data that is or was referenced by several versions of the object. It is
	// encoded as a mandatory field. A build that ignored the field would garbage-collect the data
	// when one of the versions is deleted.
	Shared []SharedData
	// WithBody means that the data of the current version is written together with this state. This
	// state is the first to reference the data, and every member stores a full copy of the data in
	// the same batch as the state. A drive accepts the state only together with that copy, unless
	// the state is known to be chosen.
	WithBody bool
	// Events are the object's pending notification events, oldest first. They are encoded as a
	// mandatory field, because a build that ignored it would lose the events on its next change.
	// The field is written only if the cluster version is at least 2.
	Events []Event
	// Backlog and HasForeignIDs are mandatory fields that are written only from cluster version 3.
	Backlog Backlog
	// HasForeignIDs means that a version of the register has, or once had, a ForeignID.
	HasForeignIDs bool
	Extra         []byte
}

// Backlog summarizes the changes of a register that must still be replicated to other stores. The
// marks of versions are in Version.Replication. Package object encodes them.
type Backlog struct {
	Tracked bool   // the register has, or once had, a pending mark
	Pending uint64 // at least the number of versions with a pending mark
	// Deletion holds the marks for the deletion of an unversioned object. Deleting means that one of
	// them is pending, so the tombstone must be kept.
	Deletion []byte
	Deleting bool
}

// Any reports whether a mark may be pending.
func (b *Backlog) Any() bool { return b.Pending > 0 || b.Deleting }

// Event is a pending notification of a change.
type Event struct {
	At   Ballot // the change's first ballot, which identifies and orders the event
	Note []byte // the notification, encoded by package object
}

// SharedData lists the versions of a state that reference the same data. The entry stays until the
// last of them is deleted.
type SharedData struct {
	ID    erasure.DataID // of object data or of a manifest
	Seqs  []uint64       // of the versions, ascending; at least one
	Parts int64          // for a manifest: total logical bytes of its parts
}

// Delta describes how a state's version rows differ from those of its predecessor (State.Prev).
type Delta struct {
	// Put holds the rows to write: versions that are no longer current, and older versions that
	// changed.
	Put  []Version
	Drop []uint64 // rows to remove, by Seq
}

// Row is one drive's stored copy of a register.
type Row struct {
	Ballot  Ballot
	Decided bool
	State   State
	Undo    *Undo // restores the previous state; set only while undecided
}

// Undo is stored with an undecided row, so that the drive can restore the previous state. Its
// fields are:
//
//   - Row: the previous row, or nil if there was none.
//   - Put: the previous content of the version rows that the delta changed or removed.
//   - Added: the version rows that did not exist before.
//   - Lossy: true if the drive cannot undo the change, because it accepted the state without having
//     its predecessor.
//   - Lost: if Lossy is true, the data that the drive's old rows referenced, up to a limit. Orphan
//     collection finds any data beyond that limit.
type Undo struct {
	Row   *Row
	Put   []Version
	Added []uint64
	Lossy bool
	Lost  []DeadData
	// Guarded means that some entries in the Lost field come from states that the drive skipped
	// without ever learning whether they were chosen.
	Guarded bool
}

// Bare returns row without its Undo record, which is the form in which rows are sent.
func Bare(row *Row) *Row {
	if row == nil || row.Undo == nil {
		return row
	}
	r := *row
	r.Undo = nil
	return &r
}
