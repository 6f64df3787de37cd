package heal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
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
	// Failed counts the shards that could not be checked or written, and Problem is the first
	// cause.
	Failed  int
	Problem error
}

// The three parts of a walk over a retired drive. A cursor is one of them, followed by the data ID or
// the pack entry at which the walk continues.
const (
	cursorFiles  = "files:"
	cursorPacks  = "packs:"
	cursorInline = "inline:"
)

var errSourceDamaged = errors.New("the retired drive's shard is damaged")

// RestoreFrom copies the needed shards of a retired drive, starting at cursor. An empty cursor is
// the start. It pauses once mayContinue returns false, and returns the cursor at which to continue,
// or "" at the end. It is safe to repeat.
func (s *Shards) RestoreFrom(
	ctx context.Context, retiredDrive *disk.ReadOnly, cursor string, mayContinue func() bool,
) (counts Restored, next string, err error) {
	var startID erasure.DataID
	dataIDText, inInlinePhase := strings.CutPrefix(cursor, cursorInline)
	startPackEntry, inPackPhase := strings.CutPrefix(cursor, cursorPacks)
	if !inPackPhase {
		startPackEntry = ""
	}
	if cursor != "" && !inPackPhase {
		if startID, err = erasure.ParseDataID(strings.TrimPrefix(dataIDText, cursorFiles)); err != nil {
			return counts, "", errs.E("heal.RestoreFrom", errs.Invalid, "cannot resume copying from the retired drive: the cursor is invalid")
		}
	}
	// shouldPause reports whether to stop before id. It never stops at the first data ID, so that
	// each call makes progress, or between the shards of one data ID.
	var previousID erasure.DataID
	shouldPause := func(cursorPrefix string, id erasure.DataID) bool {
		if id != previousID && previousID != (erasure.DataID{}) && !mayContinue() || ctx.Err() != nil {
			next = cursorPrefix + id.String()
		}
		previousID = id
		return next != ""
	}
	for dir := int(startID[0]); !inPackPhase && !inInlinePhase && dir < disk.ShardDirs; dir++ {
		ids, err := retiredDrive.ShardFiles(byte(dir))
		if err != nil {
			counts.recordResult(false, fmt.Errorf("failed to list shard files: %w", err))
		}
		for _, id := range slices.DeleteFunc(ids, func(id erasure.ShardID) bool { return bytes.Compare(id.Data[:], startID[:]) < 0 }) {
			if shouldPause(cursorFiles, id.Data) {
				return counts, next, ctx.Err()
			}
			s.restoreFile(ctx, retiredDrive.OpenShardFile, id, &counts)
		}
	}
	if !inInlinePhase {
		startID = erasure.DataID{}
		err := retiredDrive.EachPackEntry(startPackEntry, func(e disk.PackEntry) bool {
			if shouldPause(cursorPacks, e.ID.Data) {
				next = cursorPacks + e.Cursor
				return false
			}
			open := func(context.Context, erasure.ShardID) (erasure.Source, error) { return retiredDrive.OpenEntry(e) }
			s.restoreFile(ctx, open, e.ID, &counts)
			return true
		})
		if err != nil {
			counts.recordResult(false, fmt.Errorf("failed to read a pack: %w", err))
		}
		if next != "" {
			return counts, next, ctx.Err()
		}
	}
	err = retiredDrive.EachInlineShard(startID, func(row *disk.ShardRow) bool {
		if shouldPause(cursorInline, row.ID.Data) {
			return false
		}
		s.restoreShard(ctx, row.Address, row.ID, &counts, func(data *metadata.Data, _ erasure.Chunk, shard *ShardState) error {
			return s.restoreInline(ctx, row.Address, data, int(row.ID.Index), shard, row.Inline)
		})
		return true
	})
	if err != nil {
		counts.recordResult(false, fmt.Errorf("failed to read the shards of small objects: %w", err))
	}
	return counts, next, ctx.Err()
}

func (r *Restored) recordResult(copied bool, err error) {
	switch {
	case errors.Is(err, errSourceDamaged):
		r.Damaged++
	case err != nil:
		if r.Failed++; r.Problem == nil {
			r.Problem = err
		}
	case copied:
		r.Copied++
	default:
		r.Present++
	}
}

// maxAttachDelay limits the pauses between attempts to copy a shard. They add up to 41 s, in which
// an abandoned writer becomes stale.
const maxAttachDelay = 30 * time.Second

func (s *Shards) restoreFile(
	ctx context.Context, open func(context.Context, erasure.ShardID) (erasure.Source, error), id erasure.ShardID, counts *Restored,
) {
	src, err := open(ctx, id)
	if err != nil {
		counts.recordResult(false, errSourceDamaged)
		return
	}
	defer src.Close()
	header, err := erasure.ReadHeader(ctx, src)
	if err != nil {
		counts.recordResult(false, errSourceDamaged)
		return
	}
	addr, shardIndex := disk.OwnerAddress(header.Chunk.Owner), int(id.Index)
	s.restoreShard(ctx, addr, id, counts, func(data *metadata.Data, chunk erasure.Chunk, shard *ShardState) error {
		return s.copyIntactFile(ctx, addr, data, chunk, shardIndex, shard, open)
	})
}

// copyIntactFile copies a shard file from a retired drive, if it is intact there.
func (s *Shards) copyIntactFile(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shardIndex int, shard *ShardState,
	open func(context.Context, erasure.ShardID) (erasure.Source, error),
) error {
	src, err := open(ctx, chunk.Shard(shardIndex))
	if err != nil {
		return errSourceDamaged
	}
	defer src.Close()
	// The copy replaces a damaged file, which may have the only intact copy of some blocks.
	if erasure.VerifyShard(ctx, src, chunk, shardIndex, s.Coders) != nil {
		return errSourceDamaged
	}
	// A repair that is writing the shard may have too few sources, so wait for it to end.
	for delay := 10 * time.Millisecond; ; delay *= 2 {
		err := s.copyShard(ctx, addr, data, chunk, shardIndex, shard, open)
		if !errors.Is(err, errOtherWriter) || delay > maxAttachDelay || !retry.Sleep(ctx, delay) {
			return err
		}
	}
}

// restoreInline writes an inline shard from a retired drive, if it is intact.
func (s *Shards) restoreInline(
	ctx context.Context, addr metadata.Address, data *metadata.Data, shardIndex int, shard *ShardState, content []byte,
) error {
	if erasure.VerifyInline(data.Profile, data.ID, data.Size, shardIndex, content) != nil {
		return errSourceDamaged
	}
	// The write may outlive this call if the drive hangs, so it gets its own copy.
	persist := &metadata.Persist{Data: *data, Index: uint8(shardIndex), Inline: bytes.Clone(content)}
	if err := shard.Drive.PersistShard(ctx, addr, persist); err != nil {
		return err
	}
	return s.verifyWritten(ctx, erasure.Chunk{Data: data.ID, Profile: data.Profile, Size: data.Size}, shardIndex, shard)
}

// restoreShard calls writeShard if the committed record at addr references the shard, and the
// responsible drive has no intact copy. It then queues a repair, which restores the record's other
// shards.
func (s *Shards) restoreShard(ctx context.Context, addr metadata.Address, id erasure.ShardID, counts *Restored,
	writeShard func(*metadata.Data, erasure.Chunk, *ShardState) error,
) {
	layout := s.Layout()
	group := layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
	var data *metadata.Data
	view, err := s.Meta.Read(ctx, group, addr, metadata.ReadOptions{BucketEpoch: ^uint64(0)})
	if err == nil {
		err = s.Versions(group, addr, view, work.ExistingThroughout).EachData(ctx, nil, func(candidate *metadata.Data) error {
			if candidate.ID == id.Data && id.Chunk < candidate.Chunks() && int(id.Index) < candidate.Profile.N() {
				data = candidate
			}
			return nil
		})
	}
	if err != nil {
		counts.recordResult(false, err)
		return
	}
	if data == nil {
		counts.Unused++
		return
	}
	chunkGroup, chunk := work.ChunkGroup(layout, group, data, id.Chunk), work.ChunkOf(addr, data, id.Chunk)
	positions, err := work.PlacesOf(chunkGroup, data)
	if err != nil {
		counts.recordResult(false, err)
		return
	}
	shard := &ShardState{Num: chunkGroup.Drives[positions[id.Index]]}
	if shard.Drive, _ = s.Drive(shard.Num); shard.Drive == nil {
		counts.recordResult(false, fmt.Errorf("drive %d is offline; bring it back or replace it", shard.Num))
		return
	}
	err = s.VerifyShard(ctx, shard.Drive, chunk, int(id.Index))
	if !errs.Is(err, errs.NotFound) && !errs.Is(err, errs.Corrupt) && !errs.Is(err, errs.Drive) {
		counts.recordResult(false, err)
		return
	}
	if err = writeShard(data, chunk, shard); err == nil {
		err = s.workLists.QueueRepair(ctx, addr)
		s.workLists.Nudge()
	}
	counts.recordResult(true, err)
}
