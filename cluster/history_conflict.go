package cluster

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
	"github.com/ostraka/ostraka/internal/retry"
)

// This file handles nodes whose control plane history has diverged from this process's. That happens
// if a recovery has left out nodes that had further changes, or that kept running. Such a node is
// called a rival.
//
// Neither side adopts the other's state or uses its drives. A side that does not continue (see
// decideOutcome) stops its Raft servers and fails client requests, but changes nothing on its drives.
// Nothing is stored: after a restart, a process detects the conflict again. history_rejoin.go ends it.

// rivalExpiry is how long a rival may be unreachable before a process forgets it, unless the rival's
// side is the one that continues.
const rivalExpiry = time.Minute

// Outcome is the effect of a Conflict on this process's side.
type Outcome uint8

// The outcomes of a Conflict.
const (
	Continues Outcome = iota // This side serves requests, and the other one stops.
	Yields                   // This side has stopped, and the other one serves requests.
	Undecided                // Both sides have stopped until the operator chooses one.
)

// Conflict describes two histories of the control plane that have met. It is immutable.
type Conflict struct {
	Outcome Outcome
	Rivals  []Node // the nodes of the other side, sorted by ID
}

var (
	errStoppedByConflict = errs.E("cluster", errs.Unavailable, "this server has stopped serving requests, because its configuration "+
		"has diverged from that of other nodes since a recovery of the control plane; run `ostraka doctor`")
	errRival = errs.E("cluster", errs.Unavailable,
		"the configurations of the two nodes have diverged since a recovery of the control plane; run `ostraka doctor`")
)

// Conflict returns the current conflict of histories, or nil if there is none.
func (c *Control) Conflict() *Conflict { return c.histories.conflict.Load() }

// CheckHistory returns an error of kind Unavailable if a node is known to have a diverged history.
// The two processes must then not use each other's drives. It takes no lock.
func (c *Control) CheckHistory(node disk.ID) error {
	conflict := c.Conflict()
	if conflict != nil && slices.ContainsFunc(conflict.Rivals, func(n Node) bool { return n.ID == node }) {
		return errRival
	}
	return nil
}

// isStoppedByConflict reports whether a conflict has stopped this process's side.
func (c *Control) isStoppedByConflict() bool {
	conflict := c.Conflict()
	return conflict != nil && conflict.Outcome != Continues
}

// rival is a node with a diverged history.
type rival struct {
	state   *State // a state of the node's generation
	heardAt time.Time
}

// historyTracker records what this process knows about the histories of other nodes. It does no I/O.
type historyTracker struct {
	conflict atomic.Pointer[Conflict] // nil without rivals; replaced with mu held
	// lastSuspectReport is the value of Follower.reports after the latest reply of a suspect.
	lastSuspectReport atomic.Uint64
	wakeup            chan struct{} // signals a new suspect or rival

	mu     sync.Mutex // guards the fields below
	rivals map[disk.ID]rival
	allies map[disk.ID]bool // nodes that were found in this process's generation during the conflict
	// suspects are nodes of an older generation that have reported a revision beyond the recovery.
	// Their states have not been compared yet.
	suspects map[disk.ID]bool
	cleared  map[disk.ID]freshness.Revision // revisions that a comparison has found to be harmless
}

// reset forgets all nodes. Call it when the process enters another generation.
func (t *historyTracker) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rivals = nil
	t.allies = nil
	t.suspects = nil
	t.cleared = nil
	t.conflict.Store(nil)
}

// setEntry adds an entry to a map that may be nil.
func setEntry[V any](m *map[disk.ID]V, node disk.ID, value V) {
	if *m == nil {
		*m = map[disk.ID]V{}
	}
	(*m)[node] = value
}

// suspect records a node's report of a revision that the local state has not passed, and counts it in
// reports.
func (t *historyTracker) suspect(node disk.ID, r freshness.Revision, reports *atomic.Uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cleared[node] == r {
		return
	}
	setEntry(&t.suspects, node, true)
	t.lastSuspectReport.Store(math.MaxUint64) // A request that sees the new count must also see this report.
	t.lastSuspectReport.Store(reports.Add(1))
	signal(t.wakeup)
}

// takeSuspects returns the suspects and forgets them. A node that is not cleared or found to be a rival
// becomes a suspect again with its next reply.
func (t *historyTracker) takeSuspects() []disk.ID {
	t.mu.Lock()
	defer t.mu.Unlock()
	nodes := slices.Collect(maps.Keys(t.suspects))
	t.suspects = nil
	return nodes
}

// clear records that a node's history has not diverged at the given revision.
func (t *historyTracker) clear(node disk.ID, r freshness.Revision) {
	t.mu.Lock()
	defer t.mu.Unlock()
	setEntry(&t.cleared, node, r)
	delete(t.suspects, node)
	delete(t.rivals, node) // The next review publishes this.
}

// addRival records a node whose history has diverged, and reports whether that is news. The outcome
// stays as it is until the next review.
func (t *historyTracker) addRival(node disk.ID, s *State) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, wasRival := t.rivals[node]
	setEntry(&t.rivals, node, rival{state: s, heardAt: time.Now()})
	delete(t.allies, node)
	delete(t.suspects, node)

	outcome := Continues
	if conflict := t.conflict.Load(); conflict != nil {
		outcome = conflict.Outcome
	}
	t.publishConflict(outcome)
	if !wasRival {
		signal(t.wakeup)
	}
	return !wasRival
}

// addAlly records a node of this process's generation.
func (t *historyTracker) addAlly(node disk.ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	setEntry(&t.allies, node, true)
	delete(t.rivals, node)
}

// hasStorageAlly reports whether a storage node of s was found in this process's generation.
func (t *historyTracker) hasStorageAlly(s *State) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Keys(t.allies)), s.isStorageNode)
}

// rivalState returns the newest known state of a rival in the given generation, or nil.
func (t *historyTracker) rivalState(gen generationID) (newest *State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.rivals {
		if r.state.gen.generationID == gen && (newest == nil || r.state.newerThan(newest)) {
			newest = r.state
		}
	}
	return newest
}

// publishConflict makes the rivals and the outcome visible. The caller holds mu.
func (t *historyTracker) publishConflict(outcome Outcome) {
	if len(t.rivals) == 0 {
		t.allies = nil
		t.conflict.Store(nil)
		return
	}
	conflict := &Conflict{Outcome: outcome}
	for id, r := range t.rivals {
		node, _ := r.state.Node(id)
		node.ID = id
		conflict.Rivals = append(conflict.Rivals, node)
	}
	slices.SortFunc(conflict.Rivals, func(a, b Node) int { return slices.Compare(a.ID[:], b.ID[:]) })
	t.conflict.Store(conflict)
}

// decide forgets the expired rivals, and publishes the outcome for a process with the given ID and
// state.
func (t *historyTracker) decide(self disk.ID, s *State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if conflict := t.conflict.Load(); conflict == nil || conflict.Outcome != Yields {
		maps.DeleteFunc(t.rivals, func(_ disk.ID, r rival) bool { return time.Since(r.heardAt) > rivalExpiry })
	}

	others := map[generationID]side{}
	for id, r := range t.rivals {
		other := others[r.state.gen.generationID]
		if other.state == nil || r.state.newerThan(other.state) {
			other.state = r.state
		}
		other.nodes = append(other.nodes, id)
		others[r.state.gen.generationID] = other
	}
	own := side{state: s, nodes: append(slices.Collect(maps.Keys(t.allies)), self)}
	t.publishConflict(decideOutcome(own, slices.Collect(maps.Values(others))))
}

// side is a set of nodes that share a history.
type side struct {
	state *State
	nodes []disk.ID
}

// hasWriteQuorums reports whether the side's nodes have a write quorum in every partition of its
// layout.
func (x side) hasWriteQuorums() bool {
	layout := x.state.layout
	isOwn := map[uint16]bool{}
	for _, d := range layout.Drives() {
		isOwn[d.Num] = slices.Contains(x.nodes, d.Node) && !x.state.Retired(d.Num)
	}
	for partition := range layout.Partitions() {
		group := layout.Group(partition)
		members := 0
		for _, num := range group.Drives {
			if isOwn[num] {
				members++
			}
		}
		if members < group.Quorum.W {
			return false
		}
	}
	return true
}

// hasRetired reports whether x has retired or removed all drives of the other side's nodes.
func (x side) hasRetired(other side) bool { return x.state.countUnretiredDrives(other.nodes) == 0 }

// prevailsOver reports whether x continues when it meets the other side. That requires a write
// quorum in every partition. If both sides have one, each in its own layout, the operator has
// already chosen if only x has retired the other's drives.
func (x side) prevailsOver(other side) bool {
	if !x.hasWriteQuorums() {
		return false
	}
	return !other.hasWriteQuorums() || x.hasRetired(other) && !other.hasRetired(x)
}

// decideOutcome returns the outcome for one side of a conflict.
func decideOutcome(own side, others []side) Outcome {
	outcome := Continues
	for _, other := range others {
		if other.prevailsOver(own) {
			return Yields
		}
		if !own.prevailsOver(other) {
			outcome = Undecided
		}
	}
	return outcome
}

// observeOlderGeneration handles a storage node's report of a revision that precedes the local one
// and belongs to another generation. If the recovery may have missed changes of that node, requests
// that have used its reply fail until watchHistories has compared the two states.
func (c *Control) observeOlderGeneration(node disk.ID, r freshness.Revision) {
	reported := position{gen: generationOf(r), index: r.Index}
	if !c.State().hasPassed(reported) {
		c.histories.suspect(node, r, &c.Follower.reports)
	}
}

// noteRival isolates this process from a node whose history has diverged. s is a state of that history.
func (c *Control) noteRival(node disk.ID, s *State) {
	if !c.histories.addRival(node, s) {
		return
	}
	c.log.Error("a node's configuration has diverged from this server's since a control plane recovery; run `ostraka doctor`",
		"node", node, "node_recovery", s.gen.number, "own_recovery", c.State().gen.number)
	c.Follower.forget(node)
	c.mu.Lock()
	if c.leaderHint == node {
		c.leaderHint = disk.ID{}
	}
	c.mu.Unlock()
}

// watchHistories reviews the histories of other nodes while there are suspects or rivals. It returns
// when Close is called.
func (c *Control) watchHistories() {
	ctx, cancel := c.untilClosed()
	defer cancel()
	for ctx.Err() == nil {
		var nextReview <-chan time.Time
		if c.Conflict() != nil {
			nextReview = time.After(voterCheckInterval)
		}
		select {
		case <-c.histories.wakeup:
		case <-nextReview:
		case <-ctx.Done():
			return
		}
		c.reviewHistories(ctx)
		retry.Sleep(ctx, baseInterval/5) // Further replies of a suspect must not cause a busy loop.
	}
}

// reviewHistories compares the states of the suspects. During a conflict, it also finds out which
// side each node is on, and stops or resumes this process accordingly.
func (c *Control) reviewHistories(ctx context.Context) {
	var queries sync.WaitGroup
	for _, node := range c.histories.takeSuspects() {
		queries.Go(func() { c.pullState(ctx, node) })
	}
	queries.Wait()
	if c.Conflict() == nil {
		return
	}

	gen := c.State().gen
	for _, node := range c.peers() {
		queries.Go(func() { c.findSide(ctx, node) })
	}
	queries.Wait()
	c.applyOutcome(gen)
	if c.config.Gateway {
		c.followRival(ctx)
	}
}

// followRival makes a gateway adopt the other side's later generation, if that side continues or no
// storage node is on the gateway's side. A gateway's state is only a cache, and a gateway cannot rejoin.
func (c *Control) followRival(ctx context.Context) {
	conflict := c.Conflict()
	if conflict == nil || conflict.Outcome != Yields && c.histories.hasStorageAlly(c.State()) {
		return
	}
	for _, node := range conflict.Rivals {
		if s, ok := c.readPeerState(ctx, node.ID); ok && s.newerThan(c.State()) {
			c.adoptGeneration(s, false)
			return
		}
	}
}

// findSide asks a node for its generation, and records which side of the conflict it is on.
func (c *Control) findSide(ctx context.Context, node disk.ID) {
	own := c.State()
	response, err := c.call(ctx, node, methodHello, appendGenerationID(nil, own.gen.generationID), callTimeout)
	if err != nil || response.index == 0 {
		return
	}
	known := c.histories.rivalState(response.gen)
	switch {
	case response.gen == own.gen.generationID:
		c.histories.addAlly(node)
	case own.hasPassed(position{gen: response.gen, index: response.index}):
		c.histories.clear(node, response.gen.revision(response.index)) // It can still join either side.
	case known == nil:
		c.pullState(ctx, node)
	case known.isStorageNode(node):
		c.noteRival(node, known)
	}
}

// applyOutcome decides the conflict, and stops or restarts the local Raft servers. It does nothing if
// the process has left the given generation, in which the sides were determined.
func (c *Control) applyOutcome(gen generation) {
	c.lifecycleLock.Lock()
	wasStopped := c.isStoppedByConflict()
	if s := c.State(); s.gen == gen {
		c.histories.decide(c.self(), s)
	}
	isStopped := c.isStoppedByConflict()
	if isStopped {
		c.stopAllVoters()
	}
	c.lifecycleLock.Unlock()

	switch {
	case isStopped && !wasStopped:
		c.log.Error(errs.Public(errStoppedByConflict))
	case wasStopped && !isStopped:
		c.log.Info("this server serves requests again, because its configuration no longer conflicts with a side that could continue")
		c.mu.Lock()
		c.installState(c.State()) // This wakes a gateway's followChanges.
		c.mu.Unlock()
		c.startVoters()
	}
}
