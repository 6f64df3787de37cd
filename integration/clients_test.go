package integration

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"
)

// link presigns a request with Signature Version 4 for a region. The query specifies the expiry.
func (s *server) link(t *testing.T, method, path, query, region string) string {
	t.Helper()
	req, err := http.NewRequest(method, s.url()+path+"?"+query, nil)
	if err != nil {
		t.Fatal(err)
	}
	u, _, err := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true }).
		PresignHTTP(t.Context(), aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}, req, "UNSIGNED-PAYLOAD", "s3", region, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// answer sends a request and returns the response with its whole body.
func answer(t testing.TB, c *http.Client, req *http.Request) (*http.Response, string) {
	t.Helper()
	resp, err := c.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp, string(raw)
}

// fetch sends a request without signing it. It returns the status, the error code or body, and the
// header.
func (s *server) fetch(t *testing.T, method, u, body string) (status int, text string, header http.Header) {
	t.Helper()
	req, err := http.NewRequest(method, u, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, raw := answer(t, s.client, req)
	text = raw
	if _, code, ok := strings.Cut(raw, "<Code>"); ok {
		text, _, _ = strings.Cut(code, "</Code>")
	}
	return resp.StatusCode, text, resp.Header
}

// The parameters that SDKs and applications add to presigned URLs are accepted.
func TestPresignedURLsFromClients(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	bucket := s.bucket(t, "links")
	put(t, s.s3(), bucket, "k", []byte("x"))
	path := "/" + bucket + "/k"
	for _, c := range []struct {
		what, method, query, region string
		status                      int
		text                        string
	}{
		{"the JavaScript SDK's checksum of an empty body", "PUT", "X-Amz-Expires=60&x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32", region, 200, ""},
		{"a parameter of the program's own", "GET", "X-Amz-Expires=60&v=3", region, 200, "a body"},
		{"an unknown sub-resource", "GET", "X-Amz-Expires=60&torrent=", region, 501, "NotImplemented"},
		{"a life of no time", "GET", "X-Amz-Expires=0", region, 403, "AccessDenied"},
		{"no region", "GET", "X-Amz-Expires=60", "", 200, "a body"},
	} {
		if status, text, _ := s.fetch(t, c.method, s.link(t, c.method, path, c.query, c.region), "a body"); status != c.status || text != c.text {
			t.Errorf("%s: %d %s, want %d %s", c.what, status, text, c.status, c.text)
		}
	}
}

// By default, boto3 and version 1 of the aws CLI presign with Signature Version 2. Such a URL is
// valid for only one object.
func TestURLsPresignedByVersion2(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	bucket := s.bucket(t, "links")
	c, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV2(accessKey, secretKey, ""), Region: region})
	if err != nil {
		t.Fatal(err)
	}
	to, err := c.PresignedPutObject(t.Context(), bucket, "a b+c", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	from, err := c.PresignedGetObject(t.Context(), bucket, "a b+c", time.Minute, url.Values{"response-content-type": {"text/x"}})
	if err != nil {
		t.Fatal(err)
	}
	if status, text, _ := s.fetch(t, "PUT", to.String()+"&content-type=text%2Fhtml", "body"); status != 200 {
		t.Errorf("PUT: %d %s", status, text)
	}
	if status, text, h := s.fetch(t, "GET", from.String(), ""); status != 200 || text != "body" || h.Get("Content-Type") != "text/x" {
		t.Errorf("GET: %d %s %v", status, text, h)
	}
	head, err := s.s3().HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("a b+c")})
	if err != nil {
		t.Error(err)
	} else if *head.ContentType != "binary/octet-stream" {
		t.Errorf("a presigned upload set the content type %s, want binary/octet-stream", *head.ContentType)
	}
	for what, r := range map[string][2]string{"a list of keys": {"GET", "/" + bucket}, "a deletion": {"DELETE", "/" + bucket + "/k"}, "a bucket": {"PUT", "/another"}} {
		req, err := http.NewRequest(r[0], s.url()+r[1], nil)
		if err != nil {
			t.Fatal(err)
		}
		if status, _, _ := s.fetch(t, r[0], signer.PreSignV2(*req, accessKey, secretKey, 60, false).URL.String(), ""); status != 400 {
			t.Errorf("%s with Signature Version 2: %d, want 400", what, status)
		}
	}
	s.stop(20 * time.Second)
	s.args = append(s.args, "--sigv2-presigned=false")
	s.start()
	if status, _, _ := s.fetch(t, "GET", from.String(), ""); status != 400 {
		t.Errorf("with Signature Version 2 disabled: %d, want 400", status)
	}
}

// If the endpoint's host name resembles a bucket name, the path still selects the bucket.
func TestEndpointHostIsNotABucket(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	c, right, wrong := s.s3(), s.bucket(t, "photos"), "storage"
	if _, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &wrong}); err != nil {
		t.Fatal(err)
	}
	named, err := minio.New("storage.localhost"+s.addr[strings.LastIndexByte(s.addr, ':'):], &minio.Options{
		Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region, BucketLookup: minio.BucketLookupPath,
		Transport: &http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, s.addr)
		}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := named.PutObject(t.Context(), right, "cat.jpg", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	for bucket, want := range map[string]int{right: 1, wrong: 0} {
		list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket})
		if err != nil || len(list.Contents) != want {
			t.Errorf("there are %d objects in %s, %v; want %d", len(list.Contents), bucket, err, want)
		}
	}
}

// Old clients match header names case-sensitively, and depend on which headers AWS sends and omits.
func TestHeadersMatchAWS(t *testing.T) {
	t.Parallel()
	s := start(t, 1)
	c, bucket := s.s3(), s.bucket(t, "headers")
	raw := s.raw(t)
	u, err := url.Parse(s.link(t, "PUT", "/"+bucket+"/k", "X-Amz-Expires=60", region))
	if err != nil {
		t.Fatal(err)
	}
	raw.send("PUT " + u.RequestURI() + " HTTP/1.1\r\nHost: " + s.addr + "\r\nContent-Encoding: gzip, x\r\nContent-Length: 1\r\nConnection: close\r\n\r\nx")
	answer, err := io.ReadAll(raw.r)
	if err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 200") || !strings.Contains(string(answer), "\r\nETag: \"") {
		t.Errorf("the upload returned %s, %v; want 200 with an ETag", answer, err)
	}
	if out, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("k")}); err != nil || aws.ToString(out.ContentEncoding) != "gzip, x" {
		t.Errorf("the encoding is %q, %v; want gzip, x", aws.ToString(out.ContentEncoding), err)
	}
	for _, status := range []string{"Enabled", "Suspended"} {
		if resp, text, _ := s.fetchSigned(t, "PUT", "/"+bucket+"?versioning", "<VersioningConfiguration><Status>"+status+"</Status></VersioningConfiguration>"); resp != 200 {
			t.Fatalf("versioning: %d %s", resp, text)
		}
	}
	if _, _, h := s.fetchSigned(t, "PUT", "/"+bucket+"/k", "x"); h["X-Amz-Version-Id"] != nil {
		t.Errorf("an upload to a suspended bucket returns the version %q, want none", h["X-Amz-Version-Id"])
	}
	copied, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("copy"), CopySource: aws.String(bucket + "/k")})
	if err != nil || aws.ToString(copied.VersionId) != "null" {
		t.Errorf("a copy to a suspended bucket returns the version %q, %v; want null", aws.ToString(copied.VersionId), err)
	}
}

// fetchSigned presigns a URL for path and fetches it.
func (s *server) fetchSigned(t *testing.T, method, path, body string) (int, string, http.Header) {
	t.Helper()
	path, query, _ := strings.Cut(path, "?")
	return s.fetch(t, method, s.link(t, method, path, strings.TrimPrefix(query+"&X-Amz-Expires=60", "&"), region), body)
}
