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
	"time"

	"github.com/hashicorp/raft"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// This file restarts the control plane after the drives of a majority of its voters are lost. See
// docs/internals/decisions/0009-recovering-the-control-plane.md for the rationale and limits.
//
// Recovery starts from this process's State. Every drive also stores a copy of the state, but no
// local drive has a newer one, for two reasons. Each copy is read when its drive comes online. And
// a change enters State before it is written to the copies or acknowledged. In a cluster, the process
// first stops the other nodes that it reaches, and fetches their states (raft_recovernodes.go).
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
	// Unreachable lists the unreachable nodes if they could be a working majority. The operator must
	// then declare all of them lost.
	Unreachable []Node

	state   *State    // the state for which the recovery was planned
	reached []disk.ID // the nodes that have responded, including this one
}

// origin describes how the state from which a generation starts relates to the earlier ones. The
// zero value is an ordinary recovery.
type origin struct {
	isRestore bool // The state replaces those of all nodes, whatever changes they have.
	// isComplete is true if the caller has accounted for the changes that the state has missed.
	isComplete bool
	discarded  *State // if set, a diverged history that the operator has given up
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

// currentVoters returns the voters, and the size of a majority. It uses the most up-to-date local Raft
// server that has had a configuration, unless the list in the state is more recent.
func (c *Control) currentVoters() (list []Voter, majority int) {
	c.mu.Lock()
	running := slices.Collect(maps.Values(c.voters))
	ids := c.knownVoters
	knownAt := c.knownVotersIndex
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
			ids = votersOf(future.Configuration())
			_, knownAt = best.store.lastEntry()
			c.mu.Lock()
			c.knownVoters = ids
			c.knownVotersIndex = knownAt
			c.mu.Unlock()
		}
	}
	if stored, storedAt := c.State().storedVoters(); storedAt > knownAt {
		ids = stored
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

// PlanRecovery returns the recovery that Recover would perform once the nodes in Recovery.Unreachable
// are declared lost, or the error that it would fail with. It stops nothing.
func (c *Control) PlanRecovery() (Recovery, error) {
	return c.planRecovery(c.queryPeers(context.Background()))
}

// planRecovery implements PlanRecovery, given the status of the other nodes.
func (c *Control) planRecovery(others peerStatus) (Recovery, error) {
	const op = "cluster.Recover"
	if !c.State().Initialized() {
		return Recovery{Generation: 1}, errs.E(op, errs.Unavailable, "no online drive has a readable copy of the control plane")
	}

	recovery, hasMajority := c.describeRecovery(others)
	// Without a local leader, a recent contact with one shows that a majority is working elsewhere.
	followsLeader := c.isClustered() && c.localLeader() == nil && c.HasLeader()
	switch {
	case c.isStoppedByConflict():
		return recovery, errs.E(op, errs.Precondition,
			"this node's configuration has diverged from that of other nodes, which a recovery cannot resolve; run `ostraka doctor`")
	case others.hasLeader || followsLeader || hasMajority && c.localLeader() != nil:
		return recovery, errs.E(op, errs.Precondition, "the control plane does not need recovery: it has a leader")
	case hasMajority:
		return recovery, errs.E(op, errs.Precondition,
			"the control plane does not need recovery: a majority of its voters is online; wait for them to elect a leader")
	case len(recovery.Drives) == 0:
		return recovery, ErrNoRecoveryDrive
	}
	return recovery, nil
}

// describeRecovery returns the recovery that would start from the current state, and whether a
// majority of the voters is running.
func (c *Control) describeRecovery(others peerStatus) (recovery Recovery, hasMajority bool) {
	s := c.State()
	voters, majority := c.currentVoters()
	online := 0
	for i := range voters {
		v := &voters[i]
		v.Here = v.Here || others.running[v.ID]
		if v.Here {
			online++
		}
	}

	recovery = Recovery{
		Generation: s.gen.number + 1,
		Applied:    s.Applied,
		Former:     voters,
		state:      s,
		reached:    append(slices.Clone(others.reached), c.self()),
	}
	for _, candidate := range c.recoveryCandidates(s, nil) {
		recovery.Drives = append(recovery.Drives, candidate.num)
	}
	if c.isClustered() {
		recovery.Unreachable = s.possibleMajority(voters, func(node disk.ID) bool {
			return slices.Contains(recovery.reached, node) || c.CheckHistory(node) != nil
		})
	}
	return recovery, online >= majority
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
// a majority of voters. If a majority is still available, or if lost does not include all of
// Recovery.Unreachable, the error is of kind Precondition and nothing changes.
//
// Each new voter is created by one write to its drive. The write that completes a majority is the
// commit point. After a crash before that write, the control plane still has no majority. After a
// later crash, the new generation is in effect.
//
// Unacknowledged changes may be lost. An acknowledged change survives if any online drive has it in
// its copy of the state. When an old drive returns, its voter rows and its copy are overwritten
// regardless of their content. A returning node keeps its state if that has further changes; see
// history_conflict.go.
//
// An error of kind Unknown means that the new generation has started but has no leader yet. After
// any other error, Recover can be repeated on any node.
func (c *Control) Recover(ctx context.Context, lost ...disk.ID) (Recovery, error) {
	c.recoveryLock.Lock()
	defer c.recoveryLock.Unlock()
	others := c.queryPeers(ctx)
	if !c.isClustered() {
		return c.recoverLocally(ctx, others, origin{})
	}
	plan, err := c.planRecovery(others)
	if err != nil {
		return plan, err
	}
	return c.recoverCluster(ctx, plan, lost, origin{})
}

// recoverCluster carries out a planned recovery of a cluster. The caller holds recoveryLock.
func (c *Control) recoverCluster(ctx context.Context, plan Recovery, lost []disk.ID, from origin) (Recovery, error) {
	if err := plan.checkLost(lost); err != nil {
		return plan, err
	}
	if err := c.stopPeers(ctx, &plan); err != nil {
		return plan, err
	}
	return c.startGeneration(ctx, from, func() (Recovery, error) {
		if c.State().gen != plan.state.gen {
			return plan, errOtherRecovery
		}
		return plan, nil
	})
}

// recoverLocally plans and carries out a recovery that stops no other node.
func (c *Control) recoverLocally(ctx context.Context, others peerStatus, from origin) (Recovery, error) {
	return c.startGeneration(ctx, from, func() (Recovery, error) { return c.planRecovery(others) })
}

// startGeneration replaces the local voters with those of a new generation, and waits until that has
// committed a command. It first calls plan, with membershipLock held, and returns its error, if any.
func (c *Control) startGeneration(ctx context.Context, from origin, plan func() (Recovery, error)) (Recovery, error) {
	c.membershipLock.Lock()
	r, err := plan()
	if err == nil {
		r, err = c.createGeneration(ctx, r, from)
		c.startVoters()
	}
	c.membershipLock.Unlock()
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
	if c.hasNetwork() && !c.config.Gateway && len(list) == 0 {
		c.startInMemoryServer()
	}
}

// createGeneration performs the durable part of a recovery. It skips drives that cannot be written.
func (c *Control) createGeneration(ctx context.Context, recovery Recovery, from origin) (Recovery, error) {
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
		if from.discarded != nil {
			c.attemptedGeneration = max(c.attemptedGeneration, from.discarded.gen.number)
		}
		c.attemptedGeneration = max(c.attemptedGeneration, s.gen.number) + 1
		id := generationID{number: c.attemptedGeneration, startedAt: time.Now().UnixNano(), tag: randomUint64()}
		c.mu.Unlock()
		recovery.Generation = id.number
		recovery.Applied = s.Applied
		recovery.Drives = nil
		var conf raft.Configuration
		for _, candidate := range chosen {
			server := withNode(newVoterID(candidate.num), c.self())
			conf.Servers = append(conf.Servers, raft.Server{ID: server, Address: raft.ServerAddress(server)})
			recovery.Drives = append(recovery.Drives, candidate.num)
		}

		next := s.firstStateOf(id, conf, from)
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

// firstStateOf returns the first state of a generation that continues from s, with the voters of conf.
func (s *State) firstStateOf(id generationID, conf raft.Configuration, from origin) *State {
	next := s.nextGeneration(id)
	var discarded []generationID
	if from.discarded != nil {
		gen, _ := from.discarded.lastCommand()
		discarded = append(discarded, gen)
		next.advancePast(from.discarded)
	}
	next.skipBucketNumbers() // The missing drives may have changes that s lacks.
	if !from.isComplete {
		next.resetHistories() // A window may have been shorter than s shows.
		next.recordSkippedBuckets(s.nextBucketID)
	}
	next.setFirstVoters(conf)
	if !from.isRestore {
		next.recordRecovery(s, discarded)
	}
	return next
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
	c.histories.reset()
	c.knownVoters = votersOf(conf)
	c.knownVotersIndex = next.Applied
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
//
// If mustInclude is true and s is missing changes of the local state, adoptGeneration keeps the local
// state and returns false.
func (c *Control) adoptGeneration(s *State, mustInclude bool) bool {
	c.membershipLock.Lock()
	defer c.membershipLock.Unlock()
	c.lifecycleLock.Lock()
	if !s.newerThan(c.State()) {
		c.lifecycleLock.Unlock()
		return true
	}
	c.stopAllVoters() // They may have applied another change since the caller's check.
	adopted := c.installLaterGeneration(s, mustInclude)
	c.lifecycleLock.Unlock()
	c.startVoters()
	return adopted
}

// installLaterGeneration implements adoptGeneration once the voters have stopped. The caller holds
// lifecycleLock.
func (c *Control) installLaterGeneration(s *State, mustInclude bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := c.State()
	switch {
	case s.includes(own):
		c.log.Warn("loading the configuration of a control plane recovery", "new_recovery", s.gen.number, "old_recovery", own.gen.number)
	case mustInclude:
		return false
	default:
		c.log.Error("this node missed a control plane recovery; loading the recovered configuration, "+
			"and discarding changes that it does not include",
			"new_recovery", s.gen.number, "old_recovery", own.gen.number)
	}

	c.installState(s)
	c.histories.reset()
	c.knownVoters = nil
	c.knownVotersIndex = 0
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
