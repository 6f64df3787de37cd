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

	writer disk.ShardWriter // nil if the shard has failed
}

// WriteBatch writes new shards, depth at a time. It then persists all of them concurrently, and
// reads them back concurrently, so that the drive can combine the syncs and the reads. It sets
// ShardState.Good for each shard that succeeds. It replaces no stored shard, and reports no errors:
// the caller must handle the remaining shards individually.
func (s *Shards) WriteBatch(ctx context.Context, batch []*NewShard, depth int) {
	work.Each(depth, batch, func(n *NewShard) { n.writer = s.writeNew(ctx, n) })
	work.Each(len(batch), batch, func(n *NewShard) {
		if n.writer != nil && persistFile(ctx, n.Addr, &n.Data, n.Chunk, n.Index, n.Shards[n.Index].Drive) != nil {
			n.writer.Abort()
			n.writer = nil
		}
	})
	work.Each(len(batch), batch, func(n *NewShard) {
		if shard := &n.Shards[n.Index]; n.writer != nil && shard.Drive.VerifyShard(ctx, n.Chunk, n.Index, nil) == nil {
			shard.Good = true
			s.Written.Add(1)
			s.Bytes.Add(erasure.ShardFileSize(n.Chunk.Profile, n.Chunk.Size))
		}
	})
}

// writeNew copies a shard from its source drive, or else reconstructs it. It returns the writer of
// the complete shard, or nil after a failure.
func (s *Shards) writeNew(ctx context.Context, n *NewShard) disk.ShardWriter {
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
