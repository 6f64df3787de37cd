package ops

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

const (
	auditWait = time.Minute // how long a request waits for an audit
	// auditTTL is how long the result of an audit that outlasted its request stays available.
	auditTTL = 15 * time.Minute
	// While the answer is unknown, as it is just after a drive has returned, a request gathers the facts
	// again every unknownPause, for up to unknownWait.
	unknownWait  = 15 * time.Second
	unknownPause = 500 * time.Millisecond
)

// factSource is the part of the engine that Removals uses.
type factSource interface {
	DriveFacts(ctx context.Context) *safety.Facts
	Audit(ctx context.Context, f *safety.Facts, without []uint16) *health.Audit
	Returns(num uint16) uint64
}

// Removals gathers the facts for taking drives out of service.
//
// After a long outage, an audit of the records that await repair can take longer than a request may
// wait. If the drives are offline, the audit then continues, and a later request uses its result. That
// is sound because a write cannot depend on a drive that has been offline since before the write began.
type Removals struct {
	source     factSource
	uncompared func(context.Context) health.Outstanding
	jobs       chan *auditJob
	long       *auditJob // the last audit that outlasted its request; used only by Facts
}

// auditJob is one audit.
type auditJob struct {
	facts  safety.Facts
	drives []uint16
	state  string // fingerprint of the conditions under which the result is valid

	ctx    context.Context
	cancel context.CancelFunc
	// checked counts the records that the audit has reached.
	checked atomic.Int64
	done    chan struct{} // closed when the fields below are set
	result  *health.Audit
	ended   time.Time
}

// NewRemovals returns a Removals. Call Run to start it. The function uncompared is Health.Uncompared,
// or nil in a standalone server.
func NewRemovals(source factSource, uncompared func(context.Context) health.Outstanding) *Removals {
	return &Removals{source: source, uncompared: uncompared, jobs: make(chan *auditJob)}
}

// Run executes audits, one at a time, until ctx is done.
func (r *Removals) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-r.jobs:
			stop := context.AfterFunc(ctx, j.cancel)
			j.result = r.source.Audit(j.ctx, &j.facts, j.drives)
			j.ended = time.Now()
			stop()
			j.cancel()
			close(j.done)
		}
	}
}

// Facts implements admin.Config.SafetyFacts. It must not be called concurrently.
func (r *Removals) Facts(ctx context.Context, drives []uint16, loss safety.Loss) *safety.Facts {
	for until := time.Now().Add(unknownWait); ; {
		f := r.source.DriveFacts(ctx)
		if f.Layout == nil {
			return f
		}
		if r.uncompared != nil {
			all := r.uncompared(ctx)
			f.Outstanding.Behind = append(f.Outstanding.Behind, all.Behind...)
			f.Outstanding.Damaged = append(f.Outstanding.Damaged, all.Damaged...)
		}
		long := r.long
		f.Audit = r.audit(ctx, f, drives)
		if r.long == nil && long.produced(f.Audit) {
			return f // Another audit would outlast this request too, and hide the obstacle.
		}

		v := safety.Decide(f, drives, loss)
		passing := v.Answer == safety.Unknown || v.Answer == safety.Safe && v.Weakens != "" && v.Margin.Behind > 0
		if !passing || time.Now().After(until) || !retry.Sleep(ctx, unknownPause) {
			return f
		}
	}
}

// audit returns the result of an audit, which is incomplete if it takes longer than auditWait.
func (r *Removals) audit(ctx context.Context, f *safety.Facts, drives []uint16) *health.Audit {
	ctx, cancel := context.WithTimeout(ctx, auditWait)
	defer cancel()
	state := fmt.Sprint(drives, f.Online, f.Rebuilding)
	for _, d := range f.Layout.Drives() {
		state += fmt.Sprint(" ", r.source.Returns(d.Num))
	}
	if r.long != nil && (r.long.state != state || r.long.expired()) {
		r.long.cancel()
		r.long = nil
	}
	j := r.long
	if j == nil {
		j = &auditJob{facts: *f, drives: drives, state: state, done: make(chan struct{})}
		j.ctx, j.cancel = context.WithCancel(heal.WithAuditProgress(context.Background(), &j.checked))
		select {
		case r.jobs <- j:
		case <-ctx.Done():
			j.cancel()
			return &health.Audit{Without: drives}
		}
	}
	select {
	case <-j.done:
		if a := j.result; !a.Complete || a.Dependent.Count+a.Unverified.Count+len(a.Silent) > 0 {
			r.long = nil // Healing may have removed the obstacle by the next request.
		}
		return j.result
	case <-ctx.Done():
	}
	abandoned := r.long == nil && errors.Is(ctx.Err(), context.Canceled)
	if abandoned || slices.ContainsFunc(drives, func(num uint16) bool { return f.Online[num] }) {
		j.cancel()
		return &health.Audit{Without: drives}
	}
	r.long = j
	return &health.Audit{Without: drives, Progress: max(j.checked.Load(), 1)}
}

// produced reports whether j has finished with the result a. j may be nil.
func (j *auditJob) produced(a *health.Audit) bool {
	if j == nil {
		return false
	}
	select {
	case <-j.done:
		return j.result == a
	default:
		return false
	}
}

func (j *auditJob) expired() bool {
	select {
	case <-j.done:
		return time.Since(j.ended) > auditTTL
	default:
		return false
	}
}
