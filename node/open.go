package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// errNoDrives indicates that no path has a usable drive.
var errNoDrives = errs.E("node.OpenSet", errs.Drive, "no drive could be opened")

// open inspects all paths, starts or resumes the creation of a cluster if necessary, and opens
// every usable drive.
//
// The drives that a cluster is created with are its founders. The cluster is formed once its
// control plane has a first state; see formation.go.
func (s *Set) open(ctx context.Context) error {
	found, responded, err := s.inspectPaths(ctx)
	if err != nil {
		return err
	}
	joining, err := s.findNode(found)
	if err != nil {
		return err
	}
	p, err := planFormation(found, s.cluster, s.o.NoForm, (s.o.Join || joining) && !s.o.Create)
	if err != nil {
		return err
	}
	if err := s.checkBeforeFormat(found, p, joining); err != nil {
		return err
	}
	s.mu.Lock()
	s.cluster = p.cluster
	s.formed = p.formed
	s.mu.Unlock()
	s.founders = p.founders
	if err := s.formatFounders(p); err != nil {
		return err
	}

	if s.o.StopOnFork != nil {
		s.forks = &forkGuard{set: s, run: disk.NewID()}
	}
	anyOpen, err := s.openSlots(ctx, responded, p.formed)
	if err != nil {
		return err
	}
	if err := s.forks.start(ctx); err != nil {
		return err
	}
	if !anyOpen {
		if s.o.Join && s.Fresh() || s.awaitsRebuild() {
			return nil
		}
		return s.noDrivesError(joining)
	}
	if p.formed {
		return s.MarkFormed(ctx)
	}
	return nil
}

// noDrivesError explains why no drive could be opened. The argument joining is true if an earlier
// attempt to join a cluster was interrupted.
func (s *Set) noDrivesError(joining bool) error {
	var causes []error
	var held []string
	retired := 0
	for _, st := range s.Status() {
		if st.IdleSpare() {
			continue
		}
		causes = append(causes, st.Err)
		if st.State == PathRetired || st.State == PathReplaced {
			retired++
		}
		if st.By == ByOperator {
			held = append(held, "`ostraka admin drive release "+st.Path+"`")
		}
	}

	msg := "no drive could be opened"
	switch {
	case retired == len(causes):
		msg = "all drives are retired: each was replaced, drained or force-removed, or has damaged metadata. " +
			"If the server has other drives, add their paths to the command line. " +
			"Keep the retired drives' files, and run `ostraka doctor` with their paths; `ostraka salvage` reads retired drives. " +
			"To use this machine in a cluster again, start it with new directories and --join"
	case len(held) > 0:
		msg = "no drive could be opened; to release the quarantined drives while the server is stopped, run " + strings.Join(held, " and ")
	case joining && !s.Node().IsZero():
		msg = "an earlier attempt to join a cluster with these directories was interrupted; start again with --join"
	}
	return &errs.Error{Op: "node.OpenSet", Kind: errs.Drive, Msg: msg, Err: errors.Join(causes...)}
}

// openSlot opens the drive at the slot's path and puts it in service. The caller must hold
// sl.check.
func (s *Set) openSlot(ctx context.Context, sl *slot) error {
	d, err := s.openDrive(ctx, sl)
	if disk.StatusOf(err) == disk.Retired && sl.recheckErr != nil {
		err = sl.recheckErr // This explains why the drive could not be reinstated.
	}
	if vfsx.NoRoom(err) {
		s.removeLeftovers(sl.path)
	}
	if err != nil {
		s.recordOpenFailure(sl, err)
		return err
	}

	if err := s.forks.admit(ctx, d); err != nil {
		err = errors.Join(err, d.Close(ctx))
		s.recordOpenFailure(sl, err)
		return err
	}
	if err := s.checkRollback(sl.path, d); err != nil {
		s.recordRollback(ctx, d)
		d.Quarantine("it was rolled back to an earlier state", nil)
		if closeErr := d.Close(ctx); closeErr != nil {
			s.log.Warn("a rolled-back drive did not close cleanly", "path", sl.path, "cause", closeErr)
		}
		// Retrying would not help, so wait for an operator.
		sl.mu.Lock()
		defer sl.mu.Unlock()
		sl.err = err
		sl.rollback = err
		return err
	}

	sl.lostWrites.Store(s.recallRollback(ctx, d))

	// Look up and cache the drive's file system and disk now, while the drive is responsive. Writes
	// to other drives need this information.
	device := devices.Describe(d.Place())
	d.MetadataPlace()
	if w := s.witness.Load(); w != nil {
		// The drive may store evidence that another drive was rolled back. Report it now, so that
		// the two never form a quorum together.
		w.observe(ctx, d)
	}
	if s.o.BeforeService != nil {
		s.o.BeforeService(d)
	}
	if !sl.setOnline(d, device) {
		return errors.Join(errs.E("node.OpenSet", errs.Drive, "closed"), d.Close(context.WithoutCancel(ctx)))
	}
	if s.sweeping.Load() {
		s.startSweeps(d)
	}
	return nil
}

// recordOpenFailure stores why the slot's drive did not open. If the drive is present, it also
// keeps the watcher from retrying every second: a full drive waits for free space, and most other
// failures wait for a growing delay.
func (s *Set) recordOpenFailure(sl *slot, err error) {
	status := disk.StatusOf(err)
	isPresent := status == disk.Mismatched ||
		status == disk.Unreadable && disk.Inspect(s.fs, sl.path).Status == disk.Identified

	sl.mu.Lock() // Do no I/O under this lock, because other drives query this slot.
	defer sl.mu.Unlock()
	sl.err = err
	sl.full = isPresent && vfsx.NoRoom(err)
	sl.history.reopenAt = time.Time{}
	if isPresent && !sl.full && !vfsx.Exhausted(err) {
		sl.history.postpone(time.Now())
	}
}

// openDrive opens the drive at the slot's path, unless it belongs to another node, has been
// replaced, or is already open at another path.
func (s *Set) openDrive(ctx context.Context, sl *slot) (*disk.Drive, error) {
	calls := sl.newCalls()
	in := disk.Inspect(calls.WrapChecks(s.fs), sl.path)
	// disk.Open inspects the path again. It must not find a drive that has skipped the checks below.
	if in.Status == disk.Empty || in.Status == disk.Missing && isOnEmptyDisk(calls.WrapChecks(s.fs), sl.path) {
		return nil, &disk.StatusError{Path: sl.path, Status: disk.Empty,
			Detail: "is empty, but should contain a formatted drive; check that its disk is mounted"}
	}
	if in.Err != nil {
		return nil, in.Err
	}
	cluster := s.Cluster()
	if cluster.IsZero() { // disk.Open would accept a drive of any cluster.
		return nil, &disk.StatusError{Path: sl.path, Status: disk.Unreadable,
			Detail: "had no readable drive when the server started; restart the server"}
	}
	if in.Identity.Cluster == cluster {
		if err := s.checkOwner(sl.path, in.Identity); err != nil {
			return nil, err
		}
		num := in.Identity.Num
		if s.isReplaced(num) {
			sl.recordSeenDrive(in.Identity)
			detail := describeReplaced(num)
			if in.Identity.Released == disk.ReleaseFinished {
				detail = describeErased(num)
			}
			return nil, &disk.StatusError{Path: sl.path, Status: disk.Replaced, Identity: in.Identity, Detail: detail}
		}
		// Reserve the number before opening the drive, so that two slots never serve the same
		// drive.
		if err := s.claim(sl, in.Identity); err != nil {
			return nil, err
		}
		sl.recordSeenDrive(in.Identity)
	}

	o := s.o.Disk
	o.Cluster = cluster
	o.Drive = in.Identity.Drive
	o.Calls = calls
	o.Logger = s.log
	o.Now = s.o.Now
	o.Layout = s.currentLayout
	o.Beside = func() uint64 { return s.compactingBeside(sl) }
	sl.mu.Lock()
	if sl.bound { // A drive has been open at this path, so accept no other.
		o.Drive = sl.id
	}
	o.AfterFailure = sl.history.isPostponed()
	sl.mu.Unlock()
	o.Epoch = func(partition uint32) (uint64, bool) {
		if f := s.epoch.Load(); f != nil {
			return (*f)(in.Identity.Num, partition)
		}
		return 0, false
	}
	return disk.Open(ctx, s.fs, sl.path, o)
}

// isOnEmptyDisk reports whether path is the place of a converted drive (see disk.ConvertedPath) in a
// directory that is empty. That is a new disk, or the mount point of one that is not mounted.
func isOnEmptyDisk(fsys vfs.FS, path string) bool {
	dir := fsys.PathDir(fsys.PathDir(path))
	return disk.ConvertedPath(dir) == path && disk.Inspect(fsys, dir).Status == disk.Empty
}

// compactingBeside returns the space that the other drives need for compactions on the file system
// of sl's metadata database.
func (s *Set) compactingBeside(sl *slot) (need uint64) {
	d := sl.current()
	if d == nil || d.MetadataPlace().FileSystem == "" {
		return 0
	}
	for _, other := range s.slots {
		if o := other.current(); o != nil && o != d && o.MetadataPlace().FileSystem == d.MetadataPlace().FileSystem {
			need += o.Compacting()
		}
	}
	return need
}

// claim registers sl as the slot for the drive with the given identity. It fails if that drive is
// already open in another slot.
func (s *Set) claim(sl *slot, id *disk.Identity) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if other := s.claimant(id.Num); other != nil && other != sl && other.current() != nil {
		return &disk.StatusError{Path: sl.path, Status: disk.WrongDrive, Identity: id,
			Detail: fmt.Sprintf("is drive %d, which is already open at %s", id.Num, other.path)}
	}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	if !sl.bound || sl.id == id.Drive { // Otherwise disk.Open rejects the drive.
		s.byNum.Store(id.Num, sl)
	}
	return nil
}

// claimant returns the slot that last claimed the drive, or nil.
func (s *Set) claimant(num uint16) *slot {
	v, _ := s.byNum.Load(num)
	sl, _ := v.(*slot)
	return sl
}
