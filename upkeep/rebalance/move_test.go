package rebalance_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// fakeMoveControl is a fake MoveControl.
type fakeMoveControl struct {
	w               *world
	mu              sync.Mutex // guards the fields below
	plan            *rebalance.MovePlan
	term            uint64
	lastID          uint64
	runsOnOtherNode bool
	// failHook, if set, can make the named call fail before it has any effect.
	failHook func(call string) error
}

func (control *fakeMoveControl) Plan() (rebalance.MovePlan, bool) {
	control.mu.Lock()
	defer control.mu.Unlock()
	if control.plan == nil {
		return rebalance.MovePlan{}, false
	}
	plan := *control.plan
	plan.Moves, plan.Leaving = slices.Clone(plan.Moves), slices.Clone(plan.Leaving)
	plan.Lost, plan.Elsewhere = control.w.Replaces.IsRetired, control.runsOnOtherNode
	return plan, true
}

// startPlan starts a plan with the given moves and the drives that are to leave the layout.
func (control *fakeMoveControl) startPlan(moves []placement.Move, leaving ...uint16) {
	control.mu.Lock()
	defer control.mu.Unlock()
	control.lastID += 1000 // Keep plan IDs distinct from replacement IDs.
	control.plan = &rebalance.MovePlan{MovePlan: cluster.MovePlan{ID: control.lastID,
		Begun: control.w.Clock.Now().UnixNano(), Total: len(moves), Leaving: leaving}}
	for _, move := range moves {
		control.plan.Moves = append(control.plan.Moves, placement.PlannedMove{Move: move})
	}
}

// handleCall implements the control plane call with the given name. It runs apply if id and term
// match the open plan.
func (control *fakeMoveControl) handleCall(call string, id, term uint64, apply func() error) error {
	control.mu.Lock()
	defer control.mu.Unlock()
	if control.failHook != nil {
		if err := control.failHook(call); err != nil {
			return err
		}
	}
	switch {
	case control.plan == nil || control.plan.ID != id:
		return errs.E("test", errs.NotFound, "no such plan")
	case term != control.term:
		return errs.E("test", errs.Stale, "another process has taken over the plan")
	}
	err := apply()
	if len(control.plan.Moves) == 0 && len(control.plan.Leaving) == 0 {
		control.plan = nil
	}
	return err
}

func (control *fakeMoveControl) TakeOverPlan(_ context.Context, id uint64) (uint64, error) {
	control.mu.Lock()
	defer control.mu.Unlock()
	control.term++
	return control.term, nil
}

// RedirectRebuilds finds no other destinations.
func (control *fakeMoveControl) RedirectRebuilds(
	_ context.Context, _ uint64, stuck []placement.Move, _ cluster.SpaceBudget,
) ([]placement.Move, error) {
	return stuck, nil
}

func (control *fakeMoveControl) findMove(move placement.Move) *placement.PlannedMove {
	i := slices.IndexFunc(control.plan.Moves, func(planned placement.PlannedMove) bool { return planned.Move == move })
	if i < 0 {
		return nil
	}
	return &control.plan.Moves[i]
}

func (control *fakeMoveControl) BeginMoves(_ context.Context, id, term uint64, moves []placement.Move) error {
	return control.handleCall("begin", id, term, func() error {
		for _, move := range moves {
			if planned := control.findMove(move); planned.State == placement.MovePlanned {
				planned.State = placement.MoveBegun
			}
		}
		return nil
	})
}

func (control *fakeMoveControl) PublishMoves(
	_ context.Context, id, term uint64, moves []placement.Move, spreads []int, _ []metadata.Fence,
) error {
	return control.handleCall("publish", id, term, func() error {
		var toPublish []placement.Move
		var moveSpreads []int
		for i, move := range moves {
			switch planned := control.findMove(move); {
			case planned.State == placement.MovePlanned:
				return errs.E("test", errs.Invalid, "PublishMoves was called for a move that BeginMoves had not started")
			case planned.State == placement.MoveBegun && !control.w.Control.Layout().TakesBack(move) &&
				control.replacesRemovedDestination(move):
				if err := control.redirectPendingMove(move); err != nil {
					return err
				}
			case planned.State == placement.MoveBegun:
				toPublish, moveSpreads = append(toPublish, move), append(moveSpreads, spreads[i])
			}
		}
		if len(toPublish) == 0 {
			return nil
		}
		return control.w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) {
			next, err := layout.MoveOrTakeBack(toPublish, moveSpreads)
			for _, move := range toPublish {
				if err == nil {
					planned := control.findMove(move)
					planned.State, planned.At = placement.MovePublished, next.Number()
				}
				if err == nil && layout.TakesBack(move) {
					control.plan.Moves = slices.DeleteFunc(control.plan.Moves,
						func(planned placement.PlannedMove) bool { return planned.Move == reverse(move) })
				}
			}
			return next, err
		})
	})
}

func (control *fakeMoveControl) MovesDone(_ context.Context, id, term uint64, moves []placement.Move) error {
	return control.handleCall("done", id, term, func() error {
		control.plan.Moves = slices.DeleteFunc(control.plan.Moves,
			func(move placement.PlannedMove) bool { return slices.Contains(moves, move.Move) })
		control.plan.Done += len(moves)
		return control.w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) { return layout.Moved(moves), nil })
	})
}

func (control *fakeMoveControl) ReleaseDrive(_ context.Context, id, term uint64, driveNum uint16) error {
	return control.handleCall("release", id, term, func() error {
		control.plan.Leaving = slices.DeleteFunc(control.plan.Leaving, func(leaving uint16) bool { return leaving == driveNum })
		return control.w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) { return layout.Without(driveNum) })
	})
}

// installFakeMoveControl installs a fake MoveControl in the world and returns it. Runners that are
// created later use it too.
func (w *world) installFakeMoveControl() *fakeMoveControl {
	control := &fakeMoveControl{w: w}
	w.Rewire(func(config *upkeep.Config) { config.Moves = control })
	return control
}

// drainMoves returns moves that distribute all positions of a drive over the others.
func (w *world) drainMoves(driveNum uint16) (moves []placement.Move) {
	layout := w.Control.Layout()
	for i, partition := range layout.PartitionsOf(driveNum) {
		group := layout.Group(partition)
		var nonMembers []uint16
		for _, member := range layout.Drives() {
			if group.Position(member.Num) < 0 {
				nonMembers = append(nonMembers, member.Num)
			}
		}
		moves = append(moves, placement.Move{Partition: partition, Position: group.Position(driveNum), From: driveNum,
			To: nonMembers[i%len(nonMembers)]})
	}
	return moves
}

// runPlanToCompletion runs the jobs until the plan has finished and no displaced shard remains.
func (w *world) runPlanToCompletion(control *fakeMoveControl) {
	w.T.Helper()
	for range 30 {
		if _, ok := control.Plan(); !ok {
			for range 3 {
				w.Clock.Pass(2 * time.Minute)
				w.Upkeep()
			}
			return
		}
		w.Clock.Pass(time.Minute)
		w.Upkeep()
		if err := w.Healer.Work(context.Background()); err != nil {
			w.T.Fatal(err)
		}
	}
	plan, _ := control.Plan()
	w.T.Fatalf("the plan did not finish; remaining moves: %+v\nstatus: %+v", plan.Moves, w.Healer.Status())
}

// displacedShards runs orphan collection and returns the shards that are on the wrong drive. It
// excludes shards on a drive's garbage list, which the drive deletes itself.
func (w *world) displacedShards() (displaced []string) {
	w.T.Helper()
	for range 3 {
		w.Clock.Pass(25 * time.Hour)
		w.Upkeep()
	}
	layout := w.Control.Layout()
	for driveNum := range w.Down {
		drive, ok := w.Set.Shards(uint16(driveNum))
		if _, inLayout := layout.Drive(uint16(driveNum)); !ok || !inLayout {
			continue
		}
		rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 10000)
		if err != nil {
			w.T.Fatal(err)
		}
		garbage, err := drive.Garbage(context.Background(), w.Clock.Now().Add(time.Hour), 10000)
		if err != nil {
			w.T.Fatal(err)
		}
		onGarbageList := make(map[erasure.DataID]bool)
		for _, garbageRow := range garbage {
			onGarbageList[garbageRow.Dead.Data.ID] = true
		}
		for i := range rows {
			if !onGarbageList[rows[i].ID.Data] && rebalance.IsDisplaced(layout, uint16(driveNum), &rows[i]) {
				displaced = append(displaced, fmt.Sprintf("drive %d: %v", driveNum, rows[i].ID))
			}
		}
	}
	return displaced
}

// assertReadableWithAnyDriveOffline fails the test unless every object is readable whichever single
// drive is offline.
func (w *world) assertReadableWithAnyDriveOffline(want map[string][]byte) {
	w.T.Helper()
	for driveNum := range w.Down {
		if _, ok := w.Set.Shards(uint16(driveNum)); !ok {
			continue
		}
		w.Down[driveNum].Store(true)
		for key, content := range want {
			w.Reads(key, content)
		}
		w.Down[driveNum].Store(false)
	}
}

func TestDrainedDriveIsEmptiedAndRemoved(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 6)
	want := w.Fill(24)
	w.Delete("key-007")
	delete(want, "key-007")
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(2), 2)
	w.runPlanToCompletion(control)
	layout := w.Control.Layout()
	if _, ok := layout.Drive(2); ok || len(layout.Moving()) > 0 {
		t.Fatalf("after the plan, drive 2 in the layout = %v and the unfinished moves are %v, want false and none",
			ok, layout.Moving())
	}
	jobs := w.Healer.Status().Jobs
	i := slices.IndexFunc(jobs, func(job health.Job) bool { return job.Kind == health.KindMove })
	if i < 0 || jobs[i].State != health.JobDone || jobs[i].Shards == 0 || jobs[i].Swaps == 0 || jobs[i].Bad != 0 {
		t.Errorf("after the drain, the jobs are %+v, want a finished move job with copied shards and no failures", jobs)
	} else {
		t.Logf("%d membership changes", jobs[i].Swaps)
	}
	w.Heal()
	w.EqualDigests()
	w.Same(want)
	w.assertReadableWithAnyDriveOffline(want)
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("these shards remain on drives that no longer own them: %v", displaced)
	}
	if count := w.Repairs(); count != 0 {
		t.Errorf("%d repairs are still queued after the drain, want 0", count)
	}
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after the moves, the status is %+v, want healthy", status)
	}
}

// One plan moves positions off a drive, and a second plan moves them back. Between the plans,
// objects are overwritten and deleted, and their tombstones are dropped. No old data may reappear.
func TestMovingPartitionsBackResurrectsNoData(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(24)
	w.Heal()
	control := w.installFakeMoveControl()
	movesOffDrive := w.drainMoves(1)
	control.startPlan(movesOffDrive)
	w.runPlanToCompletion(control)
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("drained drive 1 did not delete these shards: %v", displaced)
	}
	for i := range 24 {
		key := fmt.Sprintf("key-%03d", i)
		if _, ok := want[key]; !ok {
			continue
		}
		switch i % 3 {
		case 0:
			w.Delete(key)
			delete(want, key)
		case 1:
			want[key] = w.Put(key, []int{60, 75 << 10, 6000}[i%3])
		}
	}
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	var movesBack []placement.Move
	for _, move := range movesOffDrive {
		movesBack = append(movesBack, placement.Move{Partition: move.Partition, Position: move.Position, From: move.To,
			To: move.From})
	}
	control.startPlan(movesBack)
	w.runPlanToCompletion(control)
	for range 3 {
		w.Heal()
		w.Upkeep()
	}
	w.EqualDigests()
	w.Same(want)
	w.assertReadableWithAnyDriveOffline(want)
	for i := range 24 {
		key := fmt.Sprintf("key-%03d", i)
		if _, ok := want[key]; ok {
			continue
		}
		if _, err := w.Store.Get(context.Background(), "bkt", key, object.GetOptions{}); !errs.Is(err, errs.NotFound) {
			t.Errorf("reading the deleted object %s returned %v, want NotFound", key, err)
		}
	}
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("these shards remain on drives that no longer own them: %v", displaced)
	}
}

// Until a shard has been moved, readers must find it on the source drive, even if other drives are
// offline.
func TestReadersFallBackToSourceDrive(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(20)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1))
	run := control.takeOver()
	if err := w.Healer.Parts.Moves.ChangeMembers(context.Background(), run, false); err != nil {
		t.Fatal(err)
	}
	if len(w.Control.Layout().Moving()) == 0 {
		t.Fatal("test setup: no shards are moving")
	}
	w.assertReadableWithAnyDriveOffline(want)
	if count := w.Repairs(); count != 0 {
		t.Errorf("reads queued %d repairs for shards that are being moved, want 0", count)
	}
	// Overwrite every object. The old shards on the source drive must be deleted too.
	for key := range want {
		want[key] = w.Put(key, len(want[key])+1)
	}
	w.runPlanToCompletion(control)
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	w.EqualDigests()
	w.Same(want)
	if displaced := w.displacedShards(); len(displaced) > 0 {
		t.Errorf("these shards remain on drives that no longer own them: %v", displaced)
	}
}

// If the source drive is lost before its shards have been moved, the shards must be rebuilt from
// the other drives.
func TestLostSourceDriveIsRebuiltFromOthers(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	want := w.Fill(20)
	w.Heal()
	control := w.installFakeMoveControl()
	moves := w.drainMoves(1)
	control.startPlan(moves[:len(moves)/2+1])
	run := control.takeOver()
	if err := w.Healer.Parts.Moves.ChangeMembers(context.Background(), run, false); err != nil {
		t.Fatal(err)
	}
	w.Replace(1, 9)
	w.Rebuilt()
	w.runPlanToCompletion(control)
	w.Heal()
	w.Heal()
	w.EqualDigests()
	w.Same(want)
	w.assertReadableWithAnyDriveOffline(want)
}

// A control plane call fails in each phase of a move in turn, and a new mover must resume the plan.
// The new mover uses a higher term, so requests from the earlier mover are rejected.
func TestMoverResumesAfterFailureInAnyPhase(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"begin", "publish", "done", "release"} {
		t.Run(call, func(t *testing.T) {
			w := newWorldOf(t, object.Unversioned, 5)
			want := w.Fill(10)
			w.Heal()
			control := w.installFakeMoveControl()
			w.Healer.Parts.Moves.Batch = 2
			calls := 0
			control.failHook = func(name string) error {
				if name != call {
					return nil
				}
				if calls++; calls%2 == 1 && calls < 6 {
					return errs.E("test", errs.Unavailable, "simulated failure: the control plane has no leader")
				}
				return nil
			}
			control.startPlan(w.drainMoves(1), 1)
			for range 6 {
				_ = w.Healer.Work(context.Background())
				if call != "publish" {
					// After a failed publish, the partitions are blocked and cannot be read.
					w.assertReadable(want)
				}
				w.Reborn()
				w.Rewire(func(config *upkeep.Config) { config.Moves = control })
				w.Healer.Parts.Moves.Batch = 2
			}
			w.runPlanToCompletion(control)
			w.Heal()
			w.EqualDigests()
			w.Same(want)
		})
	}
}

// assertReadable fails the test unless all objects are readable with all drives online.
func (w *world) assertReadable(want map[string][]byte) {
	w.T.Helper()
	for key, content := range want {
		w.Reads(key, content)
	}
}

// timingMover is a Mover that measures the duration of membership changes. It uses the wall clock,
// because the world's clock does not advance during a call.
type timingMover struct {
	rebalance.Mover
	swaps          int
	total, longest time.Duration
}

func (m *timingMover) Swap(ctx context.Context, swap metadata.Swap) (metadata.SwapReport, error) {
	started := time.Now()
	report, err := m.Mover.Swap(ctx, swap)
	elapsed := time.Since(started)
	m.swaps++
	m.total += elapsed
	m.longest = max(m.longest, elapsed)
	return report, err
}

// writerCount returns the number of concurrent writers that load tests use. With -short there is
// only one, which leaves a CPU for the background work.
func writerCount() int {
	if testing.Short() {
		return 1
	}
	return 2
}

// runUnderLoad runs backgroundJob while other goroutines write objects of the given sizes, read
// them and list them. It records the final contents in want, runs healing, and returns the number
// of client operations.
func (w *world) runUnderLoad(sizes []int, want map[string][]byte, backgroundJob func()) (ops int) {
	w.T.Helper()
	ctx := context.Background()
	stop := make(chan struct{})
	var wg sync.WaitGroup
	var mu sync.Mutex // guards want and ops
	for writer := range writerCount() {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				key := fmt.Sprintf("g%d-%03d", writer, 7*i%20)
				content := w.runClientOperation(ctx, key, i, sizes)
				mu.Lock()
				if want[key] = content; content == nil {
					delete(want, key)
				}
				ops++
				mu.Unlock()
			}
		})
	}
	backgroundJob()
	close(stop)
	wg.Wait()
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	return ops
}

// runClientOperation performs the i-th operation on a key: either a delete, or a write, read and
// listing. It returns the key's new content.
func (w *world) runClientOperation(ctx context.Context, key string, i int, sizes []int) []byte {
	if i%5 == 4 {
		if _, err := w.Store.Delete(ctx, "bkt", key, object.DeleteOptions{}); err != nil {
			w.T.Errorf("deleting %s concurrently with the background job failed: %v", key, err)
		}
		return nil
	}
	content := bytes.Repeat([]byte{byte(i)}, sizes[i%len(sizes)])
	if _, err := w.Store.Put(ctx, "bkt", key, bytes.NewReader(content),
		object.PutOptions{Size: int64(len(content))}); err != nil {
		w.T.Errorf("writing %s concurrently with the background job failed: %v", key, err)
	}
	obj, err := w.Store.Get(ctx, "bkt", key, object.GetOptions{})
	if err != nil {
		w.T.Errorf("reading %s concurrently with the background job failed: %v", key, err)
		return content
	}
	var got bytes.Buffer
	if _, err := obj.WriteTo(&got); err != nil || !bytes.Equal(got.Bytes(), content) {
		w.T.Errorf("object %s has the wrong content: %d bytes, want %d (error: %v)", key, got.Len(), len(content), err)
	}
	obj.Close()
	page, err := w.Store.List(ctx, "bkt", object.ListOptions{Prefix: key, Limit: 2})
	if err != nil || len(page.Objects) != 1 {
		w.T.Errorf("listing the prefix %s returned %d objects, want 1 (error: %v)", key, len(page.Objects), err)
	}
	return content
}

// Writes, reads and listings continue while a drive is drained.
func TestMovesUnderLoad(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(20)
	w.Heal()
	control := w.installFakeMoveControl()
	w.Healer.Parts.Moves.Batch = 2
	control.startPlan(w.drainMoves(3), 3)
	timedMover := &timingMover{Mover: w.Healer.Config.Mover}
	w.Rewire(func(config *upkeep.Config) { config.Mover = timedMover })
	ops := w.runUnderLoad([]int{10, 3000, 75 << 10}, want, func() { w.runPlanToCompletion(control) })
	t.Logf("%d concurrent operations; %d membership changes, taking %v on average and %v at most", ops, timedMover.swaps,
		timedMover.total/time.Duration(max(timedMover.swaps, 1)), timedMover.longest)
	w.EqualDigests()
	w.Same(want)
	if _, ok := w.Control.Layout().Drive(3); ok {
		t.Error("the drained drive is still in the layout")
	}
}

// The power fails at a random file operation during the moves. A new process must resume and finish
// them.
func TestMovesSurviveACrashAtAnyOperation(t *testing.T) {
	t.Parallel()
	seed := upkeeptest.SeedOf(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 7))
	rounds := 3
	if testing.Short() {
		rounds = 2
	}
	maxOpsUntilCrash := int64(400)
	for round := range rounds {
		crashed := false
		t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
			w := &world{upkeeptest.NewCrashable(t, object.Unversioned, 5)}
			want := w.Fill(12)
			w.Heal()
			control := w.installFakeMoveControl()
			control.startPlan(w.drainMoves(1), 1)
			w.Vanish(2, "key-006") // Also give healing some work to do.
			w.Ask(3, "key-006")
			w.Stop()
			var mu sync.Mutex // guards opsUntilCrash and crashEnabled
			opsUntilCrash, crashEnabled := rng.Int64N(maxOpsUntilCrash), false
			faultyFS := errorfs.Wrap(w.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsRead {
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				if !crashEnabled {
					return nil
				}
				if opsUntilCrash--; opsUntilCrash < 0 {
					crashed = true
					return errorfs.ErrInjected
				}
				return nil
			}))
			w.Crashed = true
			w.Start(faultyFS)
			w.Rewire(func(config *upkeep.Config) { config.Moves = control })
			w.Healer.Parts.Moves.Batch = 3
			mu.Lock()
			crashEnabled = true
			mu.Unlock()
			_ = w.Healer.Pass(context.Background())
			for range 4 {
				_ = w.Healer.Work(context.Background())
				w.Clock.Pass(time.Minute)
				_ = w.Healer.Upkeep(context.Background())
			}
			mu.Lock()
			crashedFS := w.FS.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
			mu.Unlock()
			w.Stop()
			w.FS, w.Crashed = crashedFS, false
			w.Start(w.FS)
			w.Rewire(func(config *upkeep.Config) { config.Moves = control })
			w.runPlanToCompletion(control)
			for range 3 {
				w.Heal()
			}
			w.EqualDigests()
			w.Same(want)
			if count := w.Repairs(); count != 0 {
				t.Errorf("%d repairs are still queued after the crash recovery, want 0", count)
			}
		})
		if t.Failed() {
			t.Fatalf("crash recovery failed with seed %d in round %d", seed, round)
		}
		if !crashed {
			maxOpsUntilCrash = max(maxOpsUntilCrash/2, 50)
		} else {
			maxOpsUntilCrash += maxOpsUntilCrash / 8
		}
	}
}

// acceptDelayingDrives wraps the world's drives and delays the Accepts that reference the data of
// the object "big" until release is closed.
type acceptDelayingDrives struct {
	*world
	firstRequest chan *metadata.AcceptRequest
	release      chan struct{}
	once         sync.Once
}

type acceptDelayingDrive struct {
	metadata.Replica
	acceptDelayer *acceptDelayingDrives
}

func (o *acceptDelayingDrives) Replica(driveNum uint16) (metadata.Replica, bool) {
	replica, ok := o.World.Replica(driveNum)
	return acceptDelayingDrive{replica, o}, ok
}

func (d acceptDelayingDrive) Accept(ctx context.Context, request *metadata.AcceptRequest) (*metadata.AcceptReply, error) {
	if request.State.Current != nil && string(request.Address.Key) == "big" {
		d.acceptDelayer.once.Do(func() { d.acceptDelayer.firstRequest <- request })
		<-d.acceptDelayer.release
	}
	return d.Replica.Accept(ctx, request)
}

// A write pins a shard of a chunk after chunk 0 on a drive. Before the write's Accept arrives, that
// drive's position is moved, and the mover's walk passes the register while it does not yet
// reference the data. The delayed write must not count the shard left on the source drive.
func TestPinnedShardOfInFlightWriteIsNotLeftBehind(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 5)
	w.Fill(6)
	w.Heal()
	ctx := context.Background()
	w.Settle() // No request may be in flight while the replicas are replaced below.
	acceptDelayer := &acceptDelayingDrives{world: w, firstRequest: make(chan *metadata.AcceptRequest, 1), release: make(chan struct{})}
	release := sync.OnceFunc(func() { close(acceptDelayer.release) })
	// Release the write even if the test fails, because stopping the world waits for all writes.
	defer release()
	w.Meta.Replicas = acceptDelayer
	// Give the Runner its own client, like a separate process.
	runnerClient := metadata.NewClient(metadata.ClientConfig{Replicas: w, Now: w.Clock.Now, SettleAfter: 50 * time.Millisecond})
	w.Rewire(func(config *upkeep.Config) { config.Meta, config.Mover = runnerClient, runnerClient })
	// The object has eleven chunks, so some of them are placed in other partitions.
	content := bytes.Repeat([]byte("pinned "), 100<<10)
	done := make(chan error, 1)
	go func() { // The goroutine exits once the write is released.
		_, err := w.Store.Put(ctx, "bkt", "big", bytes.NewReader(content), object.PutOptions{Size: int64(len(content))})
		done <- err
	}()
	request := <-acceptDelayer.firstRequest
	layout := w.Control.Layout()
	keyPartition := layout.PartitionOf(1, []byte("big"))
	var moves []placement.Move
	for chunkIndex := uint32(1); chunkIndex < request.State.Current.Data.Chunks(); chunkIndex++ {
		group := layout.Group(layout.ChunkPartition(request.State.Current.Data.ID, chunkIndex, keyPartition))
		if group.Partition == keyPartition ||
			slices.ContainsFunc(moves, func(move placement.Move) bool { return move.Partition == group.Partition }) {
			continue
		}
		for _, member := range layout.Drives() {
			if group.Position(member.Num) < 0 {
				moves = append(moves, placement.Move{Partition: group.Partition, Position: 1, From: group.Drives[1],
					To: member.Num})
			}
		}
	}
	if len(moves) == 0 {
		t.Fatal("test setup: no chunk is stored outside the key's partition")
	}
	control := w.installFakeMoveControl()
	control.startPlan(moves)
	for range 10 {
		if _, ok := control.Plan(); !ok {
			break
		}
		if err := w.Healer.Work(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if plan, ok := control.Plan(); ok {
		t.Fatalf("the plan did not finish: %+v\nstatus: %+v", plan, w.Healer.Status())
	}
	release()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Meta.Replicas = w
	inspection, err := w.Store.Inspect(ctx, "bkt", "big", false)
	if err != nil {
		t.Fatal(err)
	}
	for _, shard := range inspection.Shards {
		if shard.Status != object.ShardPresent && w.Repairs() == 0 {
			t.Errorf("shard %+v is missing, and no repair is queued", shard)
		}
	}
	for range 3 {
		w.Heal()
		w.Upkeep()
	}
	w.Reads("big", content)
	w.Whole("big")
	if err := runnerClient.Close(ctx); err != nil {
		t.Fatal(err)
	}
}
