package adminapi

// Mine is the response of GET /-/admin/v1/usage/mine.
type Mine struct {
	Buckets []MyBucket `json:"buckets"` // sorted by name
}

// MyBucket is the usage of a bucket that the caller may list.
type MyBucket struct {
	Bucket  string `json:"bucket"`
	Objects int64  `json:"objects"`               // current versions
	Bytes   int64  `json:"bytes"`                 // size of all versions
	Quota   int64  `json:"quota_bytes,omitempty"` // omitted if the bucket has no quota

	Noncurrent      int64 `json:"noncurrent_versions,omitempty"`
	NoncurrentBytes int64 `json:"noncurrent_bytes,omitempty"` // included in Bytes
	Uploads         int64 `json:"uploads,omitempty"`          // incomplete multipart uploads
	UploadBytes     int64 `json:"upload_bytes,omitempty"`     // size of their parts; not in Bytes
}
