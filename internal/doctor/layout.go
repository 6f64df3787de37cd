package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// These are the codes of the findings about the layout and its plans.
const (
	PlanNeedsSpace     = "PLAN_NEEDS_SPACE"
	RecodingNeedsSpace = "RECODING_NEEDS_SPACE"
	DrainIncomplete    = "DRAIN_INCOMPLETE"
	LayoutNarrow       = "LAYOUT_NARROW"
	ToleranceLow       = "TOLERANCE_LOW"
)

// These are further values of Branch.If.
const (
	IfCanFreeSpace = "can_free_space" // The operator can free space on the finding's drives.
	IfNoEmptyDisk  = "no_empty_disk"  // The operator has no disk to put in the failed one's place.
)

// LayoutFacts describes what the layout lacks, and what keeps its plan from finishing.
type LayoutFacts struct {
	// Narrow counts the partitions that have fewer drives than Profile. Shortfalls describes the
	// failure tolerance that a new plan would gain. Both are ignored while a plan is open.
	Narrow     int
	Profile    string
	Shortfalls []string
	// UnusedNodes counts the nodes without partitions, if the layout cannot survive the loss of a node.
	UnusedNodes int
	// Obstacles says why a new plan would not fit, or would be rejected.
	Obstacles []string
	Replacing bool // A drive replacement is in progress.
	// ParityProfile is the erasure profile with which a plan would add parity on the present drives, if any.
	ParityProfile string

	// Undrained lists the drives that the open plan is to remove, but has no moves left to empty.
	Undrained []uint16
	// AwaitedVotes lists the emptied drives that the open plan removes once their votes in the
	// control plane have moved to any of VoteCandidates.
	AwaitedVotes   []uint16
	VoteCandidates []uint16
	// MoveShortages holds the space that unstarted moves wait for. FullDestinations lists the full
	// drives with started moves that can return to their sources.
	MoveShortages     []Shortage
	FullDestinations  []uint16
	RecodingShortages []Shortage
	// DestinationsWithoutReturn lists the full drives with started moves that no revert can take back.
	DestinationsWithoutReturn []uint16
	// RebuildShortages holds the space that moves off force-removed drives wait for. No other drive
	// can take these moves.
	RebuildShortages []Shortage

	// MayDrain is true if enough drives remain without the offline ones.
	MayDrain bool
	// FullReplacements lists the drives in Facts.Full whose rebuild has not finished.
	FullReplacements []FullReplacement
	// FullMetadataDisks maps the description of each full metadata disk to its drives, which are
	// also listed in Facts.Full.
	FullMetadataDisks map[string][]uint16
}

// Shortage is the free space that a drive is missing.
type Shortage struct {
	Drive uint16
	Bytes uint64
}

// describeShortages returns the drives, and an instruction for each.
func describeShortages(list []Shortage) (drives []uint16, details []string) {
	const mib = 1 << 20
	for _, s := range list {
		drives = append(drives, s.Drive)
		details = append(details, fmt.Sprintf("drive %d needs about %d MiB more free space", s.Drive, (s.Bytes+mib-1)/mib))
	}
	return drives, details
}

// checkLayout covers the plans that cannot finish, and the layouts that need a plan.
func (d *diagnosis) checkLayout() {
	if d.Plan != nil {
		d.checkOpenPlan()
	} else if len(d.Unplanned) == 0 { // Otherwise REBUILD_BLOCKED asks for the next plan.
		d.checkTolerance()
	}
	if drives, details := describeShortages(d.RecodingShortages); len(drives) > 0 {
		d.add(Finding{Code: RecodingNeedsSpace, Severity: Warning, Drives: drives, Details: details,
			Summary: fmt.Sprintf("Some objects keep their old erasure profile, because their new shards do not fit on %s.",
				numbered(drives))},
			branch(manual(Review, "Free that space, or add drives and rebalance. Re-encoding then continues automatically.")))
	}
}

func (d *diagnosis) checkOpenPlan() {
	revert := admin("layout", "revert", fmt.Sprint(d.Plan.ID))
	if len(d.Undrained) > 0 {
		d.add(Finding{Code: DrainIncomplete, Severity: Warning, Drives: d.Undrained,
			Summary: fmt.Sprintf("Plan %d has no moves left, but has not emptied %s.", d.Plan.ID, numbered(d.Undrained))},
			branch(revert, manual(Review, "Then repeat the drain.")))
	} else if len(d.AwaitedVotes) > 0 {
		d.add(Finding{Code: DrainIncomplete, Severity: Warning, Drives: d.AwaitedVotes,
			Summary: fmt.Sprintf("Plan %d removes %s once another drive has taken over voting in the control plane.", d.Plan.ID, numbered(d.AwaitedVotes)),
			Details: []string{"a vote can move to " + numbered(d.VoteCandidates)}},
			wait("The vote moves within seconds if the leader can reach such a drive. Keep the drained drives running, "+
				"and resolve the findings about drives, nodes and their links."))
	}

	if len(d.RebuildShortages) > 0 {
		d.addRebuildShortages()
		return // A revert would not help until the rebuilds have finished.
	}

	drives, details := describeShortages(d.MoveShortages)
	steps := []Step{manual(Review, "If the plan's goal needs more capacity, add drives."),
		revert.saying("This cancels the waiting moves, so that you can create a new plan.")}
	if len(d.FullDestinations) > 0 {
		drives = slices.Compact(slices.Sorted(slices.Values(slices.Concat(drives, d.FullDestinations))))
		details = append(details, "started moves cannot finish on "+numbered(d.FullDestinations))
		steps = []Step{revert.saying("This returns those moves to their source drives.")}
	}
	if len(d.FullDestinations) == 0 && len(d.DestinationsWithoutReturn) > 0 {
		// The plan would stay open after a revert, so no new plan could start.
		drives = slices.Compact(slices.Sorted(slices.Values(slices.Concat(drives, d.DestinationsWithoutReturn))))
		details = append(details, "started moves to "+numbered(d.DestinationsWithoutReturn)+
			" cannot return, because their source drives are also full")
		steps = []Step{manual(Review, "Enlarge the file system of "+numbered(d.DestinationsWithoutReturn)+", or use a larger disk. "+
			`See "When a plan does not fit" in docs/operations/adding-and-removing-nodes.md.`)}
	}
	if len(drives) == 0 {
		return
	}
	x := Finding{Code: PlanNeedsSpace, Severity: Warning, Drives: drives, Details: details,
		Summary: fmt.Sprintf("Plan %d is waiting for free space on %s.", d.Plan.ID, numbered(drives))}
	d.add(x, freeSpaceForPlan(), branch(steps...))
}

func freeSpaceForPlan() Branch {
	return branch(manual(Review, "Delete other programs' files, or objects and old versions. The plan then continues.")).
		when(IfCanFreeSpace, "you can free that space")
}

// addRebuildShortages covers the moves off force-removed drives for which no drive has space.
func (d *diagnosis) addRebuildShortages() {
	drives, details := describeShortages(d.RebuildShortages)
	x := Finding{Code: PlanNeedsSpace, Severity: Warning, Drives: drives, Details: details,
		Summary: fmt.Sprintf("Plan %d cannot rebuild the data of force-removed drives without free space on %s.", d.Plan.ID, numbered(drives))}
	otherwise := branch(Step{Action: AddNodes, Count: 1,
		Text: "Add a drive or a node with that much space, and do not rebalance. The rebuild continues there automatically."})
	d.add(x, freeSpaceForPlan(), otherwise)
}

func (d *diagnosis) checkTolerance() {
	x := Finding{Code: ToleranceLow, Severity: Warning, Details: slices.Concat(d.Shortfalls, d.Obstacles),
		Summary: "A new layout plan would raise the failure tolerance."}
	switch {
	case d.Narrow > 0:
		x.Code = LayoutNarrow
		x.Summary = fmt.Sprintf("No plan widens the last %s to the erasure profile %s.", english.Plural(d.Narrow, "partition", ""), d.Profile)
	case d.UnusedNodes > 0:
		x.Summary = fmt.Sprintf("The loss of one node would lose data, and the layout does not use %s.",
			english.Plural(d.UnusedNodes, "other node", ""))
	case len(d.Shortfalls) == 0:
		return
	}

	switch {
	case d.NoLeader != "" || len(d.Offline) > 0 || d.OfflineFull:
		d.add(x, wait("Resolve the findings about the leader, drives and nodes first."))
	case d.Replacing:
		d.add(x, wait("Wait until the drive replacement has finished."))
	case len(d.Obstacles) > 0:
		d.add(x, branch(manual(Review, "A plan cannot finish yet. Free space, add drives, or fix the other listed cause first.")))
	case d.UnusedNodes > 0 && d.ParityProfile != "":
		d.add(x, branch(admin("layout", "plan", "--profile", d.ParityProfile).saying("Review the plan."),
			admin("layout", "apply", fmt.Sprint(d.Layout), "--profile", d.ParityProfile)))
	default:
		d.add(x, branch(admin("layout", "plan").saying("Review the plan."), admin("layout", "apply", fmt.Sprint(d.Layout))))
	}
}

// drainInstead returns the branch that rebuilds a failed drive on the remaining drives, if it is an
// alternative to a replacement.
func (d *diagnosis) drainInstead(o outage) []Branch {
	if !d.MayDrain || d.MustDrain || d.NoRecoveryDrive || o.isNode() || o[0].Spare != "" || d.Removal != RemovalSafe {
		return nil
	}
	drain := admin("drive", "drain", fmt.Sprint(o[0].Number), "--dead", "--yes").on(o[0].Node, o...)
	return []Branch{irreversible(drain).when(IfNoEmptyDisk, "you have no empty disk for it, and the other drives have space for its data")}
}

// fullDisks names the disks without free space.
func (d *diagnosis) fullDisks() string {
	var names []string
	drives := slices.Clone(d.Full)
	for name, users := range d.FullMetadataDisks {
		names = append(names, fmt.Sprintf("%s (for %s)", name, numbered(users)))
		drives = slices.DeleteFunc(drives, func(num uint16) bool { return slices.Contains(users, num) })
	}
	slices.Sort(names)
	if len(drives) > 0 {
		names = append(names, d.nameDrives(drives))
	}
	return strings.Join(names, " and ")
}
