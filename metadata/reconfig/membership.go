package reconfig

import (
	"context"
	"time"

	"github.com/ostraka/ostraka/metadata/record"
	"github.com/ostraka/ostraka/placement"
)

// Membership is a drive's interface for membership changes, in addition to Replica. Errors have the
// kinds of internal/errs. Stale means that another term, epoch or transition has superseded the
// message. Every method is idempotent and may be called concurrently.
type Membership interface {
	// Digests returns one digest for each of the placement.Slices slices of the key hash space.
	Digests(ctx context.Context) ([]record.Digest, error)
	Rows(ctx context.Context, request *record.RowsRequest) (*record.RowsReply, error)
	Lookup(ctx context.Context, request *record.LookupRequest) (*record.RowsReply, error)
	// Copy is like Replica.Versions, but ignores the partition's epoch.
	Copy(ctx context.Context, request *record.VersionsRequest) (*record.VersionsReply, error)
	Wedge(ctx context.Context, request *record.WedgeRequest) (*record.WedgeReply, error)
	Transfer(ctx context.Context, request *record.TransferRequest) (*record.TransferReply, error)
	InstallEpoch(ctx context.Context, request *record.InstallEpochRequest) error
	// Installed returns, for each partition, the epoch in which the drive was installed, or 0 if it
	// never was. Members of epoch 1 need no installation.
	Installed(ctx context.Context, partitions []uint32) ([]uint64, error)
}

// Swap describes a membership change: drive New replaces drive Old in some partitions or, if Join
// is set, some partitions are widened.
type Swap struct {
	Transition, Term uint64
	Old, New         uint16
	OldGone          bool // Old is closed and will never serve again; it is not contacted
	Layout           *placement.Layout
	Groups           []placement.Group // from Layout; each contains Old, and none contains New
	// Next holds the quorum of the next epoch for each group. If nil, the quorums do not change.
	Next []placement.Quorum
	// Join lists the joining drives for each group. They are appended to the existing members in
	// this order. No member leaves: Old and New are zero, and Next includes the additional members.
	// If a group's list is empty, its next epoch has the same members.
	Join [][]uint16
	// Lost, if set, returns the retired members of a group if an operator has accepted their loss.
	// If the other members are too few to replace Old, the change is then forced.
	Lost func(placement.Group) []uint16
	// Retired, if set, reports whether a drive is permanently out of use. A forced change without
	// survivors then takes the records from a source drive that is not retired.
	Retired func(drive uint16) bool
	// Yield, if set, selects groups that are skipped unless this transition has already blocked
	// them.
	Yield func(placement.Group) bool
	// Superseded lists the attempts from which the change takes over blocked partitions. Layout
	// must contain every epoch that those attempts have published.
	Superseded record.Superseded
	// Fences are the bucket epochs known to the control plane. They are merged with the fences that
	// the drives report.
	Fences []record.Fence
	// Keys is the list that PrepareSwap fills. Without it, Swap scans the drives for the rows to copy.
	Keys *KeyList
	// Patience is a timeout that applies while the partitions are blocked. Once other drives have
	// responded, each step waits this long for a drive that it requires. The default and minimum is
	// 2 s, and the maximum is the client's CallTimeout.
	//
	// A caller that retries after this timeout should increase Patience. Otherwise a slow drive
	// would make every attempt fail at the same step.
	Patience time.Duration
	// Publish publishes the next epoch of each of the given partitions. It is called once, when
	// enough drives are ready. Partitions that could not be prepared are not passed. Publish must
	// fail if a higher term has taken over the transition.
	Publish func(ctx context.Context, partitions []uint32) error
}

// SwapReport is the result of a Swap.
type SwapReport struct {
	// Swapped lists the partitions whose next epoch was published. If the replacement drive failed
	// during the swap, it does not have these epochs installed yet. It then needs a Join, like any
	// member that was offline.
	Swapped []uint32
	// Skipped lists the partitions that had too few drives. Such a partition is either unchanged or
	// blocked (wedged). A blocked partition needs another call to Swap under a higher term.
	Skipped []uint32
	// Wedged lists the skipped partitions that are blocked, because this term or an earlier one
	// stopped their old epoch.
	Wedged []uint32
	Rows   int // rows that were transferred
	// Scanned is true if the swap had to scan a drive for rows that differ.
	Scanned bool
	// Pause is how long partitions were blocked: from the first Wedge call until Publish returned.
	Pause time.Duration
}
