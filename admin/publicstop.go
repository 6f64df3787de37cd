package admin

import (
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// CanStopPath is the unsigned form of GET nodes/can-stop, for orchestrators without credentials.
const CanStopPath = "/-/can-stop"

// publicCanStop responds with 200 if the node in the query can be stopped, or, without a node, if any
// one node can. Otherwise it responds with 412, even for an unknown node.
func (h *Handler) publicCanStop(w http.ResponseWriter, r *http.Request) {
	v, status := h.stopVerdict(r), http.StatusOK
	if !v.Safe {
		status = http.StatusPreconditionFailed
	}
	if !h.metricsAllowed(r) {
		v.Reasons = nil
	}
	writeJSON(w, status, v)
}

func (h *Handler) stopVerdict(r *http.Request) adminapi.StopVerdict {
	var checks []adminapi.StopCheck
	var err error
	if h.Restarts != nil && r.URL.Query().Get("node") == "" {
		checks, err = h.Restarts.CanStopEach(r.Context())
	} else {
		checks = make([]adminapi.StopCheck, 1)
		checks[0], err = h.canStop(r)
	}
	if err != nil {
		return adminapi.StopVerdict{Reasons: []string{errs.Public(err)}}
	}
	for _, c := range checks {
		if !c.Safe {
			return adminapi.StopVerdict{Reasons: c.Reasons}
		}
	}
	return adminapi.StopVerdict{Safe: len(checks) > 0}
}
