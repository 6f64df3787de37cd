package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func TestActivityAddsUpPagesAndPrintsTimesForTheRewind(t *testing.T) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	first := noon.Add(time.Minute + 1500*time.Microsecond)
	var total adminapi.RewindActivity
	total.Add(adminapi.ActivityHour{Hour: noon, First: noon.Add(time.Hour / 2), Replaced: 1200})
	total.Add(adminapi.ActivityHour{Hour: noon.Add(-time.Hour), First: noon.Add(-time.Hour), Deleted: 1})
	total.Add(adminapi.ActivityHour{Hour: noon, First: first, Replaced: 1, Deleted: 2})

	var out strings.Builder
	if err := printActivity(&out, total.Hours, time.FixedZone("", 3600)); err != nil {
		t.Fatal(err)
	}
	row := strings.Fields(strings.Split(out.String(), "\n")[2])
	if got, want := strings.Join(row, " "), "2026-03-01 13:00 2026-03-01T13:01:00.001+01:00 1,201 2 "+strings.Repeat("#", activityBarWidth); got != want {
		t.Fatalf("the second row is %q, want %q", got, want)
	}
	if to, err := cli.ParsePastTime(row[2], time.Now()); err != nil || !to.Equal(first.Truncate(time.Millisecond)) {
		t.Errorf("--to %s means %v, %v; want %v", row[2], to, err, first)
	}
}
