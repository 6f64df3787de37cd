package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// Operator performs the actions that change the set of drives. It is safe for concurrent use.
type Operator interface {
	// Replacements returns the replacements in progress.
	Replacements() []adminapi.Replacement
	// CheckNew returns an error unless a new drive can be created at path, which must be an empty,
	// unused directory that the server was started with. If the path is acceptable but the new disk
	// may not be mounted there, the result doubt explains why. CheckNew changes nothing.
	CheckNew(ctx context.Context, path string) (doubt string, err error)
	// Replace starts replacing drive old with a new drive at path, which CheckNew has accepted.
	// After a successful return, the replacement is durable and continues automatically, even
	// across restarts.
	Replace(ctx context.Context, old uint16, path string) (adminapi.Replacement, error)
	// Quarantine takes a drive out of service until Release is called, even across restarts.
	Quarantine(ctx context.Context, num uint16, why string) error
	Release(ctx context.Context, num uint16) error
	// PlanRecovery is a dry run of Recover, and changes nothing. It returns the same result or error,
	// except that it only lists the nodes that q.Lost must name.
	PlanRecovery(ctx context.Context, q adminapi.RecoverRequest) (adminapi.Recovery, error)
	// Recover creates a new generation of the control plane on the online drives. It fails with
	// kind Precondition while a majority of the voters is available, or could be.
	Recover(ctx context.Context, q adminapi.RecoverRequest) (adminapi.Recovery, error)
}

func (h *Handler) drives(r *http.Request) (*adminapi.DriveList, error) {
	l := &adminapi.DriveList{Drives: h.driveStatuses(r.Context()), Replacements: h.Operator.Replacements(), Redundancy: h.cachedRedundancy(r.Context())}
	if l.Replacements == nil {
		l.Replacements = []adminapi.Replacement{}
	}
	return l, nil
}

// driveStatuses returns the status of this process's paths, then of the other nodes' paths, and
// finally of the drives in the layout that were not found at any path.
func (h *Handler) driveStatuses(ctx context.Context) []adminapi.DriveStatus {
	out := driveStatuses(h.Drives.Status(), h.Samples.Sample(ctx))
	was := map[int]uint16{}
	for i, p := range h.Drives.Status() {
		was[i] = p.Was
	}
	at := map[uint16]string{} // node name, by drive
	for _, n := range h.allNodes(ctx) {
		for i := range out {
			if n.Self && out[i].Node == "" {
				out[i].Node = n.Name
			}
		}
		for _, num := range n.Members {
			at[num] = n.Name
		}
		if n.Self {
			continue
		}
		for _, d := range n.Drives {
			d.Node = n.Name
			if d.IsOnline() && d.Number != nil && h.DriveOnline != nil && !h.DriveOnline(uint16(*d.Number)) {
				// Requests and the health state do not count the drive, so no display may.
				d.State = string(node.PathAbsent)
				d.Reason = "its node reports it as online, but this process cannot use it yet"
			}
			out = append(out, d)
		}
	}
	l, under := h.Layout(), h.Operator.Replacements()
	var removed []uint16
	if h.Planner != nil {
		removed = h.Planner.GivenUp()
	}
	role := func(num uint16) string {
		if slices.Contains(removed, num) {
			return "given up"
		}
		for _, r := range under {
			switch num {
			case r.Old:
				return "replaced"
			case r.New:
				return "rebuilding"
			}
		}
		if _, ok := l.Drive(num); ok {
			return "member"
		}
		return "retired"
	}
	// node names of the layout's drives that are not matched to a path yet
	nowhere := map[uint16]string{}
	for _, d := range l.Drives() {
		if role(d.Num) == "member" {
			nowhere[d.Num] = at[d.Num]
		}
	}
	attributeDrives(out, was, nowhere)
	seen := map[uint16]bool{}
	for i := range out {
		out[i].Role = "none"
		if out[i].Number != nil {
			num := uint16(*out[i].Number)
			seen[num] = true
			out[i].Role = role(num)
		}
	}
	for _, d := range l.Drives() {
		if !seen[d.Num] {
			n := int(d.Num)
			s := adminapi.DriveStatus{Number: &n, State: "absent", Role: role(d.Num), Reason: "the drive was not found at any of this server's paths", Node: at[d.Num]}
			if s.Node != "" {
				s.Reason = "the drive was not found at any path of its node, or the node is unreachable"
			}
			if s.Role == "replaced" {
				s.State, s.Reason = "replaced", "another drive is replacing it"
			}
			out = append(out, s)
		}
	}
	return out
}

// attributeDrives sets the drive number of each entry in list whose directory is missing, if the
// drive can be identified unambiguously. The result is for display only.
//
// The map nowhere holds the drives that are not matched to a path yet, with their node names;
// attributeDrives modifies it. A missing directory is matched to one of these drives in two cases:
//
//   - The drive was at that path when the store was created. The map named was records this, by
//     index in list.
//   - The node has exactly one unmatched directory and one unmatched drive.
func attributeDrives(list []adminapi.DriveStatus, was map[int]uint16, nowhere map[uint16]string) {
	for i := range list {
		if list[i].Number != nil {
			delete(nowhere, uint16(*list[i].Number))
		}
	}
	left := map[string][]int{} // unmatched directories, by node
	for i := range list {
		if list[i].Number != nil || list[i].State != string(node.PathAbsent) {
			continue
		}
		if on, ok := nowhere[was[i]]; ok && on == list[i].Node {
			list[i].Number = new(int(was[i]))
			delete(nowhere, was[i])
			continue
		}
		left[list[i].Node] = append(left[list[i].Node], i)
	}
	away := map[string][]int{} // unmatched drives, by node
	for num, on := range nowhere {
		away[on] = append(away[on], int(num))
	}
	for on, paths := range left {
		if len(paths) == 1 && len(away[on]) == 1 {
			list[paths[0]].Number = &away[on][0]
		}
	}
}

// drivePath returns the path of the local drive that the operator has configured as given. The two differ
// on a converted MinIO volume. If there is no such drive, it returns given.
func (h *Handler) drivePath(given string) string {
	for _, p := range h.Drives.Status() {
		if disk.IsConfiguredAs(p.Path, given) {
			return p.Path
		}
	}
	return given
}

// findDrive returns the number and the local path of the drive that a request specifies.
func (h *Handler) findDrive(op string, num uint16, path string) (uint16, string, error) {
	if (num == 0) == (path == "") {
		return 0, "", errs.E(op, errs.Invalid, "specify the drive either by its number (drive) or by its path (path)")
	}
	path = h.drivePath(path)
	for _, p := range h.Drives.Status() {
		if num != 0 && p.Known && p.Num == num || num == 0 && p.Path == path {
			if !p.Known {
				return 0, "", errs.E(op, errs.NotFound, "no known drive is at "+path+"; specify the drive by its number")
			}
			return p.Num, p.Path, nil
		}
	}
	if num != 0 {
		if _, ok := h.Layout().Drive(num); ok {
			return num, "", nil
		}
		return 0, "", errs.E(op, errs.NotFound, fmt.Sprintf("drive %d does not exist; list the drives with `ostraka admin drive list` (GET /-/admin/v1/drives)", num))
	}
	return 0, "", errs.E(op, errs.NotFound, "no reachable node has a drive at that path; list the drives with `ostraka admin drive list` (GET /-/admin/v1/drives)")
}

const maxReason = 200

func (h *Handler) quarantine(r *http.Request, q *adminapi.DriveRequest) (*adminapi.DriveAnswer, error) {
	const op = "admin.quarantine"
	if len(q.Reason) > maxReason || strings.ContainsFunc(q.Reason, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("reason must consist of printable characters and be at most %d bytes long", maxReason))
	}
	num, path, err := h.findDrive(op, q.Drive, q.Path)
	if err != nil {
		return nil, err
	}
	h.replacing.Lock() // Keep the safety check and the action atomic.
	defer h.replacing.Unlock()
	o := h.outstanding(r.Context(), true)
	a := &adminapi.DriveAnswer{DryRun: q.DryRun, Drive: num, Path: path, Before: h.redundancy(o, 0), After: h.redundancy(o, num)}
	if h.inService(num) && (q.DryRun || !q.Force) { // Quarantining an offline drive changes nothing.
		a.Refused = h.objection(r.Context(), num, safety.Temporary, a.After)
	}
	if err := h.requireForce(op, a.Refused, q.Force || q.DryRun); err != nil || q.DryRun {
		return a, err
	}
	a.Refused = ""
	why := cmp.Or(q.Reason, "taken out of service by an operator")
	if err := h.Operator.Quarantine(r.Context(), num, why); err != nil {
		return nil, err
	}
	h.Logger.Info("drive quarantined by an operator", "drive", num, "reason", why)
	return a, nil
}

func (h *Handler) requireForce(op, refused string, force bool) error {
	if refused == "" || force {
		return nil
	}
	return errs.E(op, errs.Precondition, "refused because "+refused+"; wait, bring offline drives back, or use --force as a last resort")
}

func (h *Handler) release(r *http.Request, q *adminapi.DriveRequest) (*adminapi.DriveAnswer, error) {
	const op = "admin.release"
	if q.Reason != "" || q.Force {
		return nil, errs.E(op, errs.Invalid, "a request to release a drive does not accept the fields 'reason' and 'force'")
	}
	num, path, err := h.findDrive(op, q.Drive, q.Path)
	if err != nil {
		return nil, err
	}
	if h.isRemoved(num) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d was replaced and cannot return to service", num))
	}
	a := &adminapi.DriveAnswer{DryRun: q.DryRun, Drive: num, Path: path, Before: h.cachedRedundancy(r.Context())}
	if !q.DryRun {
		if err := h.Operator.Release(r.Context(), num); err != nil {
			return nil, err
		}
		h.Logger.Info("drive released by an operator", "drive", num)
	}
	a.After = h.redundancy(h.outstanding(r.Context(), true), 0)
	return a, nil
}

// isRemoved reports whether a drive has left the layout or is being replaced.
func (h *Handler) isRemoved(num uint16) bool {
	_, member := h.Layout().Drive(num)
	return !member || slices.ContainsFunc(h.Operator.Replacements(), func(r adminapi.Replacement) bool { return r.Old == num })
}

func (h *Handler) reopen(r *http.Request, q *adminapi.ReopenRequest) (*adminapi.DriveAnswer, error) {
	const op = "admin.reopen"
	path := h.drivePath(q.Path)
	if q.Drive != 0 || path == "" {
		var err error
		if _, path, err = h.findDrive(op, q.Drive, q.Path); err != nil {
			return nil, err
		}
	}
	for _, p := range h.Drives.Status() {
		if p.Path == path {
			a := &adminapi.DriveAnswer{Drive: p.Num, Path: path, Before: h.cachedRedundancy(r.Context())}
			if err := h.Drives.Reopen(r.Context(), path); err != nil {
				return nil, err
			}
			h.Logger.Info("drive reopened by an operator", "path", path)
			a.After = h.redundancy(h.outstanding(r.Context(), true), 0)
			return a, nil
		}
	}
	return nil, errs.E(op, errs.NotFound, "no reachable node has a drive at that path; list the drives with `ostraka admin drive list` (GET /-/admin/v1/drives)")
}
