package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// Diagnose returns the findings that follow from f. It does not modify f.
func Diagnose(f *Facts) *Diagnosis {
	d := diagnosis{Facts: f, findings: []Finding{}}
	switch {
	case f.Hung:
		d.add(Finding{Code: ServerUnreachable, Severity: Error, Summary: "The server hangs.", Details: []string{f.Unreachable}},
			branch(manual(Review, "Check that the process is not suspended, and that no firewall drops its packets. "+
				"Check its machine's memory, disks and log. In a cluster, query another node. If nothing else helps, restart the server.")))
	case f.Unreachable != "":
		d.add(Finding{Code: ServerUnreachable, Severity: Error, Summary: "The server does not respond.", Details: []string{f.Unreachable}},
			startIfStopped(), branch(manual(Review, "Check --endpoint and the network. In a cluster, query another node."),
				run("doctor", AllDrives).saying("Only if no node starts: stop them all, and examine their drives.")))
	case f.Stopped != nil && len(f.Stopped.Chown) > 0:
		d.addDenied()
	case f.Stopped != nil:
		d.checkStoppedDrives()
	default:
		d.checkLeader()
		d.checkQuorums()
		d.checkDrives()
		d.checkFailingDrives()
		d.checkRebuilds()
		d.checkLayout()
		d.checkObjects()
		d.checkAftermath()
		d.checkGateways()
		d.checkServices()
		d.checkUnusedPaths()
		d.checkRedundancy()
		d.checkSpace()
		d.checkLinks()
		d.checkStalls()
		d.addReported()
		d.checkClocks()
		d.sortFindings()
		d.markConsequences()
	}
	urgent := slices.ContainsFunc(d.findings, func(x Finding) bool { return x.Severity != Info })
	return &Diagnosis{NeedsAttention: urgent, Findings: d.findings, Uptimes: d.uptimes(), Locations: d.locations()}
}

// diagnosis is a call of Diagnose in progress.
type diagnosis struct {
	*Facts
	findings []Finding
}

func (d *diagnosis) add(x Finding, branches ...Branch) {
	x.Branches = branches
	d.findings = append(d.findings, x)
}

// checkRebuilds covers replacements and plans that wait for the operator, and readiness.
func (d *diagnosis) checkRebuilds() {
	if len(d.Stalled) > 0 {
		d.add(Finding{Code: RebuildBlocked, Severity: Warning, Summary: "A replacement cannot set up its new drive.", Details: d.Stalled},
			branch(manual(Review, "Mount the new drive's disk at its path, owned by the server's user. "+
				"If that disk has failed, replace the new drive.")))
	}
	x := Finding{Code: RebuildBlocked, Severity: Warning, Drives: d.Unplanned,
		Summary: fmt.Sprintf("No plan rebuilds the data of the force-removed %s.", numbered(d.Unplanned))}
	switch {
	case len(d.Unplanned) == 0:
	case d.Plan == nil:
		d.add(x, branch(append(d.addNodes(), admin("layout", "apply", fmt.Sprint(d.Layout)))...))
	case !d.Plan.Reverted:
		d.add(x, branch(admin("layout", "revert", fmt.Sprint(d.Plan.ID)).saying("This cancels the running plan, so that a new one can start.")))
	}
	if n := d.BlockedPartitions; n > 0 {
		advice := "Resolve the findings about the leader, drives and nodes, and check the links between the nodes."
		if d.Plan != nil {
			advice += fmt.Sprintf(" To cancel the plan and its switch instead, run `ostraka admin layout revert %d`.", d.Plan.ID)
		}
		d.add(Finding{Code: PartitionsBlocked, Severity: Error,
			Summary: "Listings and some keys fail with 503 until the switch of " + english.Plural(n, "partition", "") + " to new drives finishes."},
			wait(advice))
	}
	if d.NotReady != "" && (len(d.Offline) == 0 || d.impact() == "") && d.PendingLoss == nil {
		d.add(Finding{Code: NotReady, Severity: Error, Summary: "The server is not ready for S3 requests.", Details: []string{d.NotReady}},
			wait("The server becomes ready when the cause ends."))
	}
}

// checkObjects covers the versions that are unreadable although their drives are online or retired.
func (d *diagnosis) checkObjects() {
	if d.Lost.any() {
		var branches []Branch
		if d.HasRetired {
			branches = append(branches, branch(
				Step{Action: MountOldDisk, Path: OldDisk, Text: "Mount the disk at " + OldDisk + " on this node. Read-only is enough."},
				admin("drive", "attach", OldDisk), admin("heal", "start"),
			).when(IfOldDisk, "a retired drive is readable, and you have not attached it yet"), salvageFirst())
		}
		last := irreversible(admin("lost", "write-off"),
			admin("lost", "write-off", PlanNumber).saying("Confirm the list with its plan number. This deletes nothing."))
		if len(d.Offline) > 0 || d.PendingLoss != nil {
			last = wait("Resolve the findings about drives first.")
		} else if d.Restarting { // A write-off needs a write quorum, and the restart does not need a write-off.
			last = wait("Wait until `ostraka admin lost report` shows that the restart is complete.")
		}
		d.add(Finding{Code: ObjectsLost, Severity: Error, Details: d.Lost.Names,
			Summary: fmt.Sprintf("Some versions of %s cannot be read, because too few intact shards remain.", d.Lost.counted("object"))},
			append(branches, d.copyBack(listLost()), last)...)
	}
	if d.MissingKeys > 0 {
		d.add(Finding{Code: KeysMissing, Severity: Error,
			Summary: fmt.Sprintf("The integrity check did not find the encryption key of %d object versions or parts.", d.MissingKeys),
			Details: []string{"Their data is intact, so do not delete them. The finding remains until a check finds the key."}},
			branch(manual(Review, "If you use a KMS, start every node with --kms-file. "+
				"Check that the KMS has the key, and allows its use."),
				admin("heal", "start")).when(IfMayHaveKey, "you use an external KMS, or the objects are readable again"),
			branch(admin("restore", Backup).saying("Deleted users and access keys also return. Review them with --dry-run first."),
				admin("heal", "start")).when(IfHaveBackup, "a backup contains the key"),
			d.copyBack(admin("heal", "status")),
			branch(manual(Review, `See "Clearing the finding for a permanently lost key" in docs/operations/recovery.md.`)))
	}
}

func listLost() Step { return admin("lost", "list", "--verify") }

// copyBack returns the branch that restores the objects that list names from a replica or backup.
func (d *diagnosis) copyBack(list Step) Branch {
	text := "Upload the listed objects from your replica or backup."
	if len(d.Replicas) > 0 {
		text += " These replicas may have a copy: " + strings.Join(d.Replicas, ", ") + "."
	}
	return branch(list, manual(CopyBack, text)).
		when(IfHaveCopy, "a replica or backup has objects that you have not copied back yet")
}

// checkAftermath covers the protections that a recovery leaves in place.
func (d *diagnosis) checkAftermath() {
	// The last steps of a recovery discard evidence, so they wait until its outcome is known.
	finish := func(branches ...Branch) []Branch {
		if d.Rebuilding || d.PendingLoss != nil || d.Removal == RemovalLossy || d.Lost.any() {
			return []Branch{wait("Wait until the drives are rebuilt, and lost objects are restored or written off.")}
		}
		return branches
	}
	const resuming = "Lifecycle rules then apply again, and pending writes and deletions reach the replicas."
	paused := fmt.Sprintf("lifecycle rules are paused in %d of the buckets.", d.Paused.Count)
	switch {
	case d.Private.Count > 0:
		d.add(Finding{Code: BucketsPrivate, Severity: Error, Details: d.Private.Names, Summary: fmt.Sprintf(
			"A restore made %s private, so only root users have access; replication and %s", d.Private.counted("bucket"), paused)},
			d.copyBack(listLost()), irreversible(admin("paused", "list"),
				manual(Review, "Check the policies and rules of these buckets, and the users of their accounts."),
				admin("paused", "resume", "--all", "--open").saying(resuming)))
	case d.Paused.Count > 0:
		d.add(Finding{Code: BucketsPaused, Severity: Warning, Details: d.Paused.Names, Summary: "Replication and " + paused},
			finish(d.copyBack(listLost()), irreversible(admin("paused", "list"),
				admin("paused", "resume", "--all").saying(resuming+" Skip this if you have restored a backup as a rehearsal.")))...)
	}
	for _, id := range d.HeldLosses {
		var steps []Step
		if d.FutureLoss { // No check would ever look newer than the loss.
			steps = []Step{admin("heal", "start", "--watch").saying("First find out which objects are lost.")}
		}
		steps = append(steps, admin("lost", "list").saying("Save this list, because the release clears its uncertain entries."),
			admin("lost", "release", fmt.Sprint(id)))
		branches := []Branch{salvageFirst(), irreversible(steps...)}
		if (d.UncheckedLoss || d.FutureLoss) && d.Checking {
			branches = []Branch{wait("Wait until the integrity check has finished.")}
		} else if d.UncheckedLoss {
			branches = []Branch{branch(admin("heal", "start").saying("First find out which objects are lost."))}
		}
		d.add(Finding{Code: LossNotReleased, Severity: Warning,
			Summary: fmt.Sprintf("The drives keep the unreferenced shards of the accepted loss %d.", id)},
			finish(branches...)...)
	}
	for _, n := range d.IdleNodes {
		d.add(Finding{Code: NodeNotRemoved, Severity: Warning, Nodes: []string{n.Name},
			Summary: fmt.Sprintf("Node %s is offline, and has no drives in the layout.", n.Name)},
			idleNodeAdvice(n)...)
	}
}

// checkServices covers failures that do not affect S3 requests yet.
func (d *diagnosis) checkServices() {
	if d.Failing > 0 && !d.Lost.any() {
		d.add(Finding{Code: RepairsFailing, Severity: Warning,
			Summary: fmt.Sprintf("The repair of %s fails although all drives involved are online.", english.Plural(d.Failing, "record", ""))},
			branch(admin("heal", "status").saying("Read the latest failure, and fix its cause."), admin("heal", "start")))
	}
	if n := d.FailingDestinations; n > 0 {
		destinations := english.Plural(n, "destination", "")
		if len(d.FailingRemotes) > 0 {
			destinations = named("remote", d.FailingRemotes)
		}
		d.add(Finding{Code: DeliveryFailing, Severity: Warning, Details: d.DestinationErrors, Tenant: n == d.TenantDestinations,
			Remotes: d.FailingRemotes, Summary: fmt.Sprintf("Replication to %s fails.", destinations)},
			branch(admin("replication", "status")))
	}
	if n := d.FailingTargets; n > 0 {
		d.add(Finding{Code: DeliveryFailing, Severity: Warning, Details: d.TargetErrors, Tenant: n == d.TenantTargets,
			Summary: fmt.Sprintf("Event delivery to %s fails.", english.Plural(n, "target", ""))},
			branch(admin("notify", "status")))
	}
}

// checkRedundancy covers the states that need no action.
func (d *diagnosis) checkRedundancy() {
	follow := wait("Follow them with `ostraka admin heal status --watch`.")
	switch {
	case d.impact() != "" && !slices.ContainsFunc(d.findings, func(x Finding) bool { return x.Severity == Error }):
		d.add(Finding{Code: Repairing, Severity: Error, Summary: "Repairs are pending" + d.impact() + "."}, follow)
	case d.Working || d.Rebuilding:
		d.add(Finding{Code: Repairing, Severity: Info, Summary: "Repairs, rebuilds or integrity checks are pending."}, follow)
	case d.Unverified && len(d.Offline) == 0 && !d.Lost.any() && d.MissingKeys == 0:
		d.add(Finding{Code: NotVerified, Severity: Info, Summary: "No recent integrity check has verified all data."}, branch(admin("heal", "start")))
	}
	if d.NoParity {
		advice := "Keep backups, or add drives and widen the erasure profile."
		if d.ParityProfile != "" {
			advice = "There are enough drives for parity. Preview the plan with `ostraka admin layout plan --profile " + d.ParityProfile + "`."
		}
		d.add(Finding{Code: NoRedundancy, Severity: Info, Summary: "The erasure profile has no parity, so a damaged drive loses data."},
			branch(manual(Review, advice)))
	}
	if d.SharedDisks > 0 {
		d.findings = append(d.findings, sharedDisks(d.SharedDisks))
	}
	if len(d.Unknown) > 0 {
		d.add(Finding{Code: StatusUnknown, Severity: Info, Details: d.Unknown, Summary: "The doctor could not examine everything."},
			wait("Run the doctor again. If this persists, check the load, the logs and the versions of the nodes."))
	}
	if d.NotFinalized {
		d.add(Finding{Code: NotFinalized, Severity: Info, Summary: "The upgrade is not finalized, so some features are unavailable."},
			irreversible(admin("cluster", "finalize").saying("Upgrade all nodes first, because you cannot downgrade afterward.")))
	}
}

// checkStoppedDrives covers the drives of a server that is not running.
func (d *diagnosis) checkStoppedDrives() {
	if d.checkStoppedDatabases() {
		return
	}
	s := d.Stopped
	moreDrives := branch(run(slices.Concat([]string{"doctor"}, s.Flags, []string{AllDrives})...).saying("Pass the drives of all nodes.")).
		when(IfMoreDrives, "the deployment has other readable drives")
	salvage := branch(salvageStep(s.Flags))
	if !s.HasControlPlane {
		branches := []Branch{moreDrives}
		restore := func(effect string, backup ...string) Branch {
			return irreversible(admin(append([]string{"restore", "--drive", s.RestoreAt}, backup...)...).saying(effect+" Run this as the server's user."),
				manual(StartServers, "Start the node with this drive first, and then the others with --join."))
		}
		if s.RestoreAt != "" {
			branches = append(branches, restore("Users and policies revert to the backup.", Backup).when(IfHaveBackup, "you have a backup of the control plane"))
		}
		if s.HasRecoveryFile {
			salvage = restore("Users and bucket policies are lost.")
		}
		d.add(Finding{Code: ControlPlaneLost, Severity: Error, Details: s.Problems,
			Summary: "None of the given drives has a usable copy of the control plane."}, append(branches, salvage)...)
		return
	}
	if len(s.NotGiven) > 0 {
		d.add(Finding{Code: DrivesNotGiven, Severity: Warning, Drives: s.NotGiven,
			Summary: fmt.Sprintf("The doctor has not examined %s.", numbered(s.NotGiven))},
			moreDrives, wait("The running server reports whether it needs them."))
	}
	x := Finding{Code: ServerStopped, Severity: Warning, Details: s.Problems,
		Summary: "The server of these drives is not running. They have a control plane, but only a running server can check their objects."}
	if len(s.Problems) > 0 {
		x.Summary = "The server of these drives is not running. They have a control plane, but some of the given paths are unusable."
	}
	d.add(x, startIfStopped(), branch(manual(Review, "Look up the server's last log message in docs/operations/messages.md."),
		salvageStep(s.Flags).saying("If that does not help, copy the objects to "+Directory+".")))
}

func startIfStopped() Branch {
	return branch(manual(StartServers, "Start the server, or all nodes.")).when(IfStopped, "the server is stopped, and has not failed to start")
}

// salvageFirst returns the branch that copies all readable versions before a step that discards some.
func salvageFirst() Branch {
	return branch(manual(StopServers, "Stop all nodes."), salvageStep(nil), manual(StartServers, "Start the nodes.")).
		when(IfNotSalvaged, "you have no other copy of the data, and have not run salvage since the failure")
}

func salvageStep(flags []string) Step {
	return run(slices.Concat([]string{"salvage", "--to", Directory}, flags, []string{AllDrives})...).
		saying("Copy the objects to " + Directory + ". Pass every readable drive, including retired ones.")
}

func run(args ...string) Step {
	return Step{Action: Run, Command: append([]string{"ostraka"}, args...)}
}

func admin(args ...string) Step { return run(append([]string{"admin"}, args...)...) }

func manual(action, text string) Step { return Step{Action: action, Text: text} }

func (s Step) saying(text string) Step {
	s.Text = text
	return s
}

func branch(steps ...Step) Branch { return Branch{Steps: steps} }

func irreversible(steps ...Step) Branch { return Branch{Steps: steps, Irreversible: true} }

func wait(text string) Branch { return branch(manual(Wait, text)) }

func (b Branch) when(id, condition string) Branch {
	b.If, b.Condition = id, condition
	return b
}

// Brief returns the finding in one line, for views that have no room for its branches.
func (x Finding) Brief() string {
	next := run("doctor")
	if b := x.Branches; len(b) == 1 && len(b[0].Steps) == 1 && b[0].Steps[0].Action == Run {
		if next = b[0].Steps[0]; b[0].Irreversible {
			next.Text = "This cannot be undone. " + next.Text
		}
	}
	return strings.TrimSpace(x.Summary + " Run `" + next.Shell() + "`. " + next.Text)
}

func (x Items) any() bool { return x.Count > 0 || x.More }

func (x Items) counted(noun string) string {
	if x.More {
		return "more than " + english.Plural(x.Count, noun, "")
	}
	return english.Plural(x.Count, noun, "")
}

// numbered formats drive numbers as in "drive 1" or "drives 1, 2".
func numbered(drives []uint16) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(drives), "[]"), " ", ", ")
	if len(drives) == 1 {
		return "drive " + list
	}
	return "drives " + list
}
