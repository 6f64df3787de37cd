package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/work"
)

// soonTries is how many consecutive times a membership change is retried immediately, if a failed
// attempt may have left partitions blocked.
const soonTries = 60

// swapBatch is the number of partitions per membership change.
const swapBatch = 256

// rebuild is the job that fills a replacement drive. Only the jobs goroutine uses it, except for
// the fields guarded by Rebuilds.mu. It has three phases:
//
//   - Membership: the replacement drive takes the old drive's place in each partition, with
//     metadata.Client.Swap, and from then on receives new writes. Pausing healing does not stop
//     this phase, because a partition in the middle of a swap is unavailable.
//   - Shards: all registers are walked in address order. For each register that involves the drive,
//     the shards are written and verified before the row, so that a row never exists without its
//     shard.
//   - Verify: failed registers are retried, and the drive's rows are compared with those of the
//     other drives, one slice of the key hash space at a time. A register whose data is lost
//     although all drives are online does not block the rebuild. It is repaired as far as possible
//     and reported (heal/lost.go).
//
// Progress is stored on the replacement drive after each page. After a restart, the work since the
// last save is repeated, and finds that its results already exist. A concurrent overwrite or
// deletion leaves at most an unreferenced shard. Orphan collection treats that shard like one from
// a crashed writer.
type rebuild struct {
	Replacement
	Term uint64 // 0 until this process has taken over the replacement
	// time of the last attempt to make the new drive a member; guarded by Rebuilds.mu
	tried time.Time
	// The wedged field is true if an unfinished membership change has left partitions blocked. The
	// fails field counts the failed attempts since then. Both are guarded by Rebuilds.mu.
	wedged bool
	fails  int
	state  rebuildState
	known  bool // the state field has been loaded from the replacement drive
	meter  work.Meter
	job    health.Job // guarded by Rebuilds.mu
}

// Rebuilds runs the replacements whose new drive is local.
type Rebuilds struct {
	*work.Env
	filler    *Filler
	doubts    *heal.Doubts
	deletions *Deletions
	// Replacements returns the replacements in progress. Control is required if there can be any.
	Replacements func() []Replacement
	Control      Control
	Mover        Mover
	Fences       func() []metadata.Fence // optional
	Batch        int                     // partitions per membership change

	mu   sync.Mutex          // guards the map below, and the fields of each rebuild that say so
	jobs map[uint64]*rebuild // by replacement ID
}

// NewRebuilds returns a Rebuilds. The last argument is a function that returns the bucket epochs
// that a membership change must carry over. It may be nil.
func NewRebuilds(f *Filler, d *heal.Doubts, deletions *Deletions, list func() []Replacement, c Control, m Mover, fences func() []metadata.Fence) *Rebuilds {
	return &Rebuilds{Env: f.Env, filler: f, doubts: d, deletions: deletions, Replacements: list, Control: c, Mover: m, Fences: fences,
		Batch: swapBatch, jobs: make(map[uint64]*rebuild)}
}

// rebuildState is the progress that is stored on the replacement drive.
type rebuildState struct {
	Replacement uint64
	Begun       time.Time
	fillState
	Partial partialState `json:",omitzero"`
}

// Work advances the replacements whose new drive is local, one at a time. It stops early if the
// callback reports that other work has priority.
func (h *Rebuilds) Work(ctx context.Context, urgent func() bool) error {
	list := h.Replacements()
	h.mu.Lock()
	for id := range h.jobs {
		if !slices.ContainsFunc(list, func(r Replacement) bool { return r.ID == id }) {
			delete(h.jobs, id)
		}
	}
	var jobs []*rebuild
	for _, r := range list {
		b := h.jobs[r.ID]
		if b == nil || b.Replacement.New != r.New {
			b = &rebuild{job: health.Job{Kind: health.KindRebuild, Drive: r.New, State: health.JobRunning, Phase: health.PhaseMembership, Begun: r.Begun}}
			h.jobs[r.ID] = b
		}
		b.Replacement = r
		jobs = append(jobs, b)
	}
	h.mu.Unlock()
	// Make all replacement drives members before filling any of them. Until a replacement has
	// joined, every new write is stored on one drive fewer. A partition changes one member at a
	// time, so older replacements join first.
	var waiting []*rebuild // for partitions without a quorum
	step := func(b *rebuild, f func(context.Context, *rebuild) error) bool {
		err := f(ctx, b)
		if err != nil && ctx.Err() == nil {
			if errs.Is(err, errs.Stale) {
				b.Term = 0 // another process took over the replacement; check again
			}
			h.Logger.Info("a drive rebuild is blocked; will retry", "drive", b.Replacement.New, "err", err)
			h.show(b, func(j *health.Job) { j.State, j.LastErr = health.JobWaiting, err.Error() })
		}
		if errors.Is(err, errNotJoined) || errors.Is(err, errUnreadable) || b.wedged {
			waiting = append(waiting, b)
		}
		return err == nil
	}
	var in []*rebuild
	for _, b := range jobs {
		h.doubts.Taint("a drive was replaced")
		h.show(b, func(*health.Job) { b.tried = h.Now() })
		if b.Replacement.Joined && h.Paused() {
			h.show(b, func(j *health.Job) { j.State = health.JobPaused })
			continue
		}
		if step(b, h.beginRebuild) {
			in = append(in, b)
			continue
		}
		h.mu.Lock()
		if b.fails++; b.soon() {
			h.AskJobs.Kick()
		}
		h.mu.Unlock()
	}
	for _, b := range in {
		if ctx.Err() == nil {
			step(b, func(ctx context.Context, b *rebuild) error { return h.fillReplacement(ctx, b, urgent) })
		}
	}
	for _, b := range waiting {
		if err := h.fillPartially(ctx, b, urgent); err != nil && ctx.Err() == nil {
			h.Logger.Info("failed to rebuild the partitions that have a quorum; will retry", "drive", b.Replacement.New, "err", err)
		}
	}
	return ctx.Err()
}

// show updates the status of a rebuild.
func (h *Rebuilds) show(b *rebuild, f func(*health.Job)) {
	b.meter.Mark(h.Now(), b.state.Done, b.state.Bytes)
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &b.state
	b.job.Done, b.job.Total, b.job.Shards, b.job.Bytes, b.job.Bad, b.job.Repaired = s.Done, max(s.Total, s.Done), s.Shards, s.Bytes, s.Bad, s.Repaired
	f(&b.job)
	b.job.Remaining = 0
	if b.job.State == health.JobRunning {
		b.meter.Fill(&b.job, s.TotalBytes)
	} else {
		b.job.RegistersPerSecond, b.job.BytesPerSecond = 0, 0
		b.meter = work.Meter{}
	}
}

// beginRebuild makes the replacement drive a member of all of the old drive's partitions.
func (h *Rebuilds) beginRebuild(ctx context.Context, b *rebuild) error {
	const op = "rebalance.rebuild"
	if h.InService(b.Replacement.Old) {
		return errs.E(op, errs.Busy, "the drive being replaced is still in service")
	}
	h.NewPass()
	to, ok := h.Drive(b.Replacement.New)
	if !ok {
		return errs.E(op, errs.Unavailable, "the new drive is not in service")
	}
	if !b.known {
		if err := h.loadRebuild(ctx, b, to); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if b.Term == 0 {
		term, err := h.Control.TakeOver(ctx, b.Replacement.ID)
		if err != nil {
			return errs.Wrap(op, err)
		}
		b.Term = term
	}
	if b.Replacement.Joined {
		return nil
	}
	h.show(b, func(j *health.Job) { j.State, j.Phase = health.JobRunning, health.PhaseMembership })
	return errs.Wrap(op, h.joinPartitions(ctx, b))
}

// soon reports whether to retry the membership change immediately. The caller must hold
// Rebuilds.mu.
func (b *rebuild) soon() bool { return b.wedged && b.fails <= soonTries }

// moveAgain is the interval between attempts to make a replacement drive a member, while other
// replacement drives are being filled.
const moveAgain = time.Minute

// joinPending reports whether a replacement drive is due for an attempt to join.
func (h *Rebuilds) joinPending() bool {
	list, now := h.Replacements(), h.Now()
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(list, func(r Replacement) bool {
		b := h.jobs[r.ID]
		return !r.Joined && (b == nil || b.soon() || now.Sub(b.tried) >= moveAgain)
	})
}

// fillReplacement copies rows and shards to a replacement drive that has joined, and finishes the
// replacement.
func (h *Rebuilds) fillReplacement(ctx context.Context, b *rebuild, urgent func() bool) error {
	const op = "rebalance.rebuild"
	to, ok := h.Drive(b.Replacement.New)
	if !ok {
		return errs.E(op, errs.Unavailable, "the new drive is not in service")
	}
	f := &filling{state: &b.state.fillState, drives: map[uint16]node.Drive{b.Replacement.New: to}, show: func() { h.show(b, func(*health.Job) {}) },
		save: func(ctx context.Context) error { return work.Save(ctx, to, work.JobRebuild, &b.state) }}
	for !b.state.Walked {
		h.show(b, func(j *health.Job) { j.State, j.Phase, j.LastErr = health.JobRunning, health.PhaseShards, "" })
		if h.Paused() {
			h.show(b, func(j *health.Job) { j.State = health.JobPaused })
			return nil
		}
		if h.joinPending() {
			h.AskJobs.Kick() // another replacement must join first
			return nil
		}
		if err := h.filler.fillPage(ctx, f); err != nil {
			return errs.Wrap(op, err)
		}
		if urgent() {
			break
		}
	}
	if urgent() {
		h.AskJobs.Kick() // the blocked moves of a plan have priority
		return nil
	}
	h.show(b, func(j *health.Job) { j.State, j.Phase, j.LastErr = health.JobRunning, health.PhaseVerify, "" })
	if err := h.filler.reconcile(ctx, f, nil); err != nil {
		return errs.Wrap(op, err)
	}
	// Commit point: the replacement is finished. The rest is cleanup.
	if err := h.Control.FinishReplace(ctx, b.Replacement.ID, b.Term); err != nil {
		return errs.Wrap(op, err)
	}
	b.state.Total = b.state.Done
	h.show(b, func(j *health.Job) { j.State, j.Ended = health.JobDone, h.Now() })
	h.Logger.Info("finished rebuilding a drive", "drive", b.Replacement.New, "records", b.state.Done, "shards", b.state.Shards, "bytes", b.state.Bytes,
		"lost", max(b.state.Bad-b.state.Repaired, 0)) // a state saved by an earlier version may have Repaired > Bad
	h.mu.Lock()
	h.EndJob(b.job)
	delete(h.jobs, b.Replacement.ID)
	h.mu.Unlock()
	h.doubts.StartCheck()
	return errs.Wrap(op, to.SetJob(ctx, work.JobRebuild, nil))
}

func (h *Rebuilds) loadRebuild(ctx context.Context, b *rebuild, to node.Drive) error {
	var s rebuildState
	if err := h.Load(ctx, to, work.JobRebuild, &s); err != nil {
		return err
	}
	if s.Replacement != b.Replacement.ID {
		s = rebuildState{Replacement: b.Replacement.ID, Begun: b.Replacement.Begun}
		// Estimate the amount of work from the usage of the other drives.
		l := h.Layout()
		here, _ := h.Members(l)
		for _, d := range here {
			if d.Num() != b.Replacement.New {
				if shards, bytes, err := d.ShardUsage(ctx); err == nil {
					s.Total, s.TotalBytes = max(s.Total, shards), max(s.TotalBytes, bytes)
				}
			}
		}
	}
	// The saved state also tells other jobs that the drive is nearly empty; see
	// work.Env.Incomplete.
	if err := work.Save(ctx, to, work.JobRebuild, &s); err != nil {
		return err
	}
	b.state, b.known = s, true
	return nil
}

// joinPartitions replaces the old drive with the new one in all of its partitions. Partitions that
// cannot change now do not delay the others.
func (h *Rebuilds) joinPartitions(ctx context.Context, b *rebuild) error {
	const op = "rebalance.moveIn"
	stay := make(map[uint32]bool) // partitions that could not change
	stand := 0                    // how many of them are blocked
	for {
		l := h.Layout()
		todo := slices.DeleteFunc(l.PartitionsOf(b.Replacement.Old), func(p uint32) bool { return stay[p] })
		if len(todo) == 0 {
			break
		}
		done, err := h.swap(ctx, b, l, todo[:min(len(todo), h.Batch)])
		if err != nil {
			h.markBlocked(b)
			return err
		}
		for _, p := range done.Skipped {
			stay[p] = true
		}
		stand += len(done.Wedged)
	}
	if stand > 0 {
		h.markBlocked(b)
		return errs.E(op, errs.Unavailable, fmt.Sprintf("%d partitions are blocked: too few of their drives respond in time", stand)+noQuorumAdvice)
	}
	h.mu.Lock()
	b.wedged, b.fails = false, 0
	h.mu.Unlock()
	if len(stay) > 0 {
		b.Term = 0
		return errNotJoined
	}
	if err := h.Control.FinishMembership(ctx, b.Replacement.ID, b.Term); err != nil {
		return err
	}
	h.mu.Lock()
	b.Replacement.Joined = true
	h.mu.Unlock()
	return nil
}

// markBlocked records that partitions are blocked. The unfinished changes are resumed under a
// higher term.
func (h *Rebuilds) markBlocked(b *rebuild) {
	b.Term = 0
	h.mu.Lock()
	defer h.mu.Unlock()
	if !b.wedged {
		b.wedged, b.fails = true, 0
	}
}

// swap makes the replacement drive a member of the given partitions. Partitions that are skipped
// for lack of drives are not an error.
func (h *Rebuilds) swap(ctx context.Context, b *rebuild, l *placement.Layout, partitions []uint32) (done metadata.SwapReport, err error) {
	m := metadata.Swap{Transition: b.Replacement.ID, Term: b.Term, Old: b.Replacement.Old, New: b.Replacement.New, OldGone: true, Layout: l,
		Publish: func(ctx context.Context, partitions []uint32) error {
			return h.Control.PublishSwap(ctx, b.Replacement.ID, b.Term, partitions)
		}}
	losses, local := h.Losses(), h.Replacements()
	m.Lost, m.Superseded = losses.AcceptedAsLost, losses.SupersededAttempts(l)
	m.Yield = func(g placement.Group) bool {
		return losses.MustYield(b.ID, g) || slices.ContainsFunc(local, func(r Replacement) bool { return r.ID < b.ID && g.Position(r.Old) >= 0 })
	}
	for _, p := range partitions {
		m.Groups = append(m.Groups, l.Group(p))
	}
	h.mu.Lock()
	fails := 0
	if b.wedged {
		fails = b.fails
	}
	h.mu.Unlock()
	m.Patience = swapTimeout(fails, h.Timeout)
	h.deletions.waitForDeletions(ctx)
	if h.Fences != nil {
		m.Fences = h.Fences()
	}
	done, err = h.Mover.Swap(ctx, m)
	switch {
	case len(done.Skipped) == len(partitions) && ctx.Err() == nil:
		return done, nil
	case err == nil && h.Layout().Number() <= l.Number():
		err = errs.E("rebalance.swap", errs.Unavailable, "this node has not received the new layout yet")
	}
	return done, err
}

// Running returns the rebuilds in progress, ordered by start time.
func (h *Rebuilds) Running() (list []health.Job) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, b := range h.jobs {
		list = append(list, b.job)
	}
	slices.SortFunc(list, func(a, b health.Job) int { return a.Begun.Compare(b.Begun) })
	return list
}

// Replacement describes a new drive that replaces a permanently lost one.
type Replacement struct {
	ID       uint64
	Old, New uint16
	// Joined means that the new drive is a member of all of the old drive's partitions and is being
	// filled.
	Joined bool
	Begun  time.Time
}

// Control is the part of the control plane that replacements use, backed by cluster.Control. Every
// method except TakeOver returns errs.Stale if another process has taken over.
type Control interface {
	// TakeOver makes this process the one that executes a replacement, and returns its term.
	TakeOver(ctx context.Context, id uint64) (term uint64, err error)
	// PublishSwap replaces the old drive with the new one in the given partitions.
	PublishSwap(ctx context.Context, id, term uint64, partitions []uint32) error
	// FinishMembership removes the old drive from the layout.
	FinishMembership(ctx context.Context, id, term uint64) error
	// FinishReplace completes a verified replacement.
	FinishReplace(ctx context.Context, id, term uint64) error
}

// Mover changes the members of partitions. metadata.Client implements it.
type Mover interface {
	Swap(ctx context.Context, m metadata.Swap) (metadata.SwapReport, error)
	// Join installs the epochs that began while a member was offline.
	Join(ctx context.Context, drive uint16, groups []placement.Group) error
}
