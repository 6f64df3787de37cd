package adminapi

import "time"

// Replacement describes a drive replacement in progress.
type Replacement struct {
	ID      uint64    `json:"id"`
	Old     uint16    `json:"old"`   // number of the replaced drive, which never returns to service
	New     uint16    `json:"new"`   // number of the replacement drive
	Path    string    `json:"path"`  // path of the replacement drive
	Phase   string    `json:"phase"` // membership, then shards
	Begun   time.Time `json:"begun"`
	Problem string    `json:"problem,omitempty"` // why the replacement is blocked
}

// DriveList is the response of GET /-/admin/v1/drives.
type DriveList struct {
	Drives       []DriveStatus `json:"drives"`
	Replacements []Replacement `json:"replacements"` // in progress
	Redundancy   Redundancy    `json:"redundancy"`
}

// DriveRequest is the body of POST drives/quarantine and POST drives/release. It specifies the
// drive by either number or path.
type DriveRequest struct {
	Drive  uint16 `json:"drive,omitempty"`
	Path   string `json:"path,omitempty"`
	Node   string `json:"node,omitempty"`   // name or ID of the node, if several nodes have Path
	Reason string `json:"reason,omitempty"` // for quarantine: free text of at most 200 bytes
	// for quarantine: proceed even if data becomes unavailable
	Force  bool `json:"force,omitempty"`
	DryRun bool `json:"dry_run,omitempty"` // Report the effect without changing anything.
}

// DriveAnswer is the response of the routes that take a drive out of service or return it.
type DriveAnswer struct {
	DryRun bool       `json:"dry_run"`
	Drive  uint16     `json:"drive"`
	Path   string     `json:"path,omitempty"`
	Before Redundancy `json:"before"`
	After  Redundancy `json:"after"`
	// Refused explains why the action requires Force. It is set only in the response to a dry run.
	Refused string `json:"refused,omitempty"`
}

// ReopenRequest is the body of POST drives/reopen.
type ReopenRequest struct {
	Drive uint16 `json:"drive,omitempty"`
	Path  string `json:"path,omitempty"`
	Node  string `json:"node,omitempty"` // name or ID of the node, if several nodes have Path
}
