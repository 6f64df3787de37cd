package disk

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxSyncPause is the longest pause between two syncs of a drive's log.
	maxSyncPause = 4 * time.Millisecond
	// syncPauses is how many times as long as the last sync a pause may be.
	syncPauses = 8
	// paceFrom is the fewest waiting commits of which the syncs are spaced.
	paceFrom = 4
	// paceOver is the time over which the rate of commits is taken.
	paceOver = 50 * time.Millisecond
)

// syncPace spaces the syncs of a drive's log where many commit at once. Those whom a sync lets go are back together
// soon: were the log synced for the first of them, all others would wait for the next one, and nearly each commit
// would cost a sync of its own. Where few commit, nobody waits.
type syncPace struct {
	waiting atomic.Int32  // commits that wait for a sync
	begun   atomic.Uint64 // commits so far

	mu     sync.Mutex // guards the fields below
	since  time.Time  // when the present measurement of the rate began
	before uint64     // begun, then
	rate   float64    // commits in a second
}

// enter notes that a commit waits for a sync, until leave.
func (p *syncPace) enter() { p.begun.Add(1); p.waiting.Add(1) }
func (p *syncPace) leave() { p.waiting.Add(-1) }

// pause returns how long after a sync, which ended now and took as long as took, the next may begin.
func (p *syncPace) pause(now time.Time, took time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if past := now.Sub(p.since); past >= paceOver {
		begun := p.begun.Load()
		p.rate = float64(begun-p.before) / past.Seconds()
		p.since, p.before = now, begun
	}
	pause := min(syncPauses*took, maxSyncPause)
	if p.waiting.Load() < paceFrom || p.rate*pause.Seconds() < 2 {
		return 0 // hardly anybody would share the next sync on account of it
	}
	return pause
}
