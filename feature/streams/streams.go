// Package streams provides the live views of a cluster: the request trace, the busiest users and
// slowest drives, and the object changes for S3 listeners. Package live carries the entries between
// processes; this package defines them and authorizes their subscribers.
package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/live"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api"
)

// The names of the sources. They are sent between processes.
const (
	traceSource   = "trace"
	topSource     = "top"
	changesSource = "changes"
)

const (
	traceAction auth.Action = "admin:TraceRequests"
	topAction   auth.Action = "admin:GetTop"
)

// refreshTimeout limits the wait for the latest policies and buckets before a subscriber is
// rejected.
const refreshTimeout = 2 * time.Second

// deletionGrace is how long a stream outlasts its bucket. The process that deletes a bucket
// publishes that change afterwards, and the last changes to objects may still be on their way.
const deletionGrace = 3 * time.Second

// Service holds the streams of one process. Its topics can be used immediately; everything else
// requires Module and Start.
type Service struct {
	// Changes receives the changes that the object store commits.
	Changes live.Topic[object.Change]

	requests live.Topic[adminapi.TraceRequest]
	env      feature.Env
	drives   func() []*disk.Drive
	config   Config
	hub      *live.Hub
}

// Config holds the parts of a server that are created after the feature modules.
type Config struct {
	Hub      live.Config
	Verifier *auth.Verifier
	InFlight *atomic.Int64 // counts the running S3 requests
}

// Module returns the admin routes and the metrics of the feature. drives returns the open local
// drives.
func (s *Service) Module(env feature.Env, drives func() []*disk.Drive) feature.Module {
	s.env, s.drives = env, drives
	open := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "ostraka_streams_open",
		Help: "Streams that clients have open on this process: bucket event listeners, request traces and 'ostraka admin top' sessions.",
	}, func() float64 { return float64(s.hub.Streams()) })
	return feature.Module{
		Name: "streams",
		Routes: []admin.Route{
			// Streams the completed S3 requests of all processes that match every filter. `user` is a name,
			// ARN, access key ID, account ID, root or anonymous. `status` is a comma-separated list of
			// codes, classes such as 5xx, or error. `min_duration` has the form 500ms.
			admin.Stream[adminapi.TraceLine]("trace", traceAction, s.trace, "bucket", "prefix", "user", "status", "min_duration").ServedLocally(),
			// Measures all processes for `seconds` (1 to 60, by default 5). Each list has `limit` entries (1
			// to 100, by default 10), and `sort` is requests, bytes, errors or time. A process reports its
			// 1,000 busiest names, and counts those beyond 10,000 as "(other)".
			admin.GetAs("top", topAction, s.top, "seconds", "limit", "sort").ServedLocally(),
		},
		Metrics: []prometheus.Collector{open, newLatencyCollector(drives)},
	}
}

// Start creates the hub. The caller must close it.
func (s *Service) Start(c Config) *live.Hub {
	s.config = c
	s.hub = live.NewHub(c.Hub, map[string]live.Source{
		traceSource:   {Guard: s.guard(s.adminAccess(traceAction)), Run: s.runTrace},
		topSource:     {Guard: s.guard(s.adminAccess(topAction)), Run: s.runTop},
		changesSource: {Guard: s.guard(s.listenAccess), Run: s.runChanges},
	})
	return s.hub
}

// access returns the action and the resource that a subscriber with the given filter must be
// allowed.
type access func(filter json.RawMessage) (auth.AccessRequest, error)

func (s *Service) adminAccess(action auth.Action) access {
	return func(json.RawMessage) (auth.AccessRequest, error) {
		return auth.AccessRequest{Action: action, Resource: admin.StoreResource(s.env.Operator.Canonical)}, nil
	}
}

// guard returns a live.Source.Guard that checks the subscriber's access key and permissions.
func (s *Service) guard(required access) func(*live.Request) func(context.Context) error {
	return func(r *live.Request) func(context.Context) error {
		var grant auth.Grant
		if err := json.Unmarshal(r.Grant, &grant); err != nil {
			return func(context.Context) error { return errs.E("streams", errs.Denied, "the request has no credentials") }
		}
		identify := s.config.Verifier.Track(&grant)
		check := func(ctx context.Context) error {
			id, err := identify(ctx)
			if err != nil && !errs.Is(err, errs.Unavailable) {
				return errs.E("streams", errs.Denied, "the access key was revoked or has expired, or is not valid on all servers")
			}
			if err != nil {
				return err
			}
			q, err := required(r.Filter)
			if err != nil {
				return err
			}
			q.Identity, q.Keys = &id, &grant
			return auth.Decide(ctx, s.env.IAM, &q)
		}
		admitted := false
		return func(ctx context.Context) error {
			switch err := check(ctx); {
			case err == nil:
				admitted = true
				return nil
			case admitted && errs.Is(err, errs.NotFound):
				retry.Sleep(ctx, deletionGrace)
				return err
			}
			// The bucket or the permission may be so new that this process has not received it yet.
			refreshing, cancel := context.WithTimeout(ctx, refreshTimeout)
			defer cancel()
			_ = s.env.Control.Refresh(refreshing) // Without a leader, the local state decides.
			err := check(ctx)
			admitted = admitted || err == nil
			return err
		}
	}
}

// openAdmin opens a stream for a request of the admin API.
func (s *Service) openAdmin(r *http.Request, id *auth.Identity, action auth.Action, source string, filter any) (*live.Stream, error) {
	from := s.env.Settings.Proxies.Client(r)
	grant, err := auth.NewGrant(r.Context(), s.env.IAM, auth.AccessRequest{
		Identity: id, Action: action, Resource: admin.StoreResource(s.env.Operator.Canonical),
		Keys: auth.HTTPKeys{Request: r, Client: from, At: time.Now()},
	})
	if err != nil {
		return nil, err
	}
	return s.hub.Open(r.Context(), live.Operator, source, filter, grant)
}

// HasListeners implements s3api.ChangeFeed.
func (s *Service) HasListeners(b *bucket.Bucket) bool {
	return s.Changes.Active(b.Name) || s.Changes.Active(b.Owner)
}

// Listen implements s3api.ChangeFeed.
func (s *Service) Listen(ctx context.Context, account string, f *s3api.ListenFilter, g *auth.Grant) (*live.Stream, func(), error) {
	stream, err := s.hub.Open(ctx, account, changesSource, f, g)
	if err != nil {
		return nil, nil, err
	}
	// Repairs yield to running requests, and would otherwise do so for as long as a client listens.
	s.config.InFlight.Add(-1)
	return stream, func() { s.config.InFlight.Add(1) }, nil
}

func (s *Service) listenAccess(filter json.RawMessage) (q auth.AccessRequest, err error) {
	var f s3api.ListenFilter
	if err := json.Unmarshal(filter, &f); err != nil {
		return q, errs.As("streams", errs.Invalid, err)
	}
	if f.Bucket != "" {
		b, ok := s.env.Control.State().Bucket(f.Bucket)
		if !ok || b.ID != f.BucketID || b.Owner != f.Owner {
			return q, errs.E("streams", errs.NotFound, "the bucket was deleted")
		}
		q.Bucket = &b
	}
	q.Action, q.Resource = f.Access()
	return q, nil
}

func (s *Service) runChanges(ctx context.Context, filter json.RawMessage, out *live.Writer) error {
	var f s3api.ListenFilter
	if err := json.Unmarshal(filter, &f); err != nil {
		return errs.As("streams", errs.Invalid, err)
	}
	key := cmp.Or(f.Bucket, f.Owner)
	return live.Forward(ctx, s.Changes.Subscribe(key, f.Match), out)
}
