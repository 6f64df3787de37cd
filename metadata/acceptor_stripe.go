package metadata

import (
	"encoding/binary"
	"hash/crc32"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// stripe is one lock of a striped lock, together with the state that it guards. All registers (or
// pins) that hash to the stripe share it. An Accept holds the lock while it syncs its batch, so
// readers never see a row that is not durable. Lock stripes are unrelated to the stripes of erasure
// coding.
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

// hasOwnMarkOnly reports whether the register's unsettled mark is known to list only the latest
// Accept. The mark is a database row that lists the Accepts that some member may have missed (see
// unsettledMark). It can also list earlier Accepts whose data the register still references.
//
// The argument head is the database key of the register's head row. If the stripe's cache does not
// have that row, the result is false.
func (st *stripe) hasOwnMarkOnly(head []byte) bool {
	return st.hasCache && st.markIsOwn && st.head == string(head)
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

// stripeOf returns the stripe that guards a register.
func (a *Acceptor) stripeOf(addr *Address) *stripe { return &a.keys[a.stripeNum(addr)] }

func (a *Acceptor) stripeNum(addr *Address) int {
	return a.sliceStripe(placement.Slice(addr.Bucket, addr.Key))
}

// sliceStripe returns the index of the lock stripe for a slice, which is a range of key hashes (see
// placement.Slice). A partition's slices are consecutive, so even a few partitions spread over all
// stripes.
func (a *Acceptor) sliceStripe(slice uint16) int { return int(slice) % len(a.keys) }

// pinStripe returns the stripe that guards the pin with the given name; see pinName.
func (a *Acceptor) pinStripe(name string) *stripe {
	return &a.pins[crc32.Checksum([]byte(name), castagnoli)%uint32(len(a.pins))]
}

// pinName returns the key under which a stripe stores the pin of a chunk.
func pinName(id erasure.DataID, chunk uint32) string {
	return string(binary.BigEndian.AppendUint32(id[:], chunk))
}

// rowOf returns a register's head row, from the stripe's cache if possible. The argument head is
// the row's database key.
func (a *Acceptor) rowOf(st *stripe, head []byte) (*Row, error) {
	if st.hasCache && st.head == string(head) {
		return st.row, nil
	}
	return a.readRow(head)
}
