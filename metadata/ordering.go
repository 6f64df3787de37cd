package metadata

import (
	"sync"
	"time"
)

// This file keeps a round from overtaking this process's previous round on the same key. It affects
// only the timing of messages, so safety does not depend on it.
//
// A write returns at its quorum, while its Accept may still be on the way to the other drives. If the
// next Prepare reaches such a drive first, the drive rejects that Accept. If the key has older
// versions, the drive then also misses every later write, until healing has verified all of them.

// maxOrderingDelay limits how long a message waits for the drive's reply to the previous Accept, so
// that a distant drive does not fall further behind with each write. If a drive lags by this much,
// its messages are only sent in order, and can again overtake each other.
const maxOrderingDelay = 10 * time.Millisecond

// lateReplies has a channel for each drive whose reply to an Accept was outstanding when the write
// returned. The channel is closed when the reply arrives, or when the write stops waiting for it. The
// map is not modified after it has been published.
type lateReplies map[uint16]chan struct{}

// lateRounds holds the lateReplies of the last round on each key, while that round waits for slow
// drives. The zero value is ready to use.
type lateRounds struct {
	mu    sync.Mutex // guards byKey
	byKey map[string]*round
}

// add publishes r.late, and replaces the previous round on r's key.
func (l *lateRounds) add(r *round) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey == nil {
		l.byKey = make(map[string]*round)
	}
	l.byKey[r.key] = r
}

// remove removes r, unless a later round has replaced it.
func (l *lateRounds) remove(r *round) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byKey[r.key] == r {
		delete(l.byKey, r.key)
	}
}

// replies returns the outstanding replies of the last round on a key, or nil.
func (l *lateRounds) replies(key string) lateReplies {
	l.mu.Lock()
	defer l.mu.Unlock()
	if r := l.byKey[key]; r != nil {
		return r.late
	}
	return nil
}

// publishLateReplies lets the next round on the key wait for the drives that have not replied to this
// round's Accept.
func (r *round) publishLateReplies() {
	r.late = make(lateReplies)
	for pos, drive := range r.g.Drives {
		isCatchingUp := r.tried != nil && r.tried[pos]
		if !r.p.responded[pos] && (!r.p.behind[pos] || isCatchingUp) {
			r.late[drive] = make(chan struct{})
		}
	}
	r.c.ordering.add(r)
}

// releaseDrive lets the next round's messages to a drive proceed. It may be called repeatedly.
func (r *round) releaseDrive(drive uint16) {
	if r.late.isOutstanding(drive) {
		close(r.late[drive])
	}
}

// releaseAllDrives undoes publishLateReplies.
func (r *round) releaseAllDrives() {
	r.c.ordering.remove(r)
	for drive := range r.late {
		r.releaseDrive(drive)
	}
}

// isOutstanding reports whether the drive's reply has yet to arrive.
func (l lateReplies) isOutstanding(drive uint16) bool {
	replied, ok := l[drive]
	if !ok {
		return false
	}
	select {
	case <-replied:
		return false
	default:
		return true
	}
}

// startInOrder starts a call to a drive, after that drive has replied to the previous round's Accept
// or maxOrderingDelay has passed. It does not block.
func (r *round) startInOrder(drive uint16, replica Replica, call Call) {
	if !r.previous.isOutstanding(drive) {
		r.c.start(replica, call)
		return
	}

	replied := r.previous[drive]
	limit := time.NewTimer(maxOrderingDelay)
	r.c.work.Go(func() {
		defer limit.Stop()
		select {
		case <-replied:
		case <-limit.C:
		}
		r.c.start(replica, call)
	})
}
