package monitor

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestFindingHistoryShowsWhenProblemsEnded(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2027, 1, 2, hour, 0, 0, 0, time.UTC) }
	var out strings.Builder
	err := printFindingHistory(&out, &adminapi.FindingHistory{Findings: []adminapi.FindingRecord{
		{Code: "CLEARED", Appeared: at(1), Cleared: new(at(4)), Summary: "Drive 3 at /mnt/d3 is offline."},
		{Code: "RETURNED", Appeared: at(5), AbsentSince: new(at(6))},
		{Code: "EVENT", Appeared: at(7), Event: "x"},
		{Code: "CURRENT", Appeared: at(8)},
	}})
	want := regexp.MustCompile(`\n.*08:00:00 UTC +ongoing .*CURRENT.*\n.*07:00:00 UTC +- +- .*EVENT.*\n` +
		`.*06:00:00 UTC +1h00m .*RETURNED.*\n.*01:00:00 UTC .*04:00:00 UTC +3h00m .*CLEARED +Drive 3 at /mnt/d3 is offline`)
	if err != nil || !want.MatchString(out.String()) {
		t.Errorf("got %v and\n%s\nwant a match of %s", err, &out, want)
	}
}
