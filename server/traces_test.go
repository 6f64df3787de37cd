package server

import (
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/s3api"
)

func TestTraceNamesOnlyExistingBuckets(t *testing.T) {
	if a := traceResult(&s3api.Record{Bucket: "diary.txt", Code: "NoSuchBucket"}); a.Bucket != "" {
		t.Errorf("the trace shows the missing bucket %s, which may be a key", a.Bucket)
	}
	if a := traceResult(&s3api.Record{Bucket: "photos", Found: &bucket.Bucket{Name: "photos"}}); a.Bucket != "photos" {
		t.Errorf("the traced bucket is %q, want photos", a.Bucket)
	}
}
