package rebalance

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/work"
)

const (
	// A batch has at most maxBatchShards shards and about maxBatchBytes bytes, which a drive can
	// buffer. The batches of all queues have about maxQueuedBytes together. A larger shard than
	// maxBatchedShardBytes is written on its own.
	maxBatchShards       = 128
	maxBatchBytes        = 32 << 20
	maxQueuedBytes       = 128 << 20
	maxBatchedShardBytes = 1<<20 + 2*erasure.Align
	// smallShardConcurrency is the number of small shards that are fetched at a time for one drive.
	// They wait for seeks on the source drives, not for the destination.
	smallShardConcurrency = 8
	// maxActiveQueues limits the drives that one job fills at a time, and so its memory.
	maxActiveQueues = 8
)

// chunkTask is a shard that belongs on a destination drive and is not inline.
type chunkTask struct {
	heal.NewShard
	err *error // the failure of the shard's register; guarded by a mutex during runChunkTasks
}

// newChunkTask returns the task for the shard with the given index. The other shards are presumed
// to be intact. Only the parts that are read are verified.
func (f *Filler) newChunkTask(
	job *copyJob, chunkGroup placement.Group, positions []int, shard heal.NewShard, err *error,
) *chunkTask {
	for index, pos := range positions {
		state := heal.ShardState{Num: chunkGroup.Drives[pos], Former: f.MoveSource(chunkGroup, pos)}
		if state.Drive = job.destinations[state.Num]; index != shard.Index {
			state.Drive, _ = f.Drive(state.Num)
			state.Good, state.Presumed = state.Drive != nil, true
		}
		shard.Shards = append(shard.Shards, state)
	}
	return &chunkTask{shard, err}
}

func (t *chunkTask) shardFileSize() int64 {
	return erasure.ShardFileSize(t.Chunk.Profile, t.Chunk.Size)
}

// runChunkTasks ensures that the destination drives have intact shards for all tasks. Each drive
// has its own queue.
func (f *Filler) runChunkTasks(ctx context.Context, job *copyJob, layout *placement.Layout, tasks []*chunkTask) {
	var mu sync.Mutex // guards job and the errors of the tasks
	runBatch := func(batch []*chunkTask) {
		shards := make([]*heal.NewShard, len(batch))
		for i, task := range batch {
			shards[i] = &task.NewShard
		}
		f.shardRepairer.WriteBatch(ctx, shards, smallShardConcurrency)
		work.Each(f.Concurrency, batch, func(task *chunkTask) {
			written, err := f.verifyOrRepairShard(ctx, layout, task)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				*task.err = err
			} else if written {
				job.state.Shards++
				job.state.Bytes += task.shardFileSize()
			}
			job.publishProgress()
		})
	}
	queues := make(map[uint16][]*chunkTask)
	for _, task := range tasks {
		driveNum := task.Shards[task.Index].Num
		queues[driveNum] = append(queues[driveNum], task)
	}
	work.Each(maxActiveQueues, slices.Sorted(maps.Keys(queues)), func(driveNum uint16) {
		var largeShardBatches [][]*chunkTask
		var batch []*chunkTask
		var size int64
		batchByteLimit := int64(min(maxBatchBytes, maxQueuedBytes/min(len(queues), maxActiveQueues)))
		for _, task := range queues[driveNum] {
			if task.shardFileSize() > maxBatchedShardBytes {
				largeShardBatches = append(largeShardBatches, []*chunkTask{task})
			} else if batch, size = append(batch, task), size+task.shardFileSize(); len(batch) == maxBatchShards || size >= batchByteLimit {
				runBatch(batch)
				batch, size = nil, 0
			}
		}
		runBatch(batch)
		work.Each(f.QueueDepth(job.destinations[driveNum]), largeShardBatches, runBatch)
	})
}

// verifyOrRepairShard verifies or repairs a shard, unless its batch has written it. It reports
// whether the shard is new.
func (f *Filler) verifyOrRepairShard(ctx context.Context, layout *placement.Layout, task *chunkTask) (written bool, err error) {
	shard := &task.Shards[task.Index]
	if shard.Good {
		return true, nil
	}
	if err := f.VerifyShard(ctx, shard.Drive, task.Chunk, task.Index); err == nil || ctx.Err() != nil {
		return false, err
	}
	// The shard or one of its sources is damaged. Verify and repair all shards of the chunk.
	_, err = f.shardRepairer.Chunk(ctx, layout, groupOf(layout, &task.Addr), task.Addr, &task.Data, task.Chunk.Index)
	if errors.Is(err, heal.ErrLost) {
		// The record may have changed since it was read. Only RepairRecord, which rereads it,
		// reports a loss.
		return false, errs.E("rebalance.verifyOrRepairShard", errs.Unavailable, "too few shards were found; will reread the object's metadata in case it has changed")
	} else if err != nil {
		return false, err
	}
	return true, f.VerifyShard(ctx, shard.Drive, task.Chunk, task.Index)
}

// groupOf returns the group that stores a register.
func groupOf(layout *placement.Layout, addr *metadata.Address) placement.Group {
	return layout.Group(layout.PartitionOf(addr.Bucket, addr.Key))
}
