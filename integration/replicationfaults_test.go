package integration

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// replicationProxy is a proxy in front of a destination, which injects faults.
type replicationProxy struct {
	url       string
	disguised atomic.Bool // responses do not reveal which store sent them
	fault     atomic.Pointer[func(w http.ResponseWriter, r *http.Request, next http.Handler)]
}

func newReplicationProxy(t *testing.T, behind string) *replicationProxy {
	t.Helper()
	target, err := url.Parse(behind)
	if err != nil {
		t.Fatal(err)
	}
	p, next := &replicationProxy{}, httputil.NewSingleHostReverseProxy(target)
	next.ModifyResponse = func(resp *http.Response) error {
		if p.disguised.Load() {
			resp.Header.Del("Server")
			resp.Header.Del("X-Amz-Replication-Protocol")
		}
		return nil
	}
	next.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if fault := p.fault.Load(); fault != nil {
			(*fault)(w, r, next)
		} else {
			next.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	p.url = front.URL
	return p
}

func (p *replicationProxy) set(fault func(http.ResponseWriter, *http.Request, http.Handler)) {
	p.fault.Store(&fault)
}
func (p *replicationProxy) repair() { p.fault.Store(nil) }

func writeS3Error(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body) // The request fails either way.
	if w.WriteHeader(status); code != "" {
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

// reject makes all requests fail.
func (p *replicationProxy) reject(status int, code string) {
	p.set(func(w http.ResponseWriter, r *http.Request, _ http.Handler) { writeS3Error(w, r, status, code) })
}

// replicateWithLostResponses loses the first response to every request that changes an object, except
// the start of an upload. The destination must have the versioned buckets "history" and "mirror".
func replicateWithLostResponses(t *testing.T, to *replicationSite, disguised bool) (from *replicationSite) {
	from, proxy := ostrakaSite(t, start(t, 1)), newReplicationProxy(t, to.url)
	proxy.disguised.Store(disguised)
	var mu sync.Mutex // guards sent
	sent := map[string]int{}
	proxy.set(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodGet || r.Method == http.MethodHead || r.URL.Query().Has("uploads") {
			next.ServeHTTP(w, r)
			return
		}
		if r.Method == http.MethodDelete && r.URL.Query().Has("versionId") && r.Header.Get("X-Minio-Source-DeleteMarker") == "" {
			t.Errorf("a version was deleted at the destination: %s", r.URL)
		}
		id := fmt.Sprint(r.Method, r.URL, r.Header["X-Amz-Replication-Version"], r.Header["Content-Md5"])
		mu.Lock()
		sent[id]++
		n := sent[id]
		mu.Unlock()
		if n > 1 && r.URL.Query().Has("partNumber") {
			t.Errorf("a part was sent again instead of being resumed: %s", r.URL)
		}
		if n == 1 {
			lost := httptest.NewRecorder()
			next.ServeHTTP(lost, r)
			// If the proxy reuses a connection that MinIO has closed, forwarding fails.
			// The source may then repeat the request, so this attempt does not count.
			if lost.Code == http.StatusBadGateway {
				mu.Lock()
				sent[id]--
				mu.Unlock()
			}
			panic(http.ErrAbortHandler)
		}
		next.ServeHTTP(w, r)
	})
	from.bucket("history", true, false)
	from.bucket("mirror", false, false)
	from.connect(to, proxy.url)
	from.addRule("history", "--delete-markers")
	from.addRule("mirror", "--deletes")
	from.writeSamples("history")
	from.remove("history", "removed", "")
	from.remove("history", "never written", "")
	from.put("mirror", "key", "data")
	from.awaitReplication("mirror")
	from.remove("mirror", "key", "")
	from.awaitReplication("mirror")
	if got := to.contents("mirror", true, false); len(got) != 2 || got[0] != "key is deleted" {
		t.Errorf("the mirror has %q, want one delete marker and one version", got)
	}
	from.awaitReplication("history")
	wantSameVersions(t, from.contents("history", true, true), to.contents("history", true, true))
	to.wantNoUploads("history")
	return from
}

func TestReplicationWithLostResponses(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"Ostraka", "MinIO", "plain S3"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var to *replicationSite
			if name == "MinIO" {
				to = minioSite(t, startMinIO(t))
			} else {
				to = ostrakaSite(t, start(t, 1))
			}
			to.bucket("history", true, false)
			to.bucket("mirror", true, false)
			from := replicateWithLostResponses(t, to, name == "plain S3")
			info, err := to.StatObject(t.Context(), "history", "twins", minio.StatObjectOptions{})
			if to.ok(err); (info.ReplicationStatus == "REPLICA") == (name == "plain S3") {
				t.Errorf("the copy has the replication status %q", info.ReplicationStatus)
			}
			from.wantNoDifference("history")
		})
	}
}

// TestReplicationToTroubledDestination checks that trouble at the destination is reported, delays no
// other object, and loses nothing.
func TestReplicationToTroubledDestination(t *testing.T) {
	t.Parallel()
	from, to := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	from.bucket("history", true, false)
	to.bucket("history", true, false)
	proxy := newReplicationProxy(t, to.url)
	from.connect(to, proxy.url)
	from.addRule("history", "--delete-markers")
	wantRetries := func(key, reason string) {
		t.Helper()
		from.put("history", key, strings.Repeat("x", 300<<10))
		status := from.awaitStatus("history", "the error "+reason, func(s destinationStatus) bool { return strings.Contains(s.Error, reason) })
		if status.Failed != 0 {
			t.Errorf("%s: an object has failed permanently: %+v", key, status)
		}
	}

	to.server.adminExit(0, "quota", "set", "history", "100KiB")
	wantRetries("full", "QuotaExceeded")
	to.server.adminExit(0, "quota", "set", "history", "1GiB")
	from.awaitReplication("history")

	// Some stores report an unknown key as AccessDenied, but then for every request.
	proxy.reject(403, "AccessDenied")
	wantRetries("unknown key", "AccessDenied")

	stalled, resume := make(chan struct{}), make(chan struct{})
	notify, release := sync.OnceFunc(func() { close(stalled) }), sync.OnceFunc(func() { close(resume) })
	defer release()
	proxy.set(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodDelete {
			writeS3Error(w, r, 403, "AccessDenied")
			return
		}
		if strings.HasSuffix(r.URL.Path, "/slow") {
			notify()
			<-resume
		}
		next.ServeHTTP(w, r)
	})
	from.awaitReplication("history")
	from.put("history", "slow", "data")
	from.awaitStatus("history", "the slow transfer", func(destinationStatus) bool {
		select {
		case <-stalled:
			return true
		default:
			return false
		}
	})
	from.remove("history", "full", "")
	from.put("history", "fast", "data")
	status := from.awaitStatus("history", "only the slow object and the rejected deletion to be pending", func(s destinationStatus) bool {
		_, err := to.StatObject(t.Context(), "history", "fast", minio.StatObjectOptions{})
		return err == nil && s.Pending == 2 && s.Failed == 1
	})
	if len(status.Failures) != 1 || status.Failures[0].Key != "full" || !strings.Contains(status.Failures[0].Problem, "AccessDenied") {
		t.Errorf("the failures are %+v, want the rejected deletion", status.Failures)
	}
	release()
	proxy.repair()
	from.server.adminExit(0, "replication", "retry", "history")
	from.wantNoDifference("history")
	wantSameVersions(t, from.versions("history"), to.versions("history"))
}

// TestReplicationRecoversFromStall waits for the transport's timeout of two minutes.
func TestReplicationRecoversFromStall(t *testing.T) {
	if !*long {
		t.Skip("runs only with -long")
	}
	t.Parallel()
	from, to := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	from.bucket("history", true, false)
	to.bucket("history", true, false)
	proxy := newReplicationProxy(t, to.url)
	from.connect(to, proxy.url)
	from.addRule("history")
	proxy.set(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.Method == http.MethodPut {
			proxy.repair()
			<-t.Context().Done()
			return
		}
		next.ServeHTTP(w, r)
	})
	from.put("history", "key", "data")
	from.wantNoDifference("history")
}

// TestReplicationAbortsAbandonedUploads waits for the transport's sweep, which runs once a minute.
func TestReplicationAbortsAbandonedUploads(t *testing.T) {
	if !*long {
		t.Skip("runs only with -long")
	}
	t.Parallel()
	from, to := ostrakaSite(t, start(t, 1)), ostrakaSite(t, start(t, 1))
	from.bucket("history", true, false)
	to.bucket("history", true, false)
	proxy := newReplicationProxy(t, to.url)
	from.connect(to, proxy.url)
	from.addRule("history")
	proxy.set(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.URL.Query().Get("partNumber") == "2" {
			writeS3Error(w, r, 503, "SlowDown")
			return
		}
		next.ServeHTTP(w, r)
	})
	awaitUploads := func(want int) {
		poll(t, 3*time.Minute, 200*time.Millisecond, fmt.Sprint(want, " unfinished uploads"), func() error {
			list, err := minio.Core{Client: to.Client}.ListMultipartUploads(t.Context(), "history", "", "", "", "", 10)
			if err == nil && len(list.Uploads) != want {
				err = fmt.Errorf("there are %d", len(list.Uploads))
			}
			return err
		})
	}
	id := from.put("history", "parts", string(newBody(2, 5<<20+9).bytes()), minio.PutObjectOptions{PartSize: 5 << 20})
	awaitUploads(1)
	from.awaitStatus("history", "the error", func(s destinationStatus) bool { return strings.Contains(s.Error, "SlowDown") })
	from.remove("history", "parts", id)
	awaitUploads(0)
}
