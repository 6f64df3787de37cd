package integration

import (
	"path/filepath"
	"strings"
	"testing"
)

// lockedBackups stores backups as docs/guides/object-lock.md describes.
func lockedBackups(t *testing.T, a awsCLI) {
	t.Log("backups protected by Object Lock")
	b := newBody(77, 70_000)
	file := filepath.Join(t.TempDir(), "monday.tar")
	writeFile(t, file, b)
	a.run("s3api", "create-bucket", "--bucket", "backups", "--object-lock-enabled-for-bucket")
	a.run("s3api", "put-object-lock-configuration", "--bucket", "backups", "--object-lock-configuration",
		`{"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 30}}}`)
	a.run("s3", "cp", "--only-show-errors", file, "s3://backups/")
	a.run("s3", "rm", "--only-show-errors", "s3://backups/monday.tar")
	version := strings.TrimSpace(a.run("s3api", "list-object-versions", "--bucket", "backups", "--prefix", "monday.tar", "--query", "Versions[0].VersionId", "--output", "text"))
	a.refuses("AccessDenied", "s3api", "delete-object", "--bucket", "backups", "--key", "monday.tar", "--version-id", version, "--bypass-governance-retention")
	back := filepath.Join(t.TempDir(), "back")
	a.run("s3api", "get-object", "--bucket", "backups", "--key", "monday.tar", "--version-id", version, back)
	sameFile(t, back, b)
}
