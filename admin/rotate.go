package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/errs"
)

// TrustRotator rotates the secret, the certificate authority or the gossip key of a cluster.
type TrustRotator interface {
	// RotateTrust rotates one of the credentials by which cluster members authenticate each other.
	RotateTrust(ctx context.Context, q TrustRequest) (*NewTrust, error)
}

// KeysRequest is the body of POST keys/rotate.
type KeysRequest struct {
	Keep float64 `json:"keep_seconds"` // grace period of the previous keys
}

// NewKeys is the response of POST keys/rotate.
type NewKeys struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
	// expiry of the previous keys; omitted if they were revoked immediately
	FormerUntil *time.Time `json:"former_until,omitempty"`
}

// TrustRequest is the body of POST cluster/rotate.
type TrustRequest struct {
	What string `json:"what"` // secret, authority or gossip-key
	// Now rotates the certificate authority without waiting for offline processes, which must then
	// rejoin.
	Now bool `json:"now"`
}

// NewTrust is the response of POST cluster/rotate.
type NewTrust struct {
	What   string `json:"what"`
	Secret string `json:"secret,omitempty"` // the new cluster secret
	Note   string `json:"note"`             // next steps for the operator
}

// SecretsRegion is the signing region for requests whose body or response contains a secret. A
// gateway verifies clients with signing keys that it obtains from nodes, and could forge requests
// with them. Nodes never give it a signing key for this region.
const SecretsRegion = "ostraka-secrets"

// signedForSecrets wraps a handler so that it rejects requests that are not signed for
// SecretsRegion.
func signedForSecrets(do handlerFunc) handlerFunc {
	return func(r *http.Request, signed *auth.Request) (any, error) {
		if signed.Region != SecretsRegion {
			return nil, errs.E("admin.Serve", errs.Denied, "this operation carries secrets: sign the request for the region "+SecretsRegion+", as `ostraka admin` does")
		}
		return do(r, signed)
	}
}

func (h *Handler) rotateTrust(r *http.Request, q *TrustRequest) (*NewTrust, error) {
	return h.TrustRotator.RotateTrust(r.Context(), *q)
}
