package adminapi

import "time"

// ObjectReport is the response of GET /-/admin/v1/object.
type ObjectReport struct {
	Bucket    string        `json:"bucket"`
	Key       string        `json:"key"`
	VersionID string        `json:"version_id"`
	Size      int64         `json:"size"`
	ETag      string        `json:"etag"`
	Modified  time.Time     `json:"last_modified"`
	Class     string        `json:"storage_class"`
	Parts     int           `json:"parts,omitempty"`
	Profile   string        `json:"profile"`
	DataID    string        `json:"data_id"`
	Partition uint32        `json:"partition"`
	Ballot    string        `json:"ballot"`
	Verified  bool          `json:"verified"` // every shard was read
	Whole     bool          `json:"whole"`    // every row and shard is present on its drive
	Rows      []RowReport   `json:"rows"`
	Shards    []ShardReport `json:"shards"`
	// DeleteMarker is true if the current version is a delete marker, which has no shards.
	DeleteMarker bool `json:"delete_marker,omitempty"`
}

// RowReport is the state of the object's metadata record on one drive.
type RowReport struct {
	Drive uint16 `json:"drive"`
	Path  string `json:"path,omitempty"`
	State string `json:"state"` // ok, behind, offline
}

// ShardReport is the state of one shard.
type ShardReport struct {
	Part   int    `json:"part,omitempty"`
	Chunk  int    `json:"chunk"`
	Index  int    `json:"index"`
	Drive  uint16 `json:"drive"`
	Path   string `json:"path,omitempty"`
	State  string `json:"state"` // present, verified, missing, corrupt, offline
	Bytes  int64  `json:"bytes"`
	Detail string `json:"detail,omitempty"`
	// Annotation is the name of the annotation that the shard belongs to, if any.
	Annotation string `json:"annotation,omitempty"`
}

// ObjectRequest is the body of POST object/verify.
type ObjectRequest struct {
	Bucket string `json:"bucket"`
	Key    string `json:"key"`
}
