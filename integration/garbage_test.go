package integration

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/ostraka/ostraka/internal/shardtest"
)

// The shards of a deleted object and those of an upload that a crash interrupted are removed.
func TestGarbageAndOrphansAreCollected(t *testing.T) {
	t.Parallel()
	const drives, chunk = 4, 1 << 20
	s := newServer(t, drives, "--unsafe-test-chunk-size=1MiB", "--unsafe-test-grace=200ms")
	s.withTestLimits()
	s.start()
	bucket := s.bucket(t, "garbage")
	waitForShards := func(what string, ok func(n int) bool) {
		t.Helper()
		poll(t, 45*time.Second, 50*time.Millisecond, what, func() error { // less than the default grace period
			n := 0
			for _, dir := range s.dirs {
				n += len(shardtest.OnDisk(dir))
			}
			if !ok(n) {
				return fmt.Errorf("%d shards exist", n)
			}
			return nil
		})
	}
	data := make([]byte, 8*chunk)
	for key, size := range map[string]int{"kept": chunk / 2, "small": chunk / 2, "large": 2 * chunk} {
		if _, err := s.s3().PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(data[:size])}); err != nil {
			t.Fatal(err)
		}
	}
	for _, key := range []string{"small", "large"} {
		if _, err := s.s3().DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key}); err != nil {
			t.Fatal(err)
		}
	}
	waitForShards("garbage collection", func(n int) bool { return n == drives })

	// Every complete chunk after the first is persisted before the object is committed.
	body, stalled := io.Pipe()
	defer stalled.Close()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.link(t, http.MethodPut, "/"+bucket+"/crashed", "X-Amz-Expires=600", "us-east-1"), body)
	if err != nil {
		t.Fatal(err)
	}
	req.ContentLength = int64(2 * len(data))
	go func() {
		if resp, err := http.DefaultClient.Do(req); err == nil {
			resp.Body.Close()
		}
	}()
	if _, err := stalled.Write(data); err != nil {
		t.Fatal(err)
	}
	waitForShards("the interrupted upload", func(n int) bool { return n >= 6*drives })
	s.kill()
	// Set the age only now, so that the shards of a slow upload do not count as orphans.
	s.args = append(s.args, "--unsafe-test-orphan-age=2s")
	s.start()
	waitForShards("orphan collection", func(n int) bool { return n == drives })

	out, err := s.s3().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: aws.String("kept")})
	if err != nil {
		t.Fatal(err)
	}
	defer out.Body.Close()
	if got, err := io.ReadAll(out.Body); err != nil || !bytes.Equal(got, data[:chunk/2]) {
		t.Errorf("read %d bytes of the remaining object, want %d: %v", len(got), chunk/2, err)
	}
}
