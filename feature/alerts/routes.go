package alerts

import (
	"cmp"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
)

// Tests are limited, so that stolen keys cannot use up a service's quota of messages.
const (
	testBurst = 10
	testEvery = 30 * time.Minute
)

// Module returns the feature. The server must also call Run, once Config.Diagnose works.
func (s *Service) Module() feature.Module {
	return feature.Module{
		Name:     "alerts",
		Findings: s.findings,
		Routes: []admin.Route{
			// Returns the alert targets of the responding node, with their last deliveries, but
			// without their URLs.
			admin.Get("alerts", "admin:GetStatus", s.status),
			// Sends a test message to each alert target, and a heartbeat unless a problem has
			// stopped it. It responds with 200 even if a target fails. Errors: 412 if the node has
			// no targets, and 503 after 10 tests, of which one is regained every 30 minutes.
			admin.Post("alerts/test", "admin:TestNotificationTarget", s.test),
			// Returns the findings that have lasted long enough for an alert, also if no alerts are
			// configured: the current ones, and then up to 200 past ones, newest first. A problem that has
			// returned has one entry for each period.
			admin.Get("findings/history", "admin:GetStatus", s.history),
		},
	}
}

func (s *Service) status(*http.Request) (*adminapi.AlertStatus, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	status := &adminapi.AlertStatus{Deployment: s.Name, Targets: []adminapi.AlertTarget{}}
	for _, t := range s.targets.Load().list {
		d := s.state.Deliveries[t.id]
		status.Targets = append(status.Targets, adminapi.AlertTarget{
			Name:          t.name,
			Kind:          t.kind,
			LastDelivered: feature.OptionalTime(d.At.Truncate(time.Second)),
			LastTested:    feature.OptionalTime(d.Tested.Truncate(time.Second)),
			Error:         d.Error,
		})
	}
	return status, nil
}

func (s *Service) history(*http.Request) (*adminapi.FindingHistory, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	history := &adminapi.FindingHistory{Findings: []adminapi.FindingRecord{}}
	for _, r := range combine(records(s.state.raised(), now()), isSamePeriod) {
		history.Findings = append(history.Findings, r.FindingRecord)
	}
	for _, r := range slices.Backward(s.state.History) {
		history.Findings = append(history.Findings, r.FindingRecord)
	}
	return history, nil
}

func (s *Service) test(r *http.Request, _ *struct{}) (*adminapi.AlertTestResults, error) {
	const op = "alerts.test"
	targets := s.targets.Load().list
	if len(targets) == 0 {
		return nil, errs.E(op, errs.Precondition, "no alerts are configured: start the server with OSTRAKA_ALERT_URL or --alert-url-file")
	}
	if !s.tests.Allow() {
		return nil, errs.E(op, errs.Unavailable, "too many test messages were sent: wait 30 minutes, or restart the server")
	}
	o, complete := s.diagnose(r.Context())

	s.mu.Lock()
	isHealthy := complete && !s.state.isHeartbeatStopped(s.targets.Load()) && !s.state.wouldStopHeartbeat(o)
	messages := make([]adminapi.AlertMessage, len(targets))
	for i, t := range targets {
		messages[i] = s.testMessage(t)
	}
	s.mu.Unlock()

	results := make([]adminapi.AlertTestResult, len(targets))
	var sending sync.WaitGroup
	for i, t := range targets {
		results[i] = adminapi.AlertTestResult{Name: t.name, Kind: t.kind}
		if t.kind == kindHeartbeat && !isHealthy {
			results[i].Result = adminapi.AlertSkipped
			continue
		}
		sending.Go(func() { s.testTarget(r, t, &messages[i], &results[i]) })
	}
	sending.Wait()
	return &adminapi.AlertTestResults{Targets: results}, nil
}

func (s *Service) testTarget(r *http.Request, t target, m *adminapi.AlertMessage, result *adminapi.AlertTestResult) {
	own, err := s.deliver(r.Context(), t, m)
	switch {
	case err != nil:
		result.Result = adminapi.AlertFailed
	case own != nil:
		result.Result = adminapi.AlertRelayed
	default:
		result.Result = adminapi.AlertDelivered
	}
	if cause := cmp.Or(err, own); cause != nil {
		result.Error = errs.Public(cause)
	}
	if r.Context().Err() != nil { // A caller that disconnects has not shown that the target fails.
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recordResult(t, m, nil, own, err)
	if isDelivered(err) {
		s.state.updateDelivery(t.id, func(d *delivery) { d.Tested = time.Now().UTC() })
	}
}
