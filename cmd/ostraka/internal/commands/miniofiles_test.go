package commands

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cmd/ostraka/internal/cli"
)

func TestDeletionOfMinIOFilesIsPreviewedOnlyWithoutYes(t *testing.T) {
	const (
		warning = "warning: this store has lost data, which MinIO's files may still have\n"
		preview = "would delete 3 objects of MinIO; 0 skipped or changed items kept\n"
		result  = "deleted 3 objects of MinIO; 0 skipped or changed items kept\n"
	)
	for flags, want := range map[string]string{
		"--accept-changes --yes": warning + result,
		"--accept-changes":       warning + preview + result,
		"--dry-run --yes":        warning + preview,
	} {
		h := httptest.NewServer(&scripted{next: map[string][]any{"imports/delete-minio-files": {
			adminapi.MinIOFiles{Objects: 3, AcceptedLoss: true},
			adminapi.MinIOFiles{Objects: 3, Deleted: true},
		}}})
		p := cli.Process{Terminal: func() (int, bool) { return 100, true }, Stdin: strings.NewReader("y\n")}
		code, out, stderr := adminAt(t, h.URL, p, strings.Fields("import delete-minio-files "+flags)...)
		h.Close()

		if code != 0 || out != want {
			t.Errorf("%s: got code %d, %q and %q, want 0 and %q", flags, code, out, stderr, want)
		}
	}
}
