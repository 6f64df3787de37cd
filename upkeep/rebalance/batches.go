package rebalance

import (
	"context"
	"runtime/debug"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/work"
)

// This file limits the effect of batches of membership changes on requests.

const (
	// A listing needs all partitions, so batches without a break would starve it. After each
	// maxBatchingTime, no partition is stopped for listingBreak. A listing retries for ten seconds.
	maxBatchingTime = 2 * time.Second
	listingBreak    = time.Second

	minKeyListBytes = 8 << 20
	maxKeyListBytes = 1 << 30
)

// newKeyList returns a key list that may use a sixteenth of the process's heap limit.
func newKeyList() *metadata.KeyList {
	heapLimit := debug.SetMemoryLimit(-1)
	return metadata.NewKeyList(int(min(max(heapLimit/16, minKeyListBytes), maxKeyListBytes)))
}

// breakForListings waits if the last break has ended long enough ago. It returns the end of the last
// break. The caller must not have left partitions blocked.
func breakForListings(ctx context.Context, env *work.Env, lastBreak time.Time) time.Time {
	if !work.Passed(env.Now(), lastBreak, maxBatchingTime) {
		return lastBreak
	}
	retry.Sleep(ctx, listingBreak)
	return env.Now()
}

// prepareBatch returns the unstarted moves of a batch that can start now. It adds the moves that would
// leave their partitions blocked to skipped, and records the cause in run.
func (m *Moves) prepareBatch(
	ctx context.Context, run *planRun, layout *placement.Layout, batch []placement.Move, skipped map[placement.Move]bool,
) (ready []placement.Move, err error) {
	upcoming := func() []placement.Group { return m.upcomingFullCopies(run, layout, batch[0], skipped) }
	prepared, err := m.Mover.PrepareSwap(ctx, m.newSwap(run, layout, batch), upcoming)
	if err != nil {
		return nil, err
	}
	for _, move := range batch {
		if slices.Contains(prepared.Ready, move.Partition) {
			ready = append(ready, move)
		} else if slices.Contains(prepared.Unreadable, move.Partition) {
			skipped[move] = true
			run.unreadable = prepared.Cause
		}
	}

	err = m.prepareReturns(ctx, layout, ready)
	if err == nil {
		return ready, nil
	}
	if m.Paused() {
		return nil, nil
	}
	for _, move := range ready {
		skipped[move] = true
	}
	run.unreadable = err
	return nil, ctx.Err()
}

// upcomingFullCopies returns the groups that will probably need a full copy, in the order in which
// nextMoves forms batches after the one with the move current.
func (m *Moves) upcomingFullCopies(
	run *planRun, layout *placement.Layout, current placement.Move, skipped map[placement.Move]bool,
) []placement.Group {
	type drivePair struct{ from, to uint16 }
	pairOf := func(move placement.Move) drivePair {
		if move.Joins() {
			return drivePair{} // One batch can widen any partitions.
		}
		return drivePair{move.From, move.To}
	}
	pairs := []drivePair{pairOf(current)}
	groupsByPair := map[drivePair][]placement.Group{pairs[0]: nil}
	for _, move := range run.Plan.pendingMoves(layout) {
		isCandidate := move.Joins() && current.Joins() || run.admitted[move.Move] && m.needsFullCopy(layout, move.Move)
		if move.State != placement.MovePlanned || skipped[move.Move] || !isCandidate {
			continue
		}
		pair := pairOf(move.Move)
		if _, seen := groupsByPair[pair]; !seen {
			pairs = append(pairs, pair)
		}
		groupsByPair[pair] = append(groupsByPair[pair], layout.Group(move.Partition))
	}

	var groups []placement.Group
	for _, pair := range pairs {
		groups = append(groups, groupsByPair[pair]...)
	}
	return groups
}
