package adminapi

import "time"

// UsableBuckets is the response of GET /-/admin/v1/buckets/mine.
type UsableBuckets struct {
	Buckets []UsableBucket `json:"buckets"` // sorted by name
}

// UsableBucket is a bucket that the caller can use.
type UsableBucket struct {
	Bucket  string    `json:"bucket"`
	Created time.Time `json:"created"`
	Shared  bool      `json:"shared,omitempty"` // true if another account owns the bucket
	// ReadOnly is true while the bucket rejects writes because it is being imported.
	ReadOnly bool `json:"read_only,omitempty"`
	// Closed is true if a restore or an import has limited access to the root user of the owner.
	Closed bool `json:"closed,omitempty"`
	// Paused is true if replication and lifecycle rules are paused. It is omitted for a shared bucket.
	Paused    bool `json:"paused,omitempty"`
	Warehouse bool `json:"warehouse,omitempty"` // true if the bucket has an Iceberg catalog
	// VersioningSuspended is true if a write or deletion of a key replaces its version `null`.
	VersioningSuspended bool `json:"versioning_suspended,omitempty"`
	// StrictUndoWindow is true if the bucket keeps its delete markers, so that undeleting needs a copy.
	StrictUndoWindow bool `json:"strict_undo_window,omitempty"`
	UndoWindowDays   int  `json:"undo_window_days,omitempty"` // the length of the undo window, strict or not
	// Access is "public" if the bucket's policy or ACL lets the public make some request, "object_acls"
	// if only an object's own ACL can do that, and otherwise "private". It is omitted for a shared
	// bucket, and if the caller lacks s3:GetBucketPolicyStatus.
	Access string `json:"access,omitempty"`
	// AccountBlocksPublicPolicy is true if the account's Block Public Access settings reject or
	// restrict a public policy. It is omitted whenever `access` is.
	AccountBlocksPublicPolicy bool `json:"account_blocks_public_policy,omitempty"`
	// Folders lists the folders that the caller may list, if it may not list the top of the bucket.
	Folders []string `json:"folders,omitempty"`
	// SettingsDigest changes whenever a setting of the bucket changes. It is omitted if the caller lacks
	// s3:DeleteBucket.
	SettingsDigest string `json:"settings_digest,omitempty"`
}
