package node

import (
	"context"
	"errors"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/metadata"
)

// This file returns drives to service that a temporary read error has retired. Verifying a
// drive reads its whole database, so it happens once per process, and again on each Reopen.

// mayReinstate reports whether the slot holds a drive of this node that may be reinstated.
func (s *Set) mayReinstate(sl *slot) bool {
	in := disk.Inspect(s.fs, sl.path)
	return s.o.ConfirmMembers != nil && in.Status == disk.Identified && in.Identity.MayReinstate() && in.Identity.Cluster == s.Cluster() &&
		!s.isReplaced(in.Identity.Num) && s.checkOwner(sl.path, in.Identity) == nil
}

// reinstateOnce tries to reinstate the slot's drive, unless that has been tried. It waits until the
// drives are in service, because only then are retired and rolled-back drives known. The caller must
// hold sl.check.
func (s *Set) reinstateOnce(sl *slot) {
	if sl.rechecked || s.epoch.Load() == nil || !s.mayReinstate(sl) {
		return
	}
	sl.rechecked, sl.recheckErr = true, s.reinstate(s.ctx, []string{sl.path}, false)
	sl.staysRetired.Store(nil)
	if sl.recheckErr != nil {
		sl.staysRetired.Store(disk.Inspect(s.fs, sl.path).Identity)
	}
}

// reinstateAll tries to reinstate the drives at startup if none could be opened, because the control
// plane cannot start without them. It updates the errors in opened, which is indexed like s.slots.
func (s *Set) reinstateAll(ctx context.Context, opened []error) {
	var paths []string
	var indexes []int
	for i, sl := range s.slots {
		// A drive that has just been retired has the status Corrupt. Reading it again now is pointless.
		if disk.StatusOf(opened[i]) == disk.Retired && s.mayReinstate(sl) {
			paths, indexes = append(paths, sl.path), append(indexes, i)
		}
	}
	if len(paths) == 0 {
		return
	}
	err := s.reinstate(ctx, paths, true)
	for _, i := range indexes {
		sl := s.slots[i]
		sl.check <- struct{}{}
		if failed, ok := errors.AsType[*disk.StatusError](err); ok && failed.Path == sl.path {
			sl.recheckErr = err
		}
		opened[i] = s.openSlot(ctx, sl)
		<-sl.check
	}
}

func (s *Set) reinstate(ctx context.Context, paths []string, alone bool) error {
	s.log.Info("verifying drives that were retired because of a damaged metadata database", "paths", paths)
	err := disk.Reinstate(ctx, s.fs, paths, s.o.Disk, func(drives []*disk.ReadOnly) error {
		if err := s.o.ConfirmMembers(ctx, drives, alone); err != nil {
			return err
		}
		witnessed := WitnessedCeilings(ctx, drives)
		for _, d := range drives {
			ceiling, err := metadata.StoredCeiling(d.Database())
			if err == nil && ceiling < witnessed[d.Identity.Num] {
				err = errors.New(d.Path + " was rolled back to an earlier state")
			}
			if err == nil {
				err = s.checkCeiling(d.Path, d.Identity.Num, func() uint64 { return ceiling })
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		s.log.Warn("the metadata of retired drives is intact, so they return to service; find the cause of the read error", "paths", paths)
	}
	return err
}
