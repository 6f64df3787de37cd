package integration

import (
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	s3types "github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// conditionalUpload is an open upload with one part in an image. It was started with
// If-None-Match: *, and another request has since written its key.
type conditionalUpload struct {
	Bucket   string `json:"bucket"`
	Key      string `json:"key"`
	ID       string `json:"id"`
	PartETag string `json:"partETag"`
}

const conditionalUploadData = "uploaded with a condition"

func startConditionalUpload(t *testing.T, s *server) *conditionalUpload {
	t.Helper()
	u := &conditionalUpload{Bucket: "conditions", Key: "key"}
	site := ostrakaSite(t, s)
	site.bucket(u.Bucket, false, false)

	ifAbsent := s3.WithAPIOptions(smithyhttp.SetHeaderValue("If-None-Match", "*"))
	created, err := s.s3().CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &u.Bucket, Key: &u.Key}, ifAbsent)
	if err != nil {
		t.Fatal(err)
	}
	u.ID = *created.UploadId
	part, err := s.s3().UploadPart(t.Context(), &s3.UploadPartInput{
		Bucket:     &u.Bucket,
		Key:        &u.Key,
		UploadId:   &u.ID,
		PartNumber: new(int32(1)),
		Body:       strings.NewReader(conditionalUploadData),
	})
	if err != nil {
		t.Fatal(err)
	}
	u.PartETag = *part.ETag

	site.put(u.Bucket, u.Key, "written during the upload")
	return u
}

// complete sends a completion that has no condition of its own.
func (u *conditionalUpload) complete(t *testing.T, s *server) error {
	parts := []s3types.CompletedPart{{PartNumber: new(int32(1)), ETag: &u.PartETag}}
	_, err := s.s3().CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
		Bucket:          &u.Bucket,
		Key:             &u.Key,
		UploadId:        &u.ID,
		MultipartUpload: &s3types.CompletedMultipartUpload{Parts: parts},
	})
	return err
}

// wantRejected checks that the stored condition protects the key. It does nothing if u is nil.
func (u *conditionalUpload) wantRejected(t *testing.T, s *server) {
	t.Helper()
	if u == nil {
		return
	}
	err := u.complete(t, s)
	if status, _ := answered(err); status != http.StatusPreconditionFailed {
		t.Errorf("completing the conditional upload: got %v, want 412", err)
	}
}

// finish deletes the key, and checks that the upload can then be completed. It does nothing if u is nil.
func (u *conditionalUpload) finish(t *testing.T, s *server) {
	t.Helper()
	if u == nil {
		return
	}
	store := &awsStore{s.s3(), u.Bucket}
	if err := store.del(t.Context(), u.Key); err != nil {
		t.Fatal(err)
	}
	if err := u.complete(t, s); err != nil {
		t.Fatalf("completing the conditional upload of a free key: %v", err)
	}
	if got, err := store.get(t.Context(), u.Key); err != nil || string(got) != conditionalUploadData {
		t.Errorf("the object is %q (%v), want %q", got, err, conditionalUploadData)
	}
}
