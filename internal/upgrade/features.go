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
// been released, increase Version first. Never change the version of a released feature.
//
// The description is a noun phrase. `ostraka admin info` lists it until the cluster is finalized.
var (
	Documents      = define(1, "stored configuration (users, policies, CORS rules, jobs)")
	MasterKeys     = define(1, "master keys")
	UsageCounters  = define(1, "quotas and usage counters")
	CloneDetection = define(1, "rejection of cloned nodes")
	GatewayRole    = define(1, "restricted privileges for gateways")
	TrustRotation  = define(1, "rotation of the cluster secret and certificates")
	StorageClasses = define(1, "archive storage classes")
	FormTrailers   = define(1, "POST uploads with form fields that follow a large file")

	EncryptedSecrets = define(2, "encryption of root keys and certificates with the master keys")
	Encryption       = define(2, "object encryption")
	Compression      = define(2, "object compression")
	ObjectLock       = define(2, "Object Lock")
	Lifecycle        = define(2, "lifecycle rules")
	Websites         = define(2, "static websites")
	AccessLogs       = define(2, "server access logs")
	Inventories      = define(2, "inventory reports")
	BucketABAC       = define(2, "access control by bucket tags")
	SharedData       = define(2, "in-place copies and deduplication of identical versions")
	SmallObjects     = define(2, "single-sync writes of small objects")
	BatchedUpdates   = define(2, "batched metadata updates")
	Append           = define(2, "appending to objects")
	Notifications    = define(2, "event notifications")
	Annotations      = define(2, "object annotations")

	InventoryLayout = define(3, "inventory reports with the column order and partitions of AWS")
	AccountLimits   = define(3, "per-account limits on buckets and configuration size")
	UnknownActions  = define(3, "identity policies that allow unrecognized actions")
	NewActions      = define(3, "policy actions for new operations, such as listening for events and tracing requests")
	RateLimits      = define(3, "rate limits")
	CompatMode      = define(3, "MinIO compatibility mode")
	MinIOIdentities = define(3, "service accounts, disabled users and groups, and long policies from MinIO")
	Import          = define(3, "remotes and imports from other S3 stores")
	KMSPrecedence   = define(3, "precedence of KMS keys over named keys with the same name")
	ForeignVersions = define(3, "imported versions that keep their version IDs")
	Rewind          = define(3, "point-in-time restore")
	MetadataDirs    = define(3, "separate metadata directories")
	BrokerTargets   = define(3, "Kafka, NATS and AMQP notification targets, TLS settings of targets, and MinIO's event format and ARNs")

	Replication = define(3, "bucket replication")

	PausedBuckets  = define(4, "pausing replication and lifecycle rules after a recovery")
	RecoveryFiles  = define(4, "recovery files on the drives")
	LostPartitions = define(4, "restarting partitions that have lost their quorum, and replanning after forced removals")

	DefaultCORS      = define(4, "the CORS default of stores that are created in MinIO mode")
	HotSpares        = define(4, "hot spares")
	Iceberg          = define(4, "the Iceberg REST catalog and its policy actions")
	ReservedSuffixes = define(4, "bucket names with suffixes that AWS reserves, in MinIO mode")
	NodeScans        = define(4, "merging of listings on each node")
	RemoteSettings   = define(4, "proxies and addressing styles of remotes")

	EncryptedQueries  = define(4, "encryption of the queries of webhook URLs")
	ReplicationChecks = define(4, "forwarding of replicas, new options of replication rules, and checks of replication destinations")
	RewindTimes       = define(4, "point-in-time restore by the original times of replicas")
	ClosedBuckets     = define(4, "closing imported buckets whose protective settings cannot be copied")

	BlockRepair = define(4, "repair of a damaged shard from its own intact blocks")

	CurrentSettings = define(5, "enforcement of changed access and bucket settings on nodes that are cut off")
	MinIODefaults   = define(5, "expiry of uploads, keys with a leading slash, and single PUTs above 5 GiB in MinIO mode")
	VersionChecks   = define(5, "rechecks of delete markers, tags and locks at MinIO replication destinations")

	WriteOffs = define(5, "write-offs of lost data, and the list of withheld deletions")

	LocalFills = define(5, "copying of moved shards by the destination's node, and rebuilds that read only their own partitions")

	Packs        = define(5, "packing of small shards into large files")
	DamagedFiles = define(5, "repair from damaged shard files that a restored metadata directory does not list")

	ScrubChecks       = define(5, "integrity checks in which each node reads its own drives")
	MaintenanceWindow = define(5, "the maintenance window")

	KeyReactivation = define(5, "keeping the sessions of a reactivated access key revoked")

	ReturningMoves = define(6, "returning moves to their source drives, and layout plans that outlast a drive replacement")

	StorageClassActions = define(6, "policy actions for default storage classes and incomplete uploads")

	ClockSafety = define(6, "the protection of locks and session revocations against wrong clocks")

	UndoWindow = define(6, "undo windows")

	KMSProbes       = define(7, "detection of a replaced Vault key across restarts")
	RebuildsInPlace = define(7, "automatic rebuilds of damaged metadata databases")
	EncryptedPaths  = define(7, "encryption of the paths of webhook URLs")

	RedirectedRebuilds = define(7, "passing the rebuild of a force-removed drive from a full drive to another one")

	ConditionalSettings = define(7, "conditional updates of the bucket settings that are stored in the bucket record")

	StrictUndoWindow = define(7, "strict undo windows, and the record of changes to undo windows")
	UndoWindowLag    = define(7, "undo windows that earlier downtime does not extend")

	MirrorVersioning = define(8, "enabling versioning on a bucket that has replication rules")
	RetirementEvents = define(8, "the record of drive retirements under a strict undo window")

	DrainedReplacements = define(8, "draining the new drive of an unfinished replacement")
	ExchangedRebuilds   = define(8, "giving a rebuild the drive that its plan has reserved for a drain or a widening")
	CheckedRetirements  = define(8, "repeating the safety check if another drive is retired during it")

	StandaloneLayouts = define(8, "adding, draining and rebalancing the drives of a standalone server")

	Transactions     = define(9, "atomic changes of several configuration entries")
	UploadConditions = define(9, "applying the conditions of CreateMultipartUpload at the completion")
	ReservedPrefixes = define(9, "bucket names with prefixes that AWS reserves, in MinIO mode")
)
