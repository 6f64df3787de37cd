package admin

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// replaceOp is the operation in the errors of a drive replacement.
const replaceOp = "admin.replace"

// planToken returns a hash of the facts that the decision to replace a drive depends on. It
// excludes counters that change constantly.
func planToken(a *adminapi.ReplaceAnswer, layout uint64) string {
	after := a.After
	facts := fmt.Append(nil,
		layout, a.Old, a.OldState, a.Path,
		after.Here, after.Sound, after.Partitions, after.Readable, after.Writable,
		a.Refused != "")
	sum := sha256.Sum256(facts)
	return hex.EncodeToString(sum[:8])
}

func (h *Handler) replace(r *http.Request, q *adminapi.ReplaceRequest) (*adminapi.ReplaceAnswer, error) {
	return h.Replace(r.Context(), q)
}

// Replace starts the replacement of a drive of this node, unless the safety check rejects it.
func (h *Handler) Replace(ctx context.Context, q *adminapi.ReplaceRequest) (*adminapi.ReplaceAnswer, error) {
	return repeatIfCheckIsOutdated(func() (*adminapi.ReplaceAnswer, error) { return h.checkAndReplace(ctx, q) })
}

// checkAndReplace makes one attempt at a replacement. It chooses the old drive, checks the new path
// and the effect on redundancy, and then starts the replacement unless the request is a dry run.
func (h *Handler) checkAndReplace(ctx context.Context, q *adminapi.ReplaceRequest) (*adminapi.ReplaceAnswer, error) {
	if q.Path == "" {
		return nil, errs.E(replaceOp, errs.Invalid, "path is required: specify the empty directory for the new drive")
	}
	q.Path = h.drivePath(q.Path)

	h.replacing.Lock() // Keep the safety check and the action atomic.
	defer h.replacing.Unlock()

	self := h.ownNode()
	old, running, err := h.matchReplacements(ctx, q)
	if err != nil {
		return nil, err
	}
	if running != nil {
		return h.describeRunningReplacement(ctx, q, self, running), nil
	}
	if old == 0 {
		if old, err = h.driveToReplace(q); err != nil {
			return nil, err
		}
	}
	mountDoubt, err := h.Operator.CheckNew(ctx, q.Path)
	if err != nil {
		return nil, err
	}

	unchecked := q.Force || q.DryRun
	ctx, unlock, err := h.lockRetirements(ctx, unchecked, old)
	if err != nil {
		return nil, err
	}
	defer unlock()

	a := h.assessReplacement(ctx, q, self, old, mountDoubt)
	if q.Plan != "" && q.Plan != a.Plan {
		return nil, errs.E(replaceOp, errs.Precondition, "refused because the state of the drives has changed since the dry run; review the plan again")
	}
	if err := h.requireForce(replaceOp, a.Refused, unchecked); err != nil {
		return a, err
	}
	if q.DryRun {
		return a, nil
	}

	// Only the response to a dry run reports these two fields.
	a.Refused = ""
	a.Checked = 0
	started, err := h.Operator.Replace(ctx, old, q.Path) // This is the commit point.
	if err != nil {
		return nil, err
	}
	a.Replacement = &started
	h.Logger.Info("accepted a request to replace a drive", "old", old, "new", started.New, "path", q.Path)
	return a, nil
}

// describeRunningReplacement returns the response to a request that repeats a replacement in
// progress.
func (h *Handler) describeRunningReplacement(ctx context.Context, q *adminapi.ReplaceRequest, self adminapi.NodeStatus, running *adminapi.Replacement) *adminapi.ReplaceAnswer {
	current := h.cachedRedundancy(ctx)
	return &adminapi.ReplaceAnswer{
		DryRun:      q.DryRun,
		Old:         running.Old,
		OldState:    "retired",
		Path:        q.Path,
		Node:        self.Name,
		NodeID:      self.ID,
		Continued:   true,
		Replacement: running,
		Before:      current,
		After:       current,
	}
}

// assessReplacement runs the safety check for the replacement of drive old, and returns the
// response to a dry run. mountDoubt is the result of Operator.CheckNew. The caller must hold
// h.replacing, and must have called lockRetirements.
func (h *Handler) assessReplacement(ctx context.Context, q *adminapi.ReplaceRequest, self adminapi.NodeStatus, old uint16, mountDoubt string) *adminapi.ReplaceAnswer {
	pendingRepairs := h.outstanding(ctx, true)
	a := &adminapi.ReplaceAnswer{
		DryRun: q.DryRun,
		Old:    old,
		Path:   q.Path,
		Node:   self.Name,
		NodeID: self.ID,
		Before: h.redundancy(pendingRepairs, 0),
		After:  h.redundancy(pendingRepairs, old),
	}
	for _, d := range h.driveStatuses(ctx) {
		if d.Number != nil && uint16(*d.Number) == old {
			a.OldState = d.State
			a.OldPath = d.Path
		}
	}

	a.Warnings = h.replacementWarnings(a.After)
	if shortage := h.describeShortage(ctx, old, q.Path); shortage != "" {
		a.Warnings = append(a.Warnings, shortage)
	}

	verdict := h.decide(ctx, []uint16{old}, safety.Permanent)
	a.Refused = objectionOf(verdict, old, a.After)
	a.Checked = verdict.Progress
	if mountDoubt != "" {
		a.Warnings = append(a.Warnings, mountDoubt)
		if a.Refused == "" {
			a.Refused = mountDoubt
		}
	}

	a.Plan = planToken(a, h.Layout().Number())
	return a
}

// matchReplacements compares a request with the replacements in progress. It has three outcomes
// other than an error:
//
//   - If the request repeats a replacement, running is that replacement.
//   - If the new drive of a replacement has disappeared from the request's path, old is that drive,
//     which must be replaced in turn.
//   - Otherwise both results are zero, and driveToReplace chooses the drive.
func (h *Handler) matchReplacements(ctx context.Context, q *adminapi.ReplaceRequest) (old uint16, running *adminapi.Replacement, err error) {
	atPath, err := h.replacementAtPath(q)
	if err != nil {
		return 0, nil, err
	}
	if atPath == nil || q.Old == atPath.New {
		return 0, nil, nil
	}

	// The path should hold the drive atPath.New. If it can take a new drive, that drive is missing.
	_, pathErr := h.Operator.CheckNew(ctx, q.Path)
	newDriveIsMissing := pathErr == nil
	switch {
	case errors.Is(pathErr, fs.ErrPermission):
		return 0, nil, pathErr
	case newDriveIsMissing && q.Old == 0:
		return atPath.New, nil, nil
	case newDriveIsMissing:
		return 0, nil, errs.E(replaceOp, errs.Exists, fmt.Sprintf("%s belongs to drive %d, which is replacing drive %d but is missing; "+
			"mount its disk, or replace it with --old %[2]d", q.Path, atPath.New, atPath.Old))
	case q.Old == 0 || q.Old == atPath.Old:
		return 0, atPath, nil
	}
	return 0, nil, pathErr
}

// replacementAtPath returns the replacement in progress whose new drive is at the request's path on
// this node, or nil. It fails if drive q.Old is already being replaced elsewhere.
//
// Chained replacements share their path and their new drive. Among them, it returns the replacement
// of drive q.Old, or else the first.
func (h *Handler) replacementAtPath(q *adminapi.ReplaceRequest) (*adminapi.Replacement, error) {
	self := h.ownNode()
	var atPath *adminapi.Replacement
	for _, r := range h.Operator.Replacements() {
		onThisNode := self.ID == "" || slices.Contains(self.Members, r.New) // Other nodes may use the same path.
		samePath := onThisNode && r.Path == q.Path
		if r.Old == q.Old && !samePath {
			return nil, errs.E(replaceOp, errs.Exists, fmt.Sprintf("drive %d is already being replaced by drive %d at %s", r.Old, r.New, r.Path))
		}
		if samePath && (atPath == nil || r.Old == q.Old) {
			atPath = &r
		}
	}
	return atPath, nil
}

// replacementWarnings returns the facts that an operator should know before replacing a drive.
func (h *Handler) replacementWarnings(after adminapi.Redundancy) (list []string) {
	// A membership change needs enough online drives to recover every earlier decision.
	need := max(after.Members-after.WritesNeed+1, after.WritesNeed-1)
	if after.Here < need {
		list = append(list,
			fmt.Sprintf("some partitions cannot be rebuilt yet: each needs %d drives online, not counting the drive being replaced", need))
	}
	if h.Healer.Status().Settings.Paused {
		list = append(list, "healing is paused: the drive will not be rebuilt until you resume healing")
	}
	if after.Wanting > 0 {
		list = append(list, english.Plural(after.Wanting, "record", "")+" awaiting repair")
	}
	if after.Behind > 0 {
		list = append(list, english.Plural(after.Behind, "drive", "")+" might have missed recent writes")
	}
	return list
}

// describeShortage returns a warning if the data of drive old will not fit at path, and otherwise
// "".
func (h *Handler) describeShortage(ctx context.Context, old uint16, path string) string {
	if h.RebuildSpace == nil {
		return ""
	}
	needed, free, known := h.RebuildSpace(ctx, old, path)
	if !known || needed <= free {
		return ""
	}

	const mib = 1 << 20
	neededMiB := (needed + mib - 1) / mib // rounded up
	return fmt.Sprintf("THE NEW DISK IS TOO SMALL: the data of drive %d needs about %d MiB, but %s has space for %d MiB; "+
		"the rebuild will stop when the disk is full, so use a larger one", old, neededMiB, path, free/mib)
}

// driveToReplace returns the number of the drive that a request specifies or implies: q.Old, or
// else the drive that was at q.Path, or else the only offline drive of this node.
func (h *Handler) driveToReplace(q *adminapi.ReplaceRequest) (uint16, error) {
	layout := h.Layout()
	if q.Old != 0 {
		if _, ok := layout.Drive(q.Old); !ok {
			return 0, errs.E(replaceOp, errs.NotFound,
				fmt.Sprintf("drive %d does not exist; list the drives with `ostraka admin drive list` (GET /-/admin/v1/drives)", q.Old))
		}
		return q.Old, nil
	}

	paths := h.Drives.Status()
	for _, p := range paths {
		_, inLayout := layout.Drive(p.Num)
		if p.Path == q.Path && p.Known && inLayout {
			return p.Num, nil
		}
	}

	offline := h.offlineOwnDrives(layout, paths)
	switch len(offline) {
	case 0:
		return 0, errs.E(replaceOp, errs.Invalid, "all drives are online: specify the drive to replace with --old N")
	case 1:
		return offline[0], nil
	}
	var numbers []string
	for _, num := range offline {
		numbers = append(numbers, fmt.Sprint(num))
	}
	return 0, errs.E(replaceOp, errs.Invalid,
		"several drives are offline ("+strings.Join(slices.Compact(numbers), ", ")+"): specify the drive to replace with --old N")
}

// offlineOwnDrives returns the offline drives of this node that are not being replaced. paths is
// the status of the local drive paths. If none of them identifies this node, the drives of all
// nodes count.
func (h *Handler) offlineOwnDrives(layout *placement.Layout, paths []node.PathStatus) (offline []uint16) {
	excluded := map[uint16]bool{}  // the drives that are open or already being replaced
	ownNode := map[[16]byte]bool{} // this node's ID, according to its drives
	for _, p := range paths {
		d, inLayout := layout.Drive(p.Num)
		if p.Known && inLayout {
			ownNode[d.Node] = true
		}
		if p.Known && p.Open {
			excluded[p.Num] = true
		}
	}
	for _, r := range h.Operator.Replacements() {
		excluded[r.Old] = true
	}

	for _, d := range layout.Drives() {
		onThisNode := len(ownNode) == 0 || ownNode[d.Node]
		if !excluded[d.Num] && !h.inService(d.Num) && onThisNode {
			offline = append(offline, d.Num)
		}
	}
	return offline
}

// lockRetirements makes the safety check and the retirement of drives atomic in the whole cluster. If
// unchecked is set, the request is a dry run or overrides the check. The caller must hold h.replacing.
func (h *Handler) lockRetirements(ctx context.Context, unchecked bool, drives ...uint16) (locked context.Context, unlock func(), err error) {
	if unchecked || h.LockRetirements == nil {
		return ctx, func() {}, nil
	}
	return h.LockRetirements(ctx, drives)
}

// maxSafetyChecks is how often one request runs the safety check while other drives are being retired.
const maxSafetyChecks = 3

// repeatIfCheckIsOutdated calls checkAndRetire again if its commit has failed because another drive was
// retired during the safety check.
func repeatIfCheckIsOutdated[Answer any](checkAndRetire func() (Answer, error)) (Answer, error) {
	for checks := 1; ; checks++ {
		answer, err := checkAndRetire()
		if !errs.Is(err, errs.Conflict) || checks == maxSafetyChecks {
			return answer, err
		}
	}
}
