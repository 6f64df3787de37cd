package node

import (
	"context"
	"errors"
	"time"

	"github.com/ostraka/ostraka/disk"
)

// The disks of an enclosure can return at each other's mount points. A path accepts only the drive
// that it is bound to, so the two paths then exchange their bindings. No drive is ever bound to both
// of them, so a drive and its copy cannot open together.

// exchangeTimeout limits the wait for the checks of the two paths, because a disk may hang.
const exchangeTimeout = time.Second

// followMovedDrive binds sl to the drive that its last check has found, if that drive has left
// another path. It reports whether it did. The caller must not hold any slot's check.
func (s *Set) followMovedDrive(sl *slot) bool {
	found := sl.unexpectedDrive()
	if found == nil {
		return false
	}
	from := s.claimant(found.Num)
	if from == nil || from == sl || from.current() != nil {
		return false
	}

	ctx, cancel := context.WithTimeout(s.ctx, exchangeTimeout)
	defer cancel()
	for _, each := range s.slots { // The fixed order prevents a deadlock.
		if each != sl && each != from {
			continue
		}
		if each.enter(ctx, "node.Check") != nil {
			return false
		}
		defer each.leave()
	}
	if sl.isBusy() || from.isBusy() || !s.exchangeBindings(sl, from, found.Drive) {
		return false
	}
	s.log.Warn("found a drive at another drive's path", "drive", found.Num, "path", sl.path, "previous", from.path)
	return true
}

// unexpectedDrive returns the identity that the last check has rejected as another drive's, or nil.
func (sl *slot) unexpectedDrive() *disk.Identity {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if status, ok := errors.AsType[*disk.StatusError](sl.err); ok && status.Status == disk.WrongDrive {
		return status.Identity
	}
	return nil
}

// exchangeBindings exchanges the drives of two slots if both drives have left, and from is bound to
// the drive moved. The caller must hold both slots' checks.
func (s *Set) exchangeBindings(to, from *slot, moved disk.ID) bool {
	s.mu.Lock() // This also keeps two exchanges from locking slots in opposite orders.
	defer s.mu.Unlock()
	to.mu.Lock()
	defer to.mu.Unlock()
	from.mu.Lock()
	defer from.mu.Unlock()
	if from.id != moved || !from.isVacated() || !to.isVacated() {
		return false
	}

	s.byNum.CompareAndSwap(from.num, from, to)
	s.byNum.CompareAndSwap(to.num, to, from)
	to.num, from.num = from.num, to.num
	to.id, from.id = from.id, to.id
	to.since, from.since = from.since, to.since
	to.history, from.history = from.history, to.history
	to.last, from.last = from.last, to.last
	to.device, from.device = from.device, to.device
	return true
}

// isVacated reports whether the slot's drive is offline only because it has left the path. The caller
// must hold sl.mu.
func (sl *slot) isVacated() bool {
	if !sl.bound || sl.drive != nil || sl.hold != nil || sl.rollback != nil {
		return false
	}
	state := stateOf(sl.err)
	return state == PathAbsent || state == PathEmpty || state == PathForeign
}
