package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// These are the types of the response of GET doctor.
type (
	Diagnosis = doctor.Diagnosis
	Finding   = doctor.Finding
	Branch    = doctor.Branch
	Step      = doctor.Step
)

// ProcessReport holds the findings that one process has detected about itself.
type ProcessReport = doctor.Report

const (
	maxNames = 10 // buckets or replicas that a finding names
	// newDriveGrace is how long a replacement drive may take to appear before it counts as offline.
	newDriveGrace = 30 * time.Second
)

// doctorRoute returns GET doctor. Its response depends on the caller's permissions.
func (h *Handler) doctorRoute() Route {
	// Returns the problems of the deployment in the order in which to resolve them, with advice. With
	// `check=true`, it first runs the safety check for the offline drives, which can take over a
	// minute and needs `admin:ReplaceDrive`. Buckets, keys and replicas are named only if the caller
	// may list them. The remotes of the operator's own replication and imports are always named.
	route := Get("doctor", "admin:GetStatus", func(*http.Request) (*Diagnosis, error) { return nil, nil }, "check")
	validate := route.handle
	route.handle = func(r *http.Request, signed *auth.Request) (any, error) {
		check, err := boolParameter("admin.doctor", "check", r.URL.Query().Get("check"))
		if err == nil {
			_, err = validate(r, signed)
		}
		if err != nil {
			return nil, err
		}
		may := h.permissionsOf(r, signed)
		return h.diagnose(r.Context(), may, check && may("admin:ReplaceDrive")), nil
	}
	return route.If(h.State != nil)
}

// diagnose returns all findings, with the names that the caller may see.
func (h *Handler) diagnose(ctx context.Context, may func(auth.Action) bool, check bool) *Diagnosis {
	var reports []ProcessReport
	var delivery *adminapi.Delivery
	var others sync.WaitGroup // A node that hangs delays all queries only once.
	others.Go(func() { reports = h.processReports(ctx) })
	others.Go(func() { delivery = h.delivery(ctx, may) })
	x := h.examine(ctx, may, check)
	others.Wait()

	x.addReports(reports)
	x.addDelivery(delivery)
	d := doctor.Diagnose(&x.Facts)
	for i := range d.Findings {
		d.Findings[i].Details = withoutURLSecrets(d.Findings[i].Details)
	}
	return d
}

// Findings returns the doctor's findings without the names of buckets and keys. It runs no safety check,
// and reads only what a metrics scrape reads anyway.
func (h *Handler) Findings(ctx context.Context) []Finding { return h.Diagnosis(ctx).Findings }

// Diagnosis is like Findings, but returns the whole diagnosis.
func (h *Handler) Diagnosis(ctx context.Context) *Diagnosis {
	if h.State == nil {
		return &Diagnosis{}
	}
	return h.diagnose(ctx, noPermission, false)
}

func (h *Handler) processReports(ctx context.Context) []ProcessReport {
	if h.Reports == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, othersWait)
	defer cancel()
	return h.Reports(ctx)
}

// permissionsOf returns a function that reports whether the caller may perform an action.
func (h *Handler) permissionsOf(r *http.Request, signed *auth.Request) func(auth.Action) bool {
	return func(action auth.Action) bool { return h.authorize(r, &signed.Identity, action) == nil }
}

// examination gathers the facts of a running server for package doctor.
type examination struct {
	doctor.Facts
	h     *Handler
	state *cluster.State
	may   func(auth.Action) bool // reports whether the caller has a permission
	// awaited is true if a drive is out of service but has not failed, because it is full or new.
	awaited bool
	paths   []adminapi.DriveStatus // the drives of all nodes
}

func noPermission(auth.Action) bool { return false }

// examine gathers the facts. If check is set, it runs the full safety check for the offline drives.
func (h *Handler) examine(ctx context.Context, may func(auth.Action) bool, check bool) *examination {
	x := &examination{h: h, state: h.State(), may: may}
	ready, cancel := context.WithTimeout(ctx, sampleWait)
	defer cancel()
	if err := h.Ready(ready); err != nil {
		x.NotReady = errs.Public(err)
	}
	x.NoLeader = h.noLeaderAfterElection(ctx)
	if x.NoLeader != "" && may("admin:GetStatus") { // Only the advice depends on this.
		plan, err := h.Operator.PlanRecovery(ctx, adminapi.RecoverRequest{})
		x.PossibleMajority = plan.Unreachable
		x.VotersLost = err == nil
		x.NoRecoveryDrive = errors.Is(err, cluster.ErrNoRecoveryDrive)
	}
	pending, status := h.outstanding(ctx, false), h.Healer.Status()
	r := h.reportedRedundancy(pending)
	x.Unreadable = !r.Readable
	x.Unwritable = !r.Writable
	partitions := int(x.state.Layout().Partitions())
	x.NoQuorum = !r.Readable && r.Partitions == partitions && r.Here <= r.Members-r.WritesNeed
	x.NoUploads = !r.Writable && (r.Crowded == partitions || r.Partitions == partitions && r.Here < r.WritesNeed)
	x.NoParity, x.NotFinalized = x.state.Layout().Profile().Parity == 0, h.unfinalized() != nil
	if r.MayLose > 0 && r.MayLoseDisks == 0 {
		x.SharedDisks = r.Disks
	}
	if r.Unknown != "" {
		x.Unknown = append(x.Unknown, r.Unknown)
	}
	x.addHealing(status)
	x.addDrives(ctx)
	x.addUnusedPaths()
	x.addRebuilds()
	x.addFullReplacements()
	x.addLayout(ctx, status.Shortages, check)
	x.addRemoval(ctx, pending, status.Jobs, check)
	// Blocked partitions usually recover without an operator, so they must not make the advice above
	// override the safety check.
	x.BlockedPartitions = h.blockedPartitions()
	if x.BlockedPartitions > 0 {
		x.Unreadable = true
		x.Unwritable = true
	}
	x.addLosses(status.VerifiedFrom)
	x.addPausedBuckets()
	return x
}

func (x *examination) addHealing(s health.Status) {
	x.HealingPaused, x.Failing, x.MissingKeys = s.Settings.Paused, s.Failing, s.MissingKeys
	if x.HealingPaused && x.state.Supports(upgrade.PauseTimes) {
		// A pause from before the finalization has no start, and counts as long.
		x.HealingPausedFor = time.Since(time.Unix(x.state.Settings().HealPausedAt, 0))
	}
	x.Unverified = s.State != health.StateHealthy
	x.Checking = slices.ContainsFunc(s.Jobs, func(j health.Job) bool { return j.Kind == health.KindCheck && j.State != health.JobDone })
	x.Working = s.State == health.StateWorking || s.Backlog+s.Blocked > 0 || s.AwaitsRecoding ||
		slices.ContainsFunc(s.Jobs, func(j health.Job) bool { return j.State != health.JobDone })
}

// addDrives adds the offline and the full drives, and the offline nodes.
func (x *examination) addDrives(ctx context.Context) {
	nodes := map[uint16]doctor.Node{} // by drive
	known := x.h.knownNodes()
	for _, n := range known {
		is := describeNode(&n, known)
		for _, num := range n.Members {
			nodes[num] = is
		}
		if len(n.Members) == 0 && n.State != "alive" && slices.Contains(n.Roles, "storage") {
			x.IdleNodes = append(x.IdleNodes, is)
		}
		if isFailedGateway(&n, known) {
			x.FailedGateways = append(x.FailedGateways, is)
		}
	}
	paths, l := x.h.driveStatuses(ctx), x.state.Layout()
	x.Shortage = l.N()
	members := 0
	for _, d := range l.Drives() {
		if x.state.Retired(d.Num) {
			continue
		}
		members++
		if nodes[d.Num].Offline == "" {
			x.Shortage--
		}
		var at adminapi.DriveStatus
		if i := slices.IndexFunc(paths, func(p adminapi.DriveStatus) bool { return p.Number != nil && uint16(*p.Number) == d.Num }); i >= 0 {
			at = paths[i]
		}
		full := at.State == string(node.PathFull)
		if full {
			x.Full = append(x.Full, d.Num)
			x.addFullMetadataDisk(d.Num, at)
		}
		if full && at.OutOfInodes {
			x.NoInodes = append(x.NoInodes, d.Num)
		}
		drive := doctor.Drive{Number: d.Num, Node: nodes[d.Num], Path: at.Path, Problem: at.Problem, Device: at.Device()}
		x.Drives = append(x.Drives, drive)
		switch {
		case x.h.inService(d.Num):
			x.addSpace(doctor.Drive{Number: d.Num, Node: doctor.Node{Name: at.Node}, Path: at.Path}, &at)
			x.addIfFailing(drive, &at)
		case full || x.isAppearing(d.Num):
			x.awaited, x.OfflineFull = true, x.OfflineFull || full
		default:
			out := slices.Contains([]node.PathState{node.PathQuarantined, node.PathRetired, node.PathFaulty}, node.PathState(at.State))
			drive.Reason = cmp.Or(at.Reason, "it does not respond")
			drive.Release = at.By == node.ByOperator
			drive.Reopen = out && at.By != node.ByOperator
			x.Offline = append(x.Offline, drive)
		}
	}
	x.paths = paths
	x.assignPaths(paths)
	for i := range x.Offline {
		x.Offline[i].Cause = offlineCause(&x.Offline[i], paths)
		x.Offline[i].MountPoint = givenPath(x.Offline[i].Path)
		addLastDevice(&x.Offline[i], paths)
	}
	hasOtherCause := func(d doctor.Drive) bool { return d.Cause != doctor.CauseRolledBack }
	x.AllRolledBack = members > 0 && len(x.Offline) == members && !slices.ContainsFunc(x.Offline, hasOtherCause)
}

// isAppearing reports whether a drive belongs to a replacement that has only just started.
func (x *examination) isAppearing(num uint16) bool {
	return slices.ContainsFunc(x.h.Operator.Replacements(), func(r adminapi.Replacement) bool {
		return r.New == num && x.h.Now().Sub(r.Begun).Abs() < newDriveGrace
	})
}

// assignPaths gives hot spares to the offline drives, and finds the paths of those that the server has
// not seen since it started. It leaves a path unknown unless only one is possible.
func (x *examination) assignPaths(paths []adminapi.DriveStatus) {
	spares, vacant := map[string][]string{}, map[string][]string{} // by node name
	for _, p := range paths {
		if p.Reason == hotSpare {
			spares[p.Node] = append(spares[p.Node], p.Path)
		} else if p.Number == nil {
			vacant[p.Node] = append(vacant[p.Node], p.Path)
		}
	}
	for i := range x.Offline {
		d := &x.Offline[i]
		on := d.Node.Name
		if list := spares[on]; len(list) > 0 {
			d.Spare, spares[on] = list[0], list[1:]
		}
		for _, p := range x.h.Drives.Status() {
			if d.Path == "" && p.Was == d.Number && slices.Contains(vacant[on], p.Path) {
				d.Path = p.Path
			}
		}
		rival := func(o doctor.Drive) bool { return o.Number != d.Number && o.Node == d.Node && o.Path == "" }
		vacant[on] = slices.DeleteFunc(vacant[on], func(path string) bool { return path == d.Path })
		if d.Path == "" && len(vacant[on]) == 1 && !slices.ContainsFunc(x.Offline, rival) {
			d.Path = vacant[on][0]
		}
	}
}

// addRebuilds adds the replacements and the layout plan.
func (x *examination) addRebuilds() {
	x.Layout, x.Unplanned = x.state.Layout().Number(), x.state.ForceRemoved()
	if plan, ok := x.state.Plan(); ok {
		x.Plan, x.Rebuilding = &doctor.Plan{ID: plan.ID, Reverted: plan.Reverted}, len(plan.Moves) > 0
		x.Unplanned = slices.DeleteFunc(x.Unplanned, func(num uint16) bool { return slices.Contains(plan.Leaving, num) })
	}
	x.Rebuilding = x.Rebuilding || len(x.Unplanned) > 0
	for _, r := range x.h.Operator.Replacements() {
		x.Rebuilding = true
		if r.Problem != "" {
			x.Stalled = append(x.Stalled, fmt.Sprintf("drive %d at %s: %s", r.New, r.Path, r.Problem))
		}
		if r.Phase == health.PhaseMembership { // A plan cannot start yet.
			x.Unplanned = nil
		}
	}
}

// addRemoval decides whether the offline drives can be retired without loss.
func (x *examination) addRemoval(ctx context.Context, pending health.Outstanding, jobs []health.Job, check bool) {
	var drives []uint16
	for _, d := range x.Offline {
		drives = append(drives, d.Number)
	}
	if len(drives) == 0 {
		return
	}
	if stuck := x.state.LossesOf(drives); len(stuck.Stuck)+len(stuck.Begun) > 0 {
		x.Removal = doctor.RemovalLossy
		x.RemovalReasons = []string{fmt.Sprintf("%d of %d partitions have no quorum", len(stuck.Stuck)+len(stuck.Begun), x.state.Layout().Partitions())}
		return
	}
	f := x.h.knownFacts(pending)
	if check && x.h.replacing.TryLock() { // Otherwise another check or a change of drives is running.
		f = x.h.SafetyFacts(ctx, drives, safety.Permanent)
		f.Full = x.h.lastDriveReport().full
		x.h.replacing.Unlock()
	}
	v := safety.Decide(f, drives, safety.Permanent)
	if v.Answer == safety.Safe || v.Answer == safety.Unknown && !check {
		return
	}
	copying := slices.ContainsFunc(jobs, func(j health.Job) bool {
		return j.State == health.JobRunning && (j.Kind == health.KindMove || j.Kind == health.KindRebuild && j.Phase != health.PhaseVerify)
	})
	unfinished := f.Audit == nil || !f.Audit.Complete || len(f.Audit.Silent)+len(f.Outstanding.Silent)+v.Margin.Behind > 0
	// A record is unverified after a timeout. Only without a write quorum can it stay so forever.
	unfinished = unfinished || f.Audit.Unverified.Count > 0 && !x.Unwritable
	// Without a leader, the check must assume that objects of the weakest storage class exist.
	unfinished = unfinished || x.NoLeader != ""
	if x.Removal = doctor.RemovalLossy; copying || x.awaited || x.HealingPaused || v.Answer == safety.Unknown && unfinished {
		x.Removal = doctor.RemovalUndecided
	}
	x.RemovalUnverified = v.Answer == safety.Unknown && f.Audit != nil && f.Audit.Unverified.Count > 0
	if f.Audit == nil || x.may("admin:ListLost") { // The result of an audit names keys.
		x.RemovalReasons = v.Reasons
	}
}

// addLosses adds the lost partitions and objects, and the replicas that may have copies. checked
// is the start of the last complete integrity check.
func (x *examination) addLosses(checked time.Time) {
	loss, _ := x.state.PendingLoss()
	if x.HasRetired = len(loss.Drives) > 0; loss.Partitions != nil {
		x.PendingLoss = &doctor.PendingLoss{Number: loss.Number, Partitions: len(loss.Partitions.List())}
	}
	for _, accepted := range x.state.Losses() {
		if x.state.Restarting(accepted) > 0 {
			x.Rebuilding, x.Restarting = true, true
		}
		if accepted.Released == 0 && len(accepted.Partitions) > 0 {
			x.AddHeldLoss(accepted.ID, time.Unix(0, accepted.Accepted), checked, time.Now())
		}
	}
	var lost []metadata.Address
	lost, x.Lost.More = x.h.Healer.Lost()
	x.Lost.Count = len(lost)
	if !x.may("admin:ListLost") {
		return
	}
	for _, a := range lost {
		if b, ok := x.state.BucketByID(a.Bucket); ok {
			x.Lost.Names = append(x.Lost.Names, fmt.Sprintf("bucket %s, key %q", b.Name, a.Key))
			x.addReplicas(&b)
		}
	}
}

func (x *examination) addPausedBuckets() {
	named := x.may("admin:ListPausedBuckets")
	add := func(to *doctor.Items, b *bucket.Bucket) {
		if to.Count++; named && len(to.Names) < maxNames {
			to.Names = append(to.Names, "bucket "+b.Name)
			x.addReplicas(b)
		}
	}
	for _, b := range x.state.Buckets() {
		if reason := b.Config.Paused(); reason != "" && reason != bucket.PausedByMigration { // That has its own finding.
			add(&x.Paused, &b)
		}
		if b.Config.IsClosedByRestore() {
			add(&x.Private, &b)
		}
	}
}

func (x *examination) addReplicas(b *bucket.Bucket) {
	for _, destination := range b.Config.Replication().Destinations() {
		text := fmt.Sprintf("%s (of bucket %s)", destination, b.Name)
		if len(x.Replicas) < maxNames && !slices.Contains(x.Replicas, text) && x.may("admin:GetReplication") {
			x.Replicas = append(x.Replicas, text)
		}
	}
}

// bucketWarnings returns the findings about paused and private buckets, for the field `warnings`. It
// makes no network calls.
func (h *Handler) bucketWarnings() (list []string) {
	if h.State == nil {
		return nil
	}
	x := &examination{h: h, state: h.State(), may: noPermission}
	x.addPausedBuckets()
	for _, f := range doctor.Diagnose(&x.Facts).Findings {
		list = append(list, f.Brief())
	}
	return list
}

// planProblem returns the first finding that keeps the open plan from finishing, or "" if none does.
func (h *Handler) planProblem(ctx context.Context, plan *adminapi.OpenPlan) string {
	if h.State == nil {
		return ""
	}
	blocking := []string{doctor.TooManyOffline, doctor.LossNotAccepted, doctor.HealingPaused, doctor.DriveOffline, doctor.NodeOffline,
		doctor.PlanNeedsSpace, doctor.RebuildBlocked, doctor.DrainIncomplete}
	if plan.Moving+plan.Planned == 0 && slices.ContainsFunc(plan.Leaving, h.inService) {
		blocking = append(blocking, doctor.LossNotReleased)
	}
	for _, f := range doctor.Diagnose(&h.examine(ctx, noPermission, false).Facts).Findings {
		if slices.Contains(blocking, f.Code) {
			return f.Brief()
		}
	}
	return ""
}
