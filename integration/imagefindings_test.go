package integration

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// findingsImage has a history of findings, in which healing was paused. The test creates it if
// -make-image is set and the file does not exist.
const findingsImage = imageDir + "/findings/v16.tar.gz"

func TestImageWithHistoryOfFindingsOpens(t *testing.T) {
	t.Parallel()
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1"}}}}
	if _, err := os.Stat(findingsImage); err != nil && *makeImage != "" {
		makeFindingsImage(t, im)
	}
	dir := t.TempDir()
	if err := unpack(findingsImage, dir); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	all[0].awaitHistory(time.Minute, "HEALING_PAUSED") // Healing has resumed, so this comes from the drive.
}

func (s *server) awaitHistory(limit time.Duration, code string) {
	s.t.Helper()
	poll(s.t, limit, 200*time.Millisecond, code+" in the history of findings", func() error {
		if _, body := s.sendAs(rootCredentials, "s3", "GET", "/-/admin/v1/findings/history", ""); !strings.Contains(body, code) {
			return errors.New(body)
		}
		return nil
	})
}

func makeFindingsImage(t *testing.T, im *image) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "d1"), 0o755); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	startAll(t, all)
	s := all[0].server
	s.adminExit(0, "heal", "pause")
	s.awaitHistory(alertWithin, "HEALING_PAUSED")
	s.adminExit(0, "heal", "resume")
	s.stop(time.Minute)
	if err := errors.Join(os.MkdirAll(filepath.Dir(findingsImage), 0o755), pack(findingsImage, dir)); err != nil {
		t.Fatal(err)
	}
}
