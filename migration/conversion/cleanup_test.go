package conversion

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/migration/miniovolume"
)

func TestDeletionIsReportedOnlyIfItHasHappened(t *testing.T) {
	for _, test := range []struct {
		name      string
		recorded  state // on the added disk
		hasMinIO  bool
		wantError string
	}{
		{name: "the only disk with a record is missing", recorded: notStarted, wantError: "mount"},
		{name: "the converted disk is missing", recorded: complete, wantError: "mount"},
		{name: "the disk is missing after an interruption", recorded: deletingObjects, wantError: "mount"},
		{name: "only the last step was interrupted", recorded: deletingSystem},
		{name: "the files are deleted", recorded: deleted},
		{name: "a disk has missed the deletion", recorded: deleted, hasMinIO: true, wantError: "still has"},
	} {
		cfg := settings(t.TempDir(), t.TempDir())
		write(t, pathOf(cfg.Drives[1], "drive/ostraka.json"), "")
		if test.recorded != notStarted {
			write(t, pathOf(cfg.Drives[1], recordFile), fmt.Sprintf(`{"state":%d}`, test.recorded))
		}
		if test.hasMinIO {
			write(t, filepath.Join(cfg.Drives[0], ".minio.sys/format.json"), "")
		}
		c, err := Find(t.Context(), cfg, slog.New(slog.DiscardHandler))
		must(t, err)

		request := httptest.NewRequest(http.MethodPost, "/", nil)
		found, err := service{cleanup: cleanup{c}}.deleteFiles(request, &adminapi.DeleteMinIOFilesRequest{})
		if test.wantError == "" && (err != nil || !found.Deleted) {
			t.Errorf("%s: got %+v and the error %v, want success", test.name, found, err)
		}
		if test.wantError != "" && (err == nil || !strings.Contains(err.Error(), test.wantError)) {
			t.Errorf("%s: got %+v and the error %v, want an error with %q", test.name, found, err, test.wantError)
		}

		plan, err := service{cleanup: cleanup{c}}.deleteFiles(request, &adminapi.DeleteMinIOFilesRequest{DryRun: true})
		if err != nil || !strings.Contains(plan.Obstacle, test.wantError) || plan.Deleted != (test.wantError == "") {
			t.Errorf("%s: the dry run got %+v and the error %v, want the obstacle %q", test.name, plan, err, test.wantError)
		}
	}
}

func TestDeletionIncludesADiskWhoseDriveWasRemoved(t *testing.T) {
	t.Parallel()
	c := converted(t)
	drained := c.dirs[0]
	must(t, os.RemoveAll(machine.ConvertedDrive(drained)))
	must(t, cleanup{c}.deleteAll(t.Context(), &adminapi.MinIOFiles{}))
	if got := recordOn(drained).State; got != deleted || miniovolume.Detect(drained) {
		t.Errorf("the disk has the state %d, want %d; .minio.sys exists: %v", got, deleted, miniovolume.Detect(drained))
	}
}

func TestDeletionSparesTheDiskOfAnotherConversion(t *testing.T) {
	t.Parallel()
	c := converted(t)
	other := t.TempDir()
	foreign := record{State: complete}
	foreign.Store[0] = 1
	write(t, filepath.Join(other, ".minio.sys/format.json"), "")
	write(t, pathOf(other, recordFile), "")
	must(t, foreign.write([]string{other}))
	c.dirs = append(c.dirs, other)

	must(t, cleanup{c}.deleteAll(t.Context(), &adminapi.MinIOFiles{}))
	if got := recordOn(other); got.State != complete || got.Store != foreign.Store || !miniovolume.Detect(other) {
		t.Errorf("the disk has the record %+v, want %+v; .minio.sys exists: %v", got, foreign, miniovolume.Detect(other))
	}
}
