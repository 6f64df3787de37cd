package replication

import (
	"cmp"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// A transfer counts as progress only when it has finished. Without a bandwidth limit, a healthy one is
// assumed to send slowestRate bytes per second, and to take at most longestTransfer.
const (
	slowestRate     = 1 << 20
	longestTransfer = 24 * time.Hour
)

// work samples the backlog of each destination. Only the leader has the surveys.
func (s *Service) work() (list []doctor.Work) {
	for _, b := range object.NewReplicator(s.env.Engine.Objects).Buckets() {
		for _, survey := range s.sender.StatusesOf(b) {
			rule := b.Config.Replication().EnabledRule(survey.Destination)
			if rule == nil {
				continue
			}
			if w, ok := laneWork(&survey, rule.Bandwidth, s.sender.LaneError(b, survey.Destination)); ok {
				w.Tenant = s.isOfTenant(b)
				list = append(list, w)
			}
		}
	}
	return list
}

// laneWork returns the sample for a survey. ok is false if the lane is paused or has nothing to send.
func laneWork(survey *replicate.Status, bandwidth int64, laneError string) (w doctor.Work, ok bool) {
	if survey.Paused != "" || survey.Pending <= survey.Failed {
		return w, false
	}
	remote, _, _ := strings.Cut(survey.Destination, "/")
	w = doctor.Work{
		Kind:      doctor.ReplicationWork,
		Remote:    remote,
		Name:      "bucket " + survey.Bucket + " to " + survey.Destination,
		Counters:  [4]int64{survey.Oldest.Unix()},
		Backlog:   survey.Pending,
		LastError: cmp.Or(laneError, survey.Problem()),
		Allowance: min(time.Duration(survey.Bytes/slowestRate)*time.Second, longestTransfer),
	}
	if bandwidth > 0 {
		const longest = 365 * 24 * 60 * 60 // seconds; prevents an overflow
		w.Allowance += time.Duration(min(survey.Bytes/bandwidth, longest)) * time.Second
	}
	if survey.Backfilling { // The backlog can grow faster than it is sent.
		w.Counters[1] = survey.Pending
	} else if !survey.Oldest.IsZero() {
		w.Lag = survey.Surveyed.Sub(survey.Oldest)
	}
	return w, true
}
