package record

import "github.com/ostraka/ostraka/erasure"

// Header starts every message to a drive.
type Header struct {
	Drive       uint16 // number of the drive addressed
	Partition   uint32
	Epoch       uint64 // the partition's epoch; a drive in another epoch returns errs.Stale
	BucketEpoch uint64 // a drive with a newer bucket fence returns errs.Stale
	Deadline    int64  // the sender's Unix nanoseconds; advisory
	Trace       [16]byte
}

// Query selects the version rows that a Prepare or a Read also returns.
type Query struct {
	Seqs []uint64 // rows by sequence
	// Below selects the newest row whose Seq is less than this value. Callers use it to find the
	// version that becomes current if the current version is deleted. 0 selects no row, and ^0
	// selects the newest row.
	Below uint64
	// Page, if not zero, makes Below select up to this many rows, newest first. They may omit the
	// fields that listings do not show (see Version.Listed). A drive returns fewer rows if they are
	// large.
	Page int
}

// Persist tells a drive to make its shard of chunk 0 durable. An inline shard is included in the
// message; a shard file was streamed earlier.
type Persist struct {
	Data   Data
	Index  uint8  // shard index of this drive
	Inline []byte // inline shard row from erasure.EncodeInline; nil for files
	// Recoded lets an inline shard use part of the drive's reserve, because it replaces at least as
	// many bytes there.
	Recoded bool
}

// PrepareRequest requests a promise. If Persist is set, the drive first makes that shard durable.
type PrepareRequest struct {
	Header
	Address Address
	Ballot  Ballot
	Persist *Persist
	Query   Query
	// Room announces that the Accept will carry an inline copy of the object data. The drive sets
	// PrepareReply.Have if it has free space for the copy.
	Room bool
	// Grows means that the change frees no space, so a nearly full drive rejects it with errs.Full.
	Grows bool
	// Orphan, if not zero, makes the drive report whether its rows of this register reference that
	// data.
	Orphan erasure.DataID
}

// PrepareReply is the reply to a PrepareRequest. If Promised is false, Hint is the ballot to
// exceed.
type PrepareReply struct {
	Promised bool
	Hint     Ballot
	Row      *Row // nil if absent; Undo is never sent
	Floor    Ballot
	// Have is true if the shard in PrepareRequest.Persist is durable. If PrepareRequest.Room was
	// set, it instead means that the drive has free space for the inline copy.
	Have bool
	// the errs.Kind that explains why Have is false; 0 if there was nothing to persist
	PersistKind uint8
	Versions    []Version
	// a row on this drive, decided or not, references the data in PrepareRequest.Orphan
	Names bool
}

// AcceptRequest carries the new state. For a drive that is behind, the sender sets the Whole flag
// and puts all of the state's version rows in the Full field. If State.WithBody is set, the Body
// field holds the drive's inline copy of the object data. The drive writes that copy in the same
// batch as the state.
type AcceptRequest struct {
	Header
	Address Address
	Ballot  Ballot
	State   State
	Whole   bool
	Full    []Version
	Body    *Persist
}

// AcceptReply is the reply to an AcceptRequest. Behind means that the drive cannot apply the state.
// The drive is missing either the previous state, which State.Delta is relative to, or the inline
// copy of the new state's data.
type AcceptReply struct {
	Accepted bool
	Behind   bool
	Hint     Ballot
}

// Decision notifies a drive that the state accepted under Ballot is chosen.
//
// Missing holds the indexes of the members that did not acknowledge the row or the shard. The drive
// records them in a repair row, which it syncs before it replies.
//
// Settled means that all members have responded or timed out. The drive then removes the register's
// unsettled mark, which each Accept leaves as a reminder to check the write.
type Decision struct {
	Header
	Address Address
	Ballot  Ballot
	Settled bool
	Missing []uint8
}

// ReadRequest reads a row.
type ReadRequest struct {
	Header
	Address Address
	Query   Query
	Inline  bool // also return this drive's inline shard of the current (or first queried) version
	// InlineID, if not zero, requests the inline shard of that data instead, regardless of the row.
	InlineID erasure.DataID
	// Spare means that the request is redundant, because another drive received the same request.
	// If the inline data is stored as a full copy on every drive, this drive may omit the data from
	// its reply.
	Spare bool
	// Unannotated means that annotations may be omitted.
	Unannotated bool
}

// ReadReply is the reply to a ReadRequest. Row is nil if the register is absent.
type ReadReply struct {
	Row      *Row
	Floor    Ballot
	Versions []Version
	Inline   []byte // inline shard of the requested version; nil if the drive has none
	InlineID erasure.DataID
}

// VersionsRequest reads version rows of one register in descending order of Seq.
type VersionsRequest struct {
	Header
	Address Address
	Below   uint64 // exclusive; ^0 starts at the newest
	Limit   int
	Body    bool // also return the drive's inline copy, if the state has WithBody set
	Listed  bool // the reply may omit fields that listings do not show; see Version.Listed
	Brief   bool // with Listed, the reply may omit further fields; see Version.Brief
}

// VersionsReply holds version rows, together with the register's main (head) row that they belong
// to.
type VersionsReply struct {
	Row      *Row
	Versions []Version
	More     bool
	Body     []byte // nil if the drive has no copy
}

// InstallRequest repairs a row with a state that is known to be chosen. If the Whole flag is set,
// the Full field holds all of the state's version rows. A drive with a newer row keeps that row.
type InstallRequest struct {
	Header
	Address Address
	Row     Row // decided
	Whole   bool
	Full    []Version
}

// PinRequest makes the shard of one chunk durable. It also protects the shard from deletion, as a
// promise of the given ballot would.
type PinRequest struct {
	Header
	Data   erasure.DataID
	Chunk  uint32
	Ballot Ballot
}

// PinReply reports whether the shard is durable on the drive.
type PinReply struct {
	Have bool
	Hint Ballot
}

// ScanRequest reads the registers of one kind in one bucket in key order, across all of the drive's
// partitions.
type ScanRequest struct {
	Header      // Partition and Epoch unused
	Kind        RegisterKind
	Bucket      uint64
	Prefix      []byte
	After       []byte // exclusive lower bound of the key; nil starts at the prefix
	AfterPrefix bool   // After is a common prefix: skip every key under it
	// for KindUpload: continue with the uploads of the key in After that follow this upload ID
	AfterSub  []byte
	Delimiter []byte
	Limit     int
	// Upload restricts a KindPart scan to the parts of one upload. Prefix is then the upload's
	// object key, and After is ignored.
	Upload UploadID
	From   uint32 // KindPart: first part number
	// Fenced makes a drive return errs.Stale if it does not have the bucket's fence at BucketEpoch
	// yet. Without the fence, the drive could still accept an older write after replying.
	Fenced bool
	// OmitDeleted lets the drive leave out rows that are decided and have no active version (see
	// Version.IsActive). They may still count toward Limit, and the last row of a truncated page is
	// always sent. The field is optional: an older drive sends some or all of these rows.
	OmitDeleted bool
	// OmitDeletedWitnesses lets the drive pass over such rows when it chooses the witness of a common
	// prefix, and leave out a common prefix that has no other rows. The field is optional.
	OmitDeletedWitnesses bool
	// Brief lets the drive leave out the fields that object listings do not show; see Version.Brief.
	// The field is optional.
	Brief bool
	// MaxBytes, if not 0, ends the page once its entries occupy this much memory. A page still has at
	// least one entry. The field is optional.
	MaxBytes int64
}

// ScanEntry is one row or one common prefix. A common prefix comes with a witness: the row of the
// first key under the prefix, whether that key is live or deleted, unless the request has
// OmitDeletedWitnesses. The row omits State.Ring, State.Delta, State.Dead and the undo record.
type ScanEntry struct {
	Address Address
	// if set, the entry is a common prefix, and Row is the row of the first key under it
	Prefix []byte
	// Row is nil in a local drive's reply and in an UndecodedScanReply. Several drives return the
	// same row, so the caller decodes only one copy. The head field holds the values that are
	// needed to choose that copy.
	Row  *Row
	head scanHead
}

// ScanReply is one page. Truncated means that more entries may follow the last one.
type ScanReply struct {
	Entries   []ScanEntry
	Truncated bool
	// Over lists the epochs that had ended on this drive when the page was complete, in partition
	// order. If the reader's layout still has one of these epochs, the page may be missing later
	// writes.
	Over []EndedEpoch
}

// EndedEpoch means that a drive no longer serves Epoch of a partition, or any earlier epoch.
type EndedEpoch struct {
	Partition uint32
	Epoch     uint64
}

// FenceRequest tells a drive to store a fence for Bucket at Epoch. The drive then rejects Prepares
// and Accepts from older bucket epochs.
type FenceRequest struct {
	Header
	Bucket uint64
	Epoch  uint64
}

// DropRequest removes the row of a tombstone. All members of the partition must hold the tombstone
// as decided under Ballot. In the same batch, the drive raises the partition's lower bound for
// ballots (its floor) to Ballot. A drive with a different row keeps that row.
type DropRequest struct {
	Header
	Address Address
	Ballot  Ballot
}
