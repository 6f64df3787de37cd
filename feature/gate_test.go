package feature

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/upgrade"
)

type rootVerifier struct{}

func (rootVerifier) Verify(r *http.Request) (*auth.Request, error) {
	return &auth.Request{Identity: auth.Identity{Root: true, AccountID: "a"}, PayloadSHA256: "signed", Body: http.NoBody}, nil
}

func TestModuleWaitsForItsClusterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var finalized atomic.Bool
		var started atomic.Bool
		m := Module{
			Name: "example", Requires: new(upgrade.Feature),
			Routes: []admin.Route{
				admin.Get("example", "admin:GetExample", func(*http.Request) (int, error) { return 1, nil }),
				admin.Post("example/set", "admin:SetExample", func(*http.Request, *struct{}) (int, error) { return 1, nil }),
			},
			Jobs: []Job{func(context.Context) { started.Store(true) }},
		}.Gated(func(*upgrade.Feature) bool { return finalized.Load() })
		h := admin.New(admin.Config{Features: m.Routes, Verifier: rootVerifier{}, Decider: auth.RootOnly{}, Owner: "a"})
		status := func(method, path string) int {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest(method, adminapi.BasePath+path, nil))
			return w.Code
		}
		go m.Jobs[0](t.Context())
		for _, c := range []struct {
			finalized bool
			post      int
		}{{false, http.StatusPreconditionFailed}, {true, http.StatusOK}} {
			finalized.Store(c.finalized)
			time.Sleep(2 * versionPollInterval) // This sleep uses synctest's virtual clock.
			get, post := status("GET", "example"), status("POST", "example/set")
			if get != http.StatusOK || post != c.post || started.Load() != c.finalized {
				t.Errorf("finalized %v: GET %d, POST %d (want %d), job started: %v", c.finalized, get, post, c.post, started.Load())
			}
		}
	})
}
