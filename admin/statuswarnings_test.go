package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/upkeep/health"
)

func TestStatusIncludesTheWarnings(t *testing.T) {
	h := newFake().handler()
	h.Warnings = func() []string { return []string{"the budget was exhausted"} }
	code, body := ask(t, h, http.MethodGet, "/-/admin/v1/status")
	if code != http.StatusOK || !strings.Contains(body, "the budget was exhausted") {
		t.Errorf("the status is %d %s, want 200 with the warning", code, body)
	}
}

func TestHealStatusShowsJoinedErrorsOnOneLine(t *testing.T) {
	f := newFake()
	f.heal.LastErr = "drive 1 is offline\ndrive 2 is full"
	f.heal.Jobs = []health.Job{{LastErr: f.heal.LastErr}}
	code, body := ask(t, f.handler(), http.MethodGet, "/-/admin/v1/heal")
	const want = "drive 1 is offline; drive 2 is full"
	if code != http.StatusOK || strings.Count(body, want) != 2 {
		t.Errorf("the heal status is %d %s, want 200 with %q as the last error and as the job's error", code, body, want)
	}
}
