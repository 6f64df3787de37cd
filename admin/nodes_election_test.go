package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/cluster"
)

func TestDiagnosisWaitsOnlyForAnElectionThatCanSucceed(t *testing.T) {
	for name, c := range map[string]struct {
		running        int
		election, wait time.Duration
		wantLeader     bool
	}{
		"quick election":  {running: 2, election: time.Second, wait: time.Second, wantLeader: true},
		"failed election": {running: 2, election: time.Hour, wait: electionWait},
		"too few voters":  {running: 1, election: time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			h := new(Handler)
			h.Voters = func() []cluster.Voter { return []cluster.Voter{{Here: true}, {Here: c.running > 1}, {}} }
			h.Config.NoLeader = func() string {
				if time.Since(start) < c.election {
					return "drive 3 is offline"
				}
				return ""
			}
			if why := h.noLeaderAfterElection(t.Context()); (why == "") != c.wantLeader || time.Since(start) != c.wait {
				t.Errorf("%s: got %q after %v, want a leader: %t, after %v", name, why, time.Since(start), c.wantLeader, c.wait)
			}
		})
	}
}
