package adminapi

import "time"

// BackupStatus describes the automatic backups of one node since it started. A node writes a backup
// at startup and after each change, so an old backup is current unless Error is set.
type BackupStatus struct {
	Dir         string     `json:"dir"`
	LastSuccess *time.Time `json:"last_success,omitempty"` // omitted if no backup has been written yet
	Error       string     `json:"error,omitempty"`        // why the last attempt failed
	// OnDrive is the path of a drive of this node that shares a disk with Dir, or with whose metadata
	// Dir shares a disk.
	OnDrive string `json:"on_drive,omitempty"`
}

// MaxBackup is the maximum size of a request or response that contains a backup, in bytes.
const MaxBackup = 512 << 20

// BackupFile is the response of POST backup.
type BackupFile struct {
	Backup string `json:"secret_backup"`
}

// RestoreRequest is the body of POST restore.
type RestoreRequest struct {
	Backup    string `json:"secret_backup"` // as returned by POST backup
	Overwrite bool   `json:"overwrite"`     // Replace existing items with those in the backup.
	RootKeys  bool   `json:"root_keys"`     // Adopt the backup's root keys. The current ones stay valid for an hour.
	DryRun    bool   `json:"dry_run"`
}

// Restored is the response of POST restore.
type Restored struct {
	DryRun            bool   `json:"dry_run"`
	Store             string `json:"store"` // ID of the cluster that was backed up
	Made              string `json:"made"`  // creation time of the backup, in RFC 3339 format
	BucketsMade       int    `json:"buckets_made"`
	BucketsConfigured int    `json:"buckets_configured"` // existing buckets that received settings
	BucketsKept       int    `json:"buckets_kept"`       // existing buckets that kept their settings
	// restored accounts, users, roles, policies and keys
	Documents     int `json:"documents"`
	DocumentsKept int `json:"documents_kept"` // documents that already existed
	MasterKeys    int `json:"master_keys"`    // number of master keys in the backup
	// root access key ID, if RootKeys was set
	AccessKey string `json:"access_key,omitempty"`
	// Changes lists everything that the restore wrote, or would write in a dry run.
	Changes []RestoreItem `json:"changes,omitempty"`
	// Skipped lists the buckets and documents that could not be restored. They are also counted in
	// BucketsKept and DocumentsKept.
	Skipped []RestoreItem `json:"skipped,omitempty"`
	// Kept lists the other items that still differ from the backup: existing items that were not
	// overwritten, and access keys and users that stay revoked.
	Kept []RestoreItem `json:"kept,omitempty"`
}

// RestoreItem is a bucket, bucket setting, key or IAM resource that a restore changes, skips or keeps.
type RestoreItem struct {
	Action  string `json:"action"` // One of create, overwrite, merge, remove, skip and keep.
	Kind    string `json:"kind"`   // For example "bucket", "user" or "encryption key".
	Name    string `json:"name"`
	Account string `json:"account,omitempty"` // The ID of the owning account, for IAM resources and targets.
	Reason  string `json:"reason,omitempty"`  // Why the item was skipped or kept.
}
