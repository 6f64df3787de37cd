package conversion

import (
	"cmp"
	"context"
	"os"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

// MinIO holds no lock on its volume. It counts as stopped once the volume has had no write for a quiet
// period. See miniovolume.Activity for the writes of a running MinIO.

const (
	// idleQuietPeriod covers two probes of an idle MinIO.
	idleQuietPeriod = 35 * time.Second
	// busyQuietPeriod covers a cycle of the scanner, which is all that a MinIO with only readers writes.
	busyQuietPeriod = 70 * time.Second
	// activityInterval is the interval at which a wait checks the volume.
	activityInterval = 500 * time.Millisecond

	// clockFile exists only while the time of a file system is read.
	clockFile = "conversion-clock"

	recreateAdvice = "On Kubernetes, set the Deployment's strategy to Recreate"
	minioIsRunning = "MinIO is running on the volume. Stop MinIO, and the conversion continues with its changes. " + recreateAdvice
	minioMayRun    = "waiting to confirm that MinIO has stopped, because it has written recently. If it is running, stop MinIO. " + recreateAdvice
)

// writeWatch tracks MinIO's writes to a volume. It is safe for concurrent use.
type writeWatch struct {
	dirs       []string
	idlePeriod time.Duration
	busyPeriod time.Duration

	mu      sync.Mutex // guards the fields below
	stamps  stamps     // of miniovolume.Activity, at the last poll
	quietAt time.Time  // the end of the quiet period
	status  writeStatus
}

// writeStatus is the result of a poll.
type writeStatus struct {
	// hasWritten is true if a write was observed since the watch was created or reset.
	hasWritten bool
	// isQuiet is true if MinIO counts as stopped.
	isQuiet bool
}

// isRunning reports whether MinIO was seen to write, and does not count as stopped yet.
func (s writeStatus) isRunning() bool { return s.hasWritten && !s.isQuiet }

// newWriteWatch starts to watch the volume. It changes no file.
func (c *Conversion) newWriteWatch() *writeWatch {
	w := &writeWatch{
		dirs:       c.dirs,
		idlePeriod: cmp.Or(c.Settings.TestQuietPeriod, idleQuietPeriod),
		busyPeriod: cmp.Or(c.Settings.TestQuietPeriod, busyQuietPeriod),
	}
	w.stamps = w.readStamps()
	return w
}

func (w *writeWatch) readStamps() stamps {
	all := stamps{}
	for _, dir := range w.dirs {
		if stamp := miniovolume.ReadActivity(dir).Stamp; stamp != "" {
			all[dir] = stamp
		}
	}
	return all
}

// includeRecentWrites starts a quiet period if MinIO has written shortly before the watch started.
func (w *writeWatch) includeRecentWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, dir := range w.dirs {
		activity := miniovolume.ReadActivity(dir)
		if activity.Stamp == "" {
			continue
		}
		now := fileSystemTime(dir)
		writeAge := max(now.Sub(activity.Written), 0)
		probeAge := max(now.Sub(activity.Probed), 0)
		// The probes stop once clients read, so the scanner's next write must be overdue too.
		wait := max(w.idlePeriod-probeAge, w.busyPeriod-writeAge)
		if end := time.Now().Add(wait); wait > 0 && end.After(w.quietAt) {
			w.quietAt = end
		}
	}
}

// fileSystemTime returns the time that a write to a disk gets now. The clock of a network file system
// can differ from this machine's, which is used only if the disk is not writable.
func fileSystemTime(dir string) time.Time {
	f, err := os.OpenFile(pathOf(dir, clockFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return time.Now()
	}
	defer os.Remove(f.Name()) // A leftover is empty, and is used again.
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return time.Now()
	}
	return info.ModTime()
}

// poll checks the volume for writes.
func (w *writeWatch) poll() writeStatus {
	w.mu.Lock()
	defer w.mu.Unlock()
	started := time.Now()
	now := w.readStamps()
	if now.changedSince(w.stamps) {
		// A MinIO that is known to run can stop its probes at any time, so the longer period applies.
		w.quietAt = time.Now().Add(w.busyPeriod)
		w.status.hasWritten = true
	}
	w.stamps = now
	w.status.isQuiet = !started.Before(w.quietAt)
	return w.status
}

// reset clears hasWritten, before the volume is read again. The quiet period continues.
func (w *writeWatch) reset() {
	w.poll()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.status.hasWritten = false
}

// awaitMinIOStop waits until MinIO counts as stopped, and reports the reason for the wait.
func (c *Conversion) awaitMinIOStop(ctx context.Context) error {
	reported := ""
	for status := c.watch.poll(); !status.isQuiet; status = c.watch.poll() {
		reason := minioMayRun
		if status.hasWritten {
			reason = minioIsRunning
		}
		if reason != reported {
			c.reportStatus("converting a MinIO volume: " + reason)
			c.log.Warn(reason)
			reported = reason
		}
		if !retry.Sleep(ctx, activityInterval) {
			return errs.Wrap(op, ctx.Err())
		}
	}
	return nil
}

// checkStopped returns an error if MinIO has written since the watch was created or reset.
func (w *writeWatch) checkStopped() error {
	if w.poll().hasWritten {
		return errs.E(op, errs.Precondition, "MinIO is running on the volume")
	}
	return nil
}

// confirmStopped waits until MinIO counts as stopped. It fails as soon as MinIO writes.
func (w *writeWatch) confirmStopped(ctx context.Context) error {
	w.includeRecentWrites()
	for status := w.poll(); !status.isQuiet && !status.hasWritten; status = w.poll() {
		if !retry.Sleep(ctx, activityInterval) {
			return errs.Wrap(op, ctx.Err())
		}
	}
	return w.checkStopped()
}
