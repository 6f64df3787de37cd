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
	"github.com/ostraka/ostraka/metadata"
)

// DriveStore is the control plane's view of a drive.
type DriveStore struct {
	Num uint16
	KV  metadata.KV // the 'c' namespace of the drive's metadata database
}

const (
	// heartbeat is a base interval for control plane timing. It is longer than a slow disk sync, so
	// that a slow leader is not deposed.
	heartbeat = 500 * time.Millisecond
	// raftHeartbeatTimeout is the Raft heartbeat timeout. It is longer than heartbeat to allow for
	// CPU and network delays between processes.
	raftHeartbeatTimeout = 2 * time.Second
	// copyTimeout is how long a change waits until the drives have written it to their copies of
	// the control plane state.
	copyTimeout   = time.Second
	writeTimeout  = 5 * time.Second   // A voter's drive is considered stuck after this time.
	snapshotAfter = 1024              // log entries between snapshots
	trailing      = snapshotAfter / 4 // entries retained after a snapshot
)

// Control is this process's part of the control plane. It runs the Raft servers on the local drives
// (raft_server.go), applies their log to the State (raft_fsm.go), and keeps a copy of that state on every
// local drive (copy_quorum.go).
type Control struct {
	// Follower catches up without the leader. It is nil in a draft.
	Follower *Follower

	c     Config
	log   *slog.Logger
	state atomic.Pointer[State]
	// If draft is true, changes are applied only to the in-memory state and bypass Raft. See Draft.
	draft bool

	clocks     *clockTracker
	startClaim *startClaim

	admission     admission    // see state_limits.go
	configChanges changeQueues // see ChangeBucketConfig

	membership     turn       // held while the Raft configuration changes; acquired before lifecycle
	lifecycle      turn       // held while a voter starts or stops, so that a drive never has two
	mu             sync.Mutex // guards the fields below and orders the publication of states
	voters         map[uint16]*voter
	copies         map[uint16]*stateCopy
	timedOutWrites map[*stateCopy]bool // drives whose voter has a timed-out write still in flight
	members        []raft.ServerID     // the last known voters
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
	recent         recentChanges // recent holds the latest changes, which gateways and lagging nodes fetch.
	starting       []uint16      // drives that should start a server; guarded by membership, not mu
	start          uint64        // identifies this run of the process; immutable
	wake           chan struct{}

	// tasks tracks background goroutines, such as those that write state copies to drives or that
	// shut down or replace voters.
	tasks sync.WaitGroup
	// applyErr holds an error if this build cannot apply a log entry; see Control.withdraw.
	applyErr        atomic.Pointer[error]
	closing         chan struct{} // closed by Close
	supersededCache verdicts      // see clone_superseded.go
	// barrier is the newest Raft term in which the local leader is known to have applied all
	// committed changes.
	barrier atomic.Uint64
}

// turn is a lock that may be held while blocking. Unlike with a mutex, testing/synctest treats a
// goroutine that waits for it as durably blocked.
type turn chan struct{}

func newTurn() turn    { return make(turn, 1) }
func (t turn) Lock()   { t <- struct{}{} }
func (t turn) Unlock() { <-t }

// Open loads the control plane state and starts the voters on the drives. Every drive stores a copy
// of the state, and Open uses the newest one. It logs and skips drives whose rows are damaged.
func Open(ctx context.Context, c Config) (*Control, error) {
	c.setDefaults()
	k := &Control{
		c:              c,
		log:            c.Logger,
		voters:         map[uint16]*voter{},
		copies:         map[uint16]*stateCopy{},
		timedOutWrites: map[*stateCopy]bool{},
		membership:     newTurn(),
		lifecycle:      newTurn(),
		closing:        make(chan struct{}),
		changed:        make(chan struct{}),
		reports:        newReportTracker(),
		clocks:         newClockTracker(c.Now),
		serverIDs:      map[uint16]raft.ServerID{},
		start:          random(),
		wake:           make(chan struct{}, 1),
	}
	k.Follower = newFollower(k)
	k.startClaim = &startClaim{control: k}
	k.state.Store(emptyState())
	if err := k.loadCopies(c.Drives); err != nil {
		return nil, err
	}

	k.startClaim.awaitsNumber.Store(c.Claims && k.startClaim.needsNumber())
	for _, d := range c.Drives {
		k.useVoter(d)
	}
	k.elect()

	k.tasks.Go(k.maintainVoters)
	if k.networked() {
		if c.Gateway {
			k.tasks.Go(k.followChanges)
		} else if len(c.Drives) == 0 {
			k.startInMemoryServer()
		}
		k.tasks.Go(k.runAgent)
		k.tasks.Go(k.Follower.run)
	}
	return k, ctx.Err()
}

// State returns the current local state. It never blocks.
func (k *Control) State() *State { return k.state.Load() }

// Changed returns a channel that is closed at the next state change. To avoid missing a change,
// call Changed before State.
func (k *Control) Changed() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.changed
}

// installState installs s as the current state and wakes waiters. The caller holds mu.
func (k *Control) installState(s *State) {
	k.state.Store(s)
	close(k.changed)
	k.changed = make(chan struct{})
}

// DriveLost stops using a drive that went offline. It does not wait for pending writes of the
// control plane state to that drive.
func (k *Control) DriveLost(num uint16) {
	k.mu.Lock()
	delete(k.copies, num)
	delete(k.serverIDs, num)
	k.mu.Unlock()
	k.stopVoter(num, nil)
}

// DriveReturned resumes using a drive, starting from its stored rows. The caller must have closed
// the drive's previous DriveStore, so that no write to it is still in flight.
func (k *Control) DriveReturned(d DriveStore) {
	k.DriveLost(d.Num)
	k.addCopy(d)
	k.startClaim.copyStartRecord(d)
	k.useVoter(d)
	k.elect()
}

// Close transfers leadership if this process is the leader, stops the voters, and waits for pending
// writes.
func (k *Control) Close() {
	if k.clustered() {
		k.transferLeadership()
	}
	k.mu.Lock()
	if !k.closed {
		close(k.closing)
	}
	k.closed = true
	nums := slices.Collect(maps.Keys(k.voters))
	k.mu.Unlock()
	for _, n := range nums {
		k.stopVoter(n, nil)
	}
	k.tasks.Wait()
}

// transferLeadership transfers leadership to another node if this process is the leader, so that
// the cluster does not have to wait for an election timeout. It waits only briefly for the
// transfer.
func (k *Control) transferLeadership() {
	timer := time.NewTimer(raftHeartbeatTimeout)
	defer timer.Stop()
	select {
	case k.membership <- struct{}{}:
		defer k.membership.Unlock()
	case <-timer.C:
		return
	}
	v := k.leader()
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
			k.log.Debug("failed to transfer control plane leadership to another node", "err", err)
		}
	case <-timer.C:
	}
}
