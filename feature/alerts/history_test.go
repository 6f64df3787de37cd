package alerts

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
)

// period is an entry that the history must have. Its end is zero while it lasts.
type period struct{ start, end time.Time }

// occur reports findings for d, and returns that period.
func (s *site) occur(d time.Duration, findings ...doctor.Finding) period {
	start := time.Now()
	s.report(findings...)
	s.pass(d)
	s.report()
	return period{start, time.Now()}
}

func (s *site) restartAll(stop func(*testNode)) {
	for _, n := range s.nodes {
		stop(n)
	}
	for _, n := range s.nodes {
		n.start()
	}
}

// expectPeriods checks the history of every node against the periods, oldest first.
func (s *site) expectPeriods(want ...period) {
	s.Helper()
	const tolerance = idleCheckEvery + checkEvery
	matches := func(f adminapi.FindingRecord, p period) bool {
		var end time.Time
		if f.Cleared != nil {
			end = *f.Cleared
		} else if f.AbsentSince != nil {
			end = *f.AbsentSince
		}
		return f.Appeared.Sub(p.start).Abs() <= tolerance && end.Sub(p.end).Abs() <= tolerance
	}
	for _, n := range s.nodes {
		history, _ := n.service.history(nil)
		got := history.Findings
		slices.SortStableFunc(got, func(a, b adminapi.FindingRecord) int { return a.Appeared.Compare(b.Appeared) })
		if !slices.EqualFunc(got, want, matches) {
			s.Fatalf("node %q has the history %+v, want the periods %v", n.name, got, want)
		}
	}
}

func TestRestartDoesNotReopenAPeriod(t *testing.T) {
	for _, stop := range []func(*testNode){(*testNode).stop, (*testNode).kill} {
		everywhere(t, oneTarget, func(s *site) {
			outage := s.occur(4*time.Minute, offline(7))
			s.expect(13*time.Minute, "changed +DRIVE_OFFLINE/7")
			s.restartAll(stop)
			s.expectPeriods(outage)

			s.runTest()
			s.expect(0, "test DRIVE_OFFLINE/7")
			if text := s.lastText(); strings.Contains(text, "is offline") || !strings.Contains(text, "Stopped, but may recur") {
				s.Errorf("the test message is %q, want an outage that has stopped", text)
			}
			s.expect(flapWindow+promised, "cleared -DRIVE_OFFLINE/7")
			s.expectPeriods(outage)
		})
	}
}

func TestEachOutageHasItsOwnEntry(t *testing.T) {
	everywhere(t, oneTarget, func(s *site) {
		first := s.occur(time.Minute, offline(7)) // It is too short to be raised alone.
		s.pass(5 * time.Minute)
		s.expectPeriods()
		s.restartAll((*testNode).kill)
		s.pass(5 * time.Minute)
		second := s.occur(10*time.Minute, offline(7))
		s.pass(20 * time.Minute)
		third := s.occur(5*time.Minute, offline(7))
		s.expectPeriods(first, second, period{start: third.start})

		s.expect(flapWindow+promised, "changed +DRIVE_OFFLINE/7", "cleared -DRIVE_OFFLINE/7")
		s.restartAll((*testNode).kill)
		s.expectPeriods(first, second, third)
		if text := s.lastText(); !strings.Contains(text, "from "+first.start.UTC().Format(timeLayout)) {
			s.Errorf("the last message is %q, want it to span all outages", text)
		}
	})
}

func TestSameFindingOnTwoDrivesKeepsBothPeriods(t *testing.T) {
	simulate(t, 1, "", func(s *site) {
		start := time.Now()
		s.report(warning(doctor.DrivesFull, "Drives are full.", 1))
		s.pass(30 * time.Minute)
		both := s.occur(10*time.Minute, warning(doctor.DrivesFull, "Drives are full.", 1, 2))
		s.pass(promised)
		s.expectPeriods(period{start, both.end}, both)
	})
}

func TestProblemThatARestartFixesEndsAtTheRestart(t *testing.T) {
	simulate(t, 1, "", func(s *site) {
		stall := s.occur(time.Hour, warning(doctor.WorkStalled, "It stalls."))
		s.restartAll((*testNode).stop)
		s.pass(warmUps[doctor.WorkStalled] + promised)
		s.expectPeriods(stall)
	})
}

func TestFlappingDriveDoesNotEraseTheHistory(t *testing.T) {
	simulate(t, 1, "", func(s *site) {
		s.occur(promised, warning(doctor.MemoryLow, "Little memory."))
		for range maxHistory + 20 {
			s.occur(2*checkEvery, offline(7))
			s.pass(3 * checkEvery)
		}
		s.restartAll((*testNode).kill)
		history, _ := s.nodes[0].service.history(nil)
		list := history.Findings
		if got := fmt.Sprint(len(list), " ", list[len(list)-1].Code); got != "201 MEMORY_LOW" {
			s.Errorf("the number of entries and the oldest one are %s, want 201 MEMORY_LOW", got)
		}
	})
}
