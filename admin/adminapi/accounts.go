package adminapi

import "time"

// AccountInfo describes an account in the response of GET accounts.
type AccountInfo struct {
	ID        string     `json:"id"`           // 12 digits
	Canonical string     `json:"canonical_id"` // 64 hex digits; identifies owners in S3 responses
	Name      string     `json:"name"`
	Operator  bool       `json:"operator,omitempty"` // true for the operator's account
	Created   *time.Time `json:"created,omitempty"`
	Closed    *time.Time `json:"closed,omitempty"`
	Buckets   int        `json:"buckets"`
	// RootKeys lists the IDs of the root user's access keys. It is omitted for the operator's account.
	RootKeys []string `json:"root_keys,omitempty"`
}

// AccountList is the response of GET accounts.
type AccountList struct {
	Accounts []AccountInfo `json:"accounts"`
}

// NewAccount is the response of POST accounts/create and POST accounts/key.
type NewAccount struct {
	AccountInfo
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
}

// AccountRequest is the body of the routes that create or change an account.
type AccountRequest struct {
	Name    string `json:"name,omitempty"`    // for accounts/create
	Account string `json:"account,omitempty"` // account ID or name, for the other routes
}

// SessionsRequest is the body of accounts/end-sessions.
type SessionsRequest struct {
	Account string `json:"account"`        // account ID or name
	User    string `json:"user,omitempty"` // If set, only this user's sessions are revoked.
	Role    string `json:"role,omitempty"` // If set, only this role's sessions are revoked.
}
