package adminapi

import "time"

// Status is the response of GET /-/admin/v1/status.
type Status struct {
	Version string  `json:"version"`
	Profile string  `json:"profile"`
	Uptime  float64 `json:"uptime_seconds"`
	Ready   bool    `json:"ready"`
	Reason  string  `json:"reason,omitempty"` // why the server is not ready
	// WritesReason explains why some writes fail. It is omitted if all partitions are writable.
	WritesReason string `json:"writes_reason,omitempty"`
	// descriptions of the unavailable parts of the cluster
	Missing []string `json:"missing,omitempty"`
	// NoLeader explains which operations are unavailable if the control plane has no leader.
	NoLeader string        `json:"no_leader,omitempty"`
	Drives   []DriveStatus `json:"drives"`
	Repairs  *int          `json:"repair_backlog"` // number of repair rows; null if unknown
	// Finalization is present while the cluster is not finalized.
	Finalization *Finalization `json:"finalization,omitempty"`
	Warnings     []string      `json:"warnings,omitempty"` // the same as in GET nodes
}

// DriveStatus describes one drive or drive path.
type DriveStatus struct {
	Path   string `json:"path"`
	Node   string `json:"node,omitempty"` // node name; omitted in a standalone server
	Number *int   `json:"number"`         // null if unknown
	// State is one of:
	//
	//   - online
	//   - full: the drive rejects new shards
	//   - absent: the directory does not exist
	//   - empty: the directory is a spare, or its disk is not mounted
	//   - foreign: the directory contains something else
	//   - quarantined: the drive was taken out of service; see By
	//   - hung: the disk does not respond
	//   - retired: the drive's metadata is damaged, and it must be replaced
	//   - replaced: the drive is permanently out of service
	//   - faulty
	State string `json:"state"`
	// By tells who quarantined the drive: "operator", or "drive" if it was quarantined after a
	// failed write or sync, or a rollback.
	By     string `json:"quarantined_by,omitempty"`
	Reason string `json:"reason,omitempty"`
	// true if the drive is hung, but still serves reads
	ServesReads bool `json:"serves_reads,omitempty"`
	// when the server next tries to reopen a drive that has failed
	ReopenAt *time.Time `json:"reopen_at,omitempty"`
	// Problem describes repeated failures, a read-only file system or failing reads. The drive can be online.
	Problem string `json:"problem,omitempty"`
	// true if the drive is full because it has too few free inodes
	OutOfInodes bool `json:"out_of_inodes,omitempty"`
	// true if the drive is offline because the server's user may not access its files
	PermissionDenied bool `json:"permission_denied,omitempty"`
	// true if the drive is offline because it is missing acknowledged writes
	RolledBack bool `json:"rolled_back,omitempty"`
	// true if a rolled-back drive has also run without the other drives, and may have data of its own
	Forked bool `json:"forked,omitempty"`
	// when the drive went offline; omitted if that was before startup
	Since *time.Time `json:"since,omitempty"`
	// Role is one of:
	//
	//   - member
	//   - replaced: a replacement of this drive is in progress
	//   - rebuilding: this is the replacement drive
	//   - given up: the drive was force-removed, and its partitions are being reassigned
	//   - retired: the drive is no longer in the layout
	//   - none: no known drive is at the path
	Role  string `json:"role,omitempty"`
	Total uint64 `json:"total_bytes"`
	Free  uint64 `json:"free_bytes"`
	// Reserve is the reserved space, which is included in Free. The drive is full when its free
	// space falls below this amount.
	Reserve uint64 `json:"reserve_bytes,omitempty"`
	// omitted if the file system does not report its inodes
	Inodes *InodeStatus `json:"inodes,omitempty"`
	// FileSystem and Disk name the drive's file system and physical disk, if known. Drives of one
	// node share their free space if they have the same FileSystem, and fail together if they have
	// the same Disk. If the drive is offline, they are the last known names.
	FileSystem  string `json:"file_system,omitempty"`
	Disk        string `json:"disk,omitempty"`
	Model       string `json:"model,omitempty"`  // of Disk, if the system reports it
	Serial      string `json:"serial,omitempty"` // the serial number of Disk, if the system reports it
	ReadErrors  uint64 `json:"read_errors"`
	WriteErrors uint64 `json:"write_errors"`
	// The drive did not respond in time, so the figures are outdated.
	Stale bool `json:"stale,omitempty"`
	// omitted if the drive stores its own metadata, or is offline
	Metadata *MetadataStatus `json:"metadata,omitempty"`
}

// MetadataStatus describes where a drive stores its metadata if it uses a metadata directory. The
// sizes and names refer to the file system of Path, like the fields of DriveStatus.
type MetadataStatus struct {
	Path       string `json:"path"`
	Used       uint64 `json:"used_bytes"` // size of the drive's metadata database
	Total      uint64 `json:"total_bytes"`
	Free       uint64 `json:"free_bytes"`
	Reserve    uint64 `json:"reserve_bytes,omitempty"`
	FileSystem string `json:"file_system,omitempty"`
	Disk       string `json:"disk,omitempty"`
	// omitted if the file system does not report its inodes
	Inodes *InodeStatus `json:"inodes,omitempty"`
	// RiskAccepted is true if the drive's node runs with --accept-metadata-risk.
	RiskAccepted bool `json:"risk_accepted,omitempty"`
}
