package admin

import (
	"context"
	"fmt"
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
)

// Planner assigns partitions to drives, and manages the drives and the nodes, if any. It is safe
// for concurrent use.
type Planner interface {
	Layout() adminapi.LayoutReport
	// Plan computes a plan and changes nothing. The same layout and request give the same plan.
	Plan(ctx context.Context, q adminapi.PlanRequest) (adminapi.PlanReport, error)
	// Apply starts the plan that the Plan method computes for the layout with the number q.Layout,
	// which must not be 0. It fails with kind Precondition if the layout has changed, or if
	// q.Number is set and differs from the plan's number. The plan continues automatically, even
	// across restarts.
	Apply(ctx context.Context, q adminapi.ApplyRequest) (adminapi.PlanReport, error)
	// Revert cancels the moves of a plan that have not started, and returns started moves that
	// cannot finish to their source drives.
	Revert(ctx context.Context, id uint64) error
	// JudgeGiveUp is a dry run of GiveUp: it reports the consequences and errors, and changes
	// nothing.
	JudgeGiveUp(ctx context.Context, q adminapi.GiveUpRequest) (*adminapi.GiveUpAnswer, error)
	// GiveUp force-removes permanently lost drives, and reassigns their partitions. If a plan is in
	// progress, its unstarted moves are replanned. GiveUp is idempotent.
	GiveUp(ctx context.Context, drives []uint16) (*adminapi.GiveUpAnswer, error)
	// GivenUp returns the force-removed drives that are still in the layout.
	GivenUp() []uint16
	// RemoveNode removes a node, given by name or ID, that is stopped and has no drives in the
	// layout. It fails if the node's certificates cannot be revoked.
	RemoveNode(ctx context.Context, node string) error
	// Readmit allows a stopped node to start with drives that differ from those of its last start.
	Readmit(ctx context.Context, node string) error
	// SetZone sets the failure domain of a node, overriding its --zone flag.
	SetZone(ctx context.Context, node, zone string) error
	// AddDrive formats an empty directory of this process as a drive that has no partitions yet.
	// Unless force is set, it fails with kind Precondition if an offline drive with partitions may
	// have been at the path.
	AddDrive(ctx context.Context, path string, force bool) (num uint16, err error)
}

// PlanNumber returns the number of a plan: the layout number and the first 4 bytes of the plan's
// hash.
func PlanNumber(layout uint64, hash []byte) string {
	return fmt.Sprintf("%d-%x", layout, hash[:adminapi.PlanHashDigits/2])
}

func (h *Handler) planLayout(r *http.Request, q *adminapi.PlanRequest) (*adminapi.PlanReport, error) {
	plan, err := h.Planner.Plan(r.Context(), *q)
	if err != nil {
		return nil, err
	}
	h.addPlanWarnings(r.Context(), &plan)
	return &plan, nil
}

// tooFull describes the drives that would receive more data than they have free space for.
func tooFull(list []adminapi.DriveChange, free map[uint16]uint64) (reasons []string) {
	for _, d := range list {
		if has, ok := free[d.Drive]; ok && d.BytesIn > has+d.BytesOut {
			reasons = append(reasons, fmt.Sprintf("drive %d has %d MiB of free space but would receive about %d MiB: moves to it will wait until there is enough space", d.Drive, has>>20, d.BytesIn>>20))
		}
	}
	return reasons
}

func (h *Handler) applyLayout(r *http.Request, q *adminapi.ApplyRequest) (*adminapi.PlanReport, error) {
	const op = "admin.apply"
	if q.Number != "" {
		layout, err := adminapi.LayoutOf(q.Number)
		if err != nil {
			return nil, err
		}
		if q.Layout != 0 && q.Layout != layout {
			return nil, errs.E(op, errs.Invalid, "the fields 'layout' and 'plan_number' do not belong to the same plan")
		}
		q.Layout = layout
	}
	if q.Layout == 0 {
		return nil, errs.E(op, errs.Invalid, "specify which plan to apply: copy its plan_number or its layout field into the request")
	}
	h.replacing.Lock() // Keep planning and applying atomic.
	defer h.replacing.Unlock()
	applied, err := h.Planner.Apply(r.Context(), *q)
	if err == nil {
		h.addPlanWarnings(r.Context(), &applied)
	}
	return &applied, err
}

func (h *Handler) revertLayout(r *http.Request, q *adminapi.RevertRequest) (*adminapi.LayoutReport, error) {
	if err := h.Planner.Revert(r.Context(), q.Plan); err != nil {
		return nil, err
	}
	return h.layout(r)
}

func (h *Handler) removeNode(r *http.Request, q *adminapi.NodeRequest) (*adminapi.NodeList, error) {
	if err := h.Planner.RemoveNode(r.Context(), q.Node); err != nil {
		return nil, err
	}
	h.Logger.Warn("an operator removed a node", "node", q.Node)
	return h.nodeList(r), nil
}

func (h *Handler) readmitNode(r *http.Request, q *adminapi.NodeRequest) (*adminapi.NodeList, error) {
	if err := h.Planner.Readmit(r.Context(), q.Node); err != nil {
		return nil, err
	}
	h.Logger.Warn("an operator readmitted a node; it can now start even if its drives contain outdated data", "node", q.Node)
	return h.nodeList(r), nil
}

func (h *Handler) setZone(r *http.Request, q *adminapi.ZoneRequest) (*adminapi.NodeList, error) {
	if q.Node == "" {
		return nil, errs.E("admin.setZone", errs.Invalid, "node and zone are required")
	}
	if err := h.Planner.SetZone(r.Context(), q.Node, q.Zone); err != nil {
		return nil, err
	}
	h.Logger.Warn("an operator changed the zone of a node", "node", q.Node, "zone", q.Zone)
	return h.nodes(r)
}

func (h *Handler) layout(r *http.Request) (*adminapi.LayoutReport, error) {
	l := h.Planner.Layout()
	if l.Plan != nil {
		l.Plan.Problem = h.planProblem(r.Context(), l.Plan)
	}
	l.RecommendedProfile = recommendedProfile(&l)
	return &l, nil
}

func (h *Handler) addDrive(r *http.Request, q *adminapi.AddDriveRequest) (*adminapi.AddDriveAnswer, error) {
	q.Path = h.drivePath(q.Path)
	if q.Path == "" {
		return nil, errs.E("admin.addDrive", errs.Invalid, "path is required: specify an empty directory that the server was started with")
	}
	h.replacing.Lock() // Keep another request, or a hot spare, from taking the same path.
	defer h.replacing.Unlock()
	num, err := h.Planner.AddDrive(r.Context(), q.Path, q.Force)
	if err != nil {
		return nil, err
	}
	h.Logger.Info("an operator added a drive", "drive", num, "path", q.Path)
	return &adminapi.AddDriveAnswer{Drive: num, Path: q.Path}, nil
}
