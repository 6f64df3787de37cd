package commands

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func TestCanStopPrintsJSONForEveryResult(t *testing.T) {
	safe, unsafe := adminapi.StopCheck{Node: "a", Safe: true}, adminapi.StopCheck{Node: "a", Reasons: []string{"node b is offline"}}
	for _, c := range []struct {
		name      string
		responses []any
		flags     []string
		code      int
		unknown   bool
	}{
		{"safe", []any{safe}, nil, 0, false},
		{"not safe", []any{unsafe}, nil, 3, false},
		{"unavailable", []any{http.StatusServiceUnavailable}, nil, 3, true},
		{"safe after waiting", []any{http.StatusServiceUnavailable, unsafe, safe}, []string{"--wait"}, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			api := httptest.NewServer(&scripted{next: map[string][]any{"nodes/can-stop": c.responses}})
			defer api.Close()
			code, stdout, stderr := adminAt(t, api.URL, cli.Process{}, append([]string{"node", "can-stop", "a", "--json"}, c.flags...)...)
			var got adminapi.StopCheck
			if err := json.Unmarshal([]byte(stdout), &got); err != nil || code != c.code || got.Safe != (code == 0) || got.Unknown != c.unknown {
				t.Errorf("exit code %d, want %d; stdout %q (%v); stderr %q", code, c.code, stdout, err, stderr)
			}
		})
	}
}
