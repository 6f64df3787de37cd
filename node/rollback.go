package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/disk"
)

// This file keeps drives that were rolled back out of service. A rollback happens, for example,
// when a machine snapshot is restored. The drive then loses the promises and data that it
// acknowledged after the snapshot, so its later votes could contradict those acknowledgments.
//
// Nothing on the drive itself reveals a rollback. It is detected through the drive's promise
// ceiling, a stored number that only increases (see disk.Drive.Ceiling). After a rollback, the
// ceiling is lower than the value that the drive previously reported to the control plane.

// SetCeilings enables rollback detection. f returns the promise ceiling that a drive has previously
// reported, or 0 if it has reported none. The ceiling is a stored number that only increases (see
// disk.Drive.Ceiling). f is called on every check of a drive and must not block.
//
// A drive whose actual ceiling is lower than the reported one was rolled back. It stays out of
// service until it is replaced. Alternatively, an operator can release the drive once f no longer
// reports a higher ceiling. Open drives that were rolled back are closed before SetCeilings
// returns.
func (s *Set) SetCeilings(f func(num uint16) uint64) {
	s.ceilings.Store(&f)
	s.closeAllRolledBack()
}

// closeAllRolledBack closes the open drives that were rolled back.
func (s *Set) closeAllRolledBack() {
	var all sync.WaitGroup
	for _, sl := range s.slots {
		if d := sl.current(); d != nil && s.checkRollback(sl.path, d) != nil {
			all.Go(func() { s.checkPath(sl) })
		}
	}
	all.Wait()
}

// StartSweeps starts the sweeps that disk.Options.HoldSweep has postponed, and those of drives that
// open later. Call it once rollbacks can be detected. A sweep removes the shards that have no row,
// and a database that was rolled back has no rows for the newest ones. elsewhere is the retention
// that the control plane and the drives of other nodes require.
func (s *Set) StartSweeps(elsewhere Retention) {
	if s.sweeping.Load() {
		return
	}
	s.retention.Store(uint32(elsewhere))
	if !s.sweeping.Swap(true) {
		s.startSweeps(s.Open()...)
	}
}

// IsSweeping reports whether StartSweeps was called.
func (s *Set) IsSweeping() bool { return s.sweeping.Load() }

func (s *Set) startSweeps(drives ...*disk.Drive) {
	s.applyRetention()
	w := s.witness.Load()
	lacksWitnesses := w != nil && !w.hasMajority(s.Open())
	for _, d := range drives {
		if lacksWitnesses || s.checkRollback(d.Path(), d) != nil {
			d.KeepUnlistedShards()
		}
		if s.rollbackAssumed.Load() {
			_ = s.recordAssumedRollback(s.ctx, d) // A failure is logged, and this sweep adopts the shards.
			s.forks.acceptRollbacks(s.ctx, []*disk.Drive{d}, true)
		}
		d.StartSweep()
	}
}

// applyRetention makes all open drives keep their unlisted shards, if unreferenced shards are retained.
// Drives that have lost writes together also lose each other's evidence, so each of them may be
// incomplete. They record that, because the drive that reports the loss may be offline at the next start.
func (s *Set) applyRetention() {
	ctx, cancel := context.WithTimeout(s.ctx, markTimeout)
	defer cancel()
	open := s.Open()
	elsewhere := Retention(s.retention.Load())
	scope := RetentionScope{HasHeldLoss: elsewhere == RetainedForLoss}
	for _, d := range open {
		scope.Optional = append(scope.Optional, d)
	}
	retention, err := scope.Check(ctx)

	var all sync.WaitGroup
	for _, d := range open {
		if retention == RetainedForLostWrites || elsewhere == RetainedForLostWrites {
			all.Go(func() { _ = s.recordAssumedRollback(s.ctx, d) }) // A failure is logged.
		} else if retention != NoRetention || err != nil {
			d.KeepUnlistedShards()
		}
	}
	all.Wait()
}

// RaiseCeilings raises the promise ceiling of each open drive that was written since the last call,
// or of every open drive if idle is true. It returns the durable ceilings by drive number. It skips
// drives that were rolled back, because a higher ceiling would hide the rollback.
func (s *Set) RaiseCeilings(ctx context.Context, idle bool) map[uint16]uint64 {
	open := slices.DeleteFunc(s.Open(), func(d *disk.Drive) bool { return s.checkRollback(d.Path(), d) != nil })
	s.forks.acceptRollbacks(ctx, open, false)
	var all sync.WaitGroup
	for _, d := range open {
		all.Go(func() {
			if err := d.RaiseCeiling(ctx, idle); err != nil {
				s.log.Debug("failed to update the counter that detects whether a drive was restored from an old snapshot", "drive", d.Num(), "err", err)
			}
		})
	}
	all.Wait()
	s.forks.record(ctx)

	ceilings := map[uint16]uint64{}
	for _, d := range open {
		ceilings[d.Num()] = d.Ceiling()
	}
	return ceilings
}

// checkRollback returns an error if the drive was rolled back or has forked, and must not be used.
func (s *Set) checkRollback(path string, d *disk.Drive) error {
	if err := s.forks.rejection(d); err != nil {
		return err
	}
	return s.checkCeiling(path, d.Num(), d.Ceiling)
}

// checkCeiling is like checkRollback for drive num, whose current promise ceiling the callback
// returns.
func (s *Set) checkCeiling(path string, num uint16, ceiling func() uint64) error {
	// Read the reported value first. Otherwise, the drive could raise and report its ceiling between
	// the two reads, which would look like a rollback.
	reported := s.reportedCeiling(num)
	if ceiling() >= reported {
		return nil
	}
	return rollbackError(path, num)
}

func rollbackError(path string, num uint16) error {
	return &disk.StatusError{
		Path:   path,
		Status: disk.Held,
		Detail: fmt.Sprintf("is drive %d, which was rolled back to an earlier state (for example, from a snapshot) and is missing acknowledged writes; "+
			"it is treated as lost: keep its files, and run `ostraka doctor`", num),
	}
}

// reportedCeiling returns the highest promise ceiling that drive num is known to have had, or 0.
func (s *Set) reportedCeiling(num uint16) (reported uint64) {
	if f := s.ceilings.Load(); f != nil {
		reported = (*f)(num)
	}
	if w := s.witness.Load(); w != nil {
		reported = max(reported, w.ceiling(num))
	}
	return reported
}

// closeRolledBack closes a drive that was rolled back. Only an operator can reopen it. The caller must
// hold sl.check.
func (s *Set) closeRolledBack(sl *slot, d *disk.Drive, why error) {
	s.recordRollback(s.ctx, d)
	sl.lostWrites.Store(false) // The drive stays out of service, so its replacement inherits no report.
	s.closeLostDrive(sl, d, nil, why)
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.rollback = why
}

// showRollback updates the state of a path whose drive was rolled back. If the disk has been removed or
// swapped for an empty one, the state shows that instead.
func (s *Set) showRollback(sl *slot, rollback error) {
	err := cmp.Or(s.checkMounted(sl), rollback)
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.err = err
}
