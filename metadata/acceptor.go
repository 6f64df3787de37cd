package metadata

import (
	"bytes"
	"cmp"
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
	stripes         = 2048    // default number of lock stripes
	maxPage         = 10000   // entries of one scan or versions page
	maxPageBytes    = 4 << 20 // stored bytes read for one page
	maxLost         = 1024    // maximum number of released data entries in one undo record
	defaultPromises = 131072  // default for AcceptorConfig.Promises
	defaultAhead    = 10e6    // default for AcceptorConfig.Ahead, in microseconds
)

// Acceptor is one drive's side of the register protocol and the only writer of the drive's register
// rows. It implements Replica and Dropper on top of a KV and is safe for concurrent use.
//
// Promises are held in memory. They survive a restart because the drive durably stores a promise
// ceiling that is at least as high as every promised ballot. After a restart, every ballot up to
// the ceiling counts as promised.
type Acceptor struct {
	kv          KV
	shards      Shards
	epoch       func(uint32) (uint64, bool) // returns a partition's epoch in the layout
	now         func() time.Time
	ceilingLead uint64 // how far the ceiling is raised above a promised ballot, in microseconds
	mut         mutations

	ceiling   atomic.Uint64 // durable upper bound on the counters of all promised ballots
	ceilingMu sync.Mutex    // held while the ceiling is raised
	written   atomic.Bool   // something was written since the last RaiseCeiling

	// fence is a lock that orders operations against bucket fences and wedges. A bucket fence
	// rejects writes that predate a bucket deletion. A wedge stops the drive from serving an epoch
	// of a partition.
	//
	// If a fence or a wedge could reject an operation, the operation holds this lock for reading
	// until it has been applied. Acquire this lock before any stripe lock.
	fence  sync.RWMutex
	fences map[uint64]uint64                   // bucket → epoch
	epochs atomic.Pointer[map[uint32]epochRow] // by partition; replaced as a whole, under fence
	// endedEpochs lists the epochs that have ended on this drive. It is derived from epochs, for ScanReply.
	endedEpochs atomic.Pointer[[]EndedEpoch]

	floorMu sync.RWMutex
	floors  map[uint32]Ballot // highest dropped tombstone by partition; guarded by floorMu

	keys []stripe // locks and promises of the registers
	pins []stripe // locks and promises of the pinned chunks

	// digests is indexed by slice of the key hash space. Each is guarded by the lock of its stripe.
	digests      []sliceDigest
	usage        usageTracker // usage counts of the registers
	recentEvents recentEvents
	recentMarks  recentMarks
}

// stripe is one lock of a striped lock, together with the state that it guards. All registers (or
// pins) that hash to the stripe share it. An Accept holds the lock while it syncs its batch, so
// readers never see a row that is not durable.
type stripe struct {
	mu        sync.RWMutex
	promises  promises // guarded by mu
	highest   Ballot   // highest known promised or accepted ballot; guarded by mu
	deletions uint64   // number of shard deletions; guarded by mu

	// The next three fields cache the row that was last seen under the write lock. The cache helps
	// because the Prepare, Accept and Decide of one write arrive in quick succession. A cached row
	// is immutable. If hasCache is true and row is nil, the row does not exist. Guarded by mu.
	hasCache  bool
	head      string
	row       *Row
	markIsOwn bool // see hasOwnMarkOnly
}

// cacheRow stores the given row in the stripe's cache. The argument head is the row's database key.
func (st *stripe) cacheRow(head []byte, row *Row) {
	if !st.hasCache || st.head != string(head) {
		st.hasCache = true
		st.head = string(head)
		st.markIsOwn = false
	}
	st.row = row
}

// clearCache empties the stripe's cache.
func (st *stripe) clearCache() {
	st.hasCache = false
	st.row = nil
	st.markIsOwn = false
}

// deletionCount returns the number of shards that were deleted under this stripe's lock. A caller
// that persists a shard without the lock compares two counts to detect a concurrent deletion.
func (st *stripe) deletionCount() uint64 {
	st.mu.RLock()
	defer st.mu.RUnlock()
	return st.deletions
}

// hasOwnMarkOnly reports whether the register's unsettled mark is known to cover only the current row. An
// unsettled mark is a database row that each Accept writes. It stays until the drive learns whether
// any member is missing the write. A mark can also inherit entries from earlier Accepts, and then
// hasOwnMarkOnly returns false. The argument head is the database key of the register's head row.
func (st *stripe) hasOwnMarkOnly(head []byte) bool {
	return st.hasCache && st.markIsOwn && st.head == string(head)
}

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
	a := &Acceptor{
		kv:          c.KV,
		shards:      c.Shards,
		epoch:       c.Epoch,
		now:         c.Now,
		ceilingLead: cmp.Or(uint64(c.Ahead.Microseconds()), defaultAhead),
		mut:         mut,
		fences:      map[uint64]uint64{},
		floors:      map[uint32]Ballot{},
	}

	ceiling, err := StoredCeiling(a.kv)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	a.ceiling.Store(ceiling)
	a.initStripes(cmp.Or(c.stripes, stripes), cmp.Or(c.Promises, defaultPromises))
	a.digests = make([]sliceDigest, placement.Slices)

	loaders := []func() error{a.loadFences, a.loadFloors, a.loadEpochs, a.loadDigests, a.loadCountIndex}
	for _, load := range loaders {
		if err := load(); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	return a, nil
}

// initStripes creates count stripes for registers, and as many for pins. Each of the two sets
// remembers up to maxPromises promises. Every ballot up to the ceiling counts as promised.
func (a *Acceptor) initStripes(count, maxPromises int) {
	var promised Ballot
	if ceiling := a.ceiling.Load(); ceiling > 0 && !a.mut.forgetPromises {
		promised = Ballot{Counter: ceiling, Proposer: ^uint64(0)}
	}

	a.keys = make([]stripe, count)
	a.pins = make([]stripe, count)
	for i := range count {
		a.keys[i].promises = newPromises(maxPromises/count, promised)
		a.keys[i].highest = promised
		a.pins[i].promises = newPromises(maxPromises/count, promised)
	}
}

// loadFences reads the bucket fences from the database.
func (a *Acceptor) loadFences() error {
	return a.forEachRow([]byte{nsFence}, func(key, payload []byte) error {
		epoch, n := binary.Uvarint(payload)
		if len(key) != 9 || n <= 0 {
			return errs.E("metadata.NewAcceptor", errs.Corrupt, "the metadata database has a damaged record of a bucket deletion")
		}
		bucket := binary.BigEndian.Uint64(key[1:])
		a.fences[bucket] = epoch
		return nil
	})
}

// loadFloors reads the ballot of each partition's highest dropped tombstone from the database.
func (a *Acceptor) loadFloors() error {
	return a.forEachRow([]byte{nsFloor}, func(key, payload []byte) error {
		floor, ok := record.CutBallot(payload)
		if len(key) != 5 || !ok {
			return errs.E("metadata.NewAcceptor", errs.Corrupt,
				"the metadata database has a damaged write sequence number for a partition")
		}
		partition := binary.BigEndian.Uint32(key[1:])
		a.floors[partition] = floor
		return nil
	})
}

// forEachRow calls f with the key and the payload of every row whose key has the prefix. The key and the
// payload are valid only during the call to f.
func (a *Acceptor) forEachRow(prefix []byte, f func(key, payload []byte) error) (err error) {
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

// stripeOf returns the stripe that guards a register.
func (a *Acceptor) stripeOf(addr *Address) *stripe { return &a.keys[a.stripeNum(addr)] }

func (a *Acceptor) stripeNum(addr *Address) int {
	return a.sliceStripe(placement.Slice(addr.Bucket, addr.Key))
}

// sliceStripe returns the index of the lock stripe for a slice of the key hash space. A partition's
// slices are consecutive, so even a few partitions spread over all stripes.
func (a *Acceptor) sliceStripe(slice uint16) int { return int(slice) % len(a.keys) }

// pinStripe returns the stripe that guards the pin with the given name; see pinName.
func (a *Acceptor) pinStripe(name string) *stripe {
	return &a.pins[crc32.Checksum([]byte(name), castagnoli)%uint32(len(a.pins))]
}

// pinName returns the key under which a stripe stores the pin of a chunk.
func pinName(id erasure.DataID, chunk uint32) string {
	return string(binary.BigEndian.AppendUint32(id[:], chunk))
}

// checkMembership returns errs.Stale unless this drive serves the partition in the epoch that the message
// specifies. A drive serves only the epoch given by the layout. That epoch must also have been
// installed on the drive, and no membership change may have stopped (wedged) it.
func (a *Acceptor) checkMembership(op string, h *Header) error {
	epoch, isMember := a.epoch(h.Partition)
	if !isMember || epoch != h.Epoch || !a.epochRow(h.Partition).serves(epoch) {
		return errs.E(op, errs.Stale, "the drive rejected the request: the drive and the sender have different versions of the layout")
	}
	return nil
}

// checkFence returns errs.Stale if the message was created before a deletion of the bucket started. It
// detects this by comparing the message's bucket epoch with the bucket's fence, which is the lowest
// bucket epoch that the drive accepts. The caller holds a.fence.
func (a *Acceptor) checkFence(op string, h *Header, bucket uint64) error {
	if h.BucketEpoch < a.fences[bucket] {
		return errs.E(op, errs.Stale, "the bucket is being deleted, or its deletion was just canceled")
	}
	return nil
}

// droppedBallot returns the ballot of the highest tombstone that this drive dropped in a partition.
func (a *Acceptor) droppedBallot(partition uint32) Ballot {
	a.floorMu.RLock()
	defer a.floorMu.RUnlock()
	return a.floors[partition]
}

// floor returns the lower bound for ballots in a partition. Every new ballot must exceed it.
// Dropped tombstones and membership changes both raise this bound.
func (a *Acceptor) floor(partition uint32) Ballot {
	return record.MaxBallot(a.droppedBallot(partition), a.epochRow(partition).floor)
}

// Ceiling returns the durable promise ceiling. After a restart, every ballot up to this counter
// counts as promised. The ceiling never decreases.
func (a *Acceptor) Ceiling() uint64 { return a.ceiling.Load() }

// RaiseCeiling durably increments the promise ceiling, the upper bound on promised ballots. An
// older copy of the drive can then be recognized by its lower ceiling. If nothing was written since
// the last call, RaiseCeiling does nothing unless the argument idle is true.
func (a *Acceptor) RaiseCeiling(idle bool) error {
	written := a.written.Swap(false)
	if !written && !idle {
		return nil
	}
	a.ceilingMu.Lock()
	defer a.ceilingMu.Unlock()
	return a.writeCeiling(a.ceiling.Load() + 1)
}

// Use records that the drive was written to, so that the next RaiseCeiling takes effect.
func (a *Acceptor) Use() {
	if !a.written.Load() { // a load is cheaper than a store on every call
		a.written.Store(true)
	}
}

// ensureCeiling makes sure that a promise with the given ballot counter survives a restart. If
// necessary, it raises the durable upper bound on promised counters (the ceiling).
func (a *Acceptor) ensureCeiling(counter uint64) error {
	if counter <= a.ceiling.Load() {
		return nil
	}

	a.ceilingMu.Lock()
	defer a.ceilingMu.Unlock()
	if counter <= a.ceiling.Load() {
		return nil
	}
	return a.writeCeiling(counter + a.ceilingLead)
}

// writeCeiling durably sets the upper bound on promised ballot counters. The caller holds
// a.ceilingMu.
func (a *Acceptor) writeCeiling(ceiling uint64) error {
	key := ceilingKey()
	var b Batch
	b.Set(key, withSum(key, binary.AppendUvarint([]byte{rowFormat}, ceiling)))
	if err := a.kv.Apply(&b, true); err != nil {
		return err
	}
	a.ceiling.Store(ceiling)
	return nil
}

// rowOf returns a register's head row, from the stripe's cache if possible. The argument head is
// the row's database key.
func (a *Acceptor) rowOf(st *stripe, head []byte) (*Row, error) {
	if st.hasCache && st.head == string(head) {
		return st.row, nil
	}
	return a.readRow(head)
}

// writeRow applies the batch b, which changes a register's head row. The arguments row and next are
// the old and the new row, and usage is the resulting change in usage. The updates to the digest,
// the indexes and the usage counts are added to the same batch. The caller holds a.fence and st's
// lock.
func (a *Acceptor) writeRow(st *stripe, addr *Address, head []byte, row, next *Row, usage Usage, b *Batch, sync bool) error {
	defer a.Use()
	slice := placement.Slice(addr.Bucket, addr.Key)
	delta, finishDigest, err := a.digest(b, slice, head, row, next)
	if err != nil {
		return err
	}

	var reported Usage
	counting := a.isCounting() && delta != Digest{}
	if counting {
		reported, err = a.count(b, slice, addr, head, delta, usage)
	}
	indexEvents(b, addr, row, next)
	indexBacklog(b, addr, row, next)
	if err == nil {
		err = a.kv.Apply(b, sync) // This is the commit point on this drive.
	}

	// The digest, the counts and the cache in memory must learn of a failure too.
	finishDigest(err)
	if counting {
		a.counted(slice, addr.Bucket, reported, err)
	}
	if err != nil {
		st.clearCache()
		return err
	}
	st.cacheRow(head, next)
	return nil
}

// localStateOf returns what decides whether the drive may promise or accept a ballot for a register.
// The arguments head and row are the key and the value of its head row. The caller holds st's lock.
func (a *Acceptor) localStateOf(st *stripe, head []byte, row *Row, partition uint32) localState {
	return localState{
		row:        row,
		promise:    st.promises.of(string(head)),
		floor:      a.droppedBallot(partition),
		epochFloor: a.epochRow(partition).floor,
	}
}

// readRow reads a head row from the database. It returns nil if there is none.
func (a *Acceptor) readRow(head []byte) (*Row, error) {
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

	st := a.stripeOf(&m.Address)
	reply := new(PrepareReply)
	// Persisting can be slow, so it runs outside the locks. To detect whether the shard is deleted
	// before the promise is made, remember the stripe's deletion count and compare it later.
	var deletions uint64
	if m.Persist != nil {
		if err := a.admit(op, &m.Header, m.Address.Bucket); err != nil {
			return nil, err
		}
		deletions = st.deletionCount()
		if err := a.shards.Persist(ctx, m.Address, m.Persist); err != nil {
			reply.PersistKind = uint8(cmp.Or(errs.KindOf(err), errs.Drive))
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
	if err := a.checkMembership(op, &m.Header); err != nil {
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
	return a.promiseBallot(ctx, st, m, reply, deletions)
}

// promiseBallot is the part of Prepare that runs under the locks. It completes and returns the
// reply. The argument deletions is the stripe's deletion count from before the shard was persisted.
func (a *Acceptor) promiseBallot(
	ctx context.Context, st *stripe, m *PrepareRequest, reply *PrepareReply, deletions uint64,
) (*PrepareReply, error) {
	const op = "metadata.Prepare"
	head := headKey(&m.Address)
	a.fence.RLock()
	defer a.fence.RUnlock()
	st.mu.Lock()
	defer st.mu.Unlock()
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}
	if err := a.checkFence(op, &m.Header, m.Address.Bucket); err != nil {
		return nil, err
	}

	row, err := a.rowOf(st, head)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.cacheRow(head, row)
	state := a.localStateOf(st, head, row, m.Partition)
	if threshold := state.threshold(); !threshold.Less(m.Ballot) {
		reply.Hint = threshold
		return reply, nil
	}

	mayBeDeleted := reply.Have && m.Persist != nil && st.deletions != deletions
	if mayBeDeleted {
		if reply.Have, err = a.shards.Have(ctx, m.Persist.Data.ID, 0); err != nil {
			return nil, errs.Wrap(op, err)
		}
		if !reply.Have {
			reply.PersistKind = uint8(errs.NotFound)
		}
	}
	if reply.Versions, err = a.queryVersions(&m.Address, row, &m.Query); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if m.Orphan != (erasure.DataID{}) {
		if reply.Names, err = a.references(&m.Address, row, m.Orphan); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}

	st.promises.raise(string(head), m.Ballot)
	st.highest = record.MaxBallot(st.highest, m.Ballot)
	reply.Promised = true
	reply.Row = record.Bare(row)
	reply.Floor = record.MaxBallot(state.floor, state.epochFloor)
	return reply, nil
}

// admit runs the membership and fence checks of Prepare early, before data is persisted.
func (a *Acceptor) admit(op string, h *Header, bucket uint64) error {
	if err := a.checkMembership(op, h); err != nil {
		return err
	}
	a.fence.RLock()
	defer a.fence.RUnlock()
	return a.checkFence(op, h, bucket)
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

// checkAccept validates the address and the ballots of an Accept request.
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

	if err := a.checkMembership(op, &m.Header); err != nil {
		published, _ := a.epoch(m.Partition)
		hasEnded := a.epochRow(m.Partition).wedged >= m.Epoch || published > m.Epoch
		return nil, a.lateAcceptError(op, m, row, hasEnded, err)
	}
	if !a.mut.noFenceAccept {
		if err := a.checkFence(op, &m.Header, m.Address.Bucket); err != nil {
			return nil, a.lateAcceptError(op, m, row, true, err)
		}
	}

	state := a.localStateOf(st, head, row, m.Partition)
	if a.mut.lastWriteWins {
		state.promise = Ballot{}
	}
	decision, method := evaluateAccept(&state, m.Ballot, &m.State, m.Whole)
	if a.mut.blindDelta && decision == verdictBehind {
		decision = verdictApply
		method = applyDelta
	}
	switch decision {
	case verdictReject:
		return &AcceptReply{Hint: state.threshold()}, nil
	case verdictDuplicate:
		return &AcceptReply{Accepted: true}, nil
	case verdictBehind:
		return &AcceptReply{Behind: true}, nil
	}
	if a.needsBody(method, &m.State, m.Body, m.Whole) {
		return &AcceptReply{Behind: true}, nil
	}

	if err := a.writeAccepted(st, m, head, row, method, sync); err != nil {
		return nil, errs.Wrap(op, err)
	}
	st.highest = record.MaxBallot(st.highest, m.Ballot)
	st.promises.forget(string(head), m.Ballot)
	return &AcceptReply{Accepted: true}, nil
}

// writeAccepted stores the state of m in one batch, together with its inline copy and its unsettled
// mark. The arguments head and row are the key and the old value of the head row.
func (a *Acceptor) writeAccepted(st *stripe, m *AcceptRequest, head []byte, row *Row, method applyMethod, sync bool) error {
	b := Batch{Ops: make([]Op, 0, 5)} // inline data, head row, unsettled mark, digest, usage
	next, usage, err := a.replaceState(&b, &m.Address, row, m.Ballot, &m.State, method, m.Full)
	if err != nil {
		return err
	}
	if err := a.putBody(&b, &m.Address, method, &m.State, m.Body); err != nil {
		return err
	}
	b.Set(head, encodeRow(head, next))

	mark := unsettledMark{ballot: m.Ballot, partition: m.Partition, since: a.now().UnixNano()}
	if keepsData(m.Address.Kind, row, &next.State) {
		// The new state still references data of the old row. That data may have missing shards
		// that have not been reported yet. The old row's unsettled mark is the reminder to check
		// those shards, so copy its entries into the new mark.
		if mark.inherited, err = a.inheritedMarks(&m.Address); err != nil {
			return err
		}
	}
	mark.put(&b, &m.Address)

	if err := a.writeRow(st, &m.Address, head, row, next, usage, &b, sync); err != nil {
		return err
	}
	st.markIsOwn = len(mark.inherited) == 0
	return nil
}

// lateAcceptError returns the error for an Accept that arrived too late. The argument permanent is true if
// the drive will reject the message forever, and stale is the reason for the rejection.
//
// The error is errs.Stale only if the drive has not applied the Accept and never will. A writer
// that gets errs.Stale from all members can therefore report that nothing changed.
//
// Otherwise the error is errs.Unknown. The drive may have applied a duplicate of the message
// earlier. If the rejection is not permanent, the drive may also apply a duplicate later.
func (a *Acceptor) lateAcceptError(op string, m *AcceptRequest, row *Row, permanent bool, stale error) error {
	rowIsOlder := row == nil || !isVoid(row.Ballot) && row.Ballot.Less(m.Ballot)
	neverApplied := permanent && a.droppedBallot(m.Partition).Less(m.Ballot) && rowIsOlder
	if neverApplied || a.mut.hastyRefusal {
		return stale
	}
	return errs.As(op, errs.Unknown, stale)
}

// replaceState adds to b the version row changes that make s the register's state. It returns the new
// head row and the change in usage. The argument row is the old head row, or nil. The argument full
// holds all version rows of s, if the sender has included them.
//
// Until the new row is known to be chosen, it carries an undo record. That record describes the
// previous state, and lists the data that becomes garbage once the row is chosen (Undo.Lost).
func (a *Acceptor) replaceState(b *Batch, addr *Address, row *Row, ballot Ballot, s *State, method applyMethod, full []Version) (*Row, Usage, error) {
	next := &Row{Ballot: ballot, State: *s}
	edit := versionEdit{a: a, addr: addr, b: b}
	var err error
	switch method {
	case applyBallot:
		next.Decided = row.Decided
		next.State = row.State
		next.Undo = row.Undo
	case applyDelta:
		next.Undo = newUndo(addr.Kind, row)
		err = edit.apply(&s.Delta, next.Undo)
	case applyRedo:
		edit.revert(row.Undo)
		next.Undo = &Undo{Row: row.Undo.Row, Lost: row.Undo.Lost, Guarded: row.Undo.Guarded}
		err = edit.apply(&s.Delta, next.Undo)
	case applyRevert:
		edit.revert(row.Undo)
		next.State = row.Undo.Row.State
		next.Decided = row.Undo.Row.Decided
		if !next.Decided {
			next.Undo = &Undo{Lossy: true, Lost: row.Undo.Lost}
		}
	case applyReplace, applyWhole:
		next.Undo = &Undo{Lossy: true}
		next.Undo.Lost, err = edit.deleteAll(row, s, full)
	}
	if err != nil {
		return nil, nil, err
	}
	if method == applyWhole {
		for i := range full {
			edit.set(&full[i])
		}
	}

	// Data that the new state references again must not become garbage.
	if next.Undo != nil && len(next.Undo.Lost) > 0 && method != applyBallot {
		undo := *next.Undo
		if !a.mut.keepNamed {
			undo.Lost = unreferenced(addr.Kind, undo.Lost, &next.State, full)
		}
		undo.Lost = undo.Lost[:min(len(undo.Lost), maxLost)]
		next.Undo = &undo
	}

	usage, err := a.usageChange(addr, row, next, method, full)
	return next, usage, err
}

// newUndo returns the undo record for a state that was computed from row, which may be nil.
func newUndo(kind RegisterKind, row *Row) *Undo {
	undo := &Undo{}
	if row == nil {
		return undo
	}

	undo.Row = record.Bare(row)
	if !row.Decided {
		// The old row is being replaced before it was marked as chosen, so the data that it
		// released was never recorded as garbage. Carry that data over into the new undo record.
		undo.Lost, _ = garbageOf(kind, row)
		undo.Guarded = row.Undo == nil || row.Undo.Lossy || row.Undo.Guarded
	}
	return undo
}

// versionEdit changes the version rows of one register within a batch.
type versionEdit struct {
	a    *Acceptor
	addr *Address
	b    *Batch
	// reverted holds the version rows that revert has changed, by sequence number. Nil is a removed row.
	reverted map[uint64]*Version
}

// deleteAll deletes the version rows of the old head row, which may be nil. It returns the data that
// is released if the state s, with the version rows full, takes the place of that row.
func (v *versionEdit) deleteAll(row *Row, s *State, full []Version) (released []DeadData, err error) {
	if row == nil {
		return nil, nil
	}

	var oldVersions []Version
	if row.State.Older > 0 {
		if oldVersions, _, err = v.a.readVersionRows(v.addr, ^uint64(0), maxLost); err != nil {
			return nil, err
		}
		v.b.DeleteRange(versionSpan(v.addr, ^uint64(0)))
	}

	kind := v.addr.Kind
	if undo := row.Undo; undo != nil {
		released = append(released, undo.Lost...)
		if undo.Row != nil {
			released = append(released, releasedData(kind, &undo.Row.State, s, undo.Put, full)...)
		}
	}
	return append(released, releasedData(kind, &row.State, s, oldVersions, full)...), nil
}

// set writes a version row.
func (v *versionEdit) set(row *Version) {
	key := versionKey(v.addr, row.Seq)
	v.b.Set(key, encodeVersion(key, row))
}

// get returns the version row with sequence number seq, as it was before the delta was applied.
func (v *versionEdit) get(seq uint64) (*Version, error) {
	if row, ok := v.reverted[seq]; ok {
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
	v.reverted = map[uint64]*Version{}
	for _, seq := range u.Added {
		v.reverted[seq] = nil
		v.b.Delete(versionKey(v.addr, seq))
	}
	for i := range u.Put {
		v.reverted[u.Put[i].Seq] = &u.Put[i]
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

// markDecided marks the given row as chosen. It also adds to b a garbage row for each piece of data
// that the register no longer references.
func (a *Acceptor) markDecided(b *Batch, addr *Address, partition uint32, row *Row) {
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

	row.Decided = true
	row.Undo = nil
	if hasEvents(row) {
		a.recentEvents.add(addr, row.State.ID, row)
	}
	a.backlogDecided(b, addr, row)
}

// union returns the distinct elements of a and b, sorted.
func union(a, b []uint8) []uint8 {
	out := append(slices.Clone(a), b...)
	slices.Sort(out)
	return slices.Compact(out)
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

// requestedVersion returns the version that a read requests: the first version that q selects or, if q
// selects none, the current version.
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

// queryVersions reads the version rows that q selects.
func (a *Acceptor) queryVersions(addr *Address, row *Row, q *Query) (list []Version, err error) {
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
		below, _, err := a.readVersionRows(addr, q.Below, min(max(q.Page, 1), maxPage))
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

// readVersionRows reads up to limit version rows with sequence numbers under below, newest first. The
// result more is true if further rows exist.
func (a *Acceptor) readVersionRows(addr *Address, below uint64, limit int) (list []Version, more bool, err error) {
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
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}

	reply, err := a.rowAndVersions(ctx, st, m)
	if err == nil {
		err = a.checkMembership(op, &m.Header)
	}
	return reply, errs.Wrap(op, err)
}

// pageLimit returns the page size to use for a requested size, which is the default if not positive.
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
	if err := a.checkMembership(op, &m.Header); err != nil {
		return err
	}
	row, err := a.rowOf(st, head)
	if err != nil {
		return errs.Wrap(op, err)
	}

	state := localState{row: row, floor: a.droppedBallot(m.Partition)}
	method, needed, conflict := evaluateInstall(&state, &m.Row, m.Whole)
	switch {
	case conflict:
		return errs.E(op, errs.Conflict, "rejected a copied metadata record: it could bring back an object that was deleted on this drive")
	case !needed:
		return nil
	case method == applyImpossible:
		return errs.E(op, errs.Behind, "cannot update the record: this drive is missing older versions of the object")
	}

	var b Batch
	ballot := m.Row.Ballot
	if row != nil {
		ballot = record.MaxBallot(ballot, row.Ballot)
	}
	next, usage, err := a.replaceState(&b, &m.Address, row, ballot, &m.Row.State, method, m.Full)
	if err != nil {
		return errs.Wrap(op, err)
	}
	a.markDecided(&b, &m.Address, m.Partition, next)
	b.Set(head, encodeRow(head, next))
	return errs.Wrap(op, a.writeRow(st, &m.Address, head, row, next, usage, &b, true))
}

// Pin makes this drive's shard of a chunk durable and protects the shard from deletion. Prepare
// does the same for the shard that it persists. Pin is for all other data that a record will
// reference: later chunks, and additional data.
func (a *Acceptor) Pin(ctx context.Context, m *PinRequest) (*PinReply, error) {
	const op = "metadata.Pin"
	if m.Ballot.Counter == 0 || m.Ballot.Counter > MaxCounter {
		return nil, errs.E(op, errs.Invalid, "internal error: a request to protect a shard from deletion has an invalid sequence number")
	}
	if err := a.checkMembership(op, &m.Header); err != nil {
		return nil, err
	}

	name := pinName(m.Data, m.Chunk)
	st := a.pinStripe(name)
	deletions := st.deletionCount()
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
	if st.deletions != deletions { // The shard may have been deleted since it was persisted.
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
	if a.isChangingMembership() {
		// A membership change has already passed this drive's bucket fences on to the members of
		// the next epoch. A fence added now would not reach them.
		return errs.E("metadata.Fence", errs.Stale,
			"cannot block writes for the bucket deletion yet: one of this drive's partitions is switching to new drives")
	}

	var b Batch
	putFence(&b, m.Bucket, m.Epoch)
	if err := a.kv.Apply(&b, true); err != nil {
		return errs.Wrap("metadata.Fence", err)
	}
	a.fences[m.Bucket] = m.Epoch
	return nil
}

// putFence adds a bucket's fence to b.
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
	referenced, err := a.references(&addr, row, id)
	if err != nil || referenced {
		return false, errs.Wrap(op, err)
	}

	// Chunk 0 is persisted by Prepare, so the register's own ballots protect it.
	if chunk == 0 && !a.mut.noGuard {
		hasNewerPromise := guard.Less(st.promises.of(string(head)))
		hasNewerRow := row != nil && (guard.Less(row.Ballot) || isVoid(row.Ballot))
		if hasNewerPromise || hasNewerRow {
			return false, nil
		}
	}

	// Chunk 0 can have a pin too, if the consensus round does not persist that chunk.
	name := pinName(id, chunk)
	pin := a.pinStripe(name)
	pin.mu.Lock()
	defer pin.mu.Unlock()
	if guard.Less(pin.promises.of(name)) {
		return false, nil
	}

	pin.deletions++
	st.deletions++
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
	return a.references(&addr, row, id)
}

// references reports whether row, its undo record or a version row references id.
func (a *Acceptor) references(addr *Address, row *Row, id erasure.DataID) (found bool, err error) {
	if row == nil {
		return false, nil
	}
	check := func(d DeadData) { found = found || d.Data.ID == id }
	found = stateReferences(addr.Kind, &row.State, id)
	if u := row.Undo; u != nil {
		if u.Row != nil && stateReferences(addr.Kind, &u.Row.State, id) {
			found = true
		}
		for i := range u.Put {
			eachReference(&u.Put[i], check)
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
