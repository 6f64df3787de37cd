package ops

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// slowSource is a factSource whose audits take longer than one request waits, but not as long as two.
type slowSource struct {
	layout     *placement.Layout
	online     bool // the state of drive 3
	returns    uint64
	unverified health.Finding // the result of each audit
}

func (s *slowSource) Returns(uint16) uint64 { return s.returns }

func (s *slowSource) DriveFacts(context.Context) *safety.Facts {
	return &safety.Facts{Layout: s.layout, Online: map[uint16]bool{1: true, 2: true, 3: s.online}}
}

func (s *slowSource) Audit(ctx context.Context, _ *safety.Facts, without []uint16) *health.Audit {
	return &health.Audit{Without: without, Complete: retry.Sleep(ctx, auditWait*3/2), Unverified: s.unverified}
}

func TestALongAuditIsReusedOnlyWhileTheDriveStaysOffline(t *testing.T) {
	for name, c := range map[string]struct {
		online  bool
		returns uint64
		pause   time.Duration
		want    safety.Answer
	}{
		"offline":             {want: safety.Safe},
		"finished":            {pause: auditTTL / 2, want: safety.Safe},
		"expired":             {pause: 2 * auditTTL},
		"online":              {online: true},
		"returned in between": {returns: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			source := &slowSource{layout: surveyOf(t, reservation{}, func(reports) {}).facts.Layout, online: c.online}
			r, drives := NewRemovals(source, nil), []uint16{3}
			go r.Run(t.Context())
			for i, want := range []safety.Answer{safety.Unknown, c.want} {
				v := safety.Decide(r.Facts(t.Context(), drives, safety.Permanent), drives, safety.Permanent)
				if v.Answer != want {
					t.Errorf("%s, request %d: got %v %q, want %v", name, i, v.Answer, v.Reasons, want)
				}
				if continues := want == safety.Unknown && !c.online; continues != (v.Progress > 0) {
					t.Errorf("%s, request %d: the progress is %d", name, i, v.Progress)
				}
				source.returns = c.returns
				retry.Sleep(t.Context(), c.pause)
			}
		})
	}
}

func TestTheObstacleOfALongAuditIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := &slowSource{layout: surveyOf(t, reservation{}, func(reports) {}).facts.Layout, unverified: health.Finding{Count: 1}}
		r, drives := NewRemovals(source, nil), []uint16{3}
		go r.Run(t.Context())
		r.Facts(t.Context(), drives, safety.Permanent)
		time.Sleep(auditWait)

		if a := r.Facts(t.Context(), drives, safety.Permanent).Audit; a.Unverified.Count != 1 || a.Progress != 0 {
			t.Errorf("got %+v, want the finished audit with its unverified record", a)
		}
	})
}
