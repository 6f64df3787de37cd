package upgrade

// Version is the cluster version at which this build creates and finalizes a store. Version 0 is a
// cluster that may contain nodes from before cluster versions existed.
const Version = 9

// Oldest is the lowest cluster version at which this build serves requests. It is the version of the
// previous release. A store below it is raised to it at the start.
const Oldest = 8

// OldestRelease is the first release that supports the cluster version Oldest.
const OldestRelease = "0.8.0"

// The feature table. To add a feature, add one line with the current Version. If that version has
// been released, increase Version first. Never change the version of a released feature. When
// Oldest reaches the version of a feature, delete the feature and its gates.
//
// The description is a noun phrase. `ostraka admin info` lists it until the cluster is finalized.
var (
	Transactions     = define(9, "atomic changes of several configuration entries")
	UploadConditions = define(9, "applying the conditions of CreateMultipartUpload at the completion")
	ReservedPrefixes = define(9, "bucket names with prefixes that AWS reserves, in MinIO mode")

	WrappedMasterKeys = define(9, "wrapping the master keys with MINIO_KMS_SECRET_KEY")
	DrainRecords      = define(9, "erasing the secrets of drained drives")
)
