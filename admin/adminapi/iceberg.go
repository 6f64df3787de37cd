package adminapi

// The values of IcebergStatus.State.
const (
	IcebergDisabled = "disabled"
	IcebergEnabling = "enabling" // in progress or interrupted; enable or disable the catalog again
	IcebergEnabled  = "enabled"
)

// IcebergStatus is the response of GET iceberg, POST iceberg/enable and POST iceberg/disable.
//
// To browse a warehouse, send these requests of the Iceberg REST API to the S3 address, signed with
// SigV4 for the service s3, and with the SHA-256 of the empty body as the payload hash. Separate the
// levels of a namespace with %1F. Snapshot IDs have 64 bits, which JavaScript numbers cannot represent.
//
//	GET /_iceberg/v1/config?warehouse=BUCKET          404 unless the bucket is a warehouse
//	GET /_iceberg/v1/BUCKET/namespaces?parent=NS      omit parent for the top level
//	GET /_iceberg/v1/BUCKET/namespaces/NS/tables      also views; pageToken= and pageSize= paginate
//	GET /_iceberg/v1/BUCKET/namespaces/NS/tables/NAME the schemas and snapshots, in "metadata"
type IcebergStatus struct {
	Bucket string `json:"bucket"`
	State  string `json:"state"` // enabled, disabled, or enabling (in progress or interrupted)
	// Path is the path of the catalog's URI, on any S3 address of the cluster.
	Path string `json:"path"`
	// PrefixInUse means that the bucket has catalog state, or other objects under the reserved prefix.
	PrefixInUse bool `json:"prefix_in_use"`
	// The counts are 0 unless the catalog is enabled.
	Namespaces int `json:"namespaces"`
	Tables     int `json:"tables"`
	Views      int `json:"views"`
	Purges     int `json:"purges"` // dropped tables whose objects are still being deleted
	// Warnings lists the repairs that an adoption has made.
	Warnings []string `json:"warnings,omitempty"`
}

// IcebergEnableRequest is the body of POST iceberg/enable.
type IcebergEnableRequest struct {
	Bucket string `json:"bucket"`
	// Adopt verifies and takes over the catalog state that the bucket contains.
	Adopt bool `json:"adopt,omitempty"`
}

// IcebergDisableRequest is the body of POST iceberg/disable.
type IcebergDisableRequest struct {
	Bucket string `json:"bucket"`
}
