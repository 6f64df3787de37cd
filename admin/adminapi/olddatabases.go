package adminapi

// ReleaseDatabasesRequest is the body of POST drives/release-databases.
type ReleaseDatabasesRequest struct {
	Drive uint16 `json:"drive"` // the drive's current number
}

// ReleasedDatabases is the response of POST drives/release-databases.
type ReleasedDatabases struct {
	Drive uint16 `json:"drive"`
	Bytes int64  `json:"bytes"` // the size of the deleted databases; 0 if the drive had none
}
