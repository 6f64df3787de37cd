package replication

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/replication/replicate"
)

func TestALaneStallsOnlyIfItCouldSend(t *testing.T) {
	for name, test := range map[string]struct {
		survey    replicate.Status
		bandwidth int64
		want      bool
	}{
		"a backlog":           {survey: replicate.Status{Pending: 2}, want: true},
		"no backlog":          {},
		"only failed changes": {survey: replicate.Status{Pending: 2, Failed: 2}},
		"a paused bucket":     {survey: replicate.Status{Pending: 2, Paused: "restored"}},
		"a large object":      {survey: replicate.Status{Pending: 1, Bytes: 1 << 40}},
		"a bandwidth limit":   {survey: replicate.Status{Pending: 1, Bytes: 10 << 20}, bandwidth: 1 << 10},
	} {
		var stalls doctor.Stalls
		if w, ok := laneWork(&test.survey, test.bandwidth, ""); ok {
			stalls.Observe(time.Unix(0, 0), []doctor.Work{w})
			stalls.Observe(time.Unix(3600, 0), []doctor.Work{w})
		}
		if got := len(stalls.List()) > 0; got != test.want {
			t.Errorf("%s: stalled after an hour: %t, want %t", name, got, test.want)
		}
	}
}

func TestALaneLagsOnlyAfterItsBackfill(t *testing.T) {
	for backfilling, want := range map[bool]time.Duration{false: time.Hour, true: 0} {
		survey := replicate.Status{Pending: 1, Oldest: time.Unix(0, 0), Surveyed: time.Unix(3600, 0), Backfilling: backfilling}
		if w, _ := laneWork(&survey, 0, ""); w.Lag != want {
			t.Errorf("backfilling %t: the lag is %v, want %v", backfilling, w.Lag, want)
		}
	}
}
