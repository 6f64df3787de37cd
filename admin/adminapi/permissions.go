package adminapi

import "time"

// May is the response of GET /-/admin/v1/may.
type May struct {
	May map[string]bool `json:"may"` // by action
	// Expires is the expiry time of the caller's credentials, if they are temporary.
	Expires time.Time `json:"expires,omitzero"`
}
