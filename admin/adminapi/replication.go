package adminapi

import (
	"time"

	"github.com/ostraka/ostraka/internal/bytesize"
)

// The states of a ReplicationStatus.
const (
	ReplicationCurrent     = "current"     // Nothing is pending, the destination responds, and no copy is known to be missing.
	ReplicationPending     = "pending"     // Changes are being delivered.
	ReplicationBackfilling = "backfilling" // Existing objects are still being found.
	ReplicationFailing     = "failing"     // The destination cannot be used, or it has rejected objects.
	ReplicationPaused      = "paused"      // A recovery or a migration has paused the bucket.
	ReplicationDisabled    = "disabled"    // All rules of the destination are disabled.
	ReplicationUnknown     = "unknown"     // No scan or probe has finished, or the destination bucket has been deleted or replaced.
	ReplicationUnreachable = "unreachable" // The last probe of the destination has failed.
	ReplicationIncomplete  = "incomplete"  // A verification has found that copies are missing or differ.
)

// ReplicationList is the response of GET replication and of the routes that change replication.
type ReplicationList struct {
	Buckets []BucketReplication `json:"buckets"`
	Notes   []string            `json:"notes,omitempty"` // remarks about the request
}

// BucketReplication describes the replication of one bucket.
type BucketReplication struct {
	Bucket       string              `json:"bucket"`
	Versioned    bool                `json:"versioned"`
	Rules        []ReplicationRule   `json:"rules"`
	Destinations []ReplicationStatus `json:"destinations"`
	// Granted lists the destinations that the bucket may use, as REMOTE/BUCKET or REMOTE/PREFIX*.
	Granted []string `json:"granted"`
}

// ReplicationRule is a rule of a bucket's replication configuration.
type ReplicationRule struct {
	ID                   string            `json:"id"`
	Priority             int               `json:"priority"`
	Disabled             bool              `json:"disabled,omitempty"`
	Destination          string            `json:"destination"` // REMOTE/BUCKET
	Prefix               string            `json:"prefix,omitempty"`
	Tags                 map[string]string `json:"tags,omitempty"`
	StorageClass         string            `json:"storage_class,omitempty"`
	DeleteMarkers        bool              `json:"delete_markers"`
	Deletes              bool              `json:"deletes"`
	ReplicaModifications bool              `json:"replica_modifications"`
	Existing             bool              `json:"existing"`  // if false, the status ignores objects that are older than the rule
	Bandwidth            int64             `json:"bandwidth"` // bytes per second; 0 is unlimited
	// Replicas is "forward", "skip" or "verify". It applies to the versions received from other sites.
	Replicas               string `json:"replicas,omitempty"`
	DropTags               bool   `json:"drop_tags,omitempty"`
	UnversionedDestination bool   `json:"unversioned_destination,omitempty"`
	// Warnings lists the reasons why a rule from an earlier release might be rejected now.
	Warnings []string `json:"warnings,omitempty"`
}

// ReplicationStatus describes the backlog of one destination of a bucket.
type ReplicationStatus struct {
	Destination  string     `json:"destination"`
	State        string     `json:"state"`   // current, pending, backfilling, failing, unreachable, incomplete, paused, disabled or unknown
	Pending      int64      `json:"pending"` // versions and deletions, including the failed ones
	PendingBytes int64      `json:"pending_bytes"`
	Failed       int64      `json:"failed"`
	Oldest       *time.Time `json:"oldest,omitempty"` // when the oldest pending change was made
	// Watermark is a time before which every acknowledged change is at the destination, unless it is
	// counted as lost or withheld. It is omitted if no such time is known. While the destination is
	// unreachable, it is not later than LastAnswer.
	Watermark *time.Time   `json:"watermark,omitempty"`
	Surveyed  *time.Time   `json:"surveyed,omitempty"` // when the scan for these figures started
	Error     string       `json:"error,omitempty"`    // why the destination cannot be used, or the scan failed
	Failures  []KeyProblem `json:"failures,omitempty"` // the first 100
	// HasConflicts means that one of these failures concerns another writer's object at the destination.
	HasConflicts bool `json:"has_conflicts,omitempty"`
	// Stalled lists the first 100 changes that keep failing and are being retried, or are missing replicas.
	Stalled []KeyProblem `json:"stalled,omitempty"`
	// MissingReplicas counts the versions from other sites that the destination does not have, and that no
	// rule forwards or skips. A skipped version counts if its tags or lock were changed here. Pending
	// includes them.
	MissingReplicas int64 `json:"missing_replicas,omitempty"`
	// Rechecks counts the keys that are being verified because a delayed request may still arrive.
	Rechecks int64 `json:"rechecks,omitempty"`
	// UnansweredKeys counts the keys with a request that has had no response, including requests in
	// flight. Such a request can change the copy after the watermark has passed it.
	UnansweredKeys int64 `json:"unanswered_keys,omitempty"`
	// LostVersions counts the written-off versions that were lost before their replication. Lost lists
	// the first 100. They are not pending, and are sent if a repair removes the write-off.
	LostVersions int64        `json:"lost_versions,omitempty"`
	Lost         []KeyProblem `json:"lost,omitempty"`
	// TagsDropped means that objects have been copied without their tags since the last resync.
	// TagsDroppedKey is the first such object.
	TagsDropped    bool   `json:"tags_dropped,omitempty"`
	TagsDroppedKey string `json:"tags_dropped_key,omitempty"`
	// WithheldDeletions counts the keys whose deletion was not sent, because their data was lost and
	// the destination may have the only good copy. Withheld lists the first 100. A key stays listed
	// until it is written again, or until a resync with forget_withheld.
	WithheldDeletions int64        `json:"withheld_deletions,omitempty"`
	Withheld          []KeyProblem `json:"withheld,omitempty"`

	LastAnswer *time.Time `json:"last_answer,omitempty"` // when a probe of the destination last succeeded
	Verified   *time.Time `json:"verified,omitempty"`    // when a sample or a comparison last found no difference
	Compared   *time.Time `json:"compared,omitempty"`    // when a comparison of the whole bucket last finished
	Verifying  bool       `json:"verifying,omitempty"`   // such a comparison is requested or in progress
	// NotVerified is the reason why the copies cannot be verified, such as a missing permission.
	NotVerified string `json:"not_verified,omitempty"`
	// MissingCopies counts the delivered objects whose copies are missing or differ, and Misses lists
	// them. A verification stops at 20, so there can be more.
	MissingCopies int          `json:"missing_copies,omitempty"`
	Misses        []KeyProblem `json:"misses,omitempty"`
	// ExpiryDays is the declared age from which the destination may remove copies. Older objects are not
	// verified.
	ExpiryDays *int `json:"expiry_days,omitempty"`
}

// ReplicationAddRequest is the body of POST replication/add.
type ReplicationAddRequest struct {
	Bucket        string        `json:"bucket"`
	Destination   string        `json:"destination"` // REMOTE/BUCKET
	Prefix        string        `json:"prefix,omitempty"`
	DeleteMarkers bool          `json:"delete_markers,omitempty"`
	Deletes       bool          `json:"deletes,omitempty"`
	Existing      bool          `json:"existing,omitempty"`
	Bandwidth     bytesize.Size `json:"bandwidth,omitempty"` // bytes per second; 0 is unlimited
	// CreateDestination creates the destination bucket unless it exists, and enables its versioning. It
	// needs admin:GrantRemote.
	CreateDestination bool `json:"create_destination,omitempty"`

	// If the request replaces a rule, the options below keep their values if they are omitted.

	Replicas string `json:"replicas,omitempty"` // "forward", "skip" or "verify" (the default)
	// DropTags sends an object without its tags if the destination rejects them.
	DropTags *bool `json:"drop_tags,omitempty"`
	// UnversionedDestination declares that the destination bucket is unversioned, for credentials that
	// may not read its versioning state.
	UnversionedDestination *bool `json:"unversioned_destination,omitempty"`
}

// ReplicationRemoveRequest is the body of POST replication/remove. Without a destination and an ID, it
// removes all rules.
type ReplicationRemoveRequest struct {
	Bucket      string `json:"bucket"`
	Destination string `json:"destination,omitempty"`
	ID          string `json:"id,omitempty"`
	Force       bool   `json:"force,omitempty"` // discard pending changes
}

// ReplicationVersioningRequest is the body of POST replication/enable-versioning.
type ReplicationVersioningRequest struct {
	Bucket string `json:"bucket"`
	DryRun bool   `json:"dry_run,omitempty"` // only check the bucket and its destinations
}

// ReplicationResyncRequest is the body of POST replication/resync.
type ReplicationResyncRequest struct {
	Bucket      string `json:"bucket"`
	Destination string `json:"destination,omitempty"` // if empty, all destinations of the bucket
	// ForgetWithheld removes the withheld deletions, and sends the remaining versions of their keys.
	// These versions can replace the only copies of lost objects.
	ForgetWithheld bool `json:"forget_withheld,omitempty"`
}

// ReplicationExpiryRequest is the body of POST replication/declare-expiry.
type ReplicationExpiryRequest struct {
	Bucket      string `json:"bucket"`
	Destination string `json:"destination,omitempty"` // may be empty if the bucket has only one
	// Days is the age of an object from which the destination may remove its copy. If it is omitted, the
	// declaration is withdrawn.
	Days *int `json:"days,omitempty"`
}

// ReplicationRequest is the body of POST replication/verify.
type ReplicationRequest struct {
	Bucket      string `json:"bucket"`
	Destination string `json:"destination,omitempty"` // if empty, all destinations of the bucket
}

// ReplicationRetryRequest is the body of POST replication/retry.
type ReplicationRetryRequest struct {
	Bucket      string `json:"bucket"`
	Destination string `json:"destination,omitempty"` // if empty, all destinations of the bucket
	// Keep is "source" or "destination". If it is set, the request resolves conflicts in favor of that side,
	// and retries no other failures.
	Keep string `json:"keep,omitempty"`
	Key  string `json:"key,omitempty"` // limits Keep to one object key
}

// The values of ReplicationRetryRequest.Keep.
const (
	KeepSource      = "source"
	KeepDestination = "destination"
)

// ReplicationWaitRequest is the body of POST replication/wait.
type ReplicationWaitRequest struct {
	Bucket string `json:"bucket"`
	Token  string `json:"token,omitempty"` // from the previous response
}

// ReplicationWait is the response of POST replication/wait, which waits for a few seconds at most.
type ReplicationWait struct {
	// Done means that every change that was acknowledged before the first request is at all
	// destinations, unless Status counts it as lost or withheld. If it is false, repeat the request
	// with Token.
	Done   bool              `json:"done"`
	Token  string            `json:"token"`
	Status BucketReplication `json:"status"`
}
