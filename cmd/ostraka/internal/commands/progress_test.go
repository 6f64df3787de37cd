package commands

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

// The check that follows a rebuild or an outage is not listed as a job.
func TestWatchingContinuesWhileTheStateIsWorking(t *testing.T) {
	const why = "drives were offline, and their contents have not been checked yet"
	h := httptest.NewServer(&scripted{next: map[string][]any{"drives": {adminapi.DriveList{}},
		"heal": {adminapi.HealStatus{State: "working", Why: []string{why}}, adminapi.HealStatus{State: "healthy"}}}})
	defer h.Close()
	code, out, stderr := adminAt(t, h.URL, cli.Process{}, "heal", "status", "--watch")
	if code != 0 || !strings.Contains(out, why) || !strings.Contains(out, "healthy") {
		t.Errorf("code %d, printed %q and %q; want the reason to wait, and then the healthy state", code, out, stderr)
	}
}
