package cluster

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/placement"
)

// singleDriveNodes creates a cluster in which node n has only drive n. The first three are the voters.
func singleDriveNodes(t *testing.T, nodes int) (*fabric, []*process) {
	t.Helper()
	f := newFabric(t)
	list := []*process{found(t, f, 1, "", 1)}
	for n := 2; n <= nodes; n++ {
		list = append(list, join(t, f, byte(n), "", 1))
		settled(t)
	}
	return f, list
}

// The leader's drive fails just before another voter's drive is retired. The new leader has no report
// from the fourth node yet, and must not conclude that the voter has nowhere to go.
func TestNewLeaderMovesTheVoterOffADriveBeforeRetiringIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := singleDriveNodes(t, 4)
		defer stopAll(list)
		loseCalls := func(method uint16) {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.loses = method
		}
		loseCalls(methodReport)
		failed := leading(list)
		failed.DriveLost(uint16(failed.node.ID[0]))
		leader := leading(list)
		for deadline := time.Now().Add(time.Minute); leader == nil; leader = leading(list) {
			if time.Now().After(deadline) {
				t.Fatal("no new leader was elected")
			}
			time.Sleep(10 * time.Millisecond)
		}
		loseCalls(0)

		old := uint16(leader.node.ID[0])
		if _, err := leader.BeginReplace(t.Context(), old, newDrive(40), "/p"); err != nil {
			t.Fatal(err)
		}
		leader.DriveLost(old)
		createOn(t, list[3], "bucket")
	})
}

func TestDriveIsNotRetiredWhileTheMajorityNeedsItsVoter(t *testing.T) {
	// Drive 3 has failed, and drives 1 and 2 are the other voters.
	check := func(t *testing.T, controls ...*Control) {
		for _, k := range controls {
			_, err := k.BeginReplace(t.Context(), 2, newDrive(40), "/p")
			if !errs.Is(err, errs.Busy) || !strings.Contains(err.Error(), "lose its majority") || k.State().Retired(2) {
				t.Errorf("replacing a drive that the majority needs: got %v, want a rejection of kind Busy", err)
			}
		}
		if _, err := controls[0].BeginReplace(t.Context(), 3, newDrive(41), "/p"); err != nil {
			t.Errorf("replacing the failed drive: %v", err)
		}
	}
	t.Run("cluster", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, list := singleDriveNodes(t, 3)
			defer stopAll(list)
			list[2].DriveLost(3)
			settled(t)
			check(t, list[1].Control, list[0].Control) // One is the leader, and the other a follower.
		})
	})
	t.Run("standalone", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			stores := map[uint16]*memKV{1: newMemKV(), 2: newMemKV(), 3: newMemKV()}
			k, err := Open(t.Context(), Config{Drives: storesOf(stores)})
			if err != nil {
				t.Fatal(err)
			}
			defer k.Close()
			if err := k.Init(t.Context(), [16]byte{9}, testLayout(t, 3), Account{ID: "a"}, testKey); err != nil {
				t.Fatal(err)
			}
			k.DriveLost(3)
			settled(t)
			check(t, k)
		})
	})
}

// Two of three drives have been drained, and one of them then fails. The working one can leave
// after it.
func TestWorkingDriveIsReleasedAfterTheFailedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := singleDriveNodes(t, 3)
		defer stopAll(list)
		k := list[0].Control
		plan := &command{op: opApplyPlan, move: moveCommand{layout: k.State().layout.Number(), leaving: []uint16{2, 3}}}
		if _, err := k.submit(t.Context(), plan); err != nil {
			t.Fatal(err)
		}
		open, _ := k.State().Plan()
		list[2].DriveLost(3)
		settled(t)

		if err := k.ReleaseDrive(t.Context(), open.ID, open.Term, 2); !errs.Is(err, errs.Busy) {
			t.Fatalf("releasing the working drive first: got %v, want a rejection of kind Busy", err)
		}
		for _, num := range []uint16{3, 2} {
			if err := k.ReleaseDrive(t.Context(), open.ID, open.Term, num); err != nil {
				t.Fatalf("releasing drive %d: %v", num, err)
			}
		}
		list[1].DriveLost(2)
		createOn(t, list[0], "bucket")
	})
}

// A drained drive is the last one of its zone. If it got its voter back for the sake of that zone, it
// could be retired with a voter that the majority needs.
func TestDrainedDriveDoesNotGetItsVoterBack(t *testing.T) {
	const drained, spare = 3, 4
	m := threeVoters(t, 0, 0)
	node := disk.ID{2}
	m.state, _ = applyAll(m.state, &command{op: opAddDrives, node: Node{ID: node}, drives: []placement.Drive{newDrive(13)}})
	m.reports[node].drives[spare] = driveServer{}
	if _, _, target := m.nextVoter(); !slices.Contains(target, drained) {
		t.Fatalf("without a plan, the voters belong on drives %v, want one on drive %d", target, drained)
	}

	m.state, _ = applyAll(m.state, &command{op: opApplyPlan, move: moveCommand{layout: m.state.layout.Number(), leaving: []uint16{drained}}})
	if _, _, target := m.nextVoter(); !slices.Equal(target, []uint16{1, 2, spare}) {
		t.Errorf("the voters belong on drives %v, want 1, 2 and %d", target, spare)
	}
}

// The leader cannot reach the only drive that could take over the vote of a drained drive.
func TestDrainedDriveStaysUntilItsVoteHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, list := singleDriveNodes(t, 4)
		defer stopAll(list)
		leader := leading(list)
		drained := uint16(list[slices.IndexFunc(list, func(p *process) bool { return p != leader && p != list[0] })].node.ID[0])
		f.cut(list[3].node.ID)
		settled(t)
		plan := &command{op: opApplyPlan, move: moveCommand{layout: leader.State().layout.Number(), leaving: []uint16{drained}}}
		if _, err := leader.submit(t.Context(), plan); err != nil {
			t.Fatal(err)
		}
		open, _ := leader.State().Plan()

		err := leader.ReleaseDrive(t.Context(), open.ID, open.Term, drained)
		if !errs.Is(err, errs.Busy) || leader.State().Retired(drained) {
			t.Fatalf("releasing the drive while its vote cannot move: got %v, want a rejection of kind Busy", err)
		}
		awaited, candidates := leader.State().AwaitedVotes(leader.Voters())
		if !slices.Equal(awaited, []uint16{drained}) || !slices.Equal(candidates, []uint16{4}) {
			t.Errorf("the votes of %v wait for %v, want that of drive %d to wait for drive 4", awaited, candidates, drained)
		}

		f.heal()
		settled(t)
		if err := leader.ReleaseDrive(t.Context(), open.ID, open.Term, drained); err != nil {
			t.Fatalf("releasing the drive after the link has returned: %v", err)
		}
		list[drained-1].DriveLost(drained)
		leader.kill()
		settled(t)
		createOn(t, list[3], "bucket")
	})
}
