package metadata

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/budget"
	"github.com/ostraka/ostraka/placement"
)

// AcceptorConfig configures an Acceptor. KV, Shards, Epoch and Now are required.
type AcceptorConfig struct {
	KV     KV
	Shards Shards
	// Epoch returns the epoch in which this drive serves a partition, and whether it is a member.
	Epoch func(partition uint32) (epoch uint64, member bool)
	Now   func() time.Time
	// Promises bounds the promises and the pins held in memory; 0 means 131072 of each.
	Promises int
	// Ahead lets one sync cover many promises. The drive durably stores an upper bound on promised
	// ballots (the promise ceiling). When a ballot exceeds that bound, the new bound is the ballot
	// plus Ahead. Zero means 10 seconds.
	Ahead time.Duration

	stripes int // number of lock stripes; tests create many small acceptors
}

// ClientConfig configures a Client. Replicas is required; the other fields have defaults.
type ClientConfig struct {
	Replicas Replicas
	// Far reports whether a drive belongs to another process. Reads prefer local drives. If nil,
	// all drives are local.
	Far func(drive uint16) bool
	// InOtherZone, if set, reports whether a remote drive is outside the zone of this process.
	InOtherZone func(drive uint16) bool

	Now    func() time.Time // default time.Now
	Rand   func() uint64    // called by many goroutines; default math/rand/v2
	Logger *slog.Logger     // default: discards
	// HedgeAfter is how long a read waits for the first R drives before it queries one more; 0
	// means 20 ms.
	HedgeAfter time.Duration
	// CallTimeout limits one call to one drive; 0 means 10 s. PersistTimeout is the limit for
	// slower calls; 0 means 60 s. It applies to a Prepare that persists a file, and to a call that
	// handles a record with very many versions. Neither limit includes the time that a slow link
	// takes, and neither does SettleAfter (see package stall).
	CallTimeout, PersistTimeout time.Duration
	// SettleAfter is how long an operation keeps waiting for the remaining drives after it has
	// reached its quorum. It waits in the background. Drives that have not responded by then are
	// reported as missing the write. Zero means 2 s.
	SettleAfter time.Duration
	// FlushAfter is how long a decision waits to be batched with others; 0 means 4 ms.
	FlushAfter time.Duration
	// Attempts is the maximum number of ballots that one operation tries; 0 means 32.
	Attempts int
	// ScansEachDrive makes listings query each drive separately, instead of using NodeScanner. Tests
	// use it to compare the two ways.
	ScansEachDrive bool
}

// Replicas looks up drives by number. Replica returns false if the drive is known to be offline, so
// that the caller does not wait for it.
type Replicas interface {
	Replica(drive uint16) (Replica, bool)
}

// View is the result of a read or an update: the chosen state of the register.
type View struct {
	State    *State // the key does not exist if State or State.Current is nil
	Ballot   Ballot
	Versions []Version // the version rows selected by the query, as of State
	// Inline holds the inline shards of the requested version, indexed like Group.Drives. An entry
	// is nil if the drive has no shard or did not respond.
	Inline [][]byte
}

// ReadOptions selects the data that Read returns in addition to the state.
type ReadOptions struct {
	Query  Query
	Inline bool
	// number of drives to query initially, at least R; for inline data, use the data shard count
	Ask         int
	BucketEpoch uint64
	// Unannotated allows versions to be returned without annotations. No write may be derived from
	// such a view.
	Unannotated bool
	// Turn is the caller's place in a batch, if it has one. The read leaves the batch before it waits
	// for the key's lock, which another batch may hold.
	Turn *Turn
}

// Overrule selects whether the base state is chosen again before the caller gets an error from
// Operation.Apply. An earlier write that failed can then no longer take effect.
type Overrule uint8

const (
	// OverruleNever writes only if the error would otherwise depend on a state that is not chosen.
	OverruleNever Overrule = iota
	// OverruleUnlessFull omits the write, which can create a row, if a drive of the quorum is full.
	OverruleUnlessFull
	// OverruleAlways may use the drives' reserve, like a deletion.
	OverruleAlways
)

// Operation is one change of one register.
type Operation struct {
	// ID identifies the operation and is required. It is either random, or derived from the request
	// so that a retry has the same ID.
	ID OpID
	// SingleUse promises that no caller, in any process, uses ID again once an Update with it has
	// succeeded. The ID can then leave State.Ring early, which makes room for other writers.
	SingleUse   bool
	Query       Query
	BucketEpoch uint64
	// indexed like Group.Drives; a nil entry or an empty slice persists nothing
	Persist []*Persist
	// Need is the shard quorum: the number of Persist entries that must be stored. If Persist has
	// an entry for every member, at least W are required regardless of Need.
	Need int
	// FullLimit, if positive, makes the operation fail with errs.Full if at least that many members
	// have no space for their Persist entry, even if the others reach Need. See fulldrives.go.
	FullLimit int
	// WithBody means that Persist holds full copies of a small object. Apply must make that object
	// the data of Change.Current. Each copy is sent with the Accept and becomes durable in the same
	// database batch as the state. See body.go.
	WithBody bool
	// Grows means that the operation uses more space and frees none, as with a delete marker.
	// Nearly full drives reject such operations, so that operations that free space can still run.
	Grows bool
	// Overrule is used if Apply returns an error. If it is set, Persist must be empty.
	Overrule Overrule
	// Pin, if set, protects the shards of every chunk after the first from deletion (see
	// Acceptor.Pin). It is called once for each ballot b, between the Prepare and Accept phases. It
	// may return nil only after it has pinned a shard quorum of each such chunk under b.
	Pin func(ctx context.Context, b Ballot) error
	// Lacking, if set, is called once the state is chosen. It concerns the shards that the
	// consensus round does not persist itself, and reports whether any of them may be missing. If
	// so, every member is reported as missing the write, which creates durable repair rows. Lacking
	// may be called from another goroutine.
	Lacking func() bool
	// Unwritten lists the members whose shard could not be written, as indexes into Group.Drives.
	// These members have no Persist entry. They are reported as missing the write even if they
	// accept the row.
	Unwritten []int
	// Sent is the result of SentBallot for an earlier attempt at this operation, in an epoch that
	// has since ended. It is zero if no Accept was sent.
	Sent Ballot
	// Round, if set, is called before each call of Apply with the ballot that will be the ID of the
	// resulting state.
	Round func(b Ballot)
	// Apply computes the change. Its arguments are the register's present state (base) and the
	// version rows that Query selects. The state is nil if the register does not exist. Apply must
	// be pure, must not modify its arguments, and may run several times.
	//
	// An error from Apply aborts the operation. The caller gets that error unchanged, once the base
	// state is known to be chosen.
	Apply func(base *State, named []Version) (*Change, error)
}

// Change is the new content of a register. The proposer fills in the remaining fields of the state,
// such as State.Ring and State.Index.
type Change struct {
	Current          *Version // nil for a tombstone
	Older            uint64
	NextSeq, NullSeq uint64
	Put              []Version  // version rows to write
	Drop             []uint64   // version rows to remove
	Dead             []DeadData // data that the change releases
	// released data whose deletion has been acknowledged by every drive that stored it
	ClearDead []erasure.DataID
	// Share lists data that becomes shared between versions. One version in the base state already
	// references the data, and this change makes another version reference it too. The entry holds
	// the Seq of the version in the base state.
	//
	// New data can also be shared among the versions in Put and Current. Its entry has no Seq.
	// After this change, the register keeps track of which versions reference the data.
	Share []SharedData
	// The Tell field, if not nil, is recorded as a pending notification event for this change. The
	// Told field lists events of the base state that have been delivered and are to be removed.
	Tell []byte
	Told []Ballot
	// Notes replaces the Event.Note of events in the base state that remain pending. The map key is
	// Event.At.
	Notes map[Ballot][]byte
	// Backlog, if not nil, replaces the base's summary of pending replication marks.
	Backlog *Backlog
}

// ScanOptions describes a listing request.
type ScanOptions struct {
	Kind        RegisterKind
	Bucket      uint64
	BucketEpoch uint64
	Prefix      []byte
	Delimiter   []byte
	After       []byte // exclusive; nil starts at the beginning
	AfterPrefix bool   // After is a common prefix: skip all keys under it
	// for KindUpload: continue with the uploads of the key in After that follow this upload ID
	AfterSub []byte
	// AfterSeq makes ScanVersions resume within the versions of the key in the After field. The
	// scan continues with the versions whose sequence numbers are below AfterSeq. That key is
	// skipped if AfterSeq is zero or if the key does not start with Prefix.
	AfterSeq uint64
	Limit    int
	// for KindPart: the upload whose parts are listed; Prefix holds its object key
	Upload UploadID
	From   uint32 // KindPart: first part number
	// Fenced restricts the listing to drives that have the bucket's fence at BucketEpoch, and so
	// reject older writes. Such a listing misses no write. It uses R ≥ n−W+1 drives, so a state
	// that is chosen despite the fence must have been accepted earlier by at least one of them.
	Fenced bool
	// Brief allows versions to be returned without the fields that Version.Brief removes.
	Brief bool
	// Memory, if set, lends the memory for the drives' pages. If it has too little, the scan reads
	// more and smaller pages, with the same result. The scan never waits for memory.
	Memory *budget.Meter
	// SkipDeleted makes a Scan of objects cheaper when most keys are deleted. A nonempty page may
	// then have fewer than Limit items. It may also be reported as truncated although only deleted
	// keys follow. In a Scan of uploads, finished uploads count as deleted, and are not returned.
	SkipDeleted bool
	// MayEndShort, if set, decides whether a scan with SkipDeleted may return a page that is not
	// full. It is called on Scan's goroutine, and only if the page has an item.
	MayEndShort func() bool
	// WithMarkers makes Scan also return the objects whose current version is a delete marker.
	WithMarkers bool
	// Each, if set, receives the items of Scan one by one, and the returned page has no items. Scan
	// reuses the item and its State and Version structs after the callback returns. It does not
	// reuse the memory that their fields point to. The callback runs on Scan's goroutine, and may
	// be called even if Scan fails later.
	Each func(*ScanItem)
}

// ScanItem is one register with its chosen state, or one common prefix. In the result of
// ScanVersions, an item is one version. Latest is then true for State.Current and false for an
// older version.
type ScanItem struct {
	Address Address
	// Prefix is set if the item is a common prefix. The other fields then describe the first key
	// under the prefix that the scan would list.
	Prefix  []byte
	State   *State // the fields Ring, Delta and Dead are omitted
	Version *Version
	Latest  bool
}

// ScanPage is one page of a listing. If Truncated is set, the next page continues after the last
// item.
type ScanPage struct {
	Items     []ScanItem
	Truncated bool
	// The position at which the next page continues. Valid only if Truncated is set.
	After       []byte
	AfterPrefix bool
	AfterSub    []byte
	AfterSeq    uint64
}

// Group is an alias for placement.Group, which appears in this package's signatures.
type Group = placement.Group

// RepairRow is a repair request for one register. Positions lists the members that may be missing
// the row or a shard, as indexes into the partition's drives.
type RepairRow struct {
	Address   Address
	Partition uint32
	Positions []uint8
	// Asked is a token that changes with every repair request, even if the request adds no member
	// to Positions. ClearRepair has an effect only if Asked still has the value that was read
	// before the repair. A request made during the repair is therefore preserved. Such a request
	// may report new damage to something that the repair has already checked.
	//
	// If Asked is zero, AddRepair generates a value. Rows written by older builds have zero. See
	// also OnlyMissedWrites and VerifiedToken.
	Asked uint64
	// State is the ID of the state that the repair verified. Only ClearRepair uses it. If State is
	// not zero and the drive's row holds a different state, ClearRepair does nothing, because that
	// state may need its own repair.
	State Ballot
}

// NewRepairToken generates a random nonzero value for RepairRow.Asked.
func NewRepairToken() uint64 { return rand.Uint64() | 1 }

// UnsettledRow identifies a register that has an unsettled write on this drive. A write is
// unsettled until the drive learns whether any member is missing it. The unsettled write is either
// the register's current row, or an earlier row whose data the current row still references.
type UnsettledRow struct {
	Address   Address
	Partition uint32
	Ballot    Ballot // zero if only earlier rows are unsettled
	Since     int64  // time of the oldest unsettled Accept, in local Unix nanoseconds
	// State is the ID of the state whose data was fully verified; only ClearUnsettled uses it.
	State Ballot
}

// GarbageRow records data that a decided row no longer references. Readers get a grace period,
// which starts at the time in the At field. After that period, the data's shards may be removed by
// calling MayDelete with the Guard ballot.
type GarbageRow struct {
	At        int64 // local Unix nanoseconds
	Address   Address
	Partition uint32
	Dead      DeadData
	Guard     Ballot
}
