package admin

import (
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
)

// fixedChecks implements the read-only methods of Restarts.
type fixedChecks struct {
	Restarts
	checks []adminapi.StopCheck
}

func (f fixedChecks) CanStopEach(context.Context) ([]adminapi.StopCheck, error) { return f.checks, nil }

func (f fixedChecks) CanStop(_ context.Context, node string) (adminapi.StopCheck, error) {
	for _, c := range f.checks {
		if c.Node == node {
			return c, nil
		}
	}
	return adminapi.StopCheck{}, errs.E("test", errs.NotFound, "no such node")
}

func TestUnsignedCanStopCheck(t *testing.T) {
	safe, unsafe := adminapi.StopCheck{Node: "a", Safe: true}, adminapi.StopCheck{Node: "b", Reasons: []string{"node a is catching up"}}
	both := fixedChecks{checks: []adminapi.StopCheck{safe, unsafe}}
	for _, c := range []struct {
		restarts Restarts
		node     string
		status   int
	}{
		{both, "a", 200}, {both, "b", 412}, {both, "unknown", 412}, {both, "", 412},
		{fixedChecks{checks: []adminapi.StopCheck{safe}}, "", 200}, {nil, "", 412},
	} {
		for _, details := range []bool{true, false} {
			h := newFake().handlerOf(layoutOf(t, erasure.Profile{Data: 1, Parity: 1}, 2), func(cfg *Config) {
				cfg.Restarts, cfg.MetricsAllowed = c.restarts, func(*http.Request) bool { return details }
			})
			status, body := ask(t, h, http.MethodGet, CanStopPath+"?node="+c.node)
			if status != c.status || strings.Contains(body, "reasons") != (details && status != 200) {
				t.Errorf("node %q, details %v: %d %s, want %d", c.node, details, status, body, c.status)
			}
		}
	}
}
