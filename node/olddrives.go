package node

import (
	"context"
	"iter"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	// oldDriveTimeout limits the read of one shard, including the opening of the drive's database.
	oldDriveTimeout = 2 * time.Minute
	// oldDriveIdleTime is how long an unused drive stays open, and therefore cannot be unmounted.
	oldDriveIdleTime = 10 * time.Second
)

// OldDrives reads shards from the retired drives that are still mounted at the paths of a Set. It
// never writes to them, and never uses their records. It is safe for concurrent use.
type OldDrives struct {
	set   *Set
	paths []*oldDrivePath
}

// oldDrivePath is the state of one path. A retired disk may hang, so all I/O runs on a goroutine that
// the caller can abandon. There is at most one for each path.
type oldDrivePath struct {
	slot *slot
	hung atomic.Bool // The running read has timed out.

	// busy is a semaphore that guards the fields below. It is held during I/O.
	busy   chan struct{}
	drive  *disk.ReadOnly // nil unless the drive is open
	closer *time.Timer    // closes the drive when it is idle
}

// NewOldDrives returns an OldDrives. The caller must close it.
func NewOldDrives(set *Set) *OldDrives {
	o := &OldDrives{set: set}
	for _, sl := range set.slots {
		o.paths = append(o.paths, &oldDrivePath{slot: sl, busy: make(chan struct{}, 1)})
	}
	return o
}

// Copies yields the unverified contents of a shard from each retired drive that can read it.
func (o *OldDrives) Copies(ctx context.Context, chunk erasure.Chunk, index int, inline bool) iter.Seq[[]byte] {
	read := func(drive *disk.ReadOnly) ([]byte, error) {
		if inline {
			return readInlineShard(drive, chunk.Shard(index))
		}
		return readShardFile(ctx, drive, chunk, index)
	}
	return func(yield func([]byte) bool) {
		for _, path := range o.paths {
			if !o.mayBeRetired(path.slot) || path.hung.Load() {
				continue
			}
			if content := o.readFrom(ctx, path, read); content != nil && !yield(content) {
				return
			}
		}
	}
}

// mayBeRetired reports whether a path may hold a retired drive. It does no I/O.
func (o *OldDrives) mayBeRetired(sl *slot) bool {
	sl.mu.Lock()
	isOpen := sl.drive != nil
	num := sl.num
	sl.mu.Unlock()
	return !isOpen && (num == 0 || o.set.isReplaced(num))
}

// readFrom calls read with the retired drive at a path. It returns nil if there is none, or if the
// read fails or times out.
func (o *OldDrives) readFrom(ctx context.Context, path *oldDrivePath, read func(*disk.ReadOnly) ([]byte, error)) []byte {
	ctx, cancel := context.WithTimeout(ctx, oldDriveTimeout)
	defer cancel()
	select {
	case path.busy <- struct{}{}:
	case <-ctx.Done():
		return nil
	}

	result := make(chan []byte, 1)
	go func() {
		watchdog := time.AfterFunc(oldDriveTimeout, func() { path.hung.Store(true) })
		var content []byte
		err := o.open(path)
		if err == nil {
			content, err = read(path.drive)
		}
		if err != nil && !errs.Is(err, errs.NotFound) {
			o.set.log.Debug("failed to read a shard from a retired drive", "path", path.slot.path, "err", err)
		}
		watchdog.Stop()
		path.hung.Store(false)
		path.releaseAndCloseLater()
		result <- content
	}()
	select {
	case content := <-result:
		return content
	case <-ctx.Done():
		return nil
	}
}

// open opens the retired drive at a path, unless it is open. The caller holds path.busy.
func (o *OldDrives) open(path *oldDrivePath) (err error) {
	if path.drive != nil {
		return nil
	}
	s := o.set
	id := disk.Inspect(s.fs, path.slot.path).Identity
	if id == nil || id.Cluster != s.Cluster() || !s.isReplaced(id.Num) {
		return errs.E("node.OldDrives", errs.NotFound, "the path has no retired drive")
	}
	path.drive, err = disk.OpenSalvaged(s.fs, path.slot.path, disk.Options{MetadataDirs: s.o.Disk.MetadataDirs})
	return err
}

// releaseAndCloseLater releases p.busy, and restarts the timer that closes the drive.
func (p *oldDrivePath) releaseAndCloseLater() {
	if p.closer != nil {
		p.closer.Stop()
	}
	if p.drive != nil {
		p.closer = time.AfterFunc(oldDriveIdleTime, p.closeIfIdle)
	}
	<-p.busy
}

// closeIfIdle closes the drive, unless a read is running. That read then starts a new timer.
func (p *oldDrivePath) closeIfIdle() {
	select {
	case p.busy <- struct{}{}:
	default:
		return
	}
	if p.drive != nil {
		p.closer.Stop()
		_ = p.drive.Close() // The drive was only read.
		p.drive = nil
	}
	<-p.busy
}

// Close closes the open drives. It does not wait for a read that hangs.
func (o *OldDrives) Close() {
	for _, path := range o.paths {
		path.closeIfIdle()
	}
}

func readInlineShard(drive *disk.ReadOnly, id erasure.ShardID) ([]byte, error) {
	row, err := drive.ShardRow(id.Data, 0)
	if err != nil || row == nil || row.ID != id {
		return nil, err
	}
	return row.Inline, nil
}

func readShardFile(ctx context.Context, drive *disk.ReadOnly, chunk erasure.Chunk, index int) ([]byte, error) {
	src, err := drive.OpenShard(ctx, chunk.Shard(index))
	if err != nil {
		return nil, err
	}
	defer src.Close()
	content := make([]byte, erasure.ShardFileSize(chunk.Profile, chunk.Size))
	if n, err := src.ReadAt(ctx, content, 0); n < len(content) {
		return nil, err
	}
	return content, nil
}
