package alerts

import (
	"context"
	"slices"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
)

const (
	// maxRetryDelay is the longest pause after a failure, unless the service's response requires a
	// longer one.
	maxRetryDelay = 5 * time.Minute
	// checkMargin shortens each pause, so that the next attempt does not miss its check.
	checkMargin = checkEvery / 2
)

// attempt schedules this node's deliveries to one target.
type attempt struct {
	inFlight  bool
	failures  int
	notBefore time.Time

	// These fields schedule the retries for deferred recipients.
	deferredFailures  int
	deferredNotBefore time.Time
}

// attempts holds the schedules by target ID.
type attempts map[string]*attempt

func (all attempts) of(t target) *attempt {
	if all[t.id] == nil {
		all[t.id] = &attempt{}
	}
	return all[t.id]
}

// isAboutDelivery reports whether a code concerns the alerts or the heartbeat themselves.
func isAboutDelivery(code string) bool {
	return code == doctor.AlertsFailing || code == doctor.HeartbeatFailing
}

// findingOf returns the finding for a target whose last attempt has failed.
func findingOf(t target, d delivery) doctor.Finding {
	switch {
	case t.kind == kindHeartbeat:
		return doctor.FailingHeartbeat(d.Error)
	case d.Partial:
		return doctor.FailingRecipients(t.name, d.Error)
	}
	return doctor.FailingAlerts(t.name, d.Error)
}

// isPaused reports whether the service's last response forbids an attempt. It ignores a pause that
// a wrong clock has made too long.
func (d delivery) isPaused() bool {
	left := time.Until(d.NotBefore)
	return left > 0 && left <= maxPause
}

// viewFor returns a copy of the state for a message to t. It mutes each problem about deliveries
// that the message's arrival would disprove, that has ended, or that is new to t and does not pass
// isCertain.
func (s *state) viewFor(t target, all *Targets, isCertain func(failing target, d delivery) bool) *state {
	view := *s
	view.Problems = slices.Clone(view.Problems)
	for i := range view.Problems {
		p := &view.Problems[i]
		p.muted = isAboutDelivery(p.Code) && !slices.ContainsFunc(all.list, func(failing target) bool {
			d := s.Deliveries[failing.id]
			switch {
			case d.Error == "" || findingOf(failing, d).Summary != p.Summary:
				return false
			case failing.id == t.id:
				return d.Partial
			}
			return isCertain(failing, d) || !s.Deliveries[t.id].isNew(p.key())
		})
	}
	return &view
}

// compose is like state.compare, and adds the deployment's name and address.
func (s *Service) compose(view *state, last delivery) (m adminapi.AlertMessage, marks []string) {
	m, marks = view.compare(last, now())
	m.Deployment = s.Name
	m.HealthURL = s.HealthURL
	return m, marks
}

// testMessage returns a test message with the current list. The caller holds mu.
func (s *Service) testMessage(t target) adminapi.AlertMessage {
	m, _ := s.compose(s.state.viewFor(t, s.targets.Load(), func(target, delivery) bool { return true }), delivery{})
	m.Kind = adminapi.AlertTest
	for i := range m.Findings {
		m.Findings[i].New = false
	}
	return m
}

// startDelivery sends the newest list to a target, if that is due. justFailed is the ID of a target
// whose attempt has failed at this moment, if any. The caller holds mu.
//
// One network outage makes all targets fail, and ends for all at once. The first message afterward
// must not report the others from their old errors, so a failure is announced only right after it
// has occurred again, or if the service has rejected the message.
func (s *Service) startDelivery(ctx context.Context, t target, justFailed string) {
	a := s.attempts.of(t)
	if a.inFlight {
		return
	}
	s.state.endIncidentalFailure(t, s.targets.Load(), now())
	last := s.state.Deliveries[t.id]
	isFailing := last.Error != "" && !last.Partial
	if !isFailing { // A test may have succeeded, also on another node.
		a.failures = 0
		a.notBefore = time.Time{}
	}

	isCertain := func(failing target, d delivery) bool { return failing.id == justFailed || d.Partial || d.isPaused() }
	m, marks := s.compose(s.state.viewFor(t, s.targets.Load(), isCertain), last)
	if time.Now().Before(a.notBefore) || last.isPaused() {
		if m.Kind != "" { // Its problems may clear before the next attempt.
			s.state.updateDelivery(t.id, func(d *delivery) {
				d.Missed = s.state.addMissed(*d, marks)
				d.Incidental = d.Incidental && len(d.Missed) == 0
			})
		}
		return
	}
	if m.Kind == "" {
		isMessageNear := slices.ContainsFunc(s.state.raised(), func(p problem) bool { return p.isEnding() && overlap(p.marks(), last.Missed) })
		if !isFailing || last.Incidental || isMessageNear {
			return
		}
		m = s.testMessage(t) // Only a message can show that the target works again.
	}
	a.notBefore = time.Now().Add(retry.Backoff{First: checkEvery, Max: maxRetryDelay}.Delay(a.failures) - checkMargin)
	a.failures++
	s.start(ctx, t.without(last.deferred()), &m, marks)
}

// endIncidentalFailure discards a target's incidental error if no message is left to retry. Other
// incidental errors do not count as a reason for one, or two targets would wait for each other.
func (s *state) endIncidentalFailure(t target, all *Targets, now time.Time) {
	last := s.Deliveries[t.id]
	if !last.Incidental {
		return
	}
	view := s.viewFor(t, all, func(_ target, d delivery) bool { return !d.Incidental })
	if m, _ := view.compare(last, now); m.Kind == "" {
		s.updateDelivery(t.id, func(d *delivery) {
			d.Error = ""
			d.Incidental = false
		})
	}
}

// start delivers a message or a heartbeat in the background. The caller holds mu.
func (s *Service) start(ctx context.Context, t target, m *adminapi.AlertMessage, marks []string) {
	a := s.attempts.of(t)
	a.inFlight = true
	postponed := s.state.postponedMarks(t.id, marks) // Their problems may clear during the delivery.
	s.running.Go(func() {
		own, err := s.deliver(ctx, t, m)
		if ctx.Err() != nil && !isDelivered(err) {
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		a.inFlight = false
		s.recordResult(t, m, marks, own, err)
		if isDelivered(err) {
			s.recordDelivery(t, m, marks, postponed)
			return
		}
		for _, other := range s.targets.Load().withoutHeartbeat() {
			if other.id != t.id && s.coordinates() {
				s.startDelivery(ctx, other, t.id)
			}
		}
	})
}

// postponedMarks returns the marks that a target has missed, and that a message with the given marks
// omits because their problems are ending. A later message reports those problems.
func (s *state) postponedMarks(id string, marks []string) (postponed []string) {
	missed := s.Deliveries[id].Missed
	for _, p := range s.raised() {
		for _, mark := range p.marks() {
			if slices.Contains(missed, mark) && !slices.Contains(marks, mark) {
				postponed = append(postponed, mark)
			}
		}
	}
	return postponed
}

// recordDelivery records that a target has accepted a list or a heartbeat. The postponed marks remain
// missed. The caller holds mu.
func (s *Service) recordDelivery(t target, m *adminapi.AlertMessage, marks, postponed []string) {
	s.state.updateDelivery(t.id, func(d *delivery) {
		d.Marks = marks
		d.Missed = postponed
		d.At = time.Now().UTC()
	})
	if t.kind != kindHeartbeat {
		s.Logger.Info("sent an alert", "target", t.name, "kind", m.Kind, "findings", len(m.Findings))
	}
}

// recordResult records whether a target works, given the results of deliver for a message with the
// given marks. The caller holds mu.
func (s *Service) recordResult(t target, m *adminapi.AlertMessage, marks []string, own, err error) {
	var text string
	if err != nil {
		text = errs.Public(err)
	}
	if err != nil && s.state.Deliveries[t.id].Error != text {
		s.Logger.Warn("failed to deliver an alert or heartbeat; will retry", "target", t.name, "err", text)
	}
	if err == nil && own != nil && t.kind != kindHeartbeat {
		s.Logger.Info("another node delivered an alert that this node could not", "target", t.name, "err", errs.Public(own))
	}

	r := rejectionIn(err)
	s.state.updateDelivery(t.id, func(d *delivery) {
		wasIncidental := d.Error == "" || d.Incidental
		d.Error = text
		d.Partial = r.Partial
		d.Incidental = false
		d.NotBefore = time.Time{}
		if t.kind == kindHeartbeat {
			return
		}
		if isDelivered(err) {
			s.state.recordDeferral(d, marks, r)
			return
		}
		d.Missed = s.state.addMissed(*d, marks)
		d.Incidental = wasIncidental && !r.Lasting && m.Kind != adminapi.AlertTest && len(d.Missed) == 0
		if pause := r.pause(); pause > 0 {
			d.NotBefore = time.Now().UTC().Add(pause)
		}
	})
	wake(s.changed)
	wake(s.delivered)
}

// addMissed returns the value of d.Missed after a message with the given marks has failed, or was
// withheld by a pause.
func (s *state) addMissed(d delivery, marks []string) []string {
	missed := slices.Clone(d.Missed)
	for _, p := range s.raised() {
		for _, mark := range p.marks() {
			if !isAboutDelivery(p.Code) && slices.Contains(marks, mark) && d.isNew(mark) && !slices.Contains(missed, mark) {
				missed = append(missed, mark)
			}
		}
	}
	return missed[max(len(missed)-maxProblems, 0):]
}
