package peer

import (
	"context"
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/rpc"
)

// oneRoute is an AdminHandler with the same route for every request.
type oneRoute struct {
	http.HandlerFunc
	route admin.Route
}

func (h oneRoute) RouteOf(*http.Request) admin.Route { return h.route }

func TestForwardedRequestsKeepTheirTLSVersion(t *testing.T) {
	var got *tls.ConnectionState
	node := new(Proxy)
	node.ServeAdmin(oneRoute{HandlerFunc: func(w http.ResponseWriter, r *http.Request) {
		got = r.TLS
		w.WriteHeader(http.StatusOK)
	}})
	r := httptest.NewRequest(http.MethodPost, adminapi.BasePath+"rewinds/start", http.NoBody)
	r.TLS = &tls.ConnectionState{Version: tls.VersionTLS13}
	_, err := exchange(t.Context(), requestMessage(r, nil), func(ctx context.Context, _ rpc.Method, payload []byte) ([]byte, error) {
		return node.serveForwarded(ctx, payload)
	})
	if err != nil || got == nil || got.Version != tls.VersionTLS13 {
		t.Errorf("the node got the connection state %+v, %v, want TLS 1.3", got, err)
	}
}
