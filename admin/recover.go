package admin

import (
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
)

func (h *Handler) recover(r *http.Request, q *adminapi.RecoverRequest) (*adminapi.Recovery, error) {
	h.replacing.Lock() // Keep planning and recovering atomic.
	defer h.replacing.Unlock()
	do := h.Operator.Recover
	if q.DryRun {
		do = h.Operator.PlanRecovery
	}
	a, err := do(r.Context(), *q)
	if err != nil {
		return nil, err
	}
	if a.Former == nil {
		a.Former = []adminapi.Voter{}
	}
	if a.Away == nil {
		a.Away = []uint16{}
	}
	if a.Drives == nil {
		a.Drives = []uint16{}
	}
	a.DryRun = q.DryRun
	if !q.DryRun {
		h.Logger.Warn("an operator recovered the control plane", "generation", a.Generation, "voters", a.Drives, "lost", q.Lost, "rejoin", q.Rejoin)
	}
	return &a, nil
}
