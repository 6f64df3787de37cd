package conversion

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/migration/compat"
	"github.com/ostraka/ostraka/migration/importer"
)

const progressInterval = 10 * time.Second

// Run completes the conversion unless it is complete, and makes the buckets writable. The server must
// not serve requests before Run has returned. After an error, the next start resumes the conversion.
func (c *Conversion) Run(ctx context.Context, imports importer.Config, host Host) error {
	if c.Pending() {
		if err := c.convert(ctx, imports, host); err != nil {
			return err
		}
		c.Close()
	}
	if err := c.copyRecord(); err != nil {
		return err
	}
	c.buckets.Store(new(c.record.Buckets))
	return importer.ReleaseVolume(ctx, imports)
}

// copyRecord updates the disks that lack the current record, because they were replaced or a crash
// interrupted advance. It fails if a disk would resume the conversion after a loss of the other records.
func (c *Conversion) copyRecord() error {
	if c.isRecordAssumed {
		return nil
	}
	for _, dir := range c.mountedDisks() {
		if c.record.isStoredOn(dir) {
			continue
		}
		resumes := recordIn(dir, recordFile).State == converting || recordIn(dir, backupFile).State == converting
		if err := c.record.write([]string{dir}); err != nil && resumes {
			return refusal("the MinIO volume is converted, but a disk has not recorded that: %s. "+
				"Make the disk writable or unmount it, and start again", adminapi.Explain(err))
		} else if err != nil {
			c.log.Warn("failed to copy the record of the conversion to a disk", "err", err)
		}
	}
	return nil
}

func (c *Conversion) convert(ctx context.Context, imports importer.Config, host Host) error {
	started := time.Now()
	skipped, err := c.copyFinalState(ctx, imports, host)
	if err != nil {
		return err
	}
	if c.volume.IsSilo() {
		if err := compat.RecordSilo(ctx, imports.Control); err != nil {
			return c.interrupted(ctx, err)
		}
	}
	if err := c.commit(skipped); err != nil {
		return c.interrupted(ctx, err)
	}
	if err := store(c.dirs, keysFile, nil); err != nil { // RestrictKeys then checks the keys, and tries again.
		c.log.Warn("failed to record that the converted access keys need no check", "err", err)
	}
	for _, note := range slices.Concat(c.notes.Losses, c.notes.Others) {
		c.log.Warn("the converted store differs from MinIO", "note", note)
	}
	if n := len(skipped); n > 0 {
		c.log.Error("skipped unreadable objects of MinIO", "objects", n, "report", pathOf(c.dirs[0], reportFile))
	}
	c.log.Info("converted the MinIO volume", "took", time.Since(started).Round(time.Millisecond), "report", pathOf(c.dirs[0], reportFile))
	return nil
}

// copyFinalState copies the volume until the store has the state in which MinIO has left it. It
// returns problemLog.skipped.
func (c *Conversion) copyFinalState(ctx context.Context, imports importer.Config, host Host) (skipped map[string]string, err error) {
	c.watch.includeRecentWrites()
	for {
		if c.record.Move != nil { // A move deletes as it copies, so it must wait first.
			if err := c.awaitMinIOStop(ctx); err != nil {
				return nil, c.interrupted(ctx, err)
			}
			if !c.watch.poll().hasWritten {
				return c.copyVolume(ctx, imports, host)
			}
		} else {
			wasQuiet := c.watch.poll().isQuiet
			skipped, err = c.copyVolume(ctx, imports, host)
			// A write in progress can look like damage, so a failure counts only if MinIO has not written.
			if err != nil && (ctx.Err() != nil || !c.watch.poll().hasWritten) {
				return nil, err
			}
			if err := c.awaitMinIOStop(ctx); err != nil {
				return nil, c.interrupted(ctx, err)
			}
			if err == nil && c.isCopyCurrent(ctx, wasQuiet) {
				return skipped, nil
			}
		}
		if err := c.checkAgain(ctx); err != nil {
			return nil, err
		}
	}
}

// isCopyCurrent reports whether the volume is as it was before it was copied. wasQuiet is true if MinIO
// already counted as stopped then.
func (c *Conversion) isCopyCurrent(ctx context.Context, wasQuiet bool) bool {
	if !wasQuiet && !c.watch.poll().hasWritten { // MinIO's last change may have left no temporary file.
		c.reportStatus("converting a MinIO volume: checking whether MinIO has changed it")
		now, err := c.compare(ctx)
		if err != nil || now.Changes > 0 {
			return false
		}
	}
	return !c.watch.poll().hasWritten
}

// checkAgain repeats the check of Prepare once MinIO has stopped, as a new start would.
func (c *Conversion) checkAgain(ctx context.Context) error {
	for {
		if err := cmp.Or(c.awaitMinIOStop(ctx), ctx.Err()); err != nil {
			return c.interrupted(ctx, err)
		}
		c.log.Info("MinIO has stopped; converting the changes that it has made during the conversion")
		if c.volume != nil {
			c.volume.Close()
		}
		c.notes = importer.Notes{}
		err := volumeCheck{c}.run(ctx)
		switch {
		case err == nil:
			return c.advance(converting, c.dirs)
		case ctx.Err() == nil && !c.watch.poll().hasWritten:
			return err
		}
	}
}

// copyVolume makes the store equal to the volume, and returns problemLog.skipped. It deletes a copy
// only if a quorum of MinIO's drives lacks the version, and a move has not deleted it there.
func (c *Conversion) copyVolume(ctx context.Context, imports importer.Config, host Host) (skipped map[string]string, err error) {
	moving := c.record.Move != nil
	if moving {
		c.log.Warn("deleting MinIO's files during the conversion; you cannot return to MinIO")
		if err := c.resumeMove(ctx, host); err != nil {
			return nil, c.interrupted(ctx, err)
		}
	}
	c.log.Info("copying MinIO's objects", "buckets", len(c.inventory.Buckets), "versions", c.inventory.Versions,
		"size", humanize.IBytes(uint64(c.inventory.Bytes)), "profile", c.Settings.Profile)
	c.reportStatus("converting a MinIO volume: copying its objects")
	// The manifest comes first. If MinIO is still running, any change that the copy misses then differs
	// from the manifest, so it is reported and not deleted.
	walked := c.volume.Walked.Load()
	stop := c.logProgress(ctx, func() (string, float64) {
		return "listing", min(float64(c.volume.Walked.Load()-walked)/float64(max(c.inventory.Versions, 1)), 1)
	})
	err = c.writeManifest(ctx)
	stop()
	if err != nil {
		return nil, c.interrupted(ctx, err)
	}
	problems := &problemLog{skipUnreadable: c.skipsUnreadable(), skipped: map[string]string{}}
	problems.skipRejected = c.Settings.ConvertSkipUnreadable && c.record.hasDeleted()
	volume := importer.NewVolume(imports, c.volume, problems.skip)
	if moving {
		err = c.moveVolume(ctx, volume, host, problems)
	} else {
		stop = c.logProgress(ctx, func() (string, float64) { return volume.Progress(c.inventory.Versions, c.inventory.Bytes) })
		err = volume.Import(ctx)
		stop()
	}
	switch {
	case problems.unreadable.count > 0 && ctx.Err() == nil:
		return nil, refusal("some of MinIO's objects are unreadable: %s. %s", &problems.unreadable, skipHint)
	case err != nil:
		return nil, c.interrupted(ctx, err)
	}
	c.notes.Losses = append(c.notes.Losses, volume.Notes().Losses...)
	c.notes.Others = append(c.notes.Others, volume.Notes().Others...)
	return problems.skipped, nil
}

// commit stores the report, and records that the conversion is complete. skipped is
// problemLog.skipped.
func (c *Conversion) commit(skipped map[string]string) error {
	r := c.record
	r.State = complete
	r.Step++
	r.Completed = time.Now().UTC()
	r.Buckets = c.inventory.Buckets
	// A leftover is usually outdated, but a MinIO with a slow clock may have written it last.
	r.Skipped = slices.AppendSeq(slices.Clone(c.leftovers), maps.Keys(skipped))
	slices.Sort(r.Skipped)
	r.Seen = &comparison{Stamps: c.stamps}
	r.Paths = drivePaths(c.volume)
	if r.Move != nil {
		r.State = deletingObjects // Only .minio.sys and the kept keys remain.
		r.Buckets = movedBuckets(c.inventory, r.Move)
		r.Move = nil
	}
	if err := store(c.dirs, reportFile, c.report(&r, skipped)); err != nil {
		return err
	}
	// Commit point: once one disk has this record, nothing is imported again.
	if err := r.write(c.dirs); err != nil {
		return err
	}
	c.record = r
	return nil
}

// interrupted explains how to continue after a failure.
func (c *Conversion) interrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return errs.E(op, errs.Canceled, "the conversion of the MinIO volume resumes at the next start")
	}
	switch {
	case c.record.hasDeleted() && errs.Is(err, errs.Full):
		return refusal("a disk is full, so the MinIO volume is only partly converted: %s. Delete snapshots or other files, "+
			"or enlarge or replace the file system, and start again to resume. %s", adminapi.Explain(err), onlyCopy)
	case c.record.hasDeleted():
		return refusal("the MinIO volume is only partly converted: %s. Make sure that MinIO is stopped, remove the cause, and start "+
			"again to resume. To continue without a key that cannot be copied, add --convert-skip-unreadable. %s", adminapi.Explain(err), onlyCopy)
	case errs.Is(err, errs.Full):
		return refusal("a disk is full, so the MinIO volume is not converted yet: %s. Free some space, and start again to resume", adminapi.Explain(err))
	}
	return refusal("the MinIO volume is not converted yet: %s. MinIO's files are unchanged. Make sure that MinIO is stopped, remove the cause, "+
		"and start again to resume. To start over, %s. Otherwise, %s", adminapi.Explain(err), startOver, liveImport)
}

// problemLog decides which of the importer's problems are tolerated.
type problemLog struct {
	skipUnreadable bool
	// skipRejected also tolerates the keys that the store rejects, because a move has no other way to
	// finish.
	skipRejected bool

	mu         sync.Mutex        // guards the fields below
	skipped    map[string]string // the reasons, by objectName
	unreadable examples          // if skipUnreadable is false
}

// skip reports whether the conversion continues without some versions of a key.
func (l *problemLog) skip(bucket string, p *adminapi.KeyProblem) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	name := objectName(bucket, p.Key)
	switch {
	case l.skipped[name] != "": // The comparison finds the missing versions again.
	case p.Unreadable && l.skipUnreadable, l.skipRejected:
		l.skipped[name] = fmt.Sprintf("%q", p.Problem)
	case p.Unreadable:
		l.unreadable.add(name + ": " + p.Problem)
	}
	return l.skipped[name] != ""
}

// periodically calls report once in each progressInterval, until stop is called.
func periodically(ctx context.Context, report func()) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for retry.Sleep(ctx, progressInterval) {
			report()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// logProgress reports the current phase and the fraction of it that is done, until stop is called.
func (c *Conversion) logProgress(ctx context.Context, progress func() (phase string, done float64)) (stop func()) {
	var e estimator
	var stalls doctor.Stalls
	var warnOnce sync.Once
	return periodically(ctx, func() {
		phase, done := progress()
		left := e.remaining(phase, done)
		c.log.Info("converting the MinIO volume", "phase", phase, "percent", int(100*done), "remaining", left)
		activity := c.activity.Load() + c.volume.Walked.Load() + c.volume.Reads.Load()
		stall := stallNote(&stalls, time.Now(), phase, done, activity)
		status := fmt.Sprintf("converting a MinIO volume: %s, %d%% done, remaining time %s%s", phase, int(100*done), left, stall)
		if c.watch.poll().isRunning() {
			warnOnce.Do(func() { c.log.Warn(minioIsRunning) })
			status += "; " + minioIsRunning
		}
		c.reportStatus(status)
	})
}

// estimator predicts the remaining time of a phase. It favors recent intervals, because a resumed
// conversion passes quickly over the keys that it has already copied.
type estimator struct {
	phase      string
	done, rate float64 // fractions of the phase; the rate is per progressInterval
}

func (e *estimator) remaining(phase string, done float64) string {
	if phase != e.phase {
		*e = estimator{phase: phase, rate: done}
	}
	if e.rate, e.done = 0.7*e.rate+0.3*(done-e.done), done; e.rate < 1e-7 {
		return "unknown"
	}
	return time.Duration((1 - done) / e.rate * float64(progressInterval)).Round(time.Second).String()
}
