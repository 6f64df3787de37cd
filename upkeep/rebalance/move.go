package rebalance

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/sweep"
	"github.com/ostraka/ostraka/upkeep/work"
)

// mover is the job that executes the moves of a plan. Only the jobs goroutine uses it, except for
// the fields guarded by Moves.mu. It has three phases:
//
//   - Membership: the destination drives become partition members in batches, with
//     metadata.Client.Swap. A partition is blocked during its swap, and that time is measured. Each
//     partition replaces one member at a time. Its next move starts only when the shards of the
//     previous one have been copied. Pausing healing delays moves that have not started.
//   - Shards: all registers are walked, and each destination drive receives its rows and shards
//     (fill.go).
//   - Verify: the rows of the destination drives are compared with those of the other members.
//     Every shard on a source drive must also be on its destination drive, unless no record
//     references the shard and no write in flight can still add a reference.
//
// The moves are then complete, and the source drives delete their copies (cleanup.go).
//
// Progress is stored on the local drives and on some destination drives, so that any process can
// resume the job. A walk covers the moves that were published when it started. Later moves are
// covered by the next walk.
type mover struct {
	Plan MovePlan
	Term uint64 // 0 until this process has taken over the plan
	// again is true if this process must take over the plan again to get a higher term. Unfinished
	// or failed moves can be retried only under a higher term.
	again  bool
	fails  int             // consecutive attempts that left partitions blocked
	tried  time.Time       // the last attempt that included the blocked partitions
	Size   int             // partitions in the next batch
	whole  int             // batch size if all rows are copied while partitions are blocked
	kept   map[uint16]bool // destination drives on which the state was stored
	State  moverState
	Loaded bool
	meter  work.Meter
	job    health.Job // guarded by Moves.mu
}

// moverState is the progress of the move job, stored on the drives.
type moverState struct {
	Serial uint64
	Plan   uint64
	// Round is the hash of the moves that the current walk covers, or 0 if there is no walk. The
	// walk covers the moves that were published in layouts up to the layout number in Upto.
	Round uint64
	Upto  uint64
	Moves []placement.Move `json:"-"` // not stored: there may be thousands, and the plan has them
	fillState
	Swaps          int           // membership changes
	Pause, Longest time.Duration // total and longest time that partitions were blocked
}

func newMover(plan MovePlan) *mover {
	return &mover{
		Plan: plan,
		Size: firstBatch,
		kept: make(map[uint16]bool),
		job:  health.Job{Kind: health.KindMove, State: health.JobRunning, Phase: health.PhaseMembership, Begun: time.Unix(0, plan.Begun)},
	}
}

// Moves executes the layout plan that is in progress, if this process is the one assigned to run
// it.
type Moves struct {
	*work.Env
	lists     *heal.Lists
	repairs   *heal.Repairs
	filler    *Filler
	rebuilds  *Rebuilds // replacements of lost drives have priority
	doubts    *heal.Doubts
	deletions *Deletions
	Plans     MoveControl // if nil, there are never any plans
	Mover     Mover
	Fences    func() []metadata.Fence // optional
	Batch     int                     // maximum partitions per membership change
	Soon      atomic.Bool             // retry partitions that are in backoff

	mu    sync.Mutex // guards the mover field, and the job status that it points to
	mover *mover
}

const (
	// These constants control the batch size, which is the number of partitions that are blocked
	// together. Each plan starts with a size of firstBatch, and moveBatch is the maximum. The size
	// grows if a batch was blocked for less than shortPause, and shrinks if it was blocked for more
	// than longPause.
	//
	// If a batch transferred at most fewRows rows, its size was not the cause of any delay. The
	// size then grows unless the batch was blocked for more than longPause, and does not shrink
	// below firstBatch.
	//
	// If all rows must be copied while the partitions are blocked, a batch is limited to about
	// wholeRows rows.
	moveBatch  = 128
	firstBatch = 16
	fewRows    = 256
	wholeRows  = 1024
	shortPause = time.Second
	longPause  = 3 * time.Second
	// begunEvery is how often a walk is interrupted to retry blocked partitions. Once more than
	// soonTries attempts have failed, the interval doubles with each failure. It doubles at most
	// maxRests times, to 4 minutes.
	begunEvery = 30 * time.Second
	maxRests   = 3
	// firstSwapTimeout is how long a membership change keeps partitions blocked while it waits for
	// a slow drive that it needs. The timeout doubles with each consecutive attempt, up to
	// CallTimeout.
	firstSwapTimeout = 2 * time.Second
	// keepers is the maximum number of destination drives that store the progress, in addition to
	// the local drives.
	keepers = 3
)

// NewMoves returns a Moves. If plans is nil, there are never any moves.
func NewMoves(r *Rebuilds, plans MoveControl) *Moves {
	f := r.filler
	return &Moves{Env: r.Env, lists: f.lists, repairs: f.repairs, filler: f, rebuilds: r, doubts: r.doubts, deletions: r.deletions, Plans: plans,
		Mover: r.Mover, Fences: r.Fences, Batch: moveBatch}
}

// Open reports whether any process is executing a plan or still has shards to move.
func (h *Moves) Open() bool {
	if h.Plans == nil {
		return false
	}
	if _, ok := h.Plans.Plan(); ok {
		return true
	}
	return len(h.Layout().Moving()) > 0
}

// Work advances the plan that is in progress. If begunOnly is set, it only finishes the membership
// changes that are blocking partitions.
func (h *Moves) Work(ctx context.Context, begunOnly bool) error {
	if h.Plans == nil {
		return nil
	}
	plan, ok := h.Plans.Plan()
	m := h.mover
	if m != nil && (!ok || m.Plan.ID != plan.ID) {
		h.endMover(ctx, m)
		m = nil
	}
	if ok && plan.Elsewhere && m != nil {
		h.Logger.Info("another node has taken over the layout plan", "plan", plan.ID)
		h.mu.Lock()
		h.mover = nil // the progress remains on the drives
		h.mu.Unlock()
	}
	if !ok || plan.Elsewhere {
		return nil
	}
	if m == nil {
		m = newMover(plan)
		h.mu.Lock()
		h.mover = m
		h.mu.Unlock()
	}
	m.Plan = plan
	if h.Soon.Swap(false) {
		m.tried = time.Time{} // a drive may have returned
	}
	if begunOnly && (!m.blocksPartitions() || m.rests(h.Now())) {
		return nil
	}
	h.NewPass()
	err := h.advancePlan(ctx, m, begunOnly)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		if errs.Is(err, errs.Stale) {
			m.Term = 0 // another process took over the plan; check again
		}
		h.Logger.Info("the layout plan is blocked; will retry", "plan", plan.ID, "err", err)
		h.updateStatus(m, func(j *health.Job) { j.State, j.LastErr = health.JobWaiting, err.Error() })
	}
	return nil
}

// advancePlan advances a plan as far as possible.
func (h *Moves) advancePlan(ctx context.Context, m *mover, begunOnly bool) error {
	const op = "rebalance.move"
	if err := h.loadMover(ctx, m); err != nil {
		return errs.Wrap(op, err)
	}
	if m.Term == 0 || m.again {
		term, err := h.Plans.TakeOverPlan(ctx, m.Plan.ID)
		if err != nil {
			return errs.Wrap(op, err)
		}
		m.Term, m.again = term, false
	}
	h.updateStatus(m, func(j *health.Job) { j.State, j.Phase, j.LastErr = health.JobRunning, health.PhaseMembership, "" })
	waits := h.moveMembers(ctx, m, begunOnly)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if m.fails > 0 && m.fails <= soonTries {
		h.AskJobs.Kick() // partitions are blocked
		return errs.Wrap(op, waits)
	}
	if begunOnly || errs.Is(waits, errs.Stale) {
		return errs.Wrap(op, waits)
	}
	if h.Paused() {
		h.updateStatus(m, func(j *health.Job) { j.State = health.JobPaused })
		return nil
	}
	if err := h.moveShards(ctx, m); err != nil {
		return errs.Wrap(op, errors.Join(waits, err))
	}
	plan, ok := h.Plans.Plan()
	if !ok || plan.ID != m.Plan.ID {
		h.endMover(ctx, m)
		return nil
	}
	m.Plan = plan
	switch {
	case waits != nil:
		return errs.Wrap(op, waits)
	case len(plan.Moves) > 0:
		h.AskJobs.Kick() // continue with each partition's next move
		return nil
	}
	lost := plan.Lost != nil && slices.ContainsFunc(plan.Leaving, plan.Lost)
	for _, num := range plan.Leaving {
		if !plan.lost(num) && h.Losses().HoldsAnyShards() { // Moves copy only referenced shards.
			waits = errs.E(op, errs.Busy, "a drained drive might have shards that are kept after a data loss; see `ostraka admin lost release`")
			continue
		}
		if err := h.Plans.ReleaseDrive(ctx, plan.ID, m.Term, num); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if plan, ok := h.Plans.Plan(); !ok || plan.ID != m.Plan.ID {
		h.endMover(ctx, m)
		if lost {
			h.doubts.StartCheck() // verify the data that was rebuilt without the lost drives
		}
	}
	return waits
}

// endMover records the end of a plan and deletes its saved progress.
func (h *Moves) endMover(ctx context.Context, m *mover) {
	h.updateStatus(m, func(j *health.Job) { j.State, j.Ended = health.JobDone, h.Now() })
	h.mu.Lock()
	h.mover = nil
	h.EndJob(m.job)
	h.mu.Unlock()
	if m.Loaded {
		h.Logger.Info("finished the moves of a layout plan", "plan", m.Plan.ID, "shards", m.State.Shards, "bytes", m.State.Bytes,
			"swaps", m.State.Swaps, "longest_pause", m.State.Longest)
	}
	drives := h.Local()
	for num := range m.kept {
		if d, ok := h.Drive(num); ok {
			drives = append(drives, d)
		}
	}
	for _, d := range drives {
		if err := d.SetJob(ctx, work.JobMove, nil); err != nil {
			h.Logger.Debug("failed to delete the saved progress of a layout plan", "drive", d.Num(), "err", err)
		}
	}
	h.AskUpkeep.Kick() // source drives can now delete moved shards
}

// updateStatus updates the job's status.
func (h *Moves) updateStatus(m *mover, f func(*health.Job)) {
	s := &m.State
	m.meter.Mark(h.Now(), s.Done, s.Bytes)
	h.mu.Lock()
	defer h.mu.Unlock()
	j := &m.job
	j.Done, j.Total, j.Shards, j.Bytes, j.Bad, j.Repaired = s.Done, max(s.Total, s.Done), s.Shards, s.Bytes, s.Bad, s.Repaired
	j.Swaps, j.Pause, j.LongestPause = s.Swaps, s.Pause, s.Longest
	j.Moves, j.MovesDone = m.Plan.Total, m.Plan.Done
	f(j)
	j.Remaining = 0
	if j.State == health.JobRunning {
		m.meter.Fill(j, s.TotalBytes)
	} else {
		j.RegistersPerSecond, j.BytesPerSecond = 0, 0
		m.meter = work.Meter{}
	}
}

// loadMover loads the saved progress, which another process may have written.
func (h *Moves) loadMover(ctx context.Context, m *mover) error {
	if m.Loaded {
		return nil
	}
	drives := h.Local()
	for _, num := range destinationsOf(publishedOf(m.Plan.Moves, allLayouts)) {
		if d, ok := h.Drive(num); ok && !slices.ContainsFunc(drives, func(o node.Drive) bool { return o.Num() == num }) {
			drives = append(drives, d)
		}
	}
	n := 0
	var fails []error
	var best moverState
	for _, d := range drives {
		var s moverState
		if err := h.Load(ctx, d, work.JobMove, &s); err != nil {
			fails = append(fails, err)
			continue
		}
		if n++; s.Plan == m.Plan.ID {
			serial := max(s.Serial, best.Serial)
			if best.Plan == 0 || best.behind(&s, m.Plan.Moves) {
				best = s
			}
			best.Serial = serial
		}
	}
	if n == 0 {
		return errors.Join(append(fails, errs.E("rebalance.move", errs.Unavailable, "no drive is online"))...)
	}
	best.Plan = m.Plan.ID
	m.State, m.Loaded = best, true
	return nil
}

// behind reports whether o has progressed further than s. Two processes may both have executed the
// plan, and the progress of either is valid.
func (s *moverState) behind(o *moverState, list []placement.PlannedMove) bool {
	valid := func(s *moverState) bool { return s.Round != 0 && roundOf(publishedOf(list, s.Upto)) == s.Round }
	a, b := s.After.Address(), o.After.Address()
	switch {
	case !valid(s) || !valid(o):
		return !valid(s) && (valid(o) || s.Serial < o.Serial)
	case s.Upto != o.Upto:
		return s.Upto < o.Upto
	case s.Walked || o.Walked:
		return !s.Walked
	case a == nil || b == nil:
		return b != nil
	}
	return sweep.Compare(a, b) < 0
}

// destinationsOf returns the destination drives of the moves, sorted.
func destinationsOf(list []placement.Move) (nums []uint16) {
	for _, x := range list {
		nums = append(nums, x.To)
	}
	slices.Sort(nums)
	return slices.Compact(nums)
}

// progressDrives returns the drives that store the progress of the move job.
func (h *Moves) progressDrives(m *mover) []node.Drive {
	drives := h.Local()
	n := 0
	for _, num := range destinationsOf(m.State.Moves) {
		if d, ok := h.Drive(num); ok && n < keepers && !slices.ContainsFunc(drives, func(o node.Drive) bool { return o.Num() == num }) {
			drives = append(drives, d)
			m.kept[num] = true
			n++
		}
	}
	return drives
}

// saveMover stores the progress. It succeeds if at least one drive stores it.
func (h *Moves) saveMover(ctx context.Context, m *mover) error {
	m.State.Serial++
	drives := h.progressDrives(m)
	fails := make([]error, len(drives))
	indexes := make([]int, len(drives))
	for i := range indexes {
		indexes[i] = i
	}
	work.Each(max(len(drives), 1), indexes, func(i int) { fails[i] = work.Save(ctx, drives[i], work.JobMove, &m.State) })
	if !slices.Contains(fails, nil) {
		return errors.Join(append(fails, errs.E("rebalance.move", errs.Unavailable, "failed to save the plan's progress: no drive could store it"))...)
	}
	return nil
}

// moveShards copies the shards of the moves whose membership change is published, and then
// completes those moves.
func (h *Moves) moveShards(ctx context.Context, m *mover) error {
	const op = "rebalance.moveShards"
	if err := h.beginRound(ctx, m); err != nil || len(m.State.Moves) == 0 {
		return err
	}
	f := &filling{state: &m.State.fillState, drives: make(map[uint16]node.Drive), show: func() { h.updateStatus(m, func(*health.Job) {}) },
		save: func(ctx context.Context) error { return h.saveMover(ctx, m) }}
	type place struct {
		partition uint32
		position  int
	}
	places, slicesIn := make(map[place]bool), make(map[uint16]bool)
	l := h.Layout()
	for _, x := range m.State.Moves {
		to, ok := h.Drive(x.To)
		if !ok {
			return errs.E(op, errs.Unavailable, fmt.Sprintf("destination drive %d is not in service", x.To))
		}
		f.drives[x.To] = to
		places[place{x.Partition, x.Position}] = true
		for s := range uint16(placement.Slices) {
			if first, n := sweep.PartitionsIn(l, s); first <= x.Partition && x.Partition < first+n {
				slicesIn[s] = true
			}
		}
	}
	f.want = func(g placement.Group, pos int) bool { return places[place{g.Partition, pos}] }
	// Remove the source drives' rows before their shards, because a drive does not delete released
	// data that its rows still reference. Offline drives are retried below.
	if err := h.removeSourceRows(ctx, l, m, false); err != nil {
		return err
	}
	for !m.State.Walked {
		h.updateStatus(m, func(j *health.Job) { j.State, j.Phase = health.JobRunning, health.PhaseShards })
		if h.Paused() {
			h.updateStatus(m, func(j *health.Job) { j.State = health.JobPaused })
			return errs.E(op, errs.Busy, "healing is paused")
		}
		if h.rebuilds.joinPending() {
			h.AskJobs.Kick() // the replacement of a lost drive must join first
			return errs.E(op, errs.Busy, "a drive is being replaced")
		}
		if m.blocksPartitions() && work.Passed(h.Now(), m.tried, m.rest()) {
			h.AskJobs.Kick()
			return errs.E(op, errs.Busy, "some partitions are blocked until they finish switching to new drives")
		}
		if err := h.filler.fillPage(ctx, f); err != nil {
			return err
		}
	}
	h.updateStatus(m, func(j *health.Job) { j.State, j.Phase = health.JobRunning, health.PhaseVerify })
	if err := h.filler.reconcile(ctx, f, func(s uint16) bool { return slicesIn[s] }); err != nil {
		return err
	}
	if err := h.removeSourceRows(ctx, h.Layout(), m, true); err != nil {
		return err
	}
	if err := h.checkSourceDrives(ctx, m, f); err != nil {
		return err
	}
	if plan, ok := h.Plans.Plan(); !ok || plan.ID != m.Plan.ID || roundOf(publishedOf(plan.Moves, m.State.Upto)) != m.State.Round {
		return errs.E(op, errs.Stale, "the layout plan changed while its shard moves were being processed")
	}
	if err := h.Plans.MovesDone(ctx, m.Plan.ID, m.Term, m.State.Moves); err != nil {
		return err
	}
	m.Plan.Done += len(m.State.Moves)
	m.State.Round, m.State.Upto = 0, 0
	return h.saveMover(ctx, m)
}

// blocksPartitions reports whether the plan has started moves that block their partitions.
func (m *mover) blocksPartitions() bool {
	return slices.ContainsFunc(m.Plan.Moves, func(x placement.PlannedMove) bool { return x.State == placement.MoveBegun })
}

// PartitionsBlocked reports whether partitions are blocked by moves that this process should retry
// now. Other jobs call it to decide whether to yield, because the plan may be assigned to this
// process while those jobs are running.
func (h *Moves) PartitionsBlocked() bool {
	if h.Plans == nil {
		return false
	}
	plan, ok := h.Plans.Plan()
	if !ok || plan.Elsewhere || !(&mover{Plan: plan}).blocksPartitions() {
		return false
	}
	m := h.mover
	return m == nil || m.Plan.ID != plan.ID || work.Passed(h.Now(), m.tried, m.rest())
}

// allLayouts is greater than every layout number.
const allLayouts = ^uint64(0)

// publishedOf returns the moves that are published and are waiting for their shards. It includes
// only moves published in layouts up to the given layout number.
func publishedOf(list []placement.PlannedMove, upto uint64) (out []placement.Move) {
	for _, x := range list {
		if x.State == placement.MovePublished && x.At <= upto {
			out = append(out, x.Move)
		}
	}
	return out
}

// roundOf returns a hash of a list of moves, or 0 if it is empty.
func roundOf(list []placement.Move) uint64 {
	if len(list) == 0 {
		return 0
	}
	var b []byte
	for _, x := range list {
		b = binary.BigEndian.AppendUint32(b, x.Partition)
		b = binary.BigEndian.AppendUint32(b, uint32(x.Position))
		b = binary.BigEndian.AppendUint16(b, x.From)
		b = binary.BigEndian.AppendUint16(b, x.To)
	}
	return max(xxh3.Hash(b), 1)
}

// beginRound starts a walk, unless one for the same moves is in progress.
func (h *Moves) beginRound(ctx context.Context, m *mover) error {
	plan, ok := h.Plans.Plan()
	if !ok || plan.ID != m.Plan.ID {
		return errs.E("rebalance.moveShards", errs.Stale, "the plan has finished")
	}
	m.Plan = plan
	s := &m.State
	if s.Moves = publishedOf(plan.Moves, s.Upto); s.Round != 0 && roundOf(s.Moves) == s.Round {
		return nil
	}
	s.Moves = publishedOf(plan.Moves, allLayouts)
	var upto uint64
	for _, x := range plan.Moves {
		if x.State == placement.MovePublished {
			upto = max(upto, x.At)
		}
	}
	s.Round, s.Upto = roundOf(s.Moves), upto
	s.After, s.Walked, s.Behind, s.Done, s.Total, s.TotalBytes = nil, onlyJoined(s.Moves), nil, 0, 0, 0
	here, _ := h.Members(h.Layout())
	for _, d := range here {
		if shards, _, err := d.ShardUsage(ctx); err == nil {
			s.Total = max(s.Total, shards) // the best estimate of the number of registers
		}
	}
	return h.saveMover(ctx, m)
}

// Running returns the status of the move job, if there is one.
func (h *Moves) Running() (j health.Job, ok bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mover == nil {
		return j, false
	}
	return h.mover.job, true
}
