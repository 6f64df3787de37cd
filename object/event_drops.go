package object

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// DropMemory is how long a DropLog reports a bucket after its last dropped event.
const DropMemory = time.Hour

// EventDrop states that a bucket's notification events were dropped recently.
type EventDrop struct {
	Bucket string
	Owner  string // canonical ID
	last   time.Time
}

func (d EventDrop) isExpired() bool { return time.Since(d.last) >= DropMemory }

// DropLog tracks the buckets whose notification events were dropped. The zero value is ready for use,
// and is safe for concurrent use.
type DropLog struct {
	mu      sync.Mutex // guards buckets
	buckets map[string]EventDrop
}

// Record notes that an event of the same bucket as e was dropped.
func (l *DropLog) Record(e *Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.buckets == nil {
		l.buckets = map[string]EventDrop{}
	}
	l.buckets[e.Bucket] = EventDrop{Bucket: e.Bucket, Owner: e.Owner, last: time.Now()}
}

// Recent returns the buckets with a drop within DropMemory, in no particular order. It removes the
// others from the log.
func (l *DropLog) Recent() []EventDrop {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.buckets, func(_ string, d EventDrop) bool { return d.isExpired() })
	return slices.Collect(maps.Values(l.buckets))
}

// DroppedEvents returns the buckets in which a write has recently displaced a pending event.
func (s *Store) DroppedEvents() []EventDrop { return s.stats.drops.Recent() }
