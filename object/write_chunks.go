package object

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// This file streams data that is too large to be inline to shard files. The data is split into
// chunks, and each chunk is erasure-coded onto the drives of one partition.

// chunkShards tracks the shard files of one chunk.
type chunkShards struct {
	index     uint32             // the chunk's number
	group     placement.Group    // the drives of the chunk's partition
	positions []int              // for each shard, the index of its drive in group
	quorum    int                // the number of shards that must be durable
	writers   []disk.ShardWriter // for each shard, its writer, or nil if the shard was not written
	full      int                // the number of drives that have no shard because they are full
}

// persistTimeout is the time limit for a drive to make one shard durable.
const persistTimeout = time.Minute

// drive returns the number of the drive of shard j.
func (c *chunkShards) drive(j int) uint16 { return c.group.Drives[c.positions[j]] }

// writeChunks encodes large data chunk by chunk. While a chunk is written, the previous one is
// synced in the background, so that little is left to sync at the commit (see stagedData.pin).
func (w *stagedData) writeChunks(ctx context.Context, loc *keyLocation, stored io.Reader) (err error) {
	var syncing sync.WaitGroup
	defer syncing.Wait()
	for i := range w.data.Chunks() {
		size := min(w.data.ChunkSize, w.data.Size-int64(i)*w.data.ChunkSize)
		l := loc.layout
		if i > 0 {
			l = w.s.control.Layout() // Members may have changed during the upload.
		}

		c, err := w.openChunk(ctx, l.Group(l.ChunkPartition(w.data.ID, i, loc.group.Partition)), i, size)
		if err == nil {
			err = w.encodeChunk(ctx, &c, size, stored) // This can raise c.quorum.
		}
		// Record the chunk even after an error, so that abort finds its writers.
		if i == 0 {
			w.first = c
		} else {
			w.later = append(w.later, c)
		}
		if err != nil {
			return err
		}

		if i > 0 { // The commit itself syncs the first chunk.
			syncing.Wait()
			syncing.Go(func() { w.syncChunk(ctx, &c) })
		}
	}

	w.data.Transforms, err = w.transforms.record()
	if err != nil {
		return err
	}

	w.persist = make([]*metadata.Persist, len(loc.group.Drives))
	for shard, writer := range w.first.writers {
		pos := w.first.positions[shard]
		if writer != nil {
			w.persist[pos] = &metadata.Persist{Data: *w.data, Index: uint8(shard)}
		} else {
			w.unwritten = append(w.unwritten, pos)
		}
	}
	w.quorum = w.first.quorum
	w.full = w.first.full
	return nil
}

// openChunk creates the shard writers of one chunk. It fails if it cannot open a shard quorum, or if
// too many drives are full.
func (w *stagedData) openChunk(ctx context.Context, g placement.Group, index uint32, size int64) (chunkShards, error) {
	profile := w.data.Profile
	c := chunkShards{
		index:     index,
		group:     g,
		positions: g.Places(profile, w.data.Width, w.data.ID),
		quorum:    placement.ShardQuorum(profile, g.Spread),
		writers:   make([]disk.ShardWriter, profile.N()),
	}
	fileSize := erasure.ShardFileSize(profile, size)
	// A re-encoding frees its old shards later, so it may use part of a drive's reserved space.
	mayUseReserve := w.replaced.take(g, c.positions, profile, size)

	var lastErr atomic.Value
	rejected := make([]bool, profile.N()) // by shard: the drive has reported that it is full
	opening := openingShards{profile: profile, quorum: c.quorum, patience: w.s.c.CallTimeout}
	all := driveCalls{count: profile.N(), drive: func(shard int) (uint16, bool) { return c.drive(shard), true }}
	opened, abandoned := w.callShards(ctx, c.quorum, all, func(ctx context.Context, shard int, drive node.Drive) bool {
		writer, err := opening.create(ctx, drive, disk.ShardSpec{
			ID:       erasure.ShardID{Data: w.data.ID, Chunk: index, Index: uint8(shard)},
			FileSize: fileSize,
			Owner:    shardOwner(w.addr),
			Recoded:  mayUseReserve[shard],
		})
		if err == nil {
			c.writers[shard] = writer
			return true
		}
		lastErr.Store(error(&errs.Error{Op: "object.open", Kind: errs.KindOf(err), Err: err}))
		if errs.Is(err, errs.Full) {
			rejected[shard] = true
			w.fullDrive.Store(uint32(c.drive(shard)))
		}
		return false
	})
	if abandoned {
		c.quorum = profile.QuorumWithoutSilent(c.quorum)
	}
	for shard, writer := range c.writers {
		if writer == nil && (rejected[shard] || w.s.isOutOfRoom(c.drive(shard))) {
			c.full++
		}
	}
	if err := w.checkFullChunk(&c); err != nil {
		return c, err
	}
	if opened >= c.quorum {
		return c, nil
	}
	cause, _ := lastErr.Load().(error)
	return c, &errs.Error{
		Op:   "object.open",
		Kind: errs.Unavailable,
		Msg:  fmt.Sprintf("only %d drives accepted a shard of chunk %d, but %d are required", opened, c.index, c.quorum),
		Err:  cause,
	}
}

// checkFullChunk returns an error of kind Full if too many drives of c are full. A re-encoding needs
// every drive, so its error names one.
func (w *stagedData) checkFullChunk(c *chunkShards) error {
	err := w.checkFullDrives(c.group, c.full)
	if full := w.fullDrive.Load(); err != nil && w.replaced != nil && full != 0 {
		return errs.E("object.encode", errs.Full, fmt.Sprintf("drive %d is full", full))
	}
	return err
}

// shardOwner returns the owner that shard files record for the data of a register.
func shardOwner(a metadata.Address) erasure.Owner {
	return erasure.Owner{Bucket: a.Bucket, Key: a.Key, Upload: a.Upload, Part: a.Part}
}

// encodeChunk streams one chunk into its writers. Failed writers are aborted and set to nil.
func (w *stagedData) encodeChunk(ctx context.Context, c *chunkShards, size int64, stored io.Reader) error {
	sinks := make([]erasure.Sink, len(c.writers))
	for shard, writer := range c.writers {
		if writer != nil {
			sinks[shard] = writer
		}
	}
	chunk := erasure.Chunk{Data: w.data.ID, Index: c.index, Profile: w.data.Profile, Size: size, Owner: shardOwner(w.addr)}
	result, err := w.s.encoder.EncodeFlow(ctx, chunk, stored, c.quorum, sinks, w.flow)

	for shard, shardErr := range result.Failed {
		if shardErr == nil || c.writers[shard] == nil {
			continue
		}
		w.s.log.Debug("stopped writing a shard to a slow or failed drive",
			"drive", c.drive(shard), "data", w.data.ID, "chunk", c.index, "error", shardErr)
		if errs.Is(shardErr, errs.Full) { // A remote drive reports this only now.
			c.full++
			w.fullDrive.Store(uint32(c.drive(shard)))
		}
		if errors.Is(shardErr, erasure.ErrSilent) {
			c.quorum = w.data.Profile.QuorumWithoutSilent(c.quorum)
		}
		c.writers[shard].Abort()
		c.writers[shard] = nil
	}

	reencoding := w.replaced != nil
	if full := w.fullDrive.Load(); err != nil && reencoding && full != 0 {
		return errs.E("object.encode", errs.Full, fmt.Sprintf("drive %d is full", full))
	}
	if err == nil || errs.Is(err, errs.Unavailable) {
		return cmp.Or(w.checkFullChunk(c), err)
	}
	return err
}

// syncChunk syncs the shards of a chunk after the first, ahead of the commit. It ignores failures,
// because pin reports them during the commit.
func (w *stagedData) syncChunk(ctx context.Context, c *chunkShards) {
	w.callWritten(ctx, c, func(ctx context.Context, shard int, drive node.Drive) bool {
		ctx, cancel := stall.WithTimeout(ctx, persistTimeout)
		defer cancel()
		err := drive.PersistChunk(ctx, w.data.ID, c.index)
		if err != nil {
			w.s.log.Debug("failed to sync a shard before the commit", "drive", c.drive(shard), "data", w.data.ID, "error", err)
		}
		return err == nil
	})
}
