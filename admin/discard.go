package admin

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/ostraka/ostraka/internal/errs"
)

// DiscardRequest is the body of POST drives/discard-unreadable. It specifies the drive by either number
// or path.
type DiscardRequest struct {
	Drive  uint16 `json:"drive,omitempty"`
	Path   string `json:"path,omitempty"`
	Node   string `json:"node,omitempty"`    // name or ID of the node, if several nodes have Path
	Plan   string `json:"plan,omitempty"`    // from the response to a dry run; required to discard
	DryRun bool   `json:"dry_run,omitempty"` // Report the shards without changing anything.
}

// DiscardResult is the response of POST drives/discard-unreadable.
type DiscardResult struct {
	DryRun       bool   `json:"dry_run"`
	Drive        uint16 `json:"drive"`
	Shards       int    `json:"shards"`         // unreadable shards of small objects
	Bytes        int64  `json:"bytes"`          // size of these shards
	UnfreedBytes int64  `json:"unfreed_bytes"`  // deleted data that the drive cannot free while it keeps them
	Plan         string `json:"plan,omitempty"` // identifies exactly these shards
}

func (h *Handler) discardUnreadable(r *http.Request, q *DiscardRequest) (*DiscardResult, error) {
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
	return &DiscardResult{
		DryRun:       q.DryRun,
		Drive:        num,
		Shards:       found.Count,
		Bytes:        found.Bytes,
		UnfreedBytes: found.UnfreedBytes,
		Plan:         found.Plan,
	}, nil
}

// discardCommand is the proof rule of the route; see proofRule.
func discardCommand(q *DiscardRequest) []string {
	if q.DryRun {
		return nil
	}
	drive := q.Path
	if q.Drive != 0 {
		drive = strconv.Itoa(int(q.Drive))
	}
	return withOption([]string{"drive", "discard-unreadable", drive}, "--node", q.Node)
}
