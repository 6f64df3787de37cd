package admin

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

func (h *Handler) discardUnreadable(r *http.Request, q *adminapi.DiscardRequest) (*adminapi.DiscardResult, error) {
	const op = "admin.discardUnreadable"
	if q.DryRun == (q.Plan != "") {
		return nil, errs.E(op, errs.Invalid, "specify either dry_run, or the plan that a dry run has returned")
	}
	num, _, err := h.findDrive(op, q.Drive, q.Path)
	if err != nil {
		return nil, err
	}
	drive, online := h.LocalDrive(num)
	if !online {
		return nil, errs.E(op, errs.Precondition, fmt.Sprintf("drive %d is offline; run `ostraka doctor` to learn why", num))
	}

	found := drive.UnreadableShards()
	if !q.DryRun {
		if err := drive.DiscardUnreadable(r.Context(), q.Plan); err != nil {
			return nil, err
		}
		h.Logger.Info("unreadable shards discarded by an operator", "drive", num, "shards", found.Count)
	}
	return &adminapi.DiscardResult{
		DryRun:       q.DryRun,
		Drive:        num,
		Shards:       found.Count,
		Bytes:        found.Bytes,
		UnfreedBytes: found.UnfreedBytes,
		Plan:         found.Plan,
	}, nil
}

// discardCommand is the proof rule of the route; see proofRule.
func discardCommand(q *adminapi.DiscardRequest) []string {
	if q.DryRun {
		return nil
	}
	drive := q.Path
	if q.Drive != 0 {
		drive = strconv.Itoa(int(q.Drive))
	}
	return withOption([]string{"drive", "discard-unreadable", drive}, "--node", q.Node)
}
