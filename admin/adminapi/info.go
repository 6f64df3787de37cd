package adminapi

import "time"

// Info is the response of GET /-/admin/v1/info.
type Info struct {
	Version    string    `json:"version"`
	Go         string    `json:"go_version"`
	Cluster    string    `json:"cluster"` // cluster ID, 32 hex digits
	Region     string    `json:"region,omitempty"`
	Compat     string    `json:"compat,omitempty"` // "minio" in MinIO compatibility mode
	Started    time.Time `json:"started"`
	Uptime     float64   `json:"uptime_seconds"`
	Ready      bool      `json:"ready"`
	Reason     string    `json:"reason,omitempty"` // why the server is not ready
	Profile    string    `json:"profile"`          // erasure profile of STANDARD, such as "4+2"
	Reduced    string    `json:"reduced_profile"`  // erasure profile of REDUCED_REDUNDANCY
	Layout     uint64    `json:"layout"`           // layout number
	Partitions uint32    `json:"partitions"`
	Members    int       `json:"drives"`        // drives in the layout
	Online     int       `json:"drives_online"` // drives in the layout that are online
	// size of the online drives' file systems, each counted once
	Total uint64 `json:"total_bytes"`
	Free  uint64 `json:"free_bytes"` // free space of the same file systems
	// Usable is approximately how many more bytes of STANDARD objects can be stored before the
	// first drive is full.
	Usable uint64 `json:"usable_free_bytes"`
	// FullFirst is the number of the drive that will be full first. It is set only if the other
	// drives would still have much free space at that point.
	FullFirst uint16 `json:"full_first,omitempty"`
	// Growth is the recent growth rate of all buckets, or null if it is not known yet. FullIn is
	// omitted if usage is not growing.
	Growth     *int64     `json:"growth_bytes_per_day"`
	FullIn     *float64   `json:"full_in_days,omitempty"`
	Redundancy Redundancy `json:"redundancy"`
	Replacing  int        `json:"replacements"`       // in progress
	Heal       string     `json:"heal_state"`         // healthy, working, degraded or unknown
	HealWhy    []string   `json:"heal_why,omitempty"` // human-readable reasons for Heal
	Verified   *time.Time `json:"verified"`           // end of the last clean integrity check; null if none
	Buckets    int        `json:"buckets"`
	Nodes      int        `json:"nodes"` // 0 in a standalone server
	// nodes whose online drives are missing writes
	CatchingUp []CatchUp `json:"catching_up,omitempty"`
	// descriptions of the unavailable parts of the cluster
	Missing []string `json:"missing,omitempty"`
	// explanation, if the control plane has no leader
	NoLeader string   `json:"no_leader,omitempty"`
	Warnings []string `json:"warnings,omitempty"` // the same as in GET nodes
	// Finalization is present while the cluster is not finalized.
	Finalization *Finalization `json:"finalization,omitempty"`
	// Backup is present if the node that responds has --backup-dir.
	Backup *BackupStatus `json:"backup,omitempty"`
	// Delivery reports failing replication destinations and notification targets.
	Delivery *Delivery `json:"delivery,omitempty"`
}

// Usage is the response of GET /-/admin/v1/usage.
type Usage struct {
	At   time.Time `json:"counted_at"` // when the drives were queried
	Took float64   `json:"took_seconds"`
	// when the figures were last known to be exact; null if never
	Exact *time.Time `json:"exact_at"`
	// true if the figures come from listings, because the drives have no counters yet
	Listed  bool          `json:"listed"`
	Buckets []BucketUsage `json:"buckets"` // sorted by name
	Total   BucketUsage   `json:"total"`
}

// BucketUsage is the usage of one bucket.
type BucketUsage struct {
	Bucket   string `json:"bucket,omitempty"`
	Owner    string `json:"owner,omitempty"` // canonical ID of the owning account
	Objects  int64  `json:"objects"`         // keys whose current version is not a delete marker
	Versions int64  `json:"versions"`        // all versions except delete markers
	Bytes    int64  `json:"bytes"`           // logical size of all versions, excluding parity

	Noncurrent      int64        `json:"noncurrent_versions"` // included in Versions
	NoncurrentBytes int64        `json:"noncurrent_bytes"`    // included in Bytes
	DeleteMarkers   int64        `json:"delete_markers"`
	Uploads         int64        `json:"uploads"`           // incomplete multipart uploads
	UploadBytes     int64        `json:"upload_bytes"`      // size of their parts; not in Bytes; can briefly include a deleted multipart object
	Classes         []ClassUsage `json:"classes,omitempty"` // by storage class
}

// ClassUsage is the usage of one storage class in a bucket.
type ClassUsage struct {
	Class           string `json:"class"`
	Objects         int64  `json:"objects"` // current versions
	Bytes           int64  `json:"bytes"`   // size of the current versions
	Noncurrent      int64  `json:"noncurrent_versions"`
	NoncurrentBytes int64  `json:"noncurrent_bytes"`
}
