package heal

import (
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/upkeep/work"
)

// ReasonDriveOffline is the reason recorded when a drive has been offline since the last integrity
// check. Unlike all other reasons to distrust that check, it can be cleared by checking only the
// affected drives. The string is stored on drives and sent between processes, so it must not
// change.
const ReasonDriveOffline = "a drive was away"

// Invalidations collects reasons to distrust the result of the last integrity check, and requests
// for a new check. Other components add to it, and the checker consumes it.
type Invalidations struct {
	*work.Env

	mu sync.Mutex // guards the fields below
	// reason is why the result of the last check is invalid. It is empty once it has been
	// persisted.
	reason  string
	offline map[uint16]bool // drives that were offline, not yet persisted
	// driveStateChanges counts how often a drive went offline or returned. If it changes during a
	// check, that check is invalid.
	driveStateChanges uint64
	checkRequested    bool // StartCheck was called
}

// NewInvalidations returns an empty Invalidations.
func NewInvalidations(env *work.Env) *Invalidations {
	return &Invalidations{Env: env, offline: make(map[uint16]bool)}
}

// StartCheck requests an integrity check that reads every shard. If such a check is already
// running, the new check starts after it. If the running check verifies only that shards exist, the
// new check replaces it.
func (d *Invalidations) StartCheck() {
	d.mu.Lock()
	d.checkRequested = true
	d.mu.Unlock()
	d.AskJobs.Kick()
}

// Invalidate invalidates the result of the last check until the next one finishes.
func (d *Invalidations) Invalidate(reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reason == "" || d.reason == ReasonDriveOffline {
		d.reason = reason
	}
}

// RecordOffline records that drives have been offline since the last check. Without arguments, it
// applies to all drives.
func (d *Invalidations) RecordOffline(driveNums ...uint16) {
	if layout := d.Layout(); len(driveNums) == 0 && layout != nil {
		for _, member := range layout.Drives() {
			driveNums = append(driveNums, member.Num)
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.driveStateChanges++
	for _, driveNum := range driveNums {
		d.offline[driveNum] = true
	}
	if d.reason == "" {
		d.reason = ReasonDriveOffline
	}
}

// Events returns how many times a drive was seen offline or returned.
func (d *Invalidations) Events() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.driveStateChanges
}

// CheckRequested reports whether a check has been requested and has not started.
func (d *Invalidations) CheckRequested() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.checkRequested
}

// ClearCheckRequest clears the request for a check. It is called once the check has started or the
// process that coordinates checks has been notified.
func (d *Invalidations) ClearCheckRequest() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checkRequested = false
}

// UnsavedReason returns the reason to distrust the last check, if that reason is not yet persisted.
// It also returns the drives that were offline, sorted.
func (d *Invalidations) UnsavedReason() (reason string, offline []uint16) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reason, slices.Sorted(maps.Keys(d.offline))
}

// MarkSaved clears the given reason and offline drives, as returned by UnsavedReason. It is called
// once they have been persisted or passed to the process that coordinates checks.
func (d *Invalidations) MarkSaved(reason string, offline []uint16) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.reason == reason {
		d.reason = ""
	}
	for _, driveNum := range offline {
		delete(d.offline, driveNum)
	}
}

// MarkAllSaved is like MarkSaved for all drives.
func (d *Invalidations) MarkAllSaved(reason string) {
	d.MarkSaved(reason, nil)
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.offline)
}
