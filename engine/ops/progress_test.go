package ops

import (
	"testing"

	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/upkeep/health"
)

func TestTransferredRepairsAreProgressOfAPlan(t *testing.T) {
	counters := func(transferred int64) [4]int64 {
		move := health.Job{Kind: health.KindMove, State: health.JobRunning, Phase: health.PhaseMembership, Transferred: transferred}
		return SampleJobs(JobSources{Leads: true, Local: health.Status{Jobs: []health.Job{move}}})[0].Counters
	}
	if before, after := counters(1), counters(2); before == after {
		t.Errorf("the counters stay at %v", after)
	}
}

func TestOnlyJobsThatCanProceedAreSampled(t *testing.T) {
	check := health.Job{Kind: health.KindCheck, State: health.JobWaiting, LastErr: "x"}
	rebuild := health.Job{Kind: health.KindRebuild, State: health.JobRunning}
	move := health.Job{Kind: health.KindMove, State: health.JobWaiting}
	for name, test := range map[string]struct {
		in            JobSources
		local, remote []health.Job
		want          string
	}{
		"a failing check":           {JobSources{Leads: true, InWindow: true}, []health.Job{check}, nil, doctor.CheckWork + "x"},
		"a closed window":           {JobSources{Leads: true}, []health.Job{check}, nil, ""},
		"a rebuild on another node": {JobSources{Leads: true, InWindow: true}, []health.Job{check}, []health.Job{rebuild}, ""},
		"a follower":                {JobSources{InWindow: true}, []health.Job{check, move, rebuild}, nil, doctor.RebuildWork},
		"a pause": {JobSources{Local: health.Status{Settings: health.Settings{Paused: true}}},
			[]health.Job{rebuild}, nil, ""},
		"a plan on another node": {JobSources{Leads: true}, []health.Job{move},
			[]health.Job{{Kind: health.KindMove, LastErr: "y"}}, doctor.PlanWork + "y"},
	} {
		test.in.Local.Jobs = test.local
		test.in.Cluster = func() health.Status { return health.Status{Jobs: test.remote} }
		got := ""
		for _, w := range SampleJobs(test.in) {
			got += w.Kind + w.LastError
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}
