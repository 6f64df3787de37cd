package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// refusing is a Decider that denies every request and records the requested actions.
type refusing struct{ asked []auth.Action }

func (f *refusing) Decide(_ context.Context, r *auth.AccessRequest) error {
	from, _ := r.Keys.ConditionKey("aws:SourceIp")
	if r.Resource != (auth.Resource{ARN: storeARN, Owner: "a"}) || !slices.Equal(from, []string{"192.0.2.1"}) {
		// Allow a request with the wrong resource or source IP, which makes the test fail.
		return nil
	}
	f.asked = append(f.asked, r.Action)
	return errs.E("test", errs.Denied, "no")
}

func TestEachRouteNeedsItsAction(t *testing.T) {
	by := &refusing{}
	f := newFake()
	h := f.handler()
	h.Decider = by
	for _, x := range h.Routes() {
		if x.disabled {
			continue
		}
		by.asked = nil
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(x.Method, adminapi.BasePath+x.Path, http.NoBody))
		if w.Code != http.StatusForbidden || !slices.Equal(by.asked, []auth.Action{x.Action}) || !strings.HasPrefix(string(x.Action), "admin:") {
			t.Errorf("%s %s: status %d after asking for %q; want 403 after %q", x.Method, x.Path, w.Code, by.asked, x.Action)
		}
	}
}

func TestOnlyTheOperatorsRootUserIsAllowedByDefault(t *testing.T) {
	for _, c := range []struct {
		name   string
		id     auth.Identity
		status int
	}{
		{"its root", auth.Identity{Root: true, AccountID: "a"}, http.StatusOK},
		{"a user of the account", auth.Identity{AccountID: "a", UserName: "eve"}, http.StatusForbidden},
		{"the root of another account", auth.Identity{Root: true, AccountID: "b"}, http.StatusForbidden},
		{"nobody", auth.Identity{Anonymous: true}, http.StatusForbidden},
		{"nobody who says he is", auth.Identity{Anonymous: true, Root: true, AccountID: "a"}, http.StatusForbidden},
	} {
		f := newFake()
		f.id = c.id
		w := httptest.NewRecorder()
		f.handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, adminapi.BasePath+"status", http.NoBody))
		if w.Code != c.status {
			t.Errorf("%s: %d, want %d: %s", c.name, w.Code, c.status, w.Body)
		}
	}
}
