package adminapi

import (
	"time"

	"github.com/ostraka/ostraka/internal/bytesize"
)

// The states of an Import.
const (
	ImportCopying   = "copying"   // A pass is running.
	ImportWaiting   = "waiting"   // The last pass has ended, and the next one starts automatically.
	ImportFinishing = "finishing" // The last pass or the comparison is running.
	ImportReleasing = "releasing" // The comparison has succeeded, and the buckets are being made writable.
	ImportFinished  = "finished"  // No bucket is read-only any more.
	ImportFailed    = "failed"    // The finish failed. The buckets are still read-only, and passes continue.
	ImportCanceled  = "canceled"
)

// The states of an ImportBucket.
const (
	BucketQueued    = "queued"
	BucketCopying   = "copying"
	BucketComparing = "comparing"
	BucketCopied    = "copied"     // The pass has ended without problems.
	BucketVerified  = "verified"   // The comparison found no difference.
	BucketProblems  = "incomplete" // The pass or the comparison has ended with problems.
	BucketStopped   = "stopped"    // The import was canceled.
	BucketFinished  = "finished"   // The bucket is writable, after a comparison without differences.
	BucketReleased  = "released"   // The bucket is writable, but it was not shown to be complete.
)

// ImportRequest is the body of POST imports/start.
type ImportRequest struct {
	Remote  string   `json:"remote"`
	Buckets []string `json:"buckets,omitempty"` // if empty, all buckets of the remote
	// ExtraKeys lists, as BUCKET/KEY, keys that the remote serves but does not list. They are added to
	// those of earlier requests.
	ExtraKeys []string `json:"extra_keys,omitempty"`
	// ShareBuckets lets imported identities access the operator account's buckets from before the import, as
	// far as their policies allow. It lasts until the import is finished.
	ShareBuckets bool `json:"share_buckets,omitempty"`
	// The following options keep their previous values if they are omitted.
	Bandwidth      *bytesize.Size `json:"bandwidth,omitempty"`   // bytes per second; 0 is unlimited
	Concurrency    int            `json:"concurrency,omitempty"` // keys that are copied at a time
	SkipIdentities *bool          `json:"skip_identities,omitempty"`
	// The following options apply only to the buckets of this request.
	AllowPublic       *bool `json:"allow_public,omitempty"`       // let a public policy take effect without an anonymous read at the remote
	OverwriteSettings *bool `json:"overwrite_settings,omitempty"` // replace local settings, even by weaker ones
}

// ImportCheckRequest is the body of POST imports/check, which performs one step of a dry run.
type ImportCheckRequest struct {
	Remote         string   `json:"remote"`
	Bucket         string   `json:"bucket,omitempty"`       // if empty, the identities are checked
	ListBuckets    bool     `json:"list_buckets,omitempty"` // without a bucket: also list the buckets that are left to import
	ExtraKeys      []string `json:"extra_keys,omitempty"`
	After          string   `json:"after,omitempty"`
	SkipIdentities bool     `json:"skip_identities,omitempty"`
	// The following options are those of ImportRequest.
	AllowPublic       *bool `json:"allow_public,omitempty"`
	OverwriteSettings *bool `json:"overwrite_settings,omitempty"`
}

// ImportCheck is the response of POST imports/check.
type ImportCheck struct {
	Buckets []string   `json:"buckets,omitempty"`
	Page    BucketPage `json:"page"`
	// DroppedRules and Warnings are as in ImportBucket. Only a bucket's first page has them. Without a
	// bucket, Warnings lists the effects of importing from MinIO without MinIO mode.
	DroppedRules []string `json:"dropped_rules,omitempty"`
	Warnings     []string `json:"warnings,omitempty"`
}

// ImportFinishRequest is the body of POST imports/finish.
type ImportFinishRequest struct {
	Remote  string   `json:"remote"`
	Buckets []string `json:"buckets,omitempty"` // if empty, all buckets that are being imported
	Force   bool     `json:"force,omitempty"`   // release the buckets even if keys or settings differ
	// SkipIdentities is as in ImportRequest, and also applies to later requests.
	SkipIdentities *bool `json:"skip_identities,omitempty"`
	// ShareBuckets is as in ImportRequest.
	ShareBuckets bool `json:"share_buckets,omitempty"`
	// DryRun changes nothing. The response has the identity changes, dropped rules and warnings that a
	// finish would now have.
	DryRun bool `json:"dry_run,omitempty"`
}

// ImportOpenRequest is the body of POST imports/open.
type ImportOpenRequest struct {
	Bucket string `json:"bucket"`
}

// ImportConfirmRequest is the body of POST imports/confirm-deletions.
type ImportConfirmRequest struct {
	Remote string `json:"remote"`
	Bucket string `json:"bucket"`
	// Copies is the value of `held_deletions` that you have reviewed. If it or `hold_id` is set, and more copies
	// are missing now, the request fails with 412.
	Copies int64 `json:"copies,omitempty"`
	// HoldID is the value of `hold_id` that you have reviewed. If it is set and has changed, the request fails with 412.
	HoldID string `json:"hold_id,omitempty"`
}

// ImportCancelRequest is the body of POST imports/cancel.
type ImportCancelRequest struct {
	Remote  string   `json:"remote,omitempty"`  // if empty, all imports
	Release bool     `json:"release,omitempty"` // also make buckets writable
	Buckets []string `json:"buckets,omitempty"` // the buckets to release; if empty, all of the remote's
}

// DeleteMinIOFilesRequest is the body of POST imports/delete-minio-files.
type DeleteMinIOFilesRequest struct {
	DryRun bool `json:"dry_run,omitempty"` // delete nothing, and only describe the files
	// AcceptChanges confirms the deletion even if the response has changes or an accepted loss.
	AcceptChanges bool `json:"accept_changes,omitempty"`
	// Destroyed lists the missing disks of MinIO that were destroyed or erased, as the obstacle names them.
	Destroyed []string `json:"destroyed,omitempty"`
}

// MinIOFiles describes the files that MinIO has left on a converted volume.
type MinIOFiles struct {
	Deleted bool  `json:"deleted"` // false in a dry run, unless an earlier request has deleted the files
	Objects int64 `json:"objects"` // keys that this request deletes, or would delete
	Kept    int64 `json:"kept"`    // skipped and changed items; if there are any, .minio.sys is kept too
	// ChangeCount counts the objects, bucket settings and identities that have changed since the conversion.
	ChangeCount int64    `json:"change_count"`
	Changes     []string `json:"changes,omitempty"` // the first 1,000
	// AcceptedLoss means that an operator has accepted a data loss in this store.
	AcceptedLoss bool   `json:"accepted_loss,omitempty"`
	Obstacle     string `json:"obstacle,omitempty"` // why the files cannot be deleted
}

// ImportList is the response of GET imports and of the routes that change an import.
type ImportList struct {
	Imports []Import `json:"imports"`
	Notes   []string `json:"notes,omitempty"` // warnings about the request
}

// Import describes the import from one remote.
type Import struct {
	Remote string `json:"remote"`
	State  string `json:"state"` // copying, waiting, finishing, releasing, finished, failed (passes resume) or canceled
	// Pass is incremented by each request that changes the import, and by each automatic pass.
	Pass        uint64     `json:"pass"`
	PassStarted time.Time  `json:"pass_started"`
	NextPass    *time.Time `json:"next_pass,omitempty"`
	Bandwidth   int64      `json:"bandwidth"` // bytes per second; 0 is unlimited
	Concurrency int        `json:"concurrency"`
	AllBuckets  bool       `json:"all_buckets"` // buckets that appear at the remote are imported too
	// Progress is the completed fraction of the running pass, and Remaining its remaining time. Both
	// are omitted while they are unknown.
	Progress  *float64 `json:"progress,omitempty"`
	Remaining *float64 `json:"remaining_seconds,omitempty"`
	// FinishSeconds estimates how long a finish takes if nothing is left to copy. It is omitted until
	// every bucket has completed a pass.
	FinishSeconds *float64       `json:"finish_seconds,omitempty"`
	Buckets       []ImportBucket `json:"buckets"`
	Notes         []string       `json:"notes,omitempty"` // identities and permissions that were not kept
	Error         string         `json:"error,omitempty"`
	// ParallelFinish means that a finish lists some buckets in parallel ranges. FinishSeconds does not
	// include the gain, which depends on the remote.
	ParallelFinish bool `json:"parallel_finish,omitempty"`
	// IdentityChanges lists the changes that the latest finish made to users, groups, policies and keys.
	IdentityChanges []string `json:"identity_changes,omitempty"`
	// FinishFailed is the time at which the latest finish failed. It is omitted if none has failed.
	FinishFailed *time.Time `json:"finish_failed,omitempty"`
}

// ImportBucket describes the import of one bucket.
type ImportBucket struct {
	Name     string `json:"name"`
	State    string `json:"state"` // queued, copying, copied, comparing, verified, incomplete, stopped, finished or released (unverified)
	ReadOnly bool   `json:"read_only"`
	// Versions and Bytes count the source's versions and delete markers that the current pass has
	// processed.
	Versions int64 `json:"versions"`
	Bytes    int64 `json:"bytes"`
	// TotalVersions and TotalBytes are the size of the source bucket. They are valid if Counted is set.
	TotalVersions int64 `json:"total_versions"`
	TotalBytes    int64 `json:"total_bytes"`
	Counted       bool  `json:"counted"`
	// CopiedVersions and CopiedBytes count what all passes have copied.
	CopiedVersions int64        `json:"copied_versions"`
	CopiedBytes    int64        `json:"copied_bytes"`
	ProblemCount   int64        `json:"problem_count"`
	Problems       []KeyProblem `json:"problems,omitempty"` // the first 100 of the current pass
	Notes          []string     `json:"notes,omitempty"`    // settings and attributes that were not kept
	Error          string       `json:"error,omitempty"`    // why the pass is waiting or has failed
	// DroppedRules lists the notification and lifecycle rules that will stop working at the cutover.
	// Warnings lists other differences that can affect clients. Notes includes both.
	DroppedRules []string `json:"dropped_rules,omitempty"`
	Warnings     []string `json:"warnings,omitempty"`
	// Closed means that only the owner's root user has access, because a protective setting was not copied.
	Closed bool `json:"closed,omitempty"`
	// HeldDeletions counts the copies that the remote no longer lists, while their deletion needs a confirmation.
	HeldDeletions int64 `json:"held_deletions,omitempty"`
	// HoldID identifies the loss that needs a confirmation. A later loss, or yet another store at the remote, has another ID.
	HoldID string `json:"hold_id,omitempty"`
	// SourceChanged means that the remote leads to another store than before, so that deleting or replacing any
	// copy needs a confirmation.
	SourceChanged bool `json:"source_changed,omitempty"`
	// LateWrites counts the keys that clients wrote at the remote in the minutes after the finish.
	LateWrites int64 `json:"late_writes,omitempty"`
}

// ImportWindowGuide is the section of the manual that explains how to finish an import that an undo
// window blocks.
const ImportWindowGuide = "docs/guides/importing.md#buckets-with-an-undo-window"

// ImportWindowWarning returns the warning for a bucket that has an undo window during its import.
func ImportWindowWarning(bucket string) string {
	return "with an undo window on " + bucket + ", the import cannot finish once the remote replaces or deletes a copied version, " +
		"and --force keeps the outdated copies. Set the undo window after `ostraka admin import finish`. " +
		"If it is already set, see " + ImportWindowGuide
}
