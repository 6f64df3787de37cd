package heal

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// orphanID identifies a chunk that orphan collection has examined in the current pass.
type orphanID struct {
	data  erasure.DataID
	chunk uint32
}

// Orphans collects shards that no record references.
type Orphans struct {
	*work.Env
	garbage *Garbage
	// endRecode, if set, cleans up the upload of an interrupted re-encoding.
	endRecode func(ctx context.Context, a metadata.Address) error
	every     time.Duration // interval between collections
	sweep     *sweep.Sweep[orphanState, disk.ShardRow]
	// seen holds the chunks that this collection has examined. Only the sweeping goroutine uses it.
	seen map[orphanID]bool
	// backoff delays the next retry of the skipped shards. Only the sweeping goroutine uses it.
	backoff    pause
	retryLimit int

	mu       sync.Mutex               // guards the fields below
	skipped  map[uint16]skippedShards // by drive
	retryNow bool                     // ScheduleRetry was called
}

// NewOrphans returns an Orphans that scans each drive once per the given interval.
func NewOrphans(e *work.Env, g *Garbage, endRecode func(ctx context.Context, a metadata.Address) error, every time.Duration) *Orphans {
	h := &Orphans{Env: e, garbage: g, endRecode: endRecode, every: every, retryLimit: orphanRetryLimit, skipped: make(map[uint16]skippedShards)}
	h.sweep = sweep.NewSweep(e, work.JobOrphans, func(s *orphanState) *sweep.Walk { return &s.Walk }, sweep.ShardRows, h)
	return h
}

// Orphans deletes unreferenced shards that are older than the given age from the local drives, and
// returns the number of chunks deleted. Such shards are left by writers that crashed between
// Persist and Accept.
//
// A consensus round on the shard's register decides whether the shard is an orphan. That round
// fences off older writers. A writer that was only delayed therefore either finds its shards
// deleted, or has already obtained a promise that protects them.
func (h *Orphans) Orphans(ctx context.Context, age time.Duration) (removed int, err error) {
	l := h.Layout()
	if l == nil {
		return 0, nil
	}
	h.NewPass()
	seen := make(map[orphanID]bool)
	var fails []error
	for _, d := range h.Local() {
		n, err := h.collectDrive(ctx, d, h.Now().Add(-age), seen)
		removed += n
		fails = append(fails, err)
	}
	return removed, errs.Wrap("heal.Orphans", errors.Join(fails...))
}

// collectDrive collects the orphans of one drive. If the scan finishes, its result replaces the
// drive's skipped shards.
func (h *Orphans) collectDrive(ctx context.Context, d node.Drive, before time.Time, seen map[orphanID]bool) (removed int, err error) {
	var s orphanState
	err = sweep.Pages(ctx, h.Env, d, sweep.ShardRows, func(rows []disk.ShardRow) error {
		return h.collectPage(ctx, d, before, seen, rows, &s)
	})
	if err == nil {
		h.setSkipped(d.Num(), s.skippedShards)
	}
	return s.Removed, err
}

// collectPage deletes the orphans in one page of shard rows, and adds the results to s. It examines
// only shards that were persisted before the given time and have not been examined yet.
func (h *Orphans) collectPage(ctx context.Context, d node.Drive, before time.Time, seen map[orphanID]bool, rows []disk.ShardRow, s *orphanState) error {
	l := h.Layout()
	for i := range rows {
		r := &rows[i]
		id := orphanID{r.ID.Data, r.ID.Chunk}
		if !r.Persisted.Before(before) || seen[id] {
			continue
		}
		if len(seen) < maxPending {
			seen[id] = true
		}
		gone, err := h.CollectShard(ctx, l, d, r)
		if err != nil {
			if ctx.Err() != nil {
				return err
			}
			s.add(r, err, h.retryLimit)
			h.Logger.Debug("failed to collect a possibly orphaned shard", "drive", d.Num(), "shard", r.ID.String(), "err", err)
		}
		if gone {
			s.Removed++
		}
	}
	return nil
}

// orphanState is the state of orphan collection that is stored on each drive.
type orphanState struct {
	sweep.Periodic
	skippedShards
	Removed int `json:",omitzero"` // chunks that the current walk deleted
}

// Collect runs orphan collection on the local drives that are due.
func (h *Orphans) Collect(ctx context.Context) error {
	h.seen = make(map[orphanID]bool)
	var fails []error
	for _, d := range h.Local() {
		fails = append(fails, h.sweep.Drive(ctx, d))
	}
	return errors.Join(fails...)
}

// Due reports whether the orphans of a drive are to be collected.
func (h *Orphans) Due(ctx context.Context, d node.Drive, s *orphanState) (bool, error) {
	return s.Periodic.Due(h.Now(), h.every, func() error { return h.sweep.Keep(ctx, d, s) })
}

// Begin resets the counters for a new walk.
func (h *Orphans) Begin(s *orphanState) { s.Removed, s.skippedShards = 0, skippedShards{} }

// May reports whether the collection may continue.
func (h *Orphans) May(*orphanState) bool { return !h.Paused() && !h.Came.Load() }

// Visit examines one page of shards.
func (h *Orphans) Visit(ctx context.Context, d node.Drive, s *orphanState, rows []disk.ShardRow) error {
	return h.collectPage(ctx, d, h.Now().Add(-h.OrphanAge), h.seen, rows, s)
}

// End records that a drive's collection has finished.
func (h *Orphans) End(d node.Drive, s *orphanState) {
	if s.Removed > 0 {
		h.Logger.Info("removed orphaned shards", "drive", d.Num(), "chunks", s.Removed)
	}
	h.setSkipped(d.Num(), s.skippedShards)
	s.Periodic.End()
	s.Removed, s.skippedShards = 0, skippedShards{}
}

// CollectShard examines one shard of d, and deletes its chunk from all drives if the data is
// unreferenced. A write of that data that is still in progress then fails.
func (h *Orphans) CollectShard(ctx context.Context, l *placement.Layout, d node.Drive, r *disk.ShardRow) (gone bool, err error) {
	if h.Losses().HoldsShards(l.PartitionOf(r.Address.Bucket, r.Address.Key)) {
		return false, nil // The shard's record may be on a lost drive.
	}
	if r.Address.Kind == metadata.KindPart {
		if err := h.endAborted(ctx, l, &r.Address); err != nil {
			return false, err
		}
	}
	// Check the drive's own row first. That is cheap, and shows for nearly all shards that they are
	// referenced.
	if named, err := d.Names(ctx, r.Address, r.ID.Data); err != nil || named {
		return false, err
	}
	g := l.Group(l.PartitionOf(r.Address.Bucket, r.Address.Key))
	epoch, ok, err := h.Buckets.BucketEpoch(ctx, r.Address.Bucket)
	if err != nil {
		return false, err
	}
	if !ok {
		// the highest epoch gets past the fence that the bucket deletion left on the drives
		epoch = ^uint64(0)
	}
	view, err := h.Meta.Read(ctx, g, r.Address, metadata.ReadOptions{BucketEpoch: epoch})
	if err != nil {
		return false, err
	}
	// After a multipart object is replaced, its upload record still references the manifest. Treat
	// a manifest in State.Dead as referenced and leave it to garbage collection, which removes the
	// upload first. If the manifest were deleted first, an integrity check would report the
	// upload's data as lost.
	named := ok && view.State != nil &&
		slices.ContainsFunc(view.State.Dead, func(d metadata.DeadData) bool { return d.Manifest && d.Data.ID == r.ID.Data })
	err = h.Bodies(ctx, g, r.Address, view, func(b *metadata.Data) error {
		named = named || b.ID == r.ID.Data
		return nil
	})
	if err != nil || named {
		return false, err
	}
	guard, free, err := h.Meta.Orphan(ctx, g, r.Address, r.ID.Data, epoch)
	if err != nil || !free {
		return false, err
	}
	cg := l.Group(l.ChunkPartition(r.ID.Data, r.ID.Chunk, g.Partition))
	var fails []error
	var rejected error
	places := work.Holders(cg)
	if !slices.Contains(places, d.Num()) {
		// the drive has the shard although the layout no longer assigns it there
		places = append(places, d.Num())
	}
	for _, num := range places {
		holder, ok := h.Drive(num)
		if !ok {
			continue // the drive collects its own orphans when it returns
		}
		err := holder.DeleteShard(ctx, r.Address, r.ID.Data, r.ID.Chunk, guard)
		if errs.Is(err, errs.Conflict) {
			rejected = err
		} else if err != nil && !errs.Is(err, errs.NotFound) {
			fails = append(fails, err)
		}
	}
	err = cmp.Or(errors.Join(fails...), rejected) // A rejection must not hide another drive's error.
	return err == nil, err
}

// uploadNamed reports whether any version of the key references the part's upload.
func (h *Orphans) uploadNamed(ctx context.Context, g placement.Group, epoch uint64, part *metadata.Address) (named bool, err error) {
	a := metadata.Address{Kind: metadata.KindObject, Bucket: part.Bucket, Key: part.Key}
	view, err := h.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: epoch})
	if err != nil {
		return false, err
	}
	err = h.EachVersion(ctx, g, a, view, func(v *metadata.Version) error {
		named = named || v.Upload == part.Upload
		return nil
	})
	return named, err
}

// endAborted removes the registers of a part's upload if the upload was aborted or no longer
// exists. Such an upload can never be completed. Its parts still exist only if a process crashed
// before removing them.
func (h *Orphans) endAborted(ctx context.Context, l *placement.Layout, part *metadata.Address) error {
	epoch, ok, err := h.Buckets.BucketEpoch(ctx, part.Bucket)
	if err != nil || !ok {
		return err
	}
	g := l.Group(l.PartitionOf(part.Bucket, part.Key))
	a := metadata.Address{Kind: metadata.KindUpload, Bucket: part.Bucket, Key: part.Key, Upload: part.Upload}
	view, err := h.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: epoch})
	if err != nil {
		return err
	}
	if view.State == nil {
		// The upload has no record: its tombstone was dropped or never existed. This part was
		// committed after the upload had finished, and its writer crashed before noticing that. No
		// version referenced the upload when it finished, and none can start to reference it later.
		switch named, err := h.uploadNamed(ctx, g, epoch, part); {
		case err != nil:
			return err
		case named:
			return errs.E("heal.endAborted", errs.Corrupt, "an object version refers to a multipart upload whose metadata is missing")
		}
		return h.garbage.parts(ctx, l, g, epoch, &a, part.Upload)
	}
	if cur := view.State.Current; cur != nil && cur.Status != metadata.UploadAborted {
		if cur.Completed != nil && cur.Completed.Upload != part.Upload && h.endRecode != nil {
			return h.endRecode(ctx, *part)
		}
		return nil
	}
	return h.garbage.parts(ctx, l, g, epoch, &a, part.Upload)
}
