package adminapi

import "github.com/ostraka/ostraka/internal/bytesize"

// RateLimit is the rate limit of a bucket, an account or a user. Each process enforces it
// separately.
type RateLimit struct {
	Bucket   string `json:"bucket,omitempty"`
	Account  string `json:"account,omitempty"`   // account ID; empty for a bucket's limit
	Name     string `json:"name,omitempty"`      // account name
	User     string `json:"user,omitempty"`      // user name, if the limit is that of a user
	Requests int64  `json:"requests_per_second"` // 0 if unlimited
	Bytes    int64  `json:"bytes_per_second"`    // 0 if unlimited
}

// RateLimitList is the response of GET rate-limits.
type RateLimitList struct {
	Limits []RateLimit `json:"limits"`
}

// RateLimitRequest is the body of POST rate-limits/set. It specifies a bucket, an account or a user.
// A rate that is absent is kept, and a rate of 0 is removed.
type RateLimitRequest struct {
	Bucket   string `json:"bucket,omitempty"`
	Account  string `json:"account,omitempty"` // account ID or name
	User     string `json:"user,omitempty"`    // a user of Account, or of the operator's account
	Requests *int64 `json:"requests_per_second,omitempty"`
	// a number, or a size such as "10MiB"
	Bytes *bytesize.Size `json:"bytes_per_second,omitempty"`
}
