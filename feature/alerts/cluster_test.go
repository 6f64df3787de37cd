package alerts

import (
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/doctor"
)

// inCluster runs a test on three nodes that have settled.
func inCluster(t *testing.T, test func(*site)) {
	simulate(t, 3, oneTarget, func(s *site) {
		s.expect(20 * time.Minute)
		test(s)
	})
}

func TestRollingRestartSendsNothing(t *testing.T) {
	inCluster(t, func(s *site) {
		restartAll := func() {
			for _, n := range s.nodes {
				n.stop()
				s.pass(time.Minute)
				n.start()
				s.pass(20 * time.Second)
			}
		}
		restartAll()
		s.expect(time.Hour)
		if n := s.accessesIn(3 * time.Hour); n != 0 {
			s.Errorf("the idle nodes used their drives %d times", n)
		}

		s.report(offline(7))
		s.expect(promised, "changed +DRIVE_OFFLINE/7")
		restartAll()
		s.expect(time.Hour)
	})
}

func TestSurvivorSendsWithoutAQuorum(t *testing.T) {
	inCluster(t, func(s *site) {
		if s.coordinator() != s.nodes[0] {
			s.Fatal("the first node is not the coordinator")
		}
		s.nodes[0].kill()
		s.nodes[1].kill()
		s.expect(promised, "changed +NODE_OFFLINE/1 +NODE_OFFLINE/2")
		s.nodes[0].start()
		s.nodes[1].start()
		s.expect(promised, "cleared -NODE_OFFLINE/2 -NODE_OFFLINE/1")
		s.expect(time.Hour)
	})
}

func TestAnotherNodeDeliversIfTheRouteIsBlocked(t *testing.T) {
	inCluster(t, func(s *site) {
		n := s.coordinator()
		s.change(func() { n.blocked = true })
		if got := s.heartbeatsIn(10 * time.Minute); got != 10 {
			s.Errorf("got %d heartbeats in ten minutes", got)
		}
		s.report(offline(7))
		s.expect(promised, "changed +DRIVE_OFFLINE/7")
		s.expect(time.Hour)
	})
}

func TestAnotherNodeTakesOverFromAHungDiagnosis(t *testing.T) {
	inCluster(t, func(s *site) {
		n := s.coordinator()
		s.change(func() { n.hung = true })
		s.report(offline(7))
		s.expect(promised, "changed +DRIVE_OFFLINE/7")
		s.expect(time.Hour)
	})
}

func TestSuccessorDoesNotRepeatAMessage(t *testing.T) {
	inCluster(t, func(s *site) {
		s.report(offline(7))
		s.expect(raiseAfter, "changed +DRIVE_OFFLINE/7")
		n := s.coordinator()
		n.kill()
		n.start()
		s.expect(time.Hour)
	})
}

func TestCrashingNodeDoesNotDelayMessages(t *testing.T) {
	inCluster(t, func(s *site) {
		s.report(offline(7))
		for range 4 {
			s.nodes[0].kill()
			s.nodes[0].start()
			s.pass(70 * time.Second)
		}
		s.expect(0, "changed +DRIVE_OFFLINE/7")
	})
}

func TestIsolatedNodeDoesNotReportItsViewAfterward(t *testing.T) {
	for i, want := range []string{"NODE_OFFLINE/1", "NODE_OFFLINE/2", "NODE_OFFLINE/3"} {
		inCluster(t, func(s *site) {
			setCut := func(cut bool) {
				s.change(func() {
					s.nodes[i].isolated = cut
					s.nodes[i].blocked = cut
				})
			}
			setCut(true)
			s.expect(time.Hour, "changed +"+want)
			setCut(false)
			s.expect(time.Hour, "cleared -"+want)
		})
	}
}

func TestBothSidesOfAPartitionSend(t *testing.T) {
	inCluster(t, func(s *site) {
		s.change(func() { s.nodes[0].isolated = true })
		s.expect(promised, "changed +NODE_OFFLINE/2 +NODE_OFFLINE/3", "changed +NODE_OFFLINE/1")
		s.change(func() { s.nodes[0].isolated = false })
		s.expect(time.Hour, "cleared -NODE_OFFLINE/1")
	})
}

func TestProblemsOfAnOfflineNodeAreNotResolved(t *testing.T) {
	inCluster(t, func(s *site) {
		memory := warning(doctor.MemoryLow, "Little memory.")
		memory.Nodes = []string{"n3"}
		s.report(offline(3), memory)
		s.expect(promised, "changed +DRIVE_OFFLINE/3 +MEMORY_LOW@n3")
		s.nodes[2].kill()
		s.report()
		s.expect(time.Hour, "changed DRIVE_OFFLINE/3 +NODE_OFFLINE/3 MEMORY_LOW@n3")
	})
}

func TestNodeWithoutTheURLsCannotSuppressMessages(t *testing.T) {
	inCluster(t, func(s *site) {
		n := s.coordinator()
		n.stop()
		n.settings = config.Alerts{}
		n.start()
		s.report(offline(7))
		s.expect(promised, "changed +DRIVE_OFFLINE/7")

		strongest := &call{Claim: claim{Node: n.name, Reach: 100}}
		if _, err := n.service.callNode(s.Context(), "n2", strongest, time.Second); err == nil {
			s.Error("a node accepted a claim from a node with other settings")
		}
		forN3 := s.nodes[1].service.targets.Load().sign([]byte("n3"), []byte("{}"))
		if _, err := s.nodes[1].service.serve(s.Context(), forN3); err == nil {
			s.Error("a node accepted a call that was meant for another")
		}
	})
}

func TestHistoryIsSentOnlyToNodesThatMayLackIt(t *testing.T) {
	inCluster(t, func(s *site) {
		absent := s.nodes[2]
		absent.stop()
		var findings []doctor.Finding
		for i := range maxHistory {
			findings = append(findings, warning(fmt.Sprint("CODE_", i), "It fails."))
		}
		s.report(findings...)
		s.pass(promised)
		s.report()
		s.pass(promised)
		absent.start()
		s.pass(2 * promised)
		for _, n := range s.nodes {
			if history, _ := n.service.history(nil); len(history.Findings) != maxHistory {
				s.Errorf("node %s has %d findings in its history, want %d", n.name, len(history.Findings), maxHistory)
			}
		}

		s.change(func() { s.traffic = 0 })
		s.pass(time.Minute)
		if perSecond := s.traffic / 60; perSecond > 150 {
			s.Errorf("the idle nodes exchange %d bytes per second", perSecond)
		}
	})
}
