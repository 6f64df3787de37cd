package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestALostMasterKeyFileIsReportedAndRecoveredFromABackup(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "master-keys")
	s := start(t, 1, "--master-key-file", file)
	admin := func(args ...string) string {
		t.Helper()
		out, stderr, err := s.ostraka(append([]string{"admin"}, args...)...)
		if err != nil {
			t.Fatalf("admin %q: %v\n%s", args, err, stderr)
		}
		return out
	}
	admin("keys", "named", "create", "payroll")
	s.signed(t, http.MethodPut, "/books")
	put, _ := s.signed(t, http.MethodPut, "/books/a", "X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", "payroll")
	if arn := put.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"); !regexp.MustCompile(`^arn:aws:kms:us-east-1:\d{12}:key/payroll$`).MatchString(arn) {
		t.Errorf("PutObject responded with %s and key %q, want the key's ARN", put.Status, arn)
	}
	backup := s.backup()

	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	poll(t, time.Minute, 100*time.Millisecond, "the metric to report the missing file", func() error {
		if n, err := s.metric("ostraka_key_problems", `kind="master_key_file"`); err != nil || n != 1 {
			return fmt.Errorf("%v problems, %v", n, err)
		}
		return nil
	})
	s.says(file + " is missing")
	if info := admin("info"); !strings.Contains(info, file+" is missing") {
		t.Errorf("admin info does not report the missing file:\n%s", info)
	}
	s.stop(20 * time.Second)
	if out := refused(t, s.env, "server", "--address", s.addr, "--master-key-file", file, s.dirs[0]); !strings.Contains(out, "--from-backup") {
		t.Errorf("the failed start does not explain the recovery:\n%s", out)
	}

	admin("keys", "export", "--from-backup", backup, "--file", file)
	s.start()
	if get, body := s.signed(t, http.MethodGet, "/books/a"); get.StatusCode != http.StatusOK {
		t.Errorf("GetObject after the recovery: %s\n%s", get.Status, body)
	}

	// An export never removes keys from its destination.
	other := filepath.Join(t.TempDir(), "other-keys")
	admin("keys", "make", other)
	admin("keys", "export", "--file", other)
	if raw, err := os.ReadFile(other); err != nil || len(keyTexts(t, string(raw))) != 2 {
		t.Errorf("the export did not keep the key that was in the file: %v", err)
	}
}
