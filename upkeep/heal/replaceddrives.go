package heal

import (
	"bytes"
	"context"
	"iter"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
)

// OldDrives reads shards from the retired drives that are still attached to this node.
// *node.OldDrives implements it.
type OldDrives interface {
	// Copies yields the unverified contents of a shard from each such drive that can read it.
	Copies(ctx context.Context, chunk erasure.Chunk, index int, inline bool) iter.Seq[[]byte]
}

// copyFromReplacedDrives restores the listed shards from the drives that this node is replacing, if
// those are still attached. It is the last resort of a rebuild that finds damage on the other drives.
// It reports whether it has restored any.
func (s *Shards) copyFromReplacedDrives(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shards []ShardState, toRebuild []int,
) (restored bool) {
	if s.OldDrives == nil || !s.Replacing() {
		return false
	}
	for _, shardIndex := range toRebuild {
		shard := &shards[shardIndex]
		if shard.Good {
			continue
		}
		for content := range s.OldDrives.Copies(ctx, chunk, shardIndex, data.Inline()) {
			err := s.writeIfIntact(ctx, addr, data, chunk, shardIndex, shard, content)
			if err == nil {
				s.Logger.Info("restored a shard from a replaced drive", "drive", shard.Num, "shard", chunk.Shard(shardIndex).String())
				restored = true
				break
			}
			s.Logger.Debug("failed to restore a shard from a replaced drive", "shard", chunk.Shard(shardIndex).String(), "err", err)
		}
	}
	return restored
}

// writeIfIntact verifies the contents of a shard, and writes them to the shard's drive.
func (s *Shards) writeIfIntact(
	ctx context.Context, addr metadata.Address, data *metadata.Data, chunk erasure.Chunk, shardIndex int, shard *ShardState, content []byte,
) error {
	if data.Inline() {
		return s.restoreInline(ctx, addr, data, shardIndex, shard, content)
	}
	open := func(context.Context, erasure.ShardID) (erasure.Source, error) {
		return memorySource{bytes.NewReader(content)}, nil
	}
	return s.copyIntactFile(ctx, addr, data, chunk, shardIndex, shard, open)
}

// memorySource is an erasure.Source for a shard in memory.
type memorySource struct{ content *bytes.Reader }

func (m memorySource) ReadAt(_ context.Context, p []byte, off int64) (int, error) {
	return m.content.ReadAt(p, off)
}

func (memorySource) Close() error { return nil }
