package server

import (
	"math"
	"os"
	"testing"
	"time"

	"github.com/ostraka/ostraka/feature/traffic"
	"github.com/ostraka/ostraka/s3api"
)

// recordedRequests waits until the history ends with the counters of a new process, which are zero,
// and returns the number of requests in it.
func recordedRequests(t *testing.T, s *stack) int {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(time.Millisecond) {
		c := s.admin.History.Counts(time.Now(), time.Hour)
		last := len(c.Counts) - 1
		if last >= 0 && c.Counts[last][0] == 0 {
			return int(math.Round(c.Counts[last][0] - c.Counts[0][0]))
		}
	}
	t.Fatal("the history has no sample")
	return 0
}

func TestTrafficHistorySurvivesCleanRestarts(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir(), t.TempDir(), t.TempDir()}
	for run := range 3 {
		if run == 2 { // One of the copies is lost.
			mustSucceed(t, os.RemoveAll(dirs[0]))
		}
		s := opened(t, setRootKeys, dirs...)
		if got, want := recordedRequests(t, s), 5*run; got != want {
			t.Errorf("run %d starts with %d requests, want %d", run, got, want)
		}
		for range 5 {
			s.metrics.Observe(t.Context(), &s3api.Record{Operation: "GetObject", Status: 200})
		}
		s.admin.History.Keep(time.Now())

		// A crash must not bring back an outdated history, and sampling must not write.
		for _, d := range s.drives.Open() {
			if saved, err := d.Job(t.Context(), traffic.Job); saved != nil || err != nil {
				t.Errorf("run %d: drive %d of a running server has a saved history (error: %v)", run, d.Num(), err)
			}
		}
		mustClose(t, s)
	}
}
