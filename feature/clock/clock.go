// Package clock reports wrong clocks to the operator, and provides the commands that correct what
// such a clock has left behind. Package cluster judges the clocks, and package object rejects the
// writes.
package clock

import (
	"context"
	"math"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/cluster/lockclock"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/wallclock"
)

// Cluster is the part of the control plane that this feature needs in addition to feature.Control.
type Cluster interface {
	CheckClock() wallclock.Status
	ClocksAgree() bool
	AgreedTime(ctx context.Context) (time.Time, error)
	ConfirmSettings(ctx context.Context) error
}

// Module returns the feature.
func Module(env feature.Env, cluster Cluster, locks *lockclock.Clock) feature.Module {
	s := service{Env: env, cluster: cluster, locks: locks}
	return feature.Module{
		Name: "clock",
		Routes: []admin.Route{
			// Returns the system time, the time of the Object Lock clock, and the buckets that admit
			// replicas from the future.
			admin.Get("clock", "admin:GetClock", s.status),
			// Sets the Object Lock clock back to the nodes' time. Errors: 412 if it is not ahead, if it is
			// further ahead than confirmed, or if the server's clock is known to be wrong.
			admin.Post("clock/set-back", "admin:SetBackLockTime", s.setBack),
			// Lets lifecycle rules follow the system clock again, after a jump or a long downtime.
			// Errors: 412 if the server's clock differs from the confirmed time, or is known to be wrong.
			admin.Post("clock/confirm-jump", "admin:ConfirmClockJump", s.confirmJump),
			// Lets a bucket receive replicas that are dated in the future, for a limited time. Errors: 404
			// for an unknown bucket, and 412 if the server's clock is known to be wrong.
			admin.Post("clock/admit-replicas", "admin:AdmitFutureReplicas", s.admitReplicas),
		},
		Collections: docstore.Catalog{admissions},
		Findings:    s.findings,
	}
}

type service struct {
	feature.Env
	cluster Cluster
	locks   *lockclock.Clock
}

func (s service) status(r *http.Request) (*adminapi.Clock, error) {
	out := &adminapi.Clock{Problem: s.cluster.CheckClock().Problem()}
	agreed, err := s.cluster.AgreedTime(r.Context())
	out.Time = time.Now().UTC()
	if err != nil {
		agreed = out.Time
		out.Problem = errs.Public(err)
	}
	if covered := s.locks.Covered(); !covered.IsZero() {
		out.LockTime = new(s.locks.Now())
		out.LockTimeAhead = int64(max(out.LockTime.Sub(agreed), 0) / time.Second)
		out.RetainedUntil = &covered
	}
	out.LifecycleDelay = int64(s.Engine.Healer.Parts.Aging.Delay() / time.Second)
	out.Admissions = listAdmissions(s.Control.State(), agreed)
	return out, nil
}

// checkClock returns an error if the local clock is known to be wrong.
func (s service) checkClock(op string) error {
	if clock := s.cluster.CheckClock(); clock.IsWrong() {
		return errs.E(op, errs.Precondition, clock.Problem()+"; correct the clock first")
	}
	return nil
}

func (s service) setBack(r *http.Request, q *adminapi.SetBackRequest) (*adminapi.Clock, error) {
	const op = "clock.setBack"
	if q.Seconds <= 0 || q.Seconds > int64(math.MaxInt64/time.Second) {
		return nil, errs.E(op, errs.Invalid, `"seconds" must confirm how far the lock time is ahead`)
	}
	if err := s.checkClock(op); err != nil {
		return nil, err
	}
	by, err := s.locks.SetBack(r.Context(), time.Duration(q.Seconds)*time.Second)
	if err != nil {
		return nil, err
	}
	s.Logger.Warn("an operator set the Object Lock clock back", "by", by.Round(time.Second))

	// A node that is cut off from the leader now learns of the change from the drives that it writes
	// to.
	if err := s.cluster.ConfirmSettings(r.Context()); err != nil {
		return nil, err
	}
	return s.status(r)
}

func (s service) confirmJump(r *http.Request, q *adminapi.ConfirmJumpRequest) (*adminapi.Clock, error) {
	const op = "clock.confirmJump"
	if q.Time.IsZero() {
		return nil, errs.E(op, errs.Invalid, `"time" must confirm the current time`)
	}
	if err := s.checkClock(op); err != nil {
		return nil, err
	}
	if difference := time.Since(q.Time).Abs(); difference > wallclock.Tolerance {
		return nil, errs.E(op, errs.Precondition,
			"the server's clock differs from the confirmed time by "+wallclock.Format(difference)+"; correct the clock first")
	}

	worker := s.Engine.Healer.Parts.Aging
	delay := worker.Delay()
	if err := worker.ConfirmJump(r.Context()); err != nil {
		return nil, err
	}
	s.Logger.Warn("an operator confirmed a jump of the clock for lifecycle rules", "jump", delay.Round(time.Second))
	return s.status(r)
}

// findings reports the lock time and the lifecycle time only if the wall clock, with which they are
// compared, is not in doubt.
func (s service) findings() (list []admin.Finding) {
	clock := s.cluster.CheckClock()
	switch {
	case clock.IsBehind():
		return []admin.Finding{doctor.SlowClock(clock.Problem())}
	case clock.IsWrong():
		return []admin.Finding{doctor.FastClock(clock.Problem())}
	case !s.cluster.ClocksAgree():
		return []admin.Finding{doctor.ClocksDisagree()}
	}

	if lead := time.Until(s.locks.Now()); lead > wallclock.Tolerance {
		list = append(list, doctor.FastLockTime(wallclock.Format(lead)))
	}
	if delay := s.Engine.Healer.Parts.Aging.Delay(); delay > 0 && len(s.Engine.Objects.BucketsWithLifecycle()) > 0 {
		list = append(list, doctor.UnconfirmedClockJump(wallclock.Format(delay)))
	}
	return list
}
