package server

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
)

// Every route of a node must be forwarded by a gateway, be local by design (see admin.Route), or
// be rejected because it carries secrets. The requests are invalid, so that they change nothing.
func TestGatewayHandlesEveryAdminRoute(t *testing.T) {
	t.Parallel()
	node, cfg := oneNode(t)
	gateway := gatewayOf(t, cfg)
	send := func(to *stack, x admin.Route) (int, string) {
		target, body := adminapi.BasePath+x.Path+"?no-such-parameter=1", ""
		if x.Method == http.MethodPost {
			target, body = adminapi.BasePath+x.Path, `{"no_such_field": 1}`
		}
		r := httptest.NewRequest(x.Method, "http://localhost"+target, strings.NewReader(body))
		r.RequestURI = target
		keys := auth.Credentials{AccessKeyID: cfg.RootAccessKey, Secret: string(cfg.RootSecretKey)}
		if err := auth.SignRequest(r, keys, cfg.Region, "s3", auth.HashPayload([]byte(body)), time.Now()); err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		to.handler.ServeHTTP(w, r)
		return w.Code, w.Body.String()
	}
	// These routes must stay secret, so the list is independent of their declarations.
	unseen := strings.Fields(`keys/rotate cluster/rotate master-keys/export master-keys/import accounts/create accounts/key
		state/apply backup restore notify/put remotes/set remotes/set-keys`)
	for _, x := range node.admin.Routes() {
		wantStatus, want := send(node, x)
		switch {
		case x.Secret:
			unseen = slices.DeleteFunc(unseen, func(path string) bool { return path == x.Path })
			wantStatus, want = http.StatusPreconditionFailed, "send the request to a storage node, such as "
			if x.AcceptsForwarded() {
				t.Errorf("%s carries secrets, but a node accepts it from a gateway", x.Path)
			}
		case wantStatus == http.StatusOK || wantStatus == http.StatusForbidden:
			t.Errorf("%s %s: the node responded with %d to an invalid request: %s", x.Method, x.Path, wantStatus, want)
		}
		// The gateway may not have discovered the node yet.
		status, got := send(gateway, x)
		for end := time.Now().Add(time.Minute); (status != wantStatus || !strings.Contains(got, want)) && time.Now().Before(end) && !t.Failed(); {
			<-time.After(50 * time.Millisecond)
			status, got = send(gateway, x)
		}
		if status != wantStatus || !strings.Contains(got, want) {
			t.Errorf("%s %s through a gateway: %d %s, want %d %s", x.Method, x.Path, status, got, wantStatus, want)
		}
	}
	if len(unseen) > 0 {
		t.Errorf("the routes %v carry secrets, but are not marked with WithSecrets", unseen)
	}
}
