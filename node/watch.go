package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// watch checks one path periodically until the Set is closed.
func (s *Set) watch(sl *slot) {
	defer close(sl.watched)
	timer := time.NewTimer(s.o.WatchEvery)
	defer timer.Stop()
	for {
		timer.Reset(tick.Next(s.o.WatchEvery))
		var faulted <-chan struct{}
		if d := sl.current(); d != nil {
			faulted = d.Faulted()
		}
		select {
		case <-s.ctx.Done():
			return
		case <-timer.C:
		case <-faulted:
		case <-sl.wake:
		}
		s.checkPath(sl)
	}
}

// Check checks every path immediately and waits for the result.
func (s *Set) Check() {
	var wg sync.WaitGroup
	for _, sl := range s.slots {
		wg.Go(func() { s.checkPath(sl) })
	}
	wg.Wait()
}

// checkPath checks one path. It closes a drive that has failed or disappeared, and opens one that
// has returned.
func (s *Set) checkPath(sl *slot) {
	if sl.enter(s.ctx, "node.Check") != nil {
		return
	}
	s.checkPathLocked(sl)
	sl.leave()

	if s.followMovedDrive(sl) && sl.enter(s.ctx, "node.Check") == nil {
		s.checkPathLocked(sl)
		sl.leave()
	}
}

// checkPathLocked is like checkPath, for a caller that holds sl.check.
func (s *Set) checkPathLocked(sl *slot) {
	if s.ctx.Err() != nil {
		return
	}
	if d := sl.current(); d != nil {
		s.checkOpenDrive(sl, d)
	} else if s.mayReopen(sl) {
		s.tryReopen(sl)
	}
}

// checkOpenDrive closes the slot's drive d if it was replaced or rolled back, or is missing or
// faulty.
func (s *Set) checkOpenDrive(sl *slot, d *disk.Drive) {
	if s.isReplaced(d.Num()) {
		_, _ = s.retire(s.ctx, sl, d) // retire itself logs a hanging drive.
		return
	}
	if why := s.checkRollback(sl.path, d); why != nil {
		s.closeRolledBack(sl, d, why)
		return
	}

	missing := d.Present()
	fault := d.Fault()
	if missing != nil || fault != nil {
		s.closeLostDrive(sl, d, fault, missing)
		return
	}
	if time.Since(sl.problemsChecked) >= problemInterval {
		sl.problemsChecked = time.Now()
		d.TestReads()
		s.checkReadOnly(sl, d)
	}
}

// problemInterval is the interval between two tests for failing reads and a read-only file system.
const problemInterval = 10 * time.Second

// checkReadOnly takes the open drive d out of service if its file system is read-only, so that the
// file system can be unmounted and repaired. If a quorum needs the drive's reads, it stays in service until
// a write fails. The caller must hold sl.check.
func (s *Set) checkReadOnly(sl *slot, d *disk.Drive) {
	readOnly := d.IsReadOnly()
	if readOnly && s.quarantineUnlessNeeded(d, readOnlyReason, syscall.EROFS) {
		s.closeLostDrive(sl, d, d.Fault(), nil)
		return
	}
	sl.mu.Lock()
	changed := sl.readOnly != readOnly
	sl.readOnly = readOnly
	sl.mu.Unlock()
	if changed && readOnly {
		s.log.Error("the file system of a drive has become read-only", "path", sl.path, "drive", d.Num())
	}
}

const readOnlyReason = "its file system is read-only"

// quarantineUnlessNeeded takes d out of service unless a quorum needs it, and reports whether it did.
func (s *Set) quarantineUnlessNeeded(d *disk.Drive, reason string, err error) bool {
	s.needMu.Lock()
	defer s.needMu.Unlock()
	if s.IsNeeded(d.Num()) {
		return false
	}
	d.Quarantine(reason, err)
	return true
}

// tryReopen puts the slot's offline drive back in service, if it opens.
func (s *Set) tryReopen(sl *slot) {
	sl.mu.Lock()
	before := sl.err
	sl.mu.Unlock()
	if status := disk.StatusOf(before); status == disk.Retired || status == disk.Corrupt {
		s.reinstateOnce(sl)
	}
	stateBefore := s.status(sl).State
	err := s.openSlot(s.ctx, sl)
	if err == nil {
		s.announceReturn(sl)
	} else if state := s.status(sl).State; state != stateBefore && s.ctx.Err() == nil {
		s.log.Warn("drive is still offline", "path", sl.path, "state", state, "cause", err)
	}
}

// announceReturn completes the return of a drive that was opened after the start. The caller must hold
// sl.check.
func (s *Set) announceReturn(sl *slot) {
	d := sl.current()
	if d == nil {
		return
	}
	s.log.Info("drive is back online", "path", sl.path, "drive", d.Num())
	s.mu.Lock()
	formed := s.formed
	s.mu.Unlock()
	if formed {
		if err := d.MarkFormed(s.ctx); err != nil {
			return // The drive is now quarantined, which the next check detects.
		}
	}
	if err := s.ensureNodeFile(sl.path, d.Identity()); err != nil {
		s.log.Warn("failed to write the node identity file to a drive", "path", sl.path, "drive", d.Num(), "cause", err)
	}
	if s.o.OnReturn != nil {
		s.o.OnReturn(d.Num())
	}
}

// closeLostDrive closes a drive that is faulty or missing. The arguments f and missing are the
// results of Drive.Fault and Drive.Present, and at least one of them is not nil.
func (s *Set) closeLostDrive(sl *slot, d *disk.Drive, f *disk.Fault, missing error) {
	err := missing
	if f != nil {
		err = faultError{f}
	} else {
		d.Quarantine(missing.Error(), missing)
	}
	if !sl.setOffline(d, err, s.o.Now()) {
		return // Another goroutine has already removed the drive from the slot.
	}
	defer sl.setClosed()
	if f != nil {
		sl.recordFault(f, missing == nil)
	}

	s.log.Error("drive went offline", "path", sl.path, "drive", d.Num(), "state", s.status(sl).State, "cause", err)
	if cerr := d.Close(s.ctx); cerr != nil {
		s.log.Warn("an offline drive did not close cleanly", "path", sl.path, "cause", cerr)
	}
	if f != nil && vfsx.NoRoom(f.Err) {
		s.removeLeftovers(sl.path)
	}
	if s.o.OnLost != nil {
		s.o.OnLost(d.Num(), err)
	}
}

// faultError describes a drive that has a fault. Its text is only the fault's reason, which already
// includes the cause.
type faultError struct{ fault *disk.Fault }

func (e faultError) Error() string        { return e.fault.Reason }
func (e faultError) Unwrap() error        { return errs.E("node", errs.Drive, e.fault.Reason) }
func (e faultError) Is(target error) bool { return errors.Is(e.fault.Err, target) }

// recordFault decides when a drive that went offline with the fault f is reopened. The argument present
// is false if its directory has disappeared.
func (sl *slot) recordFault(f *disk.Fault, present bool) {
	sl.mu.Lock()
	defer sl.mu.Unlock()
	switch {
	case vfsx.NoRoom(f.Err):
		sl.full = present
	case vfsx.IsNotExist(f.Err), vfsx.Exhausted(f.Err): // The disk has not failed.
	default:
		sl.history.failed(time.Now(), f.Reason)
	}
}

// removeLeftovers frees the space of incomplete compactions on the drive at path, which is closed
// because its disk is full.
func (s *Set) removeLeftovers(path string) {
	freed, err := disk.RemoveLeftovers(s.fs, path, s.log, s.o.Disk.MetadataDirs...)
	if err != nil {
		s.log.Warn("failed to remove incomplete files from a full drive", "path", path, "cause", err)
	} else if freed > 0 {
		s.log.Info("removed incomplete files from a full drive", "path", path, "bytes", freed)
	}
}

// mayReopen reports whether the slot's offline drive may be reopened.
func (s *Set) mayReopen(sl *slot) bool {
	sl.mu.Lock()
	rollback := sl.rollback
	reopenAt := sl.history.reopenAt
	full := sl.full
	hold := sl.hold
	sl.mu.Unlock()
	switch {
	case hold != nil || sl.isBusy():
		return false
	case rollback != nil:
		s.showRollback(sl, rollback)
		return false
	case time.Now().Before(reopenAt):
		// If the disk is unmounted, the attempt does no harm, and updates the state of the path.
		return s.checkMounted(sl) != nil
	case full:
		home, err := disk.DatabaseHome(s.fs, sl.path, s.o.Disk.MetadataDirs)
		noInodes := s.lacksInodes(sl.path) || err == nil && home != sl.path && s.lacksInodes(home)
		sl.mu.Lock()
		sl.noInodes = noInodes
		sl.mu.Unlock()
		return err == nil && !noInodes && s.hasFreeSpace(sl.path) && (home == sl.path || s.hasFreeSpace(home))
	}
	return true
}

// checkMounted returns an error if the slot's directory or metadata location is missing or empty.
func (s *Set) checkMounted(sl *slot) error {
	fsys := sl.newCalls().WrapChecks(s.fs)
	switch in := disk.Inspect(fsys, sl.path); in.Status {
	case disk.Missing:
		return in.Err
	case disk.Empty:
		return &disk.StatusError{Path: sl.path, Status: disk.Empty, Detail: "is empty; check that its disk is mounted"}
	}
	if _, err := disk.DatabaseHome(fsys, sl.path, s.o.Disk.MetadataDirs); disk.StatusOf(err) == disk.Missing {
		return err
	}
	return nil
}

// Reopen opens an offline drive at an operator's request, without waiting for the next automatic
// attempt, and discards the drive's recorded failures. path must have been passed to OpenSet. For a
// drive that an operator has quarantined, use Release.
func (s *Set) Reopen(ctx context.Context, path string) error {
	const op = "node.Reopen"
	i := slices.IndexFunc(s.slots, func(sl *slot) bool { return sl.path == path })
	if i < 0 {
		return errs.E(op, errs.NotFound, "no such drive")
	}
	sl := s.slots[i]
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	defer sl.leave()
	return s.reopen(ctx, op, sl)
}

// reopen is like Reopen, for a caller that holds sl.check.
func (s *Set) reopen(ctx context.Context, op string, sl *slot) error {
	// The first check closes a drive that has just failed. The second opens the drive, once nothing
	// holds it back.
	sl.rechecked = false
	sl.problemsChecked = time.Time{}
	s.checkPathLocked(sl)
	if d := sl.current(); d != nil {
		d.ClearReadProblem()
		sl.allowReopening()
	} else {
		if err := sl.checkIdle(); err != nil {
			return err
		}
		sl.allowReopening()
		s.checkPathLocked(sl)
	}

	sl.mu.Lock()
	defer sl.mu.Unlock()
	var status *disk.StatusError
	if sl.drive == nil && errors.As(sl.err, &status) {
		// Make the details public, so that the operator sees what to do.
		return &errs.Error{Op: op, Kind: errs.KindOf(sl.err), Msg: status.Error(), Err: sl.err}
	}
	if sl.drive == nil {
		return errs.Wrap(op, sl.err)
	}
	return ctx.Err()
}
