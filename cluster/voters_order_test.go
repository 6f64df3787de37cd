package cluster

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/placement"
)

// If the dead voter stayed, the majority would be three of four, and a failure of the new drive would
// leave the control plane without a leader.
func TestDeadVoterIsRemovedBeforeItsSuccessorVotes(t *testing.T) {
	const dead = 2
	m := threeVoters(t, dead, dead)
	node := disk.ID{3}
	m.state, _ = applyAll(m.state, &command{op: opAddDrives, node: Node{ID: node}, drives: []placement.Drive{newDrive(13)}})
	successor := raft.ServerID(firstVoterID(4))
	m.reports[node].drives[4] = driveServer{successor, true}

	if st, _ := m.nextStep(); st != (step{addLearner, successor}) {
		t.Fatalf("the first step is %v %s, want the successor as a learner", st.kind, st.id)
	}
	m.servers = append(m.servers, raft.Server{ID: successor, Suffrage: raft.Nonvoter})
	if st, _ := m.nextStep(); st.kind != removeServer || driveOf(st.id) != dead {
		t.Fatalf("the second step is %v %s, want the removal of the dead voter", st.kind, st.id)
	}
	m.servers = slices.DeleteFunc(m.servers, func(s raft.Server) bool { return driveOf(s.ID) == dead })
	if st, _ := m.nextStep(); st != (step{addVoter, successor}) {
		t.Errorf("the third step is %v %s, want the successor's promotion", st.kind, st.id)
	}
}

func TestVoterIsRemovedFirstOnlyIfTheMajorityWouldRise(t *testing.T) {
	voters := []raft.ServerID{"stopped", "b", "c", "d", "e"}
	isStopped := func(id raft.ServerID) bool { return id == "stopped" }
	for count, want := range []raft.ServerID{1: "", 2: "", 3: "stopped", 4: "", 5: "stopped"} {
		if got := removeBeforeAdding(voters[:count], isStopped); got != want {
			t.Errorf("of %d voters, %q is removed first, want %q", count, got, want)
		}
	}
	if got := removeBeforeAdding(voters[1:4], isStopped); got != "" {
		t.Errorf("the running voter %q is removed first", got)
	}
}
