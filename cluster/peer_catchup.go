package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/freshness"
)

const (
	// raftHeadStart is how long Raft may take to deliver a change before a Follower fetches it from
	// a node. It does not apply while a request is waiting.
	raftHeadStart = 250 * time.Millisecond
	// lagReportLifetime is how long a node's report of a newer revision counts for Lag.
	lagReportLifetime = 10 * time.Second
)

var errBehind = errs.E("cluster.CatchUp", errs.Unavailable,
	"this server has not received the latest settings, and cannot fetch them from another node; try again, or use another server")

// isStorageNode reports whether s lists a node with the storage role.
func (s *State) isStorageNode(id disk.ID) bool {
	n, _ := s.Node(id)
	return n.Roles&RoleStorage != 0
}

// Follower keeps the local state up to date without the leader. It records the storage nodes that
// report a newer revision, and fetches their changes. These changes are committed, because a node
// applies no others. They bypass the local Raft servers, which apply the same changes later.
type Follower struct {
	control          *Control
	reports          atomic.Uint64 // see freshness.Mark; raised with mu held
	waiting          atomic.Int32  // running calls of CatchUp
	wake             chan struct{} // signals a new report
	catchUpRequested chan struct{} // signals a new call of CatchUp

	mu sync.Mutex // guards the fields below
	// ahead holds the newest report of each node, until the local state has reached its revision.
	ahead  map[disk.ID]newerRevision
	failed chan struct{} // closed and replaced when a fetch fails
	// goal is the first revision that was reported since the process last caught up.
	goal           freshness.Revision
	goalReportedAt time.Time // when goal was reported
	lastReportAt   time.Time // when the latest report arrived
}

// newerRevision is a node's report of a revision that is ahead of the local state.
type newerRevision struct {
	revision freshness.Revision
	number   uint64 // value of Follower.reports after this report
	failed   bool   // A fetch from the node has failed since the report.
}

func newFollower(control *Control) *Follower {
	return &Follower{
		control:          control,
		wake:             make(chan struct{}, 1),
		catchUpRequested: make(chan struct{}, 1),
		ahead:            map[disk.ID]newerRevision{},
		failed:           make(chan struct{}),
	}
}

// Observe records the revision in a node's reply. Call it before the reply is used. It ignores
// gateways, which are not trusted. It takes no lock unless the revision is newer than the local
// one, or belongs to another generation.
func (f *Follower) Observe(node disk.ID, r freshness.Revision) {
	s := f.control.State()
	own := s.Revision()
	isIncluded := generationOf(r) == generationOf(own) && r.Index <= own.Index
	if isIncluded || !s.isStorageNode(node) || f.control.CheckHistory(node) != nil {
		return
	}
	if r.Before(own) {
		f.control.observeOlderGeneration(node, r)
		return
	}

	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	reachedGoal := !s.Revision().Before(f.goal)
	goalExpired := now.Sub(f.lastReportAt) > lagReportLifetime
	if reachedGoal || goalExpired {
		f.goal = r
		f.goalReportedAt = now
	}
	f.lastReportAt = now
	if known := f.ahead[node].revision; r.Before(known) { // Replies can overtake each other.
		r = known
	}
	f.ahead[node] = newerRevision{revision: r, number: f.reports.Add(1)}
	signal(f.wake)
}

// forget discards the reports of a node whose revisions this process will not adopt.
func (f *Follower) forget(node disk.ID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if newer, ok := f.ahead[node]; ok {
		newer.failed = true // Requests that have used its replies must still fail.
		f.ahead[node] = newer
	}
	f.goal = freshness.Revision{}
}

// observeIndex is like Observe for a log index. It ignores other generations, whose indexes are not
// comparable.
func (f *Follower) observeIndex(node disk.ID, gen generationID, index uint64) {
	if s := f.control.State(); gen == s.gen.generationID && index > s.Applied {
		f.Observe(node, gen.revision(index))
	}
}

// signal wakes the receiver of a buffered channel. It never blocks.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Mark returns the local revision and the number of reports so far, for a later call of CatchUp. It
// takes no lock.
func (f *Follower) Mark() freshness.Mark {
	if f.control.isStoppedByConflict() {
		f.reports.Add(1) // No two marks are equal, so every request calls CatchUp.
	}
	return freshness.Mark{Revision: f.control.State().Revision(), Reports: f.reports.Load()}
}

// CatchUp waits until the local state has every revision that nodes have reported between the mark
// and the call. Later reports do not prolong the wait. The error is of kind Unavailable if ctx ends
// first, or if no node that has the revision delivers it.
func (f *Follower) CatchUp(ctx context.Context, since freshness.Mark) error {
	if f.control.isStoppedByConflict() {
		return errStoppedByConflict
	}
	if f.reports.Load() == since.Reports {
		return nil
	}
	usedSuspect := f.control.histories.lastSuspectReport.Load() > since.Reports

	var want freshness.Revision
	f.mu.Lock()
	for _, newer := range f.ahead {
		if newer.number > since.Reports && want.Before(newer.revision) {
			want = newer.revision
		}
	}
	f.mu.Unlock()

	f.waiting.Add(1)
	defer f.waiting.Add(-1)
	signal(f.catchUpRequested)
	for {
		changed := f.control.Changed()
		failed, available := f.availability(want)
		switch {
		case f.reached(want) && usedSuspect:
			return errBehind
		case f.reached(want):
			return nil
		case !available:
			return errBehind
		}
		select {
		case <-changed:
		case <-failed:
		case <-ctx.Done():
			return errBehind
		case <-f.control.closing:
			return errBehind
		}
	}
}

// reached reports whether the local state includes a revision.
func (f *Follower) reached(r freshness.Revision) bool { return !f.control.State().Revision().Before(r) }

// availability reports whether a node may still deliver a revision, and returns a channel that is
// closed when the next fetch fails.
func (f *Follower) availability(r freshness.Revision) (failed <-chan struct{}, available bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, newer := range f.ahead {
		if !newer.failed && !newer.revision.Before(r) {
			available = true
		}
	}
	return f.failed, available
}

// Lag returns how long this process has failed to catch up with a node that keeps reporting a newer
// revision. It is zero if no such node is known, even if there is no leader.
func (f *Follower) Lag() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reached(f.goal) || time.Since(f.lastReportAt) > lagReportLifetime {
		return 0
	}
	return time.Since(f.goalReportedAt)
}

// run fetches the reported revisions until Close.
func (f *Follower) run() {
	ctx, cancel := f.control.untilClosed()
	defer cancel()
	for ctx.Err() == nil {
		node, newer, ok := f.nextSource()
		if !ok {
			select {
			case <-f.wake:
			case <-ctx.Done():
			}
			continue
		}
		f.awaitRaft(ctx, newer.revision)
		f.fetch(ctx, node, newer.revision)
		if !f.reached(newer.revision) {
			f.recordFailure(node, newer)
			select { // Further reports must not cause a busy loop.
			case <-time.After(baseInterval / 10):
			case <-ctx.Done():
			}
		}
	}
}

// untilClosed returns a context that ends when c is closed.
func (c *Control) untilClosed() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { // This goroutine exits when ctx is canceled, which happens before Close returns.
		select {
		case <-c.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// nextSource discards the reports that the local state has reached, and returns the latest of the
// others. Its node is the most likely to respond.
func (f *Follower) nextSource() (node disk.ID, latest newerRevision, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, newer := range f.ahead {
		if f.reached(newer.revision) {
			delete(f.ahead, id)
		} else if !newer.failed && newer.number > latest.number {
			node = id
			latest = newer
			ok = true
		}
	}
	return node, latest, ok
}

// recordFailure records that a node has not delivered the revision that it reported.
func (f *Follower) recordFailure(node disk.ID, newer newerRevision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ahead[node] == newer {
		newer.failed = true
		f.ahead[node] = newer
	}
	close(f.failed)
	f.failed = make(chan struct{})
}

// awaitRaft waits up to raftHeadStart for Raft to deliver a revision. It returns early if a call of
// CatchUp is waiting.
func (f *Follower) awaitRaft(ctx context.Context, r freshness.Revision) {
	ctx, cancel := context.WithTimeout(ctx, raftHeadStart)
	defer cancel()
	for ctx.Err() == nil && f.waiting.Load() == 0 {
		changed := f.control.Changed()
		if f.reached(r) {
			return
		}
		select {
		case <-changed:
		case <-f.catchUpRequested:
		case <-ctx.Done():
		}
	}
}

// fetch tries to reach a revision with the changes that a node retains, or else with its whole
// state.
func (f *Follower) fetch(ctx context.Context, node disk.ID, want freshness.Revision) {
	control := f.control
	for !f.reached(want) && control.Behind() == nil {
		response, err := control.fetchChanges(ctx, node, callTimeout)
		if err != nil {
			control.log.Debug("failed to fetch control plane changes from a node", "node", node, "err", err)
			return
		}
		if len(response.changes) > 0 {
			continue
		}
		gen := generationOf(want)
		if gen == control.State().gen.generationID && control.HasLeader() {
			// The whole state can be large, and the leader is probably about to send the changes.
			delayCtx, cancel := context.WithTimeout(ctx, catchUpDelay)
			err = control.waitForIndex(delayCtx, gen, want.Index)
			cancel()
			if err == nil {
				return
			}
		}
		control.pullState(ctx, node)
		return
	}
}

// fetchChanges asks a node for the changes after the local state, and publishes them. It stops at
// a change that this build cannot apply.
func (c *Control) fetchChanges(ctx context.Context, node disk.ID, timeout time.Duration) (*reply, error) {
	s := c.State()
	method := uint16(methodChanges)
	if c.config.Gateway {
		method = methodFollow
	}

	response, err := c.call(ctx, node, method, followRequest(s), timeout)
	if err != nil {
		return nil, err
	}
	for _, change := range response.changes {
		next, raw, err := applyFollowed(s, change, c.config.unsupportedOp)
		if err != nil && c.config.Gateway {
			c.recordUnsupportedChange(err)
			break
		}
		if err != nil {
			return nil, errs.As("cluster.follow", errs.Unavailable, err)
		}
		c.publish(s.Applied, raw, next)
		s = next
	}
	return response, nil
}
