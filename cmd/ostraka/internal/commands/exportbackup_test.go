//go:build linux || darwin

package commands

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth"
)

const stateWithSecrets = `
users:
  ann:
    policies: [AdministratorAccess]
    rate-limit: {requests: 1000}
    keys:
      ANNSKEY: file:first
      annskey: {secret: "file:second", inactive: true}
notification-targets:
  hook: {url: 'http://127.0.0.1:9/services/secret-path', secret: "file:token"}
buckets:
  photos:
    tags: {team: blue}
    quota: 1GiB
    versioning: enabled
    undo-window: 30
    undo-window-strict: false
    policy: {Version: 2012-10-17, Statement: {Effect: Deny, Principal: "*", Action: "s3:DeleteBucket", Resource: "arn:aws:s3:::photos"}}
    lifecycle: [{ID: old, Status: Enabled, Filter: {}, Expiration: {Days: 7}}]
    object-lock: {ObjectLockEnabled: Enabled, Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: 30}}}
    encryption: {Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: AES256}}]}
    website: {IndexDocument: {Suffix: index.html}}
    logging: {LoggingEnabled: {TargetBucket: logs, TargetPrefix: photos/}}
    inventory:
      - Id: weekly
        IsEnabled: true
        IncludedObjectVersions: All
        Schedule: {Frequency: Weekly}
        Destination: {S3BucketDestination: {Bucket: "arn:aws:s3:::logs", Format: CSV, AccountId: "{account}"}}
  logs: {}
accounts:
  research:
    quota: 2GiB
    keys: {RESEARCHKEY: "file:third"}
    notification-targets: {hook: {url: 'http://127.0.0.1:9/', secret: "file:token"}}
`

func TestExportedBackupRecreatesTheUsersWithTheirSecrets(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	work := t.TempDir()
	files := map[string]string{
		"state.yaml": stateWithSecrets,
		"first":      "secret-of-ann",
		"second":     "secret-that-is-inactive",
		"third":      "secret-of-research",
		"token":      "secret-token",
	}
	for name, text := range files {
		check(os.WriteFile(filepath.Join(work, name), []byte(text), 0o600))
	}
	source := newStore(t, 4)
	source.must(nil, "apply", filepath.Join(work, "state.yaml"))
	saved := filepath.Join(work, "backup")
	source.must(nil, "backup", "--file", saved)
	want := source.must(nil, "export")

	exported := filepath.Join(work, "exported")
	if code, out, stderr := command(t, nil, "export-backup", saved, exported); code != 0 || !strings.Contains(out, "secret files: 6") {
		t.Fatalf("got the exit code %d and %s%s, want 0 and six secret files", code, out, stderr)
	}
	check(filepath.WalkDir(exported, func(path string, entry fs.DirEntry, err error) error {
		check(err)
		info, err := entry.Info()
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has the mode %v, want a private one", path, info.Mode())
		}
		return err
	}))
	stateFile := filepath.Join(exported, "state.yaml")
	state, err := os.ReadFile(stateFile)
	check(err)
	if strings.Contains(string(state), "secret-") || strings.Contains(string(state), "env:") {
		t.Errorf("the state file contains a secret or a variable:\n%s", state)
	}
	if code, _, stderr := command(t, nil, "export-backup", saved, exported); code == 0 || !strings.Contains(stderr, "is not empty") {
		t.Errorf("a second export to the directory got the exit code %d and %q, want a rejection", code, stderr)
	}

	// Any wrong secret would be a change.
	source.must([]string{`"changes": []`}, "apply", stateFile, "--json")
	target := newStore(t, 4)
	target.must(nil, "apply", stateFile)
	if got := target.must(nil, "export"); got != want {
		t.Errorf("the new store exports\n%s\nwant\n%s", got, want)
	}
	for id, secret := range map[string]string{"ANNSKEY": "secret-of-ann", "RESEARCHKEY": "secret-of-research"} {
		if status := target.statusOf(auth.Credentials{AccessKeyID: id, Secret: secret}, "GET", "/"); status != 200 {
			t.Errorf("the key %s got the status %d at the new store, want 200", id, status)
		}
	}
	if status := target.statusOf(auth.Credentials{AccessKeyID: "annskey", Secret: "secret-that-is-inactive"}, "GET", "/"); status != 403 {
		t.Errorf("the inactive key got the status %d at the new store, want 403", status)
	}
}
