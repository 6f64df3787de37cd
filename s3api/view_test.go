package s3api

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/object"
)

// viewWorld is an endpoint whose bucket "bucket" has a strict undo window, and allows public access.
// At the time at, it had the objects "same", "changed" and "dir/deleted", each with the content "old"
// and the tag state=old. An hour later, two of them were replaced, and "new/created" was written.
type viewWorld struct {
	*world
	objects    *object.Store
	at         time.Time
	view, byID string            // the paths of the view's two names
	versions   map[string]string // the version IDs in the view, by key
}

func newViewWorld(t *testing.T, change ...func(*Config)) *viewWorld {
	var age atomic.Int64
	start := time.Now().Truncate(time.Second)
	age.Store(int64(2 * time.Hour))
	w := &viewWorld{at: start.Add(-90 * time.Minute), versions: map[string]string{}}
	w.objects = newObjectStore(t, func() time.Time { return start.Add(-time.Duration(age.Load())) })
	w.world = newWorld(t, append([]func(*Config){withPeople(people{}), func(c *Config) { c.Store = Adapt(w.objects) }}, change...)...)

	w.want(200, "PUT", "/bucket", "", "X-Amz-Bucket-Object-Lock-Enabled", "true", "X-Amz-Object-Ownership", "ObjectWriter")
	w.want(200, "PUT", "/bucket?publicAccessBlock", blockDoc())
	if err := object.NewUndoWindows(w.objects).Set(t.Context(), "bucket", bucket.UndoRequest{Days: 7, Strict: new(true)}); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"same", "changed", "dir/deleted"} {
		a := w.want(200, "PUT", "/bucket/"+key, "old", "X-Amz-Tagging", "state=old", "X-Amz-Meta-Age", "old")
		w.versions[key] = a.Header.Get("X-Amz-Version-Id")
	}
	age.Store(int64(time.Hour))
	w.want(200, "PUT", "/bucket/changed", "newer", "X-Amz-Tagging", "state=new")
	w.want(200, "PUT", "/bucket/new/created", "newer")
	w.want(204, "DELETE", "/bucket/dir/deleted", "")
	age.Store(0)

	b, err := w.objects.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	w.view = "/" + object.ViewName{Bucket: "bucket", At: w.at}.String()
	w.byID = "/" + object.ViewName{BucketID: b.ID, At: w.at}.String()
	return w
}

// tooOld returns the path of a view that precedes the bucket's history.
func (w *viewWorld) tooOld() string {
	return "/" + object.ViewName{Bucket: "bucket", At: w.at.Add(-time.Hour)}.String()
}

// wantBody checks that the owner's GET succeeds, and that the response contains the text.
func (w *viewWorld) wantBody(target, text string, headers ...string) {
	w.t.Helper()
	if a := w.do("GET", target, "", headers...); a.StatusCode >= 300 || !strings.Contains(a.body, text) {
		w.t.Errorf("GET %s: %d %s, want %q", target, a.StatusCode, a.body, text)
	}
}

var listedNames = regexp.MustCompile(`<(?:Key|Prefix)>([^<]+)<`)

func TestViewServesThePast(t *testing.T) {
	observed := seen{make(chan Record, 1000)}
	w := newViewWorld(t, func(c *Config) { c.Observer = observed })
	for _, view := range []string{w.view, w.byID} {
		for key := range w.versions {
			target := view + "/" + key
			a := w.want(200, "GET", target, "")
			if a.body != "old" || a.Header.Get("X-Amz-Version-Id") != "" || a.Header.Get("X-Amz-Tagging-Count") != "1" {
				t.Errorf("GET %s: %q with the headers %v, want the old content and no version ID", target, a.body, a.Header)
			}
			w.want(304, "HEAD", target, "", "If-None-Match", a.Header.Get("Etag"))
			w.wantBody(target, "ld", "Range", "bytes=1-")
			w.wantBody(target+"?tagging", "<Value>old<")
			w.wantBody(target+"?attributes", "<ObjectSize>3<", "X-Amz-Object-Attributes", "ObjectSize")
		}
		w.want(404, "GET", view+"/new/created", "")
		w.want(200, "HEAD", view, "")
		w.want(200, "GET", view+"?location", "")
		w.wantBody(view, "<Name>"+view[1:]+"</Name>")
		w.wantBody(view+"?list-type=2&metadata=true&prefix=changed", "<X-Amz-Meta-Age>old<")
		w.wantBody("/changed", "old", "Host", view[1:]+".s3.example.test")
		for query, want := range map[string]string{
			"": "changed dir/deleted same", "?delimiter=/": "changed same dir/", "?list-type=2&delimiter=/&start-after=changed": "same dir/",
		} {
			var got []string
			for _, m := range listedNames.FindAllStringSubmatch(w.want(200, "GET", view+query, "").body, -1) {
				got = append(got, m[1])
			}
			if strings.Join(got, " ") != want {
				t.Errorf("GET %s%s lists %q, want %q", view, query, got, want)
			}
		}
	}
	if a := w.want(200, "GET", "/", ""); strings.Contains(a.body, "s3alias") {
		t.Errorf("ListBuckets shows a view: %s", a.body)
	}

	w.server.Close() // This waits for the observer.
	close(observed.records)
	for r := range observed.records {
		if r.Operation == "GetObject" && r.Status == 200 && (r.Bucket != "bucket" || r.VersionID != w.versions[r.Key]) {
			t.Errorf("%s is logged with the bucket %q and the version %q", r.URI, r.Bucket, r.VersionID)
		}
	}
}

func TestViewIsACopySource(t *testing.T) {
	w := newViewWorld(t)
	w.want(200, "PUT", "/target", "")
	for _, target := range []string{"/target/copy", "/bucket/changed"} {
		a := w.want(200, "PUT", target, "", "X-Amz-Copy-Source", w.view+"/changed")
		if got := a.Header.Get("X-Amz-Copy-Source-Version-Id"); got != w.versions["changed"] {
			t.Errorf("%s was copied from the version %q, want %q", target, got, w.versions["changed"])
		}
		w.wantBody(target, "old")
	}

	created := w.want(200, "POST", "/target/parts?uploads", "")
	upload := "/target/parts?uploadId=" + regexp.MustCompile(`<UploadId>(\w+)`).FindStringSubmatch(created.body)[1]
	w.want(200, "PUT", upload+"&partNumber=1", "", "X-Amz-Copy-Source", w.byID+"/dir/deleted", "X-Amz-Copy-Source-Range", "bytes=1-2")
	w.wantBody(upload, "<Size>2<")

	from := func(source string) []string { return []string{"X-Amz-Copy-Source", source} }
	w.play([]step{
		{owner, "PUT", "/target/k", "", from(w.view + "/new/created"), 404, "NoSuchKey"},
		{owner, "PUT", "/target/k", "", from(w.view + "/same?versionId=" + w.versions["same"]), 400, "InvalidArgument"},
		{owner, "PUT", "/target/k", "", from(w.tooOld() + "/same"), 400, "InvalidRequest"},
		{owner, "PUT", "/target/k", "", from("/none-20270101t120000z-s3alias/same"), 404, "NoSuchBucket"},
	})

	// A policy about the source of a copy sees the bucket, under each of its names.
	w.want(204, "PUT", "/target?policy", policyDoc(`"Effect":"Deny","Principal":"*","Action":"s3:PutObject",
		"Resource":"arn:aws:s3:::target/*","Condition":{"StringLike":{"s3:x-amz-copy-source":"bucket/*"}}`))
	for _, view := range []string{w.view, w.byID, strings.Replace(w.view, "s3alias", "s3%61lias", 1)} {
		w.want(403, "PUT", "/target/k", "", from(view+"/same")...)
	}
}

func TestViewOutsideTheRangeNamesTheRange(t *testing.T) {
	w := newViewWorld(t)
	recent := "/" + object.ViewName{Bucket: "bucket", At: time.Now()}.String()
	for _, view := range []string{w.tooOld(), recent, "/bucket-20271301t000000z-s3alias", "/bucket-00010101t000000z-s3alias"} {
		for _, rest := range []string{"/same", "/missing", "/same?tagging", "/same?attributes", "", "?max-keys=0", "?list-type=2", "?location"} {
			var headers []string
			if strings.HasSuffix(rest, "attributes") {
				headers = []string{"X-Amz-Object-Attributes", "ETag"}
			}
			if a := w.do("GET", view+rest, "", headers...); a.StatusCode != 400 || !strings.Contains(a.body, "must be between") {
				t.Errorf("GET %s%s: %d %s, want 400 with the range", view, rest, a.StatusCode, a.body)
			}
			if a := w.doAs(otherKey, "GET", view+rest, "", headers...); a.StatusCode != 403 {
				t.Errorf("GET %s%s by another account: %d %s, want 403", view, rest, a.StatusCode, a.body)
			}
		}
		w.want(400, "HEAD", view, "")
		w.want(400, "HEAD", view+"/missing", "")
	}

	w.want(200, "PUT", "/plain", "")
	if a := w.want(400, "GET", strings.Replace(w.view, "bucket", "plain", 1), ""); !strings.Contains(a.body, "no strict undo window") {
		t.Errorf("the view of an ordinary bucket fails with %s", a.body)
	}
}

func TestViewMarkerIsTheLastEntryOfThePage(t *testing.T) {
	w := newViewWorld(t)
	w.wantBody(w.view+"?max-keys=1", "<NextMarker>changed<")
	w.wantBody(w.view+"?max-keys=2&delimiter=/", "<NextMarker>dir/<")
	w.wantBody(w.view+"?max-keys=2&delimiter=/&list-type=2", "<NextContinuationToken>"+token("dir/")+"<")
}

// sample returns a request that selects the operation on a bucket's path and the key "changed".
func (op *operation) sample(bucketPath string) (target string, headers []string) {
	var query []string
	for _, param := range op.query {
		if !strings.Contains(param, "=") {
			param += "=1"
		}
		query = append(query, param)
	}
	if name, prefix, _ := strings.Cut(op.header, "="); name != "" {
		headers = []string{name, prefix + "bucket/same"}
	}
	switch op.level {
	case levelObject:
		bucketPath += "/changed"
	case levelTags:
		headers = append(headers, "X-Amz-Account-Id", testAccount[:12])
		bucketPath = "/v20180820/tags/" + bucketARN(bucketPath[1:])
	case levelWebsite:
		headers = append(headers, "Host", bucketPath[1:]+".web.example.test")
		bucketPath = "/changed"
	}
	return bucketPath + "?" + strings.Join(query, "&"), headers
}

// describeBucket returns the bucket's settings, versions, uploads and the attributes of its objects.
func (w *viewWorld) describeBucket() string {
	b, err := w.objects.HeadBucket(w.t.Context(), "bucket")
	if err != nil {
		w.t.Fatal(err)
	}
	versions, err := w.objects.ListVersions(w.t.Context(), b, object.ListVersionsOptions{Limit: 100, Attributes: true})
	if err != nil {
		w.t.Fatal(err)
	}
	return fmt.Sprint(b.ID, b.Epoch, b.Versioning, b.Config.Documents(), versions.Versions, w.want(200, "GET", "/", "").body,
		w.want(200, "GET", "/bucket?uploads", "").body, w.want(200, "GET", "/bucket/changed?annotation", "").body)
}

func TestViewRefusesEveryOtherOperation(t *testing.T) {
	observed := seen{make(chan Record, 1000)}
	w := newViewWorld(t, func(c *Config) {
		c.WebsiteDomains = []string{"web.example.test"}
		c.MinIO = func() bool { return true }
		c.OpenBuckets = true // Otherwise, the unsigned form is rejected before the view is found.
		c.Observer = observed
	})
	w.want(200, "PUT", "/bucket?website", "<WebsiteConfiguration><IndexDocument><Suffix>same</Suffix></IndexDocument></WebsiteConfiguration>")
	w.want(204, "PUT", "/bucket?policy", policyDoc(allowing("s3:*")))
	before := w.describeBucket()

	allowed := []string{"GetObject", "HeadObject", "GetObjectAttributes", "GetObjectTagging", "ListObjects", "ListObjectsV2",
		"HeadBucket", "GetBucketLocation"}
	unsent := map[string]bool{}
	for _, op := range slices.Concat(operations, replicaOperations) {
		if op.level == levelService || op.method == http.MethodOptions || shared[op.name] != "" {
			continue
		}
		unsent[op.name] = true
		for _, view := range []string{w.view, w.byID} {
			target, headers := op.sample(view)
			if op.name == "GetObjectAttributes" {
				headers = []string{"X-Amz-Object-Attributes", "ETag"}
			}
			a := w.do(op.method, target, "", headers...)
			switch {
			case slices.Contains(allowed, op.name):
				if a.StatusCode != 200 {
					t.Errorf("%s: %d %s, want 200", op.name, a.StatusCode, a.body)
				}
				w.want(400, op.method, target+"&versionId="+w.versions["changed"], "", headers...)
			case op.name == "CreateBucket" || op.name == "PostObject": // Both are rejected before the lookup.
				if a.StatusCode != 400 && a.StatusCode != 412 {
					t.Errorf("%s: %d %s, want a rejection", op.name, a.StatusCode, a.body)
				}
			case a.StatusCode != 403 || op.method != http.MethodHead && !strings.Contains(a.body, "read-only view"):
				t.Errorf("%s: %d %s, want 403 for a read-only view", op.name, a.StatusCode, a.body)
			}
		}
	}
	const form = "--b\r\nContent-Disposition: form-data; name=\"key\"\r\n\r\nchanged\r\n" +
		"--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\nform\r\n--b--\r\n"
	if a := w.anybody("POST", w.view, form, "Content-Type", "multipart/form-data; boundary=b"); !strings.Contains(a.body, "read-only view") {
		t.Errorf("a form upload: %d %s, want 403 for a read-only view", a.StatusCode, a.body)
	}
	if after := w.describeBucket(); after != before {
		t.Errorf("the bucket has changed:\nbefore %s\nafter  %s", before, after)
	}

	w.server.Close() // This waits for the observer.
	close(observed.records)
	for r := range observed.records {
		delete(unsent, r.Operation)
		delete(unsent, shared[r.Operation])
	}
	if len(unsent) > 0 {
		t.Errorf("no request selected %q", slices.Sorted(maps.Keys(unsent)))
	}
}

// olderBucket is a Store in which a bucket of an earlier release has a view's name.
type olderBucket struct {
	Store
	name *atomic.Value
}

func (s olderBucket) HeadBucket(ctx context.Context, name string) (bucket.Bucket, error) {
	if name == s.name.Load() {
		name = "older"
	}
	return s.Store.HeadBucket(ctx, name)
}

func TestExistingBucketWinsOverAView(t *testing.T) {
	var name atomic.Value
	w := newViewWorld(t, func(c *Config) { c.Store = olderBucket{c.Store, &name} })
	w.want(200, "PUT", "/older", "")
	name.Store(w.view[1:])
	w.want(200, "PUT", w.view+"/changed", "in the bucket")
	w.want(200, "PUT", "/older/copy", "", "X-Amz-Copy-Source", w.view+"/changed")
	w.wantBody(w.view+"/copy", "in the bucket")
	w.wantBody(w.byID+"/changed", "old")
	w.play([]step{{owner, "PUT", w.view, "", nil, 409, "BucketAlreadyOwnedByYou"}})
}
