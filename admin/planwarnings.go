package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
)

// planUsageWait limits how long a plan waits for the size of the objects that it re-encodes.
const planUsageWait = 5 * time.Second

// addPlanWarnings fills in the warnings and notes of a plan. Every route that returns a plan calls it.
func (h *Handler) addPlanWarnings(ctx context.Context, plan *adminapi.PlanReport) {
	h.warnOfSpreading(plan)
	h.warnOfRemains(plan)
	if plan.Widened > 0 {
		h.describeWidening(ctx, plan)
	}
	if lower := toleranceOf(plan.After).Shortfalls(toleranceOf(plan.Before)); len(lower) > 0 {
		plan.Warnings = append(plan.Warnings, "this plan lowers the failure tolerance: "+strings.Join(lower, "; "))
	}
	statuses := h.driveStatuses(ctx)
	plan.Warnings = append(plan.Warnings, sharedDiskWarnings(plan, statuses)...)
	if overflows := planOverflows(plan.Drives, statuses); len(overflows) > 0 {
		plan.Reasons = append(plan.Reasons, overflows...)
		plan.Warnings = append(plan.Warnings, "this plan does not fit, and cannot finish until you free space; "+
			"otherwise revert it, add drives and create a new plan")
	}
}

// warnOfRemains adds a warning for each leaving drive whose disk will keep secrets.
func (h *Handler) warnOfRemains(plan *adminapi.PlanReport) {
	if h.DiskRemains == nil {
		return
	}
	for _, num := range plan.Leaving {
		if text := h.DiskRemains(num); text != "" {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("after the drain of drive %d, %s", num, text))
		}
	}
}

// warnOfSpreading adds a warning if the plan puts data without parity on more drives.
func (h *Handler) warnOfSpreading(plan *adminapi.PlanReport) {
	var before, after int
	for _, d := range plan.Drives {
		if d.Before > 0 {
			before++
		}
		if d.After > 0 {
			after++
		}
	}
	if after <= before {
		return
	}

	switch {
	case plan.After.Drives == 0:
		plan.SpreadsWithoutParity = true
		text := fmt.Sprintf("this plan spreads data without parity over %d drives instead of %d. "+
			"The loss of any one of them loses objects, so each drive adds risk", after, before)
		layout := h.Planner.Layout()
		layout.Drives = slices.DeleteFunc(layout.Drives, func(d adminapi.LayoutDrive) bool { return slices.Contains(plan.Leaving, d.Drive) })
		if profile := recommendedProfile(&layout); profile != "" {
			text += ". To add parity, use a plan with `--profile " + profile + "` instead"
		}
		plan.Warnings = append(plan.Warnings, text)
	case plan.Before.Drives > 0 && h.awaitsParity():
		plan.SpreadsWithoutParity = true
		plan.Warnings = append(plan.Warnings, "objects that are not re-encoded yet may have no parity, and this plan spreads them over more drives. "+
			"To avoid that risk, first wait with `ostraka admin heal status --wait`")
	}
}

// awaitsParity reports whether objects may remain from a profile without parity.
func (h *Handler) awaitsParity() bool {
	hadNoParity := slices.ContainsFunc(h.Layout().Profiles(), func(p placement.Profiles) bool { return p.Standard.Parity == 0 })
	return hadNoParity && h.Healer.Status().AwaitsRecoding
}

// describeWidening adds the consequences of a plan that widens partitions.
func (h *Handler) describeWidening(ctx context.Context, plan *adminapi.PlanReport) {
	plan.Notes = append(plan.Notes, "widening the erasure profile cannot be undone, and you will always need a drive for each of its shards")
	switch {
	case plan.Before.Drives > 0:
		plan.Notes = append(plan.Notes, "existing objects keep their current failure tolerance until their re-encoding ends")
	case plan.After.Drives > 0:
		plan.Notes = append(plan.Notes, "existing objects have no parity until their re-encoding ends")
	}

	if plan.Profile == "" { // The plan completes an earlier widening, so only some objects are affected.
		return
	}
	ctx, cancel := context.WithTimeout(ctx, planUsageWait)
	defer cancel()
	usage, err := h.Usage.Usage(ctx, true)
	if err != nil {
		return
	}
	var size uint64
	for _, b := range usage.Buckets {
		size += uint64(max(b.Bytes, 0))
	}
	plan.RecodedBytes = &size
	if plan.ObjectBytesAfter > 0 && size > plan.ObjectBytesAfter {
		plan.Warnings = append(plan.Warnings, "the existing objects are larger than the usable capacity of this plan, "+
			"so their re-encoding may not finish until you add drives or delete objects")
	}
}

// sharedDiskWarnings describes the disks that would hold several of a plan's drives. The usual cause is a
// new disk that is not mounted, and the plan's failure tolerance does not show it.
// Deployments whose drives already share disks, such as trials, get the warnings only when they gain parity.
func sharedDiskWarnings(plan *adminapi.PlanReport, statuses []adminapi.DriveStatus) []string {
	gainsParity := plan.Widened > 0 && plan.Before.Drives == 0
	before := describeSharedDisks(plan.Drives, statuses, func(d adminapi.DriveChange) bool { return d.Before > 0 })
	if len(before) > 0 && !gainsParity {
		return nil
	}
	return describeSharedDisks(plan.Drives, statuses, func(d adminapi.DriveChange) bool { return d.After > 0 })
}

// describeSharedDisks returns a warning for each drive in use that is on the disk of an earlier one.
func describeSharedDisks(changes []adminapi.DriveChange, statuses []adminapi.DriveStatus, inUse func(adminapi.DriveChange) bool) (warnings []string) {
	type nodeDisk struct{ node, disk string }
	first := map[nodeDisk]string{} // the path of the first drive on each disk
	for _, s := range statuses {
		storesData := func(d adminapi.DriveChange) bool { return int(d.Drive) == *s.Number && inUse(d) }
		if s.Number == nil || s.Disk == "" || !slices.ContainsFunc(changes, storesData) {
			continue
		}
		at := nodeDisk{s.Node, s.Disk}
		if other, shared := first[at]; shared {
			warnings = append(warnings, fmt.Sprintf("%s is on the same disk as %s, so they fail together. Check that its own disk is mounted",
				givenPath(s.Path), givenPath(other)))
		} else {
			first[at] = s.Path
		}
	}
	return warnings
}

// planOverflows describes the drives that have no space for a plan's moves and the margin for
// clients.
func planOverflows(changes []adminapi.DriveChange, statuses []adminapi.DriveStatus) []string {
	free := freeBytesByDrive(statuses)
	for _, d := range changes {
		if bytes, ok := free[d.Drive]; ok {
			free[d.Drive] = bytes - min(bytes, health.MoveMargin(d.Capacity))
		}
	}
	return tooFull(changes, free)
}

func toleranceOf(e adminapi.Exposure) placement.Tolerance {
	return placement.Tolerance{Drives: e.Drives, Nodes: e.Nodes, Zones: e.Zones,
		WritesWithoutNode: e.WritesWithoutNode, WritesWithoutZone: e.WritesWithoutZone}
}
