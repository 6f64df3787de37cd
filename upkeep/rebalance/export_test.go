package rebalance

import (
	"context"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

// These declarations export internals for this package's tests.

const AllLayouts = noLayoutLimit

const BlockedRetryInterval = blockedRetryInterval

const SmallTransferRows = fewRowsThreshold

const InitialBatchSize = initialBatchSize

const LongPause = longBlockTime

const MaxRetryListBytes = maxRetryListBytes

const MaxBackoffDoublings = maxBackoffDoublings

const ShortPause = shortBlockTime

const MaxImmediateRetries = maxImmediateRetries

func (f *Filler) Fill(ctx context.Context, dest node.Drive, shards []*inlineShardTask) {
	f.copyInlineShards(ctx, dest, shards)
}

func (m *Moves) StartCopyPhase(ctx context.Context, run *planRun) error {
	return m.startCopyPhase(ctx, run)
}

func (m *Moves) Current() *planRun { return m.currentRun }

func (m *Moves) LoadProgress(ctx context.Context, run *planRun) error {
	return m.loadProgress(ctx, run)
}

func (m *Moves) ChangeMembers(ctx context.Context, run *planRun, onlyStartedMoves bool) error {
	return m.changeMembers(ctx, run, onlyStartedMoves)
}

func (m *Moves) MoveShards(ctx context.Context, run *planRun) error { return m.moveShards(ctx, run) }

func (m *Moves) SwapBatch(
	ctx context.Context, run *planRun, layout *placement.Layout, batch []placement.Move,
) (metadata.SwapReport, error) {
	return m.swapBatch(ctx, run, layout, batch)
}

func (m *Moves) NextMoves(
	layout *placement.Layout, run *planRun, skipped map[placement.Move]bool, onlyStartedMoves bool,
) ([]placement.Move, bool) {
	return m.nextMoves(layout, run, skipped, onlyStartedMoves)
}

func (r *Rebuilds) FillReplacement(ctx context.Context, rebuild *rebuildJob, shouldYield func() bool) error {
	return r.copyToReplacement(ctx, rebuild, shouldYield)
}

func (r *Rebuilds) Filler() *Filler { return r.shardCopier }

func (r *Rebuilds) JoinPartitions(ctx context.Context, rebuild *rebuildJob) error {
	return r.joinPartitions(ctx, rebuild)
}

func (r *planRun) LimitKeyList(maxBytes int) { r.keys = metadata.NewKeyList(maxBytes) }

type PlanRun = planRun

type MoveProgress = moveProgress

type Rebuild = rebuildJob

type InlineShardTask = inlineShardTask

var IsDisplaced = isDisplaced

var NewPlanRun = newPlanRun

var PublishedMoves = publishedMoves
