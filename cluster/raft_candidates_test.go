package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A voter is offline while another one moves to a fourth drive. When it returns, the leader has
// failed. It must vote for the fourth drive, although its configuration has no such voter.
func TestVoterThatMissedAChangeOfVotersElectsTheNewVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := singleDriveNodes(t, 4)
		defer stopAll(list)
		leader := leading(list)
		followers := slices.DeleteFunc(slices.Clone(list[:3]), func(p *process) bool { return p == leader })
		lagging := followers[0]
		replaced := uint16(followers[1].node.ID[0])

		f.cut(lagging.node.ID)
		if _, err := leader.BeginReplace(t.Context(), replaced, newDrive(40), "/p"); err != nil {
			t.Fatal(err)
		}
		followers[1].DriveLost(replaced)
		leader.kill()
		f.heal()

		settled(t)
		createOn(t, lagging, "bucket")
	})
}

func TestStandaloneVoterThatMissedAChangeOfVotersElectsTheNewVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stores := map[uint16]*memKV{1: newMemKV(), 2: newMemKV(), 3: newMemKV(), 4: newMemKV()}
		k, err := Open(t.Context(), Config{Drives: storesOf(stores)})
		if err != nil {
			t.Fatal(err)
		}
		if err := k.Init(t.Context(), [16]byte{9}, testLayout(t, 4), Account{ID: "a"}, testKey); err != nil {
			t.Fatal(err)
		}
		settled(t)

		// Drive 3 is offline while the voter of drive 2 moves to drive 4.
		k.DriveLost(3)
		begin(t, k, 2, newDrive(40))
		settle(k)

		k, err = Open(t.Context(), Config{Drives: []DriveStore{{3, stores[3]}, {4, stores[4]}}})
		if err != nil {
			t.Fatal(err)
		}
		defer settle(k)
		createWithin(t, k, time.Minute, "bucket")
	})
}
