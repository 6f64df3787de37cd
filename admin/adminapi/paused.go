package adminapi

// PausedBuckets is the response of GET paused and POST paused/resume.
type PausedBuckets struct {
	Buckets []PausedBucket `json:"buckets"` // sorted by name
}

// PausedBucket is a bucket whose replication and lifecycle rules are paused after a recovery or a migration.
type PausedBucket struct {
	Bucket string `json:"bucket"`
	Reason string `json:"reason"`
	// Private is true if a restore has restricted access to the root user of the bucket's account.
	Private bool `json:"private"`
}

// ResumeRequest is the body of POST paused/resume. Set either Buckets or All.
type ResumeRequest struct {
	Buckets []string `json:"buckets,omitempty"`
	All     bool     `json:"all,omitempty"`
	// Open confirms the access settings of private buckets, which cannot be resumed otherwise.
	Open bool `json:"open,omitempty"`
}
