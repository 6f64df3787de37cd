package peer

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// stubFinalizer fails with a fixed error.
type stubFinalizer struct {
	admin.Finalizer
	err error
}

func (f stubFinalizer) Finalize(context.Context) error { return f.err }

func TestGatewayDoesNotRepeatAnOlderNodesFinalizeSuccess(t *testing.T) {
	older := errs.E("test", errs.Precondition, "node n2 runs an older version")
	for _, c := range []struct {
		path      string
		status    int
		own, want error
	}{
		{"cluster/finalize", http.StatusOK, older, older},
		{"cluster/finalize", http.StatusOK, nil, nil},
		// The node's error response is forwarded unchanged.
		{"cluster/finalize", http.StatusForbidden, older, nil},
		{"heal/start", http.StatusOK, older, nil},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, adminapi.BasePath+c.path, nil)
		got := confirmFinalized(r, &proxyMessage{Status: c.status}, stubFinalizer{err: c.own})
		if !errors.Is(got, c.want) {
			t.Errorf("%s responded with %d: got %v, want %v", c.path, c.status, got, c.want)
		}
	}
}
