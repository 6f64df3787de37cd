package rebalance_test

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/work"
)

// acceptedLoss is a loss that covers all partitions.
type acceptedLoss struct {
	lostDrives     []uint16
	shardsReleased bool
	// replacements and abandonedIDs determine the superseded attempts.
	replacements *upkeeptest.Replaces
	abandonedIDs []uint64
}

func (loss *acceptedLoss) AcceptedAsLost(group placement.Group) []uint16 {
	return slices.DeleteFunc(slices.Clone(loss.lostDrives), func(driveNum uint16) bool { return group.Position(driveNum) < 0 })
}
func (loss *acceptedLoss) MustYield(uint64, placement.Group) bool { return false }
func (loss *acceptedLoss) HoldsShards(uint32) bool                { return !loss.shardsReleased }
func (loss *acceptedLoss) HoldsAnyShards() bool                   { return !loss.shardsReleased }

func (loss *acceptedLoss) SupersededAttempts(*placement.Layout) metadata.Superseded {
	loss.replacements.Mu.Lock()
	defer loss.replacements.Mu.Unlock()
	terms := maps.Clone(loss.replacements.Terms)
	for _, id := range loss.abandonedIDs {
		terms[id] = math.MaxUint64
	}
	return terms
}

// loseDrives replaces drives with the drives 10 and up. The result accepts no loss yet.
func (w *world) loseDrives(drives ...uint16) *acceptedLoss {
	w.Heal() // A write can succeed without the drive that survives.
	loss := &acceptedLoss{replacements: w.Replaces}
	w.Healer.Config.Retired, w.Healer.Config.Losses = w.Replaces.IsRetired, func() work.Losses { return loss }
	w.Reborn()
	for i, driveNum := range drives {
		w.Replace(driveNum, uint16(10+i))
	}
	return loss
}

func (w *world) assertPartitionNotRestarted(when string) {
	w.T.Helper()
	w.Check()
	if group := w.Control.Layout().Group(0); group.Epoch != 1 {
		w.T.Fatalf("partition 0 was forced into a new epoch %s: its group is %+v, want epoch 1", when, group)
	}
}

func TestRestartNeedsAcceptanceAndEverySurvivor(t *testing.T) {
	w := newWorld(t, object.Enabled)
	w.Put("small", 50)
	smallContent := w.Put("small", 100)
	w.Put("large", 100<<10)
	loss := w.loseDrives(1, 2, 3)
	w.assertPartitionNotRestarted("before the operator accepted the data loss")
	loss.lostDrives = []uint16{1, 2, 3}
	w.Down[4].Store(true)
	w.assertPartitionNotRestarted("while its only surviving drive was offline")
	w.Down[4].Store(false)
	w.Rebuilt()
	w.Reads("small", smallContent)
	w.EqualDigests()
	if status := w.Check(); status.State == health.StateHealthy {
		t.Errorf("the status is healthy although an object is lost: %+v", status)
	}
	w.Reads("large", w.Put("large", 90<<10))
}

// failingPublisher simulates a crash just before the commit point of a swap.
type failingPublisher struct{ rebalance.Control }

func (failingPublisher) PublishSwap(context.Context, uint64, uint64, []uint32) error {
	return errors.New("simulated crash")
}

func TestInterruptedRestartSurvivesAnotherLoss(t *testing.T) {
	for name, lostDrive := range map[string]uint16{"the survivor": 4, "the new drive": 10} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			smallContent := w.Put("small", 100)
			loss := w.loseDrives(1, 2, 3)
			loss.lostDrives = []uint16{1, 2, 3}
			w.Rewire(func(config *upkeep.Config) { config.Control = failingPublisher{w} })
			w.assertPartitionNotRestarted("although the control plane failed to commit the membership change")
			w.Healer.Config.Control = w
			w.Reborn()
			if w.Replace(lostDrive, 13); lostDrive == 10 {
				w.Replaces.Open[0].New = 13 // The control plane passes the replacement on.
			} else {
				w.assertPartitionNotRestarted("before the operator accepted the loss of another drive")
				loss.lostDrives = append(loss.lostDrives, lostDrive)
			}
			w.Rebuilt()
			if lostDrive == 10 {
				w.Reads("small", smallContent)
			}
			want := w.Fill(7)
			w.Heal()
			w.Same(want)
		})
	}
}

func TestShardsWithoutARecordAreKeptUntilRelease(t *testing.T) {
	w := newWorld(t, object.Unversioned)
	w.Put("large", 175<<10)
	w.Heal() // A write can succeed without the drive that survives.
	w.ForgetRecord(4, "large")
	loss := w.loseDrives(1, 2, 3)
	loss.lostDrives = []uint16{1, 2, 3}
	w.Rebuilt()
	for _, want := range []int{3, 0} {
		w.Heal()
		if _, err := w.Healer.Orphans(t.Context(), time.Minute); err != nil || w.ShardsOn(4) != want {
			t.Fatalf("after orphan collection (retained shards released = %v), the surviving drive has %d shards without a record, want %d (error: %v)",
				loss.shardsReleased, w.ShardsOn(4),
				want, err)
		}
		loss.shardsReleased = true
	}
}

func TestPartitionsWithAQuorumAreRebuiltWithoutAcceptance(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(42)
	deadDrives := slices.Clone(w.Control.Layout().Group(0).Drives[:3])
	originalLayout := w.Control.Layout()
	w.loseDrives(deadDrives...)
	w.Check()
	rebuiltKeys := 0
	for key, content := range want {
		group := originalLayout.Group(originalLayout.PartitionOf(1, []byte(key)))
		if survivors := cluster.Survivors(group, w.Replaces.IsRetired); survivors >= 2 && survivors < 4 &&
			len(content) > 0 && len(content) < 64<<10 {
			w.Whole(key)
			rebuiltKeys++
		}
	}
	if w.assertPartitionNotRestarted("before the operator accepted the data loss"); rebuiltKeys == 0 {
		t.Fatal("test setup: no key was in a damaged partition with a quorum")
	}
}

func TestPlanUnblocksThePartitionsOfAnAbandonedReplacement(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(14)
	moves := w.drainMoves(2)
	loss := w.loseDrives(2)
	w.Rewire(func(config *upkeep.Config) { config.Control = failingPublisher{w} })
	w.Check()
	control := w.installFakeMoveControl()
	w.Down[10].Store(true)
	w.forceRemove(control, 10)
	abandonedReplacement := w.Replaces.List()[0].ID
	w.Replaces.Open = nil
	control.startPlan(moves, 2, 10)
	if w.Check(); len(w.Control.Layout().PartitionsOf(2)) == 0 {
		t.Fatal("test setup: the plan moved all partitions off drive 2, want the abandoned replacement to block at least one move")
	}
	loss.abandonedIDs = []uint64{abandonedReplacement}
	w.runPlanToCompletion(control)
	w.Same(want)
}
