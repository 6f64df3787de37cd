package server

import (
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/feature/drivewait"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/tlsfiles"
	"github.com/ostraka/ostraka/internal/tracing"
	"github.com/ostraka/ostraka/server/frontend"
)

// processInfo holds the process-level inputs of the routes under /-/. The zero value means public
// metrics and no HTTPS.
type processInfo struct {
	version           string
	metricsAllowed    func(*http.Request) bool
	metricsRestricted bool // true if the metrics are limited to operators
	pair              *tlsfiles.Pair
	logs              requestLogs
	traces            *tracing.Tracer         // nil without --trace-endpoint
	draining          context.Context         // done when shutdown starts to wait for running requests; may be nil
	stopHolding       func()                  // makes requests fail immediately until startup is complete; may be nil
	repeats           *doctor.Repeats         // tracks the warnings in the log; may be nil
	problems          *doctor.LastingProblems // may be nil
	earliestTime      time.Time               // see Process.EarliestTime
	driveWait         *drivewait.Wait         // may be nil
	serveEarly        func(frontend.EarlyAPI) // see frontend.Handler.ServeEarly; may be nil
}

// certificateLeft returns a function that reports the certificate's remaining validity, or nil
// without HTTPS.
func (s processInfo) certificateLeft() func() time.Duration {
	if s.pair == nil {
		return nil
	}
	return s.pair.Left
}
