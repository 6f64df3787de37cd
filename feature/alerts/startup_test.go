package alerts

import (
	"context"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/doctor"
)

func TestBlockedStartIsSentOnceAndResolved(t *testing.T) {
	simulate(t, 1, "https://a.test/", func(s *site) {
		n := s.nodes[0]
		paused := warning(doctor.HealingPaused, "Healing is paused.")
		s.report(paused)
		s.expect(5*time.Minute, "changed +HEALING_PAUSED")
		c := n.service.Config
		n.stop()

		// startAfter starts the server once it has waited for its drive for the given time.
		startAfter := func(wait time.Duration, want ...string) (stop func()) {
			startup := NewForStartup(c, func() doctor.Finding { return doctor.BlockedStart(doctor.DisksMissing, []string{"/mnt/d1"}) })
			startup.send = n.send
			stopWaiting := runUntilStopped(startup.Run)
			if beats := s.heartbeatsIn(wait); beats > 0 {
				s.Errorf("the waiting server sent %d heartbeats, want none", beats)
			}
			stopWaiting()
			s.expectAt("a.test", want...)

			service := New(c)
			service.send = n.send
			s.change(func() { n.service = service })
			return runUntilStopped(func(ctx context.Context) { service.RunAfter(ctx, startup) })
		}

		stop := startAfter(time.Minute)
		defer stop()
		s.expect(20 * time.Minute)
		stop()

		defer startAfter(time.Hour, "changed +NOT_READY")()
		s.expect(20*time.Minute, "changed HEALING_PAUSED -NOT_READY")
	})
}

func runUntilStopped(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}
