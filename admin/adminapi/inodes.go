package adminapi

// InodeStatus describes the inodes of a file system. Each shard file needs one.
type InodeStatus struct {
	Total uint64 `json:"total"`
	Free  uint64 `json:"free"`
	// Reserve is included in Free. The drive is full when fewer inodes are free.
	Reserve uint64 `json:"reserve"`
}
