package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// RetiredDrive is a local drive that has left the cluster.
type RetiredDrive struct {
	Path string
	Num  uint16
	ID   disk.ID
}

// Unerased returns the closed drives that have left the cluster, unless they are known to be erased.
// It does no I/O.
func (s *Set) Unerased() (list []RetiredDrive) {
	for _, sl := range s.slots {
		sl.mu.Lock()
		d := RetiredDrive{Path: sl.path, Num: sl.num, ID: sl.id}
		status := disk.StatusOf(sl.err)
		isCandidate := sl.drive == nil && sl.erased != sl.id && (status == disk.Replaced || status == disk.Retired)
		sl.mu.Unlock()
		if isCandidate && s.isReplaced(d.Num) {
			list = append(list, d)
		}
	}
	return list
}

// EraseSecrets calls disk.EraseSecrets for a drive that Unerased has returned. Unless the erasure has
// started earlier, it first calls confirm, which must check that the cluster does not need the drive.
func (s *Set) EraseSecrets(ctx context.Context, d RetiredDrive, isSecret func(name string) bool, confirm func(*disk.Identity) error) error {
	const op = "node.EraseSecrets"
	i := slices.IndexFunc(s.slots, func(sl *slot) bool { return sl.path == d.Path })
	if i < 0 || !s.isReplaced(d.Num) {
		return errs.E(op, errs.Invalid, "the drive has not left the cluster")
	}
	sl := s.slots[i]
	if err := sl.enter(ctx, op); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { // The slot stays locked until the file system responds.
		defer sl.leave()
		done <- s.eraseSecrets(ctx, sl, d, isSecret, confirm)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return &errs.Error{Op: op, Kind: errs.Timeout, Msg: "the drive's directory is not responding", Err: ctx.Err()}
	}
}

// eraseSecrets implements EraseSecrets. The caller must hold sl.check.
func (s *Set) eraseSecrets(ctx context.Context, sl *slot, d RetiredDrive, isSecret func(string) bool, confirm func(*disk.Identity) error) error {
	if err := sl.checkIdle(); err != nil {
		return err
	}
	in := disk.Inspect(s.fs, sl.path)
	if in.Err != nil {
		return in.Err
	}
	if sl.current() != nil || in.Identity == nil || in.Identity.Cluster != s.Cluster() || in.Identity.Drive != d.ID {
		return errs.E("node.EraseSecrets", errs.Conflict, "its disk is no longer mounted there")
	}
	if in.Identity.Released == "" {
		if err := confirm(in.Identity); err != nil {
			return err
		}
		if err := s.checkNoLostWrites(ctx, sl.path); err != nil {
			return err
		}
	}

	err := disk.EraseSecrets(s.fs, sl.path, disk.Erasure{Drive: d.ID, MetadataDirs: s.o.Disk.MetadataDirs, IsSecret: isSecret})
	if err != nil {
		return err
	}
	if in.Identity.Released != disk.ReleaseFinished {
		s.log.Info("erased the keys and databases of a drained drive", "path", sl.path, "drive", d.Num)
	}
	sl.mu.Lock()
	defer sl.mu.Unlock()
	sl.erased = d.ID
	sl.err = &disk.StatusError{Path: sl.path, Status: disk.Replaced, Detail: describeErased(d.Num)}
	return nil
}

// checkNoLostWrites returns an error unless the database of the closed drive at path is readable, and
// records no rollback that the operator has not acknowledged.
func (s *Set) checkNoLostWrites(ctx context.Context, path string) error {
	r, err := disk.OpenReadOnly(s.fs, path, disk.Options{MetadataDirs: s.o.Disk.MetadataDirs})
	if err != nil {
		return err
	}
	defer r.Close()
	if r.Damage != nil {
		return r.Damage
	}
	value, err := r.Job(ctx, rollbackJob) // HasLostWrites would take a corrupt row for none.
	if err == nil && string(value) == rollbackDetected {
		return errs.E("node.EraseSecrets", errs.Precondition, "it had lost writes, which were not acknowledged before the drain")
	}
	return err
}

func describeErased(num uint16) string {
	return fmt.Sprintf("is drive %d, which was drained and cannot return to service; its keys and databases are erased", num)
}
