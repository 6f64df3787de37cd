package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file restarts the control plane after the drives of a majority of its voters are lost. See
// docs/internals/decisions/0009-recovering-the-control-plane.md for the rationale and limits.
//
// Recovery starts from this process's State. Every drive also stores a copy of the state, but no
// local drive has a newer one, for two reasons. Each copy is read when its drive comes online. And
// a change enters State before it is written to the copies or acknowledged.
//
// An acknowledged change is written to many drives (see requiredCopies). One of them survives,
// unless more drives are lost than the erasure profile tolerates.

// Voter is one voter of the control plane.
type Voter struct {
	Drive uint16
	ID    string // Raft server ID
	Here  bool   // The voter is running.
}

// Recovery describes a planned or completed recovery.
type Recovery struct {
	// Generation is the number of the new Raft cluster that the recovery starts. The original one
	// has number 0.
	Generation uint64
	Applied    uint64  // index of the last command that is kept
	Former     []Voter // previous voters, sorted by drive; empty if this process has seen none
	Drives     []uint16
}

// String returns a human-readable summary.
func (r *Recovery) String() string {
	var previous []string
	for _, v := range r.Former {
		status := "online"
		if !v.Here {
			status = "offline"
		}
		previous = append(previous, fmt.Sprintf("drive %d (%s)", v.Drive, status))
	}
	return fmt.Sprintf("control plane recovery %d, with new voters on drives %v; previous voters: %s",
		r.Generation, r.Drives, strings.Join(previous, ", "))
}

// currentVoters returns the voters according to the most up-to-date local voter, and the size of a
// majority. If no local Raft server has a configuration, it returns the last known list.
func (c *Control) currentVoters() (list []Voter, majority int) {
	c.mu.Lock()
	running := slices.Collect(maps.Values(c.voters))
	ids := c.knownVoters
	c.mu.Unlock()
	if len(running) > 0 {
		// Only the voter with the most recent log can be elected.
		best := slices.MaxFunc(running, func(a, b *voter) int {
			termA, indexA := a.store.lastEntry()
			termB, indexB := b.store.lastEntry()
			return cmp.Or(cmp.Compare(termA, termB), cmp.Compare(indexA, indexB))
		})
		// A new server has no configuration until a leader sends it one.
		future := best.raft.GetConfiguration()
		if future.Error() == nil && len(future.Configuration().Servers) > 0 {
			ids = nil
			for _, server := range future.Configuration().Servers {
				if server.Suffrage == raft.Voter {
					ids = append(ids, server.ID)
				}
			}
			c.mu.Lock()
			c.knownVoters = ids
			c.mu.Unlock()
		}
	}

	for _, id := range ids {
		isRunning := slices.ContainsFunc(running, func(v *voter) bool { return v.id == id })
		list = append(list, Voter{Drive: driveOf(id), ID: string(id), Here: isRunning})
	}
	slices.SortFunc(list, func(a, b Voter) int {
		return cmp.Or(cmp.Compare(a.Drive, b.Drive), cmp.Compare(a.ID, b.ID))
	})
	return list, len(list)/2 + 1
}

// Voters returns the voters as this process knows them. Voter.Here is true only for voters that run
// in this process.
func (c *Control) Voters() []Voter {
	list, _ := c.currentVoters()
	return list
}

// PlanRecovery returns the recovery that Recover would perform, or the error that it would fail
// with.
func (c *Control) PlanRecovery() (Recovery, error) {
	return c.planRecovery(c.queryPeers(context.Background()))
}

// peerStatus summarizes the other nodes' status before a recovery.
type peerStatus struct {
	running   map[string]bool // running Raft servers
	hasLeader bool            // One of the nodes is the leader.
}

// queryPeers queries the other nodes for their running servers, and adopts their states if they are
// newer.
func (c *Control) queryPeers(ctx context.Context) (status peerStatus) {
	if !c.hasNetwork() {
		return status
	}
	status.running = map[string]bool{}
	var mu sync.Mutex // guards status
	var queries sync.WaitGroup
	own := appendGenerationID(nil, c.State().gen.generationID)
	for _, node := range c.peers() {
		queries.Go(func() {
			response, err := c.call(ctx, node, methodHello, own, callTimeout)
			if err != nil {
				return
			}
			c.pullState(ctx, node)
			mu.Lock()
			defer mu.Unlock()
			status.hasLeader = status.hasLeader || response.isLeader
			for _, id := range response.servers {
				status.running[id] = true
			}
		})
	}
	queries.Wait()
	return status
}

// planRecovery implements PlanRecovery, given the status of the other nodes.
func (c *Control) planRecovery(others peerStatus) (Recovery, error) {
	const op = "cluster.Recover"
	s := c.State()
	recovery := Recovery{Generation: s.gen.number + 1, Applied: s.Applied}
	if !s.Initialized() {
		return recovery, errs.E(op, errs.Unavailable, "no online drive has a readable copy of the control plane")
	}

	var majority int
	recovery.Former, majority = c.currentVoters()
	online := 0
	for i := range recovery.Former {
		v := &recovery.Former[i]
		v.Here = v.Here || others.running[v.ID]
		if v.Here {
			online++
		}
	}

	hasMajority := online > 0 && online >= majority
	if others.hasLeader || hasMajority {
		reason := "a majority of its voters is online; wait for them to elect a leader"
		if others.hasLeader || c.localLeader() != nil {
			reason = "it has a leader"
		}
		return recovery, errs.E(op, errs.Precondition, "the control plane does not need recovery: "+reason)
	}

	for _, candidate := range c.recoveryCandidates(s, nil) {
		recovery.Drives = append(recovery.Drives, candidate.num)
	}
	if len(recovery.Drives) == 0 {
		return recovery, ErrNoRecoveryDrive
	}
	return recovery, nil
}

// recoveryCandidate is a drive that may take a voter.
type recoveryCandidate struct {
	num    uint16
	writer *copyWriter
}

// recoveryCandidates returns the drives that host the new voters after a recovery: three online
// drives, or one if fewer are online. It skips hung drives, because their in-flight writes could
// complete later and end up among the new rows.
func (c *Control) recoveryCandidates(s *State, excluded map[*copyWriter]bool) (list []recoveryCandidate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, num := range s.unretiredDrives() {
		writer := c.copies[num]
		if writer == nil || excluded[writer] {
			continue
		}
		hung := c.timedOutWrites[writer] || writer.isSlow()
		if !hung {
			list = append(list, recoveryCandidate{num: num, writer: writer})
		}
	}
	return list[:min(len(list), desiredVoters(len(list)))]
}

// Recover starts a new generation of the control plane: a new Raft cluster with voters on online
// drives, which starts from the newest known state. An operator uses it after the permanent loss of
// a majority of voters. If a majority is still available, the error is of kind Precondition and
// nothing changes.
//
// Each new voter is created by one write to its drive. The write that completes a majority is the
// commit point. After a crash before that write, the control plane still has no majority. After a
// later crash, the new generation is in effect.
//
// Unacknowledged changes may be lost. An acknowledged change survives if any online drive has it in
// its copy of the state. When an old drive returns, its voter rows and its copy are overwritten
// regardless of their content.
//
// An error of kind Unknown means that the new generation has started but has no leader yet.
func (c *Control) Recover(ctx context.Context) (Recovery, error) {
	r, err := c.beginGeneration(ctx, c.queryPeers(ctx))
	if err != nil {
		return r, err
	}
	c.log.Warn("the control plane was recovered", "generation", r.Generation, "voters", r.Drives, "applied", r.Applied)
	return r, c.commitFirstCommand(ctx)
}

// commitFirstCommand commits a first command. A new generation (Raft cluster) counts as established
// only once it has committed one; see hasCommitted.
func (c *Control) commitFirstCommand(ctx context.Context) error {
	deadline := time.Now().Add(4 * c.config.ChangeTimeout)
	for {
		_, err := c.submit(ctx, &command{op: opBarrier})
		if err == nil {
			return nil
		}
		retryable := errs.Is(err, errs.Unavailable) || errs.Is(err, errs.Unknown)
		if !retryable || ctx.Err() != nil || time.Now().After(deadline) {
			return &errs.Error{
				Op:   "cluster.Recover",
				Kind: errs.Unknown,
				Msg:  "the control plane was recovered, but has no leader yet",
				Err:  err,
			}
		}
	}
}

// beginGeneration stops the voters, then creates and starts new ones.
func (c *Control) beginGeneration(ctx context.Context, others peerStatus) (Recovery, error) {
	c.membershipLock.Lock()
	defer c.membershipLock.Unlock()
	r, err := c.planRecovery(others)
	if err != nil {
		return r, err
	}
	r, err = c.createGeneration(ctx, r, true)
	c.startVoters()
	return r, err
}

// startVoters starts the voters on all local online drives. Only voters of the current generation
// (see generationID) are started.
func (c *Control) startVoters() {
	c.mu.Lock()
	var list []DriveStore
	for num, writer := range c.copies {
		list = append(list, DriveStore{Num: num, KV: writer.kv})
	}
	c.mu.Unlock()
	slices.SortFunc(list, func(a, b DriveStore) int { return cmp.Compare(a.Num, b.Num) })
	for _, d := range list {
		c.activateVoter(d)
	}
	c.triggerElection()
	if c.hasNetwork() && len(list) == 0 {
		c.startInMemoryServer()
	}
}

// createGeneration performs the durable part of a recovery. It skips drives that cannot be written.
// mayLackChanges is false if the caller has accounted for the changes that the state has missed.
func (c *Control) createGeneration(ctx context.Context, recovery Recovery, mayLackChanges bool) (Recovery, error) {
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	term := c.stopAllVoters() + 1
	failed := map[*copyWriter]bool{}
	for ctx.Err() == nil {
		s := c.State() // No voter is running, so only a returning drive can change the state.
		chosen := c.recoveryCandidates(s, failed)
		if len(chosen) == 0 {
			return recovery, ErrNoRecoveryDrive
		}

		c.mu.Lock()
		c.attemptedGeneration = max(c.attemptedGeneration, s.gen.number) + 1
		id := generationID{number: c.attemptedGeneration, startedAt: time.Now().UnixNano(), tag: randomUint64()}
		c.mu.Unlock()
		next := s.nextGeneration(id)
		next.skipBucketNumbers() // The missing drives may have changes that s lacks.
		if mayLackChanges {
			next.resetHistories() // A window may have been shorter than s shows.
			next.recordSkippedBuckets(s.nextBucketID)
		}
		recovery.Generation = id.number
		recovery.Applied = s.Applied
		recovery.Drives = nil
		var conf raft.Configuration
		for _, candidate := range chosen {
			server := withNode(newVoterID(candidate.num), c.self())
			conf.Servers = append(conf.Servers, raft.Server{ID: server, Address: raft.ServerAddress(server)})
			recovery.Drives = append(recovery.Drives, candidate.num)
		}

		written := c.writeVoters(chosen, conf, next, term)
		for _, candidate := range chosen {
			failed[candidate.writer] = !written[candidate.writer]
		}
		// If a majority of the new voters was written, commit the recovery in memory. On disk, it
		// was already committed by the write that completed the majority.
		hasMajority := countWritten(written) >= len(chosen)/2+1
		if hasMajority && c.installRecoveredState(s, next, conf, written) {
			return recovery, nil
		}
	}
	return recovery, errs.Wrap("cluster.Recover", ctx.Err())
}

// writeVoters creates the voters of conf on the chosen drives. Each drive gets one batch that holds
// both its voter and its copy of the state. writeVoters returns the drives that completed the write
// in time.
func (c *Control) writeVoters(chosen []recoveryCandidate, conf raft.Configuration, s *State,
	term uint64) map[*copyWriter]bool {
	for i, candidate := range chosen {
		candidate.writer.submitWhole(s, func(batch *metadata.Batch) {
			writeInitialVoter(batch, conf.Servers[i].ID, s, term, conf)
		})
	}

	timer := time.NewTimer(writeTimeout)
	defer timer.Stop()
	written := map[*copyWriter]bool{}
	timedOut := false
	for _, candidate := range chosen {
		done := candidate.writer.reached(s.Applied)
		if !timedOut {
			select {
			case written[candidate.writer] = <-done:
				continue
			case <-timer.C:
				timedOut = true
			}
		}
		// After the timeout, count only the writes that have already finished.
		select {
		case written[candidate.writer] = <-done:
		default:
			candidate.writer.markSlow()
		}
	}
	return written
}

// installRecoveredState switches to the first state of a new generation (Raft cluster), and reports
// whether it did. It switches only if the current state is still previous. It then writes the new
// state to all drives and deletes the voters of earlier generations.
func (c *Control) installRecoveredState(previous, next *State, conf raft.Configuration, written map[*copyWriter]bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.State() != previous {
		return false
	}
	c.installState(next)
	c.knownVoters = nil
	for _, server := range conf.Servers {
		c.knownVoters = append(c.knownVoters, server.ID)
	}
	c.syncedTerm.Store(0)
	for _, writer := range c.copies {
		if !written[writer] {
			writer.submitWhole(next, dropVoterRows)
		}
	}
	return true
}

// adoptGeneration adopts s, the state of a later generation (a Raft cluster started by a later
// Recover). The state was found on a returning drive or received from a peer. The voters of the
// current generation stop permanently.
func (c *Control) adoptGeneration(s *State) {
	c.membershipLock.Lock()
	defer c.membershipLock.Unlock()
	if c.installLaterGeneration(s) {
		c.startVoters()
	}
}

// installLaterGeneration stops the voters and installs s, unless the local state is at least as
// new. It reports whether it did.
func (c *Control) installLaterGeneration(s *State) bool {
	c.lifecycleLock.Lock()
	defer c.lifecycleLock.Unlock()
	if !s.newerThan(c.State()) {
		return false
	}

	c.log.Error("this node missed a control plane recovery; loading the recovered configuration from a drive, "+
		"and discarding changes that it does not include",
		"new_recovery", s.gen.number, "old_recovery", c.State().gen.number)
	c.stopAllVoters()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.installState(s)
	c.knownVoters = nil
	c.syncedTerm.Store(0)
	for _, writer := range c.copies {
		var extraOps func(*metadata.Batch)
		if !belongsToGeneration(writer.kv, s.gen.generationID) {
			extraOps = dropVoterRows
		}
		writer.submitWhole(s, extraOps)
	}
	return true
}

// stopAllVoters stops all voters and returns the highest term that any of them reached. The caller
// holds lifecycleLock.
func (c *Control) stopAllVoters() (term uint64) {
	c.mu.Lock()
	list := slices.Collect(maps.Values(c.voters))
	c.mu.Unlock()
	for _, v := range list {
		c.stopVoterLocked(v.num, v)
		term = max(term, v.raft.CurrentTerm())
	}
	return max(term, c.syncedTerm.Load())
}

// countWritten returns the number of drives that completed a write.
func countWritten(written map[*copyWriter]bool) (n int) {
	for _, succeeded := range written {
		if succeeded {
			n++
		}
	}
	return n
}

func randomUint64() uint64 {
	var b [8]byte
	rand.Read(b[:])
	return binary.BigEndian.Uint64(b[:])
}
