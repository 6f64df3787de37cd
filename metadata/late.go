package metadata

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// lateFor is how long a drive is queried last after it has delayed a read.
const lateFor = time.Second

// lateDrives tracks the drives that recently delayed a read, so that they are queried last.
// Otherwise, reads would keep waiting for a hung drive until it is marked offline.
type lateDrives struct {
	until atomic.Int64 // Unix nanoseconds after which no drive is late

	mu sync.Mutex
	by map[uint16]int64 // expiry time by drive
}

// record records that a read waited too long for the drive.
func (l *lateDrives) record(drive uint16, now func() time.Time) {
	t := now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.by == nil {
		l.by = make(map[uint16]int64)
	}
	maps.DeleteFunc(l.by, func(_ uint16, until int64) bool { return until <= t.UnixNano() })
	l.by[drive] = t.Add(lateFor).UnixNano()
	l.until.Store(l.by[drive])
}

// moveLast reorders a read's query order so that drives that recently delayed a read come last. The
// elements of the argument order are indexes into the argument drives.
func (l *lateDrives) moveLast(order []int, drives []uint16, now func() time.Time) {
	until := l.until.Load()
	if until == 0 { // common case: no drive was ever late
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
