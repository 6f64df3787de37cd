package upgrade

import (
	"slices"
	"testing"
)

// A store that an earlier release finalized must keep its features without another finalize.
func TestReleasedFeaturesKeepTheirVersion(t *testing.T) {
	released := map[uint64][]*Feature{
		1: {Documents, MasterKeys, UsageCounters, CloneDetection, GatewayRole, TrustRotation, StorageClasses, FormTrailers},
		2: {EncryptedSecrets, Encryption, Compression, ObjectLock, Lifecycle, Websites, AccessLogs, Inventories, BucketABAC,
			SharedData, SmallObjects, BatchedUpdates, Append, Notifications, Annotations},
		3: {InventoryLayout, AccountLimits, UnknownActions, NewActions, RateLimits, CompatMode, MinIOIdentities, Import,
			KMSPrecedence, ForeignVersions, Rewind, MetadataDirs, BrokerTargets, Replication},
		4: {PausedBuckets, RecoveryFiles, LostPartitions, DefaultCORS, HotSpares, Iceberg, ReservedSuffixes, NodeScans,
			RemoteSettings, EncryptedQueries, ReplicationChecks, RewindTimes, ClosedBuckets, BlockRepair},
		5: {CurrentSettings, MinIODefaults, VersionChecks, WriteOffs, LocalFills, Packs, DamagedFiles, ScrubChecks,
			MaintenanceWindow, KeyReactivation},
		6: {ReturningMoves, StorageClassActions, ClockSafety, UndoWindow},
		7: {KMSProbes, RebuildsInPlace, EncryptedPaths, RedirectedRebuilds, ConditionalSettings, StrictUndoWindow, UndoWindowLag},
		8: {MirrorVersioning, RetirementEvents, DrainedReplacements, ExchangedRebuilds, CheckedRetirements, StandaloneLayouts},
	}
	for version, features := range released {
		for _, f := range features {
			if At(version-1).Supports(f) || !At(version).Supports(f) || !At(Version).Supports(f) {
				t.Errorf("%s: starts at version %d, want %d", f.description, f.version, version)
			}
		}
	}
	for _, f := range table {
		if list, ok := released[f.version]; ok && !slices.Contains(list, f) {
			t.Errorf("%s was added to version %d, which is already released", f.description, f.version)
		}
	}
}

func TestEveryFeatureIsPendingUntilItsVersion(t *testing.T) {
	for _, f := range table {
		if f.version < 1 || f.version > Version {
			t.Fatalf("%s: version %d, want 1 to %d", f.description, f.version, Version)
		}
		if !slices.Contains(Pending(f.version-1), f.description) || slices.Contains(Pending(f.version), f.description) {
			t.Errorf("%s: want it pending at version %d and not at %d", f.description, f.version-1, f.version)
		}
	}
}
