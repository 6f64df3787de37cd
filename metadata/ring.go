package metadata

import (
	"slices"
	"sync/atomic"

	"github.com/ostraka/ostraka/metadata/record"
)

// State.Ring lists recently applied operations, so that a writer whose round was interrupted can
// find out whether its operation took effect. The invariant is that an applied operation that can
// still be retried is either in the ring, or has a ballot at or below State.Low.

const (
	quietRing = 8 // maximum length of the ring of a key without contention

	// The windows are measured in ballot counter units, which are microseconds.
	ringWindow      = 60e6 // time for which an operation can stay in the ring
	contendedWindow = 10e6 // time for which it can stay if quietRing newer operations are listed
)

// ringPolicy decides which operations stay in State.Ring.
type ringPolicy struct {
	quiet, contended int          // maximum length without and with contention
	finished         *finishedOps // optional
}

// add appends e to the ring of the new state s, and evicts old entries. The argument preempted
// reports whether the writer has met another writer.
func (r *ringPolicy) add(s *State, e RingEntry, preempted bool) {
	// The writer that follows a preempted one may be unaware of the contention, so a long ring
	// stays long until its entries age.
	most := r.quiet
	if preempted || len(s.Ring) > r.quiet {
		most = r.contended
	}
	if r.finished != nil {
		// These operations are never retried, so Low need not cover them. A run of writes from one
		// process therefore takes one entry, and does not evict the writers that it preempted.
		s.Ring = slices.DeleteFunc(s.Ring, func(e RingEntry) bool { return r.finished.has(e.Op) })
	}
	s.Ring = append(s.Ring, e)
	oldestExceeds := func(window uint64) bool { return s.Ring[0].Ballot.Counter+window < e.Ballot.Counter }
	for len(s.Ring) > most || oldestExceeds(ringWindow) || len(s.Ring) > r.quiet && oldestExceeds(contendedWindow) {
		s.Low = record.MaxBallot(s.Low, s.Ring[0].Ballot)
		s.Ring = s.Ring[1:]
	}
}

// finishedOps is a cache of the IDs of this process's operations that have succeeded and are never
// retried (see Operation.SingleUse). If an ID is overwritten, its ring entry is evicted in the
// usual way. The cache is safe for concurrent use.
type finishedOps [4096]atomic.Uint64

func (f *finishedOps) slot(id OpID) *atomic.Uint64 { return &f[id%OpID(len(f))] }
func (f *finishedOps) add(id OpID)                 { f.slot(id).Store(uint64(id)) }
func (f *finishedOps) has(id OpID) bool            { return f.slot(id).Load() == uint64(id) }
