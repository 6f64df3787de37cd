package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/keys/masterkeys"
	"github.com/ostraka/ostraka/keys/namedkeys"
	"github.com/ostraka/ostraka/recovery/backup"
)

const (
	hungAfter    = time.Second      // Changes do not wait for a write that has taken this long.
	flushTimeout = 5 * time.Second  // for the last writes at shutdown
	retryEvery   = 10 * time.Second // for failed writes and returning drives

	// A recovery file is rewritten as a whole. So that a burst of changes does not take quadratic time, each
	// update incurs a debt of debtFactor times its duration, plus writeDebt. Updates that are not urgent are
	// postponed while the debt exceeds maxDebt.
	debtFactor = 10
	writeDebt  = 250 * time.Millisecond
	maxDebt    = 10 * time.Second
)

// States is the local copy of the control plane. *cluster.Control implements it.
type States interface {
	State() *cluster.State
	Changed() <-chan struct{}
}

// Recorder keeps the recovery files of the local drives up to date.
type Recorder struct {
	drives func() []*disk.Drive
	stop   func(error)
	log    *slog.Logger

	checked atomic.Uint64 // the ID of the last restore that has passed CheckDrives

	mu       sync.Mutex     // guards the fields below, and those of each recoveryTarget
	seen     *cluster.State // the last state that was examined; nil unless Run is running
	latest   *recoveryFile
	targets  map[*disk.Drive]*recoveryTarget
	progress chan struct{} // closed and replaced when another field changes
}

// recoveryFile is one version of the recovery file.
type recoveryFile struct {
	*backup.Recovery
	number  uint64 // counts the versions of this process
	whole   string
	partial func() string
}

// recoveryTarget is the progress on one drive. At most one goroutine writes to a drive.
type recoveryTarget struct {
	tried   uint64    // the number of the last file whose write has ended
	err     error     // the result of that write
	started time.Time // of the write in flight; zero if there is none
	written *recoveryFile
}

func (t *recoveryTarget) takesLongerThan(d time.Duration) bool {
	return !t.started.IsZero() && time.Since(t.started) >= d
}

// NewRecorder returns a Recorder for the open drives. It calls stop if a drive shows that the control plane
// was restored from an outdated state.
func NewRecorder(drives func() []*disk.Drive, stop func(error), log *slog.Logger) *Recorder {
	return &Recorder{drives: drives, stop: stop, log: log, targets: map[*disk.Drive]*recoveryTarget{}, progress: make(chan struct{})}
}

// Run writes the files until ctx is done. It does not wait for writes to hung drives.
func (r *Recorder) Run(ctx context.Context, control States) {
	var recorded *cluster.State
	var paidAt time.Time // when the debt is paid off
	timer := time.NewTimer(retryEvery)
	defer timer.Stop()
	for last := false; !last; {
		last = ctx.Err() != nil
		changed, s, began := control.Changed(), control.State(), time.Now()
		var file *recoveryFile
		timer.Reset(tick.Within(retryEvery))
		switch debt := max(paidAt.Sub(began), 0); {
		case s == recorded:
		case debt > maxDebt && !last && !isUrgent(s, recorded):
			timer.Reset(debt - maxDebt)
		default:
			if debt = min(debt, maxDebt); recorded == nil || !s.SameContents(recorded, backup.IsVolatile) {
				file, debt = newRecoveryFile(s), debt+writeDebt
			}
			recorded, paidAt = s, began.Add(debt+debtFactor*time.Since(began))
		}
		r.distribute(s, file)
		select {
		case <-changed:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	r.wait(flushTimeout, func() bool {
		r.seen = nil
		return !r.anyTarget(func(t *recoveryTarget) bool { return t.takesLongerThan(0) && !t.takesLongerThan(flushTimeout) })
	})
}

// isUrgent reports whether the drives or the encryption keys have changed.
func isUrgent(s, old *cluster.State) bool {
	keyRevision := func(s *cluster.State) (latest uint64) {
		for _, collection := range []string{masterkeys.Collection.Name, namedkeys.Collection.Name} {
			for d := range s.Documents(collection) {
				latest = max(latest, d.Revision)
			}
		}
		return latest
	}
	return !s.SameStructure(old) || keyRevision(s) != keyRevision(old)
}

func newRecoveryFile(s *cluster.State) *recoveryFile {
	x := backup.Extract(s)
	return &recoveryFile{Recovery: x, number: 1, whole: string(x.Encode()),
		partial: sync.OnceValue(func() string { return string(x.WithoutCredentials().Encode()) })}
}

// distribute starts a write on each drive that does not have the latest file. If file is nil, s needs no new one.
func (r *Recorder) distribute(s *cluster.State, file *recoveryFile) {
	drives := slices.DeleteFunc(r.drives(), func(d *disk.Drive) bool { return s.Retired(d.Num()) })
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.notify()
	if file != nil && r.latest != nil {
		file.number = r.latest.number + 1
	}
	if r.seen, r.latest = s, cmp.Or(file, r.latest); r.latest == nil {
		return
	}
	maps.DeleteFunc(r.targets, func(d *disk.Drive, _ *recoveryTarget) bool { return !slices.Contains(drives, d) })
	for _, d := range drives {
		t := cmp.Or(r.targets[d], new(recoveryTarget))
		if r.targets[d] = t; t.started.IsZero() && (t.tried < r.latest.number || t.err != nil) {
			t.started = time.Now()
			go r.update(d, t)
		}
	}
}

// update writes to one drive until it has tried the latest file.
func (r *Recorder) update(d *disk.Drive, t *recoveryTarget) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for again := true; again; again = t.tried < r.latest.number {
		file, previous, failing := r.latest, t.written, t.err != nil
		t.started = time.Now()
		r.mu.Unlock()
		written, err := file.store(d, previous, r.log)
		if errs.Is(err, errs.Precondition) {
			r.stop(err)
		} else if err != nil && !failing {
			r.log.Warn("failed to update a drive's recovery file; will retry", "path", d.Path(), "err", err)
		}
		r.mu.Lock()
		if t.tried, t.err, t.started = file.number, err, (time.Time{}); written {
			t.written = file
		}
		r.notify()
	}
}

// store replaces the drive's recovery file, unless that has changes that f is missing. previous is the file
// that this process wrote last, or nil.
func (f *recoveryFile) store(d *disk.Drive, previous *recoveryFile, log *slog.Logger) (written bool, err error) {
	if err := d.Present(); err != nil {
		return false, err
	}
	if previous == nil || backup.LastRestore(previous.State) != backup.LastRestore(f.State) {
		old, err := backup.ReadRecovery(homeOf(d), f.State.ClusterID) // A damaged file is replaced.
		if _, unread := errors.AsType[*os.PathError](err); unread && backup.LastRestore(f.State) != 0 {
			return false, fmt.Errorf("the file might have buckets or keys that a restore has missed; if it stays unreadable, move it away: %w", err)
		}
		if err := checkNotMissed(old, f.State, d); err != nil {
			return false, err
		}
		if err := f.keepMissingKeys(d, log); err != nil || old != nil && old.NewerThan(f.Recovery) {
			return false, err
		}
	} else if previous.HasKeysMissingFrom(f.Recovery) { // The process has adopted another history.
		if err := f.keepMissingKeys(d, log); err != nil {
			return false, err
		}
	}
	err = vfsx.StorePrivate(filepath.Join(homeOf(d), backup.RecoveryName), f.whole)
	onDrive := filepath.Join(d.Path(), backup.RecoveryName)
	if d.MetadataPath() != "" {
		err = errors.Join(err, vfsx.StorePrivate(onDrive, f.partial()))
	}
	if _, missing := os.Stat(filepath.Join(d.Path(), "shards")); errors.Is(missing, os.ErrNotExist) {
		// The directory was emptied during the write. A file in it would keep it from becoming a new drive.
		err = errors.Join(missing, os.Remove(onDrive))
	}
	return err == nil, err
}

// keepMissingKeys copies the drive's recovery files to another name if they have keys that f is missing.
// After a rollback, the revision of the control plane can overtake theirs without regaining the keys.
func (f *recoveryFile) keepMissingKeys(d *disk.Drive, log *slog.Logger) error {
	for _, dir := range slices.Compact([]string{homeOf(d), d.Path()}) {
		old, _ := backup.ReadRecovery(dir, f.State.ClusterID) // store decides on an unreadable file.
		if old == nil || !old.HasKeysMissingFrom(f.Recovery) {
			continue
		}
		path, err := old.Keep(d.Path())
		if err != nil {
			return fmt.Errorf("the file has encryption keys that the control plane is missing, and could not be copied: %w", err)
		}
		log.Info("kept a recovery file that has encryption keys which the control plane is missing; `ostraka salvage` uses it", "path", path)
	}
	return nil
}

// homeOf returns the directory that contains the drive's metadata database.
func homeOf(d *disk.Drive) string { return cmp.Or(d.MetadataPath(), d.Path()) }

// Await waits briefly until one drive's file includes the change with the given index. It does not wait if
// the update is postponed, or for drives that fail or hang.
func (r *Recorder) Await(index uint64) {
	var want *recoveryFile
	r.wait(hungAfter, func() bool {
		if r.seen == nil || r.seen.Applied < index {
			return r.seen == nil
		}
		want = cmp.Or(want, r.latest) // If it is nil, there are no targets.
		return r.anyTarget(func(t *recoveryTarget) bool { return t.tried >= want.number && t.err == nil }) ||
			!r.anyTarget(func(t *recoveryTarget) bool { return t.tried < want.number && !t.takesLongerThan(hungAfter) })
	})
}

// Warnings reports the drives whose recovery file is out of date.
func (r *Recorder) Warnings() (list []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d, t := range r.targets {
		if d.Fault() == nil && (t.err != nil || t.takesLongerThan(time.Minute)) {
			list = append(list, fmt.Sprintf("the recovery file on drive %s is out of date: %v", d.Path(), cmp.Or(t.err, os.ErrDeadlineExceeded)))
		}
	}
	slices.Sort(list)
	return list
}

// wait blocks until done, which is called with mu held, returns true, or until the limit has passed.
func (r *Recorder) wait(limit time.Duration, done func() bool) {
	for timeout := time.After(limit); ; {
		r.mu.Lock()
		ok, progress := done(), r.progress
		r.mu.Unlock()
		if ok {
			return
		}
		select {
		case <-progress:
		case <-timeout:
			return
		}
	}
}

// notify wakes the callers of wait. The caller holds mu.
func (r *Recorder) notify() {
	close(r.progress)
	r.progress = make(chan struct{})
}

// anyTarget reports whether f is true for a drive. The caller holds mu.
func (r *Recorder) anyTarget(f func(*recoveryTarget) bool) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(r.targets)), f)
}
