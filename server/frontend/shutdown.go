package frontend

import (
	"net/http"
	"sync"
	"time"
)

// readinessProbes detects whether a load balancer is polling readiness. A load balancer keeps
// sending requests until a probe fails.
type readinessProbes struct {
	mu           sync.Mutex // guards the fields below
	last, before time.Time  // times of the last two successful probes
}

// A load balancer probes repeatedly, while a script that waits for startup probes at most once more
// after its first success. A load balancer is therefore assumed to be polling if there were two
// successful probes within probeWindow, at least minProbeGap apart.
const (
	probeWindow = 90 * time.Second
	minProbeGap = 100 * time.Millisecond
)

func (o *readinessProbes) record(now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if now.Sub(o.last) >= minProbeGap {
		o.last, o.before = now, o.last
	}
}

// active reports whether a load balancer appears to be polling.
func (o *readinessProbes) active(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.before.IsZero() && now.Sub(o.before) < probeWindow
}

// statusRecorder records the status code of a response.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

func (s *statusRecorder) WriteHeader(status int) {
	if s.status == 0 {
		s.status = status
	}
	s.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController reach the connection.
func (s *statusRecorder) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// BeginShutdown makes readiness probes fail, and blocks until the listener may be closed. If a load
// balancer is polling, it waits for delay. Otherwise it returns immediately.
func (f *Handler) BeginShutdown(delay time.Duration) {
	f.shutdownOnce.Do(func() {
		f.SetWaitReason("this process is stopping")
		f.shuttingDown.Store(true)
		if delay > 0 && f.probes.active(time.Now()) {
			timer := time.NewTimer(delay)
			defer timer.Stop()
			<-timer.C
		}
	})
}
