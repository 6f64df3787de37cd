package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
	"github.com/ostraka/ostraka/object"
)

const (
	moveOption    = "OSTRAKA_CONVERT_DELETE_MINIO_FILES=on "
	rangeRecorded = "recorded a range of converted keys"
	rangeDeleted  = "deleted a range of converted keys from the MinIO volume"
)

// startMoving starts a server on MinIO's drives, and calls hook with each log message.
func startMoving(ctx context.Context, t *testing.T, dirs []string, env string, hook func(message string)) (*Server, error) {
	t.Helper()
	cfg, _, err := config.Load(config.Sources{Args: dirs, Inspect: InspectDrives, Environ: strings.Fields(
		"OSTRAKA_ADDRESS=127.0.0.1:0 OSTRAKA_CONSOLE_ADDRESS=off OSTRAKA_SHUTDOWN_DELAY=0s " + volumeRoot + env)})
	mustSucceed(t, err)
	cfg.TestQuietPeriod = 2 * time.Second
	log := slog.New(onMessage{slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelDebug}), hook})
	s, err := NewSettings(cfg, new(slog.LevelVar), log).Start(ctx, Process{})
	if err == nil {
		t.Cleanup(func() { mustSucceed(t, s.Close()) })
	}
	return s, err
}

// interruptMove runs a conversion until it has deleted n ranges. Each bucket of a recorded volume
// is one range.
func interruptMove(t *testing.T, dirs []string, env string, n int) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, err := startMoving(ctx, t, dirs, env, func(message string) {
		if message != rangeDeleted {
			return
		}
		n--
		if n == 0 {
			interrupt()
		}
	})
	if !errs.Is(err, errs.Canceled) {
		t.Fatalf("the interrupted start returns %v", err)
	}
}

// objectFiles returns the files in the buckets' directories of a MinIO drive.
func objectFiles(t *testing.T, dir string) (files []string) {
	t.Helper()
	mustSucceed(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if path == ".ostraka" || path == ".minio.sys" {
			return fs.SkipDir
		} else if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	return files
}

func conversionReport(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(dir + "/.ostraka/conversion-report.txt")
	mustSucceed(t, err)
	return string(text)
}

// touchMinIO leaves the trace of a MinIO that has started or written. It is dated back, so that a later
// start does not wait.
func touchMinIO(dir string) error {
	earlier := time.Now().Add(-time.Hour)
	return os.Chtimes(dir+"/.minio.sys/tmp", earlier, earlier)
}

func TestMoveResumesAfterEachRange(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "2025-01-1")
	dir := dirs[0]
	saved := t.TempDir()
	mustSucceed(t, os.CopyFS(saved, os.DirFS(dir+"/locked")))
	mustSucceed(t, os.CopyFS(saved+"/blocks", os.DirFS(dir+"/plain/blocks")))
	interruptMove(t, dirs, moveOption, 1)

	t.Log("a power cut has undone the deletion of locked versions")
	mustSucceed(t, os.CopyFS(dir+"/locked/compliance", os.DirFS(saved+"/compliance")))
	interruptMove(t, dirs, "", 1)

	t.Log("a power cut has restored a part without its metadata, and the locked version is copied again")
	mustSucceed(t, os.CopyFS(dir+"/plain/blocks", os.DirFS(saved+"/blocks")))
	mustSucceed(t, os.Remove(dir+"/plain/blocks/xl.meta"))
	mustSucceed(t, os.CopyFS(dir+"/locked/compliance", os.DirFS(saved+"/compliance")))
	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	wantServedAsRecorded(t, s, volumetest.Recorded(t, dirs).Buckets)
	plain, _ := s.stack.control.Bucket("plain")
	if left := objectFiles(t, dir); len(left) > 0 || plain.Config.Quota().Bytes != 1<<30 {
		t.Errorf("MinIO still has %q, and the quota is %+v", left, plain.Config.Quota())
	}
}

func TestMoveMergesWhatMinIOWroteInBetween(t *testing.T) {
	t.Parallel()
	dirs, original := volumetest.Extract(t, "2025-01-1"), volumetest.ExtractMetadata(t, "2025-01-1")[0]
	dir := dirs[0]
	want := volumetest.Recorded(t, dirs).Buckets
	store := func(key, from string) { // The sources are inline objects.
		mustSucceed(t, os.MkdirAll(filepath.Join(dir, key), 0o750))
		data, err := os.ReadFile(filepath.Join(original, from, "xl.meta"))
		mustSucceed(t, errors.Join(err, os.WriteFile(filepath.Join(dir, key, "xl.meta"), data, 0o600)))
	}
	interruptMove(t, dirs, moveOption, 5)

	mustSucceed(t, touchMinIO(dir))
	plain := want["plain"].Keys
	store("plain/overwritten", "plain/inline") // This version is older than the moved one.
	store("plain/inline", "plain/a0")
	store("plain/created", "plain/a0")
	plain["inline"] = plain["a0"]
	plain["created"] = plain["a0"]
	store("versions/deleted", "locked/free")
	versions := want["versions"].Keys
	versions["deleted"] = slices.Concat(want["locked"].Keys["free"], versions["deleted"])
	mustSucceed(t, os.RemoveAll(dir+"/public"))
	mustSucceed(t, os.RemoveAll(dir+"/.minio.sys/buckets/public"))
	mustSucceed(t, os.RemoveAll(dir+"/.minio.sys/config/iam/users/bob"))

	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	wantServedAsRecorded(t, s, want)
	if status, _ := anonymously(t, s, "GET", "/public/index.html"); status != 403 {
		t.Errorf("the bucket that MinIO deleted has the status %d for anonymous clients, want 403", status)
	}
	if _, err := s.stack.iam.Users.Get(s.stack.iam.Operator().ID, "bob"); !errs.Is(err, errs.NotFound) {
		t.Errorf("looking up the deleted user: %v", err)
	}
	report := conversionReport(t, dir)
	left := objectFiles(t, dir)
	if !slices.Equal(left, []string{"plain/overwritten/xl.meta"}) ||
		!strings.Contains(report, "MinIO ran") || strings.Contains(report, "skipped:") {
		t.Errorf("MinIO still has %q, and the report is:\n%s", left, report)
	}
	record, err := os.ReadFile(dir + "/.ostraka/conversion.json")
	mustSucceed(t, err)
	if !strings.Contains(report, `kept: "plain/overwritten"`) || !strings.Contains(string(record), `"skipped":["\"plain/overwritten\""]`) {
		t.Errorf("the older version is not protected from a later deletion: %s\n%s", record, report)
	}
}

func TestMoveDoesNotPublishTheObjectsOfARecreatedBucket(t *testing.T) {
	t.Parallel()
	dirs, original := volumetest.Extract(t, "2025-01-1"), volumetest.ExtractMetadata(t, "2025-01-1")[0]
	interruptMove(t, dirs, moveOption, 2) // The private bucket plain is the second range.

	t.Log("MinIO replaces the bucket plain by one with the settings of the bucket public")
	const settings = "/.minio.sys/buckets/%s/.metadata.bin/xl.meta"
	data, err := os.ReadFile(original + fmt.Sprintf(settings, "public"))
	mustSucceed(t, err)
	mustSucceed(t, os.WriteFile(dirs[0]+fmt.Sprintf(settings, "plain"), data, 0o600))
	mustSucceed(t, touchMinIO(dirs[0]))
	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	plain, _ := s.stack.control.Bucket("plain")
	if plain.Config.Document(bucket.PolicyDocument) != nil {
		t.Error("the moved objects got the policy of the new bucket")
	}
	if status, _ := anonymously(t, s, "GET", "/public/index.html"); status != 200 {
		t.Errorf("the unchanged public bucket has the status %d for anonymous clients, want 200", status)
	}
	if report := conversionReport(t, dirs[0]); !strings.Contains(report, `lost: "plain: MinIO deleted and recreated`) {
		t.Errorf("the report is:\n%s", report)
	}
}

func TestMoveRebuildsAFailedDisk(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "2021-format")
	saved := t.TempDir()
	mustSucceed(t, os.CopyFS(saved, os.DirFS(dirs[0]+"/plain/v2/headers")))
	interruptMove(t, dirs, moveOption, 1)
	loseDisk := func(env, advice string) {
		t.Helper()
		mustSucceed(t, errors.Join(os.RemoveAll(dirs[3]), os.Mkdir(dirs[3], 0o700)))
		if _, _, err := convertVolume(t, dirs, env); err == nil || !strings.Contains(err.Error(), advice) {
			t.Fatalf("got %v, want an error with %q", err, advice)
		}
	}
	loseDisk("", "--convert-format-drive "+dirs[3]+" ")
	confirmation := "OSTRAKA_CONVERT_FORMAT_DRIVE=" + dirs[3]
	interruptMove(t, dirs, confirmation, 1)

	t.Log("the confirmation does not apply to a later loss, and remains below MinIO's quorum are no obstacle")
	loseDisk(confirmation, "--convert-format-drive "+dirs[3]+"@2 ")
	mustSucceed(t, os.CopyFS(dirs[0]+"/plain/v2/headers", os.DirFS(saved)))
	mustSucceed(t, os.MkdirAll(dirs[1]+"/plain/v2/headers", 0o750))
	mustSucceed(t, os.WriteFile(dirs[1]+"/plain/v2/headers/xl.meta", []byte("damaged"), 0o600))
	s, _, err := convertVolume(t, dirs, confirmation+"@2")
	mustSucceed(t, err)
	wantServedAsRecorded(t, s, volumetest.Recorded(t, dirs).Buckets)
	in, err := s.stack.engine.Objects.Inspect(t.Context(), "plain", "v2/multipart", true)
	mustSucceed(t, err)
	for _, shard := range in.Shards {
		if shard.Status != object.ShardVerified {
			t.Errorf("a shard of a key that was moved before the loss: %+v", shard)
		}
	}
	if report := conversionReport(t, dirs[0]); strings.Contains(report, "skipped:") || !strings.Contains(report, "1 converted keys have") {
		t.Errorf("the report is:\n%s", report)
	}
}

func TestMoveDeletesNothingUntilTheVolumeIsChecked(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "two-sets") // The data of plain/wrong-etag does not match its ETag.
	count := func() (n int) {
		for _, dir := range dirs {
			n += len(objectFiles(t, dir))
		}
		return n
	}
	before := count()
	const skip = moveOption + "OSTRAKA_CONVERT_SKIP_UNREADABLE=on"
	refuse := func(env, minioWritesAt, want string) {
		t.Helper()
		_, err := startMoving(t.Context(), t, dirs, env, func(message string) {
			if message == minioWritesAt {
				_ = touchMinIO(dirs[0]) // A failure makes the test fail below.
			}
		})
		if err == nil || !strings.Contains(err.Error(), want) || count() != before {
			t.Fatalf("got %v, want an error with %q; MinIO has %d of its %d files", err, want, count(), before)
		}
	}
	refuse(moveOption, "", "does not match its ETag")
	refuse(skip, "copying MinIO's objects", "MinIO is running")

	interruptMove(t, dirs, skip, 1)
	s, _, err := convertVolume(t, dirs, "")
	mustSucceed(t, err)
	want := volumetest.Recorded(t, dirs).Buckets
	delete(want["plain"].Keys, "wrong-etag")
	wantServedAsRecorded(t, s, want)
	kept, _ := filepath.Glob(filepath.Dir(dirs[0]) + "/d?/plain/wrong-etag/*/part.1")
	if report := conversionReport(t, dirs[0]); len(kept) != 3 || count() != 6 || !strings.Contains(report, `skipped: "plain/wrong-etag"`) {
		t.Errorf("MinIO has %d files, with the parts %q of the skipped key; the report is:\n%s", count(), kept, report)
	}
}

func TestMoveKeepsAKeyThatChangesAndFindsNewOnes(t *testing.T) {
	t.Parallel()
	dirs := volumetest.Extract(t, "2021-format")
	want := volumetest.Recorded(t, dirs).Buckets
	newer := make([][]byte, len(dirs))
	for i, dir := range dirs {
		var err error
		newer[i], err = os.ReadFile(dir + "/plain/v2/headers/xl.meta")
		mustSucceed(t, err)
	}
	// writeOnce returns a hook that stores the key when the message first appears, as a running MinIO
	// could.
	writeOnce := func(at, key string) func(string) {
		want["plain"].Keys[key] = want["plain"].Keys["v2/headers"]
		done := false
		return func(message string) {
			if message != at || done {
				return
			}
			done = true
			for i, dir := range dirs {
				if err := errors.Join(os.MkdirAll(dir+"/plain/"+key, 0o750), os.WriteFile(dir+"/plain/"+key+"/xl.meta", newer[i], 0o600)); err != nil {
					t.Error(err)
				}
			}
		}
	}
	_, err := startMoving(t.Context(), t, dirs, moveOption, writeOnce(rangeRecorded, "v1/headers"))
	if err == nil || !strings.Contains(err.Error(), "changed while") || strings.Contains(err.Error(), "start over") {
		t.Fatalf("got %v, want an error about the changed key", err)
	}
	s, err := startMoving(t.Context(), t, dirs, "", writeOnce(rangeDeleted, "behind-the-walk"))
	mustSucceed(t, err)
	wantServedAsRecorded(t, s, want)
}
