package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/audit"
	"github.com/ostraka/ostraka/internal/blocking"
	"github.com/ostraka/ostraka/internal/coalesce"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// Drives provides the local drives to the admin API. *node.Set implements it.
type Drives interface {
	Status() []node.PathStatus
	Reopen(ctx context.Context, path string) error
}

// Verifier verifies request signatures. *auth.Verifier implements it.
type Verifier interface {
	Verify(r *http.Request) (*auth.Request, error)
}

// Backlog reports the number of pending repairs. It returns when ctx is done, at the latest.
type Backlog interface {
	// Backlog counts the repair rows of all open local drives, up to an implementation-defined
	// limit.
	Backlog(ctx context.Context) (rows int, err error)
}

// Config configures a Handler. Region, Now and Logger are optional, as is every field whose comment
// says what happens if it is nil. All other fields are required.
type Config struct {
	Version string
	Profile string // such as "2+2"
	Cluster [16]byte
	Region  string
	Started time.Time
	Layout  func() *placement.Layout // returns the current layout, never nil
	Buckets func() int               // returns the number of buckets
	Bucket  func(name string) (bucket.Bucket, bool)
	// BucketByID returns the bucket with an ID. If nil, lost objects are listed without bucket names.
	BucketByID func(id uint64) (bucket.Bucket, bool)
	// State returns the state of the control plane. If nil, the doctor route is disabled.
	State func() *cluster.State
	// MinIOMode, if set, reports whether the cluster is in MinIO compatibility mode.
	MinIOMode func() bool

	Operator Operator
	Healer   Healer
	Settings SettingsStore
	Usage    UsageReporter
	// Features are the routes of the server's feature modules.
	Features  []Route
	Drives    Drives
	Samples   *Sampler
	Inspector Inspector
	Backlog   Backlog
	Verifier  Verifier
	// Decider authorizes the admin: actions that the routes require.
	Decider  auth.Decider
	Policies Policies // provides the policies and account settings that buckets/mine describes
	Declarer Declarer // If nil, as on a gateway, the declared state routes are disabled.
	// Owner is the canonical ID of the operator's account.
	Owner    string
	Ready    func(ctx context.Context) error // returns nil if S3 requests can be served
	NoLeader func() string                   // explains why there is no leader, or returns ""; may be nil
	Voters   func() []cluster.Voter          // the voters of the control plane; may be nil
	Metrics  http.Handler
	History  *History // If nil, the history route is disabled.
	// Histories fetches the request statistics of the other processes. It is nil in a standalone
	// server.
	Histories OtherHistories
	Growth    func() adminapi.Growth // returns the usage history; may be nil
	// MetricsAllowed reports whether the caller may read metrics and readiness details. If nil,
	// both are public.
	MetricsAllowed func(r *http.Request) bool
	Now            func() time.Time
	Logger         *slog.Logger
	// DriveOnline reports whether a local or remote drive is online. If it is nil, only the open
	// drives in Drives count as online.
	DriveOnline func(num uint16) bool
	// Nodes returns the nodes of the cluster, including this one. It stops waiting for them when
	// ctx is done. It is nil in a standalone server.
	Nodes func(ctx context.Context) []adminapi.NodeStatus
	// Changes, if set, returns the moves of the current plan that have started but are not published
	// yet.
	Changes func() safety.Changes
	// Blocked, if set, returns the number of partitions that the drives show to be stuck in a
	// membership change. It must not block.
	Blocked func() int
	// Audit receives an entry for each POST request. If nil, auditing is off.
	Audit *audit.Log
	// AllBuckets returns the buckets of all accounts.
	AllBuckets func() []bucket.Bucket
	// Proxies are the reverse proxies that are trusted to report the client's address.
	Proxies origin.Proxies
	// Planner changes the layout.
	Planner Planner
	// Restarts decides whether nodes can be stopped. It is nil in a standalone server.
	Restarts Restarts
	// AttachDrive, if set, copies needed shards from the retired drive at path. See AttachRequest.
	AttachDrive func(ctx context.Context, path, cursor string) (*adminapi.AttachResult, error)
	// ReleaseDatabases, if set, deletes the old metadata databases of a local drive.
	ReleaseDatabases func(ctx context.Context, drive uint16) (*adminapi.ReleasedDatabases, error)
	// LocalDrive, if set, returns the drive with the given number if it is online in this process.
	LocalDrive func(num uint16) (*disk.Drive, bool)
	// LeastParity, if set, reports the storage classes in use. It waits only briefly for the drives.
	LeastParity func(*placement.Layout) safety.ClassParity
	// RebuildSpace, if set, estimates the bytes that the replacement of drive old needs, and the bytes
	// that a new drive at path could store.
	RebuildSpace func(ctx context.Context, old uint16, path string) (needed, free uint64, known bool)
	// SafetyFacts gathers the facts for taking drives out of service, except for the full drives.
	// The Handler never calls it concurrently.
	SafetyFacts func(ctx context.Context, drives []uint16, loss safety.Loss) *safety.Facts
	// LockRetirements keeps the other nodes from retiring drives until unlock is called. The caller
	// wants to retire the given drives. It returns a context that ends before the lock expires, and
	// in which a retirement fails with errs.Conflict if another one has come first. The Handler never
	// calls it concurrently. It is nil in a standalone server.
	LockRetirements func(ctx context.Context, drives []uint16) (locked context.Context, unlock func(), err error)
	// Relay passes a request to the node that it concerns. It is nil in a standalone server.
	Relay RelayFunc
	// TrustRotator is nil on a gateway.
	TrustRotator TrustRotator
	// Proof verifies proofs of access to this server. It is nil on a gateway, which forwards the
	// requests that need one.
	Proof ServerProof
	// Finalizer finalizes the cluster. If nil, the cluster counts as finalized.
	Finalizer Finalizer
	// Warnings, if set, returns the texts of the `warnings` fields. The doctor does not use them.
	Warnings func() []string
	// DiskRemains, if set, describes the secrets that a drain leaves on a local drive's disk, or returns "".
	DiskRemains func(drive uint16) string
	// Backup, if set, returns the status of this node's automatic backups, or nil if it has none.
	Backup func() *adminapi.BackupStatus
	// FailingTargets, if set, returns the failing targets that the nodes report, and the names of the
	// nodes that did not respond before ctx was done.
	FailingTargets func(ctx context.Context) (failing []adminapi.FailingTarget, unknown []string)
	// Reports, if set, returns the reports of this process and of those that respond before ctx is done.
	Reports func(ctx context.Context) []ProcessReport
}

// Handler serves all paths under /-/.
type Handler struct {
	Config
	mux      *http.ServeMux
	declared map[string]Route // by method and full path; includes disabled routes

	replacing        blocking.Mutex // serializes changes to the set of drives; guards no field
	tuning           blocking.Mutex // serializes changes to the settings; guards no field
	profiling        sync.Mutex     // held while a profile is recorded; guards no field
	outstandingCache coalesce.Cache[health.Outstanding]
	driveReports     atomic.Pointer[driveReport]
	trialPlan        trialPlan
}

// New returns a Handler.
func New(c Config) *Handler {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	h := &Handler{Config: c, mux: http.NewServeMux(), declared: map[string]Route{}}
	h.mux.HandleFunc("GET /-/live", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, map[string]string{"status": "live"})
	})
	h.mux.HandleFunc("GET /-/ready", h.ready)
	h.mux.HandleFunc("GET "+ClusterWritePath, h.clusterHealth)
	h.mux.HandleFunc("GET "+ClusterReadPath, h.clusterHealth)
	h.mux.HandleFunc("GET "+CanStopPath, h.publicCanStop)
	h.mux.HandleFunc("GET /-/metrics", h.metrics)
	for _, x := range h.Routes() {
		h.register(x)
	}
	for _, x := range append(h.Routes(), SelfServiceRoutes()...) {
		h.declared[x.Method+" "+adminapi.BasePath+x.Path] = x
	}
	h.mux.HandleFunc("GET "+adminapi.BasePath+"may", h.serveMay)
	h.mux.HandleFunc("GET "+adminapi.BasePath+"usage/mine", h.serveCallerUsage)
	h.mux.HandleFunc("GET "+adminapi.BasePath+"buckets/mine", h.serveUsableBuckets)
	h.mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		writeError(w, errs.E("admin", errs.NotFound, "no admin API route matches this path"))
	})
	return h
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h.mux.ServeHTTP(w, r) }

func (h *Handler) ready(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), sampleWait)
	defer cancel()
	a, status := adminapi.Readiness{Status: "ready", Missing: h.missing(), NoLeader: h.noLeaderReason()}, http.StatusOK
	if err := h.Ready(ctx); err != nil {
		a.Status, a.Reason, status = "not ready", errs.Public(err), http.StatusServiceUnavailable
	} else {
		a.WritesReason = h.unwritableReason(ctx)
		a.Writes = a.WritesReason == ""
		if want := r.URL.Query(); !a.Writes && want.Has("writes") && want.Get("writes") != "false" {
			a.Status, a.Reason, status = "not ready", a.WritesReason, http.StatusServiceUnavailable
		}
	}
	a.Degraded = len(a.Missing) > 0 || a.NoLeader != ""
	if !h.metricsAllowed(r) {
		a = adminapi.Readiness{Status: a.Status, Writes: a.Writes, Degraded: a.Degraded}
	}
	writeJSON(w, status, a)
}

func (h *Handler) metrics(w http.ResponseWriter, r *http.Request) {
	if !h.metricsAllowed(r) {
		w.Header().Set("WWW-Authenticate", "Bearer")
		var f adminapi.Failure
		f.Error.Kind = errs.Denied.String()
		f.Error.Message = "metrics are restricted: start the server with --metrics-token-file, and send that token as a bearer token. " +
			"Without a token, connect without a proxy: to the --operator-address if there is one, " +
			"and otherwise from a loopback address that is no --trusted-proxy, or from anywhere if the server has --public-metrics"
		writeJSON(w, http.StatusUnauthorized, f)
		return
	}
	h.Metrics.ServeHTTP(w, r)
}

func (h *Handler) metricsAllowed(r *http.Request) bool {
	return h.MetricsAllowed == nil || h.MetricsAllowed(r)
}

// unwritableReason returns the reason why some writes would fail now, or "" if all partitions are
// writable. It polls the drives at most once per driveReportTTL.
func (h *Handler) unwritableReason(ctx context.Context) string {
	if h.Now().Sub(h.lastDriveReport().at) > driveReportTTL {
		ctx, cancel := context.WithTimeout(ctx, driveReportTimeout)
		defer cancel()
		h.pollDrives(ctx)
	}
	return h.withBlockedPartitions(h.knownRedundancy(health.Outstanding{}, 0)).Unwritable()
}

// Redundancy returns the current redundancy. It may use cached repair counts.
func (h *Handler) Redundancy(ctx context.Context) adminapi.Redundancy { return h.cachedRedundancy(ctx) }

// authorized serves a route to callers who have signed the request and may perform its action.
func (h *Handler) authorized(x Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		signed, err := h.Verifier.Verify(r)
		if err == nil {
			err = h.authorize(r, &signed.Identity, x.Action)
			if x.BucketAction != "" && errs.Is(err, errs.Denied) && !signed.Identity.Anonymous {
				r, err = h.authorizeBucketUser(h.withBucketKeys(r, signed), signed, x)
			} else {
				r = h.withOperator(h.withBucketKeys(r, signed), &signed.Identity)
			}
		}
		if e := audit.Cause(r.Context()); e != nil && signed != nil && !signed.Identity.Anonymous {
			e.AccessKey, e.Principal = signed.Identity.AccessKeyID, cmp.Or(signed.Identity.UserARN, signed.Identity.AccountName)
		}
		var result any
		if err == nil && x.Method == http.MethodPost {
			r = h.withProofCheck(r, signed, x)
		}
		if err == nil {
			result, err = x.handle(r, signed)
		}
		if err != nil {
			h.Logger.Debug("admin request failed", "path", r.URL.Path, "err", err)
			h.auditResult(r, err, statusOf(err))
			writeError(w, err)
			return
		}
		h.auditResult(r, nil, http.StatusOK)
		if stream, ok := result.(StreamFunc); ok {
			stream(w)
			return
		}
		writeJSON(w, http.StatusOK, result)
	}
}

var errNotSigned = errs.E("admin.Serve", errs.Denied, "the admin API requires a request signed with the root keys, or by a user who is allowed this admin action")

// Refuse rejects and audits a POST request without passing it to ServeHTTP, for example because its
// signature is invalid. A nil err means that the request was not signed.
func (h *Handler) Refuse(w http.ResponseWriter, r *http.Request, err error) {
	if err == nil {
		err = errNotSigned
	}
	h.audited(strings.TrimPrefix(r.URL.Path, adminapi.BasePath), func(w http.ResponseWriter, r *http.Request) {
		h.auditResult(r, err, statusOf(err))
		writeError(w, err)
	})(w, r)
}

// parameters parses the query string. It rejects unknown and repeated parameters.
func parameters(op string, r *http.Request, names ...string) (url.Values, error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, errs.E(op, errs.Invalid, "malformed query string")
	}
	for name, values := range q {
		if strings.HasPrefix(strings.ToLower(name), "x-amz-") {
			continue // part of a presigned URL
		}
		if !slices.Contains(names, name) {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("unknown query parameter %q", name))
		}
		if len(values) > 1 {
			return nil, errs.E(op, errs.Invalid, fmt.Sprintf("duplicate query parameter %q", name))
		}
	}
	return q, nil
}

// boolParameter parses a Boolean parameter. The default is false.
func boolParameter(op, name, value string) (bool, error) {
	if value == "" {
		return false, nil
	}
	v, err := strconv.ParseBool(value)
	if err != nil {
		return false, errs.E(op, errs.Invalid, name+" must be true or false")
	}
	return v, nil
}

// writeJSON writes v as JSON.
func writeJSON(w http.ResponseWriter, status int, v any) {
	raw, err := json.MarshalIndent(v, "", "  ")
	if err != nil { // not expected for the types of this package
		status, raw = http.StatusInternalServerError, []byte(`{"error":{"kind":"internal","message":"failed to encode the response as JSON"}}`)
	}
	h := w.Header()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	// A write error means that the client has disconnected.
	_, _ = w.Write(append(raw, '\n'))
}

// ErrRemoteDenied matches the errors for which a response sets Failure.RemoteDenied.
var ErrRemoteDenied = errors.New("the remote has denied access")

// Refuse writes an error response in the format of the admin API.
func Refuse(w http.ResponseWriter, err error) { writeError(w, err) }

// writeError writes err as a Failure, with the HTTP status for its kind.
func writeError(w http.ResponseWriter, err error) {
	var f adminapi.Failure
	f.Error.Kind, f.Error.Message = errs.KindOf(err).String(), errs.Public(err)
	f.RemoteDenied = errs.Is(err, errs.Denied) && errors.Is(err, ErrRemoteDenied)
	writeJSON(w, statusOf(err), f)
}

func statusOf(err error) int {
	kind := errs.KindOf(err)
	var a *auth.Error
	if errors.As(err, &a) && kind != errs.Unavailable {
		kind = errs.Denied
	}
	if status, ok := statuses[kind]; ok {
		return status
	}
	return http.StatusInternalServerError
}

var statuses = map[errs.Kind]int{
	errs.Invalid: http.StatusBadRequest, errs.NotFound: http.StatusNotFound, errs.Exists: http.StatusConflict,
	errs.Precondition: http.StatusPreconditionFailed, errs.Denied: http.StatusForbidden, errs.Unavailable: http.StatusServiceUnavailable,
	errs.Unknown: http.StatusServiceUnavailable, errs.Conflict: http.StatusServiceUnavailable, errs.Stale: http.StatusServiceUnavailable,
	errs.Busy: http.StatusServiceUnavailable, errs.Drive: http.StatusServiceUnavailable, errs.Full: http.StatusInsufficientStorage,
	errs.Unsupported: http.StatusNotImplemented, errs.Timeout: http.StatusGatewayTimeout,
}
