package accesslog

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/s3api"
)

type lines struct{ b []byte }

func (l *lines) Line(appendTo func([]byte) []byte) { l.b = appendTo(l.b) }

func record() *s3api.Record {
	return &s3api.Record{RequestID: "3E57427F3E571234", Operation: "GetObject", Method: "GET", Bucket: "photos", Key: "a b/ü.jpg", VersionID: "v1", Status: 200,
		BytesOut: 1234, ObjectSize: 5000, Start: time.Date(2019, 2, 6, 0, 0, 38, 7e6, time.UTC), FirstByte: 3 * time.Millisecond, Duration: 12500 * time.Microsecond,
		Account: "79a5", AccessKey: "AKID", ClientAddr: "192.0.2.3", URI: "/photos/a%20b/%C3%BC.jpg?versionId=v1", Proto: "HTTP/1.1", UserAgent: "S3Console/0.4",
		BucketOwner: "79a5", HostID: "aG9zdA==", Signature: 4, Host: "s3.example.net", TLSVersion: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256}
}

func TestAccessLogLines(t *testing.T) {
	copied, many, anonymous, none := record(), record(), record(), &s3api.Record{Start: record().Start, Method: "GET", Status: 400, Code: "InvalidURI", ObjectSize: -1, URI: "/%zz", Proto: "HTTP/1.1"}
	copied.Operation, copied.Method, copied.Presigned = "CopyObject", "PUT", true
	copied.Touched = []s3api.Touched{{Operation: "GetObject", Bucket: "from", Key: "k", Status: 200}}
	many.Operation, many.Method, many.Key, many.VersionID, many.URI = "DeleteObjects", "POST", "", "", "/photos?delete"
	many.Touched = []s3api.Touched{
		{Operation: "DeleteObject", Bucket: "photos", Key: "gone", Status: 204},
		{Operation: "DeleteObject", Bucket: "photos", Key: "kept", VersionID: "x", Status: 403, Code: "AccessDenied"},
	}
	anonymous.Account, anonymous.Signature, anonymous.TLSVersion, anonymous.UserAgent = "", 0, 0, "a \"quoted\"\r\nagent \xff"
	for _, c := range []struct {
		r    *s3api.Record
		want []string
	}{
		{record(),
			[]string{`79a5 photos [06/Feb/2019:00:00:38 +0000] 192.0.2.3 79a5 3E57427F3E571234 REST.GET.OBJECT ` +
				`a%20b/%C3%BC.jpg "GET /photos/a%20b/%C3%BC.jpg?versionId=v1 HTTP/1.1" 200 - 1234 5000 12 3 "-" ` +
				`"S3Console/0.4" v1 aG9zdA== SigV4 TLS_AES_128_GCM_SHA256 AuthHeader s3.example.net TLSv1.3 - - -`}},
		{copied, []string{` REST.COPY.OBJECT a%20b/%C3%BC.jpg "PUT /`,
			`79a5 from [06/Feb/2019:00:00:38 +0000] 192.0.2.3 79a5 3E57427F3E571234 REST.COPY.OBJECT_GET k - ` +
				`200 - - - - - "-" "S3Console/0.4" - aG9zdA== SigV4 TLS_AES_128_GCM_SHA256 QueryString ` +
				`s3.example.net TLSv1.3 - - -`}},
		{many, []string{` REST.POST.MULTI_OBJECT_DELETE - "POST /photos?delete HTTP/1.1" 200 `, ` BATCH.DELETE.OBJECT gone - 204 - `, ` BATCH.DELETE.OBJECT kept - 403 AccessDenied `}},
		{anonymous, []string{` 192.0.2.3 - 3E57427F3E571234 REST.GET.OBJECT a%20b/%C3%BC.jpg "GET ` +
			`/photos/a%20b/%C3%BC.jpg?versionId=v1 HTTP/1.1" 200 - 1234 5000 12 3 "-" "a ` +
			`%22quoted%22%0D%0Aagent %FF" v1 aG9zdA== - - - s3.example.net - - - -`}},
		{none, []string{`- - [06/Feb/2019:00:00:38 +0000] - - - REST.GET.UNKNOWN - "GET /%zz HTTP/1.1" 400 InvalidURI - - 0 0 "-" "-" - - - - - - - - - -`}},
	} {
		to := new(lines)
		New(to, false).Observe(context.Background(), c.r)
		got := strings.Split(strings.TrimSuffix(string(to.b), "\n"), "\n")
		if len(got) != len(c.want) {
			t.Errorf("%d lines, want %d:\n%s", len(got), len(c.want), to.b)
			continue
		}
		for i, want := range c.want {
			if !strings.Contains(got[i], want) {
				t.Errorf("got  %s\nwant %s", got[i], want)
			}
		}
	}
}

// fields matches the fields of an AWS access log line, which are bracketed, quoted or delimited by
// spaces.
var fields = regexp.MustCompile(`\[[^]]*\]|"[^"]*"|[^ ]+`)

func FuzzAccessLog(f *testing.F) {
	f.Add("key", "agent", "referer", "host", "v")
	f.Add("key", "agent", "referer", "[::1]:9000", "[")
	f.Add("a\nb \"c\" \x00\xff ]", "\" \"x\\", "\r\n", "h h", "\u2028")
	f.Fuzz(func(t *testing.T, key, agent, referer, host, version string) {
		r := record()
		r.Key, r.UserAgent, r.Referer, r.Host, r.VersionID, r.Bucket, r.URI = key, agent, referer, host, version, host, key
		to := new(lines)
		New(to, false).Observe(context.Background(), r)
		line := string(to.b)
		if strings.Count(line, "\n") != 1 || !strings.HasSuffix(line, "\n") {
			t.Fatalf("not one line: %q", line)
		}
		if got := fields.FindAllString(strings.TrimSuffix(line, "\n"), -1); len(got) != 27 || got[9] != "200" || got[24] != "-" {
			t.Fatalf("%d fields: %q", len(got), line)
		}
		to.b = nil
		New(to, true).Observe(context.Background(), r)
		var v struct {
			Key   string `json:"key"`
			Agent string `json:"user_agent"`
		}
		if err := json.Unmarshal(to.b, &v); err != nil || strings.Count(string(to.b), "\n") != 1 {
			t.Fatalf("%v: %q", err, to.b)
		}
		if want := strings.ToValidUTF8(key, "\ufffd"); strings.ToValidUTF8(want, "") == key && v.Key != key {
			t.Fatalf("key %q became %q", key, v.Key)
		}
	})
}

func TestAccessLogDoesNotAllocate(t *testing.T) {
	r := record()
	r.Key = "plain/key.jpg"
	for _, asJSON := range []bool{false, true} {
		to := &lines{make([]byte, 0, 1<<20)}
		a := New(to, asJSON)
		if n := testing.AllocsPerRun(100, func() {
			to.b = to.b[:0]
			a.Observe(context.Background(), r)
		}); n > 3 {
			t.Errorf("JSON %v: %v allocations a line", asJSON, n)
		}
	}
}

func TestCipherSuiteNamesMatchOpenSSL(t *testing.T) {
	for id, want := range map[uint16]string{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "ECDHE-RSA-AES128-GCM-SHA256", tls.TLS_RSA_WITH_AES_256_CBC_SHA: "AES256-SHA",
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256: "ECDHE-ECDSA-CHACHA20-POLY1305", tls.TLS_AES_256_GCM_SHA384: "TLS_AES_256_GCM_SHA384"} {
		if got := suiteNames()[id]; got != want {
			t.Errorf("%x: %s, want %s", id, got, want)
		}
	}
}

func TestEveryResourceOfAWSIsNamed(t *testing.T) {
	for op, want := range map[string]string{"PutBucketVersioning": "REST.PUT.VERSIONING", "GetBucketLocation": "REST.GET.LOCATION", "GetBucketLifecycleConfiguration": "REST.GET.LIFECYCLE",
		"PutBucketCors": "REST.PUT.CORS", "UploadPartCopy": "REST.COPY.PART", "ListObjectsV2": "REST.GET.BUCKET", "ListBuckets": "REST.GET.SERVICE"} {
		method := "GET"
		if strings.HasPrefix(op, "Put") {
			method = "PUT"
		}
		if got := string(appendOperation(nil, &s3api.Record{Operation: op, Method: method})); got != want {
			t.Errorf("%s: %s, want %s", op, got, want)
		}
	}
}
