package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func TestProgressLinesFitAndReach100PercentOnlyAtTheEnd(t *testing.T) {
	for done := int64(-5); done <= 120; done++ {
		for _, total := range []int64{0, 1, 50, 100} {
			j := adminapi.Job{Kind: "check", State: "running", Done: done, Total: total}
			line := progressLine(&j, 60)
			if len(line) > 60 || strings.Contains(line, "100.0%") || !strings.Contains(line, "]") {
				t.Errorf("%d of %d: the progress line is %q, want a bar of at most 60 columns below 100 percent", done, total, line)
			}
		}
	}
	move := adminapi.Job{Kind: "move", State: "running", Moves: 6826, MovesDone: 12, Swaps: 56, LongestPause: 1.234}
	const want = "requests were paused for at most 1.23 s at a time"
	if got := DescribeJob(&move); !strings.Contains(got, want) || !strings.Contains(got, "12 of 6,826 moves") {
		t.Errorf("%q, want the positions and %q", got, want)
	}
	for d, want := range map[time.Duration]string{-1: "0s", 1500 * time.Millisecond: "1.5s", 59 * time.Second: "59s", 90 * time.Second: "1m30s",
		3*time.Hour + 7*time.Minute: "3h07m", 50 * time.Hour: "2d02h"} {
		if got := Duration(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}
