package heal

import (
	"log/slog"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// Lost lists the first few registers whose data is lost, and the first few whose loss is written
// off. A shard may still reappear, so lost registers stay on the work lists until they are repaired,
// overwritten, deleted or written off. A register is never removed because its data is lost.
//
// The lists are persisted with the state of the integrity check. In a cluster, each process persists
// its own lists separately.
type Lost struct {
	log        *slog.Logger
	bucketName func(id uint64) string

	mu                        sync.Mutex         // guards the fields below
	lostRegisters, writtenOff []metadata.Address // each at most MaxLost, in order of discovery
	truncated                 bool               // more registers are lost than the list can hold
	dirty                     bool               // a list has changed since it was persisted
}

// MaxLost is the maximum number of registers in a list.
const MaxLost = 10

func indexOf(list []metadata.Address, addr metadata.Address) int {
	return slices.IndexFunc(list, func(other metadata.Address) bool { return sweep.Compare(&addr, &other) == 0 })
}

// setListed adds a register to a list if there is room, or removes it. It reports whether the list
// has changed. The caller must hold l.mu.
func (l *Lost) setListed(list *[]metadata.Address, addr metadata.Address, listed bool) bool {
	switch i := indexOf(*list, addr); {
	case listed && i < 0 && len(*list) < MaxLost:
		*list = append(*list, addr)
	case !listed && i >= 0:
		*list = slices.Delete(*list, i, i+1)
	default:
		return false
	}
	l.dirty = true
	return true
}

// remove removes a register from the lost ones.
func (l *Lost) remove(addr metadata.Address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setListed(&l.lostRegisters, addr, false)
}

// add adds a register to the lost ones.
func (l *Lost) add(addr metadata.Address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.setListed(&l.lostRegisters, addr, true) {
		l.log.Error("data is lost: too few intact shards remain", "bucket", l.bucketName(addr.Bucket), "key", string(addr.Key))
	}
	l.truncated = l.truncated || indexOf(l.lostRegisters, addr) < 0
}

func (l *Lost) setWrittenOff(addr metadata.Address, writtenOff bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.setListed(&l.writtenOff, addr, writtenOff)
}

func (l *Lost) resetTruncated() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.truncated = false
}

// Cursors returns the lists in their persistent form and marks them as persisted.
func (l *Lost) Cursors() (lost, writtenOff []sweep.Cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = false
	for i := range l.lostRegisters {
		lost = append(lost, sweep.CursorOf(&l.lostRegisters[i]))
	}
	for i := range l.writtenOff {
		writtenOff = append(writtenOff, sweep.CursorOf(&l.writtenOff[i]))
	}
	return lost, writtenOff
}

// Restore adds previously persisted entries to the lists.
func (l *Lost) Restore(lost, writtenOff []sweep.Cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for list, cursors := range map[*[]metadata.Address][]sweep.Cursor{&l.lostRegisters: lost, &l.writtenOff: writtenOff} {
		for _, cursor := range cursors {
			if addr := cursor.Address(); addr != nil {
				l.setListed(list, *addr, true)
			}
		}
	}
}

// Addresses returns the registers known to be lost. The result more is true if the list is
// incomplete.
func (l *Lost) Addresses() (list []metadata.Address, more bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.lostRegisters), l.truncated
}

// WrittenOff returns the first few registers whose loss is written off.
func (l *Lost) WrittenOff() []metadata.Address {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.writtenOff)
}

// NeedsSaving reports whether the lists need to be persisted.
func (l *Lost) NeedsSaving() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dirty
}

// MarkUnsaved marks the lists as changed after a failed attempt to persist them.
func (l *Lost) MarkUnsaved() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = true
}
