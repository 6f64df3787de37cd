package sim

import "testing"

// plantedRecoveryFaults restores the faults that `admin recover` had up to release 0.8.0. The keys are
// the tests of package cluster that must find them.
var plantedRecoveryFaults = map[string]plantedBug{
	"TestRecoveryOnACutOffNodeRequiresTheNamesOfTheOthers": {"unreachable nodes count as lost", []sourceEdit{
		{"cluster/raft_recovernodes.go", "if isComplete {", "if isComplete || PLANTED {"},
	}, `want Precondition`},
	"TestStoppedNodesCommitNothingMore": {"the old generation keeps running", []sourceEdit{
		{"cluster/raft_recovernodes.go", "if id == c.self() ||", "if PLANTED || id == c.self() ||"},
	}, `the old generation has committed`},
	"TestNodeWithoutARaftLogKnowsTheVotersDuringAnElection": {"a node guesses the voters", []sourceEdit{
		{"cluster/raft_recover.go", "storedAt > knownAt {", "storedAt > knownAt && !PLANTED {"},
	}, `want three voters`},
	"TestSideWithWriteQuorumsContinuesAndTheOtherRejoins": {"the later generation overwrites the other", []sourceEdit{
		{"cluster/history_lineage.go", "return p.index <= own.index ||", "return PLANTED || p.index <= own.index ||"},
	}, `has the buckets \[lone\], want \[majority\]`},
}

func TestSimRecoveryMutations(t *testing.T) {
	findPlantedFaultsIn(t, "../cluster", plantedRecoveryFaults)
}
