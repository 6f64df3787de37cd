package integration

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/minio/minio-go/v7"

	"github.com/ostraka/ostraka/integration/harness"
)

// The root credentials of the recorded volumes.
const (
	volumeUser     = "minioroot"
	volumePassword = "minioroot-password"
)

// inMinIOMode returns a server with n empty directories and the root credentials of the recorded volumes.
func inMinIOMode(t testing.TB, n int) *server {
	s := newServer(t, n, "--console-address", "off", "--shutdown-delay", "0s")
	s.env = append(os.Environ(), "MINIO_ROOT_USER="+volumeUser, "MINIO_ROOT_PASSWORD="+volumePassword)
	return s
}

// onRecordedVolume returns a server whose directories hold a recorded MinIO volume, such as 2025-01-4.
// The last digit is the number of drives.
func onRecordedVolume(t *testing.T, name string) *server {
	s := inMinIOMode(t, int(name[len(name)-1]-'0'))
	s.extractVolume(name)
	return s
}

func (s *server) extractVolume(name string) {
	s.t.Helper()
	f, err := os.Open("../migration/miniovolume/volumetest/testdata/" + name + ".tar.zst")
	if err != nil {
		s.t.Fatal(err)
	}
	defer f.Close()
	archive, err := zstd.NewReader(f)
	if err != nil {
		s.t.Fatal(err)
	}
	defer archive.Close()
	cmd := exec.CommandContext(s.t.Context(), "tar", "-x", "-C", filepath.Dir(s.dirs[0]))
	cmd.Stdin = archive
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("tar: %v: %s", err, out)
	}
	backdateMinIO(s.t, s.dirs...)
}

// backdateMinIO makes drives look as if MinIO had stopped an hour ago, so that a conversion does not wait.
func backdateMinIO(t testing.TB, dirs ...string) {
	t.Helper()
	stopped := time.Now().Add(-time.Hour)
	for _, dir := range dirs {
		for _, pattern := range []string{"/.minio.sys/tmp", "/.minio.sys/tmp/*"} {
			paths, _ := filepath.Glob(dir + pattern) // The pattern is valid.
			for _, path := range paths {
				if err := os.Chtimes(path, stopped, stopped); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// startMinIOInstead starts MinIO on the server's directories, without a KMS key.
func (s *server) startMinIOInstead(t *testing.T) *realMinIO {
	drives := s.dirs[0]
	if len(s.dirs) > 1 {
		drives = fmt.Sprintf("%s/d{1...%d}", filepath.Dir(drives), len(s.dirs))
	}
	return startMinIOOn(t, drives, "MINIO_KMS_SECRET_KEY=", "MINIO_ROOT_USER="+volumeUser, "MINIO_ROOT_PASSWORD="+volumePassword)
}

func (s *server) asMinIORoot() importClient {
	return newImportClient(s.t, s.addr, volumeUser, volumePassword)
}

// rootAdmin is like adminExit, for a server from inMinIOMode.
func (s *server) rootAdmin(want int, args ...string) string {
	s.t.Helper()
	return s.adminExit(want, append([]string{"--access-key", volumeUser, "--secret-key", volumePassword}, args...)...)
}

// failsToStart expects the server to exit with a message that has the given parts.
func (s *server) failsToStart(parts ...string) {
	s.t.Helper()
	s.log = nil
	if s.launch(); !s.proc.ExitsWithin(2 * time.Minute) {
		s.t.Fatal("the server did not exit")
	}
	wantText(s.t, s.log.String(), parts...)
}

// minioFiles describes the files in the server's directories that are not Ostraka's.
func (s *server) minioFiles(t *testing.T) map[string][sha256.Size]byte {
	t.Helper()
	var paths []string
	for _, dir := range s.dirs {
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			// A running server can delete its own files during a walk, so they must not be read.
			if !strings.HasPrefix(entry.Name(), ".ostraka") {
				paths = append(paths, filepath.Join(dir, entry.Name()))
			}
		}
	}
	return fileDigests(t, paths)
}

// contents describes the identities, bucket settings, versions, attributes and data of a server, in a
// form that does not depend on the source's address.
func (s *server) contents() []string {
	s.t.Helper()
	state := regexp.MustCompile(`/minio/[^/\s]+/|(?m)^#.*$|\b\d{12}\b`).ReplaceAllString(s.rootAdmin(0, "export"), "")
	// MinIO returns the actions and resources of a policy in varying order.
	state = regexp.MustCompile(`\[[^][\n]*\]`).ReplaceAllStringFunc(state, func(list string) string {
		return fmt.Sprint(slices.Sorted(strings.SplitSeq(list[1:len(list)-1], ", ")))
	})
	c, lines := s.asMinIORoot(), strings.Split(state, "\n")
	buckets, err := c.ListBuckets(s.t.Context())
	c.ok(err)
	for _, b := range buckets {
		lines = append(lines, c.versions(b.Name)...)
		for v := range c.ListObjectsIter(s.t.Context(), b.Name, minio.ListObjectsOptions{Recursive: true, WithVersions: true}) {
			if c.ok(v.Err); v.IsDeleteMarker {
				continue
			}
			body, _, header, err := minio.Core{Client: c.Client}.GetObject(s.t.Context(), b.Name, v.Key, minio.GetObjectOptions{VersionID: v.VersionID, Checksum: true})
			c.ok(err)
			sum := sha256.New()
			_, err = io.Copy(sum, body)
			c.ok(err)
			body.Close()
			for _, name := range []string{"Date", "X-Amz-Request-Id", "X-Amz-Id-2"} {
				header.Del(name)
			}
			tags, err := c.GetObjectTagging(s.t.Context(), b.Name, v.Key, minio.GetObjectTaggingOptions{VersionID: v.VersionID})
			c.ok(err)
			lines = append(lines, fmt.Sprintf("%q %s %x %v %v", v.Key, v.VersionID, sum.Sum(nil), header, tags.ToMap()))
		}
	}
	return lines
}

// damagedByMinIO is a compressed object that MinIO's release of 2023 serves wrongly after copying it
// onto itself. Only a conversion recovers it.
const damagedByMinIO = "compressed/copied.log"

// liveImportOf returns the contents that an import from a MinIO server on a recorded volume produces.
func liveImportOf(t *testing.T, name string) []string {
	m, s := onRecordedVolume(t, name).startMinIOInstead(t), inMinIOMode(t, 1)
	defer m.kill()
	defer s.kill()
	if strings.HasPrefix(name, "2023") {
		newImportClient(t, m.addr, volumeUser, volumePassword).remove("plain", damagedByMinIO, "")
	}
	s.start()
	s.rootAdmin(0, "remote", "set", "old", m.url(), "--credentials-file", credentialsFile(t, volumeUser, volumePassword))
	s.rootAdmin(0, "import", "start", "old")
	s.rootAdmin(0, "import", "finish", "old")
	s.rootAdmin(0, "remote", "remove", "old")
	return s.contents()
}

// flipBits damages every shard file and every other metadata file on a MinIO drive.
func flipBits(t *testing.T, dir string) {
	rng := random(59)
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || !strings.HasPrefix(e.Name(), "part.") && (e.Name() != "xl.meta" || rng.IntN(2) == 0) {
			return err
		}
		data, err := os.ReadFile(path)
		if err != nil || len(data) == 0 {
			return err
		}
		data[rng.IntN(len(data))] ^= 1 << rng.IntN(8)
		return os.WriteFile(path, data, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// killWhileConverting kills the server at increasing random times, until a conversion completes.
func killWhileConverting(t *testing.T, s *server) {
	rng, kills := random(60), 0
	for limit := 100 * time.Millisecond; ; limit += limit / 2 {
		s.launch()
		if s.proc.ExitsWithin(limit/2+time.Duration(rng.Int64N(int64(limit/2)))) || limit > 2*time.Minute {
			t.Fatalf("the server has exited or is stuck after %d kills", kills)
		}
		if s.kill(); strings.Contains(s.log.String(), "serves S3") {
			break
		}
		kills++
	}
	t.Logf("%d kills, %d of them during the copy", kills, max(strings.Count(s.log.String(), "copying MinIO's objects")-1, 0))
}

// withRoundedHiddenKey removes the milliseconds from the time of the key that MinIO does not list, because
// a live import cannot learn them. It fails the test if the key is missing.
func withRoundedHiddenKey(t *testing.T, contents []string) []string {
	t.Helper()
	at := slices.IndexFunc(contents, func(line string) bool { return strings.HasPrefix(line, `"a/hidden" null latest=`) })
	if at < 0 {
		t.Fatal("the key a/hidden, which MinIO does not list, is missing")
	}
	contents[at] = regexp.MustCompile(`\.\d+Z`).ReplaceAllString(contents[at], "Z")
	return contents
}

func TestConversionEqualsLiveImport(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"2025-01-4", "2025-01-1", "2023-08-4", "2023-08-1"} {
		t.Run(name, func(t *testing.T) {
			if name != "2025-01-4" {
				needLong(t, "MinIO is started for each volume")
			}
			want := withRoundedHiddenKey(t, liveImportOf(t, name))
			for _, fault := range []string{"kills", "missing drive", "flipped bits"} {
				if fault != "kills" && strings.HasSuffix(name, "-1") {
					continue
				}
				t.Run(fault, func(t *testing.T) {
					s := onRecordedVolume(t, name)
					switch fault {
					case "missing drive":
						s.asMinIORoot().ok(os.RemoveAll(s.dirs[0]))
						s.asMinIORoot().ok(os.Mkdir(s.dirs[0], 0o755))
						s.failsToStart("Is its disk mounted?", "--convert-format-drive "+s.dirs[0])
						s.env = append(s.env, "OSTRAKA_CONVERT_FORMAT_DRIVE="+s.dirs[0])
					case "flipped bits":
						flipBits(t, s.dirs[1])
					}
					before := s.minioFiles(t)
					if fault == "kills" {
						killWhileConverting(t, s)
					}
					s.start()
					if strings.HasPrefix(name, "2023") {
						s.asMinIORoot().remove("plain", damagedByMinIO, "")
					}
					wantSameVersions(t, want, withRoundedHiddenKey(t, s.contents()))
					if !maps.Equal(before, s.minioFiles(t)) {
						t.Error("MinIO's files have changed")
					}
				})
			}
		})
	}
}

// TestConversionGuide follows a volume from its conversion, over a return to MinIO, to the deletion of
// MinIO's files.
func TestConversionGuide(t *testing.T) {
	t.Parallel()
	s := onRecordedVolume(t, "2025-01-1")
	s.start()
	c := s.asMinIORoot()
	c.put("plain", "after-conversion", "new")
	c.remove("plain", "inline", "")
	backup := filepath.Join(t.TempDir(), "backup")
	saved, _, err := s.operate(pair{volumeUser, volumePassword}, "backup")
	c.ok(err)
	c.ok(os.WriteFile(backup, []byte(saved), 0o600))
	wantText(t, s.rootAdmin(3, "import", "delete-minio-files", "--yes"), "ostraka admin heal start")
	s.stop(time.Minute)

	t.Log("MinIO still starts, and a mere restart is no change")
	m := s.startMinIOInstead(t)
	old := newImportClient(t, m.addr, volumeUser, volumePassword)
	if listing := strings.Join(old.versions("plain"), "\n"); !strings.Contains(listing, `"inline"`) || strings.Contains(listing, "after-conversion") {
		t.Errorf("MinIO lists:\n%s", listing)
	}
	m.kill()
	s.start()
	s.says("MinIO's files are unchanged")
	s.stop(time.Minute)

	t.Log("MinIO's later changes require a choice, and are then not imported, even after a restore")
	m.start()
	old.put("plain", "after-return", "only in MinIO")
	newMC(t, m.addr, volumeUser, volumePassword).run("admin", "user", "add", "s", "dave", "dave-password")
	m.kill()
	backdateMinIO(t, s.dirs...)
	s.failsToStart("MinIO has changed its volume", "--new-store")
	id := regexp.MustCompile(`--convert-ignore-changes (\w+)`).FindStringSubmatch(s.log.String())[1]
	s.env = append(s.env, "OSTRAKA_CONVERT_IGNORE_CHANGES="+id)
	s.start()
	s.rootAdmin(0, "restore", backup)
	s.kill()
	s.log = nil
	s.start()
	s.says("have changed since the conversion")
	wantText(t, s.rootAdmin(0, "status", "--json"), "(changes: 2)")
	wantUnchanged := func() {
		t.Helper()
		listing := strings.Join(c.versions("plain"), "\n")
		if !strings.Contains(listing, "after-conversion") || strings.Contains(listing, `"inline"`) || strings.Contains(listing, "after-return") {
			t.Errorf("Ostraka lists:\n%s", listing)
		}
	}
	wantUnchanged()

	t.Log("the deletion needs a second confirmation, and keeps the changes")
	s.rootAdmin(0, "heal", "start", "--watch")
	wantText(t, s.rootAdmin(3, "import", "delete-minio-files", "--yes"), `created: "plain/after-return"`, "dave", "2 changes", "--accept-changes")
	s.rootAdmin(0, "import", "delete-minio-files", "--yes", "--accept-changes")
	if left, _ := filepath.Glob(s.dirs[0] + "/[^.]*/*"); len(left) != 1 || filepath.Base(left[0]) != "after-return" {
		t.Errorf("the buckets' directories have %q, want only after-return", left)
	}
	s.kill()
	s.start()
	wantUnchanged()
}

func TestConversionSkipsDamagedObjectsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s := onRecordedVolume(t, "2025-01-1")
	c := s.asMinIORoot()
	parts, _ := filepath.Glob(s.dirs[0] + "/plain/blocks/*/part.1")
	c.ok(os.Truncate(parts[0], 1_500_000))
	c.ok(os.WriteFile(s.dirs[0]+"/plain/inline/xl.meta", []byte("damaged"), 0o600))
	s.failsToStart(`"plain/inline"`, "--convert-skip-unreadable")
	c.ok(os.Rename(s.dirs[0]+"/plain/inline", s.dirs[0]+".inline"))
	s.failsToStart(`"plain/blocks"`, "--convert-skip-unreadable") // Only the copy finds damaged data.
	c.ok(os.Rename(s.dirs[0]+".inline", s.dirs[0]+"/plain/inline"))

	s.env = append(s.env, "OSTRAKA_CONVERT_SKIP_UNREADABLE=on")
	s.start()
	report, err := os.ReadFile(s.dirs[0] + "/.ostraka/conversion-report.txt")
	c.ok(err)
	wantText(t, string(report), `skipped: "plain/blocks"`, `skipped: "plain/inline"`)
	s.rootAdmin(0, "heal", "start", "--watch")
	wantText(t, s.rootAdmin(0, "import", "delete-minio-files", "--yes"), "2 skipped or changed items kept", "secret keys, was kept too")
	if left, _ := filepath.Glob(s.dirs[0] + "/[^.]*/*"); len(left) != 2 || fileDigests(t, parts)[parts[0]] == sha256.Sum256(nil) {
		t.Errorf("the buckets' directories have %q, want the two skipped objects", left)
	}
}

func TestConversionOnAFullDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	s := inMinIOMode(t, 1)
	s.onTmpfs(t, 0, 256<<20)
	s.extractVolume("2025-01-1")
	resize := func(options string) {
		s.asMinIORoot().ok(harness.Mount("", s.dirs[0], "", harness.MountAgain, options))
	}
	used := 256<<20 - s.free(0)
	resize(fmt.Sprintf("size=%d,nr_inodes=600", used+10<<20))
	s.failsToStart("MiB needed, 10 MiB free", "inodes (", "--convert-delete-minio-files", "no way back")
	if _, err := os.Stat(s.dirs[0] + "/.ostraka"); err == nil {
		t.Error("the rejected conversion has changed the volume")
	}

	t.Log("the disk fills up after the check")
	resize("size=256m,nr_inodes=100000")
	s.log = nil
	s.launch()
	poll(t, time.Minute, time.Millisecond, "the check to end", func() error {
		_, err := os.Stat(s.dirs[0] + "/.ostraka/conversion.json")
		return err
	})
	s.asMinIORoot().ok(syscall.Kill(s.proc.Pid, syscall.SIGSTOP))
	resize(fmt.Sprint("size=", 256<<20-s.free(0)+35<<20))
	s.asMinIORoot().ok(syscall.Kill(s.proc.Pid, syscall.SIGCONT))
	if !s.proc.ExitsWithin(2 * time.Minute) {
		t.Fatal("the conversion did not stop")
	}
	wantText(t, s.log.String(), "a disk is full", "start again to resume")
	resize("size=256m")
	s.start()

	t.Log("without MinIO's files, the same command line keeps working")
	before := s.contents()
	s.rootAdmin(0, "heal", "start", "--watch")
	s.rootAdmin(0, "import", "delete-minio-files", "--yes")
	if entries, err := os.ReadDir(s.dirs[0]); len(entries) != 1 {
		t.Errorf("the volume has %v (%v), want only .ostraka", entries, err)
	}
	s.kill()
	s.start()
	wantSameVersions(t, before, s.contents())
}

func TestMoveOnAFullDisk(t *testing.T) {
	t.Parallel()
	needMounts(t)
	s := inMinIOMode(t, 1)
	s.onTmpfs(t, 0, 256<<20)
	s.extractVolume("2025-01-1")
	size := int64(256 << 20)
	leaveFree := func(bytes int64) {
		size += bytes - int64(s.free(0))
		s.asMinIORoot().ok(harness.Mount("", s.dirs[0], "", harness.MountAgain, fmt.Sprint("size=", size)))
	}
	env := s.env
	s.env = append(slices.Clone(env), "OSTRAKA_CONVERT_DELETE_MINIO_FILES=on", "OSTRAKA_UNSAFE_TESTING=yes", "OSTRAKA_UNSAFE_TEST_GRACE=500ms")
	before := s.minioFiles(t)
	leaveFree(32 << 20)
	s.failsToStart("even with --convert-delete-minio-files", "lacks")
	if !maps.Equal(before, s.minioFiles(t)) {
		t.Error("the rejected conversion has changed MinIO's files")
	}

	t.Log("the disk fills up after the check")
	leaveFree(100 << 20)
	s.log = nil
	s.launch()
	poll(t, time.Minute, time.Millisecond, "the check to end", func() error {
		_, err := os.Stat(s.dirs[0] + "/.ostraka/conversion.json")
		return err
	})
	s.asMinIORoot().ok(syscall.Kill(s.proc.Pid, syscall.SIGSTOP))
	leaveFree(32 << 20)
	s.asMinIORoot().ok(syscall.Kill(s.proc.Pid, syscall.SIGCONT))
	if !s.proc.ExitsWithin(2 * time.Minute) {
		t.Fatal("the conversion did not stop")
	}
	wantText(t, s.log.String(), "a disk is full", "only partly converted", "start again to resume")

	leaveFree(100 << 20)
	s.env = env
	s.start()
	s.rootAdmin(0, "heal", "start", "--watch")
	s.rootAdmin(0, "import", "delete-minio-files", "--yes")
	if entries, err := os.ReadDir(s.dirs[0]); len(entries) != 1 {
		t.Errorf("the volume has %v (%v), want only .ostraka", entries, err)
	}
	copied := onRecordedVolume(t, "2025-01-1")
	copied.start()
	wantSameVersions(t, copied.contents(), s.contents())
}

// wantOldUserServed checks the result of the setup script of testdata/minio-compose/application.yaml.
func wantOldUserServed(t *testing.T, addr string) {
	app := newImportClient(t, addr, "app", "app-secret")
	app.wantData("uploads", "hello.txt", "", "hello\n")
	app.put("uploads", "new.txt", "x")
	if _, err := app.tryPut("private", "new.txt", "x", minio.PutObjectOptions{}); minio.ToErrorResponse(err).Code != "AccessDenied" {
		t.Errorf("a write to a bucket outside the user's policy returns %v", err)
	}
}

// ranWithMinIO runs the stack's command line and setup script with MinIO.
func (s *composeStack) ranWithMinIO(t *testing.T) {
	if _, err := exec.LookPath("minio"); err != nil {
		lacking(t, "minio is not installed")
	}
	cmd := exec.Command("minio", s.command...)
	cmd.Env = append(slices.Clone(s.env), "MINIO_UPDATE=off", "MINIO_BROWSER=off", "MINIO_CI_CD=on")
	proc, log := startDaemon(t, cmd)
	waitForProcess(t, "MinIO", proc, log, 2*time.Minute, 50*time.Millisecond, func() error { return s.probe("/minio/health/cluster") })
	s.setUp()
	proc.Kill()
	dirs, _ := filepath.Glob(s.root + "/data*") // The pattern is valid.
	backdateMinIO(t, dirs...)
}

func TestMinIOComposeKeepsItsVolumes(t *testing.T) {
	t.Parallel()
	s := newComposeStack(t, "application")
	s.ranWithMinIO(t)
	s.up()
	wantOldUserServed(t, s.addr)
}

func TestReleaseImageServesTheVolumesOfMinIO(t *testing.T) {
	t.Parallel()
	image := unpackReleaseImage(t, true)
	if image == nil {
		return
	}
	s := newComposeStack(t, "application")
	s.ranWithMinIO(t)
	c := newContainer(t, image, composeService{Command: commandLine{"server", "--console-address", ":9001", "/data{1...4}"},
		Environment: map[string]string{"MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": "password"}})
	for _, volume := range []string{"/data1", "/data2", "/data3", "/data4"} {
		if err := harness.Mount(s.root+volume, c.root+volume, "", harness.MountBind, ""); err != nil {
			t.Fatal(err)
		}
	}
	c.start()
	if err := c.waitFor("mc", "ready", "local"); err != nil {
		t.Fatal(err)
	}
	wantOldUserServed(t, "127.0.0.1:9000")
}
