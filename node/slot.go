package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// slot is one configured path and its drive, if any.
type slot struct {
	path  string
	spare bool          // The path is one of Options.Spares.
	wake  chan struct{} // capacity 1; triggers an immediate check

	watched chan struct{} // closed when the watcher has exited; nil if there is none

	// check is a semaphore that serializes the checks of the path. It is held during I/O.
	check chan struct{}
	// rechecked is true once the retired drive at the path has been verified again, and recheckErr is
	// why it stayed retired. Both are guarded by check.
	rechecked  bool
	recheckErr error
	// problemsChecked is when the watcher last tested for failing reads and a read-only file system. It is
	// guarded by check.
	problemsChecked time.Time
	// staysRetired is the identity of that drive if it has failed the verification.
	staysRetired atomic.Pointer[disk.Identity]
	// lostWrites is true if the open drive has a rollback that the operator has not acknowledged.
	lostWrites atomic.Bool

	// mu guards the fields below.
	mu    sync.Mutex
	drive *disk.Drive // the open drive, or nil
	// bound is true once a drive has been open at this path. Only that drive, identified by the id
	// field, is then accepted here, unless followMovedDrive changes the binding.
	bound bool
	num   uint16 // number of the drive last seen here, or 0
	id    disk.ID
	err   error     // why the drive is not open
	since time.Time // when the drive went offline, or zero
	// erased is the ID of the last drive at this path that EraseSecrets has erased, or zero.
	erased disk.ID
	// rollback is why a drive that was rolled back is offline. Only an operator can reopen it.
	rollback error
	full     bool       // If full is true, the drive is not reopened until its disk has free space.
	noInodes bool       // If full is true, this tells whether the disk is short of inodes.
	hold     *disk.Hold // quarantined by an operator
	history  failureHistory
	last     *disk.Drive // the previous drive, which may still have hanging operations
	closing  bool        // The previous drive is being closed.
	closed   bool        // The Set is closed.

	// calls counts the file system calls of the open drive, or else of the last attempt to open one.
	calls *vfsx.Calls
	stall vfsx.Stall // the last result of polling calls
	// writesHung and readOnly describe the open drive.
	writesHung, readOnly bool
	device               devices.Device // where the drive was when it was last opened
}

// current returns the slot's open drive, or nil.
func (sl *slot) current() *disk.Drive {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.drive
}

// enter acquires sl.check. It fails if ctx is done first, for example because a check of the path
// hangs.
func (sl *slot) enter(ctx context.Context, op string) error {
	select {
	case sl.check <- struct{}{}:
		return nil
	case <-ctx.Done():
		return &errs.Error{Op: op, Kind: errs.Timeout, Msg: "the drive's directory is not responding", Err: ctx.Err()}
	}
}

// leave releases sl.check.
func (sl *slot) leave() { <-sl.check }

// setOnline makes d the slot's open drive, so that requests can reach it. It returns false if the Set
// is closed.
func (sl *slot) setOnline(d *disk.Drive, device devices.Device) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.closed {
		return false
	}
	sl.drive = d
	sl.bound = true
	sl.num = d.Num()
	sl.id = d.Identity().Drive
	sl.err = nil
	sl.since = time.Time{}
	sl.full = false
	sl.writesHung = false
	sl.readOnly = false
	sl.device = device
	sl.history.wentOnline(time.Now())
	return true
}

// allowReopening removes the conditions that keep the watcher from opening the drive, except for an
// operator's quarantine. It also discards the drive's failures.
func (sl *slot) allowReopening() {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.rollback = nil
	sl.full = false
	sl.history = failureHistory{online: sl.history.online}
}

// setOffline removes drive d from the slot and records err as the reason. It returns false if
// another goroutine has already removed the drive. The goroutine that removes a drive must close
// it, and then call setClosed.
func (sl *slot) setOffline(d *disk.Drive, err error, now time.Time) bool {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if sl.drive != d {
		return false
	}
	sl.drive = nil
	sl.err = err
	sl.since = now
	sl.last = d
	sl.closing = true
	return true
}

// setClosed records that the drive that setOffline has removed is closed.
func (sl *slot) setClosed() {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.closing = false
}

// recordSeenDrive records which drive was found at the path, for status reports, unless the slot
// expects a specific drive.
func (sl *slot) recordSeenDrive(id *disk.Identity) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if !sl.bound {
		sl.num = id.Num
		sl.id = id.Drive
	}
}
