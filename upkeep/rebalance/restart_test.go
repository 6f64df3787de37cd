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
	drives   []uint16
	released bool
	// replaces and abandoned determine the superseded attempts.
	replaces  *upkeeptest.Replaces
	abandoned []uint64
}

func (x *acceptedLoss) AcceptedAsLost(g placement.Group) []uint16 {
	return slices.DeleteFunc(slices.Clone(x.drives), func(num uint16) bool { return g.Position(num) < 0 })
}
func (x *acceptedLoss) MustYield(uint64, placement.Group) bool { return false }
func (x *acceptedLoss) HoldsShards(uint32) bool                { return !x.released }
func (x *acceptedLoss) HoldsAnyShards() bool                   { return !x.released }

func (x *acceptedLoss) SupersededAttempts(*placement.Layout) metadata.Superseded {
	x.replaces.Mu.Lock()
	defer x.replaces.Mu.Unlock()
	terms := maps.Clone(x.replaces.Terms)
	for _, id := range x.abandoned {
		terms[id] = math.MaxUint64
	}
	return terms
}

// lose replaces drives with the drives 10 and up. The result accepts no loss yet.
func (w *world) lose(drives ...uint16) *acceptedLoss {
	w.Heal() // A write can succeed without the drive that survives.
	x := &acceptedLoss{replaces: w.Replaces}
	w.Healer.Config.Retired, w.Healer.Config.Losses = w.Replaces.IsRetired, func() work.Losses { return x }
	w.Reborn()
	for i, num := range drives {
		w.Replace(num, uint16(10+i))
	}
	return x
}

func (w *world) wantNoRestart(when string) {
	w.T.Helper()
	w.Check()
	if g := w.Control.Layout().Group(0); g.Epoch != 1 {
		w.T.Fatalf("the partition restarted %s: %+v", when, g)
	}
}

func TestRestartNeedsAcceptanceAndEverySurvivor(t *testing.T) {
	w := newWorld(t, object.Enabled)
	w.Put("small", 50)
	small := w.Put("small", 100)
	w.Put("large", 100<<10)
	loss := w.lose(1, 2, 3)
	w.wantNoRestart("without acceptance")
	loss.drives = []uint16{1, 2, 3}
	w.Down[4].Store(true)
	w.wantNoRestart("without its survivor")
	w.Down[4].Store(false)
	w.Rebuilt()
	w.Reads("small", small)
	w.EqualDigests()
	if s := w.Check(); s.State == health.StateHealthy {
		t.Errorf("status with a lost object: %+v", s)
	}
	w.Reads("large", w.Put("large", 90<<10))
}

// failingPublish simulates a crash just before the commit point of a swap.
type failingPublish struct{ rebalance.Control }

func (failingPublish) PublishSwap(context.Context, uint64, uint64, []uint32) error {
	return errors.New("crash")
}

func TestInterruptedRestartSurvivesAnotherLoss(t *testing.T) {
	for name, dies := range map[string]uint16{"the survivor": 4, "the new drive": 10} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			small := w.Put("small", 100)
			loss := w.lose(1, 2, 3)
			loss.drives = []uint16{1, 2, 3}
			w.Rewire(func(c *upkeep.Config) { c.Control = failingPublish{w} })
			w.wantNoRestart("without publishing")
			w.Healer.Config.Control = w
			w.Reborn()
			if w.Replace(dies, 13); dies == 10 {
				w.Replaces.Open[0].New = 13 // The control plane passes the replacement on.
			} else {
				w.wantNoRestart("without a second acceptance")
				loss.drives = append(loss.drives, dies)
			}
			w.Rebuilt()
			if dies == 10 {
				w.Reads("small", small)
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
	loss := w.lose(1, 2, 3)
	loss.drives = []uint16{1, 2, 3}
	w.Rebuilt()
	for _, want := range []int{3, 0} {
		w.Heal()
		if _, err := w.Healer.Orphans(t.Context(), time.Minute); err != nil || w.ShardsOn(4) != want {
			t.Fatalf("released %v: %d shards remain, want %d; %v", loss.released, w.ShardsOn(4), want, err)
		}
		loss.released = true
	}
}

func TestPartitionsWithAQuorumAreRebuiltWithoutAcceptance(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(42)
	dead := slices.Clone(w.Control.Layout().Group(0).Drives[:3])
	before := w.Control.Layout()
	w.lose(dead...)
	w.Check()
	rebuilt := 0
	for key, body := range want {
		g := before.Group(before.PartitionOf(1, []byte(key)))
		if left := cluster.Survivors(g, w.Replaces.IsRetired); left >= 2 && left < 4 && len(body) > 0 && len(body) < 64<<10 {
			w.Whole(key)
			rebuilt++
		}
	}
	if w.wantNoRestart("without acceptance"); rebuilt == 0 {
		t.Fatal("no key was in a damaged partition with a quorum")
	}
}

func TestPlanUnblocksThePartitionsOfAnAbandonedReplacement(t *testing.T) {
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.Fill(14)
	moves := w.drain(2)
	loss := w.lose(2)
	w.Rewire(func(c *upkeep.Config) { c.Control = failingPublish{w} })
	w.Check()
	p := w.planned()
	w.Down[10].Store(true)
	w.giveUp(p, 10)
	abandoned := w.Replaces.List()[0].ID
	w.Replaces.Open = nil
	p.open(moves, 2, 10)
	if w.Check(); len(w.Control.Layout().PartitionsOf(2)) == 0 {
		t.Fatal("the replacement has not blocked any partition")
	}
	loss.abandoned = []uint64{abandoned}
	w.moved(p)
	w.Same(want)
}
