package reconfig

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

// For any two movers that run the same membership change, their quorums must share a drive. Each
// mover's quorum must also include a drive that has every chosen state.
func TestSwapQuorumsIntersect(t *testing.T) {
	for n := 1; n <= 7; n++ {
		for parityShards := 0; parityShards < n; parityShards++ {
			quorum := placement.RecordQuorum(erasure.Profile{Data: uint8(n - parityShards), Parity: uint8(parityShards)}, 1)
			for _, oldDriveLost := range []bool{false, true} {
				var sufficientSets []uint
				for driveSet := range uint(1) << n {
					change := NewChange(quorum, 0, oldDriveLost, Broken{})
					change.Wedge(change.FirstJoining())
					for index := range n {
						if driveSet>>index&1 == 1 && change.IsContacted(index) {
							change.Wedge(index)
						}
					}
					if oldDriveLost && driveSet&1 == 1 || !change.Wedged() {
						continue
					}
					sufficientSets = append(sufficientSets, driveSet)
					wedgedCount := countTrue(change.wedged[:n])
					if wedgedCount+quorum.W <= n {
						t.Fatalf("%d members, write quorum %d: the drives that stopped serving the old epoch (bit mask %b) do not intersect every write quorum", n,
							quorum.W, driveSet)
					}
					if stoppedCount := wedgedCount + map[bool]int{true: 1}[oldDriveLost]; n-stoppedCount >= quorum.R {
						t.Fatalf("%d members, read quorum %d: after the drives in bit mask %b stopped serving the old epoch, the others still form a read quorum, want too few for one", n,
							quorum.R, driveSet)
					}
				}
				for _, firstSet := range sufficientSets {
					if i := slices.IndexFunc(sufficientSets,
						func(secondSet uint) bool { return firstSet&secondSet == 0 }); i >= 0 {
						t.Fatalf("%d members, old drive lost=%v: two disjoint drive sets (bit masks %b and %b) can each stop the old epoch, want any two such sets to share a drive", n,
							oldDriveLost, firstSet, sufficientSets[i])
					}
				}
			}
		}
	}
}

// A membership change spreads a partition over more failure domains, which raises the write quorum
// W by one. The next epoch's initial state (the image) must then be stored on the new, larger
// number of drives.
func TestRowsAreCopiedToTheLargerWriteQuorum(t *testing.T) {
	profile := erasure.Profile{Data: 4, Parity: 2}
	smallerQuorum, largerQuorum := placement.RecordQuorum(profile, 2), placement.RecordQuorum(profile, 1)
	if smallerQuorum.W >= largerQuorum.W {
		t.Fatalf("test setup: the write quorums are %d and %d, want the first to be smaller", smallerQuorum.W, largerQuorum.W)
	}
	for offlineCount := range 3 {
		for _, nextQuorum := range []placement.Quorum{smallerQuorum, largerQuorum} {
			change := NewChange(smallerQuorum, 0, false, Broken{})
			change.requiredCopies = max(change.requiredCopies, nextQuorum.W)
			for index := range change.quorum.N + 1 {
				if index == 0 || index > offlineCount {
					change.MarkReachable(index)
				}
			}
			// The online members that stay, plus the replacement drive once it has all rows, must
			// form a write quorum in both the old and the new epoch.
			nextMemberCount := change.quorum.N - 1 - offlineCount + 1
			if want := nextMemberCount >= nextQuorum.W && nextMemberCount >= smallerQuorum.W; change.CanStart() != want {
				t.Errorf("%d members offline, write quorum changing from %d to %d: enough drives are online to start the membership change = %v, want %v",
					offlineCount, smallerQuorum.W, nextQuorum.W,
					change.CanStart(), want)
			}
			if !change.CanStart() {
				continue
			}
			for index := range change.quorum.N + 1 {
				if change.reachable[index] {
					change.Wedge(index)
				}
			}
			if !change.Wedged() || change.copyAllRows != (nextMemberCount-1 < change.requiredCopies) {
				t.Errorf("%d members offline, write quorum changing from %d to %d: enough drives stopped serving the old epoch = %v (want true), the replacement drive needs a full metadata copy = %v (want %v)",
					offlineCount, smallerQuorum.W, nextQuorum.W, change.Wedged(), change.copyAllRows,
					nextMemberCount-1 < change.requiredCopies)
			}
			installedCount := 0
			for index := range change.quorum.N + 1 {
				if ready := installedCount >= max(nextQuorum.W, smallerQuorum.W); change.Ready() != ready {
					t.Errorf("new epoch installed on %d drives, write quorum changing from %d to %d: the new epoch can be published = %v, want %v",
						installedCount, smallerQuorum.W,
						nextQuorum.W, change.Ready(), ready)
				}
				if change.WillHaveAllRows(index) {
					change.MarkInstalled(index)
					installedCount++
				}
			}
		}
	}
}

// Ends must correctly predict whether Swap can finish a membership change that has already started,
// given the number of members that remain.
func TestMembersRequiredToFinishAStartedChange(t *testing.T) {
	quorumOf := func(dataShards, parityShards, spread int) placement.Quorum {
		return placement.RecordQuorum(erasure.Profile{Data: uint8(dataShards), Parity: uint8(parityShards)}, spread)
	}
	for _, tc := range []struct {
		name               string
		quorum, nextQuorum placement.Quorum
		// members needed to replace a working drive and a dead drive; 0 if impossible
		minIfOldDriveAlive, minIfOldDriveDead int
	}{
		{"1+1", quorumOf(1, 1, 1), quorumOf(1, 1, 1), 2, 1},
		{"2+2", quorumOf(2, 2, 1), quorumOf(2, 2, 1), 3, 2},
		{"4+2", quorumOf(4, 2, 1), quorumOf(4, 2, 1), 5, 4},
		{"4+2 that is spread more evenly", quorumOf(4, 2, 2), quorumOf(4, 2, 1), 5, 4},
		{"8+4", quorumOf(8, 4, 1), quorumOf(8, 4, 1), 9, 8},
		{"1+1 becomes 2+2", quorumOf(1, 1, 1), quorumOf(2, 2, 1), 2, 0},
		{"4+2 becomes 8+4", quorumOf(4, 2, 1), quorumOf(8, 4, 1), 4, 0},
	} {
		for availableMembers := range tc.quorum.N + 1 {
			if got := Ends(tc.quorum, tc.nextQuorum, availableMembers, false); got != (availableMembers >= tc.minIfOldDriveAlive) {
				t.Errorf("%s with %d members available: the started membership change can finish = %v, want %v", tc.name, availableMembers, got, !got)
			}
			if tc.minIfOldDriveDead > 0 && availableMembers < tc.quorum.N &&
				Ends(tc.quorum, tc.nextQuorum, availableMembers, true) != (availableMembers >= tc.minIfOldDriveDead) {
				t.Errorf("%s with %d members available and the old drive dead: the started membership change can finish = %v, want %v", tc.name,
					availableMembers, availableMembers < tc.minIfOldDriveDead, availableMembers >= tc.minIfOldDriveDead)
			}
		}
	}
}
