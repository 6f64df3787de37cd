package adminapi

import "time"

// RewindRequest is the body of POST /-/admin/v1/rewinds/start.
type RewindRequest struct {
	Bucket string    `json:"bucket"`
	To     time.Time `json:"to"` // each key returns to its newest version from before this time
	Prefix string    `json:"prefix,omitempty"`
	// DeleteNewer adds a delete marker to each key that has no version from before To.
	DeleteNewer bool `json:"delete_newer,omitempty"`
	// Times selects how replicas from other sites are dated. If it is empty and the choice affects the
	// result, the rewind fails before it changes a key.
	Times string `json:"times,omitempty"` // The value is "original" or "arrival".
	// KeepSince leaves the keys that were written at or after this time unchanged. To change nothing that a
	// dry run has not seen, set it to `started` of the dry run's first page. The default is the start of the rewind.
	KeepSince time.Time `json:"keep_since,omitzero"`
}

// The values of RewindRequest.Times.
const (
	RewindOriginalTimes = "original" // when the version was written at the other site
	RewindArrivalTimes  = "arrival"  // when the version reached this site
)

// RewindPreviewRequest is the body of POST /-/admin/v1/rewinds/preview. Its first fields are those of
// RewindRequest.
type RewindPreviewRequest struct {
	Bucket      string    `json:"bucket"`
	To          time.Time `json:"to"`
	Prefix      string    `json:"prefix,omitempty"`
	DeleteNewer bool      `json:"delete_newer,omitempty"`
	Times       string    `json:"times,omitempty"`
	After       string    `json:"after,omitempty"` // `next` of the previous page
}

// RewindCancelRequest is the body of POST /-/admin/v1/rewinds/cancel.
type RewindCancelRequest struct {
	Bucket string `json:"bucket"`
}

// The values of RewindKey.Outcome.
const (
	RewindRestored  = "restored"   // a new version has the content from that time
	RewindDeleted   = "deleted"    // a delete marker was added
	RewindNoVersion = "no_version" // the key has no version from before that time, and was left as it is
	RewindSkipped   = "skipped"    // the key was written after the rewind started, and was left as it is
	RewindKeyFailed = "failed"
)

// RewindKey is the outcome of a rewind for one key.
type RewindKey struct {
	Key       string `json:"key"`
	Outcome   string `json:"outcome"`
	VersionID string `json:"version_id,omitempty"` // the version or delete marker from that time, if any
	Error     string `json:"error,omitempty"`      // the reason for the outcome "failed"
}

// RewindCounts holds the number of keys with each outcome.
type RewindCounts struct {
	Unchanged int64 `json:"unchanged"` // keys that already were as at that time
	Restored  int64 `json:"restored"`
	Deleted   int64 `json:"deleted"`
	NoVersion int64 `json:"no_version"` // keys without a version from before that time
	Skipped   int64 `json:"skipped"`    // keys that were written after the rewind started
	Failed    int64 `json:"failed"`
	// RestoredBytes is the size of the restored versions, which counts toward quotas.
	RestoredBytes int64 `json:"restored_bytes"`
	// CopiedBytes is the part of RestoredBytes that could not share the old data.
	CopiedBytes int64 `json:"copied_bytes"`
}

// Add adds the counts of d to c.
func (c *RewindCounts) Add(d RewindCounts) {
	c.Unchanged += d.Unchanged
	c.Restored += d.Restored
	c.Deleted += d.Deleted
	c.NoVersion += d.NoVersion
	c.Skipped += d.Skipped
	c.Failed += d.Failed
	c.RestoredBytes += d.RestoredBytes
	c.CopiedBytes += d.CopiedBytes
}

// Keys returns the number of keys that were examined.
func (c *RewindCounts) Keys() int64 {
	return c.Unchanged + c.Restored + c.Deleted + c.NoVersion + c.Skipped + c.Failed
}

// RewindPreview is one page of a dry run.
type RewindPreview struct {
	Started  time.Time    `json:"started,omitzero"`   // when the server started to examine this page
	Counts   RewindCounts `json:"counts"`             // of this page
	Keys     []RewindKey  `json:"keys"`               // all keys of this page, except the unchanged ones
	Warnings []string     `json:"warnings,omitempty"` // about the bucket's history and settings; only on the first page
	Next     string       `json:"next,omitempty"`     // an opaque position; omitted on the last page
}

// The values of Rewind.State.
const (
	RewindRunning   = "running"
	RewindCanceling = "canceling" // the rewind is finishing its current batch of keys
	RewindCanceled  = "canceled"
	RewindDone      = "done"   // all keys were examined; some may have failed
	RewindFailed    = "failed" // the rewind stopped early, for the reason in Error
)

// Rewind describes a point-in-time restore.
type Rewind struct {
	Bucket      string    `json:"bucket"`
	To          time.Time `json:"to"`
	Prefix      string    `json:"prefix,omitempty"`
	DeleteNewer bool      `json:"delete_newer,omitempty"`
	Times       string    `json:"times,omitempty"`
	State       string    `json:"state"` // running, canceling, canceled, failed or done (single keys may have failed)
	// Checked is the number of keys that were examined for the choice of Times, before the first change.
	Checked int64 `json:"checked,omitempty"`
	// TimesRequired means that the rewind failed without a change, because the request must specify Times.
	TimesRequired bool `json:"times_required,omitempty"`
	// Started identifies the rewind. Another rewind to exactly this time undoes it.
	Started time.Time    `json:"started"`
	Ended   time.Time    `json:"ended,omitzero"`
	Counts  RewindCounts `json:"counts"`
	// Keys lists the first keys with each of the outcomes "no_version", "skipped" and "failed".
	Keys []RewindKey `json:"keys"` // Each outcome is limited to 100 keys and 16 KiB.
	// Warnings states if versions from the target time may have been deleted, so that older ones were used.
	Warnings []string `json:"warnings,omitempty"`
	// Error is the reason why the rewind failed or, while it is running, why it is waiting.
	Error string `json:"error,omitempty"`
}

// Active reports whether the rewind may still change keys.
func (r *Rewind) Active() bool { return r.State == RewindRunning || r.State == RewindCanceling }

// RewindStatus is the response of GET /-/admin/v1/rewinds.
type RewindStatus struct {
	Rewind *Rewind `json:"rewind,omitempty"` // the bucket's latest rewind; omitted if it has had none
}
