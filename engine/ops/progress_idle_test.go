package ops

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// A whole server polls its drives every second, which makes 60 days too expensive even in virtual time.
// This test therefore runs only the background work.
func TestSixtyIdleDaysOfBackgroundWorkCauseNoFinding(t *testing.T) {
	const day = 24 * time.Hour
	for _, window := range []string{"", "22:00-04:00"} {
		var warnings strings.Builder
		w := upkeeptest.New(t, object.Unversioned)
		w.Fill(7)
		w.Rewire(func(c *upkeep.Config) {
			c.CheckEvery = 7 * day
			c.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		})
		w.Healer.Configure(health.Settings{Window: window})
		var stalls doctor.Stalls
		checks := map[time.Time]bool{}
		for hour := 0; hour < 60*24; hour += 3 {
			w.Pass(3 * time.Hour)
			w.Heal()
			status := w.Check()
			checks[status.Verified] = true
			sources := JobSources{Local: status, Cluster: w.Healer.Status, Leads: true, InWindow: w.Healer.InWindow()}
			stalls.Observe(w.Clock.Now(), SampleJobs(sources))
			if list := stalls.List(); len(list)+len(status.WindowWarnings)+status.Failing+warnings.Len() > 0 {
				t.Fatalf("window %q, hour %d: the stalls are %+v, the status is %+v, and the log is %q",
					window, hour, list, status, &warnings)
			}
		}
		if len(checks) < 8 {
			t.Errorf("window %q: only %d integrity checks have run", window, len(checks))
		}
	}
}
