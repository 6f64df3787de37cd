package doctor

import "time"

// Facts is everything that the doctor knows. The zero value describes a healthy running server.
type Facts struct {
	// Unreachable is the error of connecting to the server. If it or Stopped is set, no other fact
	// is known.
	Unreachable string
	Hung        bool // The server accepts connections, but does not respond.
	Stopped     *Stopped

	NotReady   string // why the server is not ready
	NoLeader   string // why the control plane has no leader
	VotersLost bool   // Too few voters are online to elect a leader.
	Unreadable bool   // Some reads fail.
	Unwritable bool   // Some writes fail.
	NoUploads  bool   // No partition accepts new data.
	NoQuorum   bool   // No partition has enough drives for any request.
	NoParity   bool   // The erasure profile has no parity shards.
	// PossibleMajority names the unreachable nodes if they could have a working majority of the voters.
	PossibleMajority []string
	// NoRecoveryDrive is true if there is no leader, and this node has no online drive. It then cannot
	// tell whether the voters are lost, and cannot replace them.
	NoRecoveryDrive bool
	// SharedDisks is the number of physical disks if the drives tolerate a failure, but the disks do not.
	SharedDisks int
	Unknown     []string // the parts of the state that could not be determined
	Space       []Space  // of the online drives that are not full

	Drives        []Drive // the paths and nodes of all drives of the layout that are not retired
	Offline       []Drive // the drives of the layout that are neither online nor retired
	FailingDrives []Drive // the drives that are in service, but do not work properly
	// AllRolledBack is true if every drive is offline because it is missing acknowledged writes.
	AllRolledBack bool
	// Removal tells whether all offline drives can be retired, and RemovalReasons why not.
	Removal        Removal
	RemovalReasons []string
	// RemovalUnverified is true if the check is inconclusive because it could not verify some records.
	RemovalUnverified bool
	// MustDrain is true if a membership change waits for offline drives, which prevents replacing them.
	MustDrain bool
	// Shortage is the number of drives that the erasure profile lacks without the offline nodes.
	Shortage    int
	Full        []uint16 // the drives without free space
	NoInodes    []uint16 // those of them that are short of inodes
	OfflineFull bool     // One of them is out of service until its disk has free space.
	IdleNodes   []Node   // offline storage nodes that have no drives in the layout
	// FailedGateways have stopped responding without a shutdown, and have no running successor.
	FailedGateways []Node
	// UnusedPaths lists the empty drive paths that are neither drives nor hot spares.
	UnusedPaths []Drive

	LayoutFacts
	Layout uint64 // the number of the layout
	// Unplanned lists the force-removed drives whose partitions no plan reassigns, if a plan can start.
	Unplanned []uint16
	Plan      *Plan    // the layout plan in progress, if any
	Stalled   []string // why replacements cannot set up their new drives
	// BlockedPartitions counts the partitions that are stuck in a membership change.
	BlockedPartitions int
	// Rebuilding is true while drives are being replaced, or partitions are moving or restarting.
	Rebuilding bool
	Restarting bool // The partitions of an accepted loss still have retired members.
	HasRetired bool // A drive has been replaced or force-removed.

	PendingLoss *PendingLoss // partitions that need an accepted loss to restart, if any
	HeldLosses  []uint64     // accepted losses that have not been released
	// UncheckedLoss is true if no integrity check has finished that started after all of HeldLosses.
	UncheckedLoss bool
	Checking      bool // An integrity check is running or queued.
	// FutureLoss is true if a fast clock has dated one of HeldLosses, so that UncheckedLoss ignores it.
	FutureLoss bool

	Lost        Items    // keys with lost versions that are not written off
	Replicas    []string // replication destinations of the buckets with lost or uncertain versions
	MissingKeys int64    // object versions and parts whose encryption key is missing
	Paused      Items    // buckets that a recovery has paused
	Private     Items    // buckets that a restore has made private

	HealingPaused    bool
	HealingPausedFor time.Duration // zero if it is unknown
	Failing          int           // records that could not be repaired although their drives are online
	Working          bool          // Repairs or background jobs are pending.
	Unverified       bool          // The health state is not "healthy".

	FailingDestinations, FailingTargets int      // of replication and of event notifications
	DestinationErrors, TargetErrors     []string // the first ones, if the caller may see them
	TenantDestinations, TenantTargets   int      // how many of the failing ones belong to tenants
	FailingRemotes                      []string // the remotes of the operator's failing destinations
	NotFinalized                        bool

	Reports []Report // of the responding process, and of the others that responded
}

// Items counts buckets or keys. Names lists some of them, if the caller may see them.
type Items struct {
	Count int
	More  bool // Count is a lower bound.
	Names []string
}

// Removal is the result of the safety check for retiring all offline drives.
type Removal uint8

// These are the values of Removal.
const (
	RemovalSafe      Removal = iota // The check passes, or has not run.
	RemovalUndecided                // The check fails now, but work in progress may change that.
	RemovalLossy                    // The check cannot pass without the offline drives.
)

// Drive is a drive of the layout. The fields from Reason on describe an offline or failing one.
type Drive struct {
	Number uint16
	Node   Node   // zero in a standalone server
	Path   string // empty if unknown
	Reason string
	Cause  Cause
	// Problem describes repeated failures, a read-only file system or failing reads.
	Problem string
	Device  string // the last known device, if any
	// Release is true if an operator has quarantined the drive. Reopen is true if the server has taken
	// it out of service after a failure.
	Release, Reopen bool
	Spare           string // the path of an empty hot spare on the same node, if any
	// MountPoint is where the operator mounts an offline drive's disk. It is a parent of Path on a
	// converted MinIO volume. If it is empty, Path applies.
	MountPoint string
}

// Cause is a known reason why a drive is offline.
type Cause uint8

// These are the values of Cause.
const (
	CauseUnknown    Cause = iota
	CauseDenied           // The server's user may not access the drive's files.
	CauseEmpty            // The drive's directory is empty.
	CauseUnlisted         // None of the server's paths can be the drive's.
	CauseHung             // The drive's disk does not respond.
	CauseRolledBack       // The drive is missing acknowledged writes.
	CauseForked           // The drive was rolled back, and has run without the others.
	CauseForeign          // The drive's directory contains another drive, or other files.
)

// Node is a node of a cluster.
type Node struct {
	Name string
	Ref  string // the argument that identifies the node: its name if that is unique, or else its ID
	// Offline is the reason why the node does not serve requests, or empty if it does.
	Offline string
	// Occupant is the running node that has the address of this offline one, if any.
	Occupant string
	// OccupantIsOlder is true if this node had only taken the place of Occupant, which has returned.
	OccupantIsOlder bool
}

// Plan is a layout plan in progress.
type Plan struct {
	ID       uint64
	Reverted bool
}

// PendingLoss describes the partitions that have too few drives left.
type PendingLoss struct {
	Number     string // the plan number that `lost accept` needs
	Partitions int
}

// Stopped describes the drives of a stopped server that were given to the doctor.
type Stopped struct {
	Flags    []string // arguments that every command needs in order to read the drives
	Problems []string // why given drives are unusable
	// Chown holds the commands that give the server's user its files back. If it is set, only Problems is known.
	Chown    []string
	NotGiven []uint16 // the drives of the layout that were not found at any given path
	// HasControlPlane is true if a usable drive has a readable copy of the control plane.
	HasControlPlane bool
	// RestoreAt is the usable drive with the newest recovery file, or else any usable drive.
	// HasRecoveryFile is true if that file is enough for a restore.
	RestoreAt       string
	HasRecoveryFile bool
	// Repair holds the arguments of `ostraka repair`, if only that command can replace the databases of the
	// Damaged drives.
	Repair  []string
	Damaged []uint16
}
