package integration

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"testing"
	"time"
)

// fillRestored restores a standalone server from an outdated backup, which leaves a paused bucket and
// the record of a restore.
func (f *imageFeatures) fillRestored(t *testing.T, s *server) {
	t.Helper()
	backup, site := filepath.Join(t.TempDir(), "backup"), ostrakaSite(t, s)
	s.adminExit(0, "backup", "--file", backup)
	site.bucket("paused", false, false)
	site.put("paused", "key", "newer than the backup")
	s.stop(time.Minute)
	s.adminExit(0, "restore", "--drive", s.dirs[0], "--replace", backup)
	s.start()
	f.Admin["paused list"] = []string{`"bucket":"paused"`, `"private":true`}
	f.Closed = append(f.Closed, "paused")
}

// retireLastDrive leaves a killed server with an intact drive that a read error at startup has retired.
func retireLastDrive(t *testing.T, s *server) {
	t.Helper()
	drive := s.dirs[len(s.dirs)-1]
	log := newestLog(t, drive)
	flipBytes(t, log, 200)
	s.start()
	wantText(t, s.waitDriveState(drive, "retired"), "drive reopen")
	s.kill()
	flipBytes(t, log, 200)
}

// checkRecoveryFiles passes the recovery files of a standalone image to a restore, and reads all
// objects. It unpacks another copy, because a running server replaces those files.
func (im *image) checkRecoveryFiles(t *testing.T, archive string) {
	t.Helper()
	if im.Features == nil || len(im.Nodes) > 1 {
		return
	}
	dir := t.TempDir()
	if err := unpack(archive, dir); err != nil {
		t.Fatal(err)
	}
	all := im.processes(t, dir)
	pattern := "*/ostraka.recovery"
	if len(im.Nodes[0].MetadataDirs) > 0 { // Only the files in the metadata directories have the credentials.
		pattern = "*/" + pattern
	}
	files, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil || len(files) != len(all[0].dirs) {
		t.Fatalf("the recovery files are %q, want one for each drive: %v", files, err)
	}
	args := []string{"restore", "--drive", all[0].dirs[0], "--replace"}
	for _, file := range files {
		args = append(args, "--recovery-file", file)
	}
	all[0].adminExit(0, args...)
	c := startAll(t, all)
	for _, b := range im.Shown.Buckets {
		for _, o := range b.Objects {
			if body, err := (&awsStore{c, b.Name}).get(t.Context(), o.Key); err != nil || fmt.Sprintf("%x", sha256.Sum256(body)) != o.SHA256 {
				t.Errorf("after a restore with the recovery files, %s/%s differs: %v", b.Name, o.Key, err)
			}
		}
	}
}
