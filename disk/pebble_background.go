package disk

import (
	"errors"
	"math"
	"runtime"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// Pebble retries failed background work immediately and forever. This file adds the pauses.

const (
	// maxCompactionPause is short, because it also delays the compactions that would succeed.
	maxCompactionPause = 30 * time.Second
	// The pause of blob file rewrites is long, because each attempt reads a whole file.
	minRewritePause = time.Minute
	maxRewritePause = time.Hour
	// statisticsPause follows each table whose statistics cannot be read.
	statisticsPause = 10 * time.Second

	// maxSublevels is the depth of level 0 at which Pebble blocks all writes.
	maxSublevels = 32
	// spareSublevels covers the memtables that are flushed after writes are rejected.
	spareSublevels = 4
)

// failurePause is a pause that doubles with each failure. It is safe for concurrent use.
type failurePause struct {
	mu    sync.Mutex // guards the fields below
	delay time.Duration
	until time.Time
}

// extend starts the next pause. Its length starts over if the last one has long ended.
func (p *failurePause) extend(shortest, longest time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.until) > longest {
		p.delay = 0
	}
	p.delay = retry.Backoff{First: shortest, Max: longest}.Next(p.delay)
	p.until = time.Now().Add(p.delay)
}

func (p *failurePause) isActive() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Now().Before(p.until)
}

// jobEnd is the result of a flush or a compaction.
type jobEnd struct{ err error }

// spaceQueryError is a failure to get the free space for Pebble, which then uses the last known value.
type spaceQueryError struct{ error }

func (e spaceQueryError) Unwrap() error { return e.error }

// GetDiskUsage implements vfs.FS.
func (fs databaseFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	usage, err := fs.FS.GetDiskUsage(path)
	if err != nil {
		return usage, spaceQueryError{err}
	}
	return usage, nil
}

// backgroundError is called when a flush, a compaction, statistics collection or a query of the free
// space fails, on the goroutine that failed. Only statistics collection runs without Pebble's lock.
//
// For a flush that fails while Pebble is opening, see pebble_failedopen.go.
func (s *store) backgroundError(err error) {
	flushed, _ := s.flushed.Load().(jobEnd)
	compacted, _ := s.compacted.Load().(jobEnd)
	isFlush := flushed.err == err // The identity shows which job has failed.
	isCompaction := compacted.err == err
	_, isSpaceQuery := errors.AsType[spaceQueryError](err)
	// The guard trips before Pebble sees a failed write.
	isReadError := !isFlush && s.guard.Tripped() == nil && (damageIn(err) != nil || vfsx.IsMediaError(err))
	switch {
	case pebble.IsCorruptionError(err) || errs.Is(err, errs.Corrupt):
		s.ev.corrupt("compaction", err)
		return
	case isReadError && isSpaceQuery: // A pause would block the whole database.
		return
	case isReadError && isCompaction:
		s.compactions.pause.extend(minReadDelay, maxCompactionPause)
		return
	case isReadError:
		select {
		case <-time.After(statisticsPause):
		case <-s.compactions.stop:
		}
		return
	}

	if s.guard.Tripped() == nil {
		s.ev.writeFailed("background work", s.dir, err)
	}
	if !isFlush || s.fs.attempt.returned.Load() {
		return
	}
	s.guard.Trip(err)
	if failedBefore := s.fs.attempt.flushFailed.Swap(true); failedBefore {
		// Even the flush to memory has failed. Only ending its goroutine stops the retries.
		s.stall.Do(func() { close(s.stalled) })
		runtime.Goexit()
	}
}

// separationPolicy tells Pebble how to use blob files. While a value may be damaged, no compaction
// reads values.
func (s *store) separationPolicy() pebble.ValueSeparationPolicy {
	policy := pebble.ValueSeparationPolicy{
		Enabled:               true,
		MinimumSize:           separateFrom,
		MaxBlobReferenceDepth: blobDepth,
		RewriteMinimumAge:     blobMinimumAge,
		TargetGarbageRatio:    0.3, // A lower fraction of garbage in blob files costs more writes.
	}
	switch {
	case !s.damage.isEmpty() || s.rewritePause.isActive():
		policy.MaxBlobReferenceDepth = math.MaxInt32
		policy.TargetGarbageRatio = 1
	case s.ev.full():
		policy.TargetGarbageRatio = 0.03
	case s.idleAfterDeletes.Load():
		policy.TargetGarbageRatio = 0.1
	}
	return policy
}

// checkNotBlocked returns an error if damage has kept level 0 from being compacted for so long that
// Pebble would soon block writes forever. Blocked writes would also block reads.
func (s *store) checkNotBlocked() error {
	if s.damage.isEmpty() || len(s.db.DebugCurrentVersion().L0SublevelFiles) < maxSublevels-spareSublevels {
		return nil
	}
	return errs.E("disk.Apply", errs.Drive, "the drive accepts no writes, because its damaged metadata database cannot be compacted")
}
