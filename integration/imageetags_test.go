package integration

import (
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7"
)

// etagsImage has an object whose ETag is marked as an MD5, and one that lost its mark in an append.
// The test creates it if -make-image is set and the file does not exist.
const etagsImage = imageDir + "/etags/v20.tar.gz"

func TestImageWithMarkedETagsOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(etagsImage); err != nil && *makeImage != "" {
		makeETagsImage(t)
	}
	s := newServer(t, 1, "--shutdown-delay", "0s")
	if err := unpack(etagsImage, filepath.Dir(s.dirs[0])); err != nil {
		t.Fatal(err)
	}
	objects := map[string]string{"marked": "uploaded at once", "appended": "uploaded in two steps"}

	salvaged := t.TempDir()
	if _, stderr, err := s.ostraka("salvage", "--to", salvaged, s.dirs[0]); err != nil {
		t.Fatalf("salvage: %v\n%s", err, stderr)
	}
	s.start()
	site := ostrakaSite(t, s)
	for key, data := range objects {
		if len(filesWith(t, []string{salvaged}, data)) != 1 {
			t.Errorf("%s was not salvaged", key)
		}
		to := minio.CopyDestOptions{Bucket: "data", Object: "copy-of-" + key}
		copied, err := site.CopyObject(t.Context(), to, minio.CopySrcOptions{Bucket: "data", Object: key})
		site.ok(err)
		site.wantData("data", to.Object, "", data)
		if want := fmt.Sprintf("%x", md5.Sum([]byte(data))); copied.ETag != want {
			t.Errorf("the copy of %s has the ETag %s, want %s", key, copied.ETag, want)
		}
	}
}

func makeETagsImage(t *testing.T) {
	s := newServer(t, 1, "--shutdown-delay", "0s")
	s.start()
	site := ostrakaSite(t, s)
	site.bucket("data", false, false)
	site.put("data", "marked", "uploaded at once")
	site.put("data", "appended", "uploaded in ")
	_, err := s.s3().PutObject(t.Context(), &s3.PutObjectInput{
		Bucket:           new("data"),
		Key:              new("appended"),
		Body:             strings.NewReader("two steps"),
		WriteOffsetBytes: new(int64(len("uploaded in "))),
	})
	site.ok(err)
	s.stop(time.Minute)
	packDrives(t, s, etagsImage)
}
