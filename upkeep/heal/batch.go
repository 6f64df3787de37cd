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
	work.Each(concurrency, batch, func(n *NewShard) { n.writer = s.writeNewShard(ctx, n) })
	markWritten := func(n *NewShard) {
		n.Shards[n.Index].Good, n.writer = true, nil
		s.Written.Add(1)
		s.Bytes.Add(erasure.ShardFileSize(n.Chunk.Profile, n.Chunk.Size))
	}
	written, size := make([]disk.WrittenShard, len(batch)), int64(0)
	for i, n := range batch {
		written[i] = disk.WrittenShard{Writer: n.writer, Address: n.Addr, Chunk: n.Chunk}
		size += erasure.ShardFileSize(n.Chunk.Profile, n.Chunk.Size)
	}
	timeoutCtx, cancel := context.WithTimeout(ctx, s.Bound(2*size))
	defer cancel()
	for _, i := range disk.CommitPacked(timeoutCtx, written) {
		markWritten(batch[i])
	}
	// Shard files share their syncs if they are persisted concurrently.
	work.Each(len(batch), batch, func(n *NewShard) {
		if n.writer != nil && persistFile(ctx, n.Addr, &n.Data, n.Chunk, n.Index, n.Shards[n.Index].Drive) != nil {
			n.writer.Abort()
			n.writer = nil
		}
	})
	work.Each(len(batch), batch, func(n *NewShard) {
		if n.writer != nil && n.Shards[n.Index].Drive.VerifyShard(ctx, n.Chunk, n.Index, nil) == nil {
			markWritten(n)
		}
	})
}

// writeNewShard copies a shard from its source drive, or else reconstructs it. It returns the
// writer of the complete shard, or nil after a failure.
func (s *Shards) writeNewShard(ctx context.Context, n *NewShard) disk.ShardWriter {
	shard, size := &n.Shards[n.Index], erasure.ShardFileSize(n.Chunk.Profile, n.Chunk.Size)
	writer, err := shard.Drive.CreateShard(ctx, disk.ShardSpec{ID: n.Chunk.Shard(n.Index), FileSize: size, Owner: n.Chunk.Owner})
	if err != nil {
		return nil
	}
	if src, openErr := sourceOpener(n.Chunk, n.Shards)(ctx, n.Index); openErr == nil {
		err = s.copyFile(ctx, src, writer, size)
		_ = src.Close() // The file was only read.
	} else {
		err = s.rebuildWithTimeout(ctx, n.Chunk, n.Shards, map[int]erasure.Sink{n.Index: writer},
			func(int, error) { s.workLists.Note(n.Addr) })
	}
	// The read-back is charged here, because waiting between its reads would keep them apart.
	if err != nil || s.Pace.Take(ctx, int(size)) != nil {
		writer.Abort()
		return nil
	}
	return writer
}
