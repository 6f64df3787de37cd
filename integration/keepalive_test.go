package integration

import (
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// TestLongCopyKeepsItsClient copies an object on drives whose syncs take seconds. The response
// must start before the copy finishes, so that the client does not time out.
func TestLongCopyKeepsItsClient(t *testing.T) {
	t.Parallel()
	s := start(t, 4)
	bucket := s.bucket(t, "long")
	b := newBody(1, 3*mib)
	if _, err := s.s3().PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("source"), Body: b, ContentLength: &b.n}); err != nil {
		t.Fatal(err)
	}
	const minDuration = 7 * time.Second // The server starts its response after 5 seconds.
	tr := s.transport()
	if *long && !testing.Short() {
		tr.ResponseHeaderTimeout = minDuration
	}
	c := s.s3(func(o *s3.Options) { o.HTTPClient = &http.Client{Transport: tr} })
	slow := s.slow(t, "fsync,fdatasync", minDuration/2)
	began := time.Now()
	out, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("copy"), CopySource: aws.String(bucket + "/source")})
	took := time.Since(began)
	slow.stop()
	if err != nil {
		t.Fatalf("after %v: %v", took, err)
	}
	if took < minDuration {
		t.Skipf("NOT RUN: the copy took %v, which is too short to need a keepalive", took)
	}
	// A response this short lacks a length only if it was flushed before the handler returned.
	resp := middleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response)
	if resp.ContentLength >= 0 || resp.Header.Get("X-Accel-Buffering") != "no" {
		t.Errorf("a copy that took %v did not start its response early: %v", took, resp.Header)
	}
	fetch(t, s.s3(), bucket, "copy", newBody(1, 3*mib))
}
