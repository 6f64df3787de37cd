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
	Transactions        = define(9, "atomic changes of several configuration entries")
	UploadConditions    = define(9, "applying the conditions of CreateMultipartUpload at the completion")
	UploadLineage       = define(9, "re-encoding multipart objects in the hour after their completion")
	ReservedPrefixes    = define(9, "bucket names with prefixes that AWS reserves, in MinIO mode")
	LayoutAtFirstBucket = define(9, "creating the first layout together with the first bucket")
	ClockJumps          = define(9, "the policy action for confirming a jump of the clock")
	WrappedMasterKeys   = define(9, "wrapping the master keys with MINIO_KMS_SECRET_KEY")
	StoredVoters        = define(9, "recording the control plane's voters for recoveries")
	DrainRecords        = define(9, "erasing the secrets of drained drives")
	CanceledWidenings   = define(9, "reverting a widening that blocks partitions")
	JoinEpochs          = define(9, "discarding the old records of a drive that rejoins a partition while it is offline")
	SavedUsage          = define(9, "enforcing quotas after a restart without a leader")
	CopyVerification    = define(9, "storing the results of replication's probes and verifications")
	PauseTimes          = define(9, "recording since when healing is paused")
	RecodedParts        = define(9, "re-encoding the parts of incomplete multipart uploads")
	MarkedETags         = define(9, "copying objects without computing their MD5 again")
)
