package metadata

import (
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// A round can need a late drive only because another drive has rejected its ballot or is behind.
// The round is then stalled: a retry or a catch-up would reach the quorum without the late drive.
// Both are safe at any time.

// stallWait is the minimum time for which a stalled round still waits for the late drive.
const stallWait = 100 * time.Millisecond

// isStalled reports whether the current phase waits for drives, although a write quorum of others
// has responded without an error, and some of those have rejected the ballot or are behind.
func (p *proposer) isStalled() bool {
	if p.phase != phasePrepare && p.phase != phaseAccept || p.refused == 0 && !slices.Contains(p.behind, true) {
		return false
	}
	responded := 0
	for pos := range p.responded {
		if p.behind[pos] || p.responded[pos] && p.failed[pos] == errs.Internal {
			responded++
		}
	}
	return responded >= p.q.W
}

// stopWaiting returns the step with which a stalled round continues without its late drives.
func (r *round) stopWaiting() step {
	p := r.p
	if !p.isStalled() {
		return stepWait
	}
	if p.refused > 0 {
		return p.retry()
	}
	if !slices.Contains(p.acks, true) {
		return stepWait // Only a drive that has accepted the state can supply its version rows.
	}
	for pos, behind := range p.behind {
		if behind && (r.tried == nil || !r.tried[pos]) {
			return stepCatchUp
		}
	}
	return stepWait
}
