package peer

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/placement"
)

// This file decides when a new cluster gets its first layout, and computes that layout. See
// cluster.Expectation.

const (
	// joinPause is how long no node must have joined before the server itself creates the first bucket.
	joinPause = 15 * time.Second
	// registrationWait is how long the first bucket waits for the drives of a node that is joining.
	registrationWait = 5 * time.Second
	// firstLayoutTimeout limits the creation of the layout for the first bucket.
	firstLayoutTimeout = 30 * time.Second
	firstLayoutPoll    = 100 * time.Millisecond
)

// firstLayout creates the first layout of a member's cluster.
type firstLayout struct {
	member *Member

	// allJoinedAt is the time at which all nodes of a new cluster were first found to have joined,
	// if some drives were not open yet. Only the maintain goroutine uses it.
	allJoinedAt time.Time
	// layingOut is held while the layout for the first bucket is being created.
	layingOut blocking.Mutex
}

// postpone makes the layout of a new cluster provisional. A standalone server that becomes a
// cluster keeps its layout if it has had a bucket.
func (f *firstLayout) postpone(ctx context.Context) error {
	m := f.member
	switch {
	case !m.control.State().IsPristine() && (m.cfg.Expect == 0 || m.cfg.SharesJoinList()):
		return nil
	case m.cfg.Expect == 0 && !m.control.Supports(upgrade.LayoutAtFirstBucket):
		return nil
	}
	return f.storeExpectation(ctx)
}

// storeExpectation stores the configured number of nodes and the profiles for the first layout.
func (f *firstLayout) storeExpectation(ctx context.Context) error {
	m := f.member
	e := cluster.Expectation{Nodes: uint32(m.cfg.Expect), UntilFirstBucket: m.cfg.Expect == 0}
	var err error
	if m.cfg.Profile != "" {
		if e.Profile, err = controlplane.ParseProfile(m.cfg.Profile); err != nil {
			return err
		}
	}
	if m.cfg.RRSProfile != "" {
		if e.Reduced, err = controlplane.ParseProfile(m.cfg.RRSProfile); err != nil {
			return err
		}
	}
	return m.control.Expect(ctx, e)
}

// layOutForExpectedNodes creates the first layout of a new cluster once the expected nodes have joined.
// Only the leader does so.
func (f *firstLayout) layOutForExpectedNodes(ctx context.Context) error {
	m := f.member
	st := m.control.State()
	e := st.Expects()
	// All nodes can have --expect. Only that of the first node counts, or they would undo each other's.
	isFirstNode := len(m.drives.Founders()) > 0
	if e.Nodes > 0 && isFirstNode && m.cfg.Expect > 0 && e.Nodes != uint32(m.cfg.Expect) {
		return f.storeExpectation(ctx)
	}
	if e.Nodes == 0 || !m.control.Leads() || len(m.StorageNodes()) < int(e.Nodes) {
		return nil
	}
	// Drives are added to the layout shortly before they open. Wait until all are online, but no
	// longer than driveOpenTimeout, in case one fails to open.
	if slices.ContainsFunc(st.Layout().Drives(), func(d placement.Drive) bool { return !m.Nodes.Here(d.Num) }) {
		if f.allJoinedAt.IsZero() {
			f.allJoinedAt = time.Now()
		}
		if time.Since(f.allJoinedAt) < driveOpenTimeout {
			return nil
		}
	}
	return f.create(ctx, st)
}

// layOutForFirstBucket implements cluster.Config.BeforeFirstBucket. The layout also uses the nodes that
// have joined and are offline now, because they are likely to return.
func (f *firstLayout) layOutForFirstBucket() error {
	m := f.member
	const op = "peer.layOutForFirstBucket"
	if m.mesh.group.Load() == nil {
		return errs.E(op, errs.Unavailable, "the leader is starting")
	}
	// A node that has forwarded the request waits only briefly, and then repeats it. The work must not
	// start over each time.
	ctx, cancel := context.WithTimeout(m.mesh.ctx, firstLayoutTimeout)
	defer cancel()
	waitUntil := time.Now().Add(registrationWait)
	f.layingOut.Lock()
	defer f.layingOut.Unlock()

	for {
		if err := m.control.Refresh(ctx); err != nil {
			return err
		}
		st := m.control.State()
		if !st.LayoutAwaitsBucket() {
			return nil
		}
		if !isNodeRegistering(st) || time.Now().After(waitUntil) {
			if !hasUnusedDrives(st.Layout()) {
				return nil
			}
			// Try again if the state has changed concurrently.
			err := f.create(ctx, st)
			isOutdated := errs.Is(err, errs.Stale) || err != nil && !m.control.State().LayoutAwaitsBucket()
			if !isOutdated {
				return err
			}
		}
		if !retry.Sleep(ctx, firstLayoutPoll) {
			return errs.E(op, errs.Unavailable, "the first layout is not ready yet, because nodes are still joining")
		}
	}
}

// isNodeRegistering reports whether a storage node has just registered, and has no drives in st yet.
func isNodeRegistering(st *cluster.State) bool {
	return slices.ContainsFunc(st.Nodes(), func(n cluster.Node) bool {
		isRecent := time.Since(time.Unix(0, n.Since)).Abs() < registrationWait
		return n.Roles&cluster.RoleStorage != 0 && len(st.DrivesOf(n.ID)) == 0 && isRecent
	})
}

func hasUnusedDrives(l *placement.Layout) bool {
	return slices.ContainsFunc(l.Drives(), func(d placement.Drive) bool { return len(l.PartitionsOf(d.Num)) == 0 })
}

// AwaitJoiningNodes gives the other nodes of a new cluster time to join, before the server creates a bucket
// of its settings. It returns once no drive has been added for joinPause, the layout is final, or ctx is done.
func (m *Member) AwaitJoiningNodes(ctx context.Context) {
	if !m.control.State().LayoutAwaitsBucket() {
		return
	}
	m.log.Info("waiting for further nodes before creating the first bucket, which fixes the layout; set --expect to wait for a number of nodes",
		"pause", joinPause)
	drives := 0
	var lastJoin time.Time
	for st := m.control.State(); st.LayoutAwaitsBucket(); st = m.control.State() {
		if n := len(st.Layout().Drives()); n != drives {
			drives = n
			lastJoin = time.Now()
		}
		if time.Since(lastJoin) >= joinPause || !retry.Sleep(ctx, firstLayoutPoll) {
			return
		}
	}
}

// create replaces the provisional layout of st with one that uses all drives.
func (f *firstLayout) create(ctx context.Context, st *cluster.State) error {
	m := f.member
	e := st.Expects()
	drives := st.Layout().Drives()
	p := e.Profile
	if !p.Valid() {
		var err error
		if p, err = placement.DefaultProfileOf(drives); err != nil {
			return err
		}
	}
	disks := m.MetadataDisks(ctx)
	l, err := disks.Shared.NewLayout(drives, p, st.Layout().Bits())
	if err == nil {
		var warning string
		if warning, err = disks.Check(l, nil); warning != "" {
			m.log.Warn(warning)
		}
	}
	if err == nil && e.Reduced.Valid() {
		l, err = l.WithReduced(e.Reduced)
	}
	if err != nil {
		return err
	}
	if err := m.control.LayOut(ctx, l, st.Layout().Number()); err != nil {
		return err
	}
	m.log.Info("created the first layout of the new cluster", "nodes", len(m.StorageNodes()), "drives", len(drives), "profile", p.String())
	return nil
}
