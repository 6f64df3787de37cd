package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
)

// outage is one thing that has failed: a node with all its drives, or a drive of a running server.
type outage []Drive

// outages groups the offline drives. Single drives come first, because a drain needs their
// replacements as destinations.
func (d *diagnosis) outages() (list []outage) {
	var nodes []outage
	for _, drive := range d.Offline {
		switch i := slices.IndexFunc(nodes, func(o outage) bool { return o[0].Node == drive.Node }); {
		case drive.Node.Offline == "":
			list = append(list, outage{drive})
		case i < 0:
			nodes = append(nodes, outage{drive})
		default:
			nodes[i] = append(nodes[i], drive)
		}
	}
	return append(list, nodes...)
}

func (o outage) isNode() bool { return o[0].Node.Offline != "" }

func numbers(drives []Drive) (list []uint16) {
	for _, d := range drives {
		list = append(list, d.Number)
	}
	return list
}

// String returns a name such as "node n1 (drives 1, 2)" or "drive 3 at /mnt/d3".
func (o outage) String() string {
	d, text := o[0], numbered(numbers(o))
	if o.isNode() {
		return fmt.Sprintf("node %s (%s)", d.Node.Name, text)
	}
	if d.Path != "" {
		text += " at " + d.Path
	}
	if d.Node.Name != "" {
		text += " on node " + d.Node.Name
	}
	return text
}

func (o outage) cause() string { return cmp.Or(o[0].Node.Offline, o[0].Reason) }

// remedy returns the instruction that returns the outage's drives to service.
func (o outage) remedy() string {
	switch {
	case o[0].Node.Occupant != "":
		return occupiedAddressRemedy(o)
	case o.isNode():
		return fmt.Sprintf("Start %s. If it is running, check its --advertise address, its network and its clock.", o)
	case o.isDenied():
		return fmt.Sprintf("The server has no permission to use %s. Check that its disk is mounted. "+
			"If it is, make the server's user the owner of its files, with chown -R.", o)
	case o[0].Cause == CauseHung:
		return hungRemedy(o)
	case o[0].Cause == CauseRolledBack:
		return rollbackRemedy(o)
	case o[0].Cause == CauseForked:
		return forkRemedy(o)
	case o[0].Cause == CauseForeign:
		return fmt.Sprintf("Another disk, or other files, have taken the place of %s. Mount the correct disk. "+
			"If the server's disks are only mounted in another order, restart the server instead.", o)
	case o[0].Cause == CauseUnlisted:
		return fmt.Sprintf("No path on the server's command line or in its configuration has %s. Add the path, and restart the server.", o)
	}
	return fmt.Sprintf("Check the disk, cable and mount of %s.", o)
}

func (o outage) isDenied() bool { return !o.isNode() && o[0].Cause == CauseDenied }

// returnOr returns the branches that bring the outages' drives back, followed by lastResorts. It omits
// those while a drive has the wrong owner, because its state is unknown until the server can read it.
func (d *diagnosis) returnOr(condition string, outages []outage, lastResorts ...Branch) []Branch {
	back := bringBack(condition, outages...)
	if slices.ContainsFunc(outages, outage.isDenied) {
		return []Branch{branch(back.Steps...)}
	}
	if d.AllRolledBack {
		return []Branch{back, restartWithLostWrites()}
	}
	var branches []Branch
	if d.isIsolated() && slices.ContainsFunc(outages, outage.isNode) {
		branches = append(branches, branch(manual(Review, "This node has found no other node since it started. Leave it running, and "+
			"restart all other nodes with --cluster-secret-file and --join HOST:PORT, which is this node's --advertise address.")).
			when(IfAddressesChanged, "the addresses of the nodes have changed"))
	}
	return slices.Concat(branches, []Branch{back}, lastResorts)
}

// on records the node and the drives that a step concerns.
func (s Step) on(n Node, drives ...Drive) Step {
	s.Node, s.Drives = n.Name, numbers(drives)
	return s
}

// bringBack returns the branch that returns the outages' drives to service.
func bringBack(condition string, outages ...outage) Branch {
	var steps []Step
	for _, o := range outages {
		d := o[0]
		steps = append(steps, Step{Action: BringBack, Text: o.remedy(), Path: d.Path}.on(d.Node, o...))
		if d.Cause == CauseEmpty && !o.isNode() {
			text := "Its directory is empty, so its disk is probably not mounted. Mount the disk, and the drive returns automatically."
			steps = append(steps, manual(Review, text).on(d.Node, d))
		}
		switch {
		case d.Release:
			steps = append(steps, admin("drive", "release", fmt.Sprint(d.Number)).on(d.Node, d))
		case d.Reopen:
			steps = append(steps, reopenStep(d))
		}
	}
	return branch(steps...).when(IfCanReturn, condition)
}

// retire returns the branch that retires the outages' drives, and rebuilds their data.
func (d *diagnosis) retire(outages ...outage) Branch {
	if d.NoRecoveryDrive {
		return wait("Resolve " + NoLeader + " first.")
	}
	var force, acceptLoss []string
	if d.Removal == RemovalLossy {
		force, acceptLoss = []string{"--force"}, []string{"--accept-loss"}
	}
	var steps []Step
	if damaged := d.offlineWithDamagedDatabase(); len(damaged) > 0 && d.Removal == RemovalLossy {
		steps = append(steps, manual(Review, fmt.Sprintf("The metadata database of %s is damaged. If the disk still works, do not continue. "+
			"Follow %s instead, because a repair keeps the objects.", numbered(damaged), DatabaseDamaged)))
	}
	if d.RemovalUnverified { // Waiting is no alternative, because the records can stay unverified forever.
		steps = append(steps, manual(Review, "The safety check could not verify some records, possibly because an online drive is slow or failing. "+
			"Check the online drives, and run `ostraka doctor` again. Continue only if it repeats this advice."))
	}
	addNodes := d.addNodes()
	for _, o := range outages {
		drive, node, num := o[0], o[0].Node, fmt.Sprint(o[0].Number)
		drain := func(kind, name string) {
			step := admin(slices.Concat([]string{kind, "drain", name, "--dead"}, acceptLoss, []string{"--yes"})...)
			steps = append(append(steps, addNodes...), step.on(node, o...))
			addNodes = nil
		}
		switch {
		case o.isNode():
			text := fmt.Sprintf("Make sure that %s stays shut down. To keep the failure tolerance, add a node in its place.", o)
			if node.Occupant != "" {
				text = fmt.Sprintf("Make sure that the disks of %s are lost. They can return until you run the next command.", o)
			}
			steps = append(steps, manual(ShutDown, text).on(node, o...))
			drain("node", node.Ref)
		case d.MustDrain:
			drain("drive", num)
		default:
			path := cmp.Or(drive.Spare, drive.Path, NewDrive)
			if drive.Spare == "" {
				mountPoint := cmp.Or(drive.MountPoint, path)
				text := fmt.Sprintf("Keep the disk of drive %s, and mount an empty one at %s.", num, mountPoint)
				steps = append(steps, Step{Action: ProvideDrive, Text: text, Path: mountPoint}.on(node, drive))
			}
			steps = append(steps, admin(slices.Concat([]string{"drive", "replace", path, "--old", num}, force, []string{"--yes", "--no-wait"})...).on(node, drive))
		}
	}
	if i := slices.IndexFunc(steps, func(s Step) bool { return s.Action == Run }); i >= 0 && d.Removal == RemovalLossy {
		steps[i].Text = "This overrides the safety check. Objects that need these drives become unreadable."
	}
	return irreversible(steps...)
}

// addNodes returns the step that adds the drives that a forced removal needs, if it needs any.
func (d *diagnosis) addNodes() []Step {
	if d.Shortage <= 0 {
		return nil
	}
	text := fmt.Sprintf("Add nodes with at least %s in total, and do not rebalance.", english.Plural(d.Shortage, "drive", ""))
	if !d.isCluster() {
		text = fmt.Sprintf("Add %s at new paths with `ostraka admin drive add`, and do not rebalance.", english.Plural(d.Shortage, "drive", ""))
	}
	return []Step{{Action: AddNodes, Text: text, Count: d.Shortage}}
}

func (d *diagnosis) checkLeader() {
	x := Finding{Code: NoLeader, Severity: Error, Details: []string{d.NoLeader},
		Summary: "The control plane has no leader, so buckets, users and drives cannot be changed."}
	if !d.isCluster() && len(d.Offline)+len(d.Full)+len(d.FailingDrives) > 0 {
		x.Summary = "Too few drives work, so buckets, users and drives cannot be changed."
	}
	recoverVoters := d.recoverVoters()
	if d.OfflineFull {
		recoverVoters = wait("A full drive may be a voter. Resolve " + DrivesFull + " first.")
	}
	switch {
	case d.NoLeader == "":
	case d.AllRolledBack:
		d.add(x, d.returnOr("the current files of the drives still exist", d.outages())...)
	case d.NoRecoveryDrive:
		d.add(x, branch(manual(Review, "This node has no online drive, so it cannot recover the control plane. "+
			"Bring a drive back, or run `ostraka doctor` on a node that has an online drive.")))
	case !d.VotersLost:
		d.add(x, wait("The voters elect a leader within seconds if they can reach each other."))
	case len(d.Offline) == 0:
		d.add(x, recoverVoters)
	default: // Any offline drive may have a newer state than the online ones.
		x.Drives = numbers(d.Offline)
		lastResorts := []Branch{recoverVoters}
		if d.Removal == RemovalLossy && recoverVoters.Irreversible {
			lastResorts = []Branch{d.unlessCutOff(salvageFirst()), recoverVoters}
		}
		d.add(x, d.returnOr("an offline drive can return with its data", d.outages(), lastResorts...)...)
	}
}

// recoverVoters returns the branch that recovers the control plane.
func (d *diagnosis) recoverVoters() Branch {
	const afterward = " Never start a separate server on the offline drives afterward."
	if len(d.PossibleMajority) == 0 {
		return irreversible(admin("recover", "--yes").saying("First make sure that the offline drives have failed." + afterward))
	}
	args := []string{"recover", "--yes"}
	for _, name := range d.PossibleMajority {
		args = append(args, "--lost", name)
	}
	return irreversible(admin(args...).saying(d.mayBeCutOff() + afterward))
}

// mayBeCutOff returns the check that must precede any last resort if d.PossibleMajority is not empty.
func (d *diagnosis) mayBeCutOff() string {
	return "This node may merely be cut off from a working cluster. First check on the machines of " +
		named("node", d.PossibleMajority) + " that they have failed permanently. If one of them runs, repair the network instead."
}

// unlessCutOff starts a last resort with that check, if it is necessary.
func (d *diagnosis) unlessCutOff(lastResort Branch) Branch {
	if len(d.PossibleMajority) > 0 {
		lastResort.Steps = slices.Concat([]Step{manual(Review, d.mayBeCutOff())}, lastResort.Steps)
	}
	return lastResort
}

// checkQuorums covers the failures that exceed the tolerance of the erasure profile.
func (d *diagnosis) checkQuorums() {
	if d.Removal == RemovalLossy {
		outages, details := d.outages(), slices.Clone(d.RemovalReasons)
		for _, o := range outages {
			details = append(details, fmt.Sprintf("%s: %s", o, strings.Join(o.details(), "; ")))
		}
		drives := numbers(d.Offline)
		d.add(Finding{Code: TooManyOffline, Severity: Error, Drives: drives, Details: details,
			Summary: fmt.Sprintf("%s%s. Some data may be unrecoverable without %s.", statingOffline(outages), d.outageImpact(), numbered(drives))},
			d.returnOr("any of them can return with its data", outages, d.unlessCutOff(salvageFirst()), d.unlessCutOff(d.retire(outages...)))...)
	} else if x := d.PendingLoss; x != nil {
		d.add(Finding{Code: LossNotAccepted, Severity: Error,
			Summary: fmt.Sprintf("The keys of %s are unavailable, because too many of their drives are retired.", english.Plural(x.Partitions, "partition", ""))},
			salvageFirst(), irreversible(admin("lost", "list"),
				admin("lost", "accept", x.Number).saying("Keys, retention periods and legal holds might revert, and deleted keys might reappear.")))
	}
}

// impact returns the end of a summary that says which requests fail.
func (d *diagnosis) impact() string {
	switch {
	case d.NoQuorum:
		return ", and all requests fail"
	case d.Unreadable && d.NoUploads:
		return ", and uploads and some reads fail"
	case d.Unreadable:
		return ", and some reads fail"
	case d.NoUploads:
		return ", and uploads fail"
	case d.Unwritable:
		return ", and some writes fail"
	}
	return ""
}

// outageImpact is like impact, but also states the effect of NO_LEADER, which alerts omit if it follows
// from the drives.
func (d *diagnosis) outageImpact() string {
	if d.impact() == "" && d.NoLeader != "" {
		return ", and buckets and users cannot be changed"
	}
	return d.impact()
}

// checkDrives covers the failures that the erasure profile tolerates.
func (d *diagnosis) checkDrives() {
	if d.HealingPaused {
		d.add(pausedHealing(d.HealingPausedFor), branch(admin("heal", "resume")))
	}
	severity := Warning
	if d.Unreadable || d.Unwritable {
		severity = Error
	}
	for _, o := range d.outages() {
		if d.Removal == RemovalLossy {
			break
		}
		x := Finding{Code: DriveOffline, Severity: severity, Drives: numbers(o), Details: o.details(),
			Summary: statingOffline([]outage{o}) + d.outageImpact() + "."}
		if o.isNode() {
			x.Code = NodeOffline
		}
		otherwise := d.retire(o)
		if d.Removal == RemovalUndecided {
			x.Details = append(x.Details, d.RemovalReasons...)
			otherwise = wait("It is not known yet whether it can be retired safely. If this persists, see docs/operations/replacing-drives.md.")
		}
		d.add(x, d.returnOr("it can return with its data", []outage{o}, append(d.drainInstead(o), otherwise)...)...)
	}
	if len(d.Full) > 0 {
		d.add(Finding{Code: DrivesFull, Severity: severity, Drives: d.Full,
			Summary: d.fullSummary()},
			d.fullDriveAdvice()...)
	}
}
