package conversion

import (
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
	"github.com/ostraka/ostraka/upkeep/health"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got the error %v, want one with %q", err, part)
		}
	}
}

func write(t *testing.T, path, content string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(content), 0o600))
}

func settings(dirs ...string) *config.Server {
	return &config.Server{Drives: dirs, Compat: config.CompatMinIO, RootAccessKey: volumetest.RootUser, MinIOEnv: map[string]config.Secret{}}
}

func prepare(t *testing.T, cfg *config.Server) (*Conversion, error) {
	t.Helper()
	c, err := Find(t.Context(), cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	t.Cleanup(c.Close)
	if err = c.Prepare(t.Context(), func(string) {}); err != nil {
		c.Close()
	}
	return c, err
}

func TestFind(t *testing.T) {
	const minio, drive = "a/.minio.sys/format.json", "a/.ostraka/drive/ostraka.json"
	recordAt := func(dir string, s state) string {
		return fmt.Sprintf(`%s/.ostraka/conversion.json={"state":%d}`, dir, s)
	}
	for _, c := range []struct {
		name   string
		files  []string // PATH or PATH=CONTENT
		change func(*config.Server)
		want   string // none, pending, complete, or a part of the error
	}{
		{name: "empty directories", want: "none"},
		{name: "MinIO volume", files: []string{minio}, want: "pending"},
		{name: "beside drive markers", files: []string{minio, "a/.ostraka/d1"}, want: "pending"},
		{name: "outside the mode", files: []string{minio}, change: func(s *config.Server) { s.Compat, s.MinIOEnv = "", nil }, want: "--compat minio"},
		{name: "no root credentials", files: []string{minio}, change: func(s *config.Server) { s.RootAccessKey = "" }, want: "MINIO_ROOT_USER"},
		{name: "resumed without root credentials", files: []string{minio, drive, recordAt("a", converting)},
			change: func(s *config.Server) { s.RootAccessKey = "" }, want: "MINIO_ROOT_USER"},
		{name: "cluster node", files: []string{minio}, change: func(s *config.Server) { s.NodeAddress = "127.0.0.1:7000" }, want: "standalone"},
		{name: "MinIO ran on a drive", files: []string{minio, "b/ostraka.json"}, want: "none"},
		{name: "store in the dot directory", files: []string{minio, "b/.ostraka/ostraka.json"}, want: "no recorded conversion"},
		{name: "store without a record", files: []string{minio, drive}, want: "no recorded conversion"},
		{name: "store with a damaged record", files: []string{minio, drive, "a/.ostraka/conversion.json={"}, want: "no recorded conversion"},
		{name: "store without a record, by its own path", files: []string{minio, drive},
			change: func(s *config.Server) { s.Drives = []string{s.Drives[0] + "/.ostraka/drive"} }, want: "none"},
		{name: "unfinished store, by its own path", files: []string{minio, drive, recordAt("a", converting)},
			change: func(s *config.Server) { s.Drives = []string{s.Drives[0] + "/.ostraka/drive"} }, want: "pending"},
		{name: "crash during the commit", files: []string{minio, drive, recordAt("a", converting), recordAt("b", complete)}, want: "complete"},
		{name: "complete, with the mode off", files: []string{minio, drive, recordAt("a", complete)},
			change: func(s *config.Server) { *s = config.Server{Drives: s.Drives, Compat: config.CompatAWS} }, want: "complete"},
		{name: "complete, but the drives are lost", files: []string{minio, recordAt("a", complete)}, want: "already converted"},
		{name: "the drives are lost, and MinIO's objects are deleted", files: []string{minio, recordAt("a", deletingObjects)}, want: "from a backup"},
		{name: "all disks were replaced", files: []string{drive}, want: "complete"},
	} {
		root := t.TempDir()
		for _, file := range c.files {
			name, content, _ := strings.Cut(file, "=")
			write(t, filepath.Join(root, name), content)
		}
		cfg := settings(root+"/a", root+"/b")
		if c.change != nil {
			c.change(cfg)
		}
		got := "complete"
		switch found, err := Find(t.Context(), cfg, slog.New(slog.DiscardHandler)); {
		case err != nil:
			got = "error: " + err.Error()
		case found == nil:
			got = "none"
		case found.Settings.Drives[0] != root+"/a/.ostraka/drive":
			got = found.Settings.Drives[0]
		case found.Pending():
			got = "pending"
		}
		if got != c.want && !(strings.HasPrefix(got, "error: ") && strings.Contains(got, c.want) && !slices.Contains([]string{"none", "pending", "complete"}, c.want)) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestProfileHasAtLeastMinIOsParity(t *testing.T) {
	for _, c := range []struct {
		configured              string
		drives, setSize, parity int
		want                    string // empty for an error
	}{
		{"", 1, 1, 0, "1+0"}, {"", 4, 4, 1, "2+2"}, {"", 6, 6, 3, "3+3"}, {"", 8, 8, 4, "4+4"}, {"", 32, 16, 4, "8+4"}, {"", 32, 16, 8, "8+8"},
		{"3+1", 4, 4, 1, "3+1"}, {"3+1", 4, 4, 2, ""}, {"4+2", 4, 4, 2, ""},
	} {
		if p, err := chooseProfile(c.configured, c.drives, c.setSize, c.parity); (err != nil) != (c.want == "") || err == nil && p.String() != c.want {
			t.Errorf("%+v: got %v, %v", c, p, err)
		}
	}
}

func TestShortfallIsStated(t *testing.T) {
	dirs := []string{t.TempDir(), t.TempDir() + "/missing"}
	must(t, checkSpace(dirs, space{1, 1}))
	wantError(t, checkSpace(dirs, space{bytes: 3 << 58}), dirs[0]+" lacks 1.5 EiB (1.5 EiB needed") // Both are on one file system.
}

func TestEstimateIgnoresAFastStart(t *testing.T) {
	var e estimator
	left, done := e.remaining("copying", 0.5), 0.5
	for range 20 {
		done += 0.01
		left = e.remaining("copying", done)
	}
	if d, err := time.ParseDuration(left); err != nil || d < 280*time.Second || d > 300*time.Second {
		t.Errorf("with 30%% left at 1%% per interval, the estimate is %s, want about 5m", left)
	}
	if left := e.remaining("comparing", 0); left != "unknown" {
		t.Errorf("without progress, the estimate is %s", left)
	}
}

func TestOnlyUnreadableObjectsAreSkipped(t *testing.T) {
	damaged, failed := &adminapi.KeyProblem{Key: "a", Unreadable: true}, &adminapi.KeyProblem{Key: "b"}
	strict, lenient := &problemLog{}, &problemLog{skipUnreadable: true, skipped: map[string]string{}}
	if strict.skip("bucket", damaged) || lenient.skip("bucket", failed) || !lenient.skip("bucket", damaged) ||
		lenient.skip("other", &adminapi.KeyProblem{Key: "a"}) || !lenient.skip("bucket", &adminapi.KeyProblem{Key: "a"}) {
		t.Errorf("the skipped keys are %v and %v, want only bucket/a with the option", strict.skipped, lenient.skipped)
	}
}

func TestDeletionNeedsAFullCheckWithoutLosses(t *testing.T) {
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	c, before, after := &Conversion{record: record{Completed: at}}, at.Add(-time.Second), at.Add(time.Second)
	for want, status := range map[string]health.Status{
		"":                   {State: health.StateHealthy, VerifiedFrom: after, Read: after},
		"no integrity check": {State: health.StateHealthy, VerifiedFrom: before, Read: after},
		"has read all data":  {State: health.StateHealthy, VerifiedFrom: after, Read: before},
		"1 object is lost":   {State: health.StateDegraded, VerifiedFrom: after, Read: after, Why: []string{"1 object is lost"}},
	} {
		if got := (cleanup{c}).integrityObstacle(status); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDeletionNeedsANewCheckAfterAConversionWithAFastClock(t *testing.T) {
	now := time.Now()
	future := now.AddDate(1, 0, 0)
	c := &Conversion{record: record{Completed: future}}
	for _, step := range []struct {
		name        string
		checked, at time.Time
		suffices    bool
	}{
		{"a check during the conversion", future.Add(-time.Minute), now, false},
		{"a check of unknown order", now.Add(-time.Minute), now, false},
		{"a later check", now.Add(time.Minute), now.Add(time.Hour), true},
	} {
		completed := cleanup{c}.completedBy(health.Status{VerifiedFrom: step.checked, Read: step.checked}, step.at)
		if got := step.checked.After(completed); got != step.suffices {
			t.Errorf("%s suffices: %v, want %v", step.name, got, step.suffices)
		}
	}
}

func TestWrittenOffDataCountsAsALoss(t *testing.T) {
	var found adminapi.MinIOFiles
	status := health.Status{State: health.StateHealthy}
	if (cleanup{new(Conversion)}).describeIntegrity(&found, status, 0); found.AcceptedLoss {
		t.Error("a store without losses reports one")
	}
	status.WrittenOff = []health.Key{{Bucket: 1, Name: "key"}}
	if (cleanup{new(Conversion)}).describeIntegrity(&found, status, 0); !found.AcceptedLoss {
		t.Error("MinIO's copy of a written-off object would be deleted without a second confirmation")
	}
}

func TestEveryDiskRecordsTheCompletion(t *testing.T) {
	c := &Conversion{dirs: []string{t.TempDir(), t.TempDir()}, log: slog.New(slog.DiscardHandler)}
	for _, dir := range c.dirs {
		write(t, pathOf(dir, "drive/ostraka.json"), "")
	}
	must(t, c.advance(converting, c.dirs))
	must(t, c.advance(complete, c.dirs[:1]))
	obstacle := pathOf(c.dirs[1], recordFile+".new") // It makes the write fail, also for root.
	write(t, obstacle+"/file", "")
	wantError(t, c.copyRecord(), "has not recorded", c.dirs[1])
	must(t, os.RemoveAll(obstacle))
	if must(t, c.copyRecord()); recordOn(c.dirs[1]).State != complete {
		t.Error("the second disk lacks the completion")
	}
}

// A start without the converted disk must not make the added disks claim that MinIO's files are deleted.
func TestAddedDiskDoesNotSupersedeTheRecord(t *testing.T) {
	root := t.TempDir()
	cfg := settings(root+"/converted", root+"/added")
	write(t, pathOf(cfg.Drives[1], "drive/ostraka.json"), "")
	c, err := Find(t.Context(), cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	must(t, c.copyRecord())

	write(t, pathOf(cfg.Drives[0], "drive/ostraka.json"), "")
	write(t, pathOf(cfg.Drives[0], recordFile), fmt.Sprintf(`{"state":%d}`, complete))
	c, err = Find(t.Context(), cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	if c.record.State != complete {
		t.Errorf("with both disks, the state is %d, want %d", c.record.State, complete)
	}
}

// A hot spare becomes a plain drive. It must not hide the drives on added disks that have no record.
func TestFormerSpareDoesNotHideAddedDisks(t *testing.T) {
	root := t.TempDir()
	cfg := settings(root+"/added", root+"/spare")
	write(t, pathOf(cfg.Drives[0], "drive/ostraka.json"), "")
	write(t, cfg.Drives[1]+"/ostraka.json", "")
	c, err := Find(t.Context(), cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	if want := []string{pathOf(cfg.Drives[0], "drive"), cfg.Drives[1]}; c == nil || !slices.Equal(c.Settings.Drives, want) {
		t.Errorf("got the conversion %+v, want one with the drives %q", c, want)
	}
}

func TestPrepareRejectsBeforeItWrites(t *testing.T) {
	t.Parallel()
	dirs := volumetest.ExtractMetadata(t, "2025-01-4")
	reject := func(cfg *config.Server, parts ...string) {
		t.Helper()
		_, err := prepare(t, cfg)
		if wantError(t, err, parts...); exists(filepath.Join(dirs[0], ".ostraka")) {
			t.Fatalf("the volume was changed before the error %v", err)
		}
	}
	reject(settings(dirs[:3]...), "has 4 drives, but only 3")

	must(t, os.RemoveAll(dirs[3]))
	cfg := settings(dirs...)
	reject(cfg, "--convert-format-drive "+dirs[3])
	cfg.ConvertFormatDrives = dirs[:1]
	reject(cfg, "--convert-format-drive "+dirs[3])
	cfg.ConvertFormatDrives = dirs[3:]

	damage := func(item string) {
		for _, dir := range dirs[:3] {
			write(t, filepath.Join(dir, item, "xl.meta"), "damaged")
		}
	}
	damage("plain/inline")
	reject(cfg, `"plain/inline"`, "--convert-skip-unreadable")
	cfg.ConvertSkipUnreadable = true
	first, err := prepare(t, cfg)
	must(t, err)
	_, err = prepare(t, cfg)
	wantError(t, err, "another process")
	first.Close()

	must(t, os.RemoveAll(filepath.Join(dirs[0], ".ostraka")))
	damage(".minio.sys/config/iam/policies/read-plain/policy.json")
	damage(".minio.sys/buckets/locked/.metadata.bin")
	reject(cfg, "could widen access", "read-plain", "locked")
}

func TestUnsupportedVolumesPointToTheLiveImport(t *testing.T) {
	t.Parallel()
	for name, feature := range map[string]string{"encrypted": "encrypted", "tiered": "tier", "two-pools": "pools"} {
		cfg := settings(volumetest.ExtractMetadata(t, name)...)
		cfg.ConvertSkipUnreadable = true
		_, err := prepare(t, cfg)
		wantError(t, err, feature, "ostraka admin import")
	}
}

// converted returns the conversion of a recorded volume, as if it had been completed.
func converted(t *testing.T, skipped ...string) *Conversion {
	c, err := prepare(t, settings(volumetest.ExtractMetadata(t, "2025-01-4")...))
	must(t, err)
	must(t, c.writeManifest(t.Context()))
	c.record.Paths = drivePaths(c.volume)
	c.Close()
	for _, drive := range c.Settings.Drives {
		write(t, filepath.Join(drive, "ostraka.json"), "")
	}
	c.record.Buckets, c.record.Skipped = c.inventory.Buckets, skipped
	must(t, c.advance(complete, c.dirs))
	return c
}

// leftovers returns the files of a disk that belong to neither .ostraka nor .minio.sys.
func leftovers(t *testing.T, dir string) (files []string) {
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, e fs.DirEntry, err error) error {
		if path == ".ostraka" || path == ".minio.sys" {
			return fs.SkipDir
		} else if err == nil && !e.IsDir() {
			files = append(files, path)
		}
		return err
	}))
	return files
}

func TestDeletionKeepsSkippedChangedAndForeignFiles(t *testing.T) {
	t.Parallel()
	c := converted(t, objectName("plain", "a"))
	for _, dir := range c.dirs {
		must(t, os.CopyFS(dir+"/plain/new", os.DirFS(dir+"/plain/inline")))
		must(t, os.Rename(dir+"/plain/inline/xl.meta", dir+"/plain/a0/xl.meta"))
		must(t, os.RemoveAll(dir+"/.minio.sys/config/iam/users/bob"))
		write(t, dir+"/plain/dir/notes.txt", "not an object")
	}
	write(t, pathOf(c.dirs[0], manifestFile), "damaged")
	changeMonitor{c}.updateWarning(t.Context(), true)
	found, err := cleanup{c}.sweep(t.Context(), false)
	must(t, err)
	changes := strings.Join(found.Changes, "\n")
	for _, want := range []string{`changed: "plain/a0"`, `deleted: "plain/inline"`, `created: "plain/new"`, "users/bob"} {
		if !strings.Contains(changes, want) || found.ChangeCount != 4 || c.warning.Load() == nil {
			t.Fatalf("the warning is %v, and the changes are:\n%s\nwant 4, including %s", c.warning.Load(), changes, want)
		}
	}
	must(t, cleanup{c}.deleteAll(t.Context(), found))
	want := []string{"plain/a/xl.meta", "plain/a0/xl.meta", "plain/dir/notes.txt", "plain/new/xl.meta"}
	for _, dir := range c.dirs {
		if got := leftovers(t, dir); !slices.Equal(got, want) || found.Kept != 3 || !exists(dir+"/.minio.sys/format.json") {
			t.Errorf("%d items were kept, and %s has %q; want %q and .minio.sys", found.Kept, dir, got, want)
		}
	}
}

// A directory can be readable for the manifest, fail while it is being copied, and recover.
func TestDeletionKeepsTheKeysOfSkippedDirectories(t *testing.T) {
	t.Parallel()
	c := converted(t, objectName("plain", "dir/sub/"), objectName("public", "/"))
	found := &adminapi.MinIOFiles{}
	must(t, cleanup{c}.deleteAll(t.Context(), found))
	want := []string{"plain/dir/sub/deep/file/xl.meta", "plain/dir/sub__XLDIR__/xl.meta", "public/index.html/xl.meta"}
	if got := leftovers(t, c.dirs[0]); !slices.Equal(got, want) || found.Kept != 3 {
		t.Fatalf("%d items were kept, with the files %q; want %q", found.Kept, got, want)
	}

	t.Log("once the operator has deleted the kept objects, the command deletes the rest")
	for _, dir := range c.dirs {
		must(t, os.RemoveAll(dir+"/plain/dir"))
		must(t, os.RemoveAll(dir+"/public/index.html"))
	}
	if must(t, (cleanup{c}).deleteAll(t.Context(), found)); exists(c.dirs[0] + "/.minio.sys") {
		t.Errorf(".minio.sys was kept, with %d items", found.Kept)
	}
}

func TestInterruptedDeletionContinues(t *testing.T) {
	t.Parallel()
	c := converted(t)
	must(t, c.advance(deletingObjects, c.dirs))
	for _, dir := range c.dirs[:3] {
		must(t, os.RemoveAll(dir+"/plain/blocks"))
	}
	found, err := cleanup{c}.sweep(t.Context(), false)
	if err != nil || found.ChangeCount > 0 {
		t.Fatalf("got %+v, %v; want no changes", found, err)
	}
	must(t, cleanup{c}.deleteAll(t.Context(), found))
	for _, dir := range c.dirs {
		if entries, err := os.ReadDir(dir); len(entries) != 1 || recordOn(dir).State != deleted {
			t.Errorf("%s has %v (%v) with the files %q, want only .ostraka", dir, entries, err, leftovers(t, dir))
		}
	}
}
