package s3api

import (
	"context"
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/parallel"
	"github.com/ostraka/ostraka/object"
)

// The expected results in this file are those of MinIO RELEASE.2025-01-20T14-49-07Z, unless a comment
// names a difference.

// uploadOnePart uploads part 1, and returns the upload's target and the document that completes it.
func (w *world) uploadOnePart(path, data string, headers ...string) (upload, parts string) {
	w.t.Helper()
	upload = path + "?uploadId=" + w.startUpload(path, headers...)
	etag := w.want(200, "PUT", upload+"&partNumber=1", data).Header.Get("ETag")
	return upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + etag + "</ETag></Part></CompleteMultipartUpload>"
}

// wantText fails the test unless the body of a response contains every text.
func (w *world) wantText(a *answer, texts ...string) {
	w.t.Helper()
	for _, text := range texts {
		if !strings.Contains(a.body, text) {
			w.t.Errorf("%s %s: got %s, want %s", a.Request.Method, a.Request.URL, a.body, text)
		}
	}
}

func TestRepeatedResponseHeadersAreIgnored(t *testing.T) {
	w := overDrives(t)
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket?versioning", versioningOn)
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "a=b")
	repeated := []string{"X-Amz-Expiration", `rule-id="old"`, "X-Amz-Replication-Status", "COMPLETED", "X-Amz-Mp-Parts-Count", "2"}
	for name, values := range w.want(200, "HEAD", "/bucket/k", "").Header {
		if strings.HasPrefix(name, "X-Amz-") {
			repeated = append(repeated, name, values[0])
		}
	}

	w.want(200, "POST", "/bucket/k?uploads", "", repeated...)
	w.want(200, "PUT", "/bucket/k", "", append(repeated, "X-Amz-Copy-Source", "bucket/k", metadataDirective, "REPLACE")...)
	if status := w.want(200, "HEAD", "/bucket/k", "").Header.Get(ReplicationStatusHeader); status != "" {
		t.Errorf("the copy has the replication status %q", status)
	}
}

func TestMinIOModeCopiesUnencodedKeys(t *testing.T) {
	w := newMinIOWorld(t, func(c *Config) { c.IgnoreLeadingSlash = func() bool { return true } })
	for _, key := range []string{"a+b", "a b", "50%.txt", "50%%20a", "why", "why?.txt"} {
		w.want(200, "PUT", "/bucket/"+string(appendURLEncoded(nil, key)), key)
	}
	wantCopy := func(source, want string) {
		t.Helper()
		w.want(200, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "/bucket/"+source)
		if got := w.want(200, "GET", "/bucket/copy", "").body; got != want {
			t.Errorf("the source %q refers to %q, want %q", source, got, want)
		}
	}

	for source, want := range map[string]string{
		"a+b": "a+b", "a%2Bb": "a+b", "a%20b": "a b", "a+b?versionId=null": "a+b",
		"50%.txt": "50%.txt", "50%25.txt": "50%.txt", "50%%20a": "50%%20a",
		"/a+b": "a+b", "/a%20b": "a b", "/50%.txt": "50%.txt",
		"why?.txt": "why?.txt", // MinIO copies the wrong object.
	} {
		wantCopy(source, want)
	}
	w.off.Store(true)
	wantCopy("a+b", "a b")
	w.want(400, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "/bucket/50%.txt")
}

func TestLocationFollowsTheProxysScheme(t *testing.T) {
	w := overDrives(t)
	w.want(200, "PUT", "/bucket", "")
	for _, c := range []struct{ name, value, want string }{
		{"X-Forwarded-Proto", "https", "https"},
		{"X-Forwarded-Proto", "HTTPS, http", "https"},
		{"X-Forwarded-Proto", "javascript", "http"},
		{"X-Forwarded-Scheme", "https", "https"},
		{"Forwarded", `for=192.0.2.1;proto="https", for=10.0.0.1;proto=http`, "https"},
		{"Forwarded", "for=192.0.2.1", "http"},
	} {
		upload, parts := w.uploadOnePart("/bucket/k", "x")
		w.wantText(w.want(200, "POST", upload, parts, c.name, c.value), "<Location>"+c.want+"://")
	}
}

// copyRecorder remembers whether the last copy was allowed to exceed object.MaxPutSize.
type copyRecorder struct {
	Store
	oversized atomic.Bool
}

func (s *copyRecorder) Copy(
	ctx context.Context, src object.Bucket, srcKey string, b object.Bucket, key string, o object.CopyOptions,
) (object.CopyResult, error) {
	s.oversized.Store(o.Put.Oversized)
	return s.Store.Copy(ctx, src, srcKey, b, key, o)
}

func TestCopyCanExceed5GiBOnlyInMinIOMode(t *testing.T) {
	var on atomic.Bool
	store := &copyRecorder{Store: newFake()}
	w := newWorld(t, func(c *Config) {
		c.MinIO = on.Load
		c.Store = store
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/k", "x")
	for _, mode := range []bool{false, true} {
		on.Store(mode)
		w.want(200, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/k")
		if got := store.oversized.Load(); got != mode {
			t.Errorf("with MinIO mode %t, the copy may exceed 5 GiB: %t", mode, got)
		}
	}
}

func TestMinIOModeAbortsAnUploadTwice(t *testing.T) {
	w := newMinIOWorld(t)
	upload, _ := w.uploadOnePart("/bucket/k", "x")
	w.want(204, "DELETE", upload, "")
	w.want(204, "DELETE", upload, "")
	w.want(204, "DELETE", "/bucket/k?uploadId=unknown", "")
	w.wantCode(404, "NoSuchBucket", "DELETE", "/absent/k?uploadId=unknown", "")
	w.off.Store(true)
	w.wantCode(404, "NoSuchUpload", "DELETE", upload, "")
}

func TestCopiesAndCompletionsHaveAnETagHeader(t *testing.T) {
	w := overDrives(t)
	w.want(200, "PUT", "/bucket", "")
	upload, parts := w.uploadOnePart("/bucket/k", "x")
	copiedPart := "/bucket/copy?partNumber=1&uploadId=" + w.startUpload("/bucket/copy")
	for _, a := range []*answer{
		w.want(200, "POST", upload, parts),
		w.want(200, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/k"),
		w.want(200, "PUT", copiedPart, "", "X-Amz-Copy-Source", "bucket/k"),
	} {
		w.wantText(a, "<ETag>"+strings.ReplaceAll(a.Header.Get("ETag"), `"`, "&quot;")+"</ETag>")
	}
}

func TestMinIOModeIgnoresAnExpectedOwnerThatIsNoAccount(t *testing.T) {
	w := newMinIOWorld(t, withPeople(people{}))
	w.want(200, "PUT", "/bucket/k", "x")
	for _, header := range []string{"x-amz-expected-bucket-owner", "x-amz-source-expected-bucket-owner"} {
		copyExpecting := func(status int, owner string) *answer {
			t.Helper()
			return w.want(status, "PUT", "/bucket/copy", "", "X-Amz-Copy-Source", "bucket/k", header, owner)
		}

		w.off.Store(false)
		copyExpecting(200, "123456789012")
		copyExpecting(200, "placeholder")
		w.wantText(copyExpecting(403, otherAccount), header)
		w.wantText(copyExpecting(403, otherAccount[:12]), header)

		w.off.Store(true)
		copyExpecting(200, testAccount[:12])
		w.wantText(copyExpecting(403, "123456789012"), header)
	}
}

func TestMinIOModeDownloadsIgnoreSubresourcesOfBuckets(t *testing.T) {
	w := newMinIOWorld(t)
	w.want(200, "PUT", "/bucket/k", "picture")
	for _, query := range []string{"cors=1", "session=7", "location=header", "policy", "versions", "uploads=1"} {
		w.off.Store(false)
		w.wantText(w.want(200, "GET", "/bucket/k?"+query, ""), "picture")
		w.want(200, "HEAD", "/bucket/k?"+query, "")
		w.off.Store(true)
		w.want(501, "GET", "/bucket/k?"+query, "")
	}

	w.off.Store(false)
	w.want(416, "GET", "/bucket/k?cors=1&partNumber=2", "")
	w.want(501, "DELETE", "/bucket/k?cors", "")
}

func TestSuffixRangeOfAnEmptyObjectIsEmpty(t *testing.T) {
	w := overDrives(t)
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/empty", "")
	for _, method := range []string{"GET", "HEAD"} {
		// MinIO responds with 206 and an invalid Content-Range.
		a := w.want(200, method, "/bucket/empty", "", "Range", "bytes=-8")
		if a.ContentLength != 0 || a.Header.Get("Content-Range") != "" {
			t.Errorf("%s: got the headers %v, want an empty body without a range", method, a.Header)
		}
		w.want(416, method, "/bucket/empty", "", "Range", "bytes=-0")
		w.want(416, method, "/bucket/empty", "", "Range", "bytes=0-")
	}
}

func TestStartAfterInsideAFolderOmitsTheFolder(t *testing.T) {
	w := overDrives(t)
	w.want(200, "PUT", "/bucket", "")
	for _, key := range []string{"d/a", "d/b", "e/a"} {
		w.want(200, "PUT", "/bucket/"+key, "")
	}
	for start, count := range map[string]int{"d": 2, "d/": 1, "d/a": 1, "e/0": 0} {
		a := w.want(200, "GET", "/bucket?list-type=2&delimiter=/&start-after="+start, "")
		w.wantText(a, "<StartAfter>"+start+"<", fmt.Sprintf("<KeyCount>%d<", count))
	}
	w.wantText(w.want(200, "GET", "/bucket?list-type=2&start-after=d/a", ""), "<Key>d/b<")
}

func TestUploadsAreListedUnderAPrefixWithALeadingSlash(t *testing.T) {
	w := overDrives(t, func(c *Config) {
		c.IgnoreLeadingSlash = func() bool { return true }
		c.Decider = denyingDecider(func(r *auth.AccessRequest) bool {
			prefix, _ := r.Keys.ConditionKey("s3:prefix")
			return slices.Contains(prefix, "secret/")
		})
	})
	w.want(200, "PUT", "/bucket", "")
	first := w.startUpload("/bucket//d/a")
	w.startUpload("/bucket//d/b/c")

	w.wantText(w.want(200, "GET", "/bucket?uploads&prefix=/d/a", ""), "<Prefix>/d/a<", "<Key>/d/a<", first)
	w.wantText(w.want(200, "GET", "/bucket?uploads&prefix=d/a", ""), "<Key>d/a<")
	w.want(403, "GET", "/bucket?uploads&prefix=/secret/", "")

	const page = "/bucket?uploads&prefix=/d/&delimiter=/&max-uploads=1"
	w.wantText(w.want(200, "GET", page, ""), "<NextKeyMarker>/d/a<", "<IsTruncated>true<")
	a := w.want(200, "GET", page+"&key-marker=/d/a&upload-id-marker="+first, "")
	w.wantText(a, "<KeyMarker>/d/a<", "<CommonPrefixes><Prefix>/d/b/<", "<IsTruncated>false<")
}

func TestMinIOModeDerivesAnEmptyContentTypeFromTheKey(t *testing.T) {
	w := newMinIOWorld(t)
	wantType := func(key, want string) {
		t.Helper()
		if got := w.want(200, "HEAD", "/bucket/"+key, "").Header.Get("Content-Type"); got != want {
			t.Errorf("%s has the type %q, want %q", key, got, want)
		}
	}

	w.want(200, "PUT", "/bucket/empty.png", "x", "Content-Type", "")
	wantType("empty.png", "image/png")
	w.want(200, "PUT", "/bucket/absent.png", "x")
	wantType("absent.png", defaultContentType)
	w.want(200, "PUT", "/bucket/kept.css", "", "Content-Type", "", "X-Amz-Copy-Source", "bucket/empty.png")
	wantType("kept.css", "image/png")
	upload, parts := w.uploadOnePart("/bucket/parts.css", "x", "Content-Type", "")
	w.want(200, "POST", upload, parts)
	wantType("parts.css", "text/css")

	w.off.Store(true)
	w.want(200, "PUT", "/bucket/empty.png", "x", "Content-Type", "")
	wantType("empty.png", defaultContentType)
}

func TestMinIOModeLetsAnyoneCopyATaggedPublicObject(t *testing.T) {
	var on atomic.Bool
	w := overDrives(t, withPeople(people{}), func(c *Config) {
		c.MinIO = on.Load
		c.OpenBuckets = true
	})
	for name, key := range map[string]string{"bucket": testKey, "other": otherKey} {
		w.doAs(key, "PUT", "/"+name, "")
		w.doAs(key, "PUT", "/"+name+"?policy", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*",`+
			`"Action":["s3:GetObject","s3:PutObject"],"Resource":"arn:aws:s3:::`+name+`/*"}]}`)
	}
	w.want(200, "PUT", "/bucket/k", "x", "X-Amz-Tagging", "a=b")

	for _, c := range []struct {
		mode   bool
		target string
		want   int
	}{{false, "/bucket/copy", 403}, {true, "/bucket/copy", 200}, {true, "/other/copy", 403}} {
		on.Store(c.mode)
		if a := w.anybody("PUT", c.target, "", "X-Amz-Copy-Source", "bucket/k"); a.StatusCode != c.want {
			t.Errorf("%+v: got %d %s", c, a.StatusCode, a.body)
		}
	}
	w.wantText(w.want(200, "GET", "/bucket/copy?tagging", ""), "<Key>a</Key>")
}

func TestControlCharactersInKeysLeaveResponsesValid(t *testing.T) {
	const path = "/bucket/a%01b"
	const deletion = "<Delete><Object><Key>a&#x1;b</Key></Object></Delete>"
	w := overDrives(t)
	w.want(200, "PUT", "/bucket", "")
	upload, parts := w.uploadOnePart(path, "x")
	for _, a := range []*answer{
		w.want(404, "GET", path, ""),
		w.want(400, "GET", "/bucket?max-keys=%01", ""),
		w.want(200, "GET", upload, ""),
		w.want(200, "POST", upload, parts),
		w.want(200, "POST", "/bucket?delete", deletion, "Content-Md5", contentMD5(deletion)),
	} {
		if err := xml.Unmarshal([]byte(a.body), new(struct{})); err != nil {
			t.Errorf("%s %s: %v in %s", a.Request.Method, a.Request.URL, err, a.body)
		}
	}

	// A listing must keep the exact key.
	w.want(200, "PUT", path, "")
	w.wantText(w.want(200, "GET", "/bucket", ""), "<Key>a&#x1;b<")
}

func TestMinIOModeListsMoreThan1000PartsAndUploads(t *testing.T) {
	const count = 1003
	w := newMinIOWorld(t)
	store := w.handler.Store
	b, err := store.HeadBucket(t.Context(), "bucket")
	if err != nil {
		t.Fatal(err)
	}
	id := w.startUpload("/bucket/k")
	err = parallel.Try(count, 16, func(i int) error {
		_, err := store.PutPart(t.Context(), b, "k", id, i+1, strings.NewReader("x"), object.PartOptions{Size: 1})
		if err == nil && i > 0 {
			_, err = store.CreateUpload(t.Context(), b, fmt.Sprint(i), object.UploadOptions{})
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	for target, element := range map[string]string{
		"/bucket/k?uploadId=" + id:                 "<Part>",
		"/bucket/k?max-parts=20000&uploadId=" + id: "<Part>",
		"/bucket?uploads":                          "<Upload>",
		"/bucket?uploads&max-uploads=10000":        "<Upload>",
	} {
		for off, want := range map[bool]int{false: count, true: 1000} {
			w.off.Store(off)
			body := w.want(200, "GET", target, "").body
			truncated := strings.Contains(body, "<IsTruncated>true<")
			if got := strings.Count(body, element); got != want || truncated != off {
				t.Errorf("%s with the mode off = %t: got %d entries and truncated = %t, want %d", target, off, got, truncated, want)
			}
		}
	}
}
