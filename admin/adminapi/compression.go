package adminapi

// CompressedBuckets is the response of GET compression.
type CompressedBuckets struct {
	Buckets []string `json:"buckets"`
}

// CompressionRequest is the body of POST compression/set.
type CompressionRequest struct {
	Bucket string `json:"bucket"`
	On     *bool  `json:"on"`
}
