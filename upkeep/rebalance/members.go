package rebalance

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// changeMembers performs as many of the plan's membership changes as are currently possible.
//
// The fault that leaves one batch blocked would probably block all others too. Until those partitions
// serve requests again, only rebuilds start, because they restore redundancy.
func (m *Moves) changeMembers(ctx context.Context, run *planRun, onlyStartedMoves bool) error {
	const op = "rebalance.changeMembers"
	skipped := make(map[placement.Move]bool) // moves that could not be made
	blockedPartitions := 0                   // how many of their partitions are blocked
	inBackoff := run.inBackoff(m.Now())
	for _, move := range run.Plan.Moves {
		if inBackoff && move.State == placement.MoveBegun {
			skipped[move.Move] = true
		}
	}
	movesSkippedForBackoff := len(skipped)
	if !inBackoff {
		run.lastAttempt = m.Now()
		run.cancellationsAttempted = run.Plan.cancellations()
	}
	run.keys.RetryFailures()
	run.unreadable = nil
	lastBreak := m.Now()
	// Free space is checked only when no other move can be made, because partitions may be blocked.
	run.admitted = map[placement.Move]bool{}
	run.movesWithoutSpace = 0
	spaceChecked := false
	for ctx.Err() == nil {
		layout := m.Layout()
		mayStartMoves := !onlyStartedMoves && !m.Paused()
		run.onlyRebuilds = blockedPartitions > 0 || movesSkippedForBackoff > 0
		batch, started := m.nextMoves(layout, run, skipped, !mayStartMoves)
		if len(batch) == 0 {
			if spaceChecked || !mayStartMoves {
				break
			}
			m.admitMoves(ctx, run, skipped)
			spaceChecked = true
			continue
		}
		spaceChecked = false
		// Started moves come first, so by now each of them has been published or skipped.
		noneBlocked := !started && !run.onlyRebuilds
		if noneBlocked {
			lastBreak = breakForListings(ctx, m.Env, lastBreak)
		}
		if !started {
			var err error
			if batch, err = m.prepareBatch(ctx, run, layout, batch, skipped); err != nil {
				return err
			}
			// The preparation can take long enough for a revert, a replacement or a pause.
			if err := m.reloadPlan(run); err != nil {
				return err
			}
			if len(batch) == 0 || m.Layout().Number() != layout.Number() || m.Paused() {
				continue
			}
			// Record the start of the moves in the plan before any member stops accepting writes
			// for the partition. From here on the moves cannot be dropped.
			if err := m.Plans.BeginMoves(ctx, run.Plan.ID, run.Term, batch); err != nil {
				return err
			}
		}
		if noneBlocked {
			run.blockedAttempts = 0
			m.deletionWaiter.waitForDeletions(ctx)
		}
		report, err := m.swapBatch(ctx, run, layout, batch)
		if errs.Is(err, errs.Conflict) && run.blockedAttempts < maxImmediateRetries {
			// A bucket deletion has started during the batch, and the partitions are still blocked.
			// Repeat the batch with its fence now, because the next run of the job is a second away.
			// No further deletion gets past its first listing in the meantime.
			run.markBlocked()
			if err := m.takeOverPlan(ctx, run); err != nil {
				return err
			}
			if err := m.reloadPlan(run); err != nil {
				return err
			}
			continue
		}
		if err != nil {
			run.Size = min(run.Size, initialBatchSize)
			run.markBlocked()
			return err
		}
		for _, move := range batch {
			if slices.Contains(report.Skipped, move.Partition) {
				skipped[move] = true
			}
		}
		blockedPartitions += len(report.Wedged)
		if err := m.reloadPlan(run); err != nil {
			return err
		}
		m.updateStatus(run, func(*health.Job) {})
	}
	switch {
	case blockedPartitions > 0:
		run.markBlocked()
		return errs.E(op, errs.Unavailable,
			fmt.Sprintf("%d partitions are blocked: too few of their drives respond in time",
				blockedPartitions)+doctorHint)
	case !inBackoff:
		run.blockedAttempts = 0
	}
	if len(skipped) > 0 {
		run.needsNewTerm = run.needsNewTerm || len(skipped) > movesSkippedForBackoff // the moves in backoff were not attempted
		if run.unreadable != nil {
			return &errs.Error{Op: op, Kind: errs.Unavailable, Err: run.unreadable,
				Msg: fmt.Sprintf("%d shard moves could not start yet: a drive failed to read their records", len(skipped)) + doctorHint}
		}
		return errs.E(op, errs.Unavailable,
			fmt.Sprintf("%d shard moves could not start yet: too few drives of their partitions respond",
				len(skipped))+doctorHint)
	}
	if run.movesWithoutSpace > 0 && len(publishedMoves(run.Plan.Moves, noLayoutLimit)) == 0 {
		return errs.E(op, errs.Full, fmt.Sprintf("%d shard moves are waiting for free space", run.movesWithoutSpace)+doctorHint)
	}
	return ctx.Err()
}

// takeOverPlan gives run a higher term, which invalidates the membership changes of earlier terms.
func (m *Moves) takeOverPlan(ctx context.Context, run *planRun) error {
	term, err := m.Plans.TakeOverPlan(ctx, run.Plan.ID)
	if err != nil {
		return err
	}
	run.Term = term
	run.needsNewTerm = false
	return nil
}

// reloadPlan updates run.Plan from the control plane. It fails if that plan has ended.
func (m *Moves) reloadPlan(run *planRun) error {
	plan, ok := m.Plans.Plan()
	if !ok || plan.ID != run.Plan.ID {
		return errs.E("rebalance.reloadPlan", errs.Stale, "stopped moving shards: the layout plan is no longer in progress")
	}
	run.Plan = plan
	return nil
}

// markBlocked records that partitions are blocked. The unfinished changes are resumed under a
// higher term.
func (r *planRun) markBlocked() {
	r.needsNewTerm = true
	r.blockedAttempts++
}

// inBackoff reports whether blocked partitions are in backoff after repeated recent failures. A newly
// canceled move ends the backoff, because it does not need the steps that have failed.
func (r *planRun) inBackoff(now time.Time) bool {
	return r.blockedAttempts > maxImmediateRetries && !work.Passed(now, r.lastAttempt, r.backoff()) &&
		r.Plan.cancellations() <= r.cancellationsAttempted
}

// isRetryDue reports whether other work must be interrupted to retry the blocked partitions.
func (m *Moves) isRetryDue(run *planRun) bool {
	plan, _ := m.Plans.Plan()
	return work.Passed(m.Now(), run.lastAttempt, run.backoff()) || plan.cancellations() > run.cancellationsAttempted
}

// backoff returns the backoff before blocked partitions are retried.
func (r *planRun) backoff() time.Duration {
	return retry.Backoff{First: blockedRetryInterval,
		Max: blockedRetryInterval << maxBackoffDoublings}.Delay(r.blockedAttempts - maxImmediateRetries - 1)
}

// swapTimeout returns the timeout for the next membership change. failedAttempts is the number of
// consecutive attempts that left partitions blocked, and limit is the upper limit of the result.
func swapTimeout(failedAttempts int, limit time.Duration) time.Duration {
	return retry.Backoff{First: firstSwapTimeout, Max: limit}.Delay(failedAttempts)
}

// nextMoves returns the next batch of moves. A batch has one of two forms:
//
//   - Moves from one drive to one other drive, each in a different partition.
//   - All the moves that widen a set of partitions.
//
// Moves that have already started come first. Only one member of a partition is replaced at a time.
func (m *Moves) nextMoves(
	layout *placement.Layout, run *planRun, skipped map[placement.Move]bool, onlyStartedMoves bool,
) (batch []placement.Move, started bool) {
	limit, pendingMoves, acceptedDataLosses := min(m.Batch, max(run.Size, 1)), run.Plan.pendingMoves(layout), m.Losses()
	for _, state := range []placement.MoveState{placement.MoveBegun, placement.MovePlanned} {
		if state == placement.MovePlanned && onlyStartedMoves {
			break
		}
		seenPartitions := make(map[uint32]bool) // partitions with an earlier move in the plan
		partitionCount := 0                     // partitions in the batch
		for _, move := range pendingMoves {
			isFirstMove := !seenPartitions[move.Partition]
			seenPartitions[move.Partition] = true
			if move.State != state || skipped[move.Move] || state == placement.MovePlanned && !isFirstMove ||
				!run.Plan.layoutAllowsMove(layout, move.Move) {
				continue
			}
			if state == placement.MovePlanned && run.onlyRebuilds && !run.Plan.isRebuild(move.Move) {
				continue
			}
			if move.Joins() {
				if slices.ContainsFunc(batch,
					func(other placement.Move) bool { return other.Partition == move.Partition || !other.Joins() }) {
					continue
				}
				wideningMoves := run.Plan.wideningMoves(layout, move.Partition)
				if state == placement.MovePlanned &&
					slices.ContainsFunc(wideningMoves, func(join placement.Move) bool { return run.Plan.isReplacing(join.To) }) {
					continue
				}
				if wideningMoves == nil || state == placement.MovePlanned && !m.canStartWidening(layout, wideningMoves) {
					skipped[move.Move] = true
					continue
				}
				batch = append(batch, wideningMoves...)
				if partitionCount++; partitionCount == limit {
					break
				}
				continue
			}
			if state == placement.MovePlanned && run.Plan.awaitsReplacement(layout, move.Move) {
				continue
			}
			if state == placement.MovePlanned &&
				(!m.canStartMove(layout, move.Move) || acceptedDataLosses.MustYield(run.Plan.ID, layout.Group(move.Partition))) {
				skipped[move.Move] = true
				continue
			}
			if state == placement.MovePlanned && run.admitted != nil && !run.admitted[move.Move] {
				continue
			}
			if len(batch) > 0 && (batch[0].From != move.From || batch[0].To != move.To ||
				slices.ContainsFunc(batch, func(other placement.Move) bool { return other.Partition == move.Partition })) {
				continue
			}
			batch = append(batch, move.Move)
			if len(batch) == limit {
				break
			}
		}
		if len(batch) > 0 {
			return batch, state == placement.MoveBegun
		}
	}
	return nil, false
}

// canStartMove reports whether enough drives appear to be online to start a move. The check matters
// because a started move blocks its partition. Moves.admitMoves checks the free space.
func (m *Moves) canStartMove(layout *placement.Layout, move placement.Move) bool {
	_, destOnline := m.Drive(move.To)
	group := layout.Group(move.Partition)
	if lost := m.Losses().AcceptedAsLost(group); slices.Contains(lost, move.From) &&
		m.countOnlineExceptSource(group, move)+len(lost) == len(group.Drives) {
		return destOnline // The change can be forced.
	}
	return destOnline && m.countOnlineExceptSource(group, move)+1 >= max(group.Quorum.W, layout.Next([]placement.Move{move}).Quorum.W)
}

// countOnlineExceptSource counts the online members other than the source drive.
func (m *Moves) countOnlineExceptSource(group placement.Group, move placement.Move) (count int) {
	for _, driveNum := range group.Drives {
		if _, ok := m.Drive(driveNum); ok && driveNum != move.From {
			count++
		}
	}
	return count
}

// needsFullCopy reports whether the destination drive must receive every row while the partition is
// blocked. A write quorum must have all rows when the new epoch begins. The destination drive needs
// them if the other online members are too few for that quorum.
func (m *Moves) needsFullCopy(layout *placement.Layout, move placement.Move) bool {
	group := layout.Group(move.Partition)
	return m.countOnlineExceptSource(group, move) < max(group.Quorum.W, layout.Next([]placement.Move{move}).Quorum.W)
}

// newSwap returns the swap that makes and publishes a batch of moves.
func (m *Moves) newSwap(run *planRun, layout *placement.Layout, batch []placement.Move) metadata.Swap {
	swap, spreadByPartition := run.membershipChange(layout, batch)
	swap.Keys = run.keys
	acceptedDataLosses := m.Losses()
	swap.Patience, swap.Lost, swap.Superseded = swapTimeout(run.blockedAttempts, m.Timeout), acceptedDataLosses.AcceptedAsLost,
		acceptedDataLosses.SupersededAttempts(layout)
	swap.Retired = m.Retired
	if m.Fences != nil {
		swap.Fences = m.Fences()
	}
	swap.Publish = func(ctx context.Context, partitions []uint32) error {
		var moves []placement.Move
		var moveSpreads []int
		for _, move := range batch {
			if slices.Contains(partitions, move.Partition) {
				moves, moveSpreads = append(moves, move), append(moveSpreads, spreadByPartition[move.Partition])
			}
		}
		return m.Plans.PublishMoves(ctx, run.Plan.ID, run.Term, moves, moveSpreads, swap.Fences)
	}
	return swap
}

// swapBatch makes the destination drives of a batch members. Partitions that are skipped for lack
// of drives are not an error.
func (m *Moves) swapBatch(
	ctx context.Context, run *planRun, layout *placement.Layout, batch []placement.Move,
) (report metadata.SwapReport, err error) {
	swap := m.newSwap(run, layout, batch)
	report, err = m.Mover.Swap(ctx, swap)
	if len(report.Swapped) > 0 {
		run.State.Swaps++
		run.State.Pause += report.Pause
		run.State.Longest = max(run.State.Longest, report.Pause)
		switch {
		case report.Pause > longBlockTime && report.Rows > fewRowsThreshold && !report.Scanned:
			run.Size = max(run.Size/2, 1)
		case report.Pause > longBlockTime:
			// The transferred rows were not the cause, so a smaller batch would block for just as long.
			run.Size = max(run.Size/2, min(run.Size, initialBatchSize))
		case (report.Pause < shortBlockTime || report.Rows <= fewRowsThreshold) && len(swap.Groups) == run.Size:
			run.Size = min(2*run.Size, m.Batch)
		}
		level := slog.LevelDebug
		if report.Pause > longBlockTime {
			level = slog.LevelInfo
		}
		m.Logger.Log(ctx, level, "reassigned partitions", "from", batch[0].From, "to", batch[0].To,
			"partitions", len(report.Swapped), "rows", report.Rows, "pause", report.Pause)
	}
	switch {
	case len(report.Skipped) == len(swap.Groups) && ctx.Err() == nil:
		return report, nil
	case err == nil && m.Layout().Number() <= layout.Number():
		err = errs.E("rebalance.swapBatch", errs.Unavailable, "cannot continue reassigning partitions: this node has not received the new layout yet")
	}
	return report, err
}

// membershipChange returns the membership change for a batch of moves, which must all be of one
// kind. It also returns the value that placement.Group.Spread has in each partition after the
// change.
func (r *planRun) membershipChange(
	layout *placement.Layout, batch []placement.Move,
) (swap metadata.Swap, spreadByPartition map[uint32]int) {
	swap = metadata.Swap{Transition: r.Plan.ID, Term: r.Term, Layout: layout}
	spreadByPartition = make(map[uint32]int)
	keepsMembers := batch[0].Joins() || batch[0].Canceled() // A canceled move is a widening by no drive.
	if !keepsMembers {
		swap.Old, swap.New = batch[0].From, batch[0].To
		swap.OldGone = r.Plan.isLost(swap.Old)
	}
	for len(batch) > 0 {
		moveCount := 1
		for moveCount < len(batch) && batch[moveCount].Partition == batch[0].Partition {
			moveCount++
		}
		group, nextGroup := layout.Group(batch[0].Partition), layout.Next(batch[:moveCount])
		swap.Groups, swap.Next = append(swap.Groups, group), append(swap.Next, nextGroup.Quorum)
		if keepsMembers {
			swap.Join = append(swap.Join, nextGroup.Drives[len(group.Drives):])
		}
		spreadByPartition[group.Partition] = nextGroup.Spread
		batch = batch[moveCount:]
	}
	return swap, spreadByPartition
}
