package rebalance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// After a move has finished, the source drive deletes its copies of the moved shards. Each shard is
// deleted only after its register has been read and the copy on the destination drive has been
// verified. If the data was deleted or re-encoded in the meantime, garbage collection has missed the
// source drive, which no longer has the register. Such shards are collected as orphans.

// leftState is a drive's progress in deleting shards that have moved to other drives. It is stored
// on the drive.
type leftState struct {
	Layout uint64    // the layout for which all shards have been processed
	Seen   uint64    // the newest layout that this drive has seen
	Since  time.Time // when it first saw that layout, or finished the first scan
	// Again means that the first scan found unreferenced data that other drives still had.
	Again bool `json:",omitempty"`
}

// Leaving deletes moved shards from the local source drives.
type Leaving struct {
	*work.Env
	// Orphans, if set, collects the moved shards of data that no longer exists. If nil, they remain
	// until the periodic orphan collection.
	Orphans *heal.Orphans
	lists   *heal.Lists
}

// rescanGraces is the number of grace periods between the two scans of a drive, during which the
// other drives delete their shards of released data.
const rescanGraces = 3

// errStillStored means that unreferenced data may still have shards on the drives of its partition.
var errStillStored = errors.New("other drives may still have shards of the unreferenced data")

// NewLeaving returns a Leaving.
func NewLeaving(lists *heal.Lists) *Leaving { return &Leaving{Env: lists.Env, lists: lists} }

// RemoveMoved deletes the local shards that have moved to other drives. It waits until no move is
// in progress and the read grace period has passed, so that gateways have the new layout.
func (h *Leaving) RemoveMoved(ctx context.Context) error {
	l := h.Layout()
	if h.PlanOpen() {
		return nil
	}
	var fails []error
	for _, d := range h.Local() {
		fails = append(fails, h.cleanDrive(ctx, l, d))
	}
	return errs.Wrap("rebalance.letGo", errors.Join(fails...))
}

func (h *Leaving) cleanDrive(ctx context.Context, l *placement.Layout, d node.Drive) error {
	var s leftState
	if err := h.Load(ctx, d, work.JobLeft, &s); err != nil || s.Layout == l.Number() {
		return err
	}
	now := h.Now()
	if s.Seen != l.Number() {
		s.Seen, s.Since, s.Again = l.Number(), now, false
		return work.Save(ctx, d, work.JobLeft, &s)
	}
	if !work.Passed(now, s.Since, h.Grace) || s.Again && !work.Passed(now, s.Since, rescanGraces*h.Grace) {
		return nil
	}
	removed, left, stored, err := h.removeAllDisplaced(ctx, l, d)
	if removed > 0 {
		h.Logger.Info("removed shards that have moved to other drives", "drive", d.Num(), "shards", removed)
	}
	if err != nil || left > 0 {
		return err
	}
	if stored && !s.Again {
		s.Again, s.Since = true, h.Now()
	} else {
		s.Layout = l.Number()
	}
	return work.Save(ctx, d, work.JobLeft, &s)
}

// removeAllDisplaced scans a drive and deletes the shards that no longer belong on it. The result
// left counts the shards that cannot be deleted yet, and stored reports errStillStored for others.
func (h *Leaving) removeAllDisplaced(ctx context.Context, l *placement.Layout, d node.Drive) (removed, left int, stored bool, err error) {
	err = sweep.Pages(ctx, h.Env, d, sweep.ShardRows, func(rows []disk.ShardRow) error {
		for i := range rows {
			if !displaced(l, d.Num(), &rows[i]) {
				continue
			}
			switch gone, err := h.removeDisplaced(ctx, l, d, &rows[i]); {
			case ctx.Err() != nil:
				return ctx.Err()
			case gone:
				removed++
			case errors.Is(err, errStillStored):
				stored = true
			case err != nil:
				left++
				h.Logger.Debug("a shard has moved to another drive, but its old copy cannot be deleted yet", "drive", d.Num(), "shard", rows[i].ID.String(), "err", err)
			}
		}
		return nil
	})
	return removed, left, stored, err
}

// displaced reports whether a drive is neither a member nor a source drive of the shard's
// partition.
func displaced(l *placement.Layout, num uint16, r *disk.ShardRow) bool {
	g := l.Group(l.ChunkPartition(r.ID.Data, r.ID.Chunk, l.PartitionOf(r.Address.Bucket, r.Address.Key)))
	return g.Position(num) < 0 && !slices.Contains(g.Former, num)
}

// removeDisplaced deletes a shard that no longer belongs on d, after verifying the copy on the
// shard's new drive.
func (h *Leaving) removeDisplaced(ctx context.Context, l *placement.Layout, d node.Drive, r *disk.ShardRow) (gone bool, err error) {
	const op = "rebalance.removeDisplaced"
	a := r.Address
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	view, err := h.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err != nil {
		return false, err
	}
	var data *metadata.Data
	err = h.Bodies(ctx, g, a, view, func(b *metadata.Data) error {
		if b.ID == r.ID.Data {
			c := *b
			data = &c
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if data == nil {
		return h.removeUnreferenced(ctx, l, d, r)
	}
	cg := work.ChunkGroup(l, g, data, r.ID.Chunk)
	places, err := work.PlacesOf(cg, data)
	if err != nil {
		return false, err
	}
	if int(r.ID.Index) >= len(places) {
		return false, errs.E(op, errs.Corrupt, "a shard's index is out of range for its erasure profile")
	}
	if _, moving := cg.FormerAt(places[r.ID.Index]); moving {
		return false, errs.E(op, errs.Busy, "the shard is still being moved to another drive")
	}
	to, ok := h.Drive(cg.Drives[places[r.ID.Index]])
	if !ok {
		return false, errs.E(op, errs.Unavailable, "the shard's destination drive is offline")
	}
	if err := h.VerifyShard(ctx, to, work.ChunkOf(a, data, r.ID.Chunk), int(r.ID.Index)); err != nil {
		return false, errors.Join(err, h.lists.Ask(ctx, a))
	}
	if h.Layout() != l {
		return false, errs.E(op, errs.Stale, "the layout changed concurrently")
	}
	// If this drive still stores the key's record or another chunk, its row may still reference the
	// data, and the drive would reject the deletion. Pass a dummy address so that the drive
	// consults no row.
	err = d.DeleteShard(ctx, noRegister, r.ID.Data, r.ID.Chunk, metadata.Ballot{Counter: ^uint64(0), Proposer: ^uint64(0)})
	return err == nil || errs.Is(err, errs.NotFound), err
}

// removeUnreferenced collects a displaced shard that its register does not reference. Orphan
// collection would fail a write that is still in progress, so it runs only if no drive of the
// partition has a shard of the chunk. Such a write could not succeed anyway.
func (h *Leaving) removeUnreferenced(ctx context.Context, l *placement.Layout, d node.Drive, r *disk.ShardRow) (gone bool, err error) {
	if h.Orphans == nil {
		return false, nil
	}
	for _, num := range work.Holders(l.Group(l.ChunkPartition(r.ID.Data, r.ID.Chunk, l.PartitionOf(r.Address.Bucket, r.Address.Key)))) {
		holder, ok := h.Drive(num)
		if !ok {
			return false, errStillStored
		}
		if next, err := work.ShardFrom(ctx, holder, r.ID.Data, r.ID.Chunk); err != nil || next != nil && next.ID.Chunk == r.ID.Chunk {
			return false, errStillStored
		}
	}
	// If this fails, the periodic collection tries again.
	if gone, err = h.Orphans.CollectShard(ctx, l, d, r); err != nil {
		return false, errStillStored
	}
	return gone, nil
}

// noRegister is the address of a register that cannot exist, because bucket IDs start at 1.
var noRegister = metadata.Address{Kind: metadata.KindObject, Key: []byte("displaced")}
