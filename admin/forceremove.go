package admin

import (
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/safety"
)

func (h *Handler) forceRemove(r *http.Request, q *adminapi.GiveUpRequest) (*adminapi.GiveUpAnswer, error) {
	return repeatIfCheckIsOutdated(func() (*adminapi.GiveUpAnswer, error) { return h.checkAndForceRemove(r, q) })
}

func (h *Handler) checkAndForceRemove(r *http.Request, q *adminapi.GiveUpRequest) (*adminapi.GiveUpAnswer, error) {
	const op = "admin.forceRemove"
	if len(q.Drives) == 0 && len(q.Nodes) == 0 {
		return nil, errs.E(op, errs.Invalid, "specify at least one drive or node")
	}
	h.replacing.Lock() // Keep the safety check and the action atomic.
	defer h.replacing.Unlock()
	a, err := h.Planner.JudgeGiveUp(r.Context(), *q)
	if err != nil {
		return nil, err
	}
	unchecked := q.AcceptLoss || q.DryRun
	ctx, unlock, err := h.lockRetirements(r.Context(), unchecked, a.Drives...)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if !unchecked { // Another node may have retired drives while this one waited for the lock.
		if a, err = h.Planner.JudgeGiveUp(ctx, *q); err != nil {
			return nil, err
		}
	}
	a.DryRun = q.DryRun
	if a.Plan != nil && q.DryRun {
		h.addPlanWarnings(ctx, a.Plan)
	}
	v := h.decide(ctx, a.Drives, safety.Permanent)
	if len(a.Losses) > 0 { // The planner has found partitions that cannot be rebuilt.
		v.Answer = safety.Unsafe
	}
	a.Safety, a.Losses = v.Answer.String(), append(a.Losses, v.Reasons...)
	if v.Isolation != "" {
		a.Warnings = append(a.Warnings, v.Isolation)
	}
	if len(a.Losses) > 0 {
		a.Refused = "data would or could be lost: " + strings.Join(a.Losses, "; ")
	}
	switch {
	case q.DryRun:
		return a, nil
	case a.Refused != "" && !q.AcceptLoss:
		return nil, errs.E(op, errs.Precondition, "refused because "+a.Refused+"; bring offline drives back, or use --accept-loss as a last resort")
	}
	done, err := h.Planner.GiveUp(ctx, a.Drives)
	if err != nil {
		return nil, err
	}
	if done.Plan != nil {
		h.addPlanWarnings(ctx, done.Plan)
	}
	done.Drives, done.Safety, done.Losses, done.Warnings = a.Drives, a.Safety, a.Losses, a.Warnings
	h.Logger.Warn("an operator force-removed drives", "drives", a.Drives, "accept_loss", q.AcceptLoss)
	return done, nil
}
