package cluster

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/placement"
)

// DriveStore is the control plane's view of a drive.
type DriveStore struct {
	Num uint16
	KV  metadata.KV // the 'c' namespace of the drive's metadata database
}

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
	// Gateway is set if this process has no drives and must not receive secrets. See gateways.go.
	Gateway bool
	// PublicTrust receives the trust state (the document stored by PutTrust) and returns the part
	// that gateways may receive. If PublicTrust is nil, gateways receive no trust state.
	PublicTrust func(trust []byte) []byte
	// Behind is the number of cluster versions by which a new cluster lags behind this build. Init
	// creates the cluster at version Version-Behind, as an older build would, so that older builds
	// can join it.
	Behind uint64

	// Claims must be set if the caller will call ClaimStart right after Open.
	//
	// A cluster can number each process start of a node in order to detect cloned nodes (see
	// starts.go). If it does, Claims keeps the Raft servers on the drives from starting until
	// ClaimStart has a result. Without this delay, a cloned node would vote under the server IDs of
	// the original node.
	Claims bool
	// Ceiling, if set, returns the promise ceiling of an open drive. The ceiling is a number that
	// the drive persists and only ever increases, so it reveals a rollback. If a drive's ceiling is
	// lower than the one recorded in the control plane state, the drive was rolled back to older
	// contents. No Raft server is started on such a drive.
	Ceiling func(num uint16) uint64

	// CheckDrives, if set, is called before this node starts a Raft server on a drive at the leader's
	// request. An error means that the drives do not fit the state, and the request is ignored. A node
	// that is about to exit for that reason must not become a voter, or it could cost the majority.
	CheckDrives func(context.Context, *State) error

	// Recorded, if set, is called on the leader before the change with the given index is acknowledged. It may
	// wait briefly for the recovery files.
	Recorded func(index uint64)

	// Now, if set, replaces the wall clock that is compared with those of the other nodes.
	Now func() time.Time
	// EarliestTime, if set, is a time that has certainly passed. See CheckClock.
	EarliestTime time.Time

	// forgetAfter is how long a gateway may go without reporting before it is removed. The default
	// is forgetNode.
	forgetAfter time.Duration
	unknown     opCode // for tests: a command to treat as unsupported
	statePage   int    // document bytes per response; defaults to the constant statePage
}

const (
	// heartbeat is a base interval for control plane timing. It is longer than a slow disk sync, so
	// that a slow leader is not deposed.
	heartbeat = 500 * time.Millisecond
	// beatOfCluster is the Raft heartbeat timeout. It is longer than heartbeat to allow for CPU and
	// network delays between processes.
	beatOfCluster = 2 * time.Second
	// copyTimeout is how long a change waits until the drives have written it to their copies of
	// the control plane state.
	copyTimeout   = time.Second
	writeTimeout  = 5 * time.Second   // A voter's drive is considered stuck after this time.
	snapshotAfter = 1024              // log entries between snapshots
	trailing      = snapshotAfter / 4 // entries retained after a snapshot
)

// Control is this process's part of the control plane. It runs the Raft servers on the local drives
// (raftserver.go), applies their log to the State (fsm.go), and keeps a copy of that state on every
// local drive (statecopies.go).
type Control struct {
	// Follower catches up without the leader. It is nil in a draft.
	Follower *Follower

	c     Config
	log   *slog.Logger
	state atomic.Pointer[State]
	// If draft is true, changes are applied only to the in-memory state and bypass Raft. See Draft.
	draft bool

	opened     time.Time                       // for measuring elapsed time; see clocks.go
	peerClocks atomic.Pointer[wallclock.Peers] // nil until the first hello

	admission     admission    // see limits.go
	configChanges changeQueues // see ChangeBucketConfig

	membership turn       // held while the Raft configuration changes; acquired before lifecycle
	lifecycle  turn       // held while a voter starts or stops, so that a drive never has two
	mu         sync.Mutex // guards the fields below and orders the publication of states
	voters     map[uint16]*voter
	copies     map[uint16]*copyOf
	late       map[*copyOf]bool // drives whose voter has a timed-out write still in flight
	members    []raft.ServerID  // the last known voters
	// tried is the generation number (see generationID) that Recover last tried to start.
	tried   uint64
	closed  bool
	changed chan struct{} // closed and replaced when the state changes

	// The following fields are used in a multi-node cluster; see agent.go.
	hint     disk.ID                  // the leader, according to a peer
	led      time.Time                // when a node last replied as the leader
	known    map[disk.ID]reported     // latest report from each node
	clocks   map[disk.ID]heardClock   // see clocks.go
	reports  uint64                   // number of reports created by this process
	named    map[uint16]raft.ServerID // server ID stored on each drive
	away     map[uint16]time.Time     // when the leader first saw each drive offline
	met      map[disk.ID]time.Time    // when the leader first saw each node without drives
	ledTerm  uint64                   // term in which this process became the leader
	ledSince time.Time
	// handed holds the states that peers are currently fetching; see statepages.go.
	handed []*State
	recent recentChanges // recent holds the latest changes, which gateways and lagging nodes fetch.
	// runsHeard lists the node processes that have reported to this leader; see starts.go.
	runsHeard map[runOf]lastHeard
	starting  []uint16 // drives that should start a server; guarded by membership, not mu
	start     uint64   // identifies this run of the process; immutable
	wake      chan struct{}

	// tasks tracks background goroutines, such as those that write state copies to drives or that
	// shut down or replace voters.
	tasks sync.WaitGroup
	// old holds an error if this build cannot apply a log entry; see Control.behind.
	old     atomic.Pointer[error]
	closing chan struct{} // closed by Close
	judged  verdicts      // see superseded.go
	// claimed is true once the cluster has given this process its start number. Start numbers count
	// a node's process starts to detect clones; see starts.go.
	claimed atomic.Bool
	// waits is true while the Raft servers must not start, because this process has no start number
	// yet.
	waits atomic.Bool
	held  atomic.Pointer[[]heldStart]
	// told is the time, in Unix nanoseconds, when this node last reported the promise ceilings of
	// its drives (see Config.Ceiling).
	told atomic.Int64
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

// voter is a Raft server in this process. It is a learner until the leader gives it a vote.
type voter struct {
	num   uint16 // the drive that stores its log, or 0 if the server runs in memory
	id    raft.ServerID
	raft  *raft.Raft
	trans *transport
	store *storage
	// copy writes the control plane state to the voter's drive. When the drive is reopened, it gets
	// a new writer.
	copy  *copyOf
	ended chan struct{} // closed once the server has stopped

	handed uint64 // term of the last leadership transfer attempt; guarded by Control.membership
}

// settled waits until f resolves or the voter stops.
func (v *voter) settled(f raft.Future) error {
	v.endsWith(f)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-v.ended:
		return raft.ErrRaftShutdown
	}
}

// endsWith makes a raft future resolve when the voter stops. On shutdown, raft abandons entries
// that are committed but not yet applied, so their waiters would block forever. Every raft future
// has a ShutdownCh field to prevent this, but raft leaves the field unset in some futures. endsWith
// sets it.
func (v *voter) endsWith(f raft.Future) {
	at := reflect.ValueOf(f)
	if at.Kind() != reflect.Pointer {
		return // The future is already resolved.
	}
	if end := at.Elem().FieldByName("ShutdownCh"); end.IsValid() && end.CanSet() && end.IsNil() {
		end.Set(reflect.ValueOf(v.ended))
	}
}

// Open loads the control plane state and starts the voters on the drives. Every drive stores a copy
// of the state, and Open uses the newest one. It logs and skips drives whose rows are damaged.
func Open(ctx context.Context, c Config) (*Control, error) {
	c.setDefaults()
	k := &Control{
		c:          c,
		log:        c.Logger,
		voters:     map[uint16]*voter{},
		copies:     map[uint16]*copyOf{},
		late:       map[*copyOf]bool{},
		membership: newTurn(),
		lifecycle:  newTurn(),
		closing:    make(chan struct{}),
		changed:    make(chan struct{}),
		runsHeard:  map[runOf]lastHeard{},
		known:      map[disk.ID]reported{},
		opened:     time.Now(),
		clocks:     map[disk.ID]heardClock{},
		named:      map[uint16]raft.ServerID{},
		away:       map[uint16]time.Time{},
		start:      random(),
		wake:       make(chan struct{}, 1),
	}
	k.Follower = newFollower(k)
	k.state.Store(emptyState())
	if err := k.loadCopies(c.Drives); err != nil {
		return nil, err
	}

	k.waits.Store(c.Claims && k.needsNumber())
	for _, d := range c.Drives {
		k.useVoter(d)
	}
	k.elect()

	k.tasks.Go(k.steward)
	if k.networked() {
		if c.Gateway {
			k.tasks.Go(k.follower)
		} else if len(c.Drives) == 0 {
			k.startMemory()
		}
		k.tasks.Go(k.agent)
		k.tasks.Go(k.Follower.run)
	}
	return k, ctx.Err()
}

// setDefaults replaces the unset fields with their defaults.
func (c *Config) setDefaults() {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.ChangeTimeout <= 0 {
		c.ChangeTimeout = 4 * time.Second
		if c.Network != nil {
			c.ChangeTimeout = 4 * beatOfCluster // long enough to elect a new leader
		}
	}
	c.SnapshotAfter = cmp.Or(c.SnapshotAfter, snapshotAfter)
	if c.SnapshotEvery <= 0 {
		c.SnapshotEvery = time.Minute
	}
	if c.forgetAfter <= 0 {
		c.forgetAfter = forgetNode
	}
	if c.statePage <= 0 {
		c.statePage = statePage
	}
}

// loadCopies makes the newest copy on the drives the current state, and then brings the other
// copies up to date.
func (k *Control) loadCopies(drives []DriveStore) error {
	loader := copyLoader{}
	loaded := make([]loadedCopy, len(drives))
	for i, d := range drives {
		loaded[i] = loader.load(d.KV)
		stored := loaded[i]
		switch {
		case errs.Is(stored.err, errs.Unsupported):
			// Skipping the drive would let this build overwrite the newer data.
			return errs.E("cluster.Open", errs.Unsupported,
				fmt.Sprintf("the control plane copy on drive %d was written by a newer version; upgrade this node (%v)", d.Num, stored.err))
		case stored.err != nil:
			k.log.Error("a drive's copy of the control plane is damaged and will be ignored", "drive", d.Num, "err", stored.err)
		case stored.state != nil && stored.state.newerThan(k.State()):
			k.state.Store(stored.state)
		}
	}

	for i, d := range drives {
		k.addLoadedCopy(d, loaded[i])
	}
	return nil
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

// show installs s as the current state and wakes waiters. The caller holds mu.
func (k *Control) show(s *State) {
	k.state.Store(s)
	close(k.changed)
	k.changed = make(chan struct{})
}

// addCopy starts maintaining the copy of the control plane state on a drive, and brings that copy
// up to date. If the drive's copy is newer than the current state, the copy becomes the current
// state. If the drive belongs to another generation (Raft cluster; see generationID), addCopy
// deletes the drive's voter and its old copy.
func (k *Control) addCopy(d DriveStore) {
	s, docs, err := readCopyRows(d.KV)
	k.addLoadedCopy(d, loadedCopy{state: s, docs: docs, err: err})
}

// addLoadedCopy is like addCopy, but the caller has already read the state from the drive.
func (k *Control) addLoadedCopy(d DriveStore, loaded loadedCopy) {
	if errs.Is(loaded.err, errs.Unsupported) {
		k.log.Error("a drive's copy of the control plane was written by a newer version and is left unchanged; upgrade this node",
			"drive", d.Num, "err", loaded.err)
		return
	}
	readable := loaded.err == nil
	hasState := readable && loaded.state != nil
	if hasState {
		adopt(k, loaded.state)
	}

	k.mu.Lock()
	s := k.State()
	cp := &copyOf{kv: d.KV, log: k.log.With("drive", d.Num), tasks: &k.tasks, gen: s.gen}
	if readable {
		cp.docs = loaded.docs
	}
	k.copies[d.Num] = cp
	upToDate := hasState && loaded.state.gen == s.gen && loaded.state.Applied == s.Applied
	if upToDate {
		cp.has = s.Applied // The next write stores the whole state.
	} else if s.Initialized() {
		var drop func(*metadata.Batch)
		if readable && !belongsToGeneration(d.KV, s.gen.generationID) {
			drop = dropRows
		}
		cp.submitWith(s, drop)
	}
	k.mu.Unlock()

	k.await(s.Applied, cp)
}

// adopt makes the state from a drive's copy the current state if it is newer.
func adopt(k *Control, s *State) {
	if own := k.State(); s.gen != own.gen && s.newerThan(own) {
		k.enter(s)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if s.newerThan(k.State()) {
		k.show(s)
	}
}

// AdoptCopy loads the copy on a returning drive if it is newer than the current state. Call it before
// the drive serves requests: its replies carry the node's revision, which must include every change
// that the drive has stored. DriveReturned reports a damaged copy later.
func AdoptCopy(k *Control, kv metadata.KV) {
	if !k.clustered() {
		return
	}
	if s, err := readCopy(kv); err == nil && s != nil {
		adopt(k, s)
	}
}

// copyOn returns the writer that maintains a drive's copy of the control plane state. It returns
// nil if the drive is not online on this node.
func (k *Control) copyOn(num uint16) *copyOf {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.copies[num]
}

// publish installs s as the current state if s is newer, and starts writing s to every local drive.
// If raw is set, it is the command that led from index prev to s. A command never changes the
// generation, so it is ignored if the process has entered another one in the meantime.
func (k *Control) publish(prev uint64, raw []byte, s *State) {
	k.mu.Lock()
	defer k.mu.Unlock()
	own := k.State()
	isObsoleteCommand := raw != nil && s.gen != own.gen
	if !s.newerThan(own) || isObsoleteCommand {
		return
	}

	k.show(s)
	if !k.c.Gateway {
		k.recent.add(prev, raw, s, k.conceal)
	}
	for _, cp := range k.copies {
		cp.submit(prev, raw, s)
	}
}

// await waits until drives have written their copies of the state up to the given log index. It
// waits for the given copies, or for all of them if none are given. It returns the copies that have
// reached the index.
//
// A hung drive delays one call by copyTimeout. Later calls do not wait for that drive until it has
// caught up.
func (k *Control) await(index uint64, copies ...*copyOf) (have []*copyOf) {
	if copies == nil {
		k.mu.Lock()
		copies = slices.Collect(maps.Values(k.copies))
		k.mu.Unlock()
	}

	timer := time.NewTimer(copyTimeout)
	defer timer.Stop()
	timedOut := false
	for _, cp := range copies {
		done := cp.reached(index)
		ok := false
		if timedOut {
			select {
			case ok = <-done:
			default:
				cp.stuck()
			}
		} else {
			select {
			case ok = <-done:
			case <-timer.C:
				timedOut = true
				cp.stuck()
			}
		}
		if ok {
			have = append(have, cp)
		}
	}
	return have
}

// copied waits until enough drives have the change at index in their copy of the state, so that the
// change can be acknowledged. It reports whether that happened. It checks the local drives first,
// and the drives of other nodes if necessary. It waits up to ChangeTimeout for slow drives.
func (k *Control) copied(ctx context.Context, index uint64) bool {
	deadline := time.Now().Add(k.c.ChangeTimeout)
	for {
		have := k.numbers(k.await(index))
		s := k.State()
		if !s.Initialized() {
			return true
		}

		here := k.onlineDriveNums()
		enough := func(have []uint16) bool { return s.enoughCopies(here, have) }
		done := enough(have)
		if !done && k.clustered() {
			_, done = copiesElsewhere(ctx, k, index, here, have, enough)
		}
		if done {
			return true
		}

		if time.Now().After(deadline) {
			return false
		}
		if !retry.Sleep(ctx, heartbeat/2) {
			return false
		}
	}
}

// numbers returns the drive numbers of the given copies, omitting drives that are retired or not in
// the layout.
func (k *Control) numbers(copies []*copyOf) (nums []uint16) {
	s := k.State()
	if !s.Initialized() {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, num := range s.lasting() {
		if cp := k.copies[num]; cp != nil && slices.Contains(copies, cp) {
			nums = append(nums, num)
		}
	}
	return nums
}

// enoughCopies reports whether enough drives store a change for it to be acknowledged. The argument
// online lists the online drives, and have lists the drives whose copy of the state includes the
// change.
//
// At least one of those copies must survive the maximum loss that the erasure profile tolerates.
// Offline drives count as already lost. If the cluster has at most two drives, all online drives
// must have the change, because its only other location is the log of the single voter.
//
// The profile tolerates the loss of as many drives as it has parity shards. It also tolerates the
// loss of whole nodes. One node holds up to Layout.Spread members of a partition, so a node counts
// for at most that many copies.
func (s *State) enoughCopies(here, have []uint16) bool {
	lasting := s.lasting()
	parity := int(s.layout.Profile().Parity)
	if len(have) < copiesWanted(len(lasting), len(here), parity) {
		return false
	}

	// Apply the same rule to the loss of whole nodes.
	onlineWeight := s.weight(here)
	lostWeight := s.weight(lasting) - onlineWeight
	return s.weight(have) >= min(onlineWeight, max(1, parity+1-lostWeight))
}

// weight counts the drives in nums, but at most Layout.Spread drives per node. Layout.Spread is the
// number of members that one partition may have on a single node.
func (s *State) weight(nums []uint16) (sum int) {
	maxPerNode := s.layout.Spread()
	perNode := map[disk.ID]int{}
	for _, num := range nums {
		node, _ := s.NodeOfDrive(num)
		perNode[node]++
		if perNode[node] <= maxPerNode {
			sum++
		}
	}
	return sum
}

// copiesWanted returns how many of the online drives must store a change.
func copiesWanted(drives, here, parity int) int {
	if drives <= 2 {
		return here
	}
	return min(here, max(1, parity+1-(drives-here)))
}

// fsm is the state machine of one voter.
type fsm struct {
	k *Control
	v *voter
	// Used by raft's FSM goroutine only:
	s    *State
	stop error // set when an entry cannot be applied; no later entry is applied
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any {
	if f.stop != nil {
		return f.stop
	}
	if l.Index <= f.s.Applied {
		return nil // The state that was loaded from a drive already includes this entry.
	}
	c, err := decodeSupported(l.Data, f.k.c.unknown)
	if err != nil {
		f.stop = err
		f.k.behind(f.v, l.Index, err)
		return err
	}

	prev := f.s.Applied
	next, result := f.s.applyOnce(l.Index, c)
	f.s = next
	f.k.publish(prev, l.Data, next)
	return result
}

// decodeSupported decodes a command. unknown is Config.unknown.
func decodeSupported(raw []byte, unknown opCode) (*command, error) {
	c, err := decodeCommand(raw)
	if err == nil && unknown != 0 && c.op == unknown {
		err = errs.E("cluster.decode", errs.Unsupported, "the control plane command requires a newer version of Ostraka")
	}
	return c, err
}

// Snapshot returns the state, which is immutable. It fails once an entry could not be applied,
// because raft would otherwise truncate the log past that entry.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	if f.stop != nil {
		return nil, f.stop
	}
	return fsmSnapshot{f.s}, nil
}

// behind withdraws this process from the control plane, because the process cannot apply a
// committed log entry. The local state stays at the previous entry. This is as safe as a node that
// is partitioned from the leader. The node resumes from that entry when it restarts with a build
// that supports the new one.
//
// behind is called from within raft, so it shuts down the Raft server in another goroutine.
func (k *Control) behind(v *voter, index uint64, err error) {
	subject := "a control plane log entry is damaged; this node"
	if errs.Is(err, errs.Unsupported) {
		subject = "a control plane log entry requires a newer version, so upgrade this node; the node"
	}
	message := subject + " has stopped participating in the control plane and cannot apply further changes"

	// Always use kind Unsupported, so that the rows of other local voters are not treated as
	// damaged.
	err = &errs.Error{Op: "cluster.apply", Kind: errs.Unsupported, Msg: message, Err: err}
	earlier := k.old.Swap(&err)
	if earlier == nil {
		k.log.Error(message, "entry", index, "err", errs.Public(err))
	}

	v.trans.cut()
	k.tasks.Go(func() { k.stopVoter(v.num, v) })
}

// Behind normally returns nil. If this process has withdrawn from the control plane because it
// cannot apply a change, Behind returns the reason, of kind Unsupported. The local state then no
// longer changes.
func (k *Control) Behind() error {
	if err := k.old.Load(); err != nil {
		return *err
	}
	return nil
}

// Restore implements raft.FSM. It replaces the state with a snapshot, if that is newer.
func (f *fsm) Restore(r io.ReadCloser) error {
	b, err := io.ReadAll(r)
	err = errors.Join(err, r.Close())
	if err != nil {
		return err
	}
	s, err := decodeState(b)
	if err != nil {
		f.stop = err
		f.k.behind(f.v, 0, err)
		return err
	}
	if s.newerThan(f.s) {
		f.s = s
		f.k.publish(0, nil, s)
	}
	return nil
}

// fsmSnapshot implements raft.FSMSnapshot.
type fsmSnapshot struct{ s *State }

// Persist writes the state to sink.
func (s fsmSnapshot) Persist(sink raft.SnapshotSink) error {
	body := s.s.encode
	if own, ok := sink.(*snapshotSink); ok {
		// A drive stores the documents as separate rows, so that unchanged ones are not rewritten.
		body = s.s.encodeBase
		own.docs = &s.s.documents
	}
	if _, err := io.Copy(sink, bytes.NewReader(body())); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release does nothing, because the state is immutable.
func (fsmSnapshot) Release() {}

// useVoter starts the voter stored on a drive. If the drive should have a voter but the voter's
// rows are lost or damaged, the drive gets a voter with a new ID as soon as there is a leader.
func (k *Control) useVoter(d DriveStore) {
	if k.waits.Load() {
		return
	}
	rolledBack := k.c.Ceiling != nil && k.networked() && k.c.Ceiling(d.Num) < k.State().Ceiling(k.self(), d.Num)
	if rolledBack {
		k.log.Warn("a drive was rolled back to an older state and is excluded from the control plane", "drive", d.Num)
		return
	}

	id, err := k.startVoter(d)
	if err != nil {
		k.log.Error("failed to start the control plane member on a drive", "drive", d.Num, "err", err)
	}
	k.setNamed(d.Num, id)

	leaderAssignsVoters := k.clustered() || (k.networked() && !k.State().Initialized())
	if leaderAssignsVoters {
		if errs.Is(err, errs.Corrupt) {
			// The leader removes the old ID and decides on a replacement.
			if err := dropVoter(d.KV); err != nil {
				k.log.Error("failed to delete damaged Raft data from a drive", "drive", d.Num, "err", err)
			}
			k.setNamed(d.Num, "")
		}
		k.nudge()
		return
	}

	// A standalone process changes the Raft configuration itself.
	if k.State().Initialized() && (err == nil || errs.Is(err, errs.Corrupt)) {
		cp := k.copyOn(d.Num)
		k.tasks.Go(func() { k.admit(d, cp, id, err != nil) })
	}
}

// startVoter starts the voter stored on a drive and returns its ID. It returns "" if the drive has
// no voter, or if the voter belongs to another generation (Raft cluster; see generationID).
func (k *Control) startVoter(d DriveStore) (raft.ServerID, error) {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	id, gen, err := readVoter(d.KV)
	if err != nil || id == "" {
		return "", err
	}
	s := k.State()
	if s.Initialized() && gen != s.gen.generationID {
		k.log.Warn("not starting the control plane member on a drive: either the drive or this node has missed a control plane recovery",
			"drive", d.Num, "drive_recovery", gen.number, "node_recovery", s.gen.number)
		return "", nil
	}

	k.mu.Lock()
	running := k.voters[d.Num] != nil
	late := k.late[k.copies[d.Num]]
	closed := k.closed
	k.mu.Unlock()
	if running || closed {
		return id, nil
	}
	if late {
		// A timed-out write to the drive is still in flight. The voter is started again when that
		// write finishes.
		return id, errs.E("cluster.startVoter", errs.Drive, "the drive is not responding")
	}
	return id, k.startServer(d, id)
}

// startServer starts a raft server from the rows stored on a drive. The caller holds the
// k.lifecycle lock.
func (k *Control) startServer(d DriveStore, id raft.ServerID) (err error) {
	if err := k.Behind(); err != nil {
		return err
	}

	v := &voter{num: d.Num, id: id, copy: k.copyOn(d.Num), ended: make(chan struct{})}
	onFailure := func(err error, late <-chan error) { k.cutOff(d, v, err, late) }
	v.store, err = openStorage(d.KV, onFailure)
	if err != nil {
		return err
	}
	v.store.diverged = func() { k.tasks.Go(func() { k.restart(d, v) }) }

	localTransport := func(addr raft.ServerAddress) *transport {
		if v := k.runs(raft.ServerID(addr)); v != nil {
			return v.trans
		}
		return nil
	}
	v.trans = newTransport(id, k.dialRaft(), localTransport, k.log.With("voter", string(id)))
	v.raft, err = raft.NewRaft(k.raftConfig(id), &fsm{k: k, v: v, s: k.State()}, v.store, v.store, v.store, v.trans)
	if err != nil {
		v.trans.cut()
		return err
	}
	v.trans.server.Store(v.raft)

	k.mu.Lock()
	for _, other := range k.voters {
		other.trans.Connect(v.trans.LocalAddr(), v.trans.InmemTransport)
		v.trans.Connect(other.trans.LocalAddr(), other.trans.InmemTransport)
	}
	k.voters[d.Num] = v
	k.named[d.Num] = id
	closed := k.closed
	k.mu.Unlock()
	if closed { // Close listed the voters while this one was starting.
		k.stopped(d.Num, v)
	}
	return nil
}

// raftConfig returns the configuration of the Raft server with the given ID.
func (k *Control) raftConfig(id raft.ServerID) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = id
	c.HeartbeatTimeout = beatOfCluster
	c.ElectionTimeout = beatOfCluster
	// No request relies on the leader lease alone, so the lease can be as long as the election
	// timeout.
	c.LeaderLeaseTimeout = beatOfCluster
	// CommitTimeout can be long, because applyAt informs followers of a commit immediately.
	c.CommitTimeout = beatOfCluster / 2
	c.SnapshotThreshold = k.c.SnapshotAfter
	c.TrailingLogs = k.c.SnapshotAfter / 4
	c.SnapshotInterval = k.c.SnapshotEvery
	c.NoLegacyTelemetry = true
	c.Logger = raftLog(k.log.With("voter", string(id)))
	return c
}

// cutOff isolates a voter whose storage failed. raft calls cutOff with the storage lock held, so
// the voter is shut down in another goroutine.
//
// If the write timed out instead of failing, the last argument is a channel that delivers the
// write's eventual result. If the write succeeds in the end, the voter restarts.
func (k *Control) cutOff(d DriveStore, v *voter, err error, late <-chan error) {
	k.log.Error("a drive failed, so its control plane member was stopped", "drive", v.num, "err", err)
	v.trans.cut()
	if late != nil {
		k.mu.Lock()
		k.late[v.copy] = true
		k.mu.Unlock()
	}

	k.tasks.Go(func() {
		k.stopVoter(v.num, v)
		if late == nil {
			return
		}
		select {
		case err = <-late:
		case <-k.closing:
			return
		}
		k.mu.Lock()
		delete(k.late, v.copy)
		k.mu.Unlock()
		if err == nil && k.copyOn(d.Num) == v.copy {
			// The drive was not lost or reopened in the meantime.
			k.useVoter(d)
			k.elect()
		}
	})
}

// restart stops a voter and starts it again from its storage.
func (k *Control) restart(d DriveStore, v *voter) {
	k.log.Info("restarting a drive's control plane member to load a newer snapshot", "drive", v.num, "voter", string(v.id))
	stopped := k.stopVoter(v.num, v)
	if !stopped {
		return
	}
	switch {
	case v.num == 0:
		k.startMemory()
	case k.copyOn(d.Num) == v.copy: // The drive was not lost or reopened in the meantime.
		k.useVoter(d)
		k.elect()
	}
}

// stopVoter stops the voter on a drive and reports whether it did. If v is not nil, only that voter
// is stopped.
func (k *Control) stopVoter(num uint16, v *voter) bool {
	k.lifecycle.Lock()
	defer k.lifecycle.Unlock()
	defer k.elect() // The voter may have been the leader.
	return k.stopped(num, v)
}

// stopped is like stopVoter, but the caller already holds the k.lifecycle lock.
func (k *Control) stopped(num uint16, v *voter) bool {
	k.mu.Lock()
	at := k.voters[num]
	if at == nil || (v != nil && at != v) {
		k.mu.Unlock()
		return false
	}
	delete(k.voters, num)
	for _, o := range k.voters {
		o.trans.Disconnect(at.trans.LocalAddr())
	}
	k.mu.Unlock()

	at.trans.cut()
	if err := at.raft.Shutdown().Error(); err != nil {
		k.log.Warn("the control plane member on a drive did not stop cleanly", "drive", num, "err", err)
	}
	close(at.ended)
	return true
}

// admit adds a drive's voter to the Raft configuration if the drive should have one. It waits for a
// leader, and returns early if the drive goes offline.
func (k *Control) admit(d DriveStore, cp *copyOf, id raft.ServerID, damaged bool) {
	tick := time.NewTicker(heartbeat)
	defer tick.Stop()
	for {
		if k.copyOn(d.Num) != cp {
			return
		}
		if v := k.leader(); v != nil {
			done, err := k.admitBy(v, d, &id, &damaged)
			if done {
				return
			}
			if err != nil {
				k.log.Warn("failed to add a drive to the control plane's voting members; will retry", "drive", d.Num, "err", err)
			}
		}
		select {
		case <-tick.C:
		case <-k.closing:
			return
		}
	}
}

// admitBy makes one attempt to add a drive's voter to the Raft configuration (see admit). A server
// that has lost its record of votes must never rejoin under the same ID. If the voter's rows are
// lost or damaged, admitBy therefore creates a voter with a new random ID.
//
// The arguments id and damaged describe the voter that the drive stores. They are updated for the
// next attempt. The result done is true if no further attempt is needed or possible.
func (k *Control) admitBy(leader *voter, d DriveStore, id *raft.ServerID, damaged *bool) (done bool, err error) {
	k.membership.Lock()
	defer k.membership.Unlock()
	k.mu.Lock()
	if v := k.voters[d.Num]; v != nil {
		// The drive may have received a voter since the last attempt.
		*id = v.id
		*damaged = false
	}
	k.mu.Unlock()

	f := leader.raft.GetConfiguration()
	if err := f.Error(); err != nil {
		return false, err
	}
	var former []raft.ServerID // earlier voters of this drive
	for _, s := range f.Configuration().Servers {
		if s.ID == *id && !*damaged {
			return true, nil
		}
		if driveOf(s.ID) == d.Num {
			former = append(former, s.ID)
		}
	}

	s := k.State()
	enough := len(f.Configuration().Servers) >= votersWanted(len(s.lasting()))
	hasNoVoter := *id == "" && !*damaged
	if len(former) == 0 && (enough || s.Retired(d.Num) || hasNoVoter) {
		// The drive should have no voter, or its voter was moved while it was offline.
		k.stopVoter(d.Num, nil)
		if *id == "" {
			return true, nil
		}
		return true, dropVoter(d.KV)
	}

	if *id == "" || *damaged {
		fresh := raft.ServerID(voterID(d.Num) + "-" + rand.Text())
		if err := replaceVoter(d.KV, fresh, s.gen.generationID); err != nil {
			return errs.Is(err, errs.Drive), err
		}
		*id = fresh
		*damaged = false
		k.log.Warn("a drive has lost its Raft data; adding it to the control plane as a new member", "drive", d.Num, "voter", string(fresh))
	}

	started, err := k.startVoter(d)
	if err != nil {
		return errs.Is(err, errs.Drive), err
	}
	if started != *id {
		// The voter was not started, because it belongs to an earlier generation (Raft cluster).
		*id = started
		return false, nil
	}

	for _, old := range former {
		if err := leader.settled(leader.raft.RemoveServer(old, 0, k.c.ChangeTimeout)); err != nil {
			return false, err
		}
	}
	err = leader.settled(leader.raft.AddVoter(*id, raft.ServerAddress(*id), 0, k.c.ChangeTimeout))
	return err == nil, err
}

// driveOf returns the number of the drive that stores a voter, or 0 if the ID contains none.
func driveOf(id raft.ServerID) uint16 {
	var num uint16
	if _, err := fmt.Sscanf(string(id), "drive-%d-", &num); err != nil {
		return 0
	}
	return num
}

// DriveLost stops using a drive that went offline. It does not wait for pending writes of the
// control plane state to that drive.
func (k *Control) DriveLost(num uint16) {
	k.mu.Lock()
	delete(k.copies, num)
	delete(k.named, num)
	k.mu.Unlock()
	k.stopVoter(num, nil)
}

// DriveReturned resumes using a drive, starting from its stored rows. The caller must have closed
// the drive's previous DriveStore, so that no write to it is still in flight.
func (k *Control) DriveReturned(d DriveStore) {
	k.DriveLost(d.Num)
	k.addCopy(d)
	k.copyStartRecord(d)
	k.useVoter(d)
	k.elect()
}

// voterID returns the Raft ID of a drive's first voter. Later voters append a random suffix to it.
func voterID(num uint16) string { return fmt.Sprintf("drive-%d-1", num) }

// Init creates the cluster: it chooses the voters and applies the initial state. It is idempotent,
// even after a crash partway through; the first initialization wins.
func (k *Control) Init(ctx context.Context, id [16]byte, l *placement.Layout, a Account, key AccessKey) error {
	const op = "cluster.Init"
	if k.State().Initialized() {
		return nil
	}
	drives := slices.Clone(k.c.Drives)
	slices.SortFunc(drives, func(a, b DriveStore) int { return int(a.Num) - int(b.Num) })
	// Use three voters, or else one, because two would tolerate no failure either.
	if len(drives) >= 3 {
		drives = drives[:3]
	} else if len(drives) > 1 {
		drives = drives[:1]
	}
	if len(drives) == 0 {
		return errs.E(op, errs.Unavailable, "cannot create the control plane: no drive is online")
	}

	var conf raft.Configuration
	for _, d := range drives {
		id := voterID(d.Num)
		conf.Servers = append(conf.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	for _, d := range drives {
		if err := bootstrap(d, conf); err != nil {
			return errs.Wrap(op, err)
		}
	}
	for _, d := range drives {
		if _, err := k.startVoter(d); err != nil {
			return errs.Wrap(op, err)
		}
	}
	k.elect()

	c := &command{op: opInit, cluster: id, layout: l, account: a, key: key, version: Version - k.c.Behind}
	// The first election may take several rounds, and slow drives may exceed ChangeTimeout.
	// Applying the command twice is harmless.
	for {
		_, err := k.change(ctx, c)
		retryable := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Unknown)
		if !retryable || ctx.Err() != nil {
			return errs.Wrap(op, err)
		}
	}
}

// bootstrap writes the first raft configuration to a drive, unless it has one.
func bootstrap(d DriveStore, conf raft.Configuration) error {
	s, err := openStorage(d.KV, func(error, <-chan error) {})
	if err != nil {
		return err
	}
	has, err := raft.HasExistingState(s, s, s)
	if err != nil {
		return err
	}
	if !has {
		id := voterID(d.Num)
		c := raft.DefaultConfig()
		c.LocalID = raft.ServerID(id)
		c.Logger = hclog.NewNullLogger()
		_, trans := raft.NewInmemTransport(raft.ServerAddress(id))
		if err := raft.BootstrapCluster(c, s, s, s, trans, conf); err != nil {
			return err
		}
	}

	var b metadata.Batch
	voterRow(&b, raft.ServerID(voterID(d.Num)), generationID{})
	return d.KV.Apply(&b, true)
}

// Close transfers leadership if this process is the leader, stops the voters, and waits for pending
// writes.
func (k *Control) Close() {
	if k.clustered() {
		k.handOverAll()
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

// handOverAll transfers leadership to another node if this process is the leader, so that the
// cluster does not have to wait for an election timeout. It waits only briefly for the transfer.
func (k *Control) handOverAll() {
	timer := time.NewTimer(beatOfCluster)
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
	if v.handed == term {
		return // A transfer was already attempted in this term.
	}
	v.handed = term

	done := make(chan error, 1)
	// This goroutine exits when the voter stops, at the latest. Close stops the voter next.
	go func() { done <- v.settled(v.raft.LeadershipTransfer()) }()
	select {
	case err := <-done:
		if err != nil {
			k.log.Debug("failed to transfer control plane leadership to another node", "err", err)
		}
	case <-timer.C:
	}
}

// raftLog forwards raft's log to l at debug level, including its warnings, because elections are
// routine.
func raftLog(l *slog.Logger) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: slogWriter{l}, DisableTime: true})
}

// slogWriter logs each write as a debug message.
type slogWriter struct{ l *slog.Logger }

func (w slogWriter) Write(p []byte) (int, error) {
	w.l.Debug(string(bytes.TrimSpace(p)))
	return len(p), nil
}
