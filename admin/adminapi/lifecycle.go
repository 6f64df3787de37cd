package adminapi

import "time"

// LifecycleStatus is the response of GET lifecycle.
type LifecycleStatus struct {
	Buckets int        `json:"buckets"` // buckets with enabled rules
	Begun   *time.Time `json:"begun"`   // start of the last run; null if there was none
	Ended   *time.Time `json:"ended"`   // null while the run is in progress
	// records examined, counted once per drive that stores them
	Looked int64 `json:"looked_at"`
	// Removed counts the permanently deleted versions. This counter and the following ones cover
	// the last run.
	Removed      int64 `json:"removed_versions"`
	RemovedBytes int64 `json:"removed_bytes"`
	// delete markers that were expired or superseded
	RemovedMarkers   int64 `json:"removed_markers"`
	Marked           int64 `json:"marked"`        // objects that received a delete marker
	Transitions      int64 `json:"transitions"`   // versions that changed storage class
	TransitionsBytes int64 `json:"recoded_bytes"` // bytes that these transitions re-encoded
	Aborted          int64 `json:"aborted_uploads"`
	// versions that are due but protected by Object Lock
	Locked int64 `json:"locked_versions"`
	// keys with an action that was deferred to the next run
	Failed int64 `json:"failed_keys"`
	// earliest time at which another action is due; null without rules
	Next *time.Time `json:"next"`
	// offline drives, whose work is not included
	Silent int `json:"drives_that_are_away"`
}

// LifecycleTry is the body of POST lifecycle/try.
type LifecycleTry struct {
	Bucket string `json:"bucket"`
	Rules  string `json:"rules,omitempty"` // XML or aws CLI JSON; if empty, the bucket's own rules
}

// LifecycleTrial is the response of POST lifecycle/try.
type LifecycleTrial struct {
	At    time.Time       `json:"at"` // when the actions would be taken
	Rules []LifecycleRule `json:"rules"`
}

// LifecycleRule is the predicted effect of one rule.
type LifecycleRule struct {
	ID      string `json:"id"`
	Action  string `json:"action"`                  // delete, remove_version, transition or abort_upload
	Class   string `json:"storage_class,omitempty"` // target class of a transition
	Objects int64  `json:"objects"`                 // objects, versions or uploads, depending on Action
	Bytes   int64  `json:"bytes"`
	Locked  int64  `json:"locked,omitempty"` // versions that are due but protected by Object Lock
}

// MaxRules is the maximum size of LifecycleTry.Rules, in bytes.
const MaxRules = 1 << 20
