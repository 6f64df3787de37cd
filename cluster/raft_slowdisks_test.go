package cluster

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
)

// slowKV simulates a slow or busy disk by delaying every synced write.
type slowKV struct {
	*memKV
	takes *atomic.Int64 // delay per synced write, in nanoseconds
}

func (s slowKV) Apply(b *metadata.Batch, sync bool) error {
	if sync {
		time.Sleep(time.Duration(s.takes.Load())) // virtual time in the synctest bubble
	}
	return s.memKV.Apply(b, sync)
}

// onSlow opens a control plane on four drives whose synced writes have the given delay. The caller
// can change the delay through the second result.
func onSlow(t *testing.T, takes time.Duration) (*Control, *atomic.Int64) {
	var each atomic.Int64
	each.Store(int64(takes))
	var stores []metadata.KV
	for range 4 {
		stores = append(stores, slowKV{newMemKV(), &each})
	}
	return openOn(t, stores...), &each
}

// Elections must succeed on slow disks, although a vote takes two synced writes on the candidate
// and two on the voter.
func TestVotersOnSlowDisksElect(t *testing.T) {
	for _, takes := range []time.Duration{baseInterval / 2, baseInterval, 3 * baseInterval / 2} {
		synctest.Test(t, func(t *testing.T) {
			begun := time.Now()
			k, _ := onSlow(t, takes)
			defer k.Close()
			if took := time.Since(begun); took > 40*takes {
				t.Errorf("with writes of %s, the first state took %s, want at most 40 writes", takes, took)
			}
		})
	}
}

// Synced writes take seconds, as they do when large uploads saturate all disks. The cluster must
// keep its leader and commit changes.
func TestSlowDisksKeepTheirLeaderAndMakeChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, takes := onSlow(t, time.Millisecond)
		defer k.Close()
		takes.Store(int64(2 * time.Second))
		for i := range 10 {
			if _, err := k.CreateBucket(t.Context(), bucket.Bucket{Name: fmt.Sprint("bucket-", i), Owner: "a"}); err != nil {
				t.Errorf("change %d: %v", i, err)
			}
			for range 10 {
				if time.Sleep(time.Second); k.localLeader() == nil {
					t.Fatalf("no leader after change %d", i)
				}
			}
		}
	})
}

// A heartbeat must not lower the term of a server that has just voted in a later term. The server
// could otherwise help commit entries of the earlier term that the candidate it voted for does not
// have.
func TestHeartbeatNeverLowersTheTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k, takes := onSlow(t, time.Millisecond)
		defer k.Close()
		var follower, other *voter
		for _, num := range []uint16{1, 2, 3} {
			if v := k.voters[num]; v.raft.State() == raft.Follower {
				follower, other = v, follower
			}
		}
		takes.Store(int64(time.Second))
		term := follower.raft.CurrentTerm()
		head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(other.id), Addr: []byte(other.id)}
		voted := make(chan error, 1)
		var vote raft.RequestVoteResponse
		go func() {
			_, from := raft.NewInmemTransportWithTimeout("", time.Minute)
			from.Connect(follower.transport.LocalAddr(), follower.transport.InmemTransport)
			voted <- from.RequestVote(follower.id, follower.transport.LocalAddr(), &raft.RequestVoteRequest{RPCHeader: head, Term: term + 20,
				LastLogIndex: 1 << 40, LastLogTerm: 1 << 40, LeadershipTransfer: true}, &vote)
		}()
		time.Sleep(100 * time.Millisecond) // The follower is now writing the new term to disk.
		_ = other.transport.AppendEntries(follower.id, follower.transport.LocalAddr(), &raft.AppendEntriesRequest{RPCHeader: head, Term: term + 10}, &raft.AppendEntriesResponse{})
		if err := <-voted; err != nil || !vote.Granted {
			t.Fatalf("the vote: %+v, %v", vote, err)
		}
		if is := follower.raft.CurrentTerm(); is < term+20 {
			t.Errorf("a server that voted in term %d is in term %d", term+20, is)
		}
	})
}
