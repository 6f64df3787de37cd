package adminapi

// ReplaceRequest is the body of POST drives/replace.
type ReplaceRequest struct {
	// Path is the empty directory for the new drive. It must be one of the server's drive paths.
	Path string `json:"path"`
	Node string `json:"node,omitempty"` // name or ID of the node, if several nodes have Path
	// Old is the number of the drive to replace. If 0, it is the drive that was at Path, or else
	// the only offline drive.
	Old    uint16 `json:"old,omitempty"`
	Force  bool   `json:"force,omitempty"`   // Proceed even if data becomes unavailable.
	DryRun bool   `json:"dry_run,omitempty"` // Report the effect without changing anything.
	// Plan is the token from the response to a dry run. If it is set and the state has changed
	// since, the request is rejected, even with Force.
	Plan string `json:"plan,omitempty"`
}

// ReplaceAnswer is the response of POST drives/replace.
type ReplaceAnswer struct {
	DryRun    bool   `json:"dry_run"`
	Old       uint16 `json:"old"`
	OldState  string `json:"old_state"` // a value of DriveStatus.State
	OldPath   string `json:"old_path,omitempty"`
	Path      string `json:"path"`
	Node      string `json:"node,omitempty"` // name of the drive's node; omitted in a standalone server
	NodeID    string `json:"node_id,omitempty"`
	Continued bool   `json:"continued"` // true if the replacement was already in progress
	// omitted in a dry run, unless Continued is set
	Replacement *Replacement `json:"replacement,omitempty"`
	Before      Redundancy   `json:"before"`
	// After is the redundancy during the rebuild, counting neither the old nor the new drive.
	After    Redundancy `json:"after"`
	Warnings []string   `json:"warnings,omitempty"` // human-readable
	// Refused explains why the action requires Force. It is set only in the response to a dry run.
	Refused string `json:"refused,omitempty"`
	// Checked is set if the safety check continues in the background. It counts the records that the
	// check has reached. Repeat the dry run to wait for the result.
	Checked int64 `json:"checked,omitempty"`
	// Plan identifies the current state. Pass it in the request that follows a dry run.
	Plan string `json:"plan,omitempty"`
}
