package node

import (
	"context"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// slot is one configured path and its drive, if any.
type slot struct {
	path  string
	spare bool          // The path is one of Options.Spares.
	wake  chan struct{} // capacity 1; triggers an immediate check

	// check is a semaphore that serializes the checks of the path. It is held during I/O.
	check chan struct{}
	// rechecked is true once the retired drive at the path has been verified again, and recheckErr is
	// why it stayed retired. Both are guarded by check.
	rechecked  bool
	recheckErr error

	// mu guards the fields below.
	mu    sync.Mutex
	drive *disk.Drive // the open drive, or nil
	// bound is true once a drive has been open at this path. Only that drive, identified by the id
	// field, is then accepted here.
	bound bool
	num   uint16 // number of the drive last seen here, or 0
	id    disk.ID
	err   error     // why the drive is not open
	since time.Time // when the drive went offline, or zero
	// If sticky is true, the drive is not reopened automatically. Its directory must first
	// disappear and return, or an operator must request the reopening.
	sticky bool
	full   bool        // If full is true, the drive is not reopened until its disk has free space.
	hold   *disk.Hold  // quarantined by an operator
	last   *disk.Drive // the previous drive, which may still have hanging operations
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

// setOnline makes d the slot's open drive, so that requests can reach it.
func (sl *slot) setOnline(d *disk.Drive) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.drive = d
	sl.bound = true
	sl.num = d.Num()
	sl.id = d.Identity().Drive
	sl.err = nil
	sl.since = time.Time{}
	sl.sticky = false
	sl.full = false
}

// setOffline removes drive d from the slot and records err as the reason. It returns false if
// another goroutine has already removed the drive. The goroutine that removes a drive must close
// it.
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
	return true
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
