package adminapi

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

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
