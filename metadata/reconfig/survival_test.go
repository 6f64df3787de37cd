package reconfig

import (
	"testing"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/placement"
)

func TestSurvivalFollowsFromTheQuorums(t *testing.T) {
	for _, tc := range []struct {
		dataShards, parityShards, spread int
		// minimum number of remaining members for each Survival field to be true
		minMembersForCertain, minMembersForReplaceable int
	}{
		{1, 1, 1, 2, 1},
		{2, 1, 1, 2, 2},
		{2, 2, 1, 3, 2},
		{4, 2, 1, 4, 4},
		{4, 2, 2, 3, 3},
		{8, 4, 1, 8, 8},
		{6, 6, 1, 7, 6},
	} {
		quorum := placement.RecordQuorum(erasure.Profile{Data: uint8(tc.dataShards), Parity: uint8(tc.parityShards)}, tc.spread)
		for availableMembers := range quorum.N {
			got := SurvivalOf(quorum, availableMembers)
			if want := (Survival{availableMembers >= tc.minMembersForReplaceable, availableMembers >= tc.minMembersForCertain}); got != want {
				t.Errorf("erasure profile %d+%d, spread %d, %d of %d members remain: got %+v, want %+v "+
					"(Replaceable: the lost members can be replaced; Certain: that is safe even if they are still running)", tc.dataShards,
					tc.parityShards,
					tc.spread, availableMembers, quorum.N, got, want)
			}
		}
		if got := SurvivalOf(quorum, quorum.N); got != (Survival{true, true}) {
			t.Errorf("erasure profile %d+%d, all members remain: got %+v, want members to be safely replaceable (both fields true)", tc.dataShards,
				tc.parityShards, got)
		}
	}
}
