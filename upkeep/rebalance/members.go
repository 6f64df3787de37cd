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

const stuckAdvice = "; `ostraka admin layout show` explains how to continue"

// moveMembers performs as many of the plan's membership changes as are currently possible.
func (h *Moves) moveMembers(ctx context.Context, m *mover, begunOnly bool) error {
	const op = "rebalance.moveMembers"
	stay := make(map[placement.Move]bool) // moves that could not be made
	stand := 0                            // how many of their partitions are blocked
	rests := m.rests(h.Now())
	for _, x := range m.Plan.Moves {
		if rests && x.State == placement.MoveBegun {
			stay[x.Move] = true
		}
	}
	resting := len(stay)
	if !rests {
		m.tried = h.Now()
	}
	m.whole = h.wholeBatch(ctx)
	for ctx.Err() == nil {
		l := h.Layout()
		batch, begun := h.nextMoves(l, m, stay, begunOnly || h.Paused())
		if len(batch) == 0 {
			break
		}
		if !begun {
			// Record the start of the moves in the plan before any member stops accepting writes
			// for the partition. From here on the moves cannot be canceled.
			if err := h.Plans.BeginMoves(ctx, m.Plan.ID, m.Term, batch); err != nil {
				return err
			}
		}
		done, err := h.moveSwap(ctx, m, l, batch)
		if err != nil {
			m.Size = min(m.Size, firstBatch)
			m.markBlocked()
			return err
		}
		for _, x := range batch {
			if slices.Contains(done.Skipped, x.Partition) {
				stay[x] = true
			}
		}
		stand += len(done.Wedged)
		plan, ok := h.Plans.Plan()
		if !ok || plan.ID != m.Plan.ID {
			return errs.E(op, errs.Stale, "the plan has finished")
		}
		m.Plan = plan
		h.updateStatus(m, func(*health.Job) {})
	}
	switch {
	case stand > 0:
		m.markBlocked()
		return errs.E(op, errs.Unavailable, fmt.Sprintf("%d partitions are blocked: too few of their drives respond in time", stand)+stuckAdvice)
	case !rests:
		m.fails = 0
	}
	if len(stay) > 0 {
		m.again = m.again || len(stay) > resting // the moves in backoff were not attempted
		return errs.E(op, errs.Unavailable,
			fmt.Sprintf("%d shard moves could not start yet: too few drives of their partitions respond", len(stay))+stuckAdvice)
	}
	return ctx.Err()
}

// markBlocked records that partitions are blocked. The unfinished changes are resumed under a
// higher term.
func (m *mover) markBlocked() {
	m.again = true
	m.fails++
}

// rests reports whether blocked partitions are in backoff after repeated recent failures.
func (m *mover) rests(now time.Time) bool {
	return m.fails > soonTries && !work.Passed(now, m.tried, m.rest())
}

// rest returns the backoff before blocked partitions are retried.
func (m *mover) rest() time.Duration {
	return retry.Backoff{First: begunEvery, Max: begunEvery << maxRests}.Delay(m.fails - soonTries - 1)
}

// swapTimeout returns the timeout for the next membership change. fails is the number of
// consecutive attempts that left partitions blocked, and most is the upper limit of the result.
func swapTimeout(fails int, most time.Duration) time.Duration {
	return retry.Backoff{First: firstSwapTimeout, Max: most}.Delay(fails)
}

// nextMoves returns the next batch of moves. A batch has one of two forms:
//
//   - Moves from one drive to one other drive, each in a different partition.
//   - All the moves that widen a set of partitions.
//
// Moves that have already started come first. Only one member of a partition is replaced at a time.
func (h *Moves) nextMoves(l *placement.Layout, m *mover, stay map[placement.Move]bool, begunOnly bool) (batch []placement.Move, begun bool) {
	limit, pending, losses := min(h.Batch, max(m.Size, 1)), m.Plan.pending(), h.Losses()
	for _, state := range []placement.MoveState{placement.MoveBegun, placement.MovePlanned} {
		if state == placement.MovePlanned && begunOnly {
			break
		}
		met := make(map[uint32]bool) // partitions with an earlier move in the plan
		n := 0                       // partitions in the batch
		for _, x := range pending {
			first := !met[x.Partition]
			met[x.Partition] = true
			if x.State != state || stay[x.Move] || state == placement.MovePlanned && !first || !m.Plan.mayMove(l, x.Move) {
				continue
			}
			if x.Joins() {
				if slices.ContainsFunc(batch, func(o placement.Move) bool { return o.Partition == x.Partition || !o.Joins() }) {
					continue
				}
				set := m.Plan.joining(l, x.Partition)
				if set == nil || state == placement.MovePlanned && !h.mayJoin(l, set) {
					stay[x.Move] = true
					continue
				}
				if batch = append(batch, set...); n == 0 && h.joinsWhole(l, set) {
					limit = min(limit, max(m.whole, 1))
				}
				if n++; n == limit {
					break
				}
				continue
			}
			if state == placement.MovePlanned && (!h.mayBegin(l, x.Move) || losses.MustYield(m.Plan.ID, l.Group(x.Partition))) {
				stay[x.Move] = true
				continue
			}
			if len(batch) > 0 && (batch[0].From != x.From || batch[0].To != x.To || slices.ContainsFunc(batch, func(o placement.Move) bool { return o.Partition == x.Partition })) {
				continue
			}
			if batch = append(batch, x.Move); len(batch) == 1 && h.copiesRows(l, x.Move) {
				limit = min(limit, max(m.whole, 1))
			}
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

// mayBegin reports whether enough drives appear to be online to start a move. The check matters
// because a move cannot be canceled once it has started.
func (h *Moves) mayBegin(l *placement.Layout, x placement.Move) bool {
	_, to := h.Drive(x.To)
	g := l.Group(x.Partition)
	if lost := h.Losses().AcceptedAsLost(g); slices.Contains(lost, x.From) && h.onlineOthers(g, x)+len(lost) == len(g.Drives) {
		return to // The change can be forced.
	}
	return to && h.onlineOthers(g, x)+1 >= max(g.Quorum.W, l.Next([]placement.Move{x}).Quorum.W)
}

// onlineOthers counts the online members other than the source drive.
func (h *Moves) onlineOthers(g placement.Group, x placement.Move) (n int) {
	for _, num := range g.Drives {
		if _, ok := h.Drive(num); ok && num != x.From {
			n++
		}
	}
	return n
}

// copiesRows reports whether the destination drive must receive every row while the partition is
// blocked. A write quorum must have all rows when the new epoch begins. The destination drive needs
// them if the other online members are too few for that quorum.
func (h *Moves) copiesRows(l *placement.Layout, x placement.Move) bool {
	g := l.Group(x.Partition)
	return h.onlineOthers(g, x) < max(g.Quorum.W, l.Next([]placement.Move{x}).Quorum.W)
}

// wholeBatch returns the batch size to use if all rows must be copied while the partitions are
// blocked. It estimates the number of rows per partition from the local drives.
func (h *Moves) wholeBatch(ctx context.Context) int {
	l := h.Layout()
	least := moveBatch
	local := h.Local()
	for _, d := range local {
		shards, _, err := d.ShardUsage(ctx)
		if err != nil {
			return 1
		}
		each := int(shards) / max(len(l.PartitionsOf(d.Num())), 1)
		least = min(least, wholeRows/(each+1))
	}
	if len(local) == 0 {
		return 1
	}
	return max(least, 1)
}

// moveSwap makes the destination drives of a batch members. Partitions that are skipped for lack of
// drives are not an error.
func (h *Moves) moveSwap(ctx context.Context, m *mover, l *placement.Layout, batch []placement.Move) (done metadata.SwapReport, err error) {
	s, spreads := m.changeOf(l, batch)
	losses := h.Losses()
	s.Patience, s.Lost, s.Superseded = swapTimeout(m.fails, h.Timeout), losses.AcceptedAsLost, losses.SupersededAttempts(l)
	h.deletions.waitForDeletions(ctx)
	if h.Fences != nil {
		s.Fences = h.Fences()
	}
	s.Publish = func(ctx context.Context, partitions []uint32) error {
		var list []placement.Move
		var fs []int
		for _, x := range batch {
			if slices.Contains(partitions, x.Partition) {
				list, fs = append(list, x), append(fs, spreads[x.Partition])
			}
		}
		return h.Plans.PublishMoves(ctx, m.Plan.ID, m.Term, list, fs, s.Fences)
	}
	done, err = h.Mover.Swap(ctx, s)
	if len(done.Swapped) > 0 {
		m.State.Swaps++
		m.State.Pause += done.Pause
		m.State.Longest = max(m.State.Longest, done.Pause)
		switch {
		case done.Pause > longPause && done.Rows > fewRows:
			m.Size = max(m.Size/2, 1)
		case done.Pause > longPause:
			// Few rows were transferred, so a smaller batch would block for just as long.
			m.Size = max(m.Size/2, min(m.Size, firstBatch))
		case (done.Pause < shortPause || done.Rows <= fewRows) && len(s.Groups) == m.Size:
			m.Size = min(2*m.Size, h.Batch)
		}
		level := slog.LevelDebug
		if done.Pause > longPause {
			level = slog.LevelInfo
		}
		h.Logger.Log(ctx, level, "reassigned partitions", "from", batch[0].From, "to", batch[0].To, "partitions", len(done.Swapped), "rows", done.Rows, "pause", done.Pause)
	}
	switch {
	case len(done.Skipped) == len(s.Groups) && ctx.Err() == nil:
		return done, nil
	case err == nil && h.Layout().Number() <= l.Number():
		err = errs.E("rebalance.moveSwap", errs.Unavailable, "this node has not received the new layout yet")
	}
	return done, err
}

// changeOf returns the membership change for a batch of moves, which must all be of one kind. It
// also returns the value that placement.Group.Spread has in each partition after the change.
func (m *mover) changeOf(l *placement.Layout, batch []placement.Move) (s metadata.Swap, spreads map[uint32]int) {
	s = metadata.Swap{Transition: m.Plan.ID, Term: m.Term, Layout: l}
	spreads = make(map[uint32]int)
	if !batch[0].Joins() {
		s.Old, s.New = batch[0].From, batch[0].To
		s.OldGone = m.Plan.lost(s.Old)
	}
	for len(batch) > 0 {
		n := 1
		for n < len(batch) && batch[n].Partition == batch[0].Partition {
			n++
		}
		g, next := l.Group(batch[0].Partition), l.Next(batch[:n])
		s.Groups, s.Next = append(s.Groups, g), append(s.Next, next.Quorum)
		if batch[0].Joins() {
			s.Join = append(s.Join, next.Drives[len(g.Drives):])
		}
		spreads[g.Partition] = next.Spread
		batch = batch[n:]
	}
	return s, spreads
}
