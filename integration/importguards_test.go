package integration

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/lifecycle"
)

// TestImportGuards checks the cases in which an import could report or lock something that it has not verified.
func TestImportGuards(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old, s := start(t, 1), newServer(t, 1, "--unsafe-test-day", "1s")
	s.withTestLimits()
	s.start()
	source, copied := newImportClient(t, old.addr, accessKey, secretKey), newImportClient(t, s.addr, accessKey, secretKey)
	proxy := newFaultySource(t, old.url())
	credentials := credentialsFile(t, accessKey, secretKey)
	s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentials)

	t.Log("data is verified before it gets a COMPLIANCE lock in a later pass")
	source.bucket("locked", true, true)
	source.bucket("removed", false, false)
	for _, key := range []string{"damaged", "intact"} {
		source.put("locked", key, "original")
	}
	// If every read has the same damage, nothing reveals it: there is no checksum, and the ETag need not be an MD5.
	proxy.set(func(resp *http.Response) {
		if isDataOf(resp, "damaged") {
			replaceBody(resp, resp.StatusCode, bytes.ToUpper)
			resp.Header.Set("X-Amz-Server-Side-Encryption", "AES256")
			resp.Header.Del("X-Amz-Checksum-Crc64nvme")
		}
	})
	extra := filepath.Join(t.TempDir(), "keys")
	source.ok(os.WriteFile(extra, []byte("locked/misspelled\n"), 0o600))
	wantText(t, s.adminExit(0, "import", "start", "old", "--extra-keys", extra, "--wait"), `the key "misspelled" from --extra-keys was not found`)
	copied.wantData("locked", "damaged", "", "ORIGINAL")
	proxy.repair()
	for _, key := range []string{"damaged", "intact"} {
		source.ok(source.PutObjectRetention(ctx, "locked", key,
			minio.PutObjectRetentionOptions{Mode: new(minio.Compliance), RetainUntilDate: new(time.Now().Add(time.Hour))}))
	}

	t.Log("the error for a bucket that the source no longer has says how to continue")
	source.ok(source.RemoveBucket(ctx, "removed"))
	wantText(t, s.adminExit(1, "import", "finish", "old"), "NoSuchBucket", "ostraka admin import cancel old removed --release")
	s.adminExit(0, "import", "cancel", "old", "removed", "--release")
	wantText(t, s.adminExit(0, "compare", "old/locked", "locked", "--data"), "no differences")

	t.Log("a bucket is not compared with itself")
	source.put("locked", "last-write", "old")
	current := source.put("locked", "last-write", "new")
	s.adminExit(0, "remote", "set", "old", s.url(), "--credentials-file", credentials)
	wantText(t, s.adminExit(1, "import", "finish", "old", "--force"), "leads to this store", "still read-only")
	wantText(t, s.adminExit(3, "compare", "old/locked", "locked"), "leads to this store")
	s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentials)
	s.adminExit(0, "import", "finish", "old")
	wantSameVersions(t, source.versions("locked"), copied.versions("locked"))

	t.Log("lifecycle rules expire imported versions")
	copied.ok(copied.SetBucketLifecycle(ctx, "locked", &lifecycle.Configuration{Rules: []lifecycle.Rule{
		{ID: "old", Status: "Enabled", NoncurrentVersionExpiration: lifecycle.NoncurrentVersionExpiration{NoncurrentDays: 1}}}}))
	poll(t, 2*time.Minute, 200*time.Millisecond, "the noncurrent version to expire", func() error {
		if left := copied.versions("locked"); len(left) != 3 {
			return fmt.Errorf("the versions are %q, want one for each of three keys", left)
		}
		return nil
	})
	copied.wantData("locked", "last-write", current, "new")
}
