package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// stateFile writes a declared-state file and, next to it, the secret of its access key.
func stateFile(t *testing.T, dir, text string) string {
	t.Helper()
	name := filepath.Join(dir, "state.yaml")
	for file, text := range map[string]string{name: text, filepath.Join(dir, "secret"): "the-secret-of-ann\r\n"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return name
}

const declaredState = `
users:
  ann:
    policies: [AmazonS3ReadOnlyAccess]
    keys: {ANNSKEY: "file:secret"}
buckets:
  photos: {versioning: enabled}
`

func TestServerAppliesDeclaredState(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := stateFile(t, dir, declaredState)
	s := newServer(t, 2, "--apply", file)
	s.start()
	ctx, ann := t.Context(), s.clientOf(pair{"ANNSKEY", "the-secret-of-ann"})
	names := func() (names []string) {
		t.Helper()
		list, err := ann.ListBuckets(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range list {
			names = append(names, b.Name)
		}
		return names
	}
	if got := names(); !slices.Equal(got, []string{"photos"}) { // as soon as the server is ready
		t.Errorf("the buckets are %q, want only photos", got)
	}
	if err := ann.MakeBucket(ctx, "anns", minio.MakeBucketOptions{}); minioCode(err) != "AccessDenied" {
		t.Errorf("a read-only user's CreateBucket returned %v, want AccessDenied", err)
	}

	if err := s.clientOf(rootPair).MakeBucket(ctx, "made-by-hand", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	stateFile(t, dir, declaredState+"  films: {}\n")
	s.hangup(t, `msg="applied the declared state"`)
	if got := names(); !slices.Equal(got, []string{"films", "made-by-hand", "photos"}) {
		t.Errorf("after SIGHUP the buckets are %q, want films, made-by-hand and photos", got)
	}
	checkBucketJob(t, s, "photos")

	stateFile(t, dir, "buckets:\n  photos: {size: 3}\n")
	s.hangup(t, `bucket photos has an unknown field \"size\"`)
	s.stop(time.Minute)
	s.launch()
	if !s.proc.ExitsWithin(time.Minute) {
		t.Fatal("the server started with an invalid state file")
	}
	if exit := new(exec.ExitError); !errors.As(s.proc.Err, &exit) || exit.ExitCode() != 2 {
		t.Errorf("with an invalid state file, the server exited with %v, want code 2", s.proc.Err)
	}
	if log := s.log.Tail(); !strings.Contains(log, file+": line 2: bucket photos has an unknown field") {
		t.Errorf("the log does not give the line of the error:\n%s", log)
	}
}

func TestServerReappliesChangedStateWithoutASignal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := newServer(t, 1, "--apply", stateFile(t, dir, declaredState))
	s.start()
	hasBuckets := func(secret string, want int) func() error {
		return func() error {
			list, err := s.clientOf(pair{"ANNSKEY", secret}).ListBuckets(t.Context())
			if err == nil && len(list) != want {
				err = fmt.Errorf("the buckets are %v, want %d", list, want)
			}
			return err
		}
	}
	stateFile(t, dir, "buckets: [")
	poll(t, time.Minute, 100*time.Millisecond, "the invalid file to be reported", func() error {
		if log := s.log.String(); !strings.Contains(log, "failed to reload the declared state") {
			return errors.New(log)
		}
		return nil
	})
	stateFile(t, dir, strings.Replace(declaredState, "photos", "films", 1))
	poll(t, time.Minute, 100*time.Millisecond, "the new bucket in addition to the old one", hasBuckets("the-secret-of-ann", 2))
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte("the-rotated-secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	poll(t, time.Minute, 100*time.Millisecond, "the rotated secret", hasBuckets("the-rotated-secret", 2))
	if err := hasBuckets("the-secret-of-ann", 2)(); minioCode(err) != "SignatureDoesNotMatch" {
		t.Errorf("the old secret gets %v, want SignatureDoesNotMatch", err)
	}
}

func TestExportedStateAppliesToAnotherServer(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	one, other := start(t, 1), start(t, 1)
	run := func(s *server, args ...string) string {
		t.Helper()
		out, stderr, err := s.ostraka(append([]string{"admin"}, args...)...)
		if err != nil {
			t.Fatalf("%q: %v\n%s%s", args, err, out, stderr)
		}
		return out
	}
	state := stateFile(t, dir, declaredState+"accounts:\n  research:\n    buckets: {measurements: {}}\n")
	if out := run(one, "apply", "--dry-run", state); !strings.Contains(out, "line 3: user ann: create\n") || !strings.Contains(run(one, "export"), "contains no secrets") {
		t.Errorf("want a dry run that reports the user and changes nothing, got\n%s", out)
	}
	run(one, "apply", state)
	if out := run(one, "apply", state); out != "everything is up to date\n" {
		t.Errorf("want the second run to change nothing, got\n%s", out)
	}
	exported := run(one, "export")
	moved := filepath.Join(dir, "moved.yaml")
	if err := os.WriteFile(moved, []byte(strings.Replace(exported, "env:SECRET_ANNSKEY", "file:secret", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	run(other, "apply", moved)
	if again := run(other, "export"); again != exported {
		t.Errorf("the other store exports\n%s\nwant\n%s", again, exported)
	}

	less := filepath.Join(dir, "less.yaml")
	if err := os.WriteFile(less, []byte("users: {}\nbuckets: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := other.clientOf(rootPair).PutObject(t.Context(), "photos", "k", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := other.ostraka("admin", "apply", "--prune", less); err == nil {
		t.Error("--prune succeeded without confirmation")
	}
	for s, left := range map[*server][]string{one: nil, other: {"photos"}} {
		run(s, "apply", "--prune", "--yes", less)
		list, err := s.clientOf(rootPair).ListBuckets(t.Context())
		if err != nil || len(list) != len(left) || len(left) > 0 && list[0].Name != left[0] {
			t.Errorf("the remaining buckets are %v, %v; want %q, because a bucket with objects is not deleted", list, err, left)
		}
		if _, err := s.clientOf(pair{"ANNSKEY", "the-secret-of-ann"}).ListBuckets(t.Context()); minioCode(err) != "InvalidAccessKeyId" {
			t.Errorf("the key of a removed user returned %v, want InvalidAccessKeyId", err)
		}
	}
}

// If two nodes have different files, the later file wins and the node reports this. They do not
// keep overwriting each other.
func TestNodesWithDifferentFilesDoNotFight(t *testing.T) {
	t.Parallel()
	file := func(text string) string { return stateFile(t, t.TempDir(), text) }
	one := newMember(t, "server", 2, nil, "z1", "--expect", "1", "--apply", file("buckets: {ones: {}, shared: {tags: {of: one}}}\n"))
	one.start()
	other := newMember(t, "server", 2, one, "z2", "--apply", file("buckets: {others: {}, shared: {tags: {of: other}}}\n"))
	other.start()
	poll(t, time.Minute, 100*time.Millisecond, "the other node to apply its file", func() error {
		if log := other.log.String(); !strings.Contains(log, `msg="applied the declared state"`) {
			return errors.New(log)
		}
		return nil
	})
	if log := other.log.String(); !strings.Contains(log, "another node applied a different state file") || !strings.Contains(log, "z1 (") {
		t.Errorf("the other node does not warn:\n%s", log)
	}
	out, stderr, err := one.ostraka("admin", "export")
	if err != nil || !strings.Contains(out, "of: other") || !strings.Contains(out, "  ones:") || !strings.Contains(out, "  others:") {
		t.Errorf("%v %s\n%s", err, stderr, out)
	}
}

func TestBlankFieldsAndDryRunsChangeNothing(t *testing.T) {
	t.Parallel()
	s := newServer(t, 1, "--apply", stateFile(t, t.TempDir(), "users:\n  ann:\n    policies:\nbuckets: {photos: {}, spare: {}}\n"))
	s.start()
	if log := s.log.Tail(); !strings.Contains(log, "line 3: user ann: policies has no value") {
		t.Errorf("the field without a value is not logged:\n%s", log)
	}
	before, _, err := s.ostraka("admin", "export")
	if err != nil || !strings.Contains(before, "photos:") {
		t.Fatalf("the rest of the file was not applied (%v):\n%s", err, before)
	}
	// The server applies changes to its own file, so the commands need a different one.
	file := stateFile(t, t.TempDir(), declaredState+`  vault:
    quota: 1GiB
    compression: true
    versioning: enabled
    object-lock: {ObjectLockEnabled: Enabled}
    encryption: {Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: AES256}}]}
    logging: {LoggingEnabled: {TargetBucket: photos}}
  site:
    policy: {Version: 2012-10-17, Statement: {Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::site/*"}}
accounts: {research: {quota: 1TiB, buckets: {measurements: {}}}}
`)
	dry, _, err := s.ostraka("admin", "apply", "--dry-run", "--prune", file)
	if err == nil || !strings.Contains(dry, "bucket site: set the policy: AccessDenied") || !strings.Contains(dry, "bucket spare: remove\n") {
		t.Errorf("the dry run ended with %v:\n%s", err, dry)
	}
	if after, _, err := s.ostraka("admin", "export"); err != nil || after != before {
		t.Errorf("after the dry run the state is (%v)\n%s\nwant\n%s", err, after, before)
	}
	done, _, _ := s.ostraka("admin", "apply", "--prune", "--yes", file)
	changes, _, _ := strings.Cut(done, "changes were made")
	if changes == "" || !strings.Contains(dry, changes+"changes would be made") {
		t.Errorf("the dry run reported\n%s\nand the real run\n%s", dry, done)
	}
}
