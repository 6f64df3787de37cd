package admin

import (
	"context"
	"net/http"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// TrustRotator rotates the secret, the certificate authority or the gossip key of a cluster.
type TrustRotator interface {
	// RotateTrust rotates one of the credentials by which cluster members authenticate each other.
	RotateTrust(ctx context.Context, q adminapi.TrustRequest) (*adminapi.NewTrust, error)
}

// signedForSecrets wraps a handler so that it rejects requests that are not signed for
// SecretsRegion.
func signedForSecrets(do handlerFunc) handlerFunc {
	return func(r *http.Request, signed *auth.Request) (any, error) {
		if signed.Region != adminapi.SecretsRegion {
			return nil, errs.E("admin.Serve", errs.Denied, "this operation carries secrets: sign the request for the region "+adminapi.SecretsRegion+", as `ostraka admin` does")
		}
		return do(r, signed)
	}
}

func (h *Handler) rotateTrust(r *http.Request, q *adminapi.TrustRequest) (*adminapi.NewTrust, error) {
	return h.TrustRotator.RotateTrust(r.Context(), *q)
}
