package admin

import (
	"context"
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
)

// Finalizer completes a rolling upgrade, after which older versions cannot be members of the
// cluster.
type Finalizer interface {
	// Finalization returns the upgrade status of the cluster. It makes no network calls.
	Finalization() adminapi.Finalization
	// Finalize irreversibly enables the features that older versions cannot read. If a member runs
	// or may run an older version, the error is of kind Precondition and names that member.
	// Finalize is idempotent.
	Finalize(ctx context.Context) error
}

// unfinalized returns the upgrade status, or nil if the cluster is finalized.
func (h *Handler) unfinalized() *adminapi.Finalization {
	if h.Finalizer == nil {
		return nil
	}
	if f := h.Finalizer.Finalization(); !f.Finalized {
		return &f
	}
	return nil
}

func (h *Handler) finalize(r *http.Request, _ *struct{}) (*adminapi.Finalization, error) {
	if err := h.Finalizer.Finalize(r.Context()); err != nil {
		return nil, err
	}
	return new(h.Finalizer.Finalization()), nil
}
