package heal

import (
	"log/slog"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// Lost lists registers whose data has too few intact shards on all drives combined. A shard may
// still reappear, so these registers stay on the work lists until they are repaired, overwritten or
// deleted. A register is never removed because its data is lost.
//
// The list is persisted with the state of the integrity check. In a cluster, each process persists
// its own list separately.
type Lost struct {
	log *slog.Logger

	mu             sync.Mutex         // guards the fields below
	registers      []metadata.Address // at most MaxLost, in order of discovery
	truncated      bool               // more registers are lost than the list can hold
	dirty          bool               // the list has changed since it was persisted
	workListsEmpty bool               // the work lists of all drives were read and were empty
}

// NewLost returns an empty list.
func NewLost(log *slog.Logger) *Lost { return &Lost{log: log} }

// MaxLost is the maximum number of registers in the list.
const MaxLost = 10

// indexOf returns the index of a register in the list, or -1. The caller must hold l.mu.
func (l *Lost) indexOf(addr metadata.Address) int {
	return slices.IndexFunc(l.registers, func(other metadata.Address) bool { return sweep.Compare(&addr, &other) == 0 })
}

// remove removes a register from the list after it was repaired or deleted.
func (l *Lost) remove(addr metadata.Address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.indexOf(addr); i >= 0 {
		// Repair passes will rediscover any registers that did not fit.
		l.registers, l.truncated, l.dirty = slices.Delete(l.registers, i, i+1), false, true
	}
}

// add adds a register to the list.
func (l *Lost) add(addr metadata.Address) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.indexOf(addr) >= 0:
		return
	case len(l.registers) >= MaxLost:
		l.truncated = true
		return
	}
	l.registers, l.dirty, l.workListsEmpty = append(l.registers, addr), true, false
	l.log.Error("data is lost: too few intact shards remain", "bucket", addr.Bucket, "key", string(addr.Key))
}

// Cursors returns the list in its persistent form and marks it as persisted.
func (l *Lost) Cursors() (cursors []sweep.Cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = false
	for i := range l.registers {
		cursors = append(cursors, sweep.CursorOf(&l.registers[i]))
	}
	return cursors
}

// Take adds previously persisted entries to the list.
func (l *Lost) Take(cursors []sweep.Cursor) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, cursor := range cursors {
		if addr := cursor.Address(); addr != nil && l.indexOf(*addr) < 0 && len(l.registers) < MaxLost {
			l.registers = append(l.registers, *addr)
		}
	}
}

// Names returns the registers known to be lost. The result more is true if the list is incomplete.
func (l *Lost) Names() (list []metadata.Address, more bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.registers), l.truncated
}

// setWorkListsEmpty records whether a pass found the work lists of all drives empty.
func (l *Lost) setWorkListsEmpty(empty bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.workListsEmpty = empty
}

// Unkept reports whether the list needs to be persisted.
//
// It also clears the list if a pass found all work lists empty. A register with lost data stays on
// the work lists for as long as it exists, so empty work lists mean that the lost objects were
// deleted.
func (l *Lost) Unkept() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.registers) > 0 && l.workListsEmpty {
		l.registers, l.truncated, l.dirty = nil, false, true
	}
	return l.dirty
}

// KeepAgain marks the list as changed after a failed attempt to persist it.
func (l *Lost) KeepAgain() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = true
}
