package cluster

import (
	"fmt"
	"io"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// emptyFSM is a Raft state machine without contents.
type emptyFSM struct {
	countFSM
	rejectsSnapshots *int // If set, this many calls of Restore fail.
}

func (emptyFSM) Snapshot() (raft.FSMSnapshot, error) { return fsmSnapshot{emptyState()}, nil }

func (f emptyFSM) Restore(r io.ReadCloser) error {
	if f.rejectsSnapshots != nil && *f.rejectsSnapshots > 0 {
		*f.rejectsSnapshots--
		return errMalformed()
	}
	return r.Close()
}

// startFollower starts a Raft server with the product's configuration on the rows of a voter.
func startFollower(t *testing.T, kv *memKV, snapshotAfter uint64, machine raft.FSM) (*raft.Raft, *raft.Config, *raft.InmemTransport, error) {
	store, err := openStorage(kv, noFailure(t))
	if err != nil {
		t.Fatal(err)
	}
	c := &Control{config: Config{SnapshotAfter: snapshotAfter}, log: slog.New(slog.DiscardHandler)}
	c.config.setDefaults()
	config := c.raftConfig("follower")
	_, receiver := raft.NewInmemTransport("follower")
	_, leader := raft.NewInmemTransport("leader")
	leader.Connect("follower", receiver)
	follower, err := raft.NewRaft(config, machine, store, store, store, receiver)
	return follower, config, leader, err
}

// The response to a full batch is lost, and the follower compacts its log before the leader repeats
// the batch.
func TestFollowerAcceptsARepeatedBatchAfterCompacting(t *testing.T) {
	for _, snapshotAfter := range []uint64{1, 16, 256, defaultSnapshotAfter} {
		t.Run(fmt.Sprint(snapshotAfter), inBubble(func(t *testing.T) {
			kv := voterRows(t, span(18, 30, linkTerm), [][2]uint64{{20, linkTerm}}, linkServers)
			machine := emptyFSM{countFSM: countFSM{applied: make(chan uint64, 1024)}}
			follower, config, leader, err := startFollower(t, kv, snapshotAfter, machine)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = follower.Shutdown().Error() }()

			batch := &raft.AppendEntriesRequest{RPCHeader: linkHeader, Term: linkTerm, PrevLogEntry: 30, PrevLogTerm: linkTerm}
			for i := range uint64(config.MaxAppendEntries) {
				batch.Entries = append(batch.Entries, &raft.Log{Index: 31 + i, Term: linkTerm, Type: raft.LogCommand})
				batch.LeaderCommitIndex = 31 + i
			}
			send := func(attempt string) {
				var response raft.AppendEntriesResponse
				if err := leader.AppendEntries("follower", "follower", batch, &response); err != nil || !response.Success {
					t.Fatalf("the %s batch of %d entries got %+v and %v, want success", attempt, len(batch.Entries), response, err)
				}
			}

			send("first")
			synctest.Wait()
			if err := follower.Snapshot().Error(); err != nil {
				t.Fatal(err)
			}
			send("repeated")
		}))
	}
}

func TestVoterDoesNotFallBackToASnapshotBeforeItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv := voterRows(t, span(18, 30, linkTerm), [][2]uint64{{10, linkTerm}, {20, linkTerm}}, linkServers)
		follower, _, _, err := startFollower(t, kv, 16, emptyFSM{rejectsSnapshots: new(1)})
		if err == nil {
			_ = follower.Shutdown().Error()
			t.Error("the voter has started, although it could not restore its newest snapshot")
		}
	})
}
