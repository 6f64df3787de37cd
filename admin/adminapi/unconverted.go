package adminapi

// ImportAcknowledgeRequest is the body of POST imports/acknowledge. Set either Buckets or All.
type ImportAcknowledgeRequest struct {
	Buckets []string `json:"buckets,omitempty"`
	All     bool     `json:"all,omitempty"`
}

// UnconvertedList is the response of POST imports/acknowledge.
type UnconvertedList struct {
	Buckets []UnconvertedBucket `json:"buckets"` // sorted by name
}

// UnconvertedBucket describes the protections of a bucket that an import or a conversion has not kept.
type UnconvertedBucket struct {
	Bucket      string   `json:"bucket"`
	Protections []string `json:"protections"`
}
