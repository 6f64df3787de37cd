package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/s3api"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// fake implements all dependencies of a Handler.
type fake struct {
	known      *adminapi.Usage // bucket usage
	leaderless bool
	paths      []node.PathStatus
	did        []string // log of the calls that modify state
	under      []adminapi.Replacement
	unfit      error // returned by CheckNew
	doubt      string

	outstanding health.Outstanding
	lost        []metadata.Address

	fails    error // returned by the methods that modify state
	torn     error // returned when reading the request body
	hash     string
	heal     health.Status
	scrubs   []health.ScrubStatus
	settings health.Settings
	id       auth.Identity
	signed   error
	ready    error
	inspect  *object.Inspection
	verify   bool
}

func (f *fake) Status() []node.PathStatus { return f.paths }
func (f *fake) Reopen(_ context.Context, path string) error {
	f.note("reopen", path)
	return f.fails
}
func (f *fake) Verify(r *http.Request) (*auth.Request, error) {
	return &auth.Request{Identity: f.id, Body: &body{r.Body, f.torn}, PayloadSHA256: f.hash}, f.signed
}
func (f *fake) note(parts ...any) {
	f.did = append(f.did, strings.TrimSuffix(fmt.Sprintln(parts...), "\n"))
}

// body is a request body that returns err instead of io.EOF. It imitates a body that does not match
// the request's signature.
type body struct {
	io.ReadCloser
	err error
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) && b.err != nil {
		err = b.err
	}
	return n, err
}

func (f *fake) Backlog(context.Context) (int, error) { return 7, nil }
func (f *fake) InspectWithMarker(_ context.Context, bucket, key string, verify bool) (*object.Inspection, error) {
	f.verify = verify
	if f.inspect == nil {
		return nil, errs.E("fake", errs.NotFound, "there is no such object")
	}
	return f.inspect, nil
}

func newFake() *fake {
	return &fake{id: auth.Identity{Root: true, AccountID: "a"}, hash: "x", heal: health.Status{State: health.StateUnknown}, paths: []node.PathStatus{
		{Path: "/d1", Num: 1, Known: true, Open: true},
		{Path: "/d2", Num: 2, Known: true, State: node.PathAbsent, Err: errs.E("disk", errs.Drive, "its directory is gone")},
	}}
}

func infos(f map[uint16]func() disk.DriveInfo) *Sampler {
	return NewSampler(func() map[uint16]func() disk.DriveInfo { return f })
}

func (f *fake) handler() *Handler {
	list := []placement.Drive{{Num: 1, ID: [16]byte{1}}, {Num: 2, ID: [16]byte{2}}}
	l, err := placement.NewLayout(list, erasure.Profile{Data: 1, Parity: 1}, 0)
	if err != nil {
		panic(err)
	}
	return f.handlerOf(l)
}

func (f *fake) handlerOf(l *placement.Layout, change ...func(*Config)) *Handler {
	s := infos(map[uint16]func() disk.DriveInfo{1: func() disk.DriveInfo { return disk.DriveInfo{State: disk.Online, Total: 100, Avail: 40} }})
	m := NewMetrics(Sources{Drives: f, Samples: s, Stats: func() object.Stats { return object.Stats{CacheHits: 3} }, Backlog: f, Healer: fakeHealer{f}, Version: "v",
		Usage: func(context.Context) *adminapi.Usage { return f.known }, HasLeader: func() bool { return !f.leaderless }})
	m.Observe(context.Background(), &s3api.Record{Operation: "PutObject", Status: 503, Code: "SlowDown", Err: errs.E("x", errs.Unavailable, "")})
	m.Observe(context.Background(), &s3api.Record{Operation: "DeleteObject", Status: 503, Err: errs.As("x", errs.Unknown, metadata.ErrContention)})
	c := Config{Version: "v", Profile: "2+2", Cluster: [16]byte{1, 2}, Started: time.Now(), Layout: func() *placement.Layout { return l },
		Buckets: func() int { return 3 }, Operator: f, Healer: fakeHealer{f}, Settings: f, Usage: f, Drives: f, Samples: s, Inspector: f, Backlog: f, Verifier: f, Decider: auth.RootOnly{}, Owner: "a",
		Ready: func(context.Context) error { return f.ready }, NoLeader: func() string { return map[bool]string{true: "drive 3 is away"}[f.leaderless] }, Metrics: m.Handler()}
	for _, f := range change {
		f(&c)
	}
	h := New(c)
	h.SafetyFacts = func(context.Context, []uint16, safety.Loss) *safety.Facts {
		facts := h.knownFacts(f.outstanding)
		if h.LeastParity != nil {
			facts.LeastParity = h.LeastParity(l)
		}
		return facts
	}
	return h
}

func ask(t *testing.T, h http.Handler, method, target string) (int, string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, target, nil))
	return w.Code, w.Body.String()
}

func TestResponses(t *testing.T) {
	inspection := &object.Inspection{Profile: "2+2", Rows: []object.RowLocation{{Drive: 1, Present: true}, {Drive: 2, Offline: true}},
		Shards: []object.ShardLocation{{Index: 1, Drive: 2, Status: object.ShardOffline, Err: "gone"}, {Index: 0, Drive: 1, Status: object.ShardPresent}}}
	for _, c := range []struct {
		name, method, target string
		change               func(*fake)
		status               int
		has                  []string
	}{
		{name: "live", target: "/-/live", status: 200, has: []string{`"live"`}},
		{name: "ready", target: "/-/ready", status: 200, has: []string{`"ready"`}},
		{name: "ready without a leader reports it", target: "/-/ready", change: func(f *fake) { f.leaderless = true }, status: 200, has: []string{`"ready"`, `"no_leader"`, "drive 3 is away"}},
		{name: "metrics without a leader", target: "/-/metrics", change: func(f *fake) { f.leaderless = true }, status: 200, has: []string{"ostraka_control_plane_leader 0"}},
		{name: "not ready reports the reason", target: "/-/ready", change: func(f *fake) { f.ready = errs.E("x", errs.Unavailable, "too few drives") }, status: 503, has: []string{"too few drives"}},
		{name: "metrics of buckets", target: "/-/metrics", change: func(f *fake) {
			at := time.Unix(50, 0)
			f.known = &adminapi.Usage{Exact: &at, Buckets: []adminapi.BucketUsage{{Bucket: "b", Objects: 2, Versions: 3, Bytes: 30, Noncurrent: 1, NoncurrentBytes: 10, DeleteMarkers: 4, Uploads: 5, UploadBytes: 6}}}
		}, status: 200, has: []string{`ostraka_bucket_bytes{bucket="b",state="current"} 20`, `ostraka_bucket_bytes{bucket="b",state="noncurrent"} 10`,
			`ostraka_bucket_bytes{bucket="b",state="upload"} 6`, `ostraka_bucket_objects{bucket="b",state="current"} 2`, `ostraka_bucket_objects{bucket="b",state="noncurrent"} 1`,
			`ostraka_bucket_objects{bucket="b",state="delete_marker"} 4`, `ostraka_bucket_objects{bucket="b",state="upload"} 5`, "ostraka_usage_exact_timestamp_seconds 50"}},
		{name: "metrics", target: "/-/metrics", status: 200, has: []string{`ostraka_drive_state{path="/d1",state="online"} 1`, `ostraka_drive_state{path="/d2",state="absent"} 1`,
			`ostraka_drive_free_bytes{path="/d1"} 40`, "ostraka_cache_hits_total 3", "ostraka_repair_backlog 7",
			`ostraka_requests_total{code="SlowDown",operation="PutObject",status="503"} 1`, `ostraka_quorum_failures_total{kind="unavailable"} 1`,
			`ostraka_quorum_failures_total{kind="outcome unknown"} 0`, "go_goroutines"}},
		{name: "status", target: "/-/admin/v1/status", status: 200, has: []string{`"path": "/d2"`, `"absent"`, "its directory is gone", `"repair_backlog": 7`}},
		{name: "status for an anonymous caller", target: "/-/admin/v1/status", change: func(f *fake) { f.id = auth.Identity{Anonymous: true} }, status: 403},
		{name: "status of a user that is not root", target: "/-/admin/v1/status", change: func(f *fake) { f.id.Root = false }, status: 403},
		{name: "status with a bad signature", target: "/-/admin/v1/status", change: func(f *fake) { f.signed = errs.E("auth", errs.Denied, "no") }, status: 403},
		{name: "an object", target: "/-/admin/v1/object?bucket=b&key=k", change: func(f *fake) { f.inspect = inspection }, status: 200,
			has: []string{`"whole": false`, `"state": "offline"`, `"path": "/d2"`, `"detail": "gone"`}},
		{name: "a missing object", target: "/-/admin/v1/object?bucket=b&key=k", status: 404, has: []string{"no such object"}},
		{name: "an object without key", target: "/-/admin/v1/object?bucket=b", status: 400},
		{name: "nothing", target: "/-/other", status: 404},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFake()
			if c.change != nil {
				c.change(f)
			}
			method := c.method
			if method == "" {
				method = http.MethodGet
			}
			status, body := ask(t, f.handler(), method, c.target)
			if status != c.status {
				t.Errorf("status %d, want %d: %s", status, c.status, body)
			}
			for _, want := range c.has {
				if !strings.Contains(body, want) {
					t.Errorf("the response does not contain %s:\n%s", want, body)
				}
			}
			if len(f.did) > 0 {
				t.Errorf("the requests performed the actions %q, want none", f.did)
			}
		})
	}
}

func TestObjectIsWholeOnlyWithAllRowsAndShards(t *testing.T) {
	for status, want := range map[object.ShardStatus]bool{object.ShardPresent: true, object.ShardVerified: true, object.ShardMissing: false,
		object.ShardCorrupt: false, object.ShardOffline: false} {
		r := objectReport("b", "k", true, &object.Inspection{Rows: []object.RowLocation{{Drive: 1, Present: true}}, Shards: []object.ShardLocation{{Drive: 1, Status: status}}}, nil)
		if r.Whole != want || r.Shards[0].State == "" {
			t.Errorf("with a shard that is %v: Whole is %v, state %q; want %v", status, r.Whole, r.Shards[0].State, want)
		}
	}
	if r := objectReport("b", "k", true, &object.Inspection{Rows: []object.RowLocation{{Drive: 1, Behind: true}}}, nil); r.Whole || r.Rows[0].State != "behind" {
		t.Errorf("with an outdated replica, the report is %+v, want the state behind", r)
	}
}

func TestHungDriveIsQueriedOnceAndReportedAsStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var asked atomic.Int64
		release := make(chan struct{})
		var hang atomic.Bool
		s := infos(map[uint16]func() disk.DriveInfo{
			1: func() disk.DriveInfo { return disk.DriveInfo{Total: 1} },
			2: func() disk.DriveInfo {
				n := asked.Add(1)
				if hang.Load() {
					<-release
				}
				return disk.DriveInfo{Total: uint64(n)}
			},
		})
		if got := s.Sample(t.Context()); got[2].Stale || got[2].Info.Total != 1 {
			t.Errorf("the sample of a responsive drive is %+v, want a fresh one", got[2])
		}
		hang.Store(true)
		for range 3 {
			begin := time.Now()
			got := s.Sample(t.Context())
			if took := time.Since(begin); took > sampleWait {
				t.Errorf("sampling took %v, want at most sampleWait", took)
			}
			if !got[2].Stale || got[2].Info.Total != 1 || got[1].Stale {
				t.Errorf("with a hung drive, the samples are %+v, want only that drive's to be stale", got)
			}
		}
		if n := asked.Load(); n != 2 {
			t.Errorf("the hung drive was queried %d times, want 2", n)
		}
		hang.Store(false)
		close(release)
		synctest.Wait()
		if got := s.Sample(t.Context()); got[2].Stale || got[2].Info.Total != 3 {
			t.Errorf("after the drive recovered, its sample is %+v, want a fresh one", got[2])
		}
	})
}

func TestEveryAdminResponseIsJSON(t *testing.T) {
	f := newFake()
	for _, target := range []string{"/-/live", "/-/ready", "/-/admin/v1/status", "/-/admin/v1/object", "/-/none"} {
		_, body := ask(t, f.handler(), http.MethodGet, target)
		if !json.Valid([]byte(body)) {
			t.Errorf("%s returned %q, want valid JSON", target, body)
		}
	}
}
