package admin

import (
	"net/http"
	"strconv"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

func (h *Handler) releaseDatabases(r *http.Request, q *adminapi.ReleaseDatabasesRequest) (*adminapi.ReleasedDatabases, error) {
	if q.Drive == 0 {
		return nil, errs.E("admin.releaseDatabases", errs.Invalid, "specify the number of the drive")
	}
	return h.ReleaseDatabases(r.Context(), q.Drive)
}

func releaseDatabasesCommand(q *adminapi.ReleaseDatabasesRequest) []string {
	return []string{"drive", "release-databases", strconv.Itoa(int(q.Drive))}
}
