package rebalance_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
)

// replacesRemovedDestination reports whether move assigns a successor to a force-removed drive that
// was still receiving shards for that position.
func (control *fakeMoveControl) replacesRemovedDestination(move placement.Move) bool {
	_, moving := control.w.Control.Layout().Group(move.Partition).SourceAt(move.Position)
	return moving && control.w.Replaces.IsRetired(move.From)
}

// redirectPendingMove applies a move for which replacesRemovedDestination is true. The shards that
// were moving to the force-removed drive now move to its successor.
func (control *fakeMoveControl) redirectPendingMove(move placement.Move) error {
	err := control.w.Relayout(func(layout *placement.Layout) (*placement.Layout, error) {
		return layout.Swap(move.From, move.To, []uint32{move.Partition})
	})
	control.plan.Moves = slices.DeleteFunc(control.plan.Moves,
		func(planned placement.PlannedMove) bool { return planned.Move == move })
	for i := range control.plan.Moves {
		if planned := &control.plan.Moves[i]; planned.Partition == move.Partition && planned.Position == move.Position {
			planned.To = move.To
		}
	}
	return err
}

// forceRemove force-removes a drive without a replacement. The pending moves to that drive are
// reassigned to other drives.
func (w *world) forceRemove(control *fakeMoveControl, driveNum uint16) {
	w.Replaces.Mu.Lock()
	w.Replaces.Retired = append(w.Replaces.Retired, driveNum)
	w.Replaces.Mu.Unlock()
	w.Rewire(func(config *upkeep.Config) { config.Retired = w.Replaces.IsRetired })
	control.mu.Lock()
	defer control.mu.Unlock()
	if control.plan == nil {
		return
	}
	control.term++
	layout := w.Control.Layout()
	var reassigned []placement.PlannedMove
	for _, move := range control.plan.Moves {
		if move.To != driveNum || move.State != placement.MovePublished {
			continue
		}
		group := layout.Group(move.Partition)
		for _, member := range layout.Drives() {
			if group.Position(member.Num) < 0 && !slices.Contains(group.Former, member.Num) {
				reassigned = append(reassigned,
					placement.PlannedMove{Move: placement.Move{Partition: move.Partition, Position: move.Position,
						From: driveNum, To: member.Num}})
				break
			}
		}
	}
	control.plan.Moves = slices.DeleteFunc(control.plan.Moves, func(move placement.PlannedMove) bool {
		return move.To == driveNum && move.State == placement.MovePlanned
	})
	control.plan.Moves = append(reassigned, control.plan.Moves...)
}

// Draining an offline drive cannot finish while the drive may still come back. After the drive is
// force-removed, its shards must be rebuilt from the other drives, those drives must be compared
// with each other, and the drive must leave the layout.
func TestDrainOfDeadDriveFinishesAfterForceRemoval(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 6)
	want := w.Fill(24)
	w.Heal()
	control := w.installFakeMoveControl()
	w.Down[2].Store(true)
	w.Put("while-away", 75<<10)
	w.Settle()
	control.startPlan(w.drainMoves(2), 2)
	for range 6 {
		w.Upkeep()
		if err := w.Healer.Work(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	if _, ok := control.Plan(); !ok {
		t.Fatal("the drain finished although the offline drive may still return")
	}
	w.forceRemove(control, 2)
	w.runPlanToCompletion(control)
	layout := w.Control.Layout()
	if _, ok := layout.Drive(2); ok || len(layout.Moving()) > 0 {
		t.Fatalf("after the plan, drive 2 in the layout = %v and the unfinished moves are %v, want false and none",
			ok, layout.Moving())
	}
	w.Heal()
	w.Heal()
	w.EqualDigests()
	w.Same(want)
	w.assertReadableWithAnyDriveOffline(want)
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after force-removing the dead drive, the status is %+v, want healthy", status)
	}
}

// Two drives that share partitions fail and are force-removed. The position of one drive must be
// rebuilt while the position of the other has no working drive yet.
func TestForceRemovingTwoDrivesOfAPartition(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 7)
	want := w.Fill(24)
	w.Heal()
	control := w.installFakeMoveControl()
	layout := w.Control.Layout()
	var moves []placement.Move
	for partition := range layout.Partitions() {
		members := slices.Clone(layout.Group(partition).Drives)
		for pos, driveNum := range layout.Group(partition).Drives {
			if driveNum > 2 {
				continue
			}
			for dest := uint16(3); ; dest++ {
				if !slices.Contains(members, dest) {
					members = append(members, dest)
					moves = append(moves, placement.Move{Partition: partition, Position: pos, From: driveNum, To: dest})
					break
				}
			}
		}
	}
	w.Down[1].Store(true)
	w.Down[2].Store(true)
	w.forceRemove(control, 1)
	w.forceRemove(control, 2)
	control.startPlan(moves, 1, 2)
	w.runPlanToCompletion(control)
	w.Heal()
	w.Heal()
	w.Same(want)
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy || len(w.Control.Layout().Drives()) != 5 {
		t.Errorf("after force-removing two drives, the status is %+v with %d drives in the layout, want healthy with 5",
			status, len(w.Control.Layout().Drives()))
	}
}

// A destination drive fails permanently during a move. The drive that takes its place must receive
// the shards from the original source drives.
func TestForceRemovedDestinationDriveGetsSuccessor(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Enabled, 6)
	want := w.Fill(24)
	w.Heal()
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1), 1)
	run := control.takeOver()
	if err := w.Healer.Parts.Moves.ChangeMembers(context.Background(), run, false); err != nil {
		t.Fatal(err)
	}
	moving := w.Control.Layout().Moving()
	if len(moving) == 0 {
		t.Fatal("test setup: no shards are moving")
	}
	deadDrive := moving[0].To
	w.Down[deadDrive].Store(true)
	w.forceRemove(control, deadDrive)
	// The second plan moves the positions that the failed drive had before this plan.
	var remainingMoves []placement.Move
	for range 30 {
		if _, open := control.Plan(); !open {
			break
		}
		w.Upkeep()
		if err := w.Healer.Work(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	if plan, open := control.Plan(); open {
		t.Fatalf("the plan did not finish; remaining moves: %+v\nstatus: %+v", plan.Moves, w.Healer.Status())
	}
	layout := w.Control.Layout()
	for _, partition := range layout.PartitionsOf(deadDrive) {
		group := layout.Group(partition)
		for _, member := range layout.Drives() {
			if group.Position(member.Num) < 0 {
				remainingMoves = append(remainingMoves,
					placement.Move{Partition: partition, Position: group.Position(deadDrive), From: deadDrive, To: member.Num})
				break
			}
		}
	}
	control.startPlan(remainingMoves, deadDrive)
	w.runPlanToCompletion(control)
	w.Heal()
	w.Heal()
	w.Same(want)
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy || len(w.Control.Layout().Drives()) != 4 {
		t.Errorf("after both plans, the status is %+v with %d drives in the layout, want healthy with 4",
			status, len(w.Control.Layout().Drives()))
	}
}
