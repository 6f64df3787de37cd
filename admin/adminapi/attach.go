package adminapi

// AttachRequest is the body of POST drives/attach, which copies the shards that the store is missing
// from a retired drive. One request works for a few seconds. Repeat it until Next is empty.
type AttachRequest struct {
	Path string `json:"path"`           // absolute path of the retired drive; it is only read
	Node string `json:"node,omitempty"` // name or ID of the node on which the drive is mounted
	// Cursor is the field Next of the previous response. It is empty in the first request.
	Cursor string `json:"cursor,omitempty"`
}

// AttachResult is the response of POST drives/attach. It counts the shards that one request examined.
type AttachResult struct {
	Drive   uint16 `json:"drive"`   // the number that the retired drive had
	Copied  int    `json:"copied"`  // written to a drive that had no intact copy
	Present int    `json:"present"` // already intact on the responsible drive
	Unused  int    `json:"unused"`  // not part of any existing version
	Damaged int    `json:"damaged"` // damaged on the retired drive
	// Failed counts the shards that could not be checked or written. Problem gives one of the causes.
	Failed  int    `json:"failed"`
	Problem string `json:"problem,omitempty"`
	// Warning is set if the drive's metadata is damaged, so that shards of small objects may be missed.
	Warning string `json:"warning,omitempty"`
	Next    string `json:"next,omitempty"`
}
