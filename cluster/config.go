package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/disk"
)

// Config configures a Control.
type Config struct {
	Drives []DriveStore // the open drives
	Logger *slog.Logger
	// Network connects to the other nodes of the cluster. It is nil for a standalone process.
	Network Network
	// Peers, if set, returns the nodes that gossip considers reachable. A node that has no state
	// yet queries them to find the leader.
	Peers func() []disk.ID
	// ChangeTimeout limits one attempt of a change, including the wait for a leader. The default is
	// 4 s, or 8 s with a Network.
	ChangeTimeout time.Duration
	// SnapshotAfter is the number of log entries between snapshots (default 1024). A quarter of
	// that number is retained after a snapshot. SnapshotEvery is the interval between checks
	// (default one minute). Tests use small values.
	SnapshotAfter uint64
	SnapshotEvery time.Duration

	// Forgets, if set, is called before the leader removes an inactive gateway from the cluster. If
	// it returns an error, the removal is postponed.
	Forgets func(ctx context.Context, node disk.ID) error
	// Gateway is set if this process has no drives and must not receive secrets. See
	// peer_gateways.go.
	Gateway bool
	// PublicTrust receives the trust state (the document stored by PutTrust) and returns the part
	// that gateways may receive. If PublicTrust is nil, gateways receive no trust state.
	PublicTrust func(trust []byte) []byte
	// Behind is the number of cluster versions by which a new cluster lags behind this build. Init
	// creates the cluster at version Version-Behind, as an older build would. Only tests set it.
	Behind uint64

	// Claims must be set if the caller will call ClaimStart right after Open.
	//
	// A cluster can number each process start of a node in order to detect cloned nodes (see
	// clone_starts.go). If it does, Claims keeps the Raft servers on the drives from starting until
	// ClaimStart has a result. Without this delay, a cloned node would vote under the server IDs of
	// the original node.
	Claims bool
	// Ceiling, if set, returns the promise ceiling of an open drive. The ceiling is a number that
	// the drive persists and only ever increases, so it reveals a rollback. If a drive's ceiling is
	// lower than the one recorded in the control plane state, the drive was rolled back to older
	// contents. No Raft server is started on such a drive.
	Ceiling func(num uint16) uint64

	// CheckDrives, if set, is called before this node starts a Raft server on a drive at the
	// leader's request. An error means that the drives do not fit the state, and the request is
	// ignored. A node that is about to exit for that reason must not become a voter, or it could
	// cost the majority.
	CheckDrives func(context.Context, *State) error

	// BeforeFirstBucket, if set, is called on the leader before it creates a bucket while
	// State.LayoutAwaitsBucket is true. If it returns an error, the bucket is not created.
	BeforeFirstBucket func() error

	// Recorded, if set, is called on the leader before the change with the given index is
	// acknowledged. It may wait briefly for the recovery files.
	Recorded func(index uint64)

	// Now, if set, replaces the wall clock that is compared with those of the other nodes.
	Now func() time.Time
	// EarliestTime, if set, is a time that has certainly passed. See CheckClock.
	EarliestTime time.Time

	// The following fields are for tests.

	// gatewayExpiry is how long a gateway may go without reporting before it is removed. The
	// default is defaultGatewayExpiry.
	gatewayExpiry  time.Duration
	unsupportedOp  opCode // a command to treat as unsupported
	statePageBytes int    // document bytes per response; the default is defaultStatePageBytes
}

// setDefaults replaces the unset fields with their defaults.
func (c *Config) setDefaults() {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.ChangeTimeout <= 0 {
		c.ChangeTimeout = 4 * time.Second
		if c.Network != nil {
			c.ChangeTimeout = 4 * raftHeartbeatTimeout // long enough to elect a new leader
		}
	}

	c.SnapshotAfter = cmp.Or(c.SnapshotAfter, defaultSnapshotAfter)
	if c.SnapshotEvery <= 0 {
		c.SnapshotEvery = time.Minute
	}
	if c.gatewayExpiry <= 0 {
		c.gatewayExpiry = defaultGatewayExpiry
	}
	if c.statePageBytes <= 0 {
		c.statePageBytes = defaultStatePageBytes
	}
}
