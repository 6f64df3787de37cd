package server

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/s3api/archive"
)

// The APIs other than S3 do not query drives before they decide. In a cluster, they first prove that the
// local copy of the control plane is current.

// essentialWait is how long a request that must work without any quorum waits for that proof.
const essentialWait = 2 * time.Second

// essentialRoutes lists the admin routes that any authorized caller can use without a quorum.
var essentialRoutes = []string{"info", "status", "history", "drives", "nodes", "nodes/can-stop", "nodes/can-stop/all", "layout", "heal", "may", "recover"}

// settingsGuard makes requests wait for current settings. Its zero value, for a standalone server, does
// nothing.
type settingsGuard struct {
	source   freshness.Source
	operator string // canonical ID of the operator's account
}

type provenKey struct{}

// configure makes a verifier prove the settings before it accepts a signature.
func (g settingsGuard) configure(c auth.Config) auth.Config {
	if g.source != nil {
		c.Refresh = g.refresh
	}
	return c
}

// refresh implements auth.Config.Refresh.
func (g settingsGuard) refresh(r *http.Request, id *auth.Identity) error {
	ctx := r.Context()
	if ctx.Value(provenKey{}) != nil {
		return nil
	}
	if !g.isEssential(r.URL.Path, id) {
		return g.source.Prove(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, essentialWait)
	defer cancel()
	_ = g.source.Prove(ctx) // Without a quorum, the local state decides.
	return nil
}

// isEssential reports whether a request may be needed to diagnose or repair a cluster that has no quorum.
// The operator's root user can use the whole admin API, for example to accept a loss.
func (g settingsGuard) isEssential(path string, id *auth.Identity) bool {
	route, isAdmin := strings.CutPrefix(path, adminapi.BasePath)
	return isAdmin && !strings.HasPrefix(path, archive.Path) && (id.Root && id.AccountID == g.operator || slices.Contains(essentialRoutes, route))
}

// mount proves the settings before a feature.Mount sees a request, because a Mount can have credentials
// of its own. The error has the format of the Iceberg catalog.
func (g settingsGuard) mount(next http.Handler) http.Handler {
	if g.source == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := g.source.Prove(r.Context())
		if err == nil {
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), provenKey{}, true)))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		failure := map[string]any{"message": errs.Public(err), "type": "ServiceUnavailableException", "code": http.StatusServiceUnavailable}
		_ = json.NewEncoder(w).Encode(map[string]any{"error": failure}) // The client may have disconnected.
	})
}

// addSettingsMetrics adds the metrics that show whether this process has current settings.
func addSettingsMetrics(m *admin.Metrics, control *cluster.Control) {
	m.Gauge("ostraka_control_plane_lag_seconds", "How long this process has failed to fetch a configuration change that another node has.",
		func() int64 { return int64(control.Follower.Lag().Seconds()) })
	m.Gauge("ostraka_settings_unconfirmed", "1 if too few drives have stored an acknowledged change of access or bucket settings.", func() int64 {
		if control.State().HasUnconfirmedSettings() {
			return 1
		}
		return 0
	})
}
