package metadata

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxNewKeyBytes limits the memory of a newKeyLog. The whole log fits into one RowsReply.
	maxNewKeyBytes = 4 << 20
	// newKeyOverhead is the memory of a log entry without its key.
	newKeyOverhead = 80
	// newKeyLifetime is how long a newKeyLog stays active after it was last read.
	newKeyLifetime = 10 * time.Minute
)

// newKeyLog remembers the addresses of the rows that a drive has recently created, so that a mover can
// keep its reconfig.KeyList complete without scanning again. It is active only while it is being read.
// Safety does not depend on it, because the mover also compares digests.
type newKeyLog struct {
	active atomic.Bool

	mu        sync.Mutex // guards the fields below, and changes of active
	first     uint64     // position of addresses[0]
	addresses []Address
	size      int
	lastRead  time.Time
}

// add records a row after it has been written. If the log is not active yet, any scan that starts after
// its activation sees the row.
func (l *newKeyLog) add(addr *Address, now func() time.Time) {
	if !l.active.Load() {
		return
	}
	entry := *addr
	entry.Key = bytes.Clone(addr.Key)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.addresses = append(l.addresses, entry)
	l.size += newKeyOverhead + len(entry.Key)
	switch {
	case now().Sub(l.lastRead) > newKeyLifetime:
		l.active.Store(false)
		l.discard(len(l.addresses))
	case l.size > maxNewKeyBytes:
		l.discard((len(l.addresses) + 3) / 4)
	}
}

// discard drops the oldest entries. The caller holds l.mu.
func (l *newKeyLog) discard(count int) {
	for i := range count {
		l.size -= newKeyOverhead + len(l.addresses[i].Key)
	}
	l.first += uint64(count)
	l.addresses = slices.Clone(l.addresses[count:])
}

// since activates the log, and returns the addresses from a position on.
func (l *newKeyLog) since(position uint64, now time.Time) *RowsReply {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.active.Load() {
		// Starting at the current time keeps the positions of an earlier process invalid.
		l.discard(len(l.addresses))
		l.first = max(l.first+2, uint64(now.UnixNano()))
		l.active.Store(true)
	}
	l.lastRead = now

	reply := &RowsReply{Position: l.first + uint64(len(l.addresses))}
	if position < l.first || position > reply.Position {
		reply.Gap = true
		return reply
	}
	for _, addr := range l.addresses[position-l.first:] {
		reply.Rows = append(reply.Rows, RegisterRow{Address: addr})
	}
	return reply
}
