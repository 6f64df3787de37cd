package disk

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
)

// packLedger tracks which packs need background work. It is only in memory, and is rebuilt from the
// rows after the drive is opened. Its methods do no I/O.
type packLedger struct {
	// mu guards the map and its values.
	mu    sync.Mutex
	packs map[uint64]packState
}

// packState is the ledger's entry for one pack.
type packState struct {
	counted bool      // whether usage is known
	usage   packUsage // the result of the last count
	// released is the size of the holes that reclaim has handled since that count started.
	released int64

	compaction   packRetry // delays the next compaction after an incomplete one
	unknownBytes bool      // see hasUnknownBytes
	// unreadableGap is true if a media error has postponed the removal; see postponeRemoval.
	unreadableGap bool

	unfreed   int64     // the size of the deleted entries that could not be freed
	freeError error     // the last cause
	freeing   packRetry // when to try again

	checkingLoss bool // see noticeLoss
	// If lost is true, repairs were queued when the file had lostSize bytes, or was missing (-1).
	lost     bool
	lostSize int64
}

// packUsage describes the rows of a pack.
type packUsage struct {
	size    int64 // the indexed end, or -1 if the pack has no rows
	live    int64 // bytes of the entries that are not deleted
	deleted bool  // whether a deleted entry still has its row
}

// isMostlyDead reports whether less than a quarter of the pack is live.
func (u packUsage) isMostlyDead() bool { return 4*u.live < u.size }

// needsCount reports whether deletions may have changed the outcome of the last count. Appends
// cannot make a pack mostly dead.
func (s *packState) needsCount() bool {
	atWorst := packUsage{size: s.usage.size, live: s.usage.live - s.released}
	return !s.counted || s.released > 0 && atWorst.isMostlyDead()
}

// mustBeKept reports whether an earlier check prevents the removal of the pack for now.
func (s packState) mustBeKept() bool {
	return s.unknownBytes || s.unreadableGap && s.freeing.isScheduled()
}

// get returns a copy of a pack's state.
func (l *packLedger) get(pack uint64) packState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.packs[pack]
}

// update changes a pack's state, which it creates if necessary.
func (l *packLedger) update(pack uint64, change func(*packState)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.packs == nil {
		l.packs = map[uint64]packState{}
	}
	s := l.packs[pack]
	change(&s)
	l.packs[pack] = s
}

// updateExisting is like update, but does nothing if the pack was removed from the ledger.
func (l *packLedger) updateExisting(pack uint64, change func(*packState)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s, ok := l.packs[pack]; ok {
		change(&s)
		l.packs[pack] = s
	}
}

func (l *packLedger) add(pack uint64) { l.update(pack, func(*packState) {}) }

func (l *packLedger) remove(pack uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.packs, pack)
}

// filter returns the packs whose state satisfies keep, in order.
func (l *packLedger) filter(keep func(packState) bool) (list []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for pack, s := range l.packs {
		if keep(s) {
			list = append(list, pack)
		}
	}
	slices.Sort(list)
	return list
}

// snapshot returns a copy of all states.
func (l *packLedger) snapshot() map[uint64]packState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.packs)
}

// The delay before work on a pack is retried doubles. After a delay of more than maxWakingRetry,
// the disk may be asleep, so the retry also waits until the drive is in use.
const (
	firstPackRetry = time.Minute
	maxWakingRetry = 8 * time.Minute
	maxPackRetry   = 24 * time.Hour
)

// packRetry schedules the retries of failed work, on the monotonic clock.
type packRetry struct {
	at    time.Time // zero if no retry is scheduled
	delay time.Duration
}

func (b *packRetry) schedule() {
	b.delay = retry.Backoff{First: firstPackRetry, Max: maxPackRetry}.Next(b.delay)
	b.at = time.Now().Add(b.delay)
}

func (b *packRetry) isScheduled() bool { return !b.at.IsZero() }

// isDue reports whether a scheduled retry may run now.
func (b *packRetry) isDue(inUse bool) bool {
	return b.isScheduled() && !time.Now().Before(b.at) && (inUse || b.delay <= maxWakingRetry)
}

// isInUse reports whether shards have changed within about a minute.
func (p *packs) isInUse() bool {
	at := p.lastUse.Load()
	return at != nil && time.Since(*at) < time.Minute
}

// PackStatus describes how well a drive frees the space of deleted shards in packs.
type PackStatus struct {
	// Unfreed is the size in bytes of the deleted entries that may still use space, because the
	// file system has no holes or has returned an error.
	Unfreed int64
	// Cause is such an error. It is nil if the file system has no holes.
	Cause error
	// Moved is the size in bytes of the entries that compaction has copied since Open.
	Moved int64
}

// PackStatus returns the status of the drive's packs. It does no I/O.
func (d *Drive) PackStatus() PackStatus {
	status := PackStatus{Moved: d.packs.moved.Load()}
	noHoles := d.packs.isKnownToLackHoles()
	states := d.packs.ledger.snapshot()
	for _, pack := range slices.Sorted(maps.Keys(states)) {
		switch s := states[pack]; {
		case noHoles && s.counted:
			status.Unfreed += s.usage.size - max(s.usage.live-s.released, 0)
		case s.unfreed > 0 && !noHoles:
			status.Unfreed += s.unfreed
			status.Cause = s.freeError
		}
	}
	return status
}
