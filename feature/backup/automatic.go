package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/recovery/backup"
)

const (
	backupInterval = 5 * time.Second // minimum time between two automatic backups
	backupSuffix   = ".backup.age"
	keptBackups    = 10 // The newest backups are always kept.
	keptDays       = 30 // The last backup of a day is kept for this many days that have one.
)

// CheckSettings validates --backup-dir and --backup-recipient.
func CheckSettings(cfg *config.Server) error {
	switch {
	case cfg.BackupDir == "" && len(cfg.BackupRecipients) == 0:
		return nil
	case cfg.BackupDir == "" || len(cfg.BackupRecipients) == 0:
		return errs.E("server", errs.Invalid, "--backup-dir and --backup-recipient must be set together, because backups contain all secrets")
	}
	_, err := backup.Encrypt(nil, cfg.BackupRecipients)
	return err
}

// automatic writes an encrypted backup to --backup-dir after changes.
type automatic struct{ Service }

// run writes backups until ctx is done. It does not wait for a directory that hangs.
func (a *automatic) run(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.follow(ctx)
	}()
	<-ctx.Done()
	select {
	case <-done:
	case <-time.After(flushTimeout):
		a.Env.Logger.Warn("stopping before the last automatic backup has been written", "dir", a.Env.Settings.BackupDir)
	}
}

func (a *automatic) follow(ctx context.Context) {
	var saved *cluster.State
	for last := false; !last; {
		last = ctx.Err() != nil
		changed, s, began := a.Control.Changed(), a.Control.State(), time.Now()
		if saved != nil && s.SameContents(saved, backup.IsVolatile) {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		hung := time.AfterFunc(time.Minute, func() { a.Outcome.record(os.ErrDeadlineExceeded) })
		err := a.write(s)
		if hung.Stop(); err == nil {
			saved = s
			drive := driveSharingDisk(a.Env.Settings.BackupDir, a.Recorder.drives())
			a.Outcome.update(func(b *adminapi.BackupStatus) { b.OnDrive = drive })
		}
		if wasFailing := a.Outcome.record(err); err != nil && !wasFailing {
			a.Env.Logger.Error("failed to write an automatic backup; will retry", "dir", a.Env.Settings.BackupDir, "err", err)
		}
		retry.Sleep(ctx, min(max(backupInterval, debtFactor*time.Since(began)), time.Minute))
	}
}

// write stores a backup of s under a name that sorts by revision. It does not create the directory, which may
// be missing because a disk is not mounted.
func (a *automatic) write(s *cluster.State) error {
	file, err := a.encode(s)
	if err == nil {
		file, err = backup.Encrypt(file, a.Env.Settings.BackupRecipients)
	}
	if err != nil {
		return err
	}
	dir, revision := a.Env.Settings.BackupDir, s.Revision()
	prefix := fmt.Sprintf("ostraka-%s-%04d-", disk.ID(s.ClusterID), revision.Generation)
	path := filepath.Join(dir, fmt.Sprintf("%s%012d%s", prefix, revision.Index, backupSuffix))
	temporary := filepath.Join(dir, ".ostraka-"+rand.Text()) // Several nodes may share the directory.
	if err := vfsx.StorePrivateVia(path, temporary, string(file)); err != nil {
		return err
	}
	if err := prune(dir, prefix, filepath.Base(path)); err != nil {
		a.Env.Logger.Warn("failed to delete old automatic backups", "dir", dir, "err", err)
	}
	return nil
}

// prune thins out the backups that have the prefix and are not newer than latest. The prefix changes with
// each restore, so the backups from before a restore stay.
func prune(dir, prefix, latest string) error {
	entries, failed := os.ReadDir(dir)
	seen, days := 0, map[string]bool{}
	for _, e := range slices.Backward(entries) {
		info, err := e.Info()
		if err != nil || !strings.HasPrefix(e.Name(), prefix) || !strings.HasSuffix(e.Name(), backupSuffix) || e.Name() > latest {
			continue
		}
		day := info.ModTime().UTC().Format(time.DateOnly)
		if seen++; seen <= keptBackups || !days[day] && len(days) < keptDays {
			days[day] = true
		} else if err := os.Remove(filepath.Join(dir, e.Name())); !errors.Is(err, os.ErrNotExist) {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
