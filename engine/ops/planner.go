package ops

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// Planner implements admin.Planner.
type Planner struct {
	Member  *peer.Member // nil in a standalone server
	Drives  *engine.Drives
	Control *controlplane.Control
	Engine  *engine.Engine
	Logger  *slog.Logger

	Online        func(num uint16) bool // reports whether a drive of any node is online
	MetadataDisks func(context.Context) peer.MetadataDisks
	// Reports, if set, returns the problems that the processes report to the doctor.
	Reports func(context.Context) []doctor.Report
}

var _ admin.Planner = Planner{}

// usageTimeout limits how long planning waits for the sizes and usage of drives.
const usageTimeout = 5 * time.Second

// remoteDrives returns the drives of the other nodes that respond, if their numbers are known.
func (p Planner) remoteDrives(ctx context.Context) map[uint16]adminapi.DriveStatus {
	if p.Member == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()
	drives := map[uint16]adminapi.DriveStatus{}
	for _, n := range p.Member.NodeStatuses(ctx) {
		for _, d := range n.Drives {
			if d.Number != nil {
				drives[uint16(*d.Number)] = d
			}
		}
	}
	return drives
}

// plan computes the layout that q asks for, and its report.
func (p Planner) plan(ctx context.Context, q adminapi.PlanRequest) (*placement.Plan, *adminapi.PlanReport, error) {
	st := p.Control.State()
	plan, report, err := p.planFrom(ctx, st, st.Layout(), q)
	if err == nil && len(st.ForceRemoved()) == 0 { // The rebuilds of the other partitions must not wait.
		err = checkRecordsReadable(st.Layout(), plan.Moves, p.damagedDrives(ctx))
	}
	return plan, report, err
}

func (p Planner) planFrom(ctx context.Context, st *cluster.State, l *placement.Layout, q adminapi.PlanRequest) (*placement.Plan, *adminapi.PlanReport, error) {
	const op = "server.Plan"
	if n := st.Expects().Nodes; n > 0 {
		return nil, nil, errs.E(op, errs.Precondition, fmt.Sprintf("the new cluster has no layout until %d nodes have joined", n))
	}
	leaving := map[uint16]bool{}
	for _, num := range q.DrainDrives {
		if _, ok := l.Drive(num); !ok {
			return nil, nil, errs.E(op, errs.NotFound, fmt.Sprintf("drive %d is not in the layout", num))
		}
		leaving[num] = true
	}
	for _, num := range st.ForceRemoved() {
		leaving[num] = true
	}
	for _, name := range q.DrainNodes {
		n, err := findNode(st, name)
		if err != nil {
			return nil, nil, err
		}
		for _, d := range st.DrivesOf(n.ID) {
			leaving[d.Num] = true
		}
	}
	drainsNewDrive := slices.ContainsFunc(st.Replacements(), func(r cluster.Replacement) bool { return leaving[r.New] })
	recovers := drainsNewDrive || len(st.ForceRemoved()) > 0
	if err := checkReplacements(st.Replacements(), recovers && q.Profile == ""); err != nil {
		return nil, nil, err
	}
	queried := make(chan peer.MetadataDisks, 1)
	go func() { queried <- p.MetadataDisks(ctx) }()
	goal := placement.Goal{Average: Sizes{Engine: p.Engine, State: p.Control.State}.averageMemberSize(ctx, l)}
	disks := <-queried
	goal.Disks = disks.Shared
	if q.Profile != "" {
		var err error
		if goal.Profile, err = controlplane.ParseProfile(q.Profile); err != nil {
			return nil, nil, err
		}
	}
	for _, d := range p.withCapacities(ctx, l.Drives()) {
		goal.Drives = append(goal.Drives, placement.GoalDrive{Drive: d, Leaving: leaving[d.Num]})
	}
	plan, err := placement.NewPlan(l, goal)
	if err != nil { // The planner's errors describe the request, so they are safe to show.
		err = &errs.Error{Op: op, Kind: errs.KindOf(err), Msg: "no layout satisfies the request: " + errors.Unwrap(err).Error(), Err: err}
		return nil, nil, err
	}
	if err := (Sizes{Engine: p.Engine, State: p.Control.State}).checkWideningFits(ctx, l, plan); err != nil {
		return nil, nil, err
	}
	r := p.report(plan, l)
	r.Warning, err = disks.Check(l, plan)
	return plan, &r, err
}

// checkReplacements returns an error if a plan must wait for drive replacements. A plan that
// reassigns the partitions of force-removed drives, or drains a new drive (recovers), waits only
// until the new drives have joined. Their rebuilds may need partitions that only the plan can
// unblock, or space that only other drives have.
func checkReplacements(list []cluster.Replacement, recovers bool) error {
	const op = "server.Plan"
	for _, r := range list {
		switch {
		case !recovers:
			return errs.E(op, errs.Precondition, fmt.Sprintf("a drive replacement is in progress: wait for it to finish, "+
				"or run `ostraka admin drive drain %d` if its new drive is full", r.New))
		case r.Phase == cluster.Membership:
			return errs.E(op, errs.Precondition, fmt.Sprintf("a drive replacement is in progress: wait until drive %d has joined its partitions, "+
				"which requires `ostraka admin lost accept` if they have lost their quorum", r.New))
		}
	}
	return nil
}

// withCapacities fills in the capacities that are missing from the layout, by asking the drives for
// their sizes. The layout has no capacity for the first drives of a standalone server, or for
// replacement drives that an older version added. A drive that does not respond keeps a capacity of
// zero.
func (p Planner) withCapacities(ctx context.Context, drives []placement.Drive) []placement.Drive {
	if !slices.ContainsFunc(drives, func(d placement.Drive) bool { return d.Capacity == 0 }) {
		return drives
	}
	remote := p.remoteDrives(ctx)
	drives = slices.Clone(drives)
	for i, d := range drives {
		if d.Capacity == 0 {
			drives[i].Capacity = remote[d.Num].Total
		}
		if local, ok := p.Drives.Local(d.Num); ok && drives[i].Capacity == 0 {
			drives[i].Capacity = local.Info().Total
		}
	}
	return drives
}

// RemoveNode implements admin.Planner.
func (p Planner) RemoveNode(ctx context.Context, name string) error {
	n, err := findNode(p.Control.State(), name)
	if err != nil {
		return err
	}
	if n.ID == p.Member.Nodes.Self {
		return errs.E("server.RemoveNode", errs.Precondition, "a node cannot remove itself: send the request to another node")
	}
	if list := p.Control.State().DrivesOf(n.ID); len(list) > 0 {
		return errs.E("server.RemoveNode", errs.Precondition,
			fmt.Sprintf("the node has %d drives in the layout: drain it first, with --dead if they are permanently lost", len(list)))
	}
	// Revoke the certificates before removing the node. If the revocation failed after the removal,
	// the operator could no longer name the node to retry.
	if err := revokeNode(ctx, n.ID, p.Member.Trust()); err != nil {
		return err
	}
	return p.Control.RemoveNode(ctx, n.ID)
}

// revokeNode revokes a node's certificates, which makes all processes close their connections to it.
// The node also knows the gossip key, which is then rotated in steps (see package peer).
func revokeNode(ctx context.Context, id disk.ID, keeper peer.TrustStore) error {
	return peer.ChangeTrust(ctx, keeper, func(t *trust.State) (*trust.State, error) {
		if t.Revoked(id) {
			return nil, nil
		}
		return t.Revoke(id, time.Now())
	})
}

// SetZone implements admin.Planner.
func (p Planner) SetZone(ctx context.Context, name, zone string) error {
	n, err := findNode(p.Control.State(), name)
	if err != nil {
		return err
	}
	return controlplane.Persist(ctx, func() error { return p.Control.SetZone(ctx, n.ID, zone) })
}

// planNumber identifies a plan by a hash of its effects: the moves in order, the new profiles, and
// the drives that leave.
func planNumber(plan *placement.Plan) string {
	h := sha256.New()
	fmt.Fprintln(h, plan.Layout, plan.Profiles.Standard, plan.Profiles.Reduced, plan.Leaving)
	for _, m := range plan.Moves {
		fmt.Fprintln(h, m.Partition, m.Position, m.From, m.To)
	}
	return admin.PlanNumber(plan.Layout, h.Sum(nil))
}

// checkPlanUnchanged returns an error if plan is not the one that q refers to, because the layout
// or the request has changed.
func checkPlanUnchanged(plan *placement.Plan, q adminapi.ApplyRequest) error {
	const op = "server.Apply"
	if plan.Layout != q.Layout {
		return errs.E(op, errs.Precondition, fmt.Sprintf("the plan is based on layout %d, but the current layout is %d: create a new plan", q.Layout, plan.Layout))
	}
	if number := planNumber(plan); q.Number != "" && q.Number != number {
		return errs.E(op, errs.Precondition, fmt.Sprintf("these flags produce plan %s, but you asked to apply plan %s: pass the same flags that you used to create the plan, or create a new plan", number, q.Number))
	}
	return nil
}

// report converts a plan to its admin API form.
func (p Planner) report(plan *placement.Plan, l *placement.Layout) adminapi.PlanReport {
	r := adminapi.PlanReport{Layout: plan.Layout, Number: planNumber(plan), Moves: len(plan.Moves), Least: plan.Least, Widened: plan.Widened, Bytes: plan.Bytes, Reasons: plan.Reasons,
		UsableBefore: plan.UsableBefore, UsableAfter: plan.UsableAfter, Limit: plan.Limit,
		Before: exposure(plan.Before), After: exposure(plan.After), Leaving: plan.Leaving}
	before, after := l.Profile(), l.Profile()
	if plan.Profiles != (placement.Profiles{}) {
		r.Profile, after = plan.Profiles.Standard.String(), plan.Profiles.Standard
	}
	r.ObjectBytesBefore = r.UsableBefore / uint64(before.N()) * uint64(before.Data)
	r.ObjectBytesAfter = r.UsableAfter / uint64(after.N()) * uint64(after.Data)
	st := p.Control.State()
	for _, c := range plan.Changes {
		d, _ := l.Drive(c.Drive)
		if i := slices.IndexFunc(plan.Drives, func(x placement.Drive) bool { return x.Num == c.Drive }); i >= 0 {
			d = plan.Drives[i] // includes the capacity
		}
		n, _ := st.Node(d.Node)
		r.Drives = append(r.Drives, adminapi.DriveChange{Drive: c.Drive, Node: n.Name, Zone: d.Zone, Capacity: d.Capacity, Before: c.Before, After: c.After,
			BytesIn: c.BytesIn, BytesOut: c.BytesOut, Leaving: slices.Contains(plan.Leaving, c.Drive)})
	}
	for i := range plan.After.Domains {
		a := plan.After.Domains[i]
		if p.Member == nil && a.IsZone {
			continue
		}
		name := "zone " + a.Zone
		if p.Member == nil {
			name = "this server"
		} else if !a.IsZone {
			n, _ := st.Node(a.Node)
			n.ID = a.Node
			name = "node " + controlplane.NodeName(n)
		}
		r.Domains = append(r.Domains, adminapi.DomainLoss{Name: name, Most: a.Most, NoWrites: a.NoWrites, Unreadable: a.Unreadable})
	}
	return r
}

func exposure(e placement.Exposure) adminapi.Exposure {
	t := e.Tolerance()
	return adminapi.Exposure{Drives: t.Drives, Nodes: t.Nodes, Zones: t.Zones,
		WritesWithoutNode: t.WritesWithoutNode, WritesWithoutZone: t.WritesWithoutZone}
}

// Plan implements admin.Planner.
func (p Planner) Plan(ctx context.Context, q adminapi.PlanRequest) (adminapi.PlanReport, error) {
	_, r, err := p.plan(ctx, q)
	if err != nil {
		return adminapi.PlanReport{}, err
	}
	return *r, nil
}

// Apply implements admin.Planner. Planning is deterministic, so Apply computes the plan again, and
// the client only needs to send the plan's number and the request that produced it.
func (p Planner) Apply(ctx context.Context, q adminapi.ApplyRequest) (adminapi.PlanReport, error) {
	const op = "server.Apply"
	plan, r, err := p.plan(ctx, q.PlanRequest)
	if err != nil {
		return adminapi.PlanReport{}, err
	}
	if err := checkPlanUnchanged(plan, q); err != nil {
		return adminapi.PlanReport{}, err
	}
	if r.ID, err = p.Control.ApplyPlan(ctx, plan.Layout, plan.Moves, plan.Leaving, plan.Profiles); err != nil {
		if errs.Is(err, errs.Stale) {
			err = errs.As(op, errs.Precondition, err)
		}
		return adminapi.PlanReport{}, err
	}
	p.Logger.Warn("applied a layout plan", "plan", r.ID, "number", r.Number, "moves", len(plan.Moves), "leaving", plan.Leaving, "profile", r.Profile)
	if r.Warning != "" {
		p.Logger.Warn(r.Warning, "plan", r.ID)
	}
	p.Engine.Healer.Trigger()
	return *r, nil
}

// Revert implements admin.Planner.
func (p Planner) Revert(ctx context.Context, id uint64) error {
	var blocked []placement.Move
	if _, open := p.Control.State().Plan(); open {
		defer p.Engine.Healer.Trigger()
		blocked = p.Control.State().BlockedMoves(p.Online, p.fullDrives(ctx))
	}
	err := p.Control.RevertPlanAndMoves(ctx, id, blocked) // It also succeeds if the plan has already ended.
	completed := func(r cluster.PlanRecord) bool { return r.ID == id && !r.Reverted }
	if err == nil && slices.ContainsFunc(p.Control.State().EndedPlans(), completed) {
		return nil // The layout in the response shows that nothing was reverted.
	}
	if err == nil {
		err = p.cancelStalledMoves(ctx, id)
	}
	if err == nil {
		p.Logger.Warn("reverted a layout plan; moves that had not started are canceled", "plan", id)
		// Moves are not ordered by metadata disk, so an intermediate layout can be unsafe.
		started := &placement.Plan{Moves: p.Changes().Moves}
		if _, risk := p.MetadataDisks(ctx).Check(p.Control.State().Layout(), started); risk != nil {
			p.Logger.Warn("reverting the plan might leave too many drives dependent on one metadata disk. The node with that disk would then refuse to restart; "+
				"apply a new plan", "plan", id, "err", risk)
		}
	}
	return err
}

// fullDrives returns a predicate for the drives that their nodes report as full.
func (p Planner) fullDrives(ctx context.Context) func(num uint16) bool {
	full := map[uint16]bool{}
	for num, d := range p.remoteDrives(ctx) {
		full[num] = d.State == string(node.PathFull)
	}
	for _, is := range p.Drives.Status() {
		if is.Known && is.State == node.PathFull {
			full[is.Num] = true
		}
	}
	return func(num uint16) bool { return full[num] }
}

// Layout implements admin.Planner.
func (p Planner) Layout() adminapi.LayoutReport {
	st := p.Control.State()
	l := st.Layout()
	r := adminapi.LayoutReport{Number: l.Number(), Profile: l.Profile().String(), Partitions: l.Partitions(), Narrow: l.Narrow(), Expects: int(st.Expects().Nodes), History: []adminapi.PlanRecord{}}
	places := map[uint16]int{}
	for i := range l.Partitions() {
		for _, num := range l.Group(i).Drives {
			places[num]++
		}
	}
	for _, d := range p.withCapacities(context.Background(), l.Drives()) {
		n, _ := st.Node(d.Node)
		r.Drives = append(r.Drives, adminapi.LayoutDrive{Drive: d.Num, Node: n.Name, Zone: d.Zone, Capacity: d.Capacity, Places: places[d.Num],
			GivenUp: slices.Contains(st.ForceRemoved(), d.Num)})
	}
	if open, ok := st.Plan(); ok {
		x := &adminapi.OpenPlan{ID: open.ID, Layout: open.Layout, Begun: time.Unix(0, open.Begun).UTC(), Total: open.Total, Done: open.Done, Reverted: open.Reverted, Leaving: open.Leaving}
		for _, m := range open.Moves {
			switch m.State {
			case placement.MovePlanned:
				x.Planned++
			default:
				x.Moving++
			}
		}
		r.Plan = x
	}
	for _, e := range st.EndedPlans() {
		r.History = append(r.History, adminapi.PlanRecord{ID: e.ID, Layout: e.Layout, Begun: time.Unix(0, e.Begun).UTC(), Done: e.Done, Reverted: e.Reverted})
	}
	return r
}

// AddDrive implements admin.Planner. The new drive has no partitions until a plan is applied.
func (p Planner) AddDrive(ctx context.Context, path string, force bool) (uint16, error) {
	const op = "server.AddDrive"
	st := p.Control.State()
	places := func(num uint16) int { return len(st.Layout().PartitionsOf(num)) }
	if away := offlineDrivesAt(path, st.DrivesOf(p.Drives.Node()), p.Drives.Status(), places, st.Retired); len(away) > 0 && !force {
		return 0, errs.E(op, errs.Precondition, describeClaimedPath(path, away))
	}
	if doubt := p.mountDoubt(path); doubt != "" && !force {
		return 0, errs.E(op, errs.Precondition, fmt.Sprintf("%s Mount it and try again. "+
			"To add the directory as it is, run `ostraka admin drive add %s --force`", doubt, machine.DiskOf(path)))
	}
	if slices.ContainsFunc(p.Drives.Status(), func(is node.PathStatus) bool { return is.Path == path }) {
		if err := machine.CreateConvertedDrive(path); err != nil {
			return 0, err
		}
	}
	if err := p.Drives.Add(ctx, p.Control.Cluster(), []string{path}); err != nil {
		return 0, err
	}
	for _, is := range p.Drives.Status() {
		if is.Path == path && is.Open {
			return is.Num, nil
		}
	}
	return 0, errs.E(op, errs.Drive, "the drive was registered but could not be opened: see `ostraka admin drive list`")
}

// mountDoubt returns a warning if path looks like a mount point whose disk is not mounted. A drain
// could move the only copy of the data there, and the disk would later hide it. Nodes of a cluster
// skip the check, because released programs add such paths without --force.
func (p Planner) mountDoubt(path string) string {
	if p.Member != nil {
		return ""
	}
	var disks []string
	isUnused := false
	for _, status := range p.Drives.Status() {
		if status.Open {
			disks = append(disks, machine.DiskOf(status.Path))
		} else if status.Path == path {
			isUnused = status.State == node.PathEmpty || status.State == node.PathAbsent
		}
	}
	if !isUnused {
		return ""
	}
	return machine.AddedDriveWarning(machine.DiskOf(path), disks)
}

// describeClaimedPath explains why a path that offline drives might have used is not added. The
// harmless remedy comes first.
func describeClaimedPath(path string, offline []uint16) string {
	return fmt.Sprintf("%s offline and might have used the directory %s. If a disk is only unmounted, mount it, and its drive returns. "+
		"To replace a lost drive, run `ostraka admin drive replace %s --old %d`. "+
		"To add the directory as an additional drive, use --force", adminapi.AreGiven(offline), path, path, offline[0])
}

// offlineDrivesAt returns the node's offline drives that may have been at path: they are not open,
// and are not known to be at another path. It omits retired drives. It also omits drives without
// partitions, which have no data to lose and may be left over from an interrupted attempt to add a
// drive at this same path.
func offlineDrivesAt(path string, own []placement.Drive, paths []node.PathStatus, places func(uint16) int, retired func(uint16) bool) (away []uint16) {
	for _, d := range own {
		known := slices.ContainsFunc(paths, func(is node.PathStatus) bool {
			return is.Known && is.Num == d.Num && (is.Open || is.Path != path)
		})
		if !known && places(d.Num) > 0 && !retired(d.Num) {
			away = append(away, d.Num)
		}
	}
	return away
}

// Readmit implements admin.Planner.
func (p Planner) Readmit(ctx context.Context, name string) error {
	n, err := findNode(p.Control.State(), name)
	if err != nil {
		return err
	}
	return p.Control.Readmit(ctx, n.ID)
}

// Changes returns the moves of the current plan that have started but are not published yet.
func (p Planner) Changes() safety.Changes { return engine.ChangesOf(p.Control.State()) }
