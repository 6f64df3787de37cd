package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/s3api/archive"
)

// provingSource is a freshness.Source that only proves.
type provingSource struct {
	freshness.Source
	prove func() error
}

func (s provingSource) Prove(context.Context) error { return s.prove() }

// identityKeys is a key source in which every secret is "secret".
type identityKeys map[string]auth.Identity

func (k identityKeys) Secret(_ context.Context, key string) (string, auth.Identity, bool) {
	id, ok := k[key]
	return "secret", id, ok
}

func verifySigned(t *testing.T, g settingsGuard, keys identityKeys, key, path string) error {
	t.Helper()
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if err := auth.SignRequest(r, auth.Credentials{AccessKeyID: key, Secret: "secret"}, "us-east-1", "s3", auth.HashPayload(nil), time.Now()); err != nil {
		t.Fatal(err)
	}
	_, err := auth.NewVerifier(g.configure(auth.Config{Keys: keys})).Verify(r)
	return err
}

func TestOtherAPIsRejectAKeyThatAnotherNodeHasRevoked(t *testing.T) {
	for _, path := range []string{"/", adminapi.BasePath + "usage", adminapi.BasePath + "status"} {
		keys := identityKeys{"USER": {AccountID: "operator"}}
		g := settingsGuard{provingSource{prove: func() error { clear(keys); return nil }}, "operator"}
		if err := verifySigned(t, g, keys, "USER", path); auth.ReasonOf(err) != auth.ReasonInvalidAccessKeyID {
			t.Errorf("%s: got %v, want an invalid access key", path, err)
		}
	}
}

func TestOnlyEssentialRequestsWorkWithoutAQuorum(t *testing.T) {
	keys := identityKeys{"ROOT": {AccountID: "operator", Root: true}, "USER": {AccountID: "operator"}, "TENANT": {AccountID: "tenant", Root: true}}
	g := settingsGuard{provingSource{prove: func() error { return errs.E("test", errs.Unavailable, "no quorum") }}, "operator"}
	for _, c := range []struct {
		key, path string
		works     bool
	}{
		{"USER", adminapi.BasePath + "status", true}, {"USER", adminapi.BasePath + "recover", true}, {"ROOT", adminapi.BasePath + "drives/give-up", true},
		{"USER", adminapi.BasePath + "state", false}, {"TENANT", adminapi.BasePath + "usage/mine", false}, {"ROOT", archive.Path, false}, {"ROOT", "/", false},
	} {
		if err := verifySigned(t, g, keys, c.key, c.path); c.works && err != nil || !c.works && auth.ReasonOf(err) != auth.ReasonUnavailable {
			t.Errorf("%s on %s: error %v, want it to work: %v", c.key, c.path, err, c.works)
		}
	}
	w := httptest.NewRecorder()
	if g.mount(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/_iceberg/v1/config", nil)); w.Code != http.StatusServiceUnavailable {
		t.Errorf("a mount responds with %d, want 503", w.Code)
	}
}
