// Package adminapi declares the JSON types of the admin API's requests and responses, for the
// server and for its clients. It contains no handlers: those are in package admin and in the
// features.
//
// The comments of the types and their fields become part of docs/reference/admin-api.md.
package adminapi

// BasePath is the common prefix of all admin API paths.
const BasePath = "/-/admin/v1/"

// Failure is the body of an error response.
type Failure struct {
	Error struct {
		Kind    string `json:"kind"`
		Message string `json:"message"`
	} `json:"error"`
	// RemoteDenied means that a remote has denied access. The caller's own credentials were accepted.
	RemoteDenied bool `json:"remote_denied,omitempty"`
}
