package node

import (
	"context"
	"errors"
	"sync"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// The evidence of a rollback is stored outside the drive, and can disappear. If all drives lose
// synced writes together, only the running process has it. A drive that is found to be rolled back
// therefore gets a job row. The row does not keep the drive out of service. It makes the drive keep
// the shards that its database does not list. Until the operator acknowledges it, it is reported,
// and unreferenced shards are kept (see Retention).
//
// The current copy of the drive has no such row, so mounting that copy ends the report too.
const rollbackJob = "rolled-back"

// These are the values of the row.
const (
	rollbackDetected     = "detected"
	rollbackAcknowledged = "acknowledged"
)

// HasLostWrites reports whether a local or remote drive has a rollback that the operator has not
// acknowledged. A damaged row does not count, because the operator could not acknowledge it.
func HasLostWrites(ctx context.Context, d JobReader) (bool, error) {
	value, err := d.Job(ctx, rollbackJob)
	if errs.Is(err, errs.Corrupt) {
		return false, nil
	}
	return string(value) == rollbackDetected, err
}

// recordRollback stores on an open drive that it was rolled back.
func (s *Set) recordRollback(ctx context.Context, d *disk.Drive) {
	d.KeepUnlistedShards()
	if d.Fault() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	if err := d.SetJob(ctx, rollbackJob, []byte(rollbackDetected)); err != nil {
		s.log.Error("failed to record that a drive has lost writes; a restart may not report them", "path", d.Path(), "cause", err)
	}
}

// AssumeRollback makes every drive keep the shards that its database does not list, also after a
// restart. Call it before StartSweeps if the operator has discarded the evidence of rollbacks. The
// operator has accepted the lost writes, so they are not reported.
//
// It fails if a working drive has not stored its row. A drive that is offline, failed or hung gets
// its row when this set opens it again.
func (s *Set) AssumeRollback(ctx context.Context) error {
	s.rollbackAssumed.Store(true)
	open := s.Open()
	failures := make([]error, len(open))
	var all sync.WaitGroup
	for i, d := range open {
		all.Go(func() {
			err := s.recordAssumedRollback(ctx, d)
			if d.Fault() == nil && !errs.Is(err, errs.Drive) {
				failures[i] = err
			}
		})
	}
	all.Wait()
	return errs.Wrap("node.AssumeRollback", errors.Join(failures...))
}

// recordAssumedRollback gives an open drive an acknowledged row, unless it has an intact row already.
func (s *Set) recordAssumedRollback(ctx context.Context, d *disk.Drive) error {
	d.KeepUnlistedShards()
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	value, err := d.Job(ctx, rollbackJob)
	if err == nil && value == nil || errs.Is(err, errs.Corrupt) {
		err = d.SetJob(ctx, rollbackJob, []byte(rollbackAcknowledged))
	}
	if err != nil {
		s.log.Warn("failed to record that a drive may have been rolled back", "path", d.Path(), "cause", err)
	}
	return err
}

// recallRollback applies the row of a drive that was just opened. It reports whether the drive has a
// rollback that the operator has not acknowledged.
func (s *Set) recallRollback(ctx context.Context, d *disk.Drive) bool {
	value, err := d.Job(ctx, rollbackJob)
	if err != nil || value != nil {
		d.KeepUnlistedShards()
	}
	if string(value) != rollbackDetected {
		return false
	}
	s.log.Error("using a drive that has lost acknowledged writes; run `ostraka doctor`", "path", d.Path(), "drive", d.Num())
	return true
}

// handOverLostWrites moves the report of a drive's lost writes to the other open drives, and to those
// that are formatted next. Call it before the drive is retired, which is no acknowledgment.
func (s *Set) handOverLostWrites(ctx context.Context, from *slot) {
	if !from.lostWrites.Swap(false) {
		return
	}
	s.inheritsLostWrites.Store(true)
	var all sync.WaitGroup
	for _, sl := range s.slots {
		if sl != from {
			all.Go(func() { s.inheritLostWrites(ctx, sl) })
		}
	}
	all.Wait()
}

// inheritLostWrites makes the slot's open drive report the lost writes of a retired drive, if there are any.
func (s *Set) inheritLostWrites(ctx context.Context, sl *slot) {
	if d := sl.current(); d != nil && s.inheritsLostWrites.Load() && !s.isReplaced(d.Num()) {
		s.recordRollback(ctx, d)
		sl.lostWrites.Store(true)
	}
}

// acknowledgeRollback ends the report of the open drive's lost writes. The caller must hold sl.check.
func (s *Set) acknowledgeRollback(ctx context.Context, sl *slot) error {
	d := sl.current()
	if d == nil || !sl.lostWrites.Load() {
		return nil
	}
	if err := d.SetJob(ctx, rollbackJob, []byte(rollbackAcknowledged)); err != nil {
		return errs.Wrap("node.Release", err)
	}
	sl.lostWrites.Store(false)
	s.inheritsLostWrites.Store(false)
	s.log.Info("an operator has acknowledged the lost writes of a drive", "path", sl.path, "drive", d.Num())
	return nil
}
