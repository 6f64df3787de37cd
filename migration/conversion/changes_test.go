package conversion

import (
	"context"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/migration/miniovolume/volumetest"
)

// served returns a conversion of a volume with one drive that has just been completed.
func served(t *testing.T) *Conversion {
	c, err := prepare(t, settings(volumetest.ExtractMetadata(t, "2025-01-1")...))
	must(t, err)
	must(t, c.writeManifest(t.Context()))
	write(t, c.Settings.Drives[0]+"/ostraka.json", "")
	must(t, c.commit(nil))
	c.Close()
	return c
}

// runMinIO leaves the trace of a start of MinIO.
func runMinIO(t *testing.T, dir string) {
	info, err := os.Stat(dir + "/.minio.sys/tmp")
	must(t, err)
	later := info.ModTime().Add(time.Minute)
	must(t, os.Chtimes(dir+"/.minio.sys/tmp", later, later))
}

func addKey(t *testing.T, dir, key string) {
	must(t, os.CopyFS(dir+"/plain/"+key, os.DirFS(dir+"/plain/inline")))
}

// restart does what a start of the server does, and returns the warning, and whether the start had
// to walk.
func restart(t *testing.T, dir, ignored string) (warning string, walked bool, err error) {
	cfg := settings(dir)
	cfg.ConvertIgnoreChanges = ignored
	c, err := Find(t.Context(), cfg, slog.New(slog.DiscardHandler))
	must(t, err)
	if err := c.CheckCurrent(t.Context(), func() { walked = true }); err != nil {
		return "", walked, err
	}
	must(t, c.copyRecord())
	changeMonitor{c}.updateWarning(t.Context(), false)
	return warningOf(c), walked, nil
}

func warningOf(c *Conversion) string {
	if text := c.warning.Load(); text != nil {
		return *text
	}
	return ""
}

func TestChangesOfMinIOPreventAStartUntilACopyIsChosen(t *testing.T) {
	t.Parallel()
	dir := served(t).dirs[0]
	wantStart := func(ignored, wantWarning string, wantWalk bool) {
		t.Helper()
		warning, walked, err := restart(t, dir, ignored)
		if err != nil || walked != wantWalk || !strings.Contains(warning, wantWarning) || (warning == "") != (wantWarning == "") {
			t.Fatalf("error %v, walked %t, warning %q; want walked %t, and a warning with %q", err, walked, warning, wantWalk, wantWarning)
		}
	}
	wantStart("", "", false)
	runMinIO(t, dir)
	wantStart("", "", true)
	wantStart("", "", false)

	runMinIO(t, dir)
	must(t, os.RemoveAll(dir+"/.minio.sys/config/iam/users/bob"))
	_, _, err := restart(t, dir, "")
	wantError(t, err, "users/bob", "mv '"+dir+"/.ostraka' ", "--new-store", "--convert-ignore-changes")
	id := regexp.MustCompile(`--convert-ignore-changes (\w+)`).FindStringSubmatch(err.Error())[1]
	wantStart(id, "(changes: 1)", true)
	wantStart("", "rename .ostraka", false)

	t.Log("an option that was left in place does not accept later changes")
	runMinIO(t, dir)
	addKey(t, dir, "new")
	_, _, err = restart(t, dir, id)
	wantError(t, err, "changes: 2")
}

func TestVolumeThatCannotBeComparedPreventsAStartOnlyIfMinIOHasRun(t *testing.T) {
	t.Parallel()
	dir := served(t).dirs[0]
	manifest := pathOf(dir, manifestFile)
	must(t, os.Rename(manifest, manifest+".lost"))
	_, _, err := restart(t, dir, "")
	must(t, err)

	runMinIO(t, dir)
	addKey(t, dir, "new")
	_, _, err = restart(t, dir, "")
	wantError(t, err, "cannot be compared", "--new-store", "--convert-ignore-changes")
	id := regexp.MustCompile(`--convert-ignore-changes (\w+)`).FindStringSubmatch(err.Error())[1]
	_, _, err = restart(t, dir, id)
	must(t, err)

	t.Log("the option covers neither a later run of MinIO, nor the changes once they are known")
	runMinIO(t, dir)
	_, _, err = restart(t, dir, id)
	wantError(t, err, "cannot be compared")
	must(t, os.Rename(manifest+".lost", manifest))
	_, _, err = restart(t, dir, id)
	wantError(t, err, "plain/new")
}

func TestNewPathIsNoSignThatMinIOHasRun(t *testing.T) {
	t.Parallel()
	dir := served(t).dirs[0]
	must(t, os.Remove(dir+"/.minio.sys/format.json"))
	moved := t.TempDir() + "/moved"
	must(t, os.Rename(dir, moved))
	_, _, err := restart(t, moved, "")
	must(t, err)

	t.Log("the operator's choice also survives a move")
	runMinIO(t, moved)
	_, _, err = restart(t, moved, "")
	wantError(t, err, "cannot be compared", "mount it", "keep that option")
	id := regexp.MustCompile(`--convert-ignore-changes (\w+)`).FindStringSubmatch(err.Error())[1]
	must(t, os.Rename(moved, dir))
	_, _, err = restart(t, dir, id)
	must(t, err)
}

func TestChangesAreAnErrorUntilTheyAreAccepted(t *testing.T) {
	t.Parallel()
	c := served(t)
	wantSeverity := func(want string) {
		t.Helper()
		changeMonitor{c}.updateWarning(t.Context(), true)
		if got := (changeMonitor{c}).findings(); len(got) != 1 || got[0].Severity != want {
			t.Fatalf("the findings are %+v, want one with the severity %v", got, want)
		}
	}
	addKey(t, c.dirs[0], "new")
	wantSeverity(doctor.Error)
	c.Settings.ConvertIgnoreChanges = regexp.MustCompile(`--convert-ignore-changes (\w+)`).FindStringSubmatch(warningOf(c))[1]
	wantSeverity(doctor.Warning)

	t.Log("the decision is stored, and does not cover later changes")
	c.Settings.ConvertIgnoreChanges = ""
	c.record = recordOn(c.dirs[0])
	wantSeverity(doctor.Warning)
	addKey(t, c.dirs[0], "later")
	wantSeverity(doctor.Error)
}

func TestChangesAfterTheFirstHourAreReportedAndPreventAStart(t *testing.T) {
	t.Parallel()
	c := served(t)
	synctest.Test(t, func(t *testing.T) {
		c.record.Completed = time.Now().Add(-2 * watchPeriod)
		go c.WatchChanges(t.Context())
		synctest.Wait()
		addKey(t, c.dirs[0], "late")
		runMinIO(t, c.dirs[0])
		<-time.After(watchPause + time.Second)
		synctest.Wait()
		if got := (changeMonitor{c}).findings(); len(got) != 1 || got[0].Severity != doctor.Error {
			t.Errorf("the findings are %+v, want an error", got)
		}
	})
	_, _, err := restart(t, c.dirs[0], "")
	wantError(t, err, "plain/late", "--convert-ignore-changes")
}

func TestSomeChangesNeverPreventAStart(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change  func(*testing.T, *Conversion)
		warning string
	}{
		"record of 0.5.0": {func(t *testing.T, c *Conversion) {
			write(t, pathOf(c.dirs[0], recordFile), `{"state":2,"completed":"2026-01-01T00:00:00Z"}`)
			addKey(t, c.dirs[0], "new")
		}, "(changes: 1)"},
		"unreadable object": {func(t *testing.T, c *Conversion) { write(t, c.dirs[0]+"/plain/inline/xl.meta", "damaged") }, "(changes: 1)"},
		"unreadable directory": {func(t *testing.T, c *Conversion) {
			must(t, os.RemoveAll(c.dirs[0]+"/public"))
			must(t, os.Symlink("plain", c.dirs[0]+"/public"))
		}, "(changes: 2)"},
		"unreadable volume without a trace of MinIO": {func(t *testing.T, c *Conversion) {
			must(t, os.RemoveAll(c.dirs[0]+"/.minio.sys/tmp"))
			write(t, c.dirs[0]+"/.minio.sys/format.json", "damaged")
		}, ""},
		"interrupted deletion": {func(t *testing.T, c *Conversion) {
			must(t, c.advance(deletingObjects, c.dirs))
			must(t, os.RemoveAll(c.dirs[0]+"/plain/blocks"))
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			c := served(t)
			runMinIO(t, c.dirs[0])
			test.change(t, c)
			warning, _, err := restart(t, c.dirs[0], "")
			if err != nil || !strings.Contains(warning, test.warning) || (warning == "") != (test.warning == "") {
				t.Errorf("error %v, warning %q; want a warning with %q", err, warning, test.warning)
			}
		})
	}
}

func TestNoAdviceToConvertAgainOnceFilesAreDeleted(t *testing.T) {
	t.Parallel()
	c := served(t)
	addKey(t, c.dirs[0], "new")
	changeMonitor{c}.updateWarning(t.Context(), true)
	must(t, cleanup{c}.deleteAll(t.Context(), &adminapi.MinIOFiles{}))
	if warning := warningOf(c); strings.Contains(warning, "again") {
		t.Errorf("the warning is still %q", warning)
	}
	runMinIO(t, c.dirs[0])
	write(t, pathOf(c.dirs[0], recordFile), "damaged")
	warning, _, err := restart(t, c.dirs[0], "")
	if err != nil || !strings.Contains(warning, "(changes: 1)") || strings.Contains(warning, "again") {
		t.Errorf("error %v, warning %q; want one change, without advice to convert again", err, warning)
	}
}

func TestARunningMinIOIsWatchedForAnHour(t *testing.T) {
	t.Parallel()
	c := served(t)
	for _, bucket := range []string{"locked", "suspended", "versions"} { // This makes the comparisons cheap.
		must(t, os.RemoveAll(c.dirs[0]+"/"+bucket))
	}
	synctest.Test(t, func(t *testing.T) {
		c.record.Completed = time.Now().Add(-watchPeriod + 3*watchPause)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		started := time.Now()
		done := make(chan struct{})
		go func() {
			defer close(done)
			changeMonitor{c}.watchFirstHour(ctx)
		}()
		<-time.After(watchPause + time.Second)
		synctest.Wait()
		c.mu.Lock()
		first := c.record.Seen.Changes
		c.mu.Unlock()
		addKey(t, c.dirs[0], "late")
		<-done
		if took := time.Since(started); first == 0 || c.record.Seen.Changes != first+1 || took != 3*watchPause || warningOf(c) == "" {
			t.Errorf("the watch took %v, and found %d and then %d changes; the warning is %q", took, first, c.record.Seen.Changes, warningOf(c))
		}
	})
	runMinIO(t, c.dirs[0])
	if _, _, err := restart(t, c.dirs[0], ""); err != nil {
		t.Errorf("changes that were reported while the store was served prevent a start: %v", err)
	}
}
