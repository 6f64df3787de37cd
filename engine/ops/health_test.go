package ops

import (
	"slices"
	"testing"

	"github.com/ostraka/ostraka/upkeep/health"
)

func TestFollowerShowsTheProgressOfTheMover(t *testing.T) {
	pending := health.Job{Kind: health.KindMove, State: health.JobWaiting, Moves: 9}
	running := health.Job{Kind: health.KindMove, State: health.JobRunning, Phase: health.PhaseShards, Moves: 9, Shards: 70}
	earlier := health.Job{Kind: health.KindMove, State: health.JobDone, Phase: health.PhaseVerify}
	s := health.Status{Jobs: []health.Job{pending, earlier}}
	addNodeStatus(&s, "leader", &report{Status: health.Status{Jobs: []health.Job{running, earlier}}})
	addNodeStatus(&s, "follower", &report{Status: health.Status{Jobs: []health.Job{pending}}})
	if want := []health.Job{running, earlier}; !slices.Equal(s.Jobs, want) {
		t.Errorf("the jobs are %+v, want %+v", s.Jobs, want)
	}
}
