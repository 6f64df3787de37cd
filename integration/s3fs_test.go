package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/ostraka/ostraka/integration/harness"
)

// mountS3FS mounts a bucket until the test ends, and returns the mount point once it has the entry.
func (s *server) mountS3FS(t *testing.T, bucket, entry string) string {
	t.Helper()
	dir := t.TempDir()
	cmd := exec.Command("s3fs", bucket, dir, "-f", "-o", "use_path_request_style,url="+s.url())
	cmd.Env = []string{"AWSACCESSKEYID=" + accessKey, "AWSSECRETACCESSKEY=" + secretKey}
	process, log := startDaemon(t, cmd)
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, harness.UnmountLazily); err != nil {
			t.Errorf("failed to unmount %s: %v", dir, err)
		}
	})

	waitForProcess(t, "s3fs", process, log, time.Minute, 50*time.Millisecond, func() error {
		_, err := os.Stat(filepath.Join(dir, entry))
		return err
	})
	return dir
}

// s3fs decides whether a folder is empty from one listing of two keys, and ignores IsTruncated.
func TestS3FSKeepsAFolderWhoseFileFollowsManyDeletedKeys(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("s3fs"); err != nil {
		lacking(t, "s3fs is not installed")
	}
	if _, err := os.Stat("/dev/fuse"); err != nil {
		lacking(t, "s3fs needs /dev/fuse")
	}
	if !inOwnNetwork(t) {
		return
	}
	newNet(t)

	s := start(t, 1, "--shutdown-delay", "0s")
	client := s.s3()
	bucket := s.bucket(t, "data")
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(client.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket:                  &bucket,
		VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	}))
	for _, key := range []string{"logs/", "logs/2026", "empty/"} {
		check(client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader("")}))
	}

	// In a versioned bucket, each deletion leaves a delete marker.
	for batch := range 20 {
		var keys []types.ObjectIdentifier
		for i := range 1000 {
			keys = append(keys, types.ObjectIdentifier{Key: new(fmt.Sprintf("logs/2025-%02d-%03d", batch, i))})
		}
		result, err := client.DeleteObjects(t.Context(), &s3.DeleteObjectsInput{Bucket: &bucket, Delete: &types.Delete{Objects: keys}})
		check(result, err)
		if len(result.Deleted) != len(keys) {
			t.Fatalf("deleted %d of %d keys: %+v", len(result.Deleted), len(keys), result.Errors)
		}
	}

	dir := s.mountS3FS(t, bucket, "logs")
	folder := filepath.Join(dir, "logs")
	empty := filepath.Join(dir, "empty")
	if err := syscall.Rmdir(folder); !errors.Is(err, syscall.ENOTEMPTY) {
		t.Errorf("removing the folder: got %v, want ENOTEMPTY", err)
	}
	if err := syscall.Rename(empty, folder); !errors.Is(err, syscall.ENOTEMPTY) {
		t.Errorf("replacing the folder: got %v, want ENOTEMPTY", err)
	}
	if err := syscall.Rmdir(empty); err != nil {
		t.Errorf("failed to remove an empty folder: %v", err)
	}
}
