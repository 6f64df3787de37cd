package admin

import (
	"context"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// IfReplaceable calls start if the safety check allows the replacement of a drive without force.
// Otherwise it returns the reason as an error of kind Precondition.
func (h *Handler) IfReplaceable(ctx context.Context, drive uint16, start func() error) error {
	h.replacing.Lock() // Keep the safety check and the action atomic.
	defer h.replacing.Unlock()
	after := h.redundancy(h.outstanding(ctx, true), drive)
	if reason := h.objection(ctx, drive, safety.Permanent, after); reason != "" {
		return errs.E("admin.replace", errs.Precondition, reason)
	}
	return start()
}
