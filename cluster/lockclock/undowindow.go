package lockclock

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/internal/wallclock"
)

// This file serves the undo windows of buckets, whose periods start without a call to Cover.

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
// the covered date, unless a retention has put that more than the given margin ahead.
func (k *Clock) Latest(wall time.Time, margin time.Duration) time.Time {
	hasLeader := k.hasLeader()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now()
	latest := k.known.time + (k.passed() - k.at).Milliseconds()
	if !hasLeader || wall.Add(wallclock.Tolerance).UnixMilli() < latest {
		latest = max(latest, min(k.known.covered, latest+(margin+coverMargin).Milliseconds()))
	}
	return time.UnixMilli(max(latest, wall.UnixMilli())).UTC()
}
