package admin

import (
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
)

// Overview combines the responses of GET info, GET drives and GET nodes.
type Overview struct {
	*adminapi.Info
	Drives []adminapi.DriveStatus
	Nodes  []adminapi.NodeStatus // empty in a standalone server
}

// Overview describes the store for another API. The caller must have authorized the request.
func (h *Handler) Overview(r *http.Request) (*Overview, error) {
	info, err := h.info(r)
	if err != nil {
		return nil, err
	}
	return &Overview{Info: info, Drives: h.driveStatuses(r.Context()), Nodes: h.allNodes(r.Context())}, nil
}

// Authorize returns an error unless id, which signed r, may perform an admin action.
func (h *Handler) Authorize(r *http.Request, id *auth.Identity, action auth.Action) error {
	return h.authorize(r, id, action)
}
