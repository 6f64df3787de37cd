package transport

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/replication/replicate"
)

// Ceph responds with NoSuchKey instead of NoSuchUpload.
func TestUploadThatCephHasCompletedIsNotResumed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("uploadId") {
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
			return
		}
		fmt.Fprint(w, "<VersioningConfiguration></VersioningConfiguration>")
	}))
	t.Cleanup(server.Close)
	client, err := remote.NewClient(remote.Config{URL: server.URL, Credentials: auth.Credentials{AccessKeyID: "k", Secret: "s"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	b, err := client.OpenBucket(t.Context(), "copy")
	if err != nil {
		t.Fatal(err)
	}
	x := &transfer{destination: &destination{Destinations: New(Config{}), site: &site{Bucket: b}, protocol: S3},
		Transfer: &replicate.Transfer{Key: "key"}, note: note{Upload: "completed"}}
	if _, err := x.uploadedParts(t.Context()); err != nil || x.note.Upload != "" {
		t.Errorf("got %v and the upload %q, want a new upload", err, x.note.Upload)
	}
}
