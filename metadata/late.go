package metadata

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// lateFor is how long a drive that kept a read waiting is asked after the others.
const lateFor = time.Second

// lateDrives are those that kept a read waiting a moment ago. Were they asked first as before, every read would wait for a drive that
// hangs, until that is known to be out of service.
type lateDrives struct {
	until atomic.Int64 // none is late from then on, in nanoseconds

	mu sync.Mutex
	by map[uint16]int64 // until when each is
}

// note notes that a read waited for the drive in vain.
func (l *lateDrives) note(drive uint16, now func() time.Time) {
	t := now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil {
		l.by = make(map[uint16]int64)
	}
	for d, until := range l.by {
		if until <= t.UnixNano() {
			delete(l.by, d)
		}
	}
	l.by[drive] = t.Add(lateFor).UnixNano()
	l.until.Store(l.by[drive])
}

// last puts the positions of late drives behind the others.
func (l *lateDrives) last(order []int, drives []uint16, now func() time.Time) {
	until := l.until.Load()
	if until == 0 { // mostly none ever was
		return
	}
	t := now().UnixNano()
	if until <= t {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	late := func(pos int) int {
		if l.by[drives[pos]] > t {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(order, func(a, b int) int { return late(a) - late(b) })
}
