package alerts

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

const (
	heartbeatEvery = time.Minute
	// heartbeatDelay is how long a process must have run before it sends heartbeats.
	heartbeatDelay = 3 * time.Minute
)

// startHeartbeat sends a heartbeat if one is due. No failure changes its interval. The caller holds
// mu.
func (s *Service) startHeartbeat(ctx context.Context, t target) {
	a := s.attempts.of(t)
	isDue := !a.inFlight && !time.Now().Before(a.notBefore) && time.Since(s.started) >= heartbeatDelay
	if !isDue || s.state.isHeartbeatStopped(s.targets.Load()) {
		return
	}
	a.notBefore = time.Now().Add(heartbeatEvery - checkMargin)
	s.start(ctx, t, &adminapi.AlertMessage{}, nil)
}

// isHeartbeatStopped reports whether the monitor must notify the operator: of an error, or of a
// problem that no target has accepted.
func (s *state) isHeartbeatStopped(all *Targets) bool {
	targets := all.withoutHeartbeat()
	isUpToDate := func(t target) bool {
		d := s.Deliveries[t.id]
		return d.Error == "" || d.Partial || len(d.Missed) == 0
	}
	if len(targets) > 0 && !slices.ContainsFunc(targets, isUpToDate) { // The problem may have ended since.
		return true
	}
	return slices.ContainsFunc(s.Problems, func(p problem) bool {
		// A drive that has returned from its only outage has not cleared yet.
		isOver := !p.Flapping && p.Absent >= clearAfter
		return (p.Raised && !isOver || p.Unseen == 0) && s.stopsHeartbeat(p)
	})
}

// stopsHeartbeat reports whether a problem stops the heartbeat for as long as it exists.
func (s *state) stopsHeartbeat(p problem) bool {
	switch {
	case p.Severity == doctor.Info || isAboutDelivery(p.Code):
		return false
	case p.Severity == doctor.Error:
		return true
	}
	isCause := func(cause problem) bool { return cause.Raised && cause.Code == p.FollowsFrom }
	if slices.ContainsFunc(s.Problems, isCause) { // It gets no message of its own.
		return false
	}
	marks := p.marks()
	for _, d := range s.Deliveries {
		if !slices.ContainsFunc(marks, d.isNew) {
			return false
		}
	}
	return true
}

// wouldStopHeartbeat reports whether a finding stops the heartbeat once it has been observed.
func (s *state) wouldStopHeartbeat(o observation) bool {
	return slices.ContainsFunc(o.findings, func(f doctor.Finding) bool {
		return isAlertable(f) && slices.ContainsFunc(o.split(f), s.stopsHeartbeat)
	})
}
