package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// SetRetired sets the function that reports whether a drive has been permanently retired from the
// cluster. f is called before a drive is opened and on every check of an open drive, and must not
// block. Open drives that are retired are closed before SetRetired returns. If they hang, they are
// fenced off and abandoned.
func (s *Set) SetRetired(f func(num uint16) bool) {
	s.replaced.Store(&f)
	var wg sync.WaitGroup
	for _, d := range s.Open() {
		if s.isReplaced(d.Num()) {
			wg.Go(func() { _ = s.Retire(s.ctx, d.Num()) }) // Retire itself logs a hanging drive.
		}
	}
	wg.Wait()
}

func (s *Set) isReplaced(num uint16) bool {
	s.mu.Lock()
	gone := s.retired[num]
	s.mu.Unlock()
	f := s.replaced.Load()
	return gone || f != nil && (*f)(num)
}

// Retire permanently takes drive num out of service. It closes the drive, and this process never
// opens it again. It is not an error if the drive is not on this node.
//
// If Retire returns nil, no operation is in flight on the drive. An error of kind errs.Timeout
// means that the drive hangs. The drive is fenced off even then, so the hanging operations can
// neither return results nor change records.
func (s *Set) Retire(ctx context.Context, num uint16) error {
	s.mu.Lock()
	s.retired[num] = true
	sl := s.claimant(num)
	s.mu.Unlock()
	if sl == nil {
		return nil
	}
	sl.mu.Lock()
	wasLastOpen := sl.bound && sl.num == num
	sl.mu.Unlock()
	if wasLastOpen {
		s.handOverLostWrites(ctx, sl)
	}
	if d := sl.current(); d != nil && d.Num() == num {
		if taken, err := s.retire(ctx, sl, d); taken {
			return err
		}
	}
	return sl.settle(ctx, "node.Retire", num)
}

// settle waits until drive num, which was removed from the slot, is closed and has no operations in
// flight.
func (sl *slot) settle(ctx context.Context, op string, num uint16) error {
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	sl.leave()
	sl.mu.Lock()
	d := sl.last
	sl.mu.Unlock()
	if d != nil && d.Num() == num {
		return errs.Wrap(op, d.Settle(ctx))
	}
	return nil
}

// markTimeout is the timeout for updating the identity of a drive that is being taken out of
// service.
const markTimeout = 5 * time.Second

// retire permanently closes drive d, which is open at the path of sl. It works even while the
// periodic check of that path is hanging. The first result is false if another goroutine is already
// closing the drive.
func (s *Set) retire(ctx context.Context, sl *slot, d *disk.Drive) (taken bool, err error) {
	s.handOverLostWrites(ctx, sl)

	// The control plane is authoritative. Marking the drive only helps an operator who finds the
	// disk later.
	mark, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if err := d.SetRetired(mark, disk.ReasonRemoved); err != nil {
		s.log.Warn("failed to mark a replaced drive as retired", "path", sl.path, "drive", d.Num(), "cause", err)
	}
	taken, err = s.remove(ctx, sl, d, disk.ReasonRemoved, &disk.StatusError{Path: sl.path, Status: disk.Replaced, Detail: describeReplaced(d.Num())})
	sl.mu.Lock()
	if sl.num == d.Num() {
		sl.bound = false // Any drive that appears here later is a different one.
	}
	sl.mu.Unlock()
	return taken, err
}

// describeReplaced returns the detail of the status disk.Replaced. At startup, such a drive is either
// rejected, or opened and retired once the control plane has loaded. Both must give the same advice.
func describeReplaced(num uint16) string {
	return fmt.Sprintf("is drive %d, which was replaced, drained or force-removed and cannot return to service; "+
		"keep its files until the rebuild is verified", num)
}

// remove takes the open drive d out of service at an operator's request, and closes it.
func (s *Set) remove(ctx context.Context, sl *slot, d *disk.Drive, reason string, why error) (taken bool, err error) {
	d.Quarantine(reason, nil)
	if !sl.setOffline(d, why, s.o.Now()) {
		return false, nil // The watcher took the drive first and closes it.
	}
	defer sl.setClosed()
	sl.allowReopening()
	s.log.Info("drive went offline", "path", sl.path, "drive", d.Num(), "state", s.status(sl).State, "cause", reason)
	err = d.Retire(ctx, reason)
	if err != nil {
		s.log.Warn("a drive that was taken out of service did not close cleanly", "path", sl.path, "drive", d.Num(), "cause", err)
	}
	if s.o.OnLost != nil {
		s.o.OnLost(d.Num(), why)
	}
	return true, err
}

// Adopt formats the empty directory at path as a drive of this cluster, with the drive ID and
// number of the given identity. It then opens the drive and reports it through Options.OnReturn.
// The path must have been passed to OpenSet. A directory with other contents is rejected, unless
// it is a retired drive that PrepareRebuild has prepared for this identity.
//
// Adopt is idempotent. If the directory already contains that drive, in any state that a crash can
// leave, Adopt finishes formatting the drive and opens it.
//
// The caller must be sure that the drive has never served a request, because a blank drive with the
// same ID would contradict its earlier votes. If the Set itself has evidence that the drive existed,
// Adopt acts like OpenAdopted.
func (s *Set) Adopt(ctx context.Context, path string, want disk.Identity) error {
	return s.adopt(ctx, path, want, true)
}

// ErrDriveAbsent means that the directory of a drive that may have been in service is empty.
var ErrDriveAbsent = errs.E("node.Adopt", errs.Drive, "the directory is empty, but the drive may already have been in service, "+
	"so it is not formatted again; mount its disk, or replace the drive with `ostraka admin drive replace`")

// OpenAdopted is like Adopt, but never formats. If the directory is empty, it returns ErrDriveAbsent.
// If the drive is already open, path need not be a drive path any more.
func (s *Set) OpenAdopted(ctx context.Context, path string, want disk.Identity) error {
	if d, ok := s.Local(want.Num); ok && d.Identity().Drive == want.Drive {
		path = d.Path()
	}
	return s.adopt(ctx, path, want, false)
}

func (s *Set) adopt(ctx context.Context, path string, want disk.Identity, mayFormat bool) error {
	const op = "node.Adopt"
	i := slices.IndexFunc(s.slots, func(sl *slot) bool { return sl.path == path })
	switch {
	case i < 0:
		return errs.E(op, errs.NotFound, "the path is not a configured drive path; add it to the configuration and restart")
	case want.Drive.IsZero() || want.Num == 0:
		return errs.E(op, errs.Invalid, "a drive requires an ID and a number")
	case s.isReplaced(want.Num):
		return errs.E(op, errs.Invalid, fmt.Sprintf("drive %d is retired, and its number cannot be reused", want.Num))
	case s.Forming():
		return errs.E(op, errs.Unavailable, "the cluster is still initializing")
	}
	sl := s.slots[i]
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	defer sl.leave()
	sl.mu.Lock()
	d, known, num := sl.drive, sl.bound, sl.num
	sl.mu.Unlock()
	if d != nil {
		if d.Identity().Drive == want.Drive {
			return errs.Wrap(op, d.MarkFormed(ctx))
		}
		return errs.E(op, errs.Exists, fmt.Sprintf("cannot format the directory: drive %d is in service at that path", d.Num()))
	}
	if moved, ok := s.Local(want.Num); ok && moved.Identity().Drive == want.Drive {
		return errs.Wrap(op, moved.MarkFormed(ctx)) // Its disk is now mounted at another path.
	}
	if known && num != want.Num && !s.isReplaced(num) {
		return errs.E(op, errs.Conflict, fmt.Sprintf("the path belongs to drive %d, which has not been replaced; if the directory is empty, check that its disk is mounted", num))
	}
	if err := sl.checkIdle(); err != nil {
		return err
	}
	formattedHere := known && num == want.Num
	if err := s.format(sl, want, mayFormat && !formattedHere && !s.hasExisted(want)); err != nil {
		return errs.Wrap(op, err)
	}
	sl.mu.Lock()
	sl.bound, sl.num, sl.id = true, want.Num, want.Drive
	sl.hold = nil
	sl.mu.Unlock()
	err := s.reopen(ctx, op, sl)
	s.inheritLostWrites(ctx, sl)
	return err
}

// hasExisted reports whether this process has found the drive at any path, or the drive has ever
// reported a promise ceiling.
func (s *Set) hasExisted(id disk.Identity) bool {
	if s.reportedCeiling(id.Num) > 0 {
		return true
	}
	sl := s.claimant(id.Num)
	if sl == nil {
		return false
	}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	return sl.id == id.Drive
}

// format writes the identity to an empty directory, unless the directory already has it.
func (s *Set) format(sl *slot, want disk.Identity, mayFormat bool) error {
	in := disk.Inspect(s.fs, sl.path)
	switch {
	case in.Status == disk.Identified && in.Identity.Cluster == s.Cluster() && in.Identity.Drive == want.Drive && in.Identity.Num == want.Num:
		return nil
	case in.Status == disk.Identified && s.isPredecessor(in.Identity, want):
		return s.rebuild(sl, want, mayFormat)
	case in.Status == disk.Identified:
		return &disk.StatusError{Path: sl.path, Status: disk.Occupied, Identity: in.Identity,
			Detail: fmt.Sprintf("is already drive %d of cluster %s, so it was not formatted", in.Identity.Num, in.Identity.Cluster)}
	case in.Status != disk.Empty:
		return in.Err
	case !mayFormat:
		sl.recordSeenDrive(&want) // The path must not look like an unused spare.
		return ErrDriveAbsent
	}
	// Founders lists the cluster's original drives, and does not include the new one. A later start
	// therefore recognizes that this drive is joining an existing cluster, not creating a new one.
	return disk.Format(s.fs, sl.path, disk.Identity{Cluster: s.Cluster(), Drive: want.Drive, Num: want.Num, Founders: s.founders,
		Created: s.o.Now().UTC().Truncate(time.Second), MetadataDir: s.MetadataDirFor(sl.path)})
}

// Quarantine takes drive num out of service at an operator's request, until Release is called. The
// quarantine is recorded in the drive's identity, so it survives restarts and moves with the drive.
// If it cannot be recorded, the drive is still taken out of service, and the error explains that a
// restart will undo this.
func (s *Set) Quarantine(ctx context.Context, num uint16, why string) error {
	const op = "node.Quarantine"
	sl, err := s.slotOf(op, num)
	if err != nil {
		return err
	}
	hold := disk.Hold{Why: why, At: s.o.Now().UTC()}
	sl.mu.Lock()
	sl.hold = &hold // prevents the drive from being opened
	d, id := sl.drive, sl.id
	sl.mu.Unlock()
	var noted, closed error
	if d == nil {
		noted = s.writeHold(ctx, op, sl, id, &hold)
		d = sl.current() // It may have been opened concurrently.
	}
	if d != nil {
		mark, cancel := context.WithTimeout(ctx, markTimeout)
		noted = d.SetHold(mark, hold)
		cancel()
		taken, err := s.remove(ctx, sl, d, "quarantined by an operator: "+why, &disk.StatusError{Path: sl.path, Status: disk.Held,
			Detail: fmt.Sprintf("(drive %d) was quarantined by an operator: %s; release it to use it again", num, why)})
		if closed = err; !taken {
			closed = sl.settle(ctx, op, num)
		}
	}
	if noted != nil {
		noted = &errs.Error{Op: op, Kind: errs.Drive, Msg: "the drive is out of service, but the quarantine could not be saved on it, so a restart will put it back in service", Err: noted}
	}
	return errors.Join(noted, closed)
}

// Release lifts a drive's quarantine, whether an operator requested it or it was automatic, and
// opens the drive. If the drive is in service, or offline because it was rolled back, Release also
// acknowledges its lost writes (see PathStatus.LostWrites).
func (s *Set) Release(ctx context.Context, num uint16) error {
	const op = "node.Release"
	sl, err := s.slotOf(op, num)
	if err != nil {
		return err
	}
	if sl.current() == nil {
		sl.mu.Lock()
		id := sl.id
		sl.mu.Unlock()
		if err := s.writeHold(ctx, op, sl, id, nil); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	defer sl.leave()
	sl.mu.Lock()
	acknowledges := sl.drive != nil || sl.rollback != nil
	sl.hold = nil
	sl.mu.Unlock()
	if err := s.reopen(ctx, op, sl); err != nil || !acknowledges {
		return err
	}
	return s.acknowledgeRollback(ctx, sl)
}

// writeHold records an operator's quarantine (a hold) in the identity of a closed drive. A nil
// *disk.Hold releases the drive.
func (s *Set) writeHold(ctx context.Context, op string, sl *slot, id disk.ID, hold *disk.Hold) error {
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { // The slot stays locked until the file system responds.
		defer sl.leave()
		if sl.current() == nil {
			if err := sl.checkIdle(); err != nil {
				done <- err
				return
			}
		}
		done <- disk.SetHold(s.fs, sl.path, id, hold)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return &errs.Error{Op: op, Kind: errs.Timeout, Msg: "the drive's directory is not responding", Err: ctx.Err()}
	}
}

// slotOf returns the slot that holds or last held drive num.
func (s *Set) slotOf(op string, num uint16) (*slot, error) {
	sl := s.claimant(num)
	switch {
	case s.isReplaced(num):
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d was replaced, drained or force-removed", num))
	case sl == nil:
	default:
		sl.mu.Lock()
		defer sl.mu.Unlock()
		if sl.num == num {
			return sl, nil
		}
	}
	return nil, errs.E(op, errs.NotFound, fmt.Sprintf("drive %d is not on this node", num))
}
