package rebalance_test

import (
	"context"
	"slices"
	"testing"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// abandonedReplacementID is the ID of a replacement that a forced removal has canceled.
const abandonedReplacementID = 99

// wedgePartition starts a new term of a transition, which wedges a partition on some drives and
// then stops.
func (w *world) wedgePartition(id uint64, partition uint32, drives ...uint16) {
	w.T.Helper()
	term, _ := w.TakeOver(w.T.Context(), id)
	for _, driveNum := range drives {
		drive, _ := w.Shards(driveNum)
		request := &metadata.WedgeRequest{Drive: driveNum, Transition: id, Term: term,
			Partitions: []uint32{partition}, Epochs: []uint64{w.Control.Layout().Group(partition).Epoch}}
		reply, err := drive.Wedge(w.T.Context(), request)
		if err == nil {
			request.Floor = metadata.Ballot{Counter: reply.Hint.Counter + 1<<30, Proposer: 1}
			reply, err = drive.Wedge(w.T.Context(), request)
		}
		if err != nil || !reply.Done || len(reply.Refused) > 0 {
			w.T.Fatalf("test setup: failed to block (wedge) the partition for a membership change on drive %d: reply %+v, error %v", driveNum, reply, err)
		}
	}
}

func TestReplacementsUnblockPartitionsThatOtherTransitionsHaveWedged(t *testing.T) {
	for name, tc := range map[string]struct {
		lostDrives []uint16
		wedgedBy   map[uint16]uint64 // by survivor
	}{
		"each replacement has wedged one survivor":              {[]uint16{1, 2}, map[uint16]uint64{3: 10, 4: 11}},
		"an abandoned replacement has wedged one survivor":      {[]uint16{1, 2}, map[uint16]uint64{3: abandonedReplacementID, 4: 11}},
		"an abandoned replacement has wedged the only survivor": {[]uint16{1, 2, 3}, map[uint16]uint64{4: abandonedReplacementID}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			smallContent := w.Put("small", 100)
			loss := w.loseDrives(tc.lostDrives...)
			loss.lostDrives, loss.abandonedIDs = tc.lostDrives, []uint64{abandonedReplacementID}
			for partition := range w.Control.Layout().Partitions() {
				for driveNum, id := range tc.wedgedBy {
					w.wedgePartition(id, partition, driveNum)
				}
			}
			w.Rebuilt()
			w.Reads("small", smallContent)
			w.Reads("small", w.Put("small", 200))
		})
	}
}

// The shards of the first move cannot arrive until the second move has unblocked the partition.
func TestPlanUnblocksAnAbandonedPartitionWhileItsShardsMove(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 6)
	largeContent := w.Put("large", 40<<10)
	loss, control, layout := w.loseDrives(), w.installFakeMoveControl(), w.Control.Layout()
	group := layout.Group(layout.PartitionOf(1, []byte("large")))
	nonMembers := slices.DeleteFunc([]uint16{1, 2, 3, 4, 5, 6},
		func(driveNum uint16) bool { return group.Position(driveNum) >= 0 })
	control.startPlan([]placement.Move{
		{Partition: group.Partition, Position: 0, From: group.Drives[0], To: nonMembers[0]},
		{Partition: group.Partition, Position: 1, From: group.Drives[1], To: nonMembers[1]},
	})
	if err := w.runMembershipPhase(control); err != nil {
		t.Fatal(err)
	}
	w.Down[group.Drives[1]].Store(true)
	w.forceRemove(control, group.Drives[1])
	w.Replaces.Terms = map[uint64]uint64{}
	w.wedgePartition(abandonedReplacementID, group.Partition, nonMembers[0], group.Drives[2], group.Drives[3])
	loss.abandonedIDs, control.plan.Abandoned = []uint64{abandonedReplacementID}, []uint64{abandonedReplacementID}
	w.runPlanToCompletion(control)
	w.Reads("large", largeContent)
	w.Reads("large", w.Put("large", 100))
}

// runMembershipPhase runs the membership phase of a plan once.
func (w *world) runMembershipPhase(control *fakeMoveControl) error {
	plan, _ := control.Plan()
	run := rebalance.NewPlanRun(plan)
	run.Term, _ = control.TakeOverPlan(w.T.Context(), plan.ID)
	return w.Healer.Parts.Moves.ChangeMembers(w.T.Context(), run, false)
}

// wedgeOnceMover is a Mover whose first swap leaves its partitions wedged. Later swaps are
// rejected.
type wedgeOnceMover struct{ wedgingMover }

func (m *wedgeOnceMover) Swap(ctx context.Context, swap metadata.Swap) (metadata.SwapReport, error) {
	report, err := m.wedgingMover.Swap(ctx, swap)
	if len(m.timeouts) > 1 {
		report.Wedged = nil
	}
	return report, err
}

func TestFailedTakeoverOfAnAbandonedPartitionIsRetriedImmediately(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 5)
	control := w.installFakeMoveControl()
	control.startPlan(w.drainMoves(1)[:1])
	control.plan.Abandoned = []uint64{abandonedReplacementID}
	w.Rewire(func(config *upkeep.Config) {
		config.Mover = &wedgeOnceMover{wedgingMover{Mover: config.Mover, leavesPartitionsWedged: true}}
	})
	w.jobsRequested()
	if err := w.Healer.Parts.Moves.Work(t.Context(), false); err != nil || !w.jobsRequested() {
		t.Errorf("after a failed attempt to unblock a partition, want no error and a request for an immediate retry (error: %v)", err)
	}
}

// Drive 10 has joined its partitions, but cannot finish its rebuild without a plan. The plan also
// moves a slot off drive 10.
func TestPlanAndRebuildFinishTogetherAfterAnAbandonedReplacement(t *testing.T) {
	w := newWorldOf(t, object.Enabled, 7)
	w.Fill(28)
	want := w.Fill(28)
	loss, control := w.loseDrives(1), w.installFakeMoveControl()
	w.Down[2].Store(true)
	w.forceRemove(control, 2)
	loss.abandonedIDs = []uint64{abandonedReplacementID}
	layout := w.Control.Layout()
	for _, partition := range layout.PartitionsOf(2) {
		w.wedgePartition(abandonedReplacementID, partition,
			slices.DeleteFunc(slices.Clone(layout.Group(partition).Drives), w.Replaces.IsRetired)...)
	}
	w.Check()
	if replacements := w.Replaces.List(); len(replacements) != 1 || !replacements[0].Joined {
		t.Fatalf("test setup: the unfinished replacements are %+v, want one whose new drive has joined its partitions but cannot finish rebuilding", replacements)
	}
	movesOffReplacement := slices.DeleteFunc(w.drainMoves(10),
		func(move placement.Move) bool { return move.To == 2 || layout.Group(move.Partition).Position(2) >= 0 })
	control.startPlan(append(w.drainMoves(2), movesOffReplacement[0]), 2)
	control.plan.Abandoned = loss.abandonedIDs
	w.runPlanToCompletion(control)
	w.Rebuilt()
	w.Same(want)
}
