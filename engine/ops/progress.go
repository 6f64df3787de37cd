package ops

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Jobs count their progress in pages of records. A page may take pageTime, and longer at a rate limit,
// in which case it is assumed to have up to pageBytes.
const (
	pageTime  = 90 * time.Minute
	pageBytes = 64 << 30
)

// JobSources is the input of SampleJobs.
type JobSources struct {
	Local    health.Status
	Cluster  func() health.Status // queries all nodes
	Leads    bool
	InWindow bool
	Written  int64 // shards that this process has rebuilt
}

// SampleJobs returns the jobs that this process watches, and that are expected to make progress.
func SampleJobs(in JobSources) (list []doctor.Work) {
	if in.Local.Settings.Paused {
		return nil
	}
	allowance := pageTime
	if rate := in.Local.Settings.Rate; rate > 0 {
		allowance += time.Duration(pageBytes/rate) * time.Second
	}
	isActive := func(kinds ...string) func(health.Job) bool {
		return func(j health.Job) bool { return j.State != health.JobDone && slices.Contains(kinds, j.Kind) }
	}
	for _, j := range in.Local.Jobs {
		w := doctor.Work{Allowance: allowance}
		switch {
		case j.State == health.JobDone:
			continue
		case j.Kind == health.KindRebuild:
			w.Kind = doctor.RebuildWork
			w.Name = "new " + adminapi.Numbered([]uint16{j.Drive})
			w.Counters[3] = in.Written
		case j.Kind == health.KindMove && in.Leads:
			w.Kind = doctor.PlanWork
			if j.Phase == "" { // Another process runs the plan.
				jobs := in.Cluster().Jobs
				if i := slices.IndexFunc(jobs, isActive(health.KindMove)); i >= 0 {
					j = jobs[i]
				}
			}
			w.Counters[3] = int64(j.MovesDone) + j.Transferred
		case j.Kind == health.KindCheck && in.Leads:
			w.Kind = doctor.CheckWork
			comesFirst := isActive(health.KindRebuild, health.KindMove)
			if j.State == health.JobWaiting && (!in.InWindow || slices.ContainsFunc(in.Cluster().Jobs, comesFirst)) {
				continue
			}
		default:
			continue
		}
		// The start distinguishes a job from its predecessor, whose counters were higher.
		w.Phase = j.Begun.UTC().Format(time.RFC3339Nano) + " " + j.Phase
		w.LastError = j.LastErr
		copy(w.Counters[:], []int64{j.Done, j.Shards, j.Bytes})
		list = append(list, w)
	}
	return list
}

// FailingScrubs returns the scrubs whose last step has failed. The others may wait for their schedule.
func FailingScrubs(scrubs []health.ScrubStatus) (list []doctor.Work) {
	for _, scrub := range scrubs {
		if scrub.LastErr != "" && scrub.State != health.JobPaused {
			list = append(list, doctor.Work{
				Kind:      doctor.ScrubWork,
				Name:      adminapi.Numbered([]uint16{scrub.Drive}),
				Counters:  [4]int64{scrub.Shards, scrub.Bytes},
				LastError: scrub.LastErr,
			})
		}
	}
	return list
}
