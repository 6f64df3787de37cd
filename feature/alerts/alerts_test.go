package alerts

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
)

const (
	oneTarget  = "https://a.test/"
	twoTargets = "https://a.test/ https://b.test/"
	promised   = 5 * time.Minute
	day        = 24 * time.Hour
)

// everywhere runs a test on a standalone server and on a cluster.
func everywhere(t *testing.T, urls string, test func(*site)) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			simulate(t, nodes, urls, func(s *site) {
				s.expect(20 * time.Minute)
				test(s)
			})
		})
	}
}

func TestFailureAndReplacementCauseOneMessageEach(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		s.report(offline(7))
		s.expect(2 * time.Minute)
		s.expect(promised-2*time.Minute, "changed +DRIVE_OFFLINE/7")
		s.expect(time.Hour)

		s.report(offline(7), offline(8))
		s.expect(promised, "changed DRIVE_OFFLINE/7 +DRIVE_OFFLINE/8")
		s.retire(7)
		s.report(offline(8))
		s.expect(promised, "changed DRIVE_OFFLINE/8 -DRIVE_OFFLINE/7")
		s.retire(8)
		s.report()
		s.expect(promised, "cleared -DRIVE_OFFLINE/8")
		s.expect(time.Hour)
	})
}

func TestNewTargetGetsNoAlertForAProblemThatIsEnding(t *testing.T) {
	for name, c := range map[string]struct {
		replaced bool
		later    []doctor.Finding // reported a minute after the target was added
		want     []string
	}{
		"replaced":      {replaced: true},
		"offline again": {later: []doctor.Finding{offline(7)}, want: []string{"changed +DRIVE_OFFLINE/7"}},
		"may recur":     {want: []string{"changed +DRIVE_OFFLINE/7"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, "https://b.test/", func(s *site) {
				s.report(offline(7))
				s.pass(promised)
				s.expectAt("b.test", "changed +DRIVE_OFFLINE/7")
				if c.replaced {
					s.retire(7)
				}
				s.report()

				n := s.nodes[0]
				n.stop()
				n.settings.AlertURLs = config.URLs{twoTargets}
				n.start()
				s.expect(time.Minute)

				s.report(c.later...)
				s.expect(promised, c.want...)
				if c.replaced {
					s.expectAt("b.test", "cleared -DRIVE_OFFLINE/7")
				}
			})
		})
	}
}

func TestIdleWeekSendsNothingAndUsesNoDrive(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.report(doctor.Finding{Code: doctor.NotVerified, Severity: doctor.Info})
		if n := s.accessesIn(7 * day); n != 0 {
			s.Errorf("the drive was used %d times", n)
		}
		s.expect(0)
	})
}

func TestChangingCountsCauseOnlyTheDailyReminder(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.report(warning("UNKNOWN_CODE", "1 key fails."))
		s.expect(promised, "changed +UNKNOWN_CODE")
		for n := 2; n < 24; n++ {
			s.report(warning("UNKNOWN_CODE", fmt.Sprintf("%d keys have failed for %dh0m.", n, n)))
			if used := s.accessesIn(time.Hour); used != 0 {
				s.Fatalf("the drive was used %d times", used)
			}
		}
		s.expect(0)
		s.expect(2*time.Hour, "reminder UNKNOWN_CODE")
		s.expect(day, "reminder UNKNOWN_CODE")
	})
}

func TestSecondFindingWithTheSameCodeIsNew(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.report(warning("X", "Events to 1 target fail."))
		s.expect(promised, "changed +X")
		s.report(warning("X", "Replication fails."), warning("X", "Events to 2 target fail."))
		s.expect(promised, "changed X +X")
		service := s.nodes[0].service
		service.mu.Lock()
		defer service.mu.Unlock()
		if p := service.state.Problems; p[1].Summary != "Replication fails." {
			s.Errorf("the new problem is %+v, want the one about replication", p[1])
		}
	})
}

func TestWarningThatBecomesAnErrorIsSentOnce(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		expiring := warning(doctor.CertificateExpiring, "It expires.")
		expired := expiring
		expired.Severity = doctor.Error
		s.report(expiring)
		s.expect(promised, "changed +CERTIFICATE_EXPIRING")
		s.report(expired)
		s.expect(promised, "changed +CERTIFICATE_EXPIRING")
		s.report(expiring)
		s.expect(time.Hour)
		s.report(expired)
		s.expect(time.Hour)
	})
}

func TestRelatedProblemsShareAMessage(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		spare := warning(doctor.SparePending, "A drive waits.")
		s.report(offline(7))
		s.pass(45 * time.Second)
		s.report(offline(7), spare)
		s.expect(time.Hour, "changed +DRIVE_OFFLINE/7 +SPARE_PENDING")
		s.retire(7)
		s.report(spare)
		s.pass(45 * time.Second)
		s.report()
		s.expect(time.Hour, "cleared -SPARE_PENDING -DRIVE_OFFLINE/7")
	})
}

func TestFlappingDriveCausesOneMessage(t *testing.T) {
	for _, period := range []struct{ off, on time.Duration }{
		{20 * time.Second, 20 * time.Second},
		{30 * time.Second, 10 * time.Minute},
		{2 * time.Minute, 25 * time.Minute},
		{10 * time.Minute, 3 * time.Minute},
		{10 * time.Minute, 10 * time.Minute},
		{time.Hour, 55 * time.Minute},
	} {
		simulate(t, 1, oneTarget, func(s *site) {
			for start := time.Now(); time.Since(start) < 6*time.Hour; {
				s.report(offline(7))
				s.pass(period.off)
				s.report()
				s.pass(period.on)
			}
			s.expect(0, "changed +DRIVE_OFFLINE/7")
			s.report(warning(doctor.DriveFailing, "Drive 7 keeps failing.", 7))
			s.expect(time.Hour)
			s.retire(7)
			s.report()
			s.expect(promised, "cleared -DRIVE_FAILING/7")
		})
	}
}

func TestFlappingDriveWithAHotSpareCausesOneMessage(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		for range 10 {
			s.report(offline(7), warning(doctor.SparePending, "A drive waits."))
			s.pass(10 * time.Minute)
			s.report()
			s.pass(10 * time.Minute)
		}
		s.expect(0, "changed +DRIVE_OFFLINE/7 +SPARE_PENDING")
		s.expect(flapWindow, "cleared -SPARE_PENDING -DRIVE_OFFLINE/7")
	})
}

func TestReturnedDriveResumesTheHeartbeatBeforeItClears(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		outage := offline(7)
		outage.Severity = doctor.Error
		s.report(outage)
		s.expect(promised, "changed +DRIVE_OFFLINE/7")
		s.report()
		s.expect(promised)
		if n := s.heartbeatsIn(10 * time.Minute); n != 10 {
			s.Errorf("got %d heartbeats in ten minutes", n)
		}
		service := s.nodes[0].service
		service.mu.Lock()
		m, _ := service.state.compare(delivery{}, now())
		service.mu.Unlock()
		if got := m.Findings[0].Summary; got != "Drive 7 is offline. This has stopped, but may recur." {
			s.Errorf("a message would have the summary %q", got)
		}
		s.expect(flapWindow-15*time.Minute, "cleared -DRIVE_OFFLINE/7")
	})
}

func TestIdleServerWithoutTargetsChecksEveryMinute(t *testing.T) {
	everywhere(t, "", func(s *site) {
		s.change(func() { s.diagnoses = 0 })
		s.pass(time.Hour)
		if s.diagnoses != 60 {
			s.Errorf("the doctor ran %d times in an hour", s.diagnoses)
		}
	})
}

func TestProblemThatReturnsAfterClearingStays(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		for range 20 {
			s.report(warning("X", "It fails."))
			s.pass(10 * time.Minute)
			s.report()
			s.pass(10 * time.Minute)
		}
		s.expect(0, "changed +X", "cleared -X", "changed +X")
		s.expect(flapWindow, "cleared -X")
	})
}

func TestRestartDoesNotResolveALastingProblem(t *testing.T) {
	for code, redetectedAfter := range map[string]time.Duration{
		doctor.DriveOffline: 0,
		"UNKNOWN_CODE":      10 * time.Minute,
		doctor.WorkStalled:  2 * time.Hour,
	} {
		everywhere(t, oneTarget, func(s *site) {
			s.report(warning(code, "It fails."))
			s.expect(promised, "changed +"+code)
			for _, n := range s.nodes {
				n.kill()
			}
			s.report()
			for _, n := range s.nodes {
				n.start()
			}
			s.expect(redetectedAfter)
			s.report(warning(code, "It fails."))
			s.expect(time.Hour)
			s.report()
			clearsWithin := promised
			if code == doctor.DriveOffline {
				clearsWithin += flapWindow
			}
			s.expect(clearsWithin, "cleared -"+code)
		})
	}
}

func TestProblemThatARestartFixesClears(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.report(warning(doctor.MemoryLow, "Little memory."))
		s.expect(promised, "changed +MEMORY_LOW")
		s.nodes[0].stop()
		s.report()
		s.nodes[0].start()
		s.expect(defaultWarmUp+promised, "cleared -MEMORY_LOW")
	})
}

func TestRecordedChangesAreSentAtOnceAndOnce(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		first := doctor.UndoWindowEvent{ID: "1", Bucket: "vault", Days: 30, NextDays: 7, Pending: true}.Finding()
		second := first
		second.Event = "2"
		s.report(first)
		s.expect(checkEvery, "changed +UNDO_WINDOW_CHANGED")
		s.report(first, second)
		s.expect(checkEvery, "changed +UNDO_WINDOW_CHANGED")
		for _, n := range s.nodes {
			n.stop()
			n.start()
		}
		s.expect(promised)
		if n := s.heartbeatsIn(10 * time.Minute); n != 10 {
			s.Errorf("got %d heartbeats in ten minutes", n)
		}
		s.report()
		s.expect(2 * time.Hour)
	})
}

func TestRecordedChangeSurvivesAFailingTarget(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.change(func() { s.broken["a.test"] = true })
		s.report(doctor.Finding{Code: "NODE_JOINED", Severity: doctor.Info, Event: "1"})
		s.pass(checkEvery)
		s.report()
		s.change(func() { s.broken["a.test"] = false })
		s.expect(time.Minute, "changed +NODE_JOINED")
	})
}

func TestManyRecordedChangesHideNoProblem(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		var findings []doctor.Finding
		for i := range maxProblems {
			findings = append(findings, doctor.Finding{Code: "NODE_JOINED", Severity: doctor.Info, Event: fmt.Sprint(i)})
		}
		s.report(findings...)
		s.pass(checkEvery)
		s.change(func() { clear(s.messages) })
		s.report(append(findings, offline(7))...)
		s.expect(raiseAfter, "changed +DRIVE_OFFLINE/7")
	})
}

func TestTenantsCauseNoMessageAndKeepTheHeartbeat(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		s.report(doctor.Diagnose(&doctor.Facts{FailingTargets: 1, TenantTargets: 1}).Findings...)
		s.expect(promised)
		if n := s.heartbeatsIn(time.Hour); n != 60 {
			s.Errorf("got %d heartbeats in an hour", n)
		}
		s.expect(0)
	})
}

func TestHeartbeatStopsWhileSomethingIsWrong(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		want := func(when string, heartbeats int) {
			s.Helper()
			if n := s.heartbeatsIn(10 * time.Minute); n != heartbeats {
				s.Errorf("%s: got %d heartbeats in ten minutes, want %d", when, n, heartbeats)
			}
		}
		setHung := func(hung bool) {
			s.change(func() {
				for _, n := range s.nodes {
					n.hung = hung
				}
			})
		}
		want("at first", 10)
		outage := offline(7)
		outage.Severity = doctor.Error
		s.report(outage)
		want("with an error", 0)
		setHung(true)
		want("with a hung diagnosis and an error", 0)
		s.expect(0, "changed +DRIVE_OFFLINE/7")
		setHung(false)
		s.retire(7)
		s.report()
		s.expect(10*time.Minute, "cleared -DRIVE_OFFLINE/7")
		want("afterward", 10)
		setHung(true)
		want("with a hung diagnosis", 0)
	})
}

func TestWarningStopsTheHeartbeatUntilATargetAcceptsIt(t *testing.T) {
	everywhere(t, twoTargets, func(s *site) {
		s.setBroken("a.test", "b.test")
		s.report(warning(doctor.UndoWindowChanging, "It changes."))
		if n := s.heartbeatsIn(time.Hour); n != 0 {
			s.Errorf("got %d heartbeats while no target had the message", n)
		}
		s.setBroken("b.test")
		s.pass(maxRetryDelay + checkEvery)
		if n := s.heartbeatsIn(time.Hour); n != 60 {
			s.Errorf("got %d heartbeats in an hour after one target had accepted the message", n)
		}
	})
}

func TestWarningStopsTheHeartbeatOfAServerWithoutTargets(t *testing.T) {
	simulate(t, 1, " ", func(s *site) {
		s.pass(promised)
		if n := s.heartbeatsIn(promised); n != 5 {
			s.Errorf("got %d heartbeats in five minutes without a warning", n)
		}
		s.report(offline(7))
		if n := s.heartbeatsIn(time.Hour); n != 0 {
			s.Errorf("got %d heartbeats with a warning", n)
		}
	})
}

func TestCrashLoopIsSentOnce(t *testing.T) {
	for _, lifetime := range []time.Duration{20 * time.Second, 2 * time.Minute, 20 * time.Minute} {
		simulate(t, 1, oneTarget, func(s *site) {
			n := s.nodes[0]
			for run := range 20 {
				if got := s.heartbeatsIn(lifetime); got > 0 && lifetime < heartbeatDelay {
					s.Errorf("run %d of %v sent %d heartbeats", run, lifetime, got)
				}
				n.kill()
				n.start()
			}
			s.expect(0, "changed +CRASH_LOOP")
			s.expect(stableAfter+promised, "cleared -CRASH_LOOP")
			if got := s.heartbeatsIn(10 * time.Minute); got != 10 {
				s.Errorf("got %d heartbeats in ten minutes after the crashes ended", got)
			}
		})
	}
}

// A supervisor whose probe fails restarts a server without a crash.
func TestRestartsDoNotResetTheTimerOfAProblem(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		s.report(offline(7))
		for range 5 {
			s.pass(2 * time.Minute)
			for _, n := range s.nodes {
				n.stop()
			}
			for _, n := range s.nodes {
				n.start()
			}
		}
		s.expect(0, "changed +DRIVE_OFFLINE/7")
	})
}

func TestConsequenceCausesNoMessageUntilItOutlastsItsCause(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		stalled := warning(doctor.WorkStalled, "It stalls.")
		consequence := stalled
		consequence.FollowsFrom = doctor.DriveOffline
		s.report(offline(7))
		s.expect(promised, "changed +DRIVE_OFFLINE/7")
		s.report(offline(7), consequence)
		s.expect(promised)
		if n := s.heartbeatsIn(10 * time.Minute); n != 10 {
			s.Errorf("got %d heartbeats in ten minutes", n)
		}
		s.report(offline(7), offline(8), consequence)
		s.expect(promised, "changed DRIVE_OFFLINE/7 +DRIVE_OFFLINE/8 +WORK_STALLED")

		s.report(stalled)
		s.expect(promised, "changed DRIVE_OFFLINE/7 DRIVE_OFFLINE/8 +WORK_STALLED")
		if want := "test: it stalls\n"; !strings.HasPrefix(s.sentTexts()[2], want) || strings.Contains(s.sentTexts()[2], "is offline") {
			s.Errorf("got %q, want the title %q, and the drives in the past tense", s.sentTexts()[2], want)
		}
	})
}

func TestConsequenceIsStatedOnceItsCauseHasStopped(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		stalled := warning(doctor.WorkStalled, "It stalls.")
		consequence := stalled
		consequence.FollowsFrom = doctor.DriveOffline
		s.report(offline(7), consequence, warning("X", "It fails."))
		s.expect(promised, "changed +X +DRIVE_OFFLINE/7 +WORK_STALLED")
		s.report(offline(7), consequence)
		s.expect(clearAfter - time.Minute)

		s.report(stalled)
		s.expect(2*time.Minute, "changed DRIVE_OFFLINE/7 WORK_STALLED -X")
		text := s.sentTexts()[1]
		if want := "test: it stalls\n"; !strings.HasPrefix(text, want) || strings.Contains(text, "Nothing needs attention") {
			s.Errorf("got %q, want the title %q, and a request for attention", text, want)
		}
	})
}

func TestErrorThatFollowsFromAWarningIsSent(t *testing.T) {
	simulate(t, 1, oneTarget, func(s *site) {
		facts := &doctor.Facts{Offline: []doctor.Drive{{Number: 7}}}
		s.report(doctor.Diagnose(facts).Findings...)
		s.expect(promised, "changed +DRIVE_OFFLINE/7")
		facts.NoLeader = "no quorum"
		s.report(doctor.Diagnose(facts).Findings...)
		s.expect(promised, "changed +NO_LEADER DRIVE_OFFLINE/7")
		if want := "test: drive 7 is offline, and buckets and users cannot be changed\n"; !strings.HasPrefix(s.sentTexts()[1], want) {
			s.Errorf("got %q, want the title %q", s.sentTexts()[1], want)
		}
	})
}

func TestHistoryIsKeptWithoutAlerts(t *testing.T) {
	everywhere(t, "", func(s *site) {
		if rows := s.nodes[0].storedRows(); len(rows) > 0 {
			s.Errorf("a healthy server has stored %q", rows)
		}
		appeared := time.Now()
		s.report(offline(7))
		s.pass(time.Hour)
		s.retire(7)
		s.report(offline(8))
		s.pass(promised)
		for _, n := range s.nodes {
			n.kill()
		}
		for _, n := range s.nodes {
			n.start()
			history, _ := n.service.history(nil)
			list := history.Findings
			if len(list) != 2 || list[0].Cleared != nil || list[1].Summary != "Drive 7 is offline." {
				s.Fatalf("node %q has the history %+v, want drive 8, and then drive 7", n.name, list)
			}
			if list[1].Appeared.Sub(appeared) > idleCheckEvery || list[1].Cleared.Sub(appeared.Add(time.Hour)).Abs() > checkEvery {
				s.Errorf("drive 7 was offline for an hour from %v, but the history has %v to %v", appeared, list[1].Appeared, list[1].Cleared)
			}
		}
	})
}

func TestHistoryShowsThatADriveHasReturnedBeforeItClears(t *testing.T) {
	simulate(t, 3, "", func(s *site) {
		check := func(returned time.Time) {
			for _, n := range s.nodes {
				history, err := n.service.history(nil)
				if err != nil || len(history.Findings) != 1 || history.Findings[0].Cleared != nil {
					s.Fatalf("node %q has the history %+v, %v; want one finding that has not cleared", n.name, history, err)
				}
				got := history.Findings[0].AbsentSince
				if (got == nil) != returned.IsZero() || got != nil && got.Sub(returned).Abs() > time.Minute {
					s.Errorf("node %q reports the finding as absent since %v, want %v", n.name, got, returned)
				}
			}
		}
		s.report(offline(7))
		s.pass(10 * time.Minute)
		check(time.Time{})

		s.report()
		returned := time.Now()
		s.pass(10 * time.Minute)
		check(returned)
	})
}

func TestFileIsReloaded(t *testing.T) {
	file := filepath.Join(t.TempDir(), "urls")
	simulate(t, 1, "", func(s *site) {
		write := func(text string) {
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				s.Fatal(err)
			}
		}
		n := s.nodes[0]
		n.stop()
		write("https://b.test/")
		n.settings = config.Alerts{AlertURLFile: file}
		n.start()
		s.change(func() { s.broken["b.test"] = true })
		s.report(offline(7))
		s.pass(promised)

		write(oneTarget)
		s.expect(checkEvery, "changed +DRIVE_OFFLINE/7")
		if list := n.service.findings(); len(list) > 0 {
			s.Errorf("the removed target still has the findings %+v", list)
		}
		write("")
		s.retire(7)
		s.report()
		s.expect(promised, "cleared -DRIVE_OFFLINE/7")
	})
}

func TestTestReportsEachTargetAndIsLimited(t *testing.T) {
	simulate(t, 3, twoTargets, func(s *site) {
		s.pass(promised)
		n := s.nodes[2]
		want := func(results ...string) {
			s.Helper()
			response, err := n.service.test(httptest.NewRequest("POST", "/", nil), nil)
			if err != nil {
				s.Fatal(err)
			}
			var got []string
			for _, r := range response.Targets {
				got = append(got, r.Result)
			}
			if !slices.Equal(got, results) {
				s.Errorf("got %q, want %q", got, results)
			}
		}
		s.change(func() { s.broken["b.test"] = true })
		want(adminapi.AlertDelivered, adminapi.AlertFailed, adminapi.AlertDelivered)
		s.expect(time.Minute, "test")
		if status, _ := s.nodes[0].service.status(nil); status.Targets[0].LastTested == nil || status.Targets[1].Error == "" {
			s.Errorf("another node has the status %+v", status)
		}
		s.change(func() {
			s.broken["b.test"] = false
			n.blocked = true
		})
		s.report(offline(7))
		want(adminapi.AlertRelayed, adminapi.AlertRelayed, adminapi.AlertSkipped)
		s.report()
		s.expect(10*time.Minute, "test")

		for range testBurst - 2 {
			want(adminapi.AlertRelayed, adminapi.AlertRelayed, adminapi.AlertRelayed)
		}
		if _, err := n.service.test(httptest.NewRequest("POST", "/", nil), nil); !errs.Is(err, errs.Unavailable) {
			s.Errorf("test %d returned %v, want a rejection", testBurst+1, err)
		}
	})
}
