package integration

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// TestViewsGuideAsWritten overwrites and deletes a restic repository, fills the drives, and reads the
// repository from a view with the commands of the guide.
func TestViewsGuideAsWritten(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"aws", "restic", "rclone", "mc"} {
		if _, err := exec.LookPath(program); err != nil {
			lacking(t, program+" is not installed")
		}
	}
	interpreter := "python3"
	if exec.Command(interpreter, "-c", "import boto3").Run() != nil {
		interpreter = besideCommand(t, "pyiceberg", "python") // .ci/tools installs boto3 with PyIceberg.
	}
	needMounts(t)
	if !inOwnNetwork(t) {
		return
	}
	newNet(t)
	s := newServer(t, 4)
	for i := range s.dirs {
		s.onTmpfs(t, i, 256*mib)
	}
	s.start()
	site := ostrakaSite(t, s)
	dir := t.TempDir()
	run := func(commands string) string {
		t.Helper()
		const setup = `export PATH=$PWD/bin:$PATH ENDPOINT=%s OSTRAKA_ENDPOINT=%[1]s OSTRAKA_ACCESS_KEY=%s OSTRAKA_SECRET_KEY=%s
			export AWS_ACCESS_KEY_ID=%[2]s AWS_SECRET_ACCESS_KEY=%[3]s AWS_DEFAULT_REGION=%s RESTIC_PASSWORD=choose-one
			cd '%s'
			export HOME=$PWD
			`
		return follow(t, fmt.Sprintf(setup, s.url(), accessKey, secretKey, region, dir)+commands)
	}
	const page = "docs/guides/bucket-views.md"

	site.ok(site.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{ObjectLocking: true}))
	wantText(t, s.adminExit(3, "view", "backups", "--at", "2 hours ago"), "no strict undo window")
	const window = `{"bucket": "backups", "days": 30, "strict": true}`
	if status, response := s.sendAs(rootCredentials, "s3", "POST", "/-/admin/v1/undo-windows/set", window); status != http.StatusOK {
		t.Fatalf("setting the window: %d %s", status, response)
	}
	run(`mkdir documents; head -c 20M /dev/urandom > documents/large; echo small > documents/small
		mc alias set store "$ENDPOINT" "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"
		rclone config create store s3 provider=Other env_auth=true endpoint="$ENDPOINT"
		restic -r "s3:$ENDPOINT/backups" init
		restic -r "s3:$ENDPOINT/backups" backup documents
		rclone copy store:backups original
		`)
	addDeletedKeys(t, site, "data/0-", 12000) // These precede all of restic's keys in that folder.
	when := time.Now().Truncate(time.Second).Add(time.Second)
	variables := "WHEN=" + when.UTC().Format(time.RFC3339) + "\n" + commandsOf(t, page, "Naming a view", "Reading a view") + "export VIEW\n"
	// Listings show whole seconds, so `rclone --s3-version-at` also includes the changes of that second.
	time.Sleep(time.Until(when.Add(time.Second)))

	for o := range site.ListObjects(t.Context(), "backups", minio.ListObjectsOptions{Recursive: true}) {
		site.ok(o.Err)
		site.put("backups", o.Key, "encrypted")
		site.remove("backups", o.Key, "")
	}
	site.put("backups", "ransom/note", "pay")
	var unstuff []func()
	for i := range s.dirs {
		unstuff = append(unstuff, s.stuff(i))
	}
	if _, err := site.tryPut("backups", "probe", strings.Repeat("x", mib), minio.PutObjectOptions{}); err == nil {
		t.Fatal("the drives are not full")
	}
	poll(t, 3*time.Minute, 5*time.Second, "the view", func() error {
		_, _, err := s.ostraka("admin", "view", "backups", "--at", when.Format(time.RFC3339))
		return err
	})
	wantText(t, s.adminExit(3, "view", "backups", "--at", "2 hours ago"), "must be between")

	text, err := os.ReadFile(filepath.Join("..", page))
	site.ok(err)
	python := "import os, boto3\n" + regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(string(text))[1]
	site.ok(os.WriteFile(filepath.Join(dir, "read.py"), []byte(python), 0o600))
	run(variables + commandsOf(t, page, "Reading a view", "Restoring a file") +
		commandsOf(t, page, "Reading a bucket without a strict window", "Valid times") + interpreter + ` read.py
		diff -r documents restored/documents
		for copy in by-aws by-rclone by-mc by-version; do diff -r original $copy; done
		for copy in config-by-mc config-by-boto3; do cmp original/config $copy; done
		`)

	for _, remove := range unstuff {
		remove()
	}
	poll(t, time.Minute, 200*time.Millisecond, "free space", func() error {
		_, err := site.tryPut("backups", "probe", "x", minio.PutObjectOptions{})
		return err
	})
	run(variables + commandsOf(t, page, "Restoring a file", "Reading a bucket without a strict window") +
		"rclone cat store:backups/config | cmp original/config\n")
}

// addDeletedKeys adds delete markers to the bucket "backups".
func addDeletedKeys(t *testing.T, site *replicationSite, prefix string, count int) {
	keys := make(chan minio.ObjectInfo, count)
	for i := range count {
		keys <- minio.ObjectInfo{Key: fmt.Sprint(prefix, i)}
	}
	close(keys)
	for failure := range site.RemoveObjects(t.Context(), "backups", keys, minio.RemoveObjectsOptions{}) {
		site.ok(failure.Err)
	}
}

func TestImportRejectsTheNameOfAView(t *testing.T) {
	t.Parallel()
	p := newImportPair(t)
	for _, name := range []string{"logs-20270101t120000z-s3alias", "20270101t120000z-id42-s3alias"} {
		wantText(t, p.adminExit(3, "import", "start", "old", name), "reserved for a view")
	}
}
