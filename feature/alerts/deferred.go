package alerts

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

// This file retries the recipients that a mail server has deferred with a 4xx reply, while others got
// the message. They are left out of the target's messages until a retry has brought them up to date.

// deferralGrace is how long a deferral causes no finding, because greylisting is normal.
const deferralGrace = 30 * time.Minute

// deferral is the status of a target's deferred recipients. Copies of the state share it, so a change
// must replace it.
type deferral struct {
	Recipients []int     // indexes into the target's recipients
	Since      time.Time // when the first of them was deferred
	Error      string    // the cause of their last failure
	// Rejected is the error that remains once they have caught up. It concerns other recipients.
	Rejected string `json:",omitempty"`

	// These fields are like those of delivery, for the last list that all of the recipients got.
	Marks  []string  `json:",omitempty"`
	Missed []string  `json:",omitempty"`
	At     time.Time `json:",omitzero"`
}

// deferred returns the indexes of the deferred recipients.
func (d delivery) deferred() []int {
	if d.Deferral == nil {
		return nil
	}
	return d.Deferral.Recipients
}

// isBrieflyDeferred reports whether the target's error is only a recent deferral.
func (d delivery) isBrieflyDeferred() bool {
	return d.Partial && d.Deferral != nil && d.Deferral.Rejected == "" && time.Since(d.Deferral.Since).Abs() < deferralGrace
}

// without returns a target that omits the given recipients, unless no other would remain.
func (t target) without(recipients []int) target {
	if t.mail == nil || len(recipients) == 0 {
		return t
	}
	for i := range t.mail.to {
		if !slices.Contains(recipients, i) {
			t.only = append(t.only, i)
		}
	}
	return t
}

// recordDeferral updates d after a message with the given marks has reached other recipients than the
// deferred ones. d must still have the previous marks.
func (s *state) recordDeferral(d *delivery, marks []string, r *rejection) {
	if d.Deferral == nil && len(r.Deferred) == 0 {
		return
	}
	next := deferral{Since: time.Now().UTC(), Marks: d.Marks, At: d.At}
	if d.Deferral != nil {
		next = *d.Deferral
	}
	next.Recipients = slices.Compact(slices.Sorted(slices.Values(slices.Concat(next.Recipients, r.Deferred))))
	next.Missed = s.addMissed(delivery{Marks: next.Marks, Missed: union(next.Missed, d.Missed)}, marks)
	next.Rejected = r.Rejected
	if len(r.Deferred) > 0 {
		next.Error = r.Cause
	}
	d.Deferral = &next
	d.Error = cmp.Or(d.Error, next.Error)
	d.Partial = true
}

// retryDeferred sends the newest list to the deferred recipients of a target, if that is due. The
// caller holds mu.
func (s *Service) retryDeferred(ctx context.Context, t target) {
	a := s.attempts.of(t)
	last := s.state.Deliveries[t.id]
	if last.Deferral == nil {
		a.deferredFailures = 0
		return
	}
	if a.inFlight || time.Now().Before(a.deferredNotBefore) {
		return
	}

	view := s.state.viewFor(t, s.targets.Load(), func(target, delivery) bool { return true })
	for i := range view.Problems {
		p := &view.Problems[i]
		p.muted = isAboutDelivery(p.Code)
		if p.isEnding() && overlap(p.marks(), last.Deferral.Missed) {
			p.Absent = 0 // The others know of the problem, so its return would cause no message.
		}
	}
	m, _ := s.compose(view, delivery{Marks: last.Deferral.Marks, Missed: last.Deferral.Missed, At: last.Deferral.At})
	if m.Kind == "" {
		m = s.testMessage(t)
	}

	t.only = last.Deferral.Recipients
	a.inFlight = true
	s.running.Go(func() {
		_, err := s.deliver(ctx, t, &m)
		if ctx.Err() != nil && !isDelivered(err) {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		a.inFlight = false
		delay := retry.Backoff{First: time.Minute, Max: maxRetryDelay}.Delay(a.deferredFailures)
		if r := rejectionIn(err); r.Rejected == "" {
			delay = max(delay, r.pause())
		}
		a.deferredNotBefore = time.Now().Add(delay - checkMargin)
		a.deferredFailures++
		s.state.updateDelivery(t.id, func(d *delivery) { d.recordRetry(t.only, err) })
		if isDelivered(err) {
			s.Logger.Info("sent an alert to deferred recipients", "target", t.name, "kind", m.Kind)
		}
		wake(s.changed)
		wake(s.delivered)
	})
}

// recordRetry updates d with the result of a retry for the given recipients.
func (d *delivery) recordRetry(tried []int, err error) {
	if d.Deferral == nil {
		return
	}
	next := *d.Deferral
	r := rejectionIn(err)
	if isDelivered(err) || r.Rejected != "" { // Otherwise, all of them remain deferred.
		next.Recipients = slices.DeleteFunc(slices.Clone(next.Recipients), func(i int) bool {
			return slices.Contains(tried, i) && !slices.Contains(r.Deferred, i)
		})
	}
	next.Rejected = cmp.Or(r.Rejected, next.Rejected)
	if err != nil {
		next.Error = errs.Public(err)
	}

	d.Deferral = &next
	text := next.Error
	if len(next.Recipients) == 0 {
		d.Deferral = nil
		text = next.Rejected
	}
	if d.Partial { // Otherwise, the error concerns the whole target.
		d.Error = text
		d.Partial = text != ""
	}
}
