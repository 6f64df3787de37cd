package admin

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
)

func TestDriveRequestsRunOnTheDrivesNode(t *testing.T) {
	storage := []string{"storage"}
	nodes := []adminapi.NodeStatus{
		{ID: "01", Name: "a", Roles: storage, State: "alive", Self: true, Members: []uint16{1, 2}},
		{ID: "02", Name: "b", Roles: storage, State: "alive", Members: []uint16{3, 4}, Away: []uint16{3},
			Drives: []adminapi.DriveStatus{{Path: "/d1", State: "empty"}, {Path: "/only-b", State: "online"}}},
		{ID: "03", Name: "c", Roles: storage, State: "alive", Members: []uint16{5}, Drives: []adminapi.DriveStatus{{Path: "/d1", State: "online"}}},
		{ID: "04", Name: "d", Roles: storage, State: "failed", Members: []uint16{6}},
	}
	for _, c := range []struct {
		name, target, body string
		hop                Hop
		relayedTo          string
		status             int
		has                string
	}{
		{"by number", "drives/quarantine", `{"drive": 5}`, Direct, "c", 200, "remote"},
		{"by unique path", "drives/reopen", `{"path": "/only-b"}`, Direct, "b", 200, "remote"},
		{"by node name", "drives/add", `{"path": "/d1", "node": "c"}`, Direct, "c", 200, "remote"},
		{"by node ID", "drives/release", `{"path": "/d1", "node": "02"}`, ViaGateway, "b", 200, "remote"},
		{"a shared path means this node", "drives/reopen", `{"path": "/d1"}`, Direct, "", 200, `"drive": 1`},
		{"a shared path through a gateway", "drives/reopen", `{"path": "/d1"}`, ViaGateway, "", 400, "(a, b, c): select one with --node"},
		{"a replacement finds the failed drive", "drives/replace", `{"path": "/d1"}`, ViaGateway, "b", 200, "remote"},
		{"a replacement follows the old drive", "drives/replace", `{"path": "/d1", "old": 5}`, Direct, "c", 200, "remote"},
		{"contradictory node", "drives/release", `{"drive": 5, "node": "b"}`, Direct, "", 400, "belongs to node c"},
		{"unknown node", "drives/release", `{"path": "/d1", "node": "x"}`, Direct, "", 404, "no storage node"},
		{"offline node", "drives/release", `{"drive": 6}`, Direct, "", 503, "node d, which is offline"},
		{"relayed only once", "drives/reopen", `{"path": "/only-b"}`, Relayed, "", 404, "drive at that path"},
		{"the node's error is preserved", "drives/quarantine", `{"drive": 4, "reason": "fail"}`, Direct, "b", 412, "not safe"},
		{"a scrub of all drives", "scrub/start", `{}`, ViaGateway, "bc", 200, "period_seconds"},
		{"another node's status", "scrub?node=c", "", Direct, "c", 200, "remote"},
		{"this node's status", "scrub?node=a", "", Direct, "", 200, "period_seconds"},
	} {
		t.Run(c.name, func(t *testing.T) {
			relayedTo := ""
			h := newFake().handlerOf(layoutOf(t, erasure.Profile{Data: 4, Parity: 2}, 6), func(cfg *Config) {
				cfg.Nodes = func(context.Context) []adminapi.NodeStatus { return nodes }
				cfg.Relay = func(_ *http.Request, body []byte, to adminapi.NodeStatus) (int, []byte, error) {
					if relayedTo += to.Name; string(body) != c.body {
						t.Errorf("relayed the body %q, want %q", body, c.body)
					}
					if strings.Contains(c.body, "fail") {
						return 412, []byte(`{"error": {"kind": "precondition failed", "message": "not safe"}}`), nil
					}
					return 200, []byte(`{"from": "remote"}`), nil
				}
			})
			method := http.MethodPost
			if c.body == "" {
				method = http.MethodGet
			}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequestWithContext(WithHop(t.Context(), c.hop), method, adminapi.BasePath+c.target, strings.NewReader(c.body)))
			if relayedTo != c.relayedTo || w.Code != c.status || !strings.Contains(w.Body.String(), c.has) {
				t.Errorf("relayed to %q, response %d %s; want %q, %d and %q", relayedTo, w.Code, w.Body, c.relayedTo, c.status, c.has)
			}
		})
	}
}

func TestReplacementOnAnotherNodeDoesNotClaimThePath(t *testing.T) {
	f := newFake()
	f.under = []adminapi.Replacement{{ID: 1, Old: 3, New: 4, Path: "/d2"}}
	h := f.handlerOf(layoutOf(t, erasure.Profile{Data: 2, Parity: 2}, 4), func(cfg *Config) {
		cfg.Nodes = func(context.Context) []adminapi.NodeStatus {
			return []adminapi.NodeStatus{{ID: "01", Name: "a", Self: true, Members: []uint16{1, 2}}, {ID: "02", Name: "b", Members: []uint16{3, 4}}}
		}
	})
	status, body := send(t, h, http.MethodPost, adminapi.BasePath+"drives/replace", `{"path": "/d2", "dry_run": true}`)
	if status != http.StatusOK || !strings.Contains(body, `"continued": false`) || !strings.Contains(body, `"old": 2`) {
		t.Errorf("got %d %s, want a new plan for drive 2", status, body)
	}
}

func TestLostObjectsAreListedWithTheirBucketName(t *testing.T) {
	f := newFake()
	f.lost = []metadata.Address{{Bucket: 3, Key: []byte("boat.jpg")}}
	h := f.handlerOf(layoutOf(t, erasure.Profile{Data: 1, Parity: 1}, 2), func(cfg *Config) {
		cfg.BucketByID = func(id uint64) (bucket.Bucket, bool) { return bucket.Bucket{Name: "photos"}, id == 3 }
	})
	if _, body := ask(t, h, http.MethodGet, adminapi.BasePath+"heal"); !strings.Contains(body, `"bucket": "photos"`) {
		t.Errorf("got %s, want the bucket's name", body)
	}
}
