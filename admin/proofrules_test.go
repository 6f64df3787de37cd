package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
)

type strictServer struct{}

func (strictServer) Verify(h http.Header) bool          { return h.Get("Proof") != "" }
func (strictServer) WhyRequired(context.Context) string { return "a window is strict" }
func (strictServer) Drive() string                      { return "/mnt/drive 1" }

type rootSigner struct{}

func (rootSigner) Verify(r *http.Request) (*auth.Request, error) {
	return &auth.Request{Identity: auth.Identity{Root: true, AccountID: "a"}, PayloadSHA256: "signed", Body: r.Body}, nil
}

func TestUnclassifiedRouteRequiresAProof(t *testing.T) {
	route := Post("new", "admin:New", func(*http.Request, *struct{}) (int, error) { return 1, nil })
	h := New(Config{Features: []Route{route}, Verifier: rootSigner{}, Decider: auth.RootOnly{}, Owner: "a", Proof: strictServer{}})
	send := func(proof string) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodPost, adminapi.BasePath+"new", nil)
		r.Header.Set("Proof", proof)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	if w := send(""); w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "--server-drive '/mnt/drive 1'") {
		t.Errorf("without a proof: %d %s", w.Code, w.Body)
	}
	if w := send("valid"); w.Code != http.StatusOK {
		t.Errorf("with a proof: %d %s", w.Code, w.Body)
	}
}
