package doctor

// These are values of Finding.Code. The others are declared with the functions that use them.
const (
	ServerUnreachable = "SERVER_UNREACHABLE"
	ControlPlaneLost  = "CONTROL_PLANE_LOST"
	DrivesNotGiven    = "DRIVES_NOT_GIVEN"
	ServerStopped     = "SERVER_STOPPED"
	NoLeader          = "NO_LEADER"
	TooManyOffline    = "TOO_MANY_OFFLINE"
	LossNotAccepted   = "LOSS_NOT_ACCEPTED"
	HealingPaused     = "HEALING_PAUSED"
	DriveOffline      = "DRIVE_OFFLINE"
	NodeOffline       = "NODE_OFFLINE"
	DrivesFull        = "DRIVES_FULL"
	RebuildBlocked    = "REBUILD_BLOCKED"
	PartitionsBlocked = "PARTITIONS_BLOCKED"
	NotReady          = "NOT_READY"
	ObjectsLost       = "OBJECTS_LOST"
	KeysMissing       = "KEYS_MISSING"
	BucketsPrivate    = "BUCKETS_PRIVATE"
	BucketsPaused     = "BUCKETS_PAUSED"
	LossNotReleased   = "LOSS_NOT_RELEASED"
	NodeNotRemoved    = "NODE_NOT_REMOVED"
	RepairsFailing    = "REPAIRS_FAILING"
	DeliveryFailing   = "DELIVERY_FAILING"
	Repairing         = "REPAIRING"
	NotVerified       = "NOT_VERIFIED"
	NoRedundancy      = "NO_REDUNDANCY"
	NotFinalized      = "NOT_FINALIZED"
)

// Codes returns all values of Finding.Code, in the order in which findings are listed. Each has a
// section in docs/operations/recovery.md.
func Codes() []string {
	return []string{
		ServerUnreachable,
		PermissionDenied,
		ControlPlaneLost,
		DrivesNotGiven,
		ServerStopped,
		HistoriesDiverged,
		ClockSkewed,
		ClockWrong,
		NodeUnreachable,
		ConnectionsFailing,
		NoLeader,
		TooManyOffline,
		LossNotAccepted,
		HealingPaused,
		DatabaseDamaged,
		DriveOffline,
		NodeOffline,
		DriveFailing,
		PlanNeedsSpace,
		RecodingNeedsSpace,
		DrivesFull,
		SpaceNotFreed,
		RebuildBlocked,
		PartitionsBlocked,
		NotReady,
		ClockJumped,
		LockTimeAhead,
		LockTimeBehind,
		UndoWindowChanging,
		ServerTokenExposed,
		ObjectsLost,
		WritesLost,
		KMSKeyChanged,
		KeysMissing,
		BucketsPrivate,
		BucketsPaused,
		ReplicationNotStarted,
		PolicyAllowsListing,
		PublicACLsIgnored,
		KeyHasFullAccess,
		ClientAddressUnknown,
		ImportDeletionsHeld,
		ImportLateWrites,
		LossNotReleased,
		OldDatabasesKept,
		NodeNotRemoved,
		GatewayOffline,
		DrainIncomplete,
		LayoutNarrow,
		ToleranceLow,
		DrivesAlmostFull,
		QuotaFull,
		RepairsFailing,
		DriveDamageRepeats,
		WorkStalled,
		ReplicationBehind,
		CertificateExpiring,
		DeliveryFailing,
		EventsDropped,
		ReplicationIncomplete,
		ImportFailing,
		ProtectionNotConverted,
		LDAPFailing,
		ControlPlaneAlmostFull,
		ManyBucketsDeleted,
		MemoryLow,
		RestartPending,
		ConfigNotApplied,
		AuditLogFailing,
		LogFailing,
		MasterKeyFileUnusable,
		StartFileUnusable,
		KMSFailing,
		ACMEFailing,
		OIDCFailing,
		TraceExportFailing,
		SettingsUnconfirmed,
		NodeCopyRejected,
		SparePending,
		BackupFailing,
		BackupSharesDisk,
		RecoveryFileOutdated,
		MaintenanceWindowShort,
		RequestsRejected,
		MinIOFilesChanged,
		MasterKeysNotWrapped,
		DrainedDriveHasSecrets,
		PasswordWellKnown,
		DriveOnUnion,
		DriveEphemeral,
		CrashLoop,
		AlertsFailing,
		HeartbeatFailing,
		WarningRepeats,
		StatusUnknown,
		Repairing,
		NotVerified,
		BucketForgotten,
		UndoWindowChanged,
		NodeJoined,
		DriveRetirement,
		ShardsUnreadable,
		ScrubPaused,
		FileLimitLow,
		PathUnused,
		NoRedundancy,
		DrivesShareDisk,
		PolicyDeniesUsers,
		MinIOFilesRemain,
		NotFinalized,
	}
}
