package adminapi

import "github.com/ostraka/ostraka/internal/bytesize"

// Limits is the response of GET accounts/limits and POST accounts/limits/set.
type Limits struct {
	Enforced       bool            `json:"enforced"`       // always true
	UsedBytes      int64           `json:"used_bytes"`     // size of the control plane
	CapacityBytes  int64           `json:"capacity_bytes"` // size at which tenant accounts cannot grow
	DefaultBytes   int64           `json:"default_max_bytes"`
	DefaultBuckets int64           `json:"default_max_buckets"`
	Accounts       []AccountLimits `json:"accounts"`
}

// AccountLimits is the control plane usage of an account, with its effective limits. The limits are
// omitted for the operator's account, which has none.
type AccountLimits struct {
	Account    string `json:"account"` // account ID
	Name       string `json:"name"`
	Bytes      int64  `json:"used_bytes"` // IAM and bucket configuration, not object data
	MaxBytes   int64  `json:"max_bytes,omitempty"`
	Buckets    int64  `json:"buckets"`
	MaxBuckets int64  `json:"max_buckets,omitempty"`
}

// LimitsRequest is the body of POST accounts/limits/set. An omitted limit stays unchanged, and zero
// resets it to the default.
type LimitsRequest struct {
	Account    string         `json:"account,omitempty"`   // ID or name
	Default    bool           `json:"default,omitempty"`   // Set the default for all accounts instead.
	MaxBytes   *bytesize.Size `json:"max_bytes,omitempty"` // a number, or a size such as "64MiB"
	MaxBuckets *int64         `json:"max_buckets,omitempty"`
}
