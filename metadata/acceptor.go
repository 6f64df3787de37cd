package metadata

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata/reconfig"
	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

const (
	stripes         = 2048
	maxPage         = 10000   // entries of one scan or versions page
	maxPageBytes    = 4 << 20 // stored bytes read for one page
	maxLost         = 1024    // maximum number of released data entries in one undo record
	defaultPromises = 131072  // default for AcceptorConfig.Promises
)

// Acceptor is one drive's side of the register protocol and the only writer of the drive's register
// rows. It implements Replica and Dropper on top of a KV and is safe for concurrent use.
//
// Promises are held in memory. They survive a restart because the drive durably stores a promise
// ceiling that is at least as high as every promised ballot. After a restart, every ballot up to
// the ceiling counts as promised.
type Acceptor struct {
	kv     KV
	shards Shards
	epoch  func(uint32) (uint64, bool)
	now    func() time.Time
	ahead  uint64 // microseconds
	mut    mutations

	ceiling atomic.Uint64 // durable upper bound on the counters of all promised ballots
	raising sync.Mutex    // held while the ceiling field is increased
	used    atomic.Bool   // something was written since the last RaiseCeiling

	// fence is a lock that orders operations against bucket fences and wedges. A bucket fence
	// rejects writes that predate a bucket deletion. A wedge stops the drive from serving an epoch
	// of a partition.
	//
	// If a fence or a wedge could reject an operation, the operation holds this lock for reading
	// until it has been applied. Acquire this lock before any stripe lock.
	fence  sync.RWMutex
	fences map[uint64]uint64                   // bucket → epoch
	epochs atomic.Pointer[map[uint32]epochRow] // by partition; replaced as a whole, under fence
	// the epochs that have ended on this drive; derived from the epochs field, for ScanReply
	over atomic.Pointer[[]EndedEpoch]

	floorMu sync.RWMutex
	floors  map[uint32]Ballot // highest dropped tombstone by partition; guarded by floorMu

	keys []stripe
	pins []stripe

	// indexed by slice of the key hash space; each digest is guarded by the lock of its stripe
	digests []sliceDigest
	usage   usageTracker // usage counts of the registers
	heard   recentEvents
	marked  recentMarks
}

// stripe is one lock of a striped lock, together with the state that it guards. All registers (or
// pins) that hash to the stripe share it. An Accept holds the lock while it syncs its batch, so
// readers never see a row that is not durable.
type stripe struct {
	mu       sync.RWMutex
	promises promises // guarded by mu
	high     Ballot   // highest known promised or accepted ballot; guarded by mu
	removed  uint64   // number of shard deletions; guarded by mu

	// The next three fields cache the row that was last seen under the write lock. The cache helps
	// because the Prepare, Accept and Decide of one write arrive in quick succession. A cached row
	// is immutable. If the known field is true and the row field is nil, the row does not exist.
	// Guarded by mu.
	known bool
	head  string
	row   *Row
	plain bool // the result of isPlain for the cached row; guarded by mu
}

// keep stores the given row in the stripe's cache. The argument head is the row's database key.
func (st *stripe) keep(head []byte, row *Row) {
	if !st.known || st.head != string(head) {
		st.known, st.head, st.plain = true, string(head), false
	}
	st.row = row
}
func (st *stripe) forget() { st.known, st.row, st.plain = false, nil, false }

// isPlain reports whether the register's unsettled mark is known to cover only the current row. An
// unsettled mark is a database row that each Accept writes. It stays until the drive learns whether
// any member is missing the write. A mark can also inherit entries from earlier Accepts, and then
// isPlain returns false. The argument head is the database key of the register's head row.
func (st *stripe) isPlain(head []byte) bool { return st.known && st.plain && st.head == string(head) }

// mutations deliberately break the protocol, for tests that verify that the simulation's checker
// detects the breakage. All are false in production.
type mutations struct {
	reconfig.Broken
	forgetPromises bool // a restart forgets the promises
	noGuard        bool // shards are deleted even if a promise protects them
	// dropping a tombstone does not raise the floor, the lower bound for new ballots
	keepFloor     bool
	noFenceAccept bool // a bucket fence rejects only Prepares
	hastyRefusal  bool // a late Accept is reported as never applied
	noFencedScan  bool // a fenced listing also uses drives without the fence
	noHave        bool // the proposer does not check that the shards exist
	// a preempted operation is proposed again without checking whether it was already applied
	noRing        bool
	noResolve     bool // a read returns an unchosen row
	noFinish      bool // a precondition fails on an unchosen row
	dropAtW       bool // a tombstone is dropped when W drives hold it
	orphanNoRound bool // orphans are deleted without a register round
	// the first state of a register does not copy the partition's ballot floor into State.Low
	noFloorLow     bool
	lastWriteWins  bool // an Accept overwrites any older row and ignores promises
	blindDelta     bool // a delta is applied even to a state that it was not computed from
	noAborting     bool // an abort cancels a completion before the upload is marked aborting
	noFloorTravels bool // a new epoch begins without a lower bound for ballots
	noReballot     bool // undecided rows keep their ballot in a new epoch
	// released data becomes garbage even if its writer has proposed the data again
	keepNamed bool
	// a listing uses drives that have moved past the epochs in the listing's layout
	staleList bool
	// the coordinator of a membership change ignores epochs published before its term
	staleMover bool
	pastEnd    bool // a listing continues past the end of a drive's truncated page
	noVoid     bool // undecided rows of a returning member keep their ballot
	newPlaces  bool // shard positions are derived from the partition's current width
	noEvents   bool // a change discards the pending events of earlier changes
	noShared   bool // deleting a version releases data that another version references
	bareState  bool // a drive accepts a state without its inline copy
	lostBody   bool // one drive does not write the inline copy with the state
	// a new state references the inline copy of an earlier state that is not yet chosen
	unsureBase bool
	awayGone   bool // during a membership change, an offline member counts as retired
}

// NewAcceptor returns an Acceptor for the database c.KV. It loads the durable bounds on ballots
// (the promise ceiling and the partition floors), the bucket fences, the epochs, the digests and
// the usage counts. It returns errors of the KV, errs.Corrupt or errs.Unsupported.
func NewAcceptor(c AcceptorConfig) (*Acceptor, error) { return newAcceptor(c, mutations{}) }

func newAcceptor(c AcceptorConfig, mut mutations) (*Acceptor, error) {
	const op = "metadata.NewAcceptor"
	a := &Acceptor{kv: c.KV, shards: c.Shards, epoch: c.Epoch, now: c.Now, mut: mut,
		ahead: uint64(c.Ahead.Microseconds()), fences: map[uint64]uint64{}, floors: map[uint32]Ballot{}}
	if a.ahead == 0 {
		a.ahead = 10e6
	}
	limit := c.Promises
	if limit == 0 {
		limit = defaultPromises
	}
	ceiling, err := StoredCeiling(a.kv)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	a.ceiling.Store(ceiling)
	var mark Ballot
	if ceiling > 0 {
		mark = Ballot{Counter: ceiling, Proposer: ^uint64(0)}
	}
	if mut.forgetPromises {
		mark = Ballot{}
	}
	n := c.stripes
	if n == 0 {
		n = stripes
	}
	a.keys, a.pins = make([]stripe, n), make([]stripe, n)
	a.digests = make([]sliceDigest, placement.Slices)
	for i := range n {
		a.keys[i].promises, a.keys[i].high = newPromises(limit/n, mark), mark
		a.pins[i].promises = newPromises(limit/n, mark)
	}
	err = a.each([]byte{nsFence}, func(key, b []byte) error {
		epoch, n := binary.Uvarint(b)
		if len(key) != 9 || n <= 0 {
			return errs.E(op, errs.Corrupt, "the metadata database has a damaged record of a bucket deletion")
		}
		a.fences[binary.BigEndian.Uint64(key[1:])] = epoch
		return nil
	})
	if err == nil {
		err = a.each([]byte{nsFloor}, func(key, b []byte) error {
			v, ok := record.CutBallot(b)
			if len(key) != 5 || !ok {
				return errs.E(op, errs.Corrupt, "the metadata database has a damaged write sequence number for a partition")
			}
			a.floors[binary.BigEndian.Uint32(key[1:])] = v
			return nil
		})
	}
	if err == nil {
		err = a.loadEpochs()
	}
	if err == nil {
		err = a.loadDigests()
	}
	if err == nil {
		err = a.loadCountIndex()
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return a, nil
}

// each calls f with the key and the payload of every row whose key has the prefix. The key and the
// payload are valid only during the call to f.
func (a *Acceptor) each(prefix []byte, f func(key, payload []byte) error) (err error) {
	it, err := a.kv.NewIter(prefix, successor(prefix))
	if err != nil {
		return err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		b, err := openValue(it.Key(), it.Value())
		if err == nil {
			err = f(it.Key(), b)
		}
		if err != nil {
			return err
		}
	}
	return it.Err()
}

func (a *Acceptor) stripeOf(addr *Address) *stripe { return &a.keys[a.stripeNum(addr)] }

func (a *Acceptor) stripeNum(addr *Address) int {
	return a.sliceStripe(placement.Slice(addr.Bucket, addr.Key))
}

// sliceStripe returns the index of the lock stripe for a slice of the key hash space. A partition's
// slices are consecutive, so even a few partitions spread over all stripes.
func (a *Acceptor) sliceStripe(slice uint16) int { return int(slice) % len(a.keys) }

func (a *Acceptor) pinStripe(name string) *stripe {
	return &a.pins[crc32.Checksum([]byte(name), castagnoli)%uint32(len(a.pins))]
}

func pinName(id erasure.DataID, chunk uint32) string {
	return string(binary.BigEndian.AppendUint32(id[:], chunk))
}

// member returns errs.Stale unless this drive serves the partition in the epoch that the message
// specifies. A drive serves only the epoch given by the layout. That epoch must also have been
// installed on the drive, and no membership change may have stopped (wedged) it.
func (a *Acceptor) member(op string, h *Header) error {
	if epoch, ok := a.epoch(h.Partition); !ok || epoch != h.Epoch || !a.epochRow(h.Partition).serves(epoch) {
		return errs.E(op, errs.Stale, "the drive rejected the request: the drive and the sender have different versions of the layout")
	}
	return nil
}

// fenced returns errs.Stale if the message was created before a deletion of the bucket started. It
// detects this by comparing the message's bucket epoch with the bucket's fence, which is the lowest
// bucket epoch that the drive accepts. The caller holds a.fence.
func (a *Acceptor) fenced(op string, h *Header, bucket uint64) error {
	if h.BucketEpoch < a.fences[bucket] {
		return errs.E(op, errs.Stale, "the bucket is being deleted, or its deletion was just canceled")
	}
	return nil
}

// dropped returns the ballot of the highest tombstone that this drive dropped in a partition.
func (a *Acceptor) dropped(partition uint32) Ballot {
	a.floorMu.RLock()
	defer a.floorMu.RUnlock()
	return a.floors[partition]
}

// floor returns the lower bound for ballots in a partition. Every new ballot must exceed it.
// Dropped tombstones and membership changes both raise this bound.
func (a *Acceptor) floor(partition uint32) Ballot {
	return record.MaxBallot(a.dropped(partition), a.epochRow(partition).floor)
}

// Ceiling returns the durable promise ceiling. After a restart, every ballot up to this counter
// counts as promised. The ceiling never decreases.
func (a *Acceptor) Ceiling() uint64 { return a.ceiling.Load() }

// RaiseCeiling durably increments the promise ceiling, the upper bound on promised ballots. An
// older copy of the drive can then be recognized by its lower ceiling. If nothing was written since
// the last call, RaiseCeiling does nothing unless the argument idle is true.
func (a *Acceptor) RaiseCeiling(idle bool) error {
	if !a.used.Swap(false) && !idle {
		return nil
	}
	a.raising.Lock()
	defer a.raising.Unlock()
	return a.writeCeiling(a.ceiling.Load() + 1)
}

// Use records that the drive was written to, so that the next RaiseCeiling takes effect.
func (a *Acceptor) Use() {
	if !a.used.Load() { // a load is cheaper than a store on every call
		a.used.Store(true)
	}
}

// ensureCeiling makes sure that a promise with ballot counter c survives a restart. If necessary,
// it raises the durable upper bound on promised counters (the ceiling).
func (a *Acceptor) ensureCeiling(c uint64) error {
	if c <= a.ceiling.Load() {
		return nil
	}
	a.raising.Lock()
	defer a.raising.Unlock()
	if c <= a.ceiling.Load() {
		return nil
	}
	return a.writeCeiling(c + a.ahead)
}

// writeCeiling durably sets the upper bound on promised ballot counters to h. The caller holds
// a.raising.
func (a *Acceptor) writeCeiling(h uint64) error {
	key := ceilingKey()
	var b Batch
	b.Set(key, withSum(key, binary.AppendUvarint([]byte{rowFormat}, h)))
	if err := a.kv.Apply(&b, true); err != nil {
		return err
	}
	a.ceiling.Store(h)
	return nil
}

// rowOf returns a register's head row, from the stripe's cache if possible. The argument head is
// the row's database key.
func (a *Acceptor) rowOf(st *stripe, head []byte) (*Row, error) {
	if st.known && st.head == string(head) {
		return st.row, nil
	}
	return a.row(head)
}

// write applies the batch b, which changes a register's head row. The arguments row and next are
// the old and the new row, and the argument held is the resulting change in usage. The updates to
// the digest, the event index and the usage counts are added to the same batch. The caller holds
// a.fence and st's lock.
func (a *Acceptor) write(st *stripe, addr *Address, head []byte, row, next *Row, held Usage, b *Batch, sync bool) error {
	defer a.Use()
	slice := placement.Slice(addr.Bucket, addr.Key)
	delta, done, err := a.digest(b, slice, head, row, next)
	if err != nil {
		return err
	}
	var told Usage
	counting := a.isCounting() && delta != Digest{}
	if counting {
		told, err = a.count(b, slice, addr, head, delta, held)
	}
	indexEvents(b, addr, row, next)
	indexBacklog(b, addr, row, next)
	if err == nil {
		err = a.kv.Apply(b, sync)
	}
	done(err)
	if counting {
		a.counted(slice, addr.Bucket, told, err)
	}
	if err != nil {
		st.forget()
		return err
	}
	st.keep(head, next)
	return nil
}

func (a *Acceptor) row(head []byte) (*Row, error) {
	value, err := a.kv.Get(head)
	if err != nil || value == nil {
		return nil, err
	}
	return decodeRow(head, value)
}

// Prepare handles the first phase of a consensus round. It makes the shard specified in m durable,
// if there is one, and then promises m's ballot unless the drive has seen an equal or higher
// ballot.
func (a *Acceptor) Prepare(ctx context.Context, m *PrepareRequest) (*PrepareReply, error) {
	const op = "metadata.Prepare"
	if err := m.Address.Check(); err != nil {
		return nil, err
	}
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: a metadata request has an invalid sequence number")
	}
	head := headKey(&m.Address)
	st := a.stripeOf(&m.Address)
	reply := new(PrepareReply)
	// Persisting can be slow, so it runs outside the locks. To detect whether the shard is deleted
	// before the promise is made, remember the stripe's deletion counter and compare it later.
	var removed uint64
	if m.Persist != nil {
		if err := a.admit(op, &m.Header, m.Address.Bucket); err != nil {
			return nil, err
		}
		st.mu.RLock()
		removed = st.removed
		st.mu.RUnlock()
		if err := a.shards.Persist(ctx, m.Address, m.Persist); err != nil {
			reply.PersistKind = uint8(errs.KindOf(err))
			if reply.PersistKind == 0 {
				reply.PersistKind = uint8(errs.Drive)
			}
		} else {
			reply.Have = true
		}
	}
	if m.Room {
		if err := a.shards.Room(); err != nil {
			reply.PersistKind = uint8(errs.KindOf(err))
		} else {
			reply.Have = true
		}
	}
	// Check membership before raising the promise ceiling (the durable upper bound on promised
	// ballots). The rollback check recognizes a drive that was restored from an older copy by its
	// lower ceiling. The ceiling must therefore not change before the drive starts serving, for
	// example while that check runs.
	if err := a.member(op, &m.Header); err != nil {
		return nil, err
	}
	if m.Grows {
		if err := a.shards.RowRoom(); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	if err := a.ensureCeiling(m.Ballot.Counter); err != nil {
		return nil, errs.Wrap(op, err)
	}
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := a.member(op, &m.Header); err != nil {
		return nil, err
	}
	if err := a.fenced(op, &m.Header, m.Address.Bucket); err != nil {
		return nil, err
	}
	row, err := a.rowOf(st, head)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.keep(head, row)
	l := local{row: row, promise: st.promises.of(string(head)), floor: a.dropped(m.Partition), begun: a.epochRow(m.Partition).floor}
	if bar := l.bar(); !bar.Less(m.Ballot) {
		reply.Hint = bar
		return reply, nil
	}
	if reply.Have && m.Persist != nil && st.removed != removed {
		if reply.Have, err = a.shards.Have(ctx, m.Persist.Data.ID, 0); err != nil {
			return nil, errs.Wrap(op, err)
		}
		if !reply.Have {
			reply.PersistKind = uint8(errs.NotFound)
		}
	}
	if reply.Versions, err = a.query(&m.Address, row, &m.Query); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if m.Orphan != (erasure.DataID{}) {
		if reply.Names, err = a.names(&m.Address, row, m.Orphan); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	st.promises.raise(string(head), m.Ballot)
	st.high = record.MaxBallot(st.high, m.Ballot)
	reply.Promised, reply.Row, reply.Floor = true, record.Bare(row), record.MaxBallot(l.floor, l.begun)
	return reply, nil
}

// admit runs the membership and fence checks of Prepare early, before data is persisted.
func (a *Acceptor) admit(op string, h *Header, bucket uint64) error {
	if err := a.member(op, h); err != nil {
		return err
	}
	a.fence.RLock()
	defer a.fence.RUnlock()
	return a.fenced(op, h, bucket)
}

// Accept handles the second phase of a consensus round. In one synced batch, it writes the head
// row, the version rows and an unsettled mark. The mark records that other members may still be
// missing this write.
func (a *Acceptor) Accept(_ context.Context, m *AcceptRequest) (*AcceptReply, error) {
	if err := checkAccept(m); err != nil {
		return nil, err
	}
	st := a.stripeOf(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	return a.accept(st, m, true)
}

func checkAccept(m *AcceptRequest) error {
	if err := m.Address.Check(); err != nil {
		return err
	}
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter || m.State.ID.IsZero() || m.Ballot.Less(m.State.ID) {
		return errs.E("metadata.Accept", errs.Invalid, "internal error: a metadata write has an invalid sequence number")
	}
	return nil
}

// accept applies an Accept request that has already been validated. The caller holds a.fence and
// st's lock. If sync is false, the caller must sync the database before it releases these locks or
// sends the reply.
func (a *Acceptor) accept(st *stripe, m *AcceptRequest, sync bool) (*AcceptReply, error) {
	const op = "metadata.Accept"
	head := headKey(&m.Address)
	row, err := a.rowOf(st, head)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := a.member(op, &m.Header); err != nil {
		published, _ := a.epoch(m.Partition)
		return nil, a.refusal(op, m, row, a.epochRow(m.Partition).wedged >= m.Epoch || published > m.Epoch, err)
	}
	if !a.mut.noFenceAccept {
		if err := a.fenced(op, &m.Header, m.Address.Bucket); err != nil {
			return nil, a.refusal(op, m, row, true, err)
		}
	}
	l := local{row: row, promise: st.promises.of(string(head)), floor: a.dropped(m.Partition), begun: a.epochRow(m.Partition).floor}
	if a.mut.lastWriteWins {
		l.promise = Ballot{}
	}
	v, h := judgeAccept(&l, m.Ballot, &m.State, m.Whole)
	if a.mut.blindDelta && v == verdictBehind {
		v, h = verdictApply, howDelta
	}
	switch v {
	case verdictRefuse:
		return &AcceptReply{Hint: l.bar()}, nil
	case verdictAgain:
		return &AcceptReply{Accepted: true}, nil
	case verdictBehind:
		return &AcceptReply{Behind: true}, nil
	}
	if a.needsBody(h, &m.State, m.Body, m.Whole) {
		return &AcceptReply{Behind: true}, nil
	}
	b := Batch{Ops: make([]Op, 0, 5)} // inline data, head row, unsettled mark, digest, usage
	next, held, err := a.replace(&b, &m.Address, row, m.Ballot, &m.State, h, m.Full)
	if err == nil {
		err = a.putBody(&b, &m.Address, h, &m.State, m.Body)
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	b.Set(head, encodeRow(head, next))
	mark := unsettledMark{ballot: m.Ballot, partition: m.Partition, since: a.now().UnixNano()}
	if keepsData(m.Address.Kind, row, &next.State) {
		// The new state still references data of the old row. That data may have missing shards
		// that have not been reported yet. The old row's unsettled mark is the reminder to check
		// those shards, so copy its entries into the new mark.
		if mark.inherited, err = a.inherit(&m.Address); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	mark.put(&b, &m.Address)
	if err := a.write(st, &m.Address, head, row, next, held, &b, sync); err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.plain = len(mark.inherited) == 0
	st.high = record.MaxBallot(st.high, m.Ballot)
	st.promises.forget(string(head), m.Ballot)
	return &AcceptReply{Accepted: true}, nil
}

// refusal returns the error for an Accept that arrived too late. The argument lasting is true if
// the reason for the rejection is permanent.
//
// The error is errs.Stale only if the drive has not applied the Accept and never will. A writer
// that gets errs.Stale from all members can therefore report that nothing changed.
//
// Otherwise the error is errs.Unknown. The drive may have applied a duplicate of the message
// earlier. If the rejection is not permanent, the drive may also apply a duplicate later.
func (a *Acceptor) refusal(op string, m *AcceptRequest, row *Row, lasting bool, stale error) error {
	never := lasting && a.dropped(m.Partition).Less(m.Ballot) && (row == nil || !isVoid(row.Ballot) && row.Ballot.Less(m.Ballot))
	if never || a.mut.hastyRefusal {
		return stale
	}
	return errs.As(op, errs.Unknown, stale)
}

// replace adds to b the version row changes that make s the register's state. It returns the new
// head row and the change in usage.
func (a *Acceptor) replace(b *Batch, addr *Address, row *Row, ballot Ballot, s *State, h how, full []Version) (*Row, Usage, error) {
	next := &Row{Ballot: ballot, State: *s}
	v := versionEdit{a: a, addr: addr, b: b}
	switch h {
	case howBallot:
		next.Decided, next.State, next.Undo = row.Decided, row.State, row.Undo
	case howDelta:
		u := &Undo{}
		if row != nil {
			u.Row = record.Bare(row)
			if !row.Decided {
				// The old row is being replaced before it was marked as chosen, so the data that it
				// released was never recorded as garbage. Carry that data over into the new undo
				// record.
				u.Lost, _ = garbageOf(addr.Kind, row)
				u.Guarded = row.Undo == nil || row.Undo.Lossy || row.Undo.Guarded
			}
		}
		next.Undo = u
		if err := v.apply(&s.Delta, u); err != nil {
			return nil, nil, err
		}
	case howRedo:
		v.revert(row.Undo)
		next.Undo = &Undo{Row: row.Undo.Row, Lost: row.Undo.Lost, Guarded: row.Undo.Guarded}
		if err := v.apply(&s.Delta, next.Undo); err != nil {
			return nil, nil, err
		}
	case howRevert:
		v.revert(row.Undo)
		next.State, next.Decided = row.Undo.Row.State, row.Undo.Row.Decided
		if !next.Decided {
			next.Undo = &Undo{Lossy: true, Lost: row.Undo.Lost}
		}
	case howReplace, howWhole:
		u := &Undo{Lossy: true}
		next.Undo = u
		if row == nil {
			break
		}
		var was []Version
		if row.State.Older > 0 {
			var err error
			if was, _, err = a.versions(addr, ^uint64(0), maxLost); err != nil {
				return nil, nil, err
			}
			lower, upper := versionSpan(addr, ^uint64(0))
			b.DeleteRange(lower, upper)
		}
		if row.Undo != nil {
			u.Lost = append(u.Lost, row.Undo.Lost...)
			if row.Undo.Row != nil {
				u.Lost = append(u.Lost, releasedData(addr.Kind, &row.Undo.Row.State, s, row.Undo.Put, full)...)
			}
		}
		u.Lost = append(u.Lost, releasedData(addr.Kind, &row.State, s, was, full)...)
	}
	if h == howWhole {
		for i := range full {
			v.set(&full[i])
		}
	}
	if next.Undo != nil && len(next.Undo.Lost) > 0 && h != howBallot {
		u := *next.Undo
		if !a.mut.keepNamed {
			u.Lost = unreferenced(addr.Kind, u.Lost, &next.State, full)
		}
		u.Lost = u.Lost[:min(len(u.Lost), maxLost)]
		next.Undo = &u
	}
	held, err := a.usageChange(addr, row, next, h, full)
	return next, held, err
}

// versionEdit changes the version rows of one register within a batch.
type versionEdit struct {
	a    *Acceptor
	addr *Address
	b    *Batch
	// version rows that the revert method changed; a nil entry is a removed row
	over map[uint64]*Version
}

func (v *versionEdit) set(row *Version) {
	key := versionKey(v.addr, row.Seq)
	v.b.Set(key, encodeVersion(key, row))
}

// get returns the version row with sequence number seq, as it was before the delta was applied.
func (v *versionEdit) get(seq uint64) (*Version, error) {
	if row, ok := v.over[seq]; ok {
		return row, nil
	}
	key := versionKey(v.addr, seq)
	value, err := v.a.kv.Get(key)
	if err != nil || value == nil {
		return nil, err
	}
	row, err := decodeVersion(key, value)
	return &row, err
}

// revert restores the version rows recorded in u.
func (v *versionEdit) revert(u *Undo) {
	v.over = map[uint64]*Version{}
	for _, seq := range u.Added {
		v.over[seq] = nil
		v.b.Delete(versionKey(v.addr, seq))
	}
	for i := range u.Put {
		v.over[u.Put[i].Seq] = &u.Put[i]
		v.set(&u.Put[i])
	}
}

// apply writes d and records in u how to undo it.
func (v *versionEdit) apply(d *Delta, u *Undo) error {
	for i := range d.Put {
		old, err := v.get(d.Put[i].Seq)
		if err != nil {
			return err
		}
		if old != nil {
			u.Put = append(u.Put, *old)
		} else {
			u.Added = append(u.Added, d.Put[i].Seq)
		}
		v.set(&d.Put[i])
	}
	for _, seq := range d.Drop {
		old, err := v.get(seq)
		if err != nil {
			return err
		}
		if old != nil {
			u.Put = append(u.Put, *old)
			v.b.Delete(versionKey(v.addr, seq))
		}
	}
	return nil
}

// decided marks the given row as chosen. It also adds to b a garbage row for each piece of data
// that the register no longer references.
func (a *Acceptor) decided(b *Batch, addr *Address, partition uint32, row *Row) {
	if row.Decided {
		return
	}
	list, guard := garbageOf(addr.Kind, row)
	at := a.now().UnixNano()
	for i := range list {
		g := GarbageRow{At: at, Address: *addr, Partition: partition, Dead: list[i], Guard: guard}
		key := garbageKey(at, list[i].Data.ID)
		b.Set(key, withSum(key, g.appendTo([]byte{rowFormat})))
	}
	row.Decided, row.Undo = true, nil
	if hasEvents(row) {
		a.heard.add(addr, row.State.ID, row)
	}
	a.backlogDecided(b, addr, row)
}

func union(a, b []uint8) []uint8 {
	out := append(slices.Clone(a), b...)
	slices.Sort(out)
	return slices.Compact(out)
}

// inlineData returns the ID of the inline data of the version that a read requests (see the subject
// function). If the argument spare is true, it skips data that is stored as full copies.
func inlineData(reply *ReadReply, q *Query, spare bool) (id erasure.DataID) {
	v := subject(reply.Row, reply.Versions, q)
	if v != nil && v.Data != nil && v.Data.Inline() && !(spare && v.Data.Profile.Data == 1) {
		id = v.Data.ID
	}
	if v != nil && v.Manifest != nil && v.Manifest.Inline() {
		id = v.Manifest.ID
	}
	return id
}

// subject returns the version that a read requests: the first version that q selects or, if q
// selects none, the current version.
func subject(row *Row, versions []Version, q *Query) *Version {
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

// query reads the version rows that q selects.
func (a *Acceptor) query(addr *Address, row *Row, q *Query) (list []Version, err error) {
	if row == nil || row.State.Older == 0 {
		return nil, nil
	}
	for _, seq := range q.Seqs {
		key := versionKey(addr, seq)
		value, err := a.kv.Get(key)
		if err != nil {
			return nil, err
		}
		if value == nil {
			continue
		}
		v, err := decodeVersion(key, value)
		if err != nil {
			return nil, err
		}
		list = append(list, v)
	}
	if q.Below != 0 {
		below, _, err := a.versions(addr, q.Below, min(max(q.Page, 1), maxPage))
		if err != nil {
			return nil, err
		}
		for _, v := range below {
			if q.Page > 0 {
				v.Listed()
			}
			if !slices.Contains(q.Seqs, v.Seq) {
				list = append(list, v)
			}
		}
	}
	return list, nil
}

// versions reads up to limit version rows, newest first.
func (a *Acceptor) versions(addr *Address, below uint64, limit int) (list []Version, more bool, err error) {
	lower, upper := versionSpan(addr, below)
	it, err := a.kv.NewIter(lower, upper)
	if err != nil {
		return nil, false, err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	size := 0
	for ok := it.First(); ok; ok = it.Next() {
		if len(list) >= limit || size > maxPageBytes {
			return list, true, it.Err()
		}
		v, err := decodeVersion(it.Key(), it.Value())
		if err != nil {
			return nil, false, err
		}
		size += len(it.Value())
		list = append(list, v)
	}
	return list, false, it.Err()
}

// Versions pages through the version rows of one register, newest first.
func (a *Acceptor) Versions(ctx context.Context, m *VersionsRequest) (*VersionsReply, error) {
	const op = "metadata.Versions"
	if err := m.Address.Check(); err != nil {
		return nil, err
	}
	st := a.stripeOf(&m.Address)
	st.mu.RLock()
	defer st.mu.RUnlock()
	if err := a.member(op, &m.Header); err != nil {
		return nil, err
	}
	reply, err := a.rowAndVersions(ctx, st, m)
	if err == nil {
		err = a.member(op, &m.Header)
	}
	return reply, errs.Wrap(op, err)
}

func pageLimit(n int) int {
	if n <= 0 {
		return 1000
	}
	return min(n, maxPage)
}

// Install writes a state that is known to be chosen; repair uses it. It returns errs.Behind if the
// version rows are needed. It returns errs.Conflict if the row may be older than a tombstone that
// this drive dropped; the state must then be accepted again under a new ballot.
func (a *Acceptor) Install(_ context.Context, m *InstallRequest) error {
	const op = "metadata.Install"
	if err := m.Address.Check(); err != nil {
		return err
	}
	if m.Row.Ballot.Counter == 0 || m.Row.Ballot.Counter > MaxCounter || m.Row.State.ID.IsZero() {
		return errs.E(op, errs.Invalid, "internal error: a copied metadata record has an invalid sequence number")
	}
	head := headKey(&m.Address)
	st := a.stripeOf(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := a.member(op, &m.Header); err != nil {
		return err
	}
	row, err := a.rowOf(st, head)
	if err != nil {
		return errs.Wrap(op, err)
	}
	l := local{row: row, floor: a.dropped(m.Partition)}
	h, ok, conflict := judgeInstall(&l, &m.Row, m.Whole)
	switch {
	case conflict:
		return errs.E(op, errs.Conflict, "rejected a copied metadata record: it could bring back an object that was deleted on this drive")
	case !ok:
		return nil
	case h == howBehind:
		return errs.E(op, errs.Behind, "cannot update the record: this drive is missing older versions of the object")
	}
	var b Batch
	ballot := m.Row.Ballot
	if row != nil {
		ballot = record.MaxBallot(ballot, row.Ballot)
	}
	next, held, err := a.replace(&b, &m.Address, row, ballot, &m.Row.State, h, m.Full)
	if err != nil {
		return errs.Wrap(op, err)
	}
	a.decided(&b, &m.Address, m.Partition, next)
	b.Set(head, encodeRow(head, next))
	return errs.Wrap(op, a.write(st, &m.Address, head, row, next, held, &b, true))
}

// Pin makes this drive's shard of a chunk durable and protects the shard from deletion. Prepare
// does the same for the shard that it persists. Pin is for all other data that a record will
// reference: later chunks, and additional data.
func (a *Acceptor) Pin(ctx context.Context, m *PinRequest) (*PinReply, error) {
	const op = "metadata.Pin"
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: a request to protect a shard from deletion has an invalid sequence number")
	}
	if err := a.member(op, &m.Header); err != nil {
		return nil, err
	}
	name := pinName(m.Data, m.Chunk)
	st := a.pinStripe(name)
	st.mu.RLock()
	removed := st.removed
	st.mu.RUnlock()
	if err := a.shards.PersistChunk(ctx, m.Data, m.Chunk); err != nil {
		if errs.Is(err, errs.NotFound) {
			return &PinReply{}, nil
		}
		return nil, errs.Wrap(op, err)
	}
	if err := a.ensureCeiling(m.Ballot.Counter); err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.removed != removed {
		have, err := a.shards.Have(ctx, m.Data, m.Chunk)
		if err != nil || !have {
			return &PinReply{}, errs.Wrap(op, err)
		}
	}
	if st.promises.of(name).Less(m.Ballot) {
		st.promises.raise(name, m.Ballot)
	}
	return &PinReply{Have: true}, nil
}

// Fence makes the drive reject all further Prepares and Accepts from older epochs of the bucket.
func (a *Acceptor) Fence(_ context.Context, m *FenceRequest) error {
	defer a.Use()
	a.fence.Lock() // waits for writes in flight
	defer a.fence.Unlock()
	if a.fences[m.Bucket] >= m.Epoch {
		return nil
	}
	if a.moving() {
		// A membership change has already passed this drive's bucket fences on to the members of
		// the next epoch. A fence added now would not reach them.
		return errs.E("metadata.Fence", errs.Stale, "cannot block writes for the bucket deletion yet: one of this drive's partitions is switching to new drives")
	}
	var b Batch
	putFence(&b, m.Bucket, m.Epoch)
	if err := a.kv.Apply(&b, true); err != nil {
		return errs.Wrap("metadata.Fence", err)
	}
	a.fences[m.Bucket] = m.Epoch
	return nil
}

func putFence(b *Batch, bucket, epoch uint64) {
	key := fenceKey(bucket)
	b.Set(key, withSum(key, binary.AppendUvarint([]byte{rowFormat}, epoch)))
}

// MayDelete deletes this drive's shard of one chunk of the data id, if that is safe. It performs
// the deletion by calling the remove function. Deletion is safe if both conditions hold:
//
//   - No local row references the data.
//   - No promise or pin has a ballot above the argument guard. Such a promise or pin could belong
//     to a write that is about to reference the data.
//
// As guard, pass the ballot of the round that found no reference to the data, or the Guard of a
// GarbageRow.
//
// MayDelete reports whether it called the remove function, and returns that function's error. The
// register is locked during the call.
func (a *Acceptor) MayDelete(addr Address, id erasure.DataID, chunk uint32, guard Ballot, remove func() error) (bool, error) {
	const op = "metadata.MayDelete"
	if err := addr.Check(); err != nil {
		return false, err
	}
	head := headKey(&addr)
	st := a.stripeOf(&addr)
	st.mu.Lock()
	defer st.mu.Unlock()
	row, err := a.rowOf(st, head)
	if err != nil {
		return false, errs.Wrap(op, err)
	}
	named, err := a.names(&addr, row, id)
	if err != nil || named {
		return false, errs.Wrap(op, err)
	}
	if !a.mut.noGuard {
		if chunk == 0 && guard.Less(st.promises.of(string(head))) {
			return false, nil
		}
		if chunk == 0 && row != nil && (guard.Less(row.Ballot) || isVoid(row.Ballot)) {
			return false, nil
		}
	}
	// chunk 0 can have a pin too, if the consensus round does not persist that chunk
	name := pinName(id, chunk)
	pin := a.pinStripe(name)
	pin.mu.Lock()
	defer pin.mu.Unlock()
	if guard.Less(pin.promises.of(name)) {
		return false, nil
	}
	pin.removed++
	st.removed++
	return true, remove()
}

// Names reports whether a local row of the register, decided or not, references id.
func (a *Acceptor) Names(addr Address, id erasure.DataID) (bool, error) {
	if err := addr.Check(); err != nil {
		return false, err
	}
	head := headKey(&addr)
	st := a.stripeOf(&addr)
	st.mu.RLock()
	defer st.mu.RUnlock()
	row, err := a.rowOf(st, head)
	if err != nil {
		return false, err
	}
	return a.names(&addr, row, id)
}

// names reports whether row, its undo record or a version row references id.
func (a *Acceptor) names(addr *Address, row *Row, id erasure.DataID) (found bool, err error) {
	if row == nil {
		return false, nil
	}
	look := func(d DeadData) { found = found || d.Data.ID == id }
	found = stateReferences(addr.Kind, &row.State, id)
	if u := row.Undo; u != nil {
		if u.Row != nil && stateReferences(addr.Kind, &u.Row.State, id) {
			found = true
		}
		for i := range u.Put {
			eachReference(&u.Put[i], look)
		}
	}
	if found || row.State.Older == 0 {
		return found, nil
	}
	lower, upper := versionSpan(addr, ^uint64(0))
	it, err := a.kv.NewIter(lower, upper)
	if err != nil {
		return false, err
	}
	defer func() {
		if e := it.Close(); err == nil {
			err = e
		}
	}()
	for ok := it.First(); ok; ok = it.Next() {
		// IDs are random, so a byte search suffices. A false match only retains the shard.
		if bytes.Contains(it.Value(), id[:]) {
			return true, nil
		}
	}
	return false, it.Err()
}
