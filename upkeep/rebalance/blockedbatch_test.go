package rebalance_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// startedMoves returns the moves of the plan that have started, published or not.
func (control *fakeMoveControl) startedMoves() []placement.PlannedMove {
	plan, _ := control.Plan()
	return slices.DeleteFunc(plan.Moves, func(move placement.PlannedMove) bool { return move.State == placement.MovePlanned })
}

func TestOnlyRebuildsStartWhileABatchIsBlocked(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	control := w.installFakeMoveControl()
	moves := w.drainMoves(1)
	control.startPlan(moves)
	w.Rewire(func(config *upkeep.Config) {
		config.Mover = &wedgingMover{Mover: config.Mover, leavesPartitionsWedged: true}
	})
	w.Healer.Parts.Moves.Batch = 1
	run := control.takeOver()
	attempt := func() {
		t.Helper()
		run.Plan, _ = control.Plan()
		if err := w.Healer.Parts.Moves.ChangeMembers(t.Context(), run, false); err == nil {
			t.Fatal("ChangeMembers succeeded although partitions are blocked")
		}
	}
	for range rebalance.MaxImmediateRetries + 3 { // The last attempts are in backoff.
		attempt()
	}
	if started := control.startedMoves(); len(started) != 1 {
		t.Fatalf("the moves %+v have started, want only the first", started)
	}

	w.Down[1].Store(true)
	w.forceRemove(control, 1)
	run.Term = control.term
	attempt()
	if started := control.startedMoves(); len(started) != len(moves) {
		t.Errorf("%d of %d rebuilds have started, want all", len(started), len(moves))
	}
}

// driveWithoutTransfers takes part in membership changes, but cannot store their records.
type driveWithoutTransfers struct{ node.Drive }

func (driveWithoutTransfers) Transfer(context.Context, *metadata.TransferRequest) (*metadata.TransferReply, error) {
	return nil, errs.E("test", errs.Drive, "simulated write failure")
}

type drivesWithoutTransfers struct{ *upkeeptest.World }

func (d drivesWithoutTransfers) Replica(num uint16) (metadata.Replica, bool) {
	drive, ok := d.Shards(num)
	return driveWithoutTransfers{drive}, ok
}

func TestCanceledWideningUnblocksItsPartitionsDuringTheBackoff(t *testing.T) {
	t.Parallel()
	w := newSingleDriveWorld(t, object.Unversioned, 4)
	want := w.Fill(24)
	w.Heal()
	control := w.installFakeMoveControl()
	client := metadata.NewClient(metadata.ClientConfig{Replicas: drivesWithoutTransfers{w.World}})
	defer func() { _ = client.Close(context.Background()) }()
	w.Rewire(func(config *upkeep.Config) { config.Mover = client })
	w.Healer.Parts.Moves.Batch = 2
	w.widen(control, 2, 1)
	for range rebalance.MaxImmediateRetries + 3 {
		if err := w.Healer.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	var cancellations []placement.PlannedMove
	for _, move := range control.startedMoves() {
		if move.State == placement.MoveBegun && move.Position == 1 {
			stay := placement.Move{Partition: move.Partition, From: 1, To: 1}
			cancellations = append(cancellations, placement.PlannedMove{Move: stay, State: placement.MoveBegun})
		}
	}
	if len(cancellations) == 0 || len(cancellations) > 2 {
		t.Fatalf("%d partitions are blocked, want one batch of at most 2", len(cancellations))
	}
	control.plan.Moves = cancellations
	if !w.Healer.Parts.Moves.PartitionsBlocked() {
		t.Error("other jobs do not yield to the canceled moves")
	}
	if err := w.Healer.Work(t.Context()); err != nil {
		t.Fatal(err)
	}
	if plan, open := control.Plan(); open {
		t.Fatalf("the moves %+v remain", plan.Moves)
	}
	w.Same(want)

	// The drives that were to join can still do so.
	w.Rewire(func(config *upkeep.Config) { config.Mover = config.Meta })
	control.startPlan(w.wideningMoves())
	w.runPlanToCompletion(control)
	w.EqualDigests()
	w.Same(want)
}
