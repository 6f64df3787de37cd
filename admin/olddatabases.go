package admin

import (
	"net/http"
	"strconv"

	"github.com/ostraka/ostraka/internal/errs"
)

// ReleaseDatabasesRequest is the body of POST drives/release-databases.
type ReleaseDatabasesRequest struct {
	Drive uint16 `json:"drive"` // the drive's current number
}

// ReleasedDatabases is the response of POST drives/release-databases.
type ReleasedDatabases struct {
	Drive uint16 `json:"drive"`
	Bytes int64  `json:"bytes"` // the size of the deleted databases; 0 if the drive had none
}

func (h *Handler) releaseDatabases(r *http.Request, q *ReleaseDatabasesRequest) (*ReleasedDatabases, error) {
	if q.Drive == 0 {
		return nil, errs.E("admin.releaseDatabases", errs.Invalid, "specify the number of the drive")
	}
	return h.ReleaseDatabases(r.Context(), q.Drive)
}

func releaseDatabasesCommand(q *ReleaseDatabasesRequest) []string {
	return []string{"drive", "release-databases", strconv.Itoa(int(q.Drive))}
}
