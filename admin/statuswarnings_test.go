package admin

import (
	"net/http"
	"strings"
	"testing"
)

func TestStatusIncludesTheWarnings(t *testing.T) {
	h := newFake().handler()
	h.Warnings = func() []string { return []string{"the budget was exhausted"} }
	code, body := ask(t, h, http.MethodGet, "/-/admin/v1/status")
	if code != http.StatusOK || !strings.Contains(body, "the budget was exhausted") {
		t.Errorf("the status is %d %s, want 200 with the warning", code, body)
	}
}
