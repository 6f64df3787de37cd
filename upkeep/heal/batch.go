package heal

import (
	"context"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/upkeep/work"
)

// NewShard is a shard that its drive is not expected to have.
type NewShard struct {
	Addr   metadata.Address
	Data   metadata.Data
	Chunk  erasure.Chunk
	Shards []ShardState // all shards of the chunk
	Index  int          // of the new shard

	writer disk.ShardWriter // nil once the shard has failed or succeeded
}

// WriteBatch writes new shards to one drive, with the given concurrency. It then persists all of
// them together, and reads them back. It sets ShardState.Good for each shard that succeeds. It
// replaces no stored shard, and reports no errors: the caller must handle the remaining shards
// individually.
func (s *Shards) WriteBatch(ctx context.Context, batch []*NewShard, concurrency int) {
	work.Each(concurrency, batch, func(newShard *NewShard) { newShard.writer = s.writeNewShard(ctx, newShard) })
	markWritten := func(newShard *NewShard) {
		newShard.Shards[newShard.Index].Good, newShard.writer = true, nil
		s.Written.Add(1)
		s.Bytes.Add(erasure.ShardFileSize(newShard.Chunk.Profile, newShard.Chunk.Size))
	}
	written, size := make([]disk.WrittenShard, len(batch)), int64(0)
	for i, newShard := range batch {
		written[i] = disk.WrittenShard{Writer: newShard.writer, Address: newShard.Addr, Chunk: newShard.Chunk}
		size += erasure.ShardFileSize(newShard.Chunk.Profile, newShard.Chunk.Size)
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, s.Bound(2*size))
	defer cancel()
	for _, i := range disk.CommitPacked(timeoutCtx, written) {
		markWritten(batch[i])
	}
	// Shard files share their syncs if they are persisted concurrently.
	work.Each(len(batch), batch, func(newShard *NewShard) {
		if newShard.writer != nil && persistFile(ctx, newShard.Addr, &newShard.Data, newShard.Chunk, newShard.Index, newShard.Shards[newShard.Index].Drive) != nil {
			newShard.writer.Abort()
			newShard.writer = nil
		}
	})
	work.Each(len(batch), batch, func(newShard *NewShard) {
		if newShard.writer != nil && newShard.Shards[newShard.Index].Drive.VerifyShard(ctx, newShard.Chunk, newShard.Index, nil) == nil {
			markWritten(newShard)
		}
	})
}

// writeNewShard copies a shard from its source drive, or else reconstructs it. It returns the
// writer of the complete shard, or nil after a failure.
func (s *Shards) writeNewShard(ctx context.Context, newShard *NewShard) disk.ShardWriter {
	shard, size := &newShard.Shards[newShard.Index], erasure.ShardFileSize(newShard.Chunk.Profile, newShard.Chunk.Size)
	writer, err := shard.Drive.CreateShard(ctx, disk.ShardSpec{ID: newShard.Chunk.Shard(newShard.Index), FileSize: size, Owner: newShard.Chunk.Owner})
	if err != nil {
		return nil
	}
	if src, openErr := sourceOpener(newShard.Chunk, newShard.Shards)(ctx, newShard.Index); openErr == nil {
		err = s.copyFile(ctx, src, writer, size)
		_ = src.Close() // The file was only read.
	} else {
		err = s.rebuildWithTimeout(ctx, newShard.Chunk, newShard.Shards, map[int]erasure.Sink{newShard.Index: writer},
			func(int, error) { s.workLists.Note(newShard.Addr) })
	}
	// The read-back is charged here, because waiting between its reads would keep them apart.
	if err != nil || s.Pace.Take(ctx, int(size)) != nil {
		writer.Abort()
		return nil
	}
	return writer
}
