package metadata

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// This file enforces Operation.FullLimit. A member reports that it is full in its Prepare reply, but
// a round does not need every reply. If the missing replies could reach the limit, the round therefore
// waits for them:
//
//   - It waits up to SettleAfter for a drive whose previous reply reported it as full.
//   - It waits up to HedgeAfter for any other drive, unless that drive has recently missed this limit.
//     A round with full copies omits this wait, because a drive that has just become full still stores
//     its copy in its reserve.

// lateSpaceReportPause is how long rounds do not wait for a drive that has missed HedgeAfter.
const lateSpaceReportPause = 10 * time.Second

// spaceReports holds a *spaceReport for each drive number.
type spaceReports struct{ byDrive sync.Map }

// spaceReport describes a drive's latest replies to Prepares with a shard.
type spaceReport struct {
	full   atomic.Bool
	lateAt atomic.Pointer[time.Time] // when a round last stopped waiting for the drive; nil if never
}

func (s *spaceReports) of(drive uint16) *spaceReport {
	report, ok := s.byDrive.Load(drive)
	if !ok {
		report, _ = s.byDrive.LoadOrStore(drive, new(spaceReport))
	}
	return report.(*spaceReport)
}

// record stores the result of a Prepare, even if its round has already ended.
func (s *spaceReport) record(reply *PrepareReply, err error) {
	if full := reportsFull(reply, err); full || err == nil {
		s.full.Store(full)
	}
}

func (s *spaceReport) wasRecentlyLate() bool {
	at := s.lateAt.Load()
	return at != nil && time.Since(*at) < lateSpaceReportPause
}

// reportsFull reports whether the result of a Prepare shows that the drive has no space for its shard.
func reportsFull(reply *PrepareReply, err error) bool {
	if err != nil {
		return errs.Is(err, errs.Full)
	}
	return !reply.Have && errs.Kind(reply.PersistKind) == errs.Full
}

// limitsFullMembers reports whether Operation.FullLimit applies. After an Accept it does not, because
// the operation may already have taken effect.
func (p *proposer) limitsFullMembers() bool { return p.op != nil && p.op.FullLimit > 0 && !p.sent }

// isTooFull reports whether the full members have reached Operation.FullLimit.
func (p *proposer) isTooFull() bool { return p.limitsFullMembers() && count(p.full) >= p.op.FullLimit }

// mayBeTooFull reports whether the awaited members could make isTooFull true.
func (p *proposer) mayBeTooFull() bool {
	return p.limitsFullMembers() && count(p.full)+count(p.awaited) >= p.op.FullLimit
}

// awaitSpaceReport decides whether the Prepare phase waits for the member at pos. It returns the
// report that the member's reply must update, or nil.
func (r *round) awaitSpaceReport(pos int) *spaceReport {
	if !r.p.limitsFullMembers() || r.p.persist(pos) == nil {
		return nil
	}
	report := r.c.space.of(r.g.Drives[pos])
	r.p.awaited[pos] = report.full.Load() || !r.p.op.WithBody && !report.wasRecentlyLate()
	return report
}

// stopAwaitingSpace ends the wait for the members whose time limit has passed, and returns the next
// step. The round must be in its Prepare phase.
func (r *round) stopAwaitingSpace(waited time.Duration) step {
	for pos, awaited := range r.p.awaited {
		report := r.c.space.of(r.g.Drives[pos])
		if !awaited || report.full.Load() && waited < r.c.SettleAfter {
			continue
		}
		report.full.Store(false)
		report.lateAt.Store(new(time.Now()))
		r.p.awaited[pos] = false
	}
	return r.p.promised()
}
