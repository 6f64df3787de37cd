package s3api

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/ostraka/ostraka/auth"
)

// The holder of a Signature Version 2 presigned URL can add unsigned parameters, so every parameter
// that selects an operation must be signed. The exceptions listed below grant no extra access.
func TestVersion2SignsOperationSelectors(t *testing.T) {
	uncovered := []string{
		"list-type", // selects another format of the same listing
		"x-id",      // selects ListDirectoryBuckets, another format of the bucket list
		"id",        // occurs only with signed parameters such as analytics and inventory
		"part",      // occurs only with the signed parameters partNumber and uploadId
	}
	for _, op := range operations {
		for _, q := range op.query {
			name, _, _ := strings.Cut(q, "=")
			if !auth.SignedByV2(name) && !slices.Contains(uncovered, name) {
				t.Errorf("%s is chosen by %q, which Signature Version 2 does not cover", op.name, name)
			}
		}
		for _, p := range op.params {
			if (p == "versionId" || p == "partNumber" || responseOverride(p) != "") && !auth.SignedByV2(p) {
				t.Errorf("%s takes %q, which Signature Version 2 does not cover", op.name, p)
			}
		}
	}
}

func TestSignatureVersion2(t *testing.T) {
	for _, on := range []bool{true, false} {
		w := newWorld(t, func(c *Config) {
			c.Verifier = auth.NewVerifier(auth.Config{Keys: testKeys{}, AnyRegion: true, V2: on, HostBucket: HostBucket(c.Domains)})
		})
		w.want(200, "PUT", "/bucket", "")
		w.want(200, "PUT", "/other", "")
		w.want(200, "PUT", "/other/secret", "secret")
		want := func(req *http.Request, status int, code string) *answer {
			t.Helper()
			if !on {
				status, code = 400, "InvalidRequest"
			}
			a := w.send(req)
			if a.StatusCode != status || a.code() != code {
				t.Errorf("on %v, %s %s: %d %s, want %d %s", on, req.Method, req.URL, a.StatusCode, a.body, status, code)
			}
			return a
		}
		sign := func(req *http.Request, virtual bool) *http.Request {
			if virtual {
				req.Host = "bucket.s3.example.test"
			}
			return signer.SignV2(*req, testKey, testSecret, virtual)
		}
		presign := func(method, target, body string, headers ...string) *http.Request {
			return signer.PreSignV2(*w.request(method, target, body, headers...), testKey, testSecret, 60, false)
		}
		want(sign(w.request("PUT", "/bucket/dir/a%20b", "body", "Content-Type", "text/plain"), false), 200, "")
		if a := want(sign(w.request("GET", "/dir/a%20b", ""), true), 200, ""); on && a.body != "body" {
			t.Errorf("%q", a.body)
		}
		want(sign(w.request("GET", "/bucket/?location&x-id=GetBucketLocation", ""), false), 200, "")
		a := want(presign("GET", "/bucket/dir/a%20b?response-content-type=x%2Fy", ""), 200, "")
		if on && (a.body != "body" || a.Header.Get("Content-Type") != "x/y") {
			t.Errorf("%q %v", a.body, a.Header)
		}
		want(presign("PUT", "/bucket/put", "body"), 200, "")

		// Adding a header, a header parameter or a subresource to a presigned URL invalidates the
		// signature.
		for _, extra := range []string{"&x-amz-copy-source=/other/secret", "&X-Amz-Copy-Source=%2Fother%2Fsecret", "&acl", "&tagging", "&uploadId=1&partNumber=1"} {
			req := presign("PUT", "/bucket/stolen", "")
			req.URL.RawQuery += extra
			want(req, 403, "SignatureDoesNotMatch")
		}
		req := presign("PUT", "/bucket/stolen", "")
		req.Header.Set("X-Amz-Copy-Source", "/other/secret")
		want(req, 403, "SignatureDoesNotMatch")
		if a := w.do("GET", "/bucket/stolen", ""); a.StatusCode != 404 {
			t.Errorf("on %v: %d %s", on, a.StatusCode, a.body)
		}
		req = presign("PUT", "/bucket/page", "body")
		req.URL.RawQuery += "&content-type=text%2Fhtml"
		want(req, 200, "")
		req = presign("PUT", "/bucket/page", "other body")
		req.URL.RawQuery += "&if-none-match=*"
		want(req, 412, "PreconditionFailed")
		if a := w.do("HEAD", "/bucket/page", ""); on && a.Header.Get("Content-Type") != "binary/octet-stream" {
			t.Errorf("an unsigned Content-Type was stored: %v", a.Header)
		}
		// A signature for one bucket is invalid for another bucket in the host name.
		req = sign(w.request("GET", "/bucket/dir/a%20b", ""), false)
		req.Host = "other.s3.example.test"
		want(req, 403, "SignatureDoesNotMatch")
	}
}

// By default, a Signature Version 2 presigned URL can only read or write a single object.
func TestPresignedVersion2ReadsAndWritesOneObject(t *testing.T) {
	w := newWorld(t, func(c *Config) {
		c.Verifier = auth.NewVerifier(auth.Config{Keys: testKeys{}, AnyRegion: true, PresignedV2: true, HostBucket: HostBucket(c.Domains)})
	})
	w.want(200, "PUT", "/bucket", "")
	w.want(200, "PUT", "/bucket/source", "secret")
	send := func(method, target, body string, headers ...string) *answer {
		return w.send(signer.PreSignV2(*w.request(method, target, body, headers...), testKey, testSecret, 60, false))
	}
	if a := send("PUT", "/bucket/dir/a%20b", "body"); a.StatusCode != 200 {
		t.Errorf("PUT: %d %s", a.StatusCode, a.body)
	}
	if a := send("GET", "/bucket/dir/a%20b?response-content-type=x%2Fy", ""); a.StatusCode != 200 || a.body != "body" || a.Header.Get("Content-Type") != "x/y" {
		t.Errorf("GET: %d %s %v", a.StatusCode, a.body, a.Header)
	}
	if a := send("HEAD", "/bucket/dir/a%20b", ""); a.StatusCode != 200 {
		t.Errorf("HEAD: %d", a.StatusCode)
	}
	upload := between(t, w.want(200, "POST", "/bucket/parts?uploads", "").body, "<UploadId>", "</UploadId>")
	if a := send("PUT", "/bucket/parts?partNumber=1&uploadId="+upload, "body"); a.StatusCode != 200 {
		t.Errorf("a part: %d %s", a.StatusCode, a.body)
	}
	tried := 0
	for _, m := range model(t) {
		if objectOnly[m.name] || m.name == "WriteGetObjectResponse" {
			continue
		}
		target, h := m.target()
		req := w.request(m.method, strings.Replace(target, "/key", "/source", 1), "")
		for name := range h {
			req.Header.Set(name, h.Get(name))
		}
		tried++
		if a := w.send(signer.PreSignV2(*req, testKey, testSecret, 60, false)); a.StatusCode != 400 && a.StatusCode != 403 {
			t.Errorf("%s: %d %s", m.name, a.StatusCode, a.body)
		}
	}
	if tried < 90 {
		t.Errorf("%d operations were tried", tried)
	}
	if a := w.want(200, "GET", "/bucket/source", ""); a.body != "secret" {
		t.Errorf("the object is %q", a.body)
	}
	if a := w.send(signer.SignV2(*w.request("GET", "/bucket/source", ""), testKey, testSecret, false)); a.StatusCode != 400 {
		t.Errorf("in a header: %d %s", a.StatusCode, a.body)
	}
}
