package admin

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// remoteHealer fails the test if it is asked for information that only the other nodes have.
type remoteHealer struct {
	fakeHealer
	t *testing.T
}

func (h remoteHealer) Lost() ([]metadata.Address, bool) {
	h.t.Error("a health check waited for the reports of the other nodes")
	return nil, false
}

// If health checks waited for all nodes, one node that hangs would make load balancers remove the rest.
func TestHealthChecksDoNotCollectReports(t *testing.T) {
	f := newFake()
	h := f.handlerOf(layoutOf(t, erasure.Profile{Data: 1, Parity: 1}, 2), func(c *Config) {
		c.Healer, c.DriveOnline = remoteHealer{fakeHealer{f}, t}, func(uint16) bool { return true }
	})
	for _, path := range []string{"/-/ready", "/-/ready?writes", ClusterWritePath, ClusterReadPath} {
		if status, body := ask(t, h, http.MethodGet, path); status != http.StatusOK {
			t.Errorf("GET %s: %d %s", path, status, body)
		}
	}
}

func TestHealthIsNotGoodIfAStorageClassHasTooFewShards(t *testing.T) {
	for _, c := range []struct {
		offline uint16
		parity  int
		exposed bool
	}{{0, 1, false}, {1, 1, false}, {2, 2, false}, {2, 1, true}} {
		h := newFake().handlerOf(layoutOf(t, erasure.Profile{Data: 4, Parity: 2}, 6), func(cfg *Config) {
			cfg.DriveOnline = func(num uint16) bool { return num > c.offline }
			cfg.LeastParity = func(*placement.Layout) safety.ClassParity {
				return func(uint32) (string, int) { return placement.ClassReduced, c.parity }
			}
		})
		if r := h.reportedRedundancy(health.Outstanding{}); strings.Contains(r.Unknown, placement.ClassReduced) != c.exposed {
			t.Errorf("%d offline drives and %d parity shards: %v", c.offline, c.parity, r)
		}
		why := h.objection(t.Context(), 1, safety.Permanent, adminapi.Redundancy{Writable: true})
		if strings.Contains(why, placement.ClassReduced) != c.exposed {
			t.Errorf("%d offline drives and %d parity shards: objection %q", c.offline, c.parity, why)
		}
	}
}
