package adminapi

// DiscardRequest is the body of POST drives/discard-unreadable. It specifies the drive by either number
// or path.
type DiscardRequest struct {
	Drive  uint16 `json:"drive,omitempty"`
	Path   string `json:"path,omitempty"`
	Node   string `json:"node,omitempty"`    // name or ID of the node, if several nodes have Path
	Plan   string `json:"plan,omitempty"`    // from the response to a dry run; required to discard
	DryRun bool   `json:"dry_run,omitempty"` // Report the shards without changing anything.
}

// DiscardResult is the response of POST drives/discard-unreadable.
type DiscardResult struct {
	DryRun       bool   `json:"dry_run"`
	Drive        uint16 `json:"drive"`
	Shards       int    `json:"shards"`         // unreadable shards of small objects
	Bytes        int64  `json:"bytes"`          // size of these shards
	UnfreedBytes int64  `json:"unfreed_bytes"`  // deleted data that the drive cannot free while it keeps them
	Plan         string `json:"plan,omitempty"` // identifies exactly these shards
}
