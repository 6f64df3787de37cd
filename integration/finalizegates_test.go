package integration

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// These tests start from strictWindowImage, which is at cluster version 7.

func TestVersioningOfAMirrorRequiresFinalizing(t *testing.T) {
	t.Parallel()
	s := startFourDriveImage(t, strictWindowImage)
	s.addMirror(t)
	settings := func() string {
		_, versioning := s.sendAs(rootCredentials, "s3", "GET", "/mirror?versioning", "")
		_, rules := s.sendAs(rootCredentials, "s3", "GET", "/mirror?replication", "")
		return versioning + rules
	}

	before := settings()
	for _, flag := range []string{"--dry-run=true", "--dry-run=false"} {
		wantText(t, s.adminExit(3, "replication", "enable-versioning", "mirror", flag), "ostraka admin cluster finalize")
	}
	if got := settings(); got != before {
		t.Errorf("after the rejected requests, the settings are\n%s\nwant\n%s", got, before)
	}

	s.adminExit(0, "cluster", "finalize")
	s.adminExit(0, "replication", "enable-versioning", "mirror")
	s.awaitBucketSetting("/mirror?versioning", "Enabled")
}

func TestRetirementProceedsWithoutAnEventBeforeFinalizing(t *testing.T) {
	t.Parallel()
	s := startFourDriveImage(t, strictWindowImage)
	got := s.findingsAfterReplacement()
	wantText(t, got, "NOT_FINALIZED")
	if strings.Contains(got, "DRIVE_RETIREMENT") {
		t.Errorf("an event was stored before finalizing: %s", got)
	}
}

func startFourDriveImage(t *testing.T, archive string) *server {
	t.Helper()
	dir := t.TempDir()
	if err := unpack(archive, dir); err != nil {
		t.Fatal(err)
	}
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1", "d2", "d3", "d4"}}}}
	all := im.processes(t, dir)
	startAll(t, all)
	return all[0].server
}

// addMirror creates the unversioned bucket "mirror", and replicates it to a new server.
func (s *server) addMirror(t *testing.T) {
	from := ostrakaSite(t, s)
	to := ostrakaSite(t, start(t, 1))
	from.bucket("mirror", false, false)
	from.connect(to, to.url)
	from.addRule("mirror", "--deletes", "--create-destination")
}

// findingsAfterReplacement replaces the first drive, and returns the doctor's report.
func (s *server) findingsAfterReplacement() string {
	s.stop(time.Minute)
	if err := errors.Join(os.RemoveAll(s.dirs[0]), os.Mkdir(s.dirs[0], 0o755)); err != nil {
		s.t.Fatal(err)
	}
	s.start()
	poll(s.t, time.Minute, 100*time.Millisecond, "the replacement to be accepted", func() error {
		if _, stderr, err := s.ostraka("admin", "drive", "replace", s.dirs[0], "--yes", "--no-wait"); err != nil {
			return errors.New(stderr)
		}
		return nil
	})
	report, _, _ := s.ostraka("doctor", "--json") // The exit code depends on the findings.
	return report
}

// awaitBucketSetting waits until the response to a GET request contains text.
func (s *server) awaitBucketSetting(target, text string) {
	s.t.Helper()
	poll(s.t, time.Minute, 50*time.Millisecond, text+" in "+target, func() error {
		if _, body := s.sendAs(rootCredentials, "s3", "GET", target, ""); !strings.Contains(body, text) {
			return errors.New(body)
		}
		return nil
	})
}
