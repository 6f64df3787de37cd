package rebalance_test

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/sweep"
)

// The mover's saved state must fit in disk.MaxJob bytes even with the maximum number of moves and
// of failed registers.
func TestMoverStateFitsSizeLimit(t *testing.T) {
	var state rebalance.MoveProgress
	for partition := range uint32(1 << 14) {
		state.Moves = append(state.Moves, placement.Move{Partition: partition, Position: 5, From: 1000, To: 1001})
	}
	for state.BytesOfBehind() < rebalance.MaxRetryListBytes {
		state.Behind = append(state.Behind, make(sweep.Cursor, 1024))
	}
	state.After = make(sweep.Cursor, 1100)
	encoded, err := json.Marshal(&state)
	if err != nil || len(encoded) > disk.MaxJob {
		t.Errorf("the saved state has %d bytes (error: %v), but a drive stores at most %d", len(encoded), err, disk.MaxJob)
	}
}

// runnerWithDrive returns a Runner that simulates a process whose only local drive is driveNum.
func (w *world) runnerWithDrive(driveNum uint16) *upkeep.Runner {
	config := w.Healer.Config
	config.Local = func() []node.Drive {
		drive, ok := w.Shards(driveNum)
		if !ok {
			return nil
		}
		return []node.Drive{drive}
	}
	return upkeep.New(config)
}

func noLeaderError() error {
	return errs.E("test", errs.Unavailable, "simulated failure: the control plane has no leader")
}

// failCallsNamed returns a hook for fakeMoveControl.failHook that fails every call with the given
// name.
func failCallsNamed(name string) func(string) error {
	return func(call string) error {
		if call == name {
			return noLeaderError()
		}
		return nil
	}
}

// takeOver takes over the open plan and returns a mover for it. The mover is marked as loaded, so
// it does not read saved state.
func (control *fakeMoveControl) takeOver() *rebalance.PlanRun {
	plan, _ := control.Plan()
	run := rebalance.NewPlanRun(plan)
	run.Loaded = true
	run.Term, _ = control.TakeOverPlan(context.Background(), plan.ID)
	return run
}

// publishedMoves returns the moves that have been published but whose shards have not been moved
// yet.
func (control *fakeMoveControl) publishedMoves() []placement.Move {
	plan, _ := control.Plan()
	return rebalance.PublishedMoves(plan.Moves, rebalance.AllLayouts)
}

// The process that owns all drives has walked all registers when one that owns only drive 6 takes
// over as the mover. The new mover must not repeat the walk.
func TestAnotherProcessResumesMoves(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(24)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1), 1)
	control.failHook = failCallsNamed("done")
	firstRunner := w.Healer
	secondRunner := w.runnerWithDrive(6)
	ctx := context.Background()
	if err := firstRunner.Work(ctx); err != nil {
		t.Fatal(err)
	}
	savedProgress := firstRunner.Parts.Moves.Current().State
	if !savedProgress.Walked || savedProgress.Round == 0 {
		t.Fatalf("test setup: the first process did not finish copying the moved shards: %+v", savedProgress)
	}
	plan, _ := control.Plan()
	run := rebalance.NewPlanRun(plan)
	if err := secondRunner.Parts.Moves.LoadProgress(ctx, run); err != nil {
		t.Fatal(err)
	}
	if err := secondRunner.Parts.Moves.StartCopyPhase(ctx, run); err != nil {
		t.Fatal(err)
	}
	if state := run.State; !state.Walked || state.Round != savedProgress.Round || state.Serial < savedProgress.Serial ||
		len(state.Moves) != len(savedProgress.Moves) {
		t.Errorf("the process that took over the plan starts with the progress %+v, want the first process's progress %+v", state, savedProgress)
	}
	control.failHook = nil
	w.Healer = secondRunner
	w.runPlanToCompletion(control)
	w.Healer = firstRunner
	w.Same(want)
}

// A process that stops being the mover must leave its saved progress on the drives and must not
// report the job as finished.
func TestSupersededMoverKeepsSavedProgress(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(12)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1), 1)
	control.failHook = failCallsNamed("done")
	ctx := context.Background()
	if err := w.Healer.Work(ctx); err != nil {
		t.Fatal(err)
	}
	savedProgress := w.Healer.Parts.Moves.Current().State
	control.runsOnOtherNode = true
	if err := w.Healer.Work(ctx); err != nil {
		t.Fatal(err)
	}
	if w.Healer.Parts.Moves.Current() != nil || len(w.Healer.Ended()) > 0 {
		t.Errorf("after another process took over, this process has the running job %+v and the finished jobs %+v, want none",
			w.Healer.Parts.Moves.Current(), w.Healer.Ended())
	}
	if !w.Healer.PlanOpen() {
		t.Error("PlanOpen() = false, want the layout plan reported as in progress while another process executes it")
	}
	control.runsOnOtherNode, control.failHook = false, nil
	plan, _ := control.Plan()
	run := rebalance.NewPlanRun(plan)
	if err := w.Healer.Parts.Moves.LoadProgress(ctx, run); err != nil || run.State.Round != savedProgress.Round ||
		!run.State.Walked {
		t.Errorf("the resumed move job starts with the progress %+v, want %+v (error: %v)", run.State, savedProgress, err)
	}
	w.runPlanToCompletion(control)
	w.Same(want)
}

// A walk covers only the moves that were published when it started. Moves that are published later
// must not restart the walk.
func TestWalkCoversMovesPublishedAtItsStart(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	w.Fill(12)
	w.Heal()
	control := w.installFakeMoveControl()
	moves := w.drainMoves(1)
	control.startPlan(moves)
	ctx := context.Background()
	run := control.takeOver()
	changeMembers := func() {
		run.Plan, _ = control.Plan()
		run.Term, _ = control.TakeOverPlan(ctx, run.Plan.ID)
		_ = w.Healer.Parts.Moves.ChangeMembers(ctx, run, false)
	}
	w.Healer.Parts.Moves.Batch = 1
	control.failHook = func(call string) error {
		if call == "publish" && 2*len(rebalance.PublishedMoves(control.plan.Moves, rebalance.AllLayouts)) >= len(moves) {
			return noLeaderError()
		}
		return nil
	}
	changeMembers()
	if err := w.Healer.Parts.Moves.StartCopyPhase(ctx, run); err != nil {
		t.Fatal(err)
	}
	movesHash, coveredMoves := run.State.Round, len(run.State.Moves)
	if coveredMoves == 0 || coveredMoves != len(control.publishedMoves()) {
		t.Fatalf("the shard copy phase includes %d moves, want all %d moves whose destination drive has joined its partition", coveredMoves, len(control.publishedMoves()))
	}
	run.State.Walked = true
	control.failHook = nil
	changeMembers()
	if count := len(control.publishedMoves()); count <= coveredMoves {
		t.Fatalf("test setup: %d moves have their new member in the layout after the second change, want more than %d", count, coveredMoves)
	}
	if err := w.Healer.Parts.Moves.StartCopyPhase(ctx, run); err != nil {
		t.Fatal(err)
	}
	if run.State.Round != movesHash || len(run.State.Moves) != coveredMoves || !run.State.Walked {
		t.Errorf("the shard copy phase for %d moves restarted with %d moves after more destination drives joined their partitions, want it to keep its progress", coveredMoves,
			len(run.State.Moves))
	}
}

// A walk may take hours, so the mover must interrupt it to finish a membership change that has left
// partitions blocked.
func TestBlockedPartitionsInterruptWalk(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(12)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1))
	ctx := context.Background()
	run := control.takeOver()
	w.Healer.Parts.Moves.Batch = 1
	publishCalls := 0
	control.failHook = func(call string) error {
		if call == "publish" {
			if publishCalls++; publishCalls == 3 {
				return noLeaderError()
			}
		}
		return nil
	}
	if err := w.Healer.Parts.Moves.ChangeMembers(ctx, run, false); err == nil {
		t.Fatal("test setup: ChangeMembers succeeded, want the injected control plane failure in the third batch of moves")
	}
	w.Clock.Pass(2 * rebalance.BlockedRetryInterval)
	if err := w.Healer.Parts.Moves.MoveShards(ctx, run); !errs.Is(err, errs.Busy) || run.State.Walked {
		t.Errorf("MoveShards returned %v while partitions were blocked, want it interrupted with Busy", err)
	}
	w.runPlanToCompletion(control)
	w.Same(want)
}

// Another process crashed during a membership change and left partitions blocked. This process
// becomes the mover while it is rebuilding a drive, and must interrupt the rebuild to unblock them.
func TestBlockedPartitionsInterruptRebuild(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(12)
	w.Heal()
	w.Replace(1, 7)
	control := w.installFakeMoveControl()
	control.plan = nil
	rebuild := w.takeOverReplacement()
	if err := w.Healer.Parts.Rebuilds.JoinPartitions(context.Background(), rebuild); err != nil {
		t.Fatal(err)
	}
	control.startPlan(w.drainMoves(2))
	control.plan.Moves[0].State = placement.MoveBegun
	control.runsOnOtherNode = true
	if w.Healer.Parts.Moves.PartitionsBlocked() {
		t.Error("PartitionsBlocked() = true, want false: only the process that executes the layout plan should interrupt its rebuild to unblock partitions")
	}
	control.runsOnOtherNode = false
	for range 3 {
		if err := w.Healer.Parts.Rebuilds.FillReplacement(context.Background(), rebuild,
			w.Healer.Parts.Moves.PartitionsBlocked); err != nil {
			t.Fatal(err)
		}
		if len(w.Replaces.List()) == 0 {
			t.Fatal("the rebuild ran to completion while partitions were blocked, want it to pause so that the move job can unblock them")
		}
	}
	w.runPlanToCompletion(control)
	w.Rebuilt()
	w.Heal()
	w.Same(want)
}

// An object is overwritten before its shards are moved. The old data stays on the source drive for
// its grace period, and a member that was offline still references it. The mover must neither copy
// that data nor wait for its deletion.
func TestMovesDoNotWaitForDeadData(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(12)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1))
	ctx := context.Background()
	run := control.takeOver()
	if err := w.Healer.Parts.Moves.ChangeMembers(ctx, run, false); err != nil {
		t.Fatal(err)
	}
	w.Down[3].Store(true)
	for key := range want {
		want[key] = w.Put(key, len(want[key])+1)
	}
	w.Settle()
	w.Down[3].Store(false)
	if err := w.Healer.Parts.Moves.MoveShards(ctx, run); err != nil {
		t.Errorf("moving shards failed after their objects were overwritten, want the old data to be skipped: %v", err)
	}
	if count := len(control.publishedMoves()); count > 0 {
		t.Errorf("%d moves are unfinished after their objects were overwritten, want 0", count)
	}
	w.runPlanToCompletion(control)
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	w.Same(want)
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("these shards remain on drives that no longer own them: %v", displaced)
	}
}

// blockTimeReportingMover is a fake Mover that changes nothing. It records the batch sizes and
// reports that each swap blocked its partitions for the duration blockTime.
type blockTimeReportingMover struct {
	rebalance.Mover
	blockTime  time.Duration
	rows       int
	batchSizes []int
}

func (m *blockTimeReportingMover) Swap(_ context.Context, swap metadata.Swap) (metadata.SwapReport, error) {
	m.batchSizes = append(m.batchSizes, len(swap.Groups))
	report := metadata.SwapReport{Pause: m.blockTime, Rows: m.rows}
	for _, group := range swap.Groups {
		report.Swapped = append(report.Swapped, group.Partition)
	}
	return report, noLeaderError()
}

// The batch size must shrink after a swap that blocked its partitions for a long time, and grow
// otherwise.
func TestBatchSizeAdaptsToPause(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1))
	plan, _ := control.Plan()
	run := rebalance.NewPlanRun(plan)
	mover := &blockTimeReportingMover{}
	w.Rewire(func(config *upkeep.Config) { config.Mover = mover })
	layout := w.Control.Layout()
	expectBatchSize := func(blockTime time.Duration, want int) {
		t.Helper()
		mover.blockTime = blockTime
		moves, _ := w.Healer.Parts.Moves.NextMoves(layout, run, map[placement.Move]bool{}, false)
		_, _ = w.Healer.Parts.Moves.SwapBatch(context.Background(), run, layout, moves)
		if run.Size != want {
			t.Errorf("after partitions were blocked for %v, the batch size is %d, want %d", blockTime, run.Size, want)
		}
	}
	run.Size = 1
	mover.rows = rebalance.SmallTransferRows + 1
	expectBatchSize(rebalance.ShortPause/2, 2)
	expectBatchSize(2*rebalance.ShortPause, 2)
	expectBatchSize(2*rebalance.LongPause, 1)
	expectBatchSize(2*rebalance.LongPause, 1)
	mover.rows = rebalance.SmallTransferRows
	expectBatchSize(2*rebalance.ShortPause, 2)
	expectBatchSize(2*rebalance.LongPause, 2)
	run.Size = 4 * rebalance.InitialBatchSize
	expectBatchSize(2*rebalance.LongPause, 2*rebalance.InitialBatchSize)
	expectBatchSize(2*rebalance.LongPause, rebalance.InitialBatchSize)
	expectBatchSize(2*rebalance.LongPause, rebalance.InitialBatchSize)
	mover.batchSizes = mover.batchSizes[:4] // Check only the first batches, because the plan has few moves.
	if !slices.Equal(mover.batchSizes, []int{1, 2, 2, 1}) {
		t.Errorf("the first four membership changes had the batch sizes %v, want [1 2 2 1]", mover.batchSizes)
	}
}

// wedgingMover is a Mover that, while leavesPartitionsWedged is set, reports all partitions as left
// wedged, as happens if too few drives respond.
type wedgingMover struct {
	rebalance.Mover
	leavesPartitionsWedged bool
	timeouts               []time.Duration // the timeout of each call
}

func (m *wedgingMover) Swap(ctx context.Context, swap metadata.Swap) (metadata.SwapReport, error) {
	if !m.leavesPartitionsWedged {
		return m.Mover.Swap(ctx, swap)
	}
	m.timeouts = append(m.timeouts, swap.Patience)
	var report metadata.SwapReport
	for _, group := range swap.Groups {
		report.Skipped, report.Wedged = append(report.Skipped, group.Partition), append(report.Wedged, group.Partition)
	}
	return report, errs.E("test", errs.Unavailable, "too few drives responded")
}

// jobsRequested reports whether a run of the jobs was requested since the last call.
func (w *world) jobsRequested() bool {
	select {
	case <-w.Healer.AskJobs:
		return true
	default:
		return false
	}
}

// assertTimeoutsDoubled fails the test unless the timeouts of successive attempts doubled up to
// CallTimeout.
func (m *wedgingMover) assertTimeoutsDoubled(t *testing.T, runner *upkeep.Runner) {
	t.Helper()
	want := []time.Duration{2 * time.Second, 4 * time.Second, 8 * time.Second, 16 * time.Second, runner.Config.CallTimeout}
	if got := slices.Compact(slices.Clone(m.timeouts)); !slices.Equal(got, want) {
		t.Errorf("the retries of the blocked membership change had the timeouts %v, want %v", got, want)
	}
}

// If a membership change leaves its partitions blocked, the mover first retries many times without
// delay, with growing timeouts. After that it backs off, unless a drive may have come back online.
func TestSkippedBlockedPartitionsAreRetried(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(12)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1))
	mover := &wedgingMover{Mover: w.Healer.Config.Mover, leavesPartitionsWedged: true}
	w.Rewire(func(config *upkeep.Config) { config.Mover = mover })
	runAndCountAttempts := func() int {
		t.Helper()
		attemptsBefore := len(mover.timeouts)
		if err := w.Healer.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		return len(mover.timeouts) - attemptsBefore
	}
	w.jobsRequested()
	for i := range rebalance.MaxImmediateRetries / 2 { // Each run of the jobs makes two attempts.
		if count := runAndCountAttempts(); count == 0 || !w.jobsRequested() {
			t.Fatalf("with partitions blocked, job run %d attempted %d membership changes, want at least 1 and a request for an immediate retry",
				i, count)
		}
	}
	runAndCountAttempts() // This run makes the last immediate retry and one further attempt.
	w.jobsRequested()
	mover.assertTimeoutsDoubled(t, w.Healer)
	if runAndCountAttempts() > 0 || w.jobsRequested() {
		t.Error("the move job still retries blocked partitions immediately after MaxImmediateRetries attempts, want it to back off")
	}
	for i := range 5 {
		backoff := rebalance.BlockedRetryInterval << min(i, rebalance.MaxBackoffDoublings)
		w.Clock.Pass(backoff - time.Second)
		if count := runAndCountAttempts(); count > 0 {
			t.Errorf("retry %d of the blocked partitions ran before its backoff of %v had passed", i, backoff)
		}
		w.Clock.Pass(time.Second)
		if count := runAndCountAttempts(); count == 0 {
			t.Errorf("retry %d of the blocked partitions did not run after its backoff of %v", i, backoff)
		}
	}
	w.Healer.Trigger()
	if count := runAndCountAttempts(); count == 0 {
		t.Error("the move job did not retry blocked partitions after Trigger requested an immediate run, want it to end its backoff")
	}
	mover.leavesPartitionsWedged = false
	w.runPlanToCompletion(control)
	w.Same(want)
}

// If a membership change leaves partitions blocked during a drive replacement, it is retried in the
// same way as during a move.
func TestReplacementRetriesBlockedPartitions(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(12)
	w.Heal()
	w.Replace(1, 7)
	mover := &wedgingMover{Mover: w.Healer.Config.Mover, leavesPartitionsWedged: true}
	w.Rewire(func(config *upkeep.Config) { config.Mover = mover })
	w.jobsRequested()
	for i := range 6 {
		if err := w.Healer.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		if !w.jobsRequested() {
			t.Errorf("attempt %d left partitions blocked, but no immediate retry was requested", i)
		}
	}
	mover.assertTimeoutsDoubled(t, w.Healer)
	mover.leavesPartitionsWedged = false
	w.Rebuilt()
	w.Heal()
	w.Same(want)
}
