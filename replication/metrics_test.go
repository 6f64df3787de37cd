package replication

import (
	"testing"
	"time"

	"github.com/ostraka/ostraka/replication/replicate"
)

func TestWatermarkMetricFollowsTheEvidence(t *testing.T) {
	answered := time.Unix(100, 0)
	for _, c := range []struct {
		name  string
		reach replicate.Reach
		want  int64
	}{
		{"reachable", replicate.Reach{Answered: answered}, 200},
		{"short outage", replicate.Reach{Failure: "refused", Answered: answered}, 200},
		{"overdue", replicate.Reach{Failure: "refused", Answered: answered, Overdue: true}, 100},
		{"overdue without any answer", replicate.Reach{Failure: "refused", Overdue: true}, 0},
		{"deleted bucket", replicate.Reach{Failure: "missing", Answered: answered, NoBucket: true}, 0},
	} {
		if got := watermarkGauge(time.Unix(200, 0), replicate.Evidence{Reach: c.reach}); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}
