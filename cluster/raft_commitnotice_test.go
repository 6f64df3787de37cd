package cluster

import (
	"testing"
	"testing/synctest"
	"time"
)

// All voters must learn of a committed change immediately, without waiting for Raft's next periodic
// commit notification.
func TestAllVotersLearnOfACommitImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, list := testCluster(t, "", "", "")
		defer stopAll(list)
		leader := leading(list)
		for i, p := range list {
			begun := time.Now()
			createOn(t, p, "bucket-"+string(rune('a'+i)))
			if took := time.Since(begun); took > 20*time.Millisecond {
				t.Errorf("a change on process %d (leader: %t) took %v", i, p == leader, took)
			}
		}
	})
}
