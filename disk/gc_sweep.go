package disk

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/internal/vfsx"
)

const (
	sweepDirEvery = 20 * time.Millisecond // pause between directories in the startup sweep
	sweepBatch    = 256                   // files between two pauses within a directory
	writerIdle    = 24 * time.Hour        // an incomplete shard is aborted after this idle time
)

// pause sleeps for t. It returns false if the drive is closed or out of service.
func (d *Drive) pause(t time.Duration) bool {
	timer := time.NewTimer(t)
	defer timer.Stop()
	select {
	case <-timer.C:
		return d.fault.Load() == nil
	case <-d.faulted:
	case <-d.ctx.Done():
	}
	return false
}

// startupSweep examines the shards that a previous run has left without a row. It removes those
// that were never acknowledged, and adopts those that may have been; see recoverFile.
type startupSweep struct {
	d       *Drive
	ranOnce atomic.Bool  // The first pass has ended.
	adopted atomic.Int64 // the number of shards without a row that were read

	start      chan struct{} // capacity 1; see StartSweep
	released   atomic.Bool   // StartSweep was called.
	incomplete atomic.Bool   // see KeepUnlistedShards
}

// StartSweep starts the sweep that Options.HoldSweep has postponed. Later calls have no effect.
func (d *Drive) StartSweep() {
	d.sweep.released.Store(true)
	select {
	case d.sweep.start <- struct{}{}:
	default:
	}
}

// KeepUnlistedShards declares that the database may be older than the shards. Until the drive is
// closed, its sweep adopts the shards that have no row, instead of removing them.
func (d *Drive) KeepUnlistedShards() { d.sweep.incomplete.Store(true) }

// keepsUnlistedShards reports whether a shard without a row may have been acknowledged. Once the
// database has been replaced, or stored on another disk, that stays true: an earlier sweep may have
// misread a shard, or missed its directory.
func (d *Drive) keepsUnlistedShards() bool {
	if d.location != "" || d.adopting.Load() || d.sweep.incomplete.Load() {
		return true
	}
	id := d.Identity()
	return id.Generation.Number > 0 || len(id.Rebuilds) > 0
}

// isKnownToBeComplete reports whether every acknowledged shard has a row. That is unknown while the
// sweep is held, because the drive's owner may still call KeepUnlistedShards.
func (d *Drive) isKnownToBeComplete() bool {
	isHeld := d.o.HoldSweep && !d.sweep.released.Load() // Read this first, because it is set last.
	return !isHeld && !d.keepsUnlistedShards()
}

// run removes shard files that have neither a row nor a writer, and so can never be
// persisted. It runs after Open, at a limited rate. If it has postponed a damaged file, it runs again
// once the cluster supports the file's row.
func (s *startupSweep) run() {
	d := s.d
	if d.o.HoldSweep && !d.keepsUnlistedShards() {
		select {
		case <-s.start:
		case <-d.ctx.Done():
			return
		}
	}

	wait := time.Minute
	for {
		d.stats.sweeping.Store(true)
		pause := sweepDirEvery
		if d.adopting.Load() { // A rebuild or an operator waits for the result.
			pause = 0
		}
		err := s.checkAll(pause)
		d.stats.sweeping.Store(false)
		if err == nil && d.adopting.Load() {
			err = d.finishAdoption() // This fails if the pass was interrupted.
		}
		s.ranOnce.Store(true)

		if err == nil || !d.keepsUnlistedShards() {
			return // After an error, either the drive is quarantined or the file is left for the next start.
		}
		// The file or entry that could not be read may be an acknowledged shard that needs a row.
		if !d.pause(wait) {
			return
		}
		wait = retry.Backoff{Max: 24 * time.Hour}.Next(wait)
	}
}

// checkAll checks the packs, and passes every shard file to checkFile. It pauses between batches,
// continues after an error, and returns the first one.
func (s *startupSweep) checkAll(pause time.Duration) (first error) {
	d := s.d
	record := func(err error) {
		if !vfsx.IsNotExist(err) { // The file was removed concurrently.
			first = cmp.Or(first, err)
		}
	}
	record(d.packs.recoverTails())
	record(d.packs.checkFiles())
	for i := 0; i < 256; i++ {
		if !d.pause(pause) {
			return first
		}
		dir := d.fs.PathJoin(d.path, shardsDir, fmt.Sprintf("%02x", i))
		names, err := d.fs.List(dir)
		if vfsx.IsNotExist(err) { // See createShardFile.
			continue
		}
		if err != nil {
			d.onReadFailed("list", dir, err)
			record(err)
			continue
		}
		for n, name := range names {
			if n%sweepBatch == sweepBatch-1 && !d.pause(pause) || d.ctx.Err() != nil || d.fault.Load() != nil {
				return first
			}
			base, replacement := strings.CutSuffix(name, replacementSuffix)
			id, ok := parseShardName(base)
			if !ok {
				d.log.Warn("ignoring an unexpected file in a shard directory", "file", d.fs.PathJoin(dir, name))
				continue
			}
			record(s.checkFile(id, replacement))
		}
	}
	if n := d.stats.swept.Load(); n > 0 {
		d.log.Info("removed incomplete shards left by a previous run", "count", n)
	}
	return first
}

// checkFile removes the file of id, or its replacement file, if it can no longer be persisted.
func (s *startupSweep) checkFile(id erasure.ShardID, replacement bool) error {
	sweep := s.d.removeUnused
	if replacement {
		sweep = s.removeUnusedReplacement
	} else if s.d.keepsUnlistedShards() {
		sweep = s.recoverFile
	}
	removed, err := sweep(id)
	if removed {
		s.d.stats.swept.Add(1)
	}
	return err
}

// sweepGarbage periodically removes shards that committed metadata records no longer reference.
func (d *Drive) sweepGarbage() {
	if d.o.SweepEvery < 0 {
		return
	}
	var reclaimed uint64                     // last seen value of deleted.all
	var changes uint64                       // last seen value of store.shardChanges
	for d.pause(tick.Next(d.o.SweepEvery)) { // all drives of the process wake up together
		d.dropIdleWriters()
		d.packs.pool.Trim(d.o.SweepEvery)
		err := errors.Join(d.collect(d.ctx), d.saveInlineGarbage(d.ctx), d.packs.reclaim(d.ctx))
		if err != nil && d.ctx.Err() == nil && d.fault.Load() == nil && !d.writesHung.Load() {
			d.log.Warn("garbage collection failed; will retry", "cause", err)
		}
		previous := changes
		changes = d.store.shardChanges.Load()
		if changes != previous {
			d.packs.lastUse.Store(new(time.Now()))
		}
		d.freeInlineSpace(changes == previous)
		d.compactSparseRange()
		// A full drive cannot wait until the deletions of inline shards have ended. It gets few
		// writes that would trigger a compaction, so force a flush.
		if deleted := d.deleted.all.Load(); deleted != reclaimed {
			if d.sampleUsage(); d.Full() {
				_ = d.store.flush() // A failure quarantines the drive.
			}
			reclaimed = deleted
		}
	}
}

// dropIdleWriters aborts incomplete shards that have been idle for a day. The gateway that was
// writing such a shard has either exited or will get an error when it resumes.
func (d *Drive) dropIdleWriters() {
	limit := d.o.Now().Add(-writerIdle)
	d.mu.Lock()
	var idle []*shardWriter
	for _, w := range d.writers {
		if w.idleSince(limit) {
			idle = append(idle, w)
		}
	}
	d.mu.Unlock()
	for _, w := range idle {
		w.Abort()
	}
}
