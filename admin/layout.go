package admin

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Planner assigns partitions to drives, and manages the drives and the nodes, if any. It is safe
// for concurrent use.
type Planner interface {
	Layout() LayoutReport
	// Plan computes a plan and changes nothing. The same layout and request give the same plan.
	Plan(ctx context.Context, q PlanRequest) (PlanReport, error)
	// Apply starts the plan that the Plan method computes for the layout with the number q.Layout,
	// which must not be 0. It fails with kind Precondition if the layout has changed, or if
	// q.Number is set and differs from the plan's number. The plan continues automatically, even
	// across restarts.
	Apply(ctx context.Context, q ApplyRequest) (PlanReport, error)
	// Revert cancels the moves of a plan that have not started, and returns started moves that
	// cannot finish to their source drives.
	Revert(ctx context.Context, id uint64) error
	// JudgeGiveUp is a dry run of GiveUp: it reports the consequences and errors, and changes
	// nothing.
	JudgeGiveUp(ctx context.Context, q GiveUpRequest) (*GiveUpAnswer, error)
	// GiveUp force-removes permanently lost drives, and reassigns their partitions. If a plan is in
	// progress, its unstarted moves are replanned. GiveUp is idempotent.
	GiveUp(ctx context.Context, drives []uint16) (*GiveUpAnswer, error)
	// GivenUp returns the force-removed drives that are still in the layout.
	GivenUp() []uint16
	// RemoveNode removes a node, given by name or ID, that is stopped and has no drives in the
	// layout. It may return a warning for the operator, which is usually empty.
	RemoveNode(ctx context.Context, node string) (warning string, err error)
	// Readmit allows a stopped node to start with drives that differ from those of its last start.
	Readmit(ctx context.Context, node string) error
	// SetZone sets the failure domain of a node, overriding its --zone flag.
	SetZone(ctx context.Context, node, zone string) error
	// AddDrive formats an empty directory of this process as a drive that has no partitions yet.
	// Unless force is set, it fails with kind Precondition if an offline drive with partitions may
	// have been at the path.
	AddDrive(ctx context.Context, path string, force bool) (num uint16, err error)
}

// LayoutReport is the response of GET /-/admin/v1/layout.
type LayoutReport struct {
	Number     uint64 `json:"number"`
	Profile    string `json:"profile"`
	Partitions uint32 `json:"partitions"`
	// partitions that have not been widened to Profile yet
	Narrow int `json:"narrow,omitempty"`
	// number of nodes that a new cluster is waiting for
	Expects int           `json:"expects,omitempty"`
	Drives  []LayoutDrive `json:"drives"`
	Plan    *OpenPlan     `json:"plan"`    // the plan in progress; null if none
	History []PlanRecord  `json:"history"` // finished plans, oldest first
	// RecommendedProfile is the `profile` that the next plan should request. It is set if the current profile
	// has no parity, and there are enough drives to add some.
	RecommendedProfile string `json:"recommended_profile,omitempty"`
}

// LayoutDrive is a drive of the layout.
type LayoutDrive struct {
	Drive uint16 `json:"drive"`
	Node  string `json:"node,omitempty"`
	Zone  string `json:"zone,omitempty"`
	// Capacity is 0 if it is unknown. The drive is then assumed to have the mean capacity of the
	// other drives.
	Capacity uint64 `json:"capacity_bytes"`
	Places   int    `json:"places"` // number of partitions that the drive is a member of
	GivenUp  bool   `json:"given_up,omitempty"`
}

// OpenPlan is a plan in progress.
type OpenPlan struct {
	ID       uint64    `json:"id"`
	Layout   uint64    `json:"layout"` // the layout that the plan is based on
	Begun    time.Time `json:"begun"`
	Total    int       `json:"moves"`
	Done     int       `json:"done"`
	Moving   int       `json:"moving"`  // moves that have started and are copying shards
	Planned  int       `json:"planned"` // moves that have not started
	Reverted bool      `json:"reverted,omitempty"`
	// drives that leave the layout when the plan finishes
	Leaving []uint16 `json:"leaving,omitempty"`
	// Problem explains why the plan cannot finish, and what to do.
	Problem string `json:"problem,omitempty"`
}

// PlanRecord is a finished plan.
type PlanRecord struct {
	ID       uint64    `json:"id"`
	Layout   uint64    `json:"layout"`
	Begun    time.Time `json:"begun"`
	Done     int       `json:"done"` // completed moves
	Reverted bool      `json:"reverted,omitempty"`
}

// PlanRequest is the goal of a plan. The plan spreads partitions over all drives that are not being
// drained, in proportion to their capacity.
type PlanRequest struct {
	DrainDrives []uint16 `json:"drain_drives,omitempty"`
	DrainNodes  []string `json:"drain_nodes,omitempty"` // names or IDs
	// a wider erasure profile, such as "4+2"; if empty, the width is unchanged
	Profile string `json:"profile,omitempty"`
}

// ApplyRequest is the body of POST layout/apply.
type ApplyRequest struct {
	// the layout that the plan is based on; if 0, it is taken from Number
	Layout uint64 `json:"layout,omitempty"`
	// Number is the number of the plan that the operator reviewed, and ensures that no other plan
	// is started. If empty, the current plan for Layout is started.
	Number string `json:"plan_number,omitempty"`
	PlanRequest
}

// PlanHashDigits is the number of hexadecimal hash digits in a plan number.
const PlanHashDigits = 8

// PlanNumber returns the number of a plan: the layout number and the first 4 bytes of the plan's
// hash.
func PlanNumber(layout uint64, hash []byte) string {
	return fmt.Sprintf("%d-%x", layout, hash[:PlanHashDigits/2])
}

// LayoutOf extracts the layout number from a plan number. The error is of kind Invalid.
func LayoutOf(plan string) (uint64, error) {
	text, hash, _ := strings.Cut(plan, "-")
	layout, err := strconv.ParseUint(text, 10, 64)
	if err != nil || layout == 0 || len(hash) != PlanHashDigits || strings.Trim(hash, "0123456789abcdef") != "" {
		return 0, errs.E("admin.apply", errs.Invalid, fmt.Sprintf("%q is not a valid plan number; expected a value such as 377-9f2c41d0", plan))
	}
	return layout, nil
}

// RevertRequest is the body of POST layout/revert.
type RevertRequest struct {
	Plan uint64 `json:"plan"` // the plan's ID
}

// NodeRequest is the body of POST nodes/remove.
type NodeRequest struct {
	Node string `json:"node"` // name or ID
}

// ZoneRequest is the body of POST nodes/zone.
type ZoneRequest struct {
	Node string `json:"node"` // name or ID
	Zone string `json:"zone"` // The empty string is a valid zone.
}

// AddDriveRequest is the body of POST drives/add.
type AddDriveRequest struct {
	Path  string `json:"path"`
	Node  string `json:"node,omitempty"`  // name or ID of the node, if several nodes have Path
	Force bool   `json:"force,omitempty"` // Proceed even if a disk may have failed to mount at Path.
}

// AddDriveAnswer is the response of POST drives/add.
type AddDriveAnswer struct {
	Drive uint16 `json:"drive"`
	Path  string `json:"path"`
}

// PlanReport describes a plan and its effects.
type PlanReport struct {
	ID     uint64 `json:"id,omitempty"` // set once the plan is applied
	Layout uint64 `json:"layout"`       // the layout that the plan is based on
	// layout number and plan hash; pass it to layout/apply
	Number string `json:"plan_number"`
	Moves  int    `json:"moves"`
	// Least is a lower bound on the number of moves that any plan for the same request needs.
	Least        int    `json:"least_moves"`
	Profile      string `json:"profile,omitempty"`
	Widened      int    `json:"widened,omitempty"` // partitions that are widened to Profile
	Bytes        uint64 `json:"bytes"`             // bytes to move, estimated from drive usage
	UsableBefore uint64 `json:"usable_bytes_before"`
	// UsableAfter is in raw bytes, including parity. It is 0 if the capacity of a drive is unknown.
	UsableAfter uint64 `json:"usable_bytes_after"`
	// Limit is an upper bound on the usable bytes of any layout that meets the constraints.
	Limit uint64 `json:"usable_bytes_limit"`
	// ObjectBytesBefore and ObjectBytesAfter are UsableBefore and UsableAfter without parity: the size
	// of the STANDARD objects that fit.
	ObjectBytesBefore uint64        `json:"object_bytes_before"`
	ObjectBytesAfter  uint64        `json:"object_bytes_after"`
	Before            Exposure      `json:"may_lose_before"`
	After             Exposure      `json:"may_lose_after"`
	Drives            []DriveChange `json:"drives"`
	Domains           []DomainLoss  `json:"domains"`
	Leaving           []uint16      `json:"leaving,omitempty"`
	Reasons           []string      `json:"reasons,omitempty"` // why the plan is not ideal
	// Warning describes a risk of the plan that could not be checked because drives are offline.
	Warning string `json:"warning,omitempty"`
	// Warnings is set if the plan lowers the failure tolerance, spreads data without parity over more drives,
	// or does not fit on the drives.
	Warnings []string `json:"warnings,omitempty"`
	// SpreadsWithoutParity is true if more drives will store data, and the loss of any of them loses some.
	SpreadsWithoutParity bool `json:"spreads_without_parity,omitempty"`
	// Notes states the consequences of a widening.
	Notes []string `json:"notes,omitempty"`
	// RecodedBytes is the size of the objects that are re-encoded after a widening, without parity. It is
	// not included in Bytes, and is null if it is unknown or the plan widens nothing.
	RecodedBytes *uint64 `json:"recoded_bytes"`
}

// Exposure gives the number of drives, nodes or zones that can fail at the same time, in the worst
// case, while every partition still has enough members.
type Exposure struct {
	Drives int `json:"drives"`
	Nodes  int `json:"nodes"`
	Zones  int `json:"zones"`
	// true if all partitions stay writable whichever node fails
	WritesWithoutNode bool `json:"writes_without_node"`
	// true if all partitions stay writable whichever zone fails
	WritesWithoutZone bool `json:"writes_without_zone"`
}

// DriveChange is the effect of a plan on one drive.
type DriveChange struct {
	Drive    uint16 `json:"drive"`
	Node     string `json:"node,omitempty"`
	Zone     string `json:"zone,omitempty"`
	Capacity uint64 `json:"capacity_bytes"`
	Before   int    `json:"places_before"`
	After    int    `json:"places_after"`
	BytesIn  uint64 `json:"bytes_in"`
	BytesOut uint64 `json:"bytes_out"`
	Leaving  bool   `json:"leaving,omitempty"`
}

// DomainLoss is the effect of losing a node or a zone after a plan has finished.
type DomainLoss struct {
	Name string `json:"name"`
	// largest number of one partition's members in this domain
	Most       int `json:"most_members"`
	NoWrites   int `json:"partitions_without_writes"`
	Unreadable int `json:"partitions_unreadable"`
}

func (h *Handler) planLayout(r *http.Request, q *PlanRequest) (*PlanReport, error) {
	plan, err := h.Planner.Plan(r.Context(), *q)
	if err != nil {
		return nil, err
	}
	h.addPlanWarnings(r.Context(), &plan)
	return &plan, nil
}

// tooFull describes the drives that would receive more data than they have free space for.
func tooFull(list []DriveChange, free map[uint16]uint64) (reasons []string) {
	for _, d := range list {
		if has, ok := free[d.Drive]; ok && d.BytesIn > has+d.BytesOut {
			reasons = append(reasons, fmt.Sprintf("drive %d has %d MiB of free space but would receive about %d MiB: moves to it will wait until there is enough space", d.Drive, has>>20, d.BytesIn>>20))
		}
	}
	return reasons
}

func (h *Handler) applyLayout(r *http.Request, q *ApplyRequest) (*PlanReport, error) {
	const op = "admin.apply"
	if q.Number != "" {
		layout, err := LayoutOf(q.Number)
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

func (h *Handler) revertLayout(r *http.Request, q *RevertRequest) (*LayoutReport, error) {
	if err := h.Planner.Revert(r.Context(), q.Plan); err != nil {
		return nil, err
	}
	return h.layout(r)
}

func (h *Handler) removeNode(r *http.Request, q *NodeRequest) (*NodeList, error) {
	warning, err := h.Planner.RemoveNode(r.Context(), q.Node)
	if err != nil {
		return nil, err
	}
	h.Logger.Warn("an operator removed a node", "node", q.Node, "warning", warning)
	l := h.nodeList(r)
	if warning != "" {
		l.Warnings = append(l.Warnings, warning)
	}
	return l, nil
}

func (h *Handler) readmitNode(r *http.Request, q *NodeRequest) (*NodeList, error) {
	if err := h.Planner.Readmit(r.Context(), q.Node); err != nil {
		return nil, err
	}
	h.Logger.Warn("an operator readmitted a node; it can now start even if its drives contain outdated data", "node", q.Node)
	return h.nodeList(r), nil
}

func (h *Handler) setZone(r *http.Request, q *ZoneRequest) (*NodeList, error) {
	if q.Node == "" {
		return nil, errs.E("admin.setZone", errs.Invalid, "node and zone are required")
	}
	if err := h.Planner.SetZone(r.Context(), q.Node, q.Zone); err != nil {
		return nil, err
	}
	h.Logger.Warn("an operator changed the zone of a node", "node", q.Node, "zone", q.Zone)
	return h.nodes(r)
}

func (h *Handler) layout(r *http.Request) (*LayoutReport, error) {
	l := h.Planner.Layout()
	if l.Plan != nil {
		l.Plan.Problem = h.planProblem(r.Context(), l.Plan)
	}
	l.RecommendedProfile = recommendedProfile(&l)
	return &l, nil
}

func (h *Handler) addDrive(r *http.Request, q *AddDriveRequest) (*AddDriveAnswer, error) {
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
	return &AddDriveAnswer{Drive: num, Path: q.Path}, nil
}
