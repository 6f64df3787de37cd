package integration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
	"github.com/minio/minio-go/v7/pkg/notification"

	"github.com/ostraka/ostraka/integration/harness"
)

// faultySource is a proxy in front of an S3 server, which can change the server's responses.
type faultySource struct {
	url    string
	target atomic.Pointer[url.URL]
	change atomic.Pointer[func(*http.Response)]
}

func newFaultySource(t *testing.T, behind string) *faultySource {
	t.Helper()
	f := &faultySource{}
	f.leadTo(t, behind)
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(f.target.Load())
		r.Out.Host = r.In.Host // The signature covers it.
	}}
	proxy.ModifyResponse = func(resp *http.Response) error {
		if method := resp.Request.Method; method != http.MethodGet && method != http.MethodHead {
			t.Errorf("the import sent %s %s to the source", method, resp.Request.URL)
		}
		if change := f.change.Load(); change != nil {
			(*change)(resp)
		}
		return nil
	}
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	f.url = front.URL
	return f
}

// leadTo puts another server behind the proxy.
func (f *faultySource) leadTo(t *testing.T, behind string) {
	t.Helper()
	target, err := url.Parse(behind)
	if err != nil {
		t.Fatal(err)
	}
	f.target.Store(target)
}

func (f *faultySource) set(change func(*http.Response)) { f.change.Store(&change) }
func (f *faultySource) repair()                         { f.change.Store(nil) }

// replaceBody replaces the body of a response with the result of change.
func replaceBody(resp *http.Response, status int, change func(body []byte) []byte) {
	body, _ := io.ReadAll(resp.Body) // A failed read is one more fault.
	resp.Body.Close()
	body = change(body)
	resp.StatusCode, resp.Body, resp.ContentLength = status, io.NopCloser(bytes.NewReader(body)), int64(len(body))
	resp.Header.Set("Content-Length", strconv.Itoa(len(body)))
}

func respondWith(resp *http.Response, status int, code, message string) {
	replaceBody(resp, status, func([]byte) []byte {
		return []byte("<Error><Code>" + code + "</Code><Message>" + message + "</Message></Error>")
	})
}

// isListing reports whether resp lists a whole bucket.
func isListing(resp *http.Response) bool {
	q := resp.Request.URL.Query()
	return (q.Has("versions") || q.Has("list-type")) && q.Get("prefix") == ""
}

// isDataOf reports whether resp contains data of a key.
func isDataOf(resp *http.Response, key string) bool {
	q := resp.Request.URL.Query()
	q.Del("versionId")
	return resp.Request.Method == http.MethodGet && len(q) == 0 && strings.HasSuffix(resp.Request.URL.Path, "/"+key) && resp.StatusCode/100 == 2
}

// TestImportFromFaultySource imports from another Ostraka server, through a proxy that injects faults.
func TestImportFromFaultySource(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old, s := start(t, 1), start(t, 1)
	source, copied := newImportClient(t, old.addr, accessKey, secretKey), newImportClient(t, s.addr, accessKey, secretKey)
	proxy := newFaultySource(t, old.url())
	wantText(t, s.adminExit(3, "remote", "set", "old", proxy.url, "--credentials-file", credentialsFile(t, accessKey, "wrong")), "SignatureDoesNotMatch")
	out := s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentialsFile(t, accessKey, secretKey))
	if out += s.adminExit(0, "remote", "list", "--json"); strings.Contains(out, secretKey) {
		t.Errorf("the secret key is shown: %s", out)
	}
	wantReadOnly := func(bucket string) {
		t.Helper()
		if _, err := copied.tryPut(bucket, "client", "x", minio.PutObjectOptions{}); minio.ToErrorResponse(err).Code != "AccessDenied" {
			t.Fatalf("PUT into %s: got %v, want AccessDenied", bucket, err)
		}
	}

	t.Log("a bucket with other data is rejected and stays writable")
	for _, c := range []importClient{source, copied} {
		c.bucket("taken", false, false)
		c.put("taken", "key", c.EndpointURL().Host)
	}
	wantText(t, s.adminExit(3, "import", "start", "old"), `"taken"`, "already holds objects")
	copied.put("taken", "another", "x")

	t.Log("unreadable and damaged versions are reported, and do not delay other keys")
	source.bucket("locked", true, true)
	compliance := minio.PutObjectOptions{Mode: minio.Compliance, RetainUntilDate: time.Now().Add(time.Hour)}
	source.put("locked", "damaged", "original", compliance)
	source.put("locked", "customer-key", "x")
	source.put("locked", "gap", "first")
	middle := source.put("locked", "gap", "second")
	source.put("locked", "gap", "third")
	large := string(newBody(1, 300<<10).bytes())
	source.put("locked", "interrupted", large)
	multipart := uploadWithGaps(t, old.s3(), s3.CreateMultipartUploadInput{Bucket: new("locked"), Key: new("parts")})
	source.put("locked", "z-last", "x")
	proxy.set(func(resp *http.Response) {
		switch {
		case isDataOf(resp, "damaged"):
			replaceBody(resp, resp.StatusCode, bytes.ToUpper)
		case isDataOf(resp, "customer-key"):
			respondWith(resp, 400, "InvalidRequest", "The object was stored using a form of Server Side Encryption.")
		case isDataOf(resp, "gap") && resp.Request.URL.Query().Get("versionId") == middle:
			respondWith(resp, 503, "SlowDownRead", "Resource requested is unreadable")
		case isDataOf(resp, "interrupted") && resp.ContentLength > 100<<10: // Each response ends after 100 KiB.
			resp.Body = struct {
				io.Reader
				io.Closer
			}{io.LimitReader(resp.Body, 100<<10), resp.Body}
		}
	})
	wantText(t, s.adminExit(0, "import", "start", "old", "locked", "--dry-run"), `"locked/customer-key"`, "SSE-C", `"locked/gap"`, "2 problems")
	wantText(t, s.adminExit(3, "import", "start", "old", "locked", "--wait"),
		`"locked/damaged"`, "does not match its", "SSE-C", middle, "SlowDownRead", "3 problems")
	copied.wantData("locked", "gap", "", "third")
	copied.wantData("locked", "interrupted", "", large)
	copied.wantData("locked", "parts", "", multipart)
	if slices.ContainsFunc(copied.versions("locked"), func(line string) bool { return strings.HasPrefix(line, `"damaged"`) }) {
		t.Fatal("damaged data was stored under a COMPLIANCE lock")
	}
	wantText(t, s.adminExit(3, "import", "finish", "old"), `"locked/damaged"`, "still read-only")
	wantReadOnly("locked")

	t.Log("the next pass puts the missing version in its place")
	proxy.repair()
	s.adminExit(0, "import", "start", "old", "locked", "--wait")
	complete := source.versions("locked")
	wantSameVersions(t, complete, copied.versions("locked"))

	t.Log("failed and truncated listings delete nothing")
	lastVersion := regexp.MustCompile(`<Version><Key>z-last</Key>.*?</Version>`)
	for _, fault := range []func([]byte) []byte{
		func([]byte) []byte { return []byte("<ListVersionsResult></ListVersionsResult>") },
		func(body []byte) []byte { return lastVersion.ReplaceAll(body, nil) },
		func([]byte) []byte { return nil },
	} {
		proxy.set(func(resp *http.Response) {
			if isListing(resp) {
				replaceBody(resp, http.StatusOK, fault)
			}
		})
		s.adminExit(1, "import", "finish", "old", "--force")
		wantSameVersions(t, complete, copied.versions("locked"))
		wantReadOnly("locked")
	}

	t.Log("a finish fails if the source changes")
	var listings atomic.Int32
	proxy.set(func(resp *http.Response) {
		if isListing(resp) && listings.Add(1) == 1 {
			if _, err := source.tryPut("locked", "written-late", "x", minio.PutObjectOptions{}); err != nil {
				t.Error(err)
			}
		}
	})
	wantText(t, s.adminExit(3, "import", "finish", "old"), `"locked/written-late"`, "exists only at the remote")
	proxy.repair()

	t.Log("canceling keeps the data and the read-only state")
	wantText(t, s.adminExit(0, "import", "cancel"), "resume with: ostraka admin import start old locked", "--release")
	wantReadOnly("locked")
	s.adminExit(3, "remote", "remove", "old")

	t.Log("a finish copies changes that the listing does not show")
	source.ok(source.PutObjectLegalHold(ctx, "locked", "gap", minio.PutObjectLegalHoldOptions{Status: new(minio.LegalHoldEnabled)}))
	wantText(t, s.adminExit(3, "compare", "old/locked", "locked"), "the legal hold differs", "2 keys")
	s.adminExit(0, "import", "finish", "old")
	s.adminExit(0, "compare", "old/locked", "locked", "--data")
	proxy.set(func(resp *http.Response) {
		if isDataOf(resp, "damaged") {
			replaceBody(resp, resp.StatusCode, bytes.ToUpper)
		}
	})
	wantText(t, s.adminExit(3, "compare", "old/locked", "locked", "--data"), "the data differs")
	copied.put("locked", "client", "x")
	wantText(t, s.adminExit(3, "import", "start", "old", "locked"), "already holds objects")

	t.Log("--force and --release hand over incomplete buckets with a warning")
	for _, bucket := range []string{"forced", "released"} {
		source.bucket(bucket, false, false)
		source.put(bucket, "damaged", "original")
	}
	s.adminExit(3, "import", "start", "old", "forced", "released", "--wait")
	s.adminExit(0, "import", "finish", "old", "forced", "--force")
	wantReadOnly("released")
	s.adminExit(0, "import", "cancel", "old", "released", "--release")
	for _, bucket := range []string{"forced", "released"} {
		s.awaitImport(bucket, "the release", func(b importedBucket) bool { return b.State == "released" })
		copied.put(bucket, "client", "x")
	}
	s.adminExit(0, "remote", "remove", "old")
	poll(t, time.Minute, 200*time.Millisecond, "the status to be removed", func() error {
		if out := s.adminExit(0, "import", "status"); !strings.Contains(out, "no imports") {
			return errors.New(out)
		}
		return nil
	})
}

// TestImportSurvivesLeaderChange controls an import through a gateway, and kills each node in turn.
func TestImportSurvivesLeaderChange(t *testing.T) {
	t.Parallel()
	needLong(t, "three nodes and a gateway go through leader elections")
	const objects = 1500
	old := start(t, 1)
	source := newImportClient(t, old.addr, accessKey, secretKey)
	source.bucket("history", true, false)
	inParallel(t, 2*objects, func(i int) error {
		_, err := source.tryPut("history", importKey(i%objects), importData(i, 0), minio.PutObjectOptions{})
		return err
	})
	first := newMember(t, "server", 1, nil, "z1", "--expect", "3", "--profile", "1+2")
	nodes := []*member{first, newMember(t, "server", 1, first, "z2"), newMember(t, "server", 1, first, "z3")}
	for _, m := range nodes {
		m.launch()
		poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
			_, err := os.Stat(first.secret)
			return err
		})
	}
	for _, m := range nodes {
		m.waitReady()
	}
	first.threeVoters(nodes[1:]...)
	gateway := newMember(t, "gateway", 0, first, "gateway")
	gateway.start()
	copied := newImportClient(t, gateway.addr, accessKey, secretKey)

	nodes[1].adminExit(0, "remote", "set", "old", old.url(), "--credentials-file", credentialsFile(t, accessKey, secretKey))
	gateway.adminExit(0, "import", "start", "old", "--bandwidth", "100KiB")
	if _, err := copied.tryPut("history", "early", "x", minio.PutObjectOptions{}); minio.ToErrorResponse(err).Code != "AccessDenied" {
		t.Errorf("PUT through the gateway: got %v, want AccessDenied", err)
	}
	var status importedBucket
	for _, m := range nodes {
		m.kill()
		before := status.Copied
		status = gateway.awaitImport("history", "progress", func(b importedBucket) bool { return b.Copied > before+200 || b.State == "copied" })
		m.start()
	}
	first.complete(4)
	gateway.adminExit(0, "import", "start", "old", "--bandwidth", "0")
	gateway.adminExit(0, "import", "finish", "old")
	wantSameVersions(t, source.versions("history"), copied.versions("history"))
	gateway.adminExit(0, "compare", "old/history", "history", "--data")
	copied.put("history", "late", "x")
}

// TestImportHoldsBackEventsAndLifecycle checks that copied rules take effect only with the finish.
func TestImportHoldsBackEventsAndLifecycle(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	var events harness.Log
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.URL.Path == "/new" {
			_, _ = events.Write(body)
		}
	}))
	t.Cleanup(hook.Close)
	old, s := start(t, 1), start(t, 1)
	source, copied := newImportClient(t, old.addr, accessKey, secretKey), newImportClient(t, s.addr, accessKey, secretKey)
	source.bucket("bkt", false, false)
	var rules notification.Configuration
	for _, name := range []string{"both", "missing"} {
		out := old.adminExit(0, "notify", "set", name, hook.URL+"/old")
		arn, err := notification.NewArnFromString(regexp.MustCompile(`arn:aws:sqs:\S+:` + name).FindString(out))
		source.ok(err)
		rule := notification.NewConfig(arn)
		rule.AddEvents(notification.ObjectCreatedAll, notification.ObjectRemovedAll)
		rule.AddFilterPrefix(name)
		rules.AddQueue(rule)
	}
	source.ok(source.SetBucketNotification(ctx, "bkt", rules))
	source.ok(source.SetBucketLifecycle(ctx, "bkt", &lifecycle.Configuration{Rules: []lifecycle.Rule{
		{ID: "old", Status: "Enabled", Expiration: lifecycle.Expiration{Days: 30}}}}))
	source.put("bkt", "both/kept", "x")
	source.put("bkt", "both/deleted", "x")
	wantLifecycleBuckets := func(want int) {
		t.Helper()
		poll(t, 2*time.Minute, 200*time.Millisecond, "the lifecycle status", func() error {
			var status struct{ Buckets int }
			out := s.adminExit(0, "lifecycle", "status", "--json")
			if err := json.Unmarshal([]byte(out), &status); err != nil || status.Buckets != want {
				return fmt.Errorf("%v: %s", err, out)
			}
			return nil
		})
	}

	s.adminExit(0, "notify", "set", "both", hook.URL+"/new")
	s.adminExit(0, "remote", "set", "old", old.url(), "--credentials-file", credentialsFile(t, accessKey, secretKey))
	wantText(t, s.adminExit(0, "import", "start", "old", "--wait"), `create a target named "missing"`)
	if got, err := copied.GetBucketLifecycle(ctx, "bkt"); err != nil || len(got.Rules) != 1 {
		t.Errorf("the lifecycle rules are %v, %v; want one", got, err)
	}
	wantLifecycleBuckets(0)
	source.remove("bkt", "both/deleted", "")
	s.adminExit(0, "import", "finish", "old")
	wantLifecycleBuckets(1)
	// The events of one key are delivered in order, so earlier ones would have arrived before these.
	copied.put("bkt", "both/kept", "y")
	copied.put("bkt", "both/deleted", "y")
	poll(t, 2*time.Minute, 50*time.Millisecond, "the events of the new writes", func() error {
		if n := strings.Count(events.String(), "415290769594460e2e485922904f345d"); n < 2 { // the MD5 of "y"
			return errors.New(events.String())
		}
		return nil
	})
	for _, unwanted := range []string{"9dd4e461268c8034f5c8564e155c67a6", "ObjectRemoved", "TestEvent"} { // the MD5 of "x"
		if strings.Contains(events.String(), unwanted) {
			t.Errorf("the import sent an event with %s:\n%s", unwanted, &events)
		}
	}
}
