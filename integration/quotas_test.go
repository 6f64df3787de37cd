package integration

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// countingTransport counts a client's uploads, including retries.
type countingTransport struct{ uploads atomic.Int64 }

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodPut && strings.Count(r.URL.Path, "/") > 1 {
		c.uploads.Add(1)
	}
	return http.DefaultTransport.RoundTrip(r)
}

// used returns the usage that the server reports for a bucket.
func (s *server) used(bucket string) (objects, bytes int64) {
	s.t.Helper()
	var u struct {
		Listed  bool
		Buckets []struct {
			Bucket         string
			Objects, Bytes int64
		}
	}
	out, stderr, err := s.operate(rootPair, "usage", "--json")
	if err == nil {
		err = json.Unmarshal([]byte(out), &u)
	}
	if err != nil || u.Listed {
		s.t.Fatalf("usage: %v\n%s%s", err, out, stderr)
	}
	for _, b := range u.Buckets {
		if b.Bucket == bucket {
			return b.Objects, b.Bytes
		}
	}
	s.t.Fatalf("the usage report does not contain %s: %s", bucket, out)
	return 0, 0
}

func TestQuotasOfBucketsAndAccounts(t *testing.T) {
	t.Parallel()
	s := newServer(t, 4)
	s.start()
	ctx := t.Context()
	research := s.tenant("research")
	sent := &countingTransport{}
	c, err := minio.New(s.addr, &minio.Options{Creds: credentials.NewStaticV4(research.Access, research.Secret, ""), Region: region, Transport: sent})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"photos", "films"} {
		if err := c.MakeBucket(ctx, name, minio.MakeBucketOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	put := func(bucket, key string, size int) string {
		t.Helper()
		_, err := c.PutObject(ctx, bucket, key, bytes.NewReader(make([]byte, size)), int64(size), minio.PutObjectOptions{DisableMultipart: true})
		return minioCode(err)
	}
	set := func(args ...string) {
		t.Helper()
		if out, stderr, err := s.operate(rootPair, append([]string{"quota"}, args...)...); err != nil {
			t.Fatalf("quota %q: %v\n%s%s", args, err, out, stderr)
		}
	}
	const kib = 1 << 10
	set("set", "photos", "100", "KiB")
	set("set", "--account", research.ID, "150K")
	if code := put("photos", "a", 90*kib); code != "" {
		t.Fatal(code)
	}
	before := sent.uploads.Load()
	if code := put("photos", "b", 11*kib); code != "QuotaExceeded" {
		t.Errorf("a PUT over the bucket's quota returned %q, want QuotaExceeded", code)
	}
	if n := sent.uploads.Load() - before; n != 1 {
		t.Errorf("the client tried %d times, want 1", n)
	}
	if code := put("films", "a", 61*kib); code != "QuotaExceeded" {
		t.Errorf("a PUT over the account's quota returned %q, want QuotaExceeded", code)
	}
	if code := put("films", "a", 60*kib); code != "" {
		t.Errorf("a PUT up to the account's quota returned %q, want success", code)
	}

	s.kill()
	s.start()
	if objects, bytes := s.used("photos"); objects != 1 || bytes != 90*kib {
		t.Errorf("after a kill, photos has %d objects of %d bytes, want 1 of 90 KiB", objects, bytes)
	}
	if code := put("films", "b", 1); code != "QuotaExceeded" {
		t.Errorf("after a kill, a PUT over the quota returned %q, want QuotaExceeded", code)
	}
	if err := c.RemoveObject(ctx, "films", "a", minio.RemoveObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	if code := put("films", "b", 60*kib); code != "" {
		t.Errorf("after a deletion, a PUT returned %q, want success", code)
	}
	s.stop(time.Minute)
}

// Every process, including a gateway without drives, enforces quotas based on the usage of the
// whole cluster.
func TestQuotasAreEnforcedAcrossACluster(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 2, nil, "z1")
	first.start()
	gate := newMember(t, "gateway", 0, first, "z2")
	gate.start()
	node, far := first.clientOf(rootPair), gate.clientOf(rootPair)
	ctx := t.Context()
	put := func(c *minio.Client, key string, size int) string {
		t.Helper()
		_, err := c.PutObject(ctx, "shared", key, bytes.NewReader(make([]byte, size)), int64(size), minio.PutObjectOptions{DisableMultipart: true})
		return minioCode(err)
	}
	if err := node.MakeBucket(ctx, "shared", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, stderr, err := gate.operate(rootPair, "quota", "set", "shared", "100000B"); err != nil {
		t.Fatalf("setting a quota through the gateway: %v\n%s", err, stderr)
	}
	if code := put(node, "a", 60000); code != "" {
		t.Fatal(code)
	}
	if code := put(far, "b", 40001); code != "QuotaExceeded" {
		t.Errorf("a PUT over the quota, counting another process's writes, returned %q, want QuotaExceeded", code)
	}
	if code := put(far, "b", 40000); code != "" {
		t.Errorf("a PUT up to the quota returned %q, want success", code)
	}
	for name, s := range map[string]*server{"the node": first.server, "the gateway": gate.server} {
		if objects, bytes := s.used("shared"); objects != 2 || bytes != 100000 {
			t.Errorf("%s reports %d objects of %d bytes, want 2 of 100000", name, objects, bytes)
		}
	}
}
