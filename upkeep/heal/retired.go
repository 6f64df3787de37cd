package heal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file copies shards from a retired drive to the drives that are missing them. The retired
// drive's records are never used, because they may be outdated. A shard is immutable, so it is
// valid for as long as the committed record references its data ID.

// Restored counts the shards of a retired drive by what was done with them.
type Restored struct {
	Copied  int // verified, and written to the drive that was missing the shard
	Present int // the responsible drive has an intact copy
	Unused  int // no committed record references the shard
	Damaged int // needed or unidentifiable, but damaged on the retired drive too
	// Failed counts the shards that could not be checked or written, and Problem is the first cause.
	Failed  int
	Problem error
}

// The two parts of a walk over a retired drive. A cursor is one of them, followed by the data ID at
// which the walk continues.
const (
	cursorFiles  = "files:"
	cursorInline = "inline:"
)

var errSourceDamaged = errors.New("the retired drive's shard is damaged")

// RestoreFrom copies the needed shards of a retired drive, starting at cursor. An empty cursor is the
// start. It pauses once more returns false, and returns the cursor at which to continue, or "" at the
// end. It is safe to repeat.
func (h *Shards) RestoreFrom(ctx context.Context, old *disk.ReadOnly, cursor string, more func() bool) (n Restored, next string, err error) {
	var from erasure.DataID
	digits, inline := strings.CutPrefix(cursor, cursorInline)
	if cursor != "" {
		if from, err = erasure.ParseDataID(strings.TrimPrefix(digits, cursorFiles)); err != nil {
			return n, "", errs.E("heal.RestoreFrom", errs.Invalid, "the cursor is invalid")
		}
	}
	// pauses reports whether to stop before id. It never stops at the first data ID, so that each call
	// makes progress, or between the shards of one data ID.
	var last erasure.DataID
	pauses := func(part string, id erasure.DataID) bool {
		if id != last && last != (erasure.DataID{}) && !more() || ctx.Err() != nil {
			next = part + id.String()
		}
		last = id
		return next != ""
	}
	for dir := int(from[0]); !inline && dir < disk.ShardDirs; dir++ {
		ids, err := old.ShardFiles(byte(dir))
		if err != nil {
			n.count(false, fmt.Errorf("failed to list shard files: %w", err))
		}
		for _, id := range slices.DeleteFunc(ids, func(id erasure.ShardID) bool { return bytes.Compare(id.Data[:], from[:]) < 0 }) {
			if pauses(cursorFiles, id.Data) {
				return n, next, ctx.Err()
			}
			h.restoreFile(ctx, old, id, &n)
		}
	}
	if !inline {
		from = erasure.DataID{}
	}
	err = old.EachInlineShard(from, func(row *disk.ShardRow) bool {
		if pauses(cursorInline, row.ID.Data) {
			return false
		}
		h.restoreShard(ctx, row.Address, row.ID, &n, func(d *metadata.Data, _ erasure.Chunk, s *ShardState) error {
			return h.restoreInline(ctx, row, d, s)
		})
		return true
	})
	if err != nil {
		n.count(false, fmt.Errorf("failed to read the shards of small objects: %w", err))
	}
	return n, next, ctx.Err()
}

func (n *Restored) count(copied bool, err error) {
	switch {
	case errors.Is(err, errSourceDamaged):
		n.Damaged++
	case err != nil:
		if n.Failed++; n.Problem == nil {
			n.Problem = err
		}
	case copied:
		n.Copied++
	default:
		n.Present++
	}
}

func (h *Shards) restoreFile(ctx context.Context, old *disk.ReadOnly, id erasure.ShardID, n *Restored) {
	src, err := old.OpenShard(ctx, id)
	if err != nil {
		n.count(false, errSourceDamaged)
		return
	}
	defer src.Close() //nolint:errcheck // The file is only read.
	header, err := erasure.ReadHeader(ctx, src)
	if err != nil {
		n.count(false, errSourceDamaged)
		return
	}
	a, index := disk.OwnerAddress(header.Chunk.Owner), int(id.Index)
	h.restoreShard(ctx, a, id, n, func(d *metadata.Data, c erasure.Chunk, s *ShardState) error {
		// The copy replaces a damaged file, which may have the only intact copy of some blocks.
		if erasure.VerifyShard(ctx, src, c, index, h.Coders) != nil {
			return errSourceDamaged
		}
		return h.copyShard(ctx, a, d, c, index, s, old.OpenShard)
	})
}

func (h *Shards) restoreInline(ctx context.Context, row *disk.ShardRow, d *metadata.Data, s *ShardState) error {
	index := int(row.ID.Index)
	if erasure.VerifyInline(d.Profile, d.ID, d.Size, index, row.Inline) != nil {
		return errSourceDamaged
	}
	// The write may outlive this call if the drive hangs, so it gets its own copy.
	if err := s.Drive.PersistShard(ctx, row.Address, &metadata.Persist{Data: *d, Index: row.ID.Index, Inline: bytes.Clone(row.Inline)}); err != nil {
		return err
	}
	return h.verifyWritten(ctx, erasure.Chunk{Data: d.ID, Profile: d.Profile, Size: d.Size}, index, s)
}

// restoreShard calls write if the committed record at a references the shard, and the responsible
// drive has no intact copy. It then queues a repair, which restores the record's other shards.
func (h *Shards) restoreShard(ctx context.Context, a metadata.Address, id erasure.ShardID, n *Restored,
	write func(*metadata.Data, erasure.Chunk, *ShardState) error,
) {
	l := h.Layout()
	g := l.Group(l.PartitionOf(a.Bucket, a.Key))
	var data *metadata.Data
	view, err := h.Meta.Read(ctx, g, a, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err == nil {
		err = h.Bodies(ctx, g, a, view, func(d *metadata.Data) error {
			if d.ID == id.Data && id.Chunk < d.Chunks() && int(id.Index) < d.Profile.N() {
				data = d
			}
			return nil
		})
	}
	if err != nil {
		n.count(false, err)
		return
	}
	if data == nil {
		n.Unused++
		return
	}
	chunkGroup, c := work.ChunkGroup(l, g, data, id.Chunk), work.ChunkOf(a, data, id.Chunk)
	places, err := work.PlacesOf(chunkGroup, data)
	if err != nil {
		n.count(false, err)
		return
	}
	s := &ShardState{Num: chunkGroup.Drives[places[id.Index]]}
	if s.Drive, _ = h.Drive(s.Num); s.Drive == nil {
		n.count(false, fmt.Errorf("drive %d is offline; bring it back or replace it", s.Num))
		return
	}
	err = h.VerifyShard(ctx, s.Drive, c, int(id.Index))
	if !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Corrupt) && !errs.Is(err, errs.Drive) {
		n.count(false, err)
		return
	}
	if err = write(data, c, s); err == nil {
		err = h.lists.Ask(ctx, a)
		h.lists.Nudge()
	}
	n.count(true, err)
}
