package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/health"
)

// Replacement describes a drive replacement in progress.
type Replacement struct {
	ID      uint64    `json:"id"`
	Old     uint16    `json:"old"`   // number of the replaced drive, which never returns to service
	New     uint16    `json:"new"`   // number of the replacement drive
	Path    string    `json:"path"`  // path of the replacement drive
	Phase   string    `json:"phase"` // membership, then shards
	Begun   time.Time `json:"begun"`
	Problem string    `json:"problem,omitempty"` // why the replacement is blocked
}

// Operator performs the actions that change the set of drives. It is safe for concurrent use.
type Operator interface {
	// Replacements returns the replacements in progress.
	Replacements() []Replacement
	// CheckNew returns an error unless a new drive can be created at path, which must be an empty,
	// unused directory that the server was started with. If the path is acceptable but the new disk
	// may not be mounted there, the result doubt explains why. CheckNew changes nothing.
	CheckNew(ctx context.Context, path string) (doubt string, err error)
	// Replace starts replacing drive old with a new drive at path, which CheckNew has accepted.
	// After a successful return, the replacement is durable and continues automatically, even
	// across restarts.
	Replace(ctx context.Context, old uint16, path string) (Replacement, error)
	// Quarantine takes a drive out of service until Release is called, even across restarts.
	Quarantine(ctx context.Context, num uint16, why string) error
	Release(ctx context.Context, num uint16) error
	// PlanRecovery is a dry run of Recover: it returns the same result or error, and changes
	// nothing.
	PlanRecovery(ctx context.Context) (Recovery, error)
	// Recover creates a new generation of the control plane on the online drives. It fails with
	// kind Precondition while a majority of the voters is available.
	Recover(ctx context.Context) (Recovery, error)
}

// DriveList is the response of GET /-/admin/v1/drives.
type DriveList struct {
	Drives       []DriveStatus `json:"drives"`
	Replacements []Replacement `json:"replacements"` // in progress
	Redundancy   Redundancy    `json:"redundancy"`
}

func (h *Handler) drives(r *http.Request) (*DriveList, error) {
	l := &DriveList{Drives: h.driveStatuses(r.Context()), Replacements: h.Operator.Replacements(), Redundancy: h.cachedRedundancy(r.Context())}
	if l.Replacements == nil {
		l.Replacements = []Replacement{}
	}
	return l, nil
}

// driveStatuses returns the status of this process's paths, then of the other nodes' paths, and
// finally of the drives in the layout that were not found at any path.
func (h *Handler) driveStatuses(ctx context.Context) []DriveStatus {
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
			out = append(out, d)
		}
	}
	l, under := h.Layout(), h.Operator.Replacements()
	var givenUp []uint16
	if h.Planner != nil {
		givenUp = h.Planner.GivenUp()
	}
	role := func(num uint16) string {
		if slices.Contains(givenUp, num) {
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
			s := DriveStatus{Number: &n, State: "absent", Role: role(d.Num), Reason: "the drive was not found at any of this server's paths", Node: at[d.Num]}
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
func attributeDrives(list []DriveStatus, was map[int]uint16, nowhere map[uint16]string) {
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
			n := int(was[i])
			list[i].Number = &n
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

// cachedRedundancy returns the current redundancy for display. It may use cached repair counts.
func (h *Handler) cachedRedundancy(ctx context.Context) Redundancy {
	return h.reportedRedundancy(h.outstanding(ctx, false))
}

// redundancy assesses the redundancy of the online drives. If the parameter gone is not 0, the
// drive with that number is treated as offline.
func (h *Handler) redundancy(o health.Outstanding, gone uint16) Redundancy {
	r := h.knownRedundancy(o, gone)
	lost, _ := h.Healer.Lost()
	r.Doubtful = max(r.Doubtful, len(lost))
	return r
}

// knownRedundancy is like redundancy, but omits lost records, which only the other nodes can report.
// Health checks use it, because they must not wait for a node that hangs.
func (h *Handler) knownRedundancy(o health.Outstanding, gone uint16) Redundancy {
	open := map[uint16]bool{}
	for _, p := range h.Drives.Status() {
		if p.Known && p.Open {
			open[p.Num] = true
		}
	}
	incomplete := map[uint16]bool{}
	for _, r := range h.Operator.Replacements() {
		delete(open, r.Old)
		incomplete[r.New] = true
	}
	here := func(num uint16) bool { return open[num] && num != gone }
	if h.DriveOnline != nil {
		replaced := map[uint16]bool{}
		for _, r := range h.Operator.Replacements() {
			replaced[r.Old] = true
		}
		here = func(num uint16) bool { return h.DriveOnline(num) && !replaced[num] && num != gone }
	}
	// Cache whether each drive is online, because the check may be expensive and is made for every
	// partition.
	is := map[uint16]bool{}
	for _, d := range h.Layout().Drives() {
		is[d.Num] = here(d.Num)
	}
	here = func(num uint16) bool { return is[num] }
	r := assessRedundancy(h.Layout(), here, func(num uint16) bool { return !incomplete[num] }, o)
	lately := h.lastDriveReport()
	if r.Crowded = fullPartitions(h.Layout(), here, lately.full); r.Crowded > 0 {
		r.Writable = false
	}
	r.Disks, r.MayLoseDisks = DisksWithMetadata(h.Layout(), here, lately.disk, lately.metadataDisk, r.MayLose)
	if h.Nodes != nil {
		r.MayLoseNodes, r.MayLoseZones = tolerableDomainLosses(h.Layout(), here, r.MayLose)
	}
	n, until := h.stalledPartitions(gone)
	return r.withStalled(n, h.Layout().Partitions(), until)
}

// inService reports whether a drive is online and is not being replaced.
func (h *Handler) inService(num uint16) bool {
	for _, r := range h.Operator.Replacements() {
		if r.Old == num {
			return false
		}
	}
	if h.DriveOnline != nil {
		return h.DriveOnline(num)
	}
	return slices.ContainsFunc(h.Drives.Status(), func(p node.PathStatus) bool { return p.Known && p.Open && p.Num == num })
}

// outstandingCache caches the pending repairs, because counting them reads lists from every drive.
type outstandingCache struct {
	mu    sync.Mutex // guards the fields below; held while counting
	last  health.Outstanding
	until time.Time // expiry of last, for status displays
}

// The pending repairs are cached for recentFor, or for recentFactor times as long as it took to
// count them if that is longer. Counting therefore takes at most a fifth of the time.
const (
	recentFor    = time.Second
	recentFactor = 4
)

// outstanding returns the data that may be missing from some drives. Unless fresh is set, the
// result may come from the cache.
func (h *Handler) outstanding(ctx context.Context, fresh bool) health.Outstanding {
	wait := sampleWait
	if fresh {
		wait = decisionTimeout
	}
	h.outstandingCache.mu.Lock()
	defer h.outstandingCache.mu.Unlock()
	begun := h.Now()
	if !fresh && begun.Before(h.outstandingCache.until) {
		return h.outstandingCache.last
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var polling sync.WaitGroup
	polling.Go(func() { h.pollDrives(ctx) })
	h.outstandingCache.last = h.Healer.Outstanding(ctx)
	polling.Wait()
	now := h.Now()
	h.outstandingCache.until = now.Add(recentFor)
	if h.Nodes == nil { // In a cluster, each node limits the time that it spends counting.
		h.outstandingCache.until = now.Add(max(recentFor, recentFactor*now.Sub(begun)))
	}
	return h.outstandingCache.last
}

// decisionTimeout limits the time spent counting pending repairs before a safety decision.
const decisionTimeout = 5 * time.Second

// DriveRequest is the body of POST drives/quarantine and POST drives/release. It specifies the
// drive by either number or path.
type DriveRequest struct {
	Drive  uint16 `json:"drive,omitempty"`
	Path   string `json:"path,omitempty"`
	Node   string `json:"node,omitempty"`   // name or ID of the node, if several nodes have Path
	Reason string `json:"reason,omitempty"` // for quarantine: free text of at most 200 bytes
	// for quarantine: proceed even if data becomes unavailable
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"` // Report the effect without changing anything.
}

// DriveAnswer is the response of the routes that take a drive out of service or return it.
type DriveAnswer struct {
	DryRun bool       `json:"dry_run"`
	Drive  uint16     `json:"drive"`
	Path   string     `json:"path,omitempty"`
	Before Redundancy `json:"before"`
	After  Redundancy `json:"after"`
	// Refused explains why the action requires Force. It is set only in the response to a dry run.
	Refused string `json:"refused,omitempty"`
}

// findDrive returns the number and the local path of the drive that a request specifies.
func (h *Handler) findDrive(op string, num uint16, path string) (uint16, string, error) {
	if (num == 0) == (path == "") {
		return 0, "", errs.E(op, errs.Invalid, "specify the drive either by its number (drive) or by its path (path)")
	}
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

func (h *Handler) quarantine(r *http.Request, q *DriveRequest) (*DriveAnswer, error) {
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
	a := &DriveAnswer{DryRun: q.DryRun, Drive: num, Path: path, Before: h.redundancy(o, 0), After: h.redundancy(o, num)}
	if a.After != a.Before {
		a.Refused = h.quarantineObjection(a.Before, a.After, o, num)
	}
	if err := h.requireForce(op, a.Refused, q.Force || q.DryRun); err != nil || q.DryRun {
		return a, err
	}
	a.Refused = ""
	why := q.Reason
	if why == "" {
		why = "taken out of service by an operator"
	}
	if err := h.Operator.Quarantine(r.Context(), num, why); err != nil {
		return nil, err
	}
	h.Logger.Info("drive quarantined by an operator", "drive", num, "reason", why)
	return a, nil
}

// quarantineObjection returns the reason why taking a drive out of service requires force, or "" if
// it is safe.
func (h *Handler) quarantineObjection(before, after Redundancy, o health.Outstanding, num uint16) string {
	if !after.Readable || after.Doubtful > before.Doubtful || before.Writable && !after.Writable {
		return "afterwards " + after.String()
	}
	if !h.inService(num) {
		return ""
	}
	// This drive may hold data that other drives are missing.
	records, late := recordsRelyingOn(h.Layout(), o, num)
	switch {
	case len(late) > 0:
		return fmt.Sprintf("drive %d might hold data that drives %s missed while they were offline; wait for healing to finish", num, joinNumbers(late))
	case o.More || records > 0:
		return fmt.Sprintf("the repair of %s might need drive %d; wait for healing to finish", pluralize(records, "record"), num)
	}
	return ""
}

func joinNumbers(list []uint16) string {
	text := make([]string, len(list))
	for i, num := range list {
		text[i] = fmt.Sprint(num)
	}
	return strings.Join(text, ", ")
}

func (h *Handler) requireForce(op, refused string, force bool) error {
	if refused == "" || force {
		return nil
	}
	return errs.E(op, errs.Precondition, "refused because "+refused+"; wait, bring offline drives back, or use --force as a last resort")
}

func (h *Handler) release(r *http.Request, q *DriveRequest) (*DriveAnswer, error) {
	const op = "admin.release"
	if q.Reason != "" || q.Force {
		return nil, errs.E(op, errs.Invalid, "a request to release a drive does not accept the fields 'reason' and 'force'")
	}
	num, path, err := h.findDrive(op, q.Drive, q.Path)
	if err != nil {
		return nil, err
	}
	if h.givenUp(num) {
		return nil, errs.E(op, errs.Invalid, fmt.Sprintf("drive %d was replaced and cannot return to service", num))
	}
	a := &DriveAnswer{DryRun: q.DryRun, Drive: num, Path: path, Before: h.cachedRedundancy(r.Context())}
	if !q.DryRun {
		if err := h.Operator.Release(r.Context(), num); err != nil {
			return nil, err
		}
		h.Logger.Info("drive released by an operator", "drive", num)
	}
	a.After = h.redundancy(h.outstanding(r.Context(), true), 0)
	return a, nil
}

// givenUp reports whether a drive has left the layout or is being replaced.
func (h *Handler) givenUp(num uint16) bool {
	_, member := h.Layout().Drive(num)
	return !member || slices.ContainsFunc(h.Operator.Replacements(), func(r Replacement) bool { return r.Old == num })
}

// ReopenRequest is the body of POST drives/reopen.
type ReopenRequest struct {
	Drive uint16 `json:"drive,omitempty"`
	Path  string `json:"path,omitempty"`
	Node  string `json:"node,omitempty"` // name or ID of the node, if several nodes have Path
}

func (h *Handler) reopen(r *http.Request, q *ReopenRequest) (*DriveAnswer, error) {
	const op = "admin.reopen"
	path := q.Path
	if q.Drive != 0 || path == "" {
		var err error
		if _, path, err = h.findDrive(op, q.Drive, q.Path); err != nil {
			return nil, err
		}
	}
	for _, p := range h.Drives.Status() {
		if p.Path == path {
			a := &DriveAnswer{Drive: p.Num, Path: path, Before: h.cachedRedundancy(r.Context())}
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

// ReplaceRequest is the body of POST drives/replace.
type ReplaceRequest struct {
	// Path is the empty directory for the new drive. It must be one of the server's drive paths.
	Path string `json:"path"`
	Node string `json:"node,omitempty"` // name or ID of the node, if several nodes have Path
	// Old is the number of the drive to replace. If 0, it is the drive that was at Path, or else
	// the only offline drive.
	Old    uint16 `json:"old,omitempty"`
	Force  bool   `json:"force,omitempty"`   // Proceed even if data becomes unavailable.
	DryRun bool   `json:"dry_run,omitempty"` // Report the effect without changing anything.
	// Plan is the token from the response to a dry run. If it is set and the state has changed
	// since, the request is rejected, even with Force.
	Plan string `json:"plan,omitempty"`
}

// ReplaceAnswer is the response of POST drives/replace.
type ReplaceAnswer struct {
	DryRun    bool   `json:"dry_run"`
	Old       uint16 `json:"old"`
	OldState  string `json:"old_state"` // a value of DriveStatus.State
	OldPath   string `json:"old_path,omitempty"`
	Path      string `json:"path"`
	Node      string `json:"node,omitempty"` // name of the drive's node; omitted in a standalone server
	NodeID    string `json:"node_id,omitempty"`
	Continued bool   `json:"continued"` // true if the replacement was already in progress
	// omitted in a dry run, unless Continued is set
	Replacement *Replacement `json:"replacement,omitempty"`
	Before      Redundancy   `json:"before"`
	// After is the redundancy during the rebuild, counting neither the old nor the new drive.
	After    Redundancy `json:"after"`
	Warnings []string   `json:"warnings,omitempty"` // human-readable
	// Refused explains why the action requires Force. It is set only in the response to a dry run.
	Refused string `json:"refused,omitempty"`
	// Plan identifies the current state. Pass it in the request that follows a dry run.
	Plan string `json:"plan,omitempty"`
}

// plan returns a hash of the facts that the decision to replace a drive depends on. It excludes
// counters that change constantly.
func (a *ReplaceAnswer) plan(layout uint64) string {
	x := a.After
	sum := sha256.Sum256(fmt.Append(nil, layout, a.Old, a.OldState, a.Path, x.Here, x.Sound, x.Partitions, x.Readable, x.Writable, x.Doubtful > 0, a.Refused != ""))
	return hex.EncodeToString(sum[:8])
}

func (h *Handler) replace(r *http.Request, q *ReplaceRequest) (*ReplaceAnswer, error) {
	const op = "admin.replace"
	if q.Path == "" {
		return nil, errs.E(op, errs.Invalid, "path is required: specify the empty directory for the new drive")
	}
	h.replacing.Lock() // Keep the safety check and the action atomic.
	defer h.replacing.Unlock()
	self := h.ownNode()
	for _, under := range h.Operator.Replacements() {
		onThisNode := self.ID == "" || slices.Contains(self.Members, under.New) // Other nodes may use the same path.
		if onThisNode && under.Path == q.Path && (q.Old == 0 || q.Old == under.Old) {
			now := h.cachedRedundancy(r.Context())
			return &ReplaceAnswer{DryRun: q.DryRun, Old: under.Old, OldState: "retired", Path: q.Path, Node: self.Name, NodeID: self.ID,
				Continued: true, Replacement: &under, Before: now, After: now}, nil
		}
		if q.Old != 0 && q.Old == under.Old {
			return nil, errs.E(op, errs.Exists, fmt.Sprintf("drive %d is already being replaced by drive %d at %s", under.Old, under.New, under.Path))
		}
	}
	old, err := h.driveToReplace(op, q)
	if err != nil {
		return nil, err
	}
	doubt, err := h.Operator.CheckNew(r.Context(), q.Path)
	if err != nil {
		return nil, err
	}
	o := h.outstanding(r.Context(), true)
	a := &ReplaceAnswer{DryRun: q.DryRun, Old: old, Path: q.Path, Node: self.Name, NodeID: self.ID,
		Before: h.redundancy(o, 0), After: h.redundancy(o, old)}
	for _, d := range h.driveStatuses(r.Context()) {
		if d.Number != nil && uint16(*d.Number) == old {
			a.OldState, a.OldPath = d.State, d.Path
		}
	}
	a.Warnings = h.warnings(a.After)
	a.Refused = h.replaceObjection(r.Context(), a, o)
	if doubt != "" {
		a.Warnings = append(a.Warnings, doubt)
		if a.Refused == "" {
			a.Refused = doubt
		}
	}
	a.Plan = a.plan(h.Layout().Number())
	if q.Plan != "" && q.Plan != a.Plan {
		return nil, errs.E(op, errs.Precondition, "refused because the state of the drives has changed since the dry run; review the plan again")
	}
	if err := h.requireForce(op, a.Refused, q.Force || q.DryRun); err != nil || q.DryRun {
		return a, err
	}
	a.Refused = ""
	under, err := h.Operator.Replace(r.Context(), old, q.Path)
	if err != nil {
		return nil, err
	}
	a.Replacement = &under
	h.Logger.Info("an operator requested a drive replacement", "old", old, "new", under.New, "path", q.Path)
	return a, nil
}

// replaceObjection returns the reason why permanently retiring a drive requires force, or "" if it
// is safe.
func (h *Handler) replaceObjection(ctx context.Context, a *ReplaceAnswer, o health.Outstanding) string {
	// Even an offline drive must not be removed if some records cannot be read without it.
	if n := h.recordsAtRisk(ctx, o, []uint16{a.Old}); n > 0 {
		return fmt.Sprintf("%s might be unreadable without drive %d, which the replacement would remove permanently", pluralize(n, "record"), a.Old)
	}
	if why := h.quarantineObjection(a.Before, a.After, o, a.Old); why != "" {
		return strings.Replace(why, "afterwards ", "afterwards and permanently, ", 1)
	}
	if class := h.exposedClass(a.Old); class != "" {
		return fmt.Sprintf("objects of the storage class %s might be unreadable without drive %d", class, a.Old)
	}
	return ""
}

// warnings returns the facts that an operator should know before replacing a drive.
func (h *Handler) warnings(after Redundancy) (list []string) {
	// A membership change needs enough online drives to recover every earlier decision.
	if need := max(after.Members-after.WritesNeed+1, after.WritesNeed-1); after.Here < need {
		list = append(list, fmt.Sprintf("the replacement cannot proceed until each partition has %d drives online, not counting the drive being replaced", need))
	}
	if h.Healer.Status().Settings.Paused {
		list = append(list, "healing is paused: the drive will not be rebuilt until you resume healing")
	}
	if after.Wanting > 0 {
		list = append(list, pluralize(after.Wanting, "record")+" awaiting repair")
	}
	if after.Behind > 0 {
		list = append(list, pluralize(after.Behind, "drive")+" might have missed recent writes")
	}
	return list
}

// driveToReplace returns the number of the drive that a request specifies or implies.
func (h *Handler) driveToReplace(op string, q *ReplaceRequest) (uint16, error) {
	l := h.Layout()
	if q.Old != 0 {
		if _, ok := l.Drive(q.Old); !ok {
			return 0, errs.E(op, errs.NotFound, fmt.Sprintf("drive %d does not exist; list the drives with `ostraka admin drive list` (GET /-/admin/v1/drives)", q.Old))
		}
		return q.Old, nil
	}
	open := map[uint16]bool{}
	own := map[[16]byte]bool{} // this node's ID, according to its drives
	for _, p := range h.Drives.Status() {
		d, member := l.Drive(p.Num)
		if p.Path == q.Path && p.Known && member {
			return p.Num, nil
		}
		if p.Known && member {
			own[d.Node] = true
		}
		if p.Known && p.Open {
			open[p.Num] = true
		}
	}
	for _, r := range h.Operator.Replacements() {
		open[r.Old] = true // already being replaced
	}
	var away []string
	var last uint16
	for _, d := range l.Drives() {
		if !open[d.Num] && !h.inService(d.Num) && (len(own) == 0 || own[d.Node]) {
			away, last = append(away, fmt.Sprint(d.Num)), d.Num
		}
	}
	switch len(away) {
	case 0:
		return 0, errs.E(op, errs.Invalid, "all drives are online: specify the drive to replace with --old N")
	case 1:
		return last, nil
	}
	return 0, errs.E(op, errs.Invalid, "several drives are offline ("+strings.Join(slices.Compact(away), ", ")+"): specify the drive to replace with --old N")
}
