package adminapi

import "github.com/ostraka/ostraka/internal/bytesize"

// Quota is the size limit of a bucket, or of all buckets of an account.
type Quota struct {
	Bucket  string `json:"bucket,omitempty"`
	Account string `json:"account,omitempty"` // account ID; empty for a bucket quota
	Name    string `json:"name,omitempty"`    // account name
	Bytes   int64  `json:"quota_bytes"`       // covers all versions and incomplete uploads
	Used    *int64 `json:"used_bytes"`        // null if currently unknown
}

// QuotaList is the response of GET quotas.
type QuotaList struct {
	Quotas []Quota `json:"quotas"`
}

// QuotaRequest is the body of POST quotas/set. It specifies either a bucket or an account.
type QuotaRequest struct {
	Bucket  string `json:"bucket,omitempty"`
	Account string `json:"account,omitempty"` // account ID or name
	// a number, or a size such as "10GiB"; 0 removes the quota
	Bytes *bytesize.Size `json:"quota_bytes"`
}
