package integration

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// stagedRulesImage is a server that was killed while it enabled the versioning of a mirror. It also has
// the event of a drive retirement. The test creates it if -make-image is set and the file does not exist.
const stagedRulesImage = imageDir + "/versioning/v17.tar.gz"

func TestImageWithStagedReplicationRulesOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(stagedRulesImage); err != nil && *makeImage != "" {
		makeStagedRulesImage(t)
	}
	s := startFourDriveImage(t, stagedRulesImage)
	// Without a change in the control plane, the leader can wait for 30 seconds.
	ostrakaSite(t, s).bucket("new", false, false)
	s.awaitBucketSetting("/mirror?replication", "<DeleteMarkerReplication><Status>Enabled")
	s.awaitBucketSetting("/mirror?versioning", "Enabled")
	wantText(t, s.adminExit(0, "replication", "status", "--json"), "far/mirror")
	// Events expire after a day, so TestStoredEventsAndNoticesStayReadable checks its encoding instead.
}

func makeStagedRulesImage(t *testing.T) {
	s := startFourDriveImage(t, strictWindowImage)
	s.adminExit(0, "cluster", "finalize")
	wantText(t, s.findingsAfterReplacement(), "DRIVE_RETIREMENT")
	s.waitHealthy(time.Minute)
	s.addMirror(t)

	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _, _ = s.ostraka("admin", "replication", "enable-versioning", "mirror") // The kill makes it fail.
	}()
	for deadline := time.Now().Add(10 * time.Second); time.Now().Before(deadline); {
		if status, _ := s.sendAs(rootCredentials, "s3", "GET", "/mirror?replication", ""); status == http.StatusNotFound {
			break
		}
	}
	s.kill()
	<-done

	// Only the new rules include existing objects.
	if staged := s.countInLogs(`"staged":`); staged == 0 || s.countInLogs(`"existing":true`) != staged {
		t.Fatal("the server was not killed while the rules were staged; run the test again")
	}
	packDrives(t, s, stagedRulesImage)
}

// countInLogs counts the occurrences of text in the write-ahead logs of all drives.
func (s *server) countInLogs(text string) (n int) {
	for _, dir := range s.dirs {
		logs, _ := filepath.Glob(filepath.Join(dir, "meta", "*.log")) // The pattern is valid.
		for _, name := range logs {
			data, err := os.ReadFile(name)
			if err != nil {
				s.t.Fatal(err)
			}
			n += bytes.Count(data, []byte(text))
		}
	}
	return n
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
