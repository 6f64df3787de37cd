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
	// headStart is how long Raft may take to deliver a change before a Follower fetches it from a
	// node. It does not apply while a request is waiting.
	headStart = 250 * time.Millisecond
	// reportLife is how long a node's report of a newer revision counts for Lag.
	reportLife = 10 * time.Second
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
	k                *Control
	reports          atomic.Uint64 // see freshness.Mark; raised with mu held
	waiting          atomic.Int32  // running calls of CatchUp
	wake             chan struct{} // signals a new report
	catchUpRequested chan struct{} // signals a new call of CatchUp

	mu sync.Mutex // guards the fields below
	// ahead holds the newest report of each node, until the local state has reached its revision.
	ahead  map[disk.ID]newerRevision
	failed chan struct{} // closed and replaced when a fetch fails
	// goal is the first revision that was reported since the process last caught up.
	goal            freshness.Revision
	since, reported time.Time // when goal was reported, and the time of the latest report
}

// newerRevision is a node's report of a revision that is ahead of the local state.
type newerRevision struct {
	revision freshness.Revision
	number   uint64 // value of Follower.reports
	failed   bool   // A fetch from the node has failed since the report.
}

func newFollower(k *Control) *Follower {
	return &Follower{k: k, wake: make(chan struct{}, 1), catchUpRequested: make(chan struct{}, 1),
		ahead: map[disk.ID]newerRevision{}, failed: make(chan struct{})}
}

// Observe records the revision in a node's reply. Call it before the reply is used. It ignores
// gateways, which are not trusted. It takes no lock unless the revision is newer than the local one.
func (f *Follower) Observe(node disk.ID, r freshness.Revision) {
	s := f.k.State()
	if !s.Revision().Before(r) || !s.isStorageNode(node) {
		return
	}
	now := time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	if !s.Revision().Before(f.goal) || now.Sub(f.reported) > reportLife {
		f.goal, f.since = r, now
	}
	f.reported = now
	if known := f.ahead[node].revision; r.Before(known) { // Replies can overtake each other.
		r = known
	}
	f.ahead[node] = newerRevision{revision: r, number: f.reports.Add(1)}
	signal(f.wake)
}

// observeIndex is like Observe for a log index. It ignores other generations, whose indexes are not
// comparable.
func (f *Follower) observeIndex(node disk.ID, gen generationID, index uint64) {
	if s := f.k.State(); gen == s.gen.generationID && index > s.Applied {
		f.Observe(node, gen.revision(index))
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Mark returns the current mark. It takes no lock.
func (f *Follower) Mark() freshness.Mark {
	return freshness.Mark{Revision: f.k.State().Revision(), Reports: f.reports.Load()}
}

// CatchUp waits until the local state has every revision that nodes have reported between the mark
// and the call. Later reports do not prolong the wait. The error is of kind Unavailable if ctx ends
// first, or if no node that has the revision delivers it.
func (f *Follower) CatchUp(ctx context.Context, since freshness.Mark) error {
	if f.reports.Load() == since.Reports {
		return nil
	}
	var want freshness.Revision
	f.mu.Lock()
	for _, n := range f.ahead {
		if n.number > since.Reports && want.Before(n.revision) {
			want = n.revision
		}
	}
	f.mu.Unlock()
	f.waiting.Add(1)
	defer f.waiting.Add(-1)
	signal(f.catchUpRequested)
	for {
		changed := f.k.Changed()
		failed, available := f.availability(want)
		switch {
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
		case <-f.k.closing:
			return errBehind
		}
	}
}

func (f *Follower) reached(r freshness.Revision) bool { return !f.k.State().Revision().Before(r) }

// availability reports whether a node may still deliver a revision, and returns a channel that is
// closed when the next fetch fails.
func (f *Follower) availability(r freshness.Revision) (failed <-chan struct{}, available bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.ahead {
		available = available || !n.failed && !n.revision.Before(r)
	}
	return f.failed, available
}

// Lag returns how long this process has failed to catch up with a node that keeps reporting a newer
// revision. It is zero if no such node is known, even if there is no leader.
func (f *Follower) Lag() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reached(f.goal) || time.Since(f.reported) > reportLife {
		return 0
	}
	return time.Since(f.since)
}

// run fetches the reported revisions until Close.
func (f *Follower) run() {
	ctx, cancel := f.k.untilClosed()
	defer cancel()
	for ctx.Err() == nil {
		node, n, ok := f.nextSource()
		if !ok {
			select {
			case <-f.wake:
			case <-ctx.Done():
			}
			continue
		}
		f.awaitRaft(ctx, n.revision)
		if f.fetch(ctx, node, n.revision); !f.reached(n.revision) {
			f.recordFailure(node, n)
			select { // Further reports must not cause a busy loop.
			case <-time.After(heartbeat / 10):
			case <-ctx.Done():
			}
		}
	}
}

// untilClosed returns a context that ends when k is closed.
func (k *Control) untilClosed() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.Background())
	go func() { // This goroutine exits when ctx is canceled, which happens before Close returns.
		select {
		case <-k.closing:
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
	for id, n := range f.ahead {
		if f.reached(n.revision) {
			delete(f.ahead, id)
		} else if !n.failed && n.number > latest.number {
			node, latest, ok = id, n, true
		}
	}
	return node, latest, ok
}

// recordFailure records that a node has not delivered the revision of report n.
func (f *Follower) recordFailure(node disk.ID, n newerRevision) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ahead[node] == n {
		n.failed = true
		f.ahead[node] = n
	}
	close(f.failed)
	f.failed = make(chan struct{})
}

// awaitRaft gives the usual replication its head start.
func (f *Follower) awaitRaft(ctx context.Context, r freshness.Revision) {
	ctx, cancel := context.WithTimeout(ctx, headStart)
	defer cancel()
	for ctx.Err() == nil && f.waiting.Load() == 0 {
		changed := f.k.Changed()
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
	k := f.k
	for !f.reached(want) && k.Behind() == nil {
		r, err := k.fetchChanges(ctx, node, callTimeout)
		if err != nil && !errs.Is(err, errs.Unsupported) { // Older versions only send the whole state.
			k.log.Debug("failed to fetch control plane changes from a node", "node", node, "err", err)
			return
		}
		if err == nil && len(r.changes) > 0 {
			continue
		}
		if gen := (generationID{want.Generation, want.Started, want.Tag}); gen == k.State().gen.generationID && k.HasLeader() {
			// The whole state can be large, and the leader is probably about to send the changes.
			delayCtx, cancel := context.WithTimeout(ctx, catchUpDelay)
			err = k.waitFor(delayCtx, gen, want.Index)
			cancel()
			if err == nil {
				return
			}
		}
		k.pullState(ctx, node)
		return
	}
}

// fetchChanges asks a node for the changes after the local state, and publishes them. It stops at
// a change that this build cannot apply.
func (k *Control) fetchChanges(ctx context.Context, node disk.ID, timeout time.Duration) (*reply, error) {
	s, method := k.State(), uint16(methodChanges)
	if k.follows() {
		method = methodFollow
	}
	r, err := k.call(ctx, node, method, followRequest(s), timeout)
	if err != nil {
		return nil, err
	}
	for _, change := range r.changes {
		next, raw, err := applyFollowed(s, change, k.c.unknown)
		if err != nil && k.c.Gateway {
			k.recordUnsupportedChange(err)
			break
		}
		if err != nil {
			return nil, errs.As("cluster.follow", errs.Unavailable, err)
		}
		k.publish(s.Applied, raw, next)
		s = next
	}
	return r, nil
}
