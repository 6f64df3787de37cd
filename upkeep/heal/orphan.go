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
	"github.com/ostraka/ostraka/internal/wallclock"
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
	garbageCollector *Garbage
	// cleanUpReencoding, if set, cleans up the upload of an interrupted re-encoding.
	cleanUpReencoding func(ctx context.Context, addr metadata.Address) error
	interval          time.Duration // interval between collections
	sweep             *sweep.Sweep[orphanState, disk.ShardRow]
	// examinedChunks holds the chunks that this collection has examined. Only the sweeping
	// goroutine uses it.
	examinedChunks map[orphanID]bool
	// backoff delays the next retry of the skipped shards. Only the sweeping goroutine uses it.
	backoff        backoffState
	maxListedSkips int

	mu             sync.Mutex // guards the fields below
	skippedByDrive map[uint16]skippedShards
	retryNow       bool // ScheduleRetry was called
}

// NewOrphans returns an Orphans that scans each drive once per the given interval.
func NewOrphans(
	env *work.Env, garbageCollector *Garbage, cleanUpReencoding func(ctx context.Context, addr metadata.Address) error,
	interval time.Duration,
) *Orphans {
	o := &Orphans{Env: env, garbageCollector: garbageCollector, cleanUpReencoding: cleanUpReencoding, interval: interval,
		maxListedSkips: maxListedOrphanRetries, skippedByDrive: make(map[uint16]skippedShards)}
	o.sweep = sweep.NewSweep(env, work.JobOrphans, func(state *orphanState) *sweep.Walk { return &state.Walk },
		sweep.ShardRows, o)
	return o
}

// Orphans deletes unreferenced shards that are older than the given age from the local drives, and
// returns the number of chunks deleted. Such shards are left by writers that crashed between
// Persist and Accept.
//
// A consensus round on the shard's register decides whether the shard is an orphan. That round
// fences off older writers. A writer that was only delayed therefore either finds its shards
// deleted, or has already obtained a promise that protects them.
func (o *Orphans) Orphans(ctx context.Context, age time.Duration) (removed int, err error) {
	layout := o.Layout()
	if layout == nil {
		return 0, nil
	}
	o.NewPass()
	examinedChunks := make(map[orphanID]bool)
	var failures []error
	for _, drive := range o.Local() {
		removedOnDrive, err := o.collectDrive(ctx, drive, o.Now().Add(-age), examinedChunks)
		removed += removedOnDrive
		failures = append(failures, err)
	}
	return removed, errs.Wrap("heal.Orphans", errors.Join(failures...))
}

// collectDrive collects the orphans of one drive. If the scan finishes, its result replaces the
// drive's skipped shards.
func (o *Orphans) collectDrive(
	ctx context.Context, drive node.Drive, persistedBefore time.Time, examinedChunks map[orphanID]bool,
) (removed int, err error) {
	var state orphanState
	err = sweep.Pages(ctx, o.Env, drive, sweep.ShardRows, func(rows []disk.ShardRow) error {
		return o.collectPage(ctx, drive, persistedBefore, examinedChunks, rows, &state)
	})
	if err == nil {
		o.setSkipped(drive.Num(), state.skippedShards)
	}
	return state.Removed, err
}

// collectPage deletes the orphans in one page of shard rows, and adds the results to state. It
// examines each shard once, if it was persisted before the given time or is dated in the future.
func (o *Orphans) collectPage(
	ctx context.Context, drive node.Drive, persistedBefore time.Time, examinedChunks map[orphanID]bool, rows []disk.ShardRow,
	state *orphanState,
) error {
	layout := o.Layout()
	for i := range rows {
		row := &rows[i]
		id := orphanID{row.ID.Data, row.ID.Chunk}
		isRecent := !row.Persisted.Before(persistedBefore) && !wallclock.IsFuture(row.Persisted, o.Now())
		if isRecent || examinedChunks[id] {
			continue
		}
		if len(examinedChunks) < maxTasksPerPass {
			examinedChunks[id] = true
		}
		deleted, err := o.CollectShard(ctx, layout, drive, row)
		if err != nil {
			if ctx.Err() != nil {
				return err
			}
			state.add(row, err, o.maxListedSkips)
			o.Logger.Debug("failed to collect a possibly orphaned shard", "drive", drive.Num(),
				"shard", row.ID.String(), "err", err)
		}
		if deleted {
			state.Removed++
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
func (o *Orphans) Collect(ctx context.Context) error {
	o.examinedChunks = make(map[orphanID]bool)
	return o.sweep.Scan(ctx, o.Local())
}

// Due reports whether the orphans of a drive are to be collected.
func (o *Orphans) Due(ctx context.Context, drive node.Drive, state *orphanState) (bool, error) {
	return state.Periodic.Due(o.Now(), o.ScanPeriod(o.interval), func() error { return o.sweep.Save(ctx, drive, state) })
}

// Begin resets the counters for a new walk.
func (o *Orphans) Begin(state *orphanState) { state.Removed, state.skippedShards = 0, skippedShards{} }

// May reports whether the collection may continue.
func (o *Orphans) May(*orphanState) bool {
	return !o.Paused() && !o.Came.Load() && !o.Clock().IsWrong() // The age of a shard needs a right clock.
}

// Visit examines one page of shards.
func (o *Orphans) Visit(ctx context.Context, drive node.Drive, state *orphanState, rows []disk.ShardRow) error {
	return o.collectPage(ctx, drive, o.Now().Add(-o.OrphanAge), o.examinedChunks, rows, state)
}

// End records that a drive's collection has finished.
func (o *Orphans) End(drive node.Drive, state *orphanState) {
	if state.Removed > 0 {
		o.Logger.Info("removed orphaned shards", "drive", drive.Num(), "chunks", state.Removed)
	}
	o.setSkipped(drive.Num(), state.skippedShards)
	state.Periodic.End()
	state.Removed, state.skippedShards = 0, skippedShards{}
}

// CollectShard examines one shard of a drive, and deletes its chunk from all drives if the data is
// unreferenced. A write of that data that is still in progress then fails.
func (o *Orphans) CollectShard(
	ctx context.Context, layout *placement.Layout, drive node.Drive, row *disk.ShardRow,
) (deleted bool, err error) {
	if o.Losses().HoldsShards(layout.PartitionOf(row.Address.Bucket, row.Address.Key)) {
		return false, nil // This only saves the reads below. RetainsShards decides.
	}
	if row.Address.Kind == metadata.KindPart {
		if err := o.removeAbortedUpload(ctx, layout, drive, &row.Address); err != nil {
			return false, err
		}
	}
	// Check the drive's own row first. That is cheap, and shows for nearly all shards that they are
	// referenced.
	if referenced, err := drive.Names(ctx, row.Address, row.ID.Data); err != nil || referenced {
		return false, err
	}
	group := layout.Group(layout.PartitionOf(row.Address.Bucket, row.Address.Key))
	epoch, bucketExists, err := o.Buckets.BucketEpoch(ctx, row.Address.Bucket)
	if err != nil {
		return false, err
	}
	if !bucketExists {
		// the highest epoch gets past the fence that the bucket deletion left on the drives
		epoch = ^uint64(0)
	}
	view, err := o.Meta.Read(ctx, group, row.Address, metadata.ReadOptions{BucketEpoch: epoch})
	if err != nil {
		return false, err
	}
	// After a multipart object is replaced, its upload record still references the manifest. Treat
	// a manifest in State.Dead as referenced and leave it to garbage collection, which removes the
	// upload first. If the manifest were deleted first, an integrity check would report the
	// upload's data as lost.
	referenced := bucketExists && view.State != nil &&
		slices.ContainsFunc(view.State.Dead,
			func(dead metadata.DeadData) bool { return dead.Manifest && dead.Data.ID == row.ID.Data })
	// This search only avoids needless rounds. The round below decides, in exactly one state.
	found, _, err := o.FindData(ctx, group, row.Address, view, row.ID.Data)
	if err != nil || referenced || found != nil {
		return false, err
	}
	chunkGroup := layout.Group(layout.ChunkPartition(row.ID.Data, row.ID.Chunk, group.Partition))
	if kept, err := o.RetainsShards(ctx, drive, group, chunkGroup); err != nil || kept {
		return false, err
	}
	guardBallot, unreferenced, err := o.Meta.Orphan(ctx, group, row.Address, row.ID.Data, epoch)
	if err != nil || !unreferenced {
		return false, err
	}
	// A drive that was unreachable during the first check may have joined the round's quorum.
	if kept, err := o.RetainsShards(ctx, drive, group, chunkGroup); err != nil || kept {
		return false, err
	}
	var failures []error
	var conflictErr error
	holders := work.Holders(chunkGroup)
	if !slices.Contains(holders, drive.Num()) {
		// the drive has the shard although the layout no longer assigns it there
		holders = append(holders, drive.Num())
	}
	for _, driveNum := range holders {
		holder, ok := o.Drive(driveNum)
		if !ok {
			continue // the drive collects its own orphans when it returns
		}
		err := holder.DeleteShard(ctx, row.Address, row.ID.Data, row.ID.Chunk, guardBallot)
		if errs.Is(err, errs.Conflict) {
			conflictErr = err
		} else if err != nil && !errs.Is(err, errs.NotFound) {
			failures = append(failures, err)
		}
	}
	err = cmp.Or(errors.Join(failures...), conflictErr) // A rejection must not hide another drive's error.
	return err == nil, err
}

// isUploadReferenced reports whether any version of the key references the part's upload.
func (o *Orphans) isUploadReferenced(
	ctx context.Context, group placement.Group, epoch uint64, part *metadata.Address,
) (referenced bool, err error) {
	addr := metadata.Address{Kind: metadata.KindObject, Bucket: part.Bucket, Key: part.Key}
	view, err := o.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: epoch})
	if err != nil {
		return false, err
	}
	err = o.EachVersion(ctx, group, addr, view, func(version *metadata.Version) error {
		referenced = referenced || version.Upload == part.Upload
		return nil
	})
	return referenced, err
}

// removeAbortedUpload removes the registers of a part's upload if the upload was aborted or no
// longer exists. Such an upload can never be completed. Its parts still exist only if a process
// crashed before removing them. Likewise, it releases the replaced data of a completed upload's part.
func (o *Orphans) removeAbortedUpload(ctx context.Context, layout *placement.Layout, drive node.Drive, part *metadata.Address) error {
	epoch, bucketExists, err := o.Buckets.BucketEpoch(ctx, part.Bucket)
	if err != nil || !bucketExists {
		return err
	}
	group := layout.Group(layout.PartitionOf(part.Bucket, part.Key))
	addr := metadata.Address{Kind: metadata.KindUpload, Bucket: part.Bucket, Key: part.Key, Upload: part.Upload}
	view, err := o.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: epoch})
	if err != nil {
		return err
	}
	if view.State == nil {
		if kept, err := o.RetainsShards(ctx, drive, group); err != nil || kept {
			return err
		}
		// The upload has no record: its tombstone was dropped or never existed. This part was
		// committed after the upload had finished, and its writer crashed before noticing that. No
		// version referenced the upload when it finished, and none can start to reference it later.
		switch referenced, err := o.isUploadReferenced(ctx, group, epoch, part); {
		case err != nil:
			return err
		case referenced:
			return errs.E("heal.removeAbortedUpload", errs.Corrupt, "an object version refers to a multipart upload whose metadata is missing")
		}
		if kept, err := o.RetainsShards(ctx, drive, group); err != nil || kept {
			return err
		}
		return o.garbageCollector.deleteUpload(ctx, layout, group, epoch, &addr, part.Upload)
	}

	current := view.State.Current
	isAborted := current == nil || current.Status == metadata.UploadAborted
	isReencoded := !isAborted && current.Completed != nil && current.Completed.Upload != part.Upload && o.cleanUpReencoding != nil
	mayHaveLeftovers := !isAborted && current.Status == metadata.UploadCompleted && hasReplacedData(ctx, drive, group, epoch, part)
	if !isAborted && !isReencoded && !mayHaveLeftovers {
		return nil
	}
	if kept, err := o.RetainsShards(ctx, drive, group); err != nil || kept {
		return err
	}
	if isReencoded {
		return o.cleanUpReencoding(ctx, *part)
	}
	if mayHaveLeftovers {
		return o.Buckets.ClearPart(ctx, *part)
	}
	return o.garbageCollector.deleteUpload(ctx, layout, group, epoch, &addr, part.Upload)
}

// hasReplacedData reports whether the drive's own row of a part lists replaced data. It returns false
// if the drive has no such row, as with a later chunk. The members examine the part in their walks.
func hasReplacedData(ctx context.Context, drive node.Drive, group placement.Group, epoch uint64, part *metadata.Address) bool {
	if group.Position(drive.Num()) < 0 {
		return false
	}
	header := metadata.Header{Drive: drive.Num(), Partition: group.Partition, Epoch: group.Epoch, BucketEpoch: epoch}
	reply, err := drive.Read(ctx, &metadata.ReadRequest{Header: header, Address: *part})
	return err == nil && reply.Row != nil && len(reply.Row.State.Dead) > 0
}
