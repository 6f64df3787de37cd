package integration

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

func TestImportFindsKeysThatMinIODoesNotList(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	s := start(t, 1)
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	copied := newImportClient(t, s.addr, accessKey, secretKey)
	keys := []string{"a..[1]*", "a..[1]*/b", "dir/report", "dir/report/page", `dir/report/back\slash`, "dir/report/x/y/z/deep", "dir/report/folder/"}
	content := func(key string) string {
		if strings.HasSuffix(key, "/") {
			return ""
		}
		return key
	}
	for bucket, versioned := range map[string]bool{"plain": false, "versioned": true, "history": true} {
		source.bucket(bucket, versioned, false)
		for _, key := range keys {
			source.put(bucket, key, content(key))
		}
	}
	source.bucket("empty", false, false)
	source.put("history", "dir/report/page", "second")
	m.mc().run("admin", "user", "add", "s", "app", "app-password")
	m.mc().run("admin", "policy", "attach", "s", "readwrite", "--user", "app")

	t.Log("ordinary credentials cannot prove that the copy is complete")
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, "app", "app-password"))
	s.adminExit(0, "import", "start", "old", "--wait")
	wantText(t, s.adminExit(0, "import", "finish", "old", "plain", "--dry-run"), "admin:InspectData")
	wantText(t, s.adminExit(3, "import", "finish", "old", "plain"), "may be incomplete", "admin:InspectData", "--force")
	wantText(t, s.adminExit(3, "compare", "old/plain", "plain", "--data"), "may be incomplete", "admin:InspectData", "--extra-keys")
	wantText(t, s.adminExit(0, "compare", "old/plain", "plain", "--current"), "may be incomplete")

	t.Log("the root credentials find the keys")
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	wantText(t, s.adminExit(3, "compare", "old/plain", "plain", "--data"), `"plain/dir/report/page": it exists only at the remote`, "5 keys")
	s.adminExit(0, "import", "finish", "old", "plain", "versioned", "empty")
	for _, bucket := range []string{"plain", "versioned"} {
		for _, key := range keys {
			copied.wantData(bucket, key, "", content(key))
		}
		s.adminExit(0, "compare", "old/"+bucket, bucket, "--data")
	}

	t.Log("older versions of such a key are reported")
	wantText(t, s.adminExit(3, "import", "finish", "old"), `"history/dir/report/page": MinIO does not list the older versions`)
	wantText(t, s.adminExit(0, "import", "finish", "old", "--force"), "released")
	copied.wantData("history", "dir/report/page", "", "second")
}

func TestImportFindsDeepHiddenKeysWithPatternCharacters(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	s := start(t, 1)
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	copied := newImportClient(t, s.addr, accessKey, secretKey)
	keys := []string{"a", `a/1/back\slash`, `a/1/2\3/4/5/6`, "a/1/2/[3]/4", "a/1/2/3/4/5/6/7/[", "a/1/2/*?", `b\c`, `b\c/1/2/3`}
	source.bucket("deep", false, false)
	for _, key := range keys {
		source.put("deep", key, key)
	}
	large := strings.Repeat("x", 4<<20) // Its data is in a file of its own.
	source.put("deep", "a/large", large)

	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	s.adminExit(0, "import", "start", "old", "--wait")
	s.adminExit(0, "import", "finish", "old")
	for _, key := range keys {
		copied.wantData("deep", key, "", key)
	}
	copied.wantData("deep", "a/large", "", large)
	s.adminExit(0, "compare", "old/deep", "deep", "--data")
}

func TestImportReportsIncompleteUploadsAtMinIO(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	s := start(t, 1)
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	core := minio.Core{Client: source.Client}
	source.bucket("media", false, false)
	startUpload := func() string {
		id, err := core.NewMultipartUpload(t.Context(), "media", "dir/video", minio.PutObjectOptions{})
		source.ok(err)
		return id
	}
	const warning = `media: warning: the remote has incomplete multipart uploads in this or another bucket, such as one of "dir/video"`

	id := startUpload()
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	wantText(t, s.adminExit(0, "import", "start", "old", "--wait"), warning)

	source.ok(core.AbortMultipartUpload(t.Context(), "media", "dir/video", id))
	if out := s.adminExit(0, "import", "finish", "old", "--dry-run"); strings.Contains(out, "multipart") || strings.Contains(out, "object ACLs") {
		t.Errorf("want no note about uploads or ACLs:\n%s", out)
	}

	startUpload()
	wantText(t, s.adminExit(0, "import", "finish", "old"), warning)
	wantText(t, s.adminExit(0, "import", "status"), warning)
}

func TestImportReportsObjectACLsAndToleratesUnlistedUploads(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	failures := map[string]int{"denied": http.StatusForbidden, "broken": http.StatusInternalServerError, "unsupported": http.StatusNotImplemented}
	for _, bucket := range []string{"acls", "denied", "broken", "unsupported"} {
		p.source.bucket(bucket, false, false)
	}
	p.proxy.set(func(resp *http.Response) {
		bucket := strings.Trim(resp.Request.URL.Path, "/")
		switch query := resp.Request.URL.Query(); {
		case query.Has("uploads") && failures[bucket] != 0:
			respondWith(resp, failures[bucket], strings.ReplaceAll(http.StatusText(failures[bucket]), " ", ""), "no listing")
		case query.Has("ownershipControls") && bucket == "acls":
			respondWith(resp, http.StatusNotFound, "OwnershipControlsNotFoundError", "none")
		}
	})

	p.adminExit(0, "import", "start", "old", "--wait")
	out := p.adminExit(0, "import", "finish", "old")
	const unlisted = ": note: incomplete multipart uploads are not copied"
	wantText(t, out, "acls: note: object ACLs were not copied", "denied"+unlisted, "broken"+unlisted)
	if strings.Count(out, "object ACLs") != 1 || strings.Count(out, "multipart uploads") != 2 {
		t.Errorf("want one note about ACLs, and two about uploads:\n%s", out)
	}
}

func TestImportAsksBeforeItChangesAccessOrFormats(t *testing.T) {
	t.Parallel()
	endpoint := newFaultySource(t, start(t, 1).url()).url // MinIO only checks that it can connect.
	m := startMinIO(t, "MINIO_NOTIFY_WEBHOOK_ENABLE_MAIN=on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_MAIN="+endpoint)
	s := start(t, 1)
	source := newImportClient(t, m.addr, minioRootUser, minioRootPassword)
	copied := newImportClient(t, s.addr, accessKey, secretKey)
	app := newImportClient(t, s.addr, "app", "app-password")
	source.bucket("logs", false, false)
	source.bucket("media", false, false)
	m.mc().run("admin", "user", "add", "s", "app", "app-password")
	poll(t, time.Minute, time.Second, "MinIO to accept the rule", func() error {
		_, err := m.mc().try("event", "add", "s/media", "arn:minio:sqs::MAIN:webhook")
		return err
	})
	copied.bucket("payroll", false, false)
	copied.put("payroll", "key", "secret")
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))

	t.Log("the effects of the missing mode are listed once, and a terminal gets a question")
	if code, out := s.adminAtTerminal(t, "n\n", "import", "start", "old"); code == 0 || !strings.Contains(out, "--compat minio") {
		t.Errorf("after the answer n, the exit code is %d:\n%s", code, out)
	}
	for _, flag := range []string{"--dry-run", "--wait"} {
		out := s.adminExit(0, "import", "start", "old", flag)
		for _, text := range []string{"--compat minio", "other origins"} {
			if n := strings.Count(out, text); n != 1 {
				t.Errorf("with %s, %q appears %d times:\n%s", flag, text, n, out)
			}
		}
	}

	t.Log("only the target of the imported rule gets MinIO's format")
	s.adminExit(0, "notify", "set", "MAIN-webhook", endpoint)
	s.adminExit(0, "notify", "set", "other", endpoint)
	if out := strings.ReplaceAll(s.adminExit(0, "notify", "list", "--json"), " ", ""); strings.Count(out, `"format":"minio"`) != 1 {
		t.Errorf("want one target with MinIO's format:\n%s", out)
	}
	if out := s.adminExit(0, "import", "start", "old", "--wait"); strings.Contains(out, "--format minio") {
		t.Errorf("a second start warns about the format:\n%s", out)
	}

	t.Log("a policy for all buckets needs the operator's consent")
	m.mc().run("admin", "policy", "attach", "s", "readwrite", "--user", "app")
	wantText(t, s.adminExit(3, "import", "start", "old"), "the user app with the policy readwrite", "(payroll)", "--share-buckets")
	wantText(t, s.adminExit(1, "import", "finish", "old", "--force"), "--share-buckets")
	app.wantDenied("payroll", "key")
	s.adminExit(0, "import", "finish", "old", "--share-buckets")
	app.wantData("payroll", "key", "", "secret")
}

func TestImportAsksAboutBucketsThatWereCreatedAfterItsStart(t *testing.T) {
	t.Parallel()
	m := startMinIO(t)
	s := start(t, 1)
	copied := newImportClient(t, s.addr, accessKey, secretKey)
	newImportClient(t, m.addr, minioRootUser, minioRootPassword).bucket("logs", false, false)
	m.mc().run("admin", "user", "add", "s", "app", "app-password")
	m.mc().run("admin", "policy", "attach", "s", "readwrite", "--user", "app")
	s.adminExit(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, minioRootUser, minioRootPassword))
	s.adminExit(0, "import", "start", "old", "--skip-identities", "--wait")

	copied.bucket("payroll", false, false)
	wantText(t, s.adminExit(3, "import", "start", "old", "--skip-identities=false"), "(payroll)", "--share-buckets")
	s.adminExit(0, "import", "start", "old", "--skip-identities=false", "--share-buckets", "--wait")

	t.Log("a later bucket needs consent only if the identities change")
	copied.bucket("later", false, false)
	s.adminExit(0, "import", "start", "old", "--wait")
	m.mc().run("admin", "user", "add", "s", "second", "app-password")
	m.mc().run("admin", "policy", "attach", "s", "readwrite", "--user", "second")
	wantText(t, s.adminExit(3, "import", "start", "old"), "(later)")
}

func TestImportHoldsDeletionsIfTheSourceIsAnotherStore(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	other := start(t, 1)
	replacement := newImportClient(t, other.addr, accessKey, secretKey)
	p.source.bucket("data", false, false)
	replacement.bucket("data", false, false)
	for _, key := range []string{"a", "b", "c"} {
		p.source.put("data", key, "original")
		replacement.put("data", key, "other")
	}
	p.adminExit(0, "import", "start", "old", "--wait")

	p.proxy.leadTo(t, other.url())
	wantText(t, p.adminExit(3, "import", "start", "old", "--wait"), "no longer identifies itself", "confirm-deletions old data")
	p.adminExit(3, "import", "finish", "old", "--force")
	p.copied.wantData("data", "a", "", "original")

	t.Log("the hold ends when the first store is back")
	p.proxy.leadTo(t, p.old.url())
	p.adminExit(0, "import", "start", "old", "--wait")

	t.Log("a confirmation pins the new store")
	p.proxy.leadTo(t, other.url())
	p.adminExit(3, "import", "start", "old", "--wait")
	p.adminExit(2, "import", "confirm-deletions", "old", "data")
	p.adminExit(0, "import", "confirm-deletions", "old", "data", "--yes")
	p.adminExit(0, "import", "start", "old", "--wait")
	p.proxy.leadTo(t, p.old.url())
	p.adminExit(3, "import", "finish", "old")
	p.copied.wantData("data", "a", "", "other")
}

func TestImportReportsWritesToTheSourceAfterTheFinish(t *testing.T) {
	t.Parallel()
	old := start(t, 1)
	s := newServer(t, 1, "--unsafe-test-day", "1s") // This is also the delay of the check.
	s.withTestLimits()
	s.start()
	source := newImportClient(t, old.addr, accessKey, secretKey)
	copied := newImportClient(t, s.addr, accessKey, secretKey)
	source.bucket("data", false, false)
	source.put("data", "deleted", "old")
	source.put("data", "overwritten", "old")
	proxy := newFaultySource(t, old.url())
	s.adminExit(0, "remote", "set", "old", proxy.url, "--credentials-file", credentialsFile(t, accessKey, secretKey))
	s.adminExit(0, "import", "start", "old", "--wait")

	// Once the bucket is writable, a request for its versioning state belongs to the check.
	written := make(chan struct{})
	proxy.set(func(resp *http.Response) {
		if !resp.Request.URL.Query().Has("versioning") {
			return
		}
		if _, err := copied.tryPut("data", "probe", "x", minio.PutObjectOptions{}); err == nil {
			select {
			case <-written:
			case <-t.Context().Done():
			}
		}
	})
	s.adminExit(0, "import", "finish", "old")

	// Only the first change is a late write.
	source.put("data", "late", "x")
	copied.remove("data", "deleted", "")
	copied.put("data", "overwritten", "new")
	copied.put("data", "both", "same")
	source.put("data", "both", "same")
	close(written)
	poll(t, time.Minute, 200*time.Millisecond, "the report of the late write", func() error {
		if out := s.adminExit(0, "import", "status"); !strings.Contains(out, `were not copied: 1, such as "late"`) {
			return fmt.Errorf("the status is:\n%s", out)
		}
		return nil
	})
	s.awaitDoctorCode("IMPORT_LATE_WRITES", true)
	s.adminExit(0, "import", "cancel", "old")
	s.awaitDoctorCode("IMPORT_LATE_WRITES", false)
}
