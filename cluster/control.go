package cluster

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/metadata"
)

// DriveStore is the control plane's view of a drive.
type DriveStore struct {
	Num uint16
	KV  metadata.KV // the 'c' namespace of the drive's metadata database
}

const (
	// baseInterval is the unit of control plane timing. It is longer than a slow disk sync, so
	// that a slow leader is not deposed.
	baseInterval = 500 * time.Millisecond
	// raftHeartbeatTimeout is the Raft heartbeat timeout. It is longer than baseInterval to allow
	// for CPU and network delays between processes.
	raftHeartbeatTimeout = 2 * time.Second
	// copyTimeout is how long a change waits until the drives have written it to their copies of
	// the control plane state.
	copyTimeout          = time.Second
	writeTimeout         = 5 * time.Second          // time after which a voter's drive is considered stuck
	defaultSnapshotAfter = 1024                     // log entries between snapshots
	defaultTrailingLogs  = defaultSnapshotAfter / 4 // entries retained after a snapshot
)

// Control is this process's part of the control plane. It runs the Raft servers on the local drives
// (raft_server.go), applies their log to the State (raft_fsm.go), and keeps a copy of that state on
// every local drive (copy_quorum.go).
type Control struct {
	// Follower catches up without the leader. It is nil in a draft.
	Follower *Follower

	config Config
	log    *slog.Logger
	state  atomic.Pointer[State]
	// If isDraft is true, changes are applied only to the in-memory state and bypass Raft. See
	// Draft.
	isDraft bool

	clocks     *clockTracker
	startClaim *startClaim

	admission     admission    // see state_limits.go
	configChanges changeQueues // see ChangeBucketConfig

	histories historyTracker // see history_conflict.go

	// Acquire the four locks in this order.
	recoveryLock   blocking.Mutex // held during a recovery
	membershipLock blocking.Mutex // held while the Raft configuration changes
	lifecycleLock  blocking.Mutex // held while a voter starts or stops, so that a drive never has two
	mu             sync.Mutex     // guards the fields below and orders the publication of states

	voters         map[uint16]*voter      // running Raft servers, by drive number; 0 is the one in memory
	copies         map[uint16]*copyWriter // online local drives, by drive number
	timedOutWrites map[*copyWriter]bool   // drives whose voter has a timed-out write still in flight
	knownVoters    []raft.ServerID        // the last voters that a local Raft server has known
	// knownVotersIndex is the last log index of that server.
	knownVotersIndex uint64
	// attemptedGeneration is the generation number (see generationID) that Recover last tried to
	// start.
	attemptedGeneration uint64
	closed              bool
	changed             chan struct{} // closed and replaced when the state changes

	// The following fields are used in a multi-node cluster; see voters_agent.go.
	leaderHint      disk.ID                  // the leader, according to a peer
	lastLeaderReply time.Time                // when a node last replied as the leader
	reports         reportTracker            // what the leader has learned from the nodes
	reportCount     uint64                   // number of reports created by this process
	serverIDs       map[uint16]raft.ServerID // server ID stored on each drive
	// retainedStates holds the states that peers are currently fetching; see peer_statepages.go.
	retainedStates []*State
	recentChanges  recentChanges // the latest changes, which gateways and lagging nodes fetch
	drivesToStart  []uint16      // drives that should start a server; guarded by membershipLock, not mu
	runID          uint64        // identifies this run of the process; immutable
	agentWakeup    chan struct{} // requests an immediate round of the agent

	// tasks tracks background goroutines, such as those that write state copies to drives or that
	// shut down or replace voters.
	tasks sync.WaitGroup
	// applyErr holds an error if this build cannot apply a log entry; see stopParticipating.
	applyErr        atomic.Pointer[error]
	closing         chan struct{} // closed by Close
	supersededCache verdictCache  // see clone_superseded.go
	// syncedTerm is the newest Raft term in which the local leader is known to have applied all
	// committed changes.
	syncedTerm atomic.Uint64
	// lastEvacuated is the drive whose voter this process last tried to move, or 0.
	lastEvacuated atomic.Uint32
}

// Open loads the control plane state and starts the voters on the drives. Every drive stores a copy
// of the state, and Open uses the newest one. It logs and skips drives whose rows are damaged.
func Open(ctx context.Context, config Config) (*Control, error) {
	config.setDefaults()
	c := &Control{
		config:         config,
		log:            config.Logger,
		voters:         map[uint16]*voter{},
		copies:         map[uint16]*copyWriter{},
		timedOutWrites: map[*copyWriter]bool{},
		closing:        make(chan struct{}),
		changed:        make(chan struct{}),
		reports:        newReportTracker(),
		clocks:         newClockTracker(config.Now),
		serverIDs:      map[uint16]raft.ServerID{},
		runID:          randomUint64(),
		agentWakeup:    make(chan struct{}, 1),
	}
	c.histories.wakeup = make(chan struct{}, 1)
	c.Follower = newFollower(c)
	c.startClaim = &startClaim{control: c}
	c.state.Store(emptyState())
	if err := c.loadCopies(config.Drives); err != nil {
		return nil, err
	}

	c.startClaim.awaitsNumber.Store(config.Claims && c.startClaim.needsNumber())
	for _, d := range config.Drives {
		c.activateVoter(d)
	}
	c.triggerElection()

	c.tasks.Go(c.maintainVoters)
	if c.hasNetwork() {
		if config.Gateway {
			c.tasks.Go(c.followChanges)
		} else if len(config.Drives) == 0 {
			c.startInMemoryServer()
		}
		c.tasks.Go(c.runAgent)
		c.tasks.Go(c.Follower.run)
		c.tasks.Go(c.watchHistories)
	}
	return c, ctx.Err()
}

// State returns the current local state. It never blocks.
func (c *Control) State() *State { return c.state.Load() }

// Changed returns a channel that is closed at the next state change. To avoid missing a change,
// call Changed before State.
func (c *Control) Changed() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changed
}

// installState installs s as the current state and wakes waiters. The caller holds mu.
func (c *Control) installState(s *State) {
	c.state.Store(s)
	close(c.changed)
	c.changed = make(chan struct{})
}

// DriveLost stops using a drive that went offline. It does not wait for pending writes of the
// control plane state to that drive.
func (c *Control) DriveLost(num uint16) {
	c.mu.Lock()
	delete(c.copies, num)
	delete(c.serverIDs, num)
	c.mu.Unlock()
	c.stopVoter(num, nil)
}

// DriveReturned resumes using a drive, starting from its stored rows. The caller must have closed
// the drive's previous DriveStore, so that no write to it is still in flight.
func (c *Control) DriveReturned(d DriveStore) {
	c.DriveLost(d.Num)
	c.addCopy(d)
	c.startClaim.copyStartRecord(d)
	c.activateVoter(d)
	c.triggerElection()
}

// Close transfers leadership if this process is the leader, stops the voters, and waits for pending
// writes.
func (c *Control) Close() {
	if c.isClustered() {
		c.transferLeadership()
	}
	c.mu.Lock()
	if !c.closed {
		close(c.closing)
	}
	c.closed = true
	nums := slices.Collect(maps.Keys(c.voters))
	c.mu.Unlock()
	for _, num := range nums {
		c.stopVoter(num, nil)
	}
	c.tasks.Wait()
}

// transferLeadership transfers leadership to another node if this process is the leader, so that
// the cluster does not have to wait for an election timeout. It waits only briefly for the
// transfer.
func (c *Control) transferLeadership() {
	timer := time.NewTimer(raftHeartbeatTimeout)
	defer timer.Stop()
	select {
	case c.membershipLock.LockChan() <- struct{}{}:
		defer c.membershipLock.Unlock()
	case <-timer.C:
		return
	}
	v := c.localLeader()
	if v == nil {
		return
	}
	term := v.raft.CurrentTerm()
	if v.transferTerm == term {
		return // A transfer was already attempted in this term.
	}
	v.transferTerm = term

	done := make(chan error, 1)
	// This goroutine exits when the voter stops, at the latest. Close stops the voter next.
	go func() { done <- v.await(v.raft.LeadershipTransfer()) }()
	select {
	case err := <-done:
		if err != nil {
			c.log.Debug("failed to transfer control plane leadership to another node", "err", err)
		}
	case <-timer.C:
	}
}
