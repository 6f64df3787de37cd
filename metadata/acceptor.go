package metadata

import (
	"cmp"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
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
	// fenceCount is len(fences), for readers that must not wait for the lock.
	fenceCount atomic.Int64
	// endedEpochs lists the epochs that have ended on this drive. It is derived from epochs, for
	// ScanReply.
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
	finished     finishedUploads
	newKeys      newKeyLog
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

// forEachRow calls f with the key and the payload of every row whose key has the prefix. The key
// and the payload are valid only during the call to f.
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

// checkMembership returns errs.Stale unless this drive serves the partition in the epoch that the
// message specifies. A drive serves only the epoch given by the layout. That epoch must also have
// been installed on the drive, and no membership change may have stopped (wedged) it.
func (a *Acceptor) checkMembership(op string, h *Header) error {
	epoch, isMember := a.epoch(h.Partition)
	if !isMember || epoch != h.Epoch || !a.epochRow(h.Partition).serves(epoch) {
		return errs.E(op, errs.Stale, "the drive rejected the request: the drive and the sender have different versions of the layout")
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
	if addr.Kind == KindUpload {
		a.finished.changed(head)
	}
	if counting {
		a.counted(slice, addr.Bucket, reported, err)
	}
	if err != nil {
		st.clearCache()
		return err
	}
	st.cacheRow(head, next)
	if row == nil && next != nil {
		a.newKeys.add(addr, a.now)
	}
	return nil
}

// localStateOf returns what decides whether the drive may promise or accept a ballot for a
// register. The arguments head and row are the key and the value of its head row. The caller holds
// st's lock.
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
