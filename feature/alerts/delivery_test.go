package alerts

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// runTest sends a test message from the last node, which is not the coordinator of a cluster.
func (s *site) runTest() {
	s.Helper()
	if _, err := s.nodes[len(s.nodes)-1].service.test(httptest.NewRequest("POST", "/", nil), nil); err != nil {
		s.Fatal(err)
	}
}

func TestInternetOutageCausesNoMessage(t *testing.T) {
	everywhere(t, twoTargets, func(s *site) {
		step := time.Duration(len(s.nodes)) * 35 * time.Second // A cluster takes longer to simulate.
		// The steps let the outage end at different phases of the heartbeat and of the retries.
		for outage := 2 * time.Minute; outage < 16*time.Minute; outage += step {
			s.setBroken("a.test", "b.test", "heartbeat.test")
			s.pass(outage)
			s.setBroken()
			if s.heartbeatsIn(heartbeatEvery+time.Second) == 0 {
				s.Fatalf("after an outage of %v, the heartbeat did not resume", outage)
			}
			s.expect(10 * time.Minute)
			s.expectAt("b.test")
			s.expectFindings()
		}
	})
}

func TestProblemDuringAnInternetOutageIsSentAlone(t *testing.T) {
	everywhere(t, twoTargets, func(s *site) {
		s.setBroken("a.test", "b.test", "heartbeat.test")
		s.pass(promised)
		s.report(offline(7))
		s.pass(20 * time.Minute)
		s.setBroken()
		s.expect(time.Hour, "changed +DRIVE_OFFLINE/7")
		s.expectAt("b.test", "changed +DRIVE_OFFLINE/7")
		s.expectFindings()
	})
}

func TestBrokenTargetIsReportedAndLearnsWhatItMissed(t *testing.T) {
	everywhere(t, twoTargets, func(s *site) {
		s.setBroken("b.test")
		s.report(offline(7))
		s.expect(10*time.Minute, "changed +DRIVE_OFFLINE/7", "changed DRIVE_OFFLINE/7 +ALERTS_FAILING")
		s.retire(7)
		s.report()
		s.expect(promised, "changed ALERTS_FAILING -DRIVE_OFFLINE/7")

		s.change(func() { s.attempts = 0 })
		if n := s.heartbeatsIn(time.Hour); n != 60 || s.attempts > n+13*len(s.nodes) {
			s.Errorf("got %d heartbeats and %d attempts in an hour", n, s.attempts)
		}
		s.expectFindings(doctor.AlertsFailing)
		s.setBroken()
		s.expect(time.Hour)
		s.expectAt("b.test", "cleared -DRIVE_OFFLINE/7")
		s.expectFindings()

		s.setBroken("b.test")
		s.runTest()
		s.expect(10*time.Minute, "test", "changed +ALERTS_FAILING")
		s.setBroken()
		s.expect(time.Hour)
		s.expectAt("b.test", "test")
		s.expectFindings()
	})
}

func TestUndeliveredMessageStopsTheHeartbeatAfterItsProblemHasEnded(t *testing.T) {
	for want, f := range map[string]doctor.Finding{
		"cleared -MEMORY_LOW":  warning(doctor.MemoryLow, "Little memory."),
		"changed +NODE_JOINED": {Code: doctor.NodeJoined, Severity: doctor.Info, Event: "1"},
	} {
		everywhere(t, oneTarget, func(s *site) {
			s.setBroken("a.test")
			s.report(f)
			s.pass(promised)
			s.report()
			if n := s.heartbeatsIn(2 * time.Hour); n != 0 {
				s.Errorf("%s: got %d heartbeats", f.Code, n)
			}
			s.setBroken()
			s.expect(maxRetryDelay+checkEvery, want)
			if n := s.heartbeatsIn(promised); n != 5 {
				s.Errorf("%s: got %d heartbeats in five minutes after the delivery", f.Code, n)
			}
		})
	}
}

// missTwoProblems lets the message about MEMORY_LOW and X fail. It repairs the target while
// MEMORY_LOW is ending.
func (s *site) missTwoProblems() {
	lasting := warning("X", "It fails.")
	s.setBroken("a.test")
	s.report(warning(doctor.MemoryLow, "Little memory."), lasting)
	s.pass(raiseAfter + checkEvery)
	s.report(lasting)
	s.pass(2 * checkEvery)
	s.setBroken()
}

func TestMissedProblemThatIsEndingSurvivesAnotherMessage(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		s.missTwoProblems()
		s.expect(2*time.Minute, "changed +X")
		s.expect(2*time.Hour, "changed X -MEMORY_LOW")
		s.report()
		s.expect(2*time.Hour, "cleared -X")
	})
}

func TestMissedProblemThatClearsDuringAnotherDeliveryIsSent(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.missTwoProblems()
		n := s.nodes[0]
		accept := make(chan struct{})
		n.service.mu.Lock()
		n.service.send = func(ctx context.Context, t target, m *adminapi.AlertMessage) error {
			<-accept
			return n.send(ctx, t, m)
		}
		n.service.mu.Unlock()

		s.pass(clearAfter)
		close(accept)
		s.expect(2*time.Hour, "changed +X", "changed X -MEMORY_LOW")
	})
}

func TestMissedConsequenceDoesNotStopTheHeartbeatAfterAPartialDelivery(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		consequence := warning(doctor.WorkStalled, "It stalls.")
		consequence.FollowsFrom = doctor.DriveOffline
		s.reject("a.test", &rejection{Cause: "recipient 2", Partial: true})
		s.report(offline(7))
		s.pass(time.Hour)

		s.setBroken("a.test")
		s.report(offline(7), offline(8), consequence)
		s.pass(raiseAfter + checkEvery)
		s.report(offline(7), offline(8))
		s.pass(2 * checkEvery)
		s.setBroken()
		s.pass(promised)
		if n := s.heartbeatsIn(time.Hour); n != 60 {
			s.Errorf("got %d heartbeats in an hour, want 60", n)
		}
	})
}

func TestMissedChangeIsSentOnceAfterItHasExpired(t *testing.T) {
	everywhere(t, twoTargets, func(s *site) {
		joined := doctor.Finding{Code: doctor.NodeJoined, Severity: doctor.Info, Summary: "Node n9 has joined.", Event: "1"}
		s.setBroken("a.test")
		s.report(joined, warning(doctor.MemoryLow, "Little memory."))
		s.pass(promised)
		s.report()
		s.pass(2 * flapWindow)
		s.change(func() {
			clear(s.messages)
			s.texts = nil
		})

		s.setBroken()
		s.expect(2*time.Hour, "changed +NODE_JOINED -MEMORY_LOW")
		s.expectAt("b.test")
		text := s.sentTexts()[0]
		if want := "New: Node n9 has joined. It was noticed at "; !strings.Contains(text, want) {
			s.Errorf("got %q, want it to contain %q", text, want)
		}
	})
}

func TestFailingHeartbeatIsReportedOnlyWhileItLasts(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		for range 2 {
			s.reject("heartbeat.test", &rejection{Cause: "404", Lasting: true, Gone: true})
			if n := s.callsIn(10*time.Minute, "heartbeat.test"); n != 10 {
				s.Errorf("got %d attempts in ten minutes", n)
			}
			s.expect(0, "changed +HEARTBEAT_FAILING")
			s.reject("heartbeat.test", nil)
			s.expect(2 * time.Hour)
		}
	})
}

func TestRejectionsPauseTheAttemptsOfAllNodes(t *testing.T) {
	for want, r := range map[int]*rejection{
		3: {Cause: "404", Lasting: true, Gone: true},
		9: {Cause: "429", RetryAfter: 20 * time.Minute},
	} {
		everywhere(t, oneTarget, func(s *site) {
			s.reject("a.test", r)
			s.report(offline(7))
			if n := s.callsIn(3*time.Hour, "a.test"); n != want {
				s.Errorf("%s: got %d attempts in three hours, want %d", r.Cause, n, want)
			}
			s.pass(10 * time.Minute)
			s.reject("a.test", nil)
			s.runTest()
			s.expect(2*checkEvery, "test DRIVE_OFFLINE/7", "changed +DRIVE_OFFLINE/7")
		})
	}
}

func TestProblemThatEndsDuringAPauseIsSentAfterIt(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		s.reject("a.test", &rejection{Cause: "429", RetryAfter: maxPause})
		s.runTest()
		s.reject("a.test", nil)
		s.report(warning(doctor.MemoryLow, "Little memory."))
		s.pass(10 * time.Minute)
		s.report()
		if n := s.heartbeatsIn(40 * time.Minute); n != 0 {
			s.Errorf("got %d heartbeats, although no target has accepted the message", n)
		}
		s.expect(20*time.Minute, "cleared -MEMORY_LOW")
		if n := s.heartbeatsIn(promised); n != 5 {
			s.Errorf("got %d heartbeats in five minutes after the delivery", n)
		}
	})
}

func TestChangedURLIsTriedAtOnce(t *testing.T) {
	simulate(t, 1, "https://b.test/", func(s *site) {
		s.reject("b.test", &rejection{Cause: "404", Lasting: true})
		s.report(offline(7))
		s.pass(10 * time.Minute)
		n := s.nodes[0]
		n.stop()
		n.settings.AlertURLs = config.URLs{oneTarget}
		n.start()
		s.expect(checkEvery, "changed +DRIVE_OFFLINE/7")
	})
}

func TestRemainingRecipientsGetNoRepeats(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		if n := s.coordinator(); len(s.nodes) > 1 {
			s.change(func() { n.blocked = true })
		}
		s.reject("a.test", &rejection{Cause: "recipient 2", Partial: true})
		s.report(offline(7))
		s.expect(3*time.Hour, "changed +DRIVE_OFFLINE/7", "changed DRIVE_OFFLINE/7 +ALERTS_FAILING")
		s.expectFindings(doctor.AlertsFailing)
		if n := s.heartbeatsIn(promised); n != 5 {
			s.Errorf("got %d heartbeats in five minutes", n)
		}
		s.reject("a.test", nil)
		s.runTest()
		s.expect(time.Hour, "test DRIVE_OFFLINE/7 ALERTS_FAILING")
		s.expectFindings()
	})
}
