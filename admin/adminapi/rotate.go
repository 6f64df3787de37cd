package adminapi

import "time"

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
