package object

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/internal/stall"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// This file commits staged data, which write.go has written to the drives, or deletes it if the
// commit fails. The commit is one update of the register that will reference the data.
//
// The shards of the first chunk are stored on the members of that register, and become durable
// during the update's Prepare phase. Later chunks are on other partitions, so each round pins them
// separately.

// operation returns the commit operation that persists and pins the written data.
func (w *stagedData) operation(loc *keyLocation) metadata.Operation {
	o := metadata.Operation{
		ID:        newOpID(),
		SingleUse: true,
		Persist:   w.persist,
		Need:      w.quorum,
		FullLimit: w.fullLimit(loc.group) - w.full,
		WithBody:  w.fullCopies,
		Query:     w.query,
		Unwritten: w.unwritten,
	}
	if !w.data.Inline() {
		// If shards are missing, the update queues a repair.
		o.Lacking = func() bool { return w.lost.Load() || w.unpinned.Load() }
	}
	if len(w.later) > 0 {
		o.Pin = func(ctx context.Context, b metadata.Ballot) error { return w.pin(ctx, loc, b) }
	}
	w.annotations.join(&o)
	return o
}

// commit runs the record update that references the written data. If the update definitely failed,
// commit deletes the data. If some shards were lost, the register protocol durably queues their
// repair once all members have responded or timed out.
func (w *stagedData) commit(ctx context.Context, op string, loc *keyLocation, decide decideFunc) (outcome, error) {
	done, err := w.s.updateBody(ctx, op, loc, w.addr, w.operation(loc), decide, w)
	if err != nil && !mayHaveCommitted(err) {
		w.abort()
		return outcome{}, err
	}

	// If the outcome is unknown, the record may reference the data, so the data must be kept. Only
	// a consensus round on the record can decide, and orphan collection runs one later.
	w.s.scheduleRelease(w)
	w.annotations.release()
	return done, err
}

// mayHaveCommitted reports whether a commit that returned err may have taken effect or still may.
func mayHaveCommitted(err error) bool {
	k := errs.KindOf(err)
	return k == errs.Unknown || k == errs.Internal
}

// pin makes the shards of every chunk after the first durable, and protects them from garbage
// collection for the round with ballot b. It succeeds if each chunk reaches its shard quorum.
func (w *stagedData) pin(ctx context.Context, loc *keyLocation, b metadata.Ballot) error {
	pinned := make([]int, len(w.later))        // the number of pinned shards, indexed like w.later
	full := make([]atomic.Int32, len(w.later)) // the drives that have filled up since they received their shard
	var causes sync.Map                        // an error of each chunk, by index in w.later
	var stale atomic.Bool                      // a chunk's partition may have changed members
	w.unpinned.Store(false)

	shardsPerChunk := w.data.Profile.N()
	parallel.For(len(w.later), max(driveConcurrency/shardsPerChunk, 1), func(chunk int) {
		c := &w.later[chunk]
		pinned[chunk] = w.callWritten(ctx, c, func(ctx context.Context, shard int, drive node.Drive) bool {
			ok, err := w.pinShard(ctx, loc, c, shard, drive, b)
			if err != nil {
				causes.Store(chunk, err)
			}
			if errs.Is(err, errs.Full) {
				full[chunk].Add(1)
			}
			if errs.Is(err, errs.Stale) {
				stale.Store(true)
			}
			return ok
		})
		if pinned[chunk] < shardsPerChunk {
			w.unpinned.Store(true)
		}
	})

	for i := range w.later {
		c := &w.later[i]
		if err := w.checkFullDrives(c.group, c.full+int(full[i].Load())); err != nil {
			return err
		}
		got := pinned[i]
		if got >= c.quorum {
			continue
		}
		failure := &errs.Error{
			Op:   "object.pin",
			Kind: errs.Unavailable,
			Msg:  fmt.Sprintf("only %d shards of chunk %d are durable, but %d are required", got, c.index, c.quorum),
		}
		if cause, ok := causes.Load(i); ok {
			failure.Err = cause.(error)
		}
		if stale.Load() {
			failure.Kind = errs.Stale
		}
		return failure
	}
	return nil
}

// pinShard pins one shard of the chunk c on its drive. It returns false and no error if the drive
// does not have the shard.
func (w *stagedData) pinShard(
	ctx context.Context, loc *keyLocation, c *chunkShards, shard int, drive node.Drive, b metadata.Ballot,
) (bool, error) {
	ctx, cancel := stall.WithTimeout(ctx, persistTimeout)
	defer cancel()
	reply, err := drive.Pin(ctx, &metadata.PinRequest{
		Header: metadata.Header{Drive: c.drive(shard), Partition: c.group.Partition, Epoch: c.group.Epoch, BucketEpoch: loc.bucket.Epoch},
		Data:   w.data.ID,
		Chunk:  c.index,
		Ballot: b,
	})
	return err == nil && reply.Have, err
}

// followLayout updates the shard locations of w to match the partition members in layout l. A shard
// on a drive that is no longer a member counts as lost. Such a shard is not uploaded again: the
// commit queues a repair, which rebuilds the shard on the new member. followLayout returns an
// Unavailable error if too few shards remain.
func (w *stagedData) followLayout(l *placement.Layout) error {
	if w.data.Inline() {
		return nil // Inline shards are indexed by position, and sent with every Prepare.
	}
	for c := range w.allChunks {
		if err := w.followChunk(c, l); err != nil {
			return err
		}
	}
	return nil
}

// followChunk implements followLayout for one chunk.
func (w *stagedData) followChunk(c *chunkShards, l *placement.Layout) error {
	next := l.Group(c.group.Partition)
	if next.Epoch <= c.group.Epoch {
		return nil
	}

	persist := slices.Clone(w.persist) // Calls from the previous epoch may still read the old slice.
	remaining := 0
	for shard, writer := range c.writers {
		if writer == nil {
			continue
		}
		pos := c.positions[shard]
		if next.Drives[pos] == c.group.Drives[pos] {
			remaining++
			continue
		}
		writer.Abort()
		c.writers[shard] = nil
		w.lost.Store(true)
		if c.index == 0 {
			persist[pos] = nil
		}
	}
	c.group = next
	w.persist = persist

	if remaining < c.quorum {
		return errs.E("object.follow", errs.Unavailable, fmt.Sprintf(
			"the layout changed during the write: only %d shards of chunk %d are on the correct drives, but %d are required",
			remaining, c.index, c.quorum))
	}
	return nil
}

// abort deletes the written data on a best-effort basis. It must be called only if no record
// references the data.
func (w *stagedData) abort() {
	w.abortWriters()
	w.annotations.abort()

	nothingPersisted := w.persist == nil || w.fullCopies && !w.sent.Load()
	if !nothingPersisted {
		w.s.cleanup(w.deleteShards)
	}
}

// deleteShards deletes the shards that the drives have persisted.
func (w *stagedData) deleteShards(ctx context.Context) {
	if w.data.Inline() {
		g := w.s.groupOf(w.addr)
		for pos, persist := range w.persist {
			if persist != nil && pos < len(g.Drives) {
				w.deleteShard(ctx, g.Drives[pos], 0)
			}
		}
		return
	}

	for c := range w.allChunks {
		for shard, writer := range c.writers {
			if writer != nil {
				w.deleteShard(ctx, c.drive(shard), c.index)
			}
		}
	}
}

// deleteShard deletes one drive's shard of a chunk. It passes the highest possible ballot, which
// overrides any pin. This is safe because only the failed write knows the data ID.
func (w *stagedData) deleteShard(ctx context.Context, num uint16, chunk uint32) {
	drive, online := w.s.drives.Shards(num)
	if !online {
		return
	}
	highest := metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)}
	err := drive.DeleteShard(ctx, w.addr, w.data.ID, chunk, highest)
	if err != nil && !errs.Is(err, errs.NotFound) {
		w.s.log.Debug("failed to delete a shard of a failed write; garbage collection will remove it",
			"drive", num, "data", w.data.ID, "error", err)
	}
}

// abortWriters aborts every shard writer. Shards that are already persisted are unaffected.
func (w *stagedData) abortWriters() {
	for c := range w.allChunks {
		for _, writer := range c.writers {
			if writer != nil {
				writer.Abort()
			}
		}
	}
}
