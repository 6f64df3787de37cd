// Package frontend handles requests before they reach an API. It holds or rejects them during startup
// and shutdown, recognizes health checks, and restricts access to the metrics.
package frontend

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/iceberg"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/s3api"
)

// Handler handles requests to the client address from the moment that the listener opens, even
// before the server is ready. While the process is waiting for a cluster or for its drives,
// operator requests are answered immediately with the reason for the wait. S3 requests are held for
// a while instead, because startup takes seconds, and a rejected client would use up its retries in
// that time.
type Handler struct {
	s3          bool          // true if the process will serve S3
	MetricsAuth *MetricsAuth  // restricts who sees the wait reason; if nil, it is public
	hold        time.Duration // maximum time that an S3 request is held
	held        chan struct{} // semaphore for held requests
	reason      atomic.Pointer[string]
	early       atomic.Pointer[EarlyAPI]
	handler     http.Handler // valid once opened is closed
	opened      chan struct{}

	// After StopHolding is called, holding is done, and requests fail without waiting for the handler.
	holding     context.Context
	StopHolding context.CancelFunc

	HostBucket   func(host string) string // extracts the bucket from a host name, as s3api does
	probes       readinessProbes
	shutdownOnce sync.Once
	shuttingDown atomic.Bool // Once set, readiness probes fail.
}

// EarlyAPI serves some requests before the server is open. It reports whether it has served one.
type EarlyAPI func(http.ResponseWriter, *http.Request) bool

// During startup, at most maxHeld S3 requests are held, each for at most holdRequests.
const (
	maxHeld      = 1000
	holdRequests = 30 * time.Second
)

// HostBucket returns a function that extracts the bucket name from a virtual-hosted or website host
// name.
func HostBucket(cfg *config.Server) func(host string) string {
	s3, website := s3api.HostBucketExcept(cfg.Domains, cfg.Names()), s3api.HostWebsite(cfg.WebsiteDomains)
	return func(host string) string { return cmp.Or(website(host), s3(host)) }
}

// New returns a Handler that holds requests until Open is called or ctx is done. s3 is true if the
// process will serve S3.
func New(ctx context.Context, s3 bool) *Handler {
	f := &Handler{s3: s3, hold: holdRequests, held: make(chan struct{}, maxHeld), opened: make(chan struct{}),
		HostBucket: func(string) string { return "" }}
	f.holding, f.StopHolding = context.WithCancel(ctx)
	f.SetWaitReason("this process is starting")
	return f
}

// SetWaitReason sets the reason that readiness probes report.
func (f *Handler) SetWaitReason(reason string) { f.reason.Store(&reason) }

// ServeEarly offers requests to api, until it is called with nil.
func (f *Handler) ServeEarly(api EarlyAPI) { f.early.Store(&api) }

// Open passes all requests to h from now on. It must be called only once.
func (f *Handler) Open(h http.Handler) {
	f.handler = h
	close(f.opened)
}

// awaitHandler reports whether the handler is available. If it is not available yet and r is an S3
// request, awaitHandler waits for it for a limited time.
func (f *Handler) awaitHandler(r *http.Request) bool {
	select {
	case <-f.opened:
		return true
	default:
	}
	if strings.HasPrefix(r.URL.Path, "/-/") || !f.s3 {
		return false
	}
	select {
	case f.held <- struct{}{}:
		defer func() { <-f.held }()
	default:
		return false
	}
	timer := time.NewTimer(f.hold)
	defer timer.Stop()
	select {
	case <-f.opened:
		return true
	case <-timer.C:
	case <-f.holding.Done():
	case <-r.Context().Done():
	}
	return false
}

// ServeHTTP implements http.Handler.
func (f *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if path := healthCheck(r, f.HostBucket); path != "" {
		r = withPath(r, path)
	}
	// Load balancers also poll the cluster checks, so these fail during shutdown too.
	asked := r.URL.Path == ReadyPath || isClusterCheck(r.URL.Path) && r.URL.Query().Get("maintenance") != "true"
	if !(asked && f.shuttingDown.Load()) && f.awaitHandler(r) {
		if !asked {
			f.handler.ServeHTTP(w, r)
			return
		}
		s := &statusRecorder{ResponseWriter: w}
		f.handler.ServeHTTP(s, r)
		if s.status == http.StatusOK {
			f.probes.record(time.Now())
		}
		return
	}
	if api := f.early.Load(); api != nil && *api != nil && (*api)(w, r) {
		return
	}
	if !strings.HasPrefix(r.URL.Path, iceberg.MountPath+"/") { // This header makes Java clients repeat a commit.
		w.Header().Set("Retry-After", "1")
	}
	// An unread body would be parsed as the next request.
	w.Header().Set("Connection", "close")
	switch {
	case r.URL.Path == LivePath:
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintln(w, `{"status":"live"}`)
	case strings.HasPrefix(r.URL.Path, "/-/") || !f.s3:
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusServiceUnavailable)
		a := adminapi.Readiness{Status: "not ready"}
		if f.MetricsAuth == nil || f.MetricsAuth.Allow(r) {
			a.Reason = *f.reason.Load()
		}
		_ = json.NewEncoder(w).Encode(a) // The client may have disconnected.
	default:
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(http.StatusServiceUnavailable)
		if r.Method != http.MethodHead {
			fmt.Fprint(w, `<?xml version="1.0" encoding="UTF-8"?>`+"\n<Error><Code>ServiceUnavailable</Code><Message>The service is starting. Please try again.</Message></Error>")
		}
	}
}
