package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// A leader that shuts down cleanly hands over leadership, so the other voters do not have to wait
// for an election timeout.
func TestClosingLeaderTransfersLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "", "", "")
		defer stopAll(list)
		for round := range 3 {
			gone := leading(list)
			begun := time.Now()
			gone.Close()
			if took := time.Since(begun); took >= raftHeartbeatTimeout {
				t.Errorf("round %d: closing the leader took %v", round, took)
			}
			gone.stop()
			time.Sleep(raftHeartbeatTimeout / 2) // This is half of the shortest election timeout.
			next := leading(list)
			if next == nil {
				t.Fatalf("round %d: no leader %v after the leader started to close", round, time.Since(begun))
			}
			createOn(t, next, "after-"+string(rune('a'+round)))
			gone.run(t)
			settled(t)
		}
		for _, p := range list {
			wantBuckets(t, p, 3)
		}
	})
}
