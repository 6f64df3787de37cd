package admin

import (
	"net/http"
	"path"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

func (h *Handler) attach(r *http.Request, q *adminapi.AttachRequest) (*adminapi.AttachResult, error) {
	if !path.IsAbs(q.Path) {
		return nil, errs.E("admin.attach", errs.Invalid, "path must be the absolute path of a retired drive")
	}
	return h.AttachDrive(r.Context(), q.Path, q.Cursor)
}
