package cluster

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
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

// admitCandidate gives all candidates the ID of one voter. If the library identified votes by that
// ID, a server could vote for two candidates in one term, and both could become leaders.
func TestRaftLibraryIdentifiesCandidatesByTheirAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := raft.DefaultConfig()
		config.LocalID = "a"
		config.Logger = hclog.NewNullLogger()
		config.HeartbeatTimeout = time.Hour // The server must not become a candidate itself.
		config.ElectionTimeout = time.Hour
		store := raft.NewInmemStore()
		snapshots := raft.NewInmemSnapshotStore()
		_, serverSide := raft.NewInmemTransport("a")
		_, candidateSide := raft.NewInmemTransport("candidate")
		candidateSide.Connect("a", serverSide)
		voters := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}}
		if err := raft.BootstrapCluster(config, store, store, snapshots, serverSide, voters); err != nil {
			t.Fatal(err)
		}
		server, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, serverSide)
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := server.Shutdown().Error(); err != nil {
				t.Error(err)
			}
		}()

		for _, step := range []struct {
			assumption    string
			term          uint64
			id, address   string
			preVote, vote bool
		}{
			{"an unknown ID is rejected, so admitCandidate is needed", 2, "x", "x", false, false},
			{"a voter's ID admits any address", 2, "b", "x", true, true},
			{"the same ID does not get a second vote for another address", 2, "b", "y", true, false},
			{"the same address gets its vote again under another ID", 2, "c", "x", true, true},
			{"the server's own ID admits a candidate", 3, "a", "y", true, true},
			{"the server's own ID does not get a second vote", 3, "a", "x", true, false},
		} {
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(step.id), Addr: []byte(step.address)}
			var preVote raft.RequestPreVoteResponse
			preRequest := &raft.RequestPreVoteRequest{RPCHeader: header, Term: step.term, LastLogIndex: 1, LastLogTerm: 1}
			if err := candidateSide.RequestPreVote("a", "a", preRequest, &preVote); err != nil {
				t.Fatal(err)
			}
			var vote raft.RequestVoteResponse
			request := &raft.RequestVoteRequest{RPCHeader: header, Term: step.term, LastLogIndex: 1, LastLogTerm: 1}
			if err := candidateSide.RequestVote("a", "a", request, &vote); err != nil {
				t.Fatal(err)
			}
			if preVote.Granted != step.preVote || vote.Granted != step.vote {
				t.Errorf("%s: the pre-vote and the vote are %v and %v, want %v and %v; review raft_candidates.go",
					step.assumption, preVote.Granted, vote.Granted, step.preVote, step.vote)
			}
		}
	})
}
