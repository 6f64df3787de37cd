package lockclock

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

// This file serves the undo windows of buckets, whose periods start without a call to Cover.
//
// A period must not start before the lock time of any process. A process that has just started is
// behind its peers by the age of the saved reading, and a slow wall clock does not reveal that. It
// therefore assumes the greatest age, and saves its own lock time. Any peer that is ahead of a new
// reading replaces it, so all processes reach the latest lock time within a few checks.
//
// A gateway may not save lock time. It waits for a new reading instead, and if it is ahead of that
// reading, its lead does not count toward the end of a period (see Earliest).
//
// Lock time falls behind the wall clock with all downtime. A period therefore has a start on each
// clock (see Lag), so that only downtime within the period extends it. A node that has stayed up while
// the others were down has counted their downtime, and moves their lock time ahead when it rejoins.
// Until every node has had time to do so, only the covered date bounds lock time.

const (
	// maxReadingAge is the longest time between two saves of lock time.
	maxReadingAge = writeEvery + idleDelay + checkInterval
	// syncTolerance is how far a process can be ahead of a new reading without replacing it. It exceeds
	// the delay with which a process notices the reading.
	syncTolerance = 2 * checkInterval
	// syncMargin is how far a synchronized process can be behind a peer.
	syncMargin = syncTolerance + checkInterval
	// syncWait is how long a process waits for the peers to replace its reading.
	syncWait = 3 * checkInterval
	// requiredFullChecks is the number of consecutive checks that span syncWait.
	requiredFullChecks = int(syncWait/checkInterval) + 1

	never = time.Duration(math.MaxInt64)
)

// hasStartedUndoWindow reports whether any bucket counts periods in lock time.
func hasStartedUndoWindow(s *cluster.State) bool {
	return slices.ContainsFunc(s.Buckets(), func(b bucket.Bucket) bool { return b.Config.UndoWindow().IsStarted() })
}

// leaderControl is a Control that knows whether there is a leader, as *cluster.Control does.
type leaderControl interface {
	HasLeader() bool
}

// Latest returns the latest lock time that any process may have, given the wall clock's time. Now,
// in contrast, is a lower bound: it stops at the covered date, and falls behind with each restart.
//
// A correct wall clock makes up for that. If the process has no leader, its reading may be days
// old. If the wall clock is behind even that reading, it is no help. In both cases the result is
// the covered date, unless a retention has put that more than the given margin ahead. Otherwise,
// the result allows for the peers' lead.
func (k *Clock) Latest(wall time.Time, margin time.Duration) time.Time {
	latest, _ := k.bound(wall, margin)
	return time.UnixMilli(max(latest, wall.UnixMilli())).UTC()
}

// Lag returns how far the lock time of every process is at least behind the given time of the wall
// clock. margin is as in Latest. The result is 0 if this process may have an outdated reading (see
// Confirm).
func (k *Clock) Lag(wall time.Time, margin time.Duration) time.Duration {
	latest, isConfirmed := k.bound(wall, margin)
	if !isConfirmed {
		return 0
	}
	if k.hasPeers() && !k.hasMetAllNodes() {
		latest = max(latest, k.Covered().UnixMilli())
	}
	return max(wall.Sub(time.UnixMilli(latest)), 0)
}

// hasMetAllNodes reports whether every storage node has had time to save its lock time since this
// process started or had no leader.
func (k *Clock) hasMetAllNodes() bool {
	hasLeader := k.hasLeader()
	k.mu.Lock()
	defer k.mu.Unlock()
	return hasLeader && k.fullChecks == requiredFullChecks
}

// countFullCheck updates fullChecks. A node that goes offline after the count is complete cannot get
// ahead of this process.
func (k *Clock) countFullCheck() {
	isSynchronizing := k.hasLeader() && k.keepsRunning()
	allOnline := k.AllNodesOnline == nil || k.AllNodesOnline()
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case isSynchronizing && k.fullChecks == requiredFullChecks:
	case isSynchronizing && allOnline:
		k.fullChecks++
	default:
		k.fullChecks = 0
	}
}

// Confirm fetches the latest reading, unless this process has had it since it started.
func (k *Clock) Confirm(ctx context.Context) error {
	k.mu.Lock()
	isConfirmed := k.isConfirmed
	k.mu.Unlock()
	if isConfirmed || !k.hasPeers() {
		return nil
	}
	if err := k.c.refresh(ctx); err != nil {
		return errs.Wrap("lockclock.Confirm", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.isConfirmed = true
	return nil
}

// bound returns the latest lock time that any process may have, in Unix milliseconds. It is reliable
// without the help of the wall clock only if isConfirmed is true.
func (k *Clock) bound(wall time.Time, margin time.Duration) (latest int64, isConfirmed bool) {
	hasLeader := k.hasLeader()
	hasPeers := k.hasPeers()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now()
	own := k.known.time + (k.passed() - k.at).Milliseconds()

	var lead time.Duration
	switch {
	case !hasLeader || wall.Add(wallclock.Tolerance).UnixMilli() < own:
		lead = margin + coverMargin
	case hasPeers && k.passed() < k.syncedAt:
		lead = maxReadingAge
	case hasPeers:
		lead = syncMargin
	}
	latest = max(own, min(k.known.covered, own+lead.Milliseconds()))
	return latest, k.known.covered != 0 && (k.isConfirmed || !hasPeers)
}

// Earliest returns Now without this process's lead over the saved reading, which its peers may not
// share.
func (k *Clock) Earliest() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.now()
	lead := max(k.known.time-k.written.time, 0)
	return time.UnixMilli(now - lead).UTC()
}

// synchronize saves lock time if this process has not done so since it started or had no leader, or
// if the saved reading is behind. It writes only while a bucket has an undo window.
func (k *Clock) synchronize(ctx context.Context) error {
	k.Now() // A reading that is noticed late looks older than it is.
	k.countFullCheck()
	if !k.hasLeader() {
		k.setSyncedAt(never)
		k.oldRevision = 0
		return nil
	}
	if !k.hasPeers() || !k.keepsRunning() {
		return nil
	}
	if err := k.Confirm(ctx); err != nil {
		return err
	}
	if k.isGateway {
		return k.followReadings(ctx)
	}

	var isFirst bool
	err := k.change(ctx, func(r reading, now int64) (*reading, error) {
		isFirst = k.syncedAt == never
		if !isFirst && r.time-k.written.time <= syncTolerance.Milliseconds() {
			return nil, nil
		}
		r.time = now
		return &r, nil
	})
	if errs.Is(err, errs.Denied) {
		k.isGateway = true
		return k.followReadings(ctx)
	}
	if err == nil && isFirst {
		k.setSyncedAt(k.passed() + syncWait)
	}
	return err
}

// followReadings synchronizes a gateway. It records the latest revision, because any later one is a
// new reading.
func (k *Clock) followReadings(ctx context.Context) error {
	if k.oldRevision == 0 {
		if err := k.c.refresh(ctx); err != nil {
			return err
		}
		k.oldRevision = k.c.read().Revision
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.syncedAt == never && k.revision > k.oldRevision {
		k.syncedAt = k.passed() + syncWait
	}
	return nil
}

func (k *Clock) setSyncedAt(at time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.syncedAt = at
}
