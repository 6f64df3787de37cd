package integration

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The tests create these images of a single drive if -make-image is set and the file does not exist.
const (
	// damagedImage was retired by release 0.6.0, because a block of records is damaged. To create it,
	// pass that release as -old-ostraka.
	damagedImage = imageDir + "/damaged/v15.tar.gz"
	// repairedImage is damagedImage after `ostraka repair`. It has an old database and an open loss.
	repairedImage = imageDir + "/repaired/v16.tar.gz"
)

const damagedImageObjects = 300

func TestDriveRetiredByAnOldReleaseIsRepaired(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(damagedImage); err != nil && *makeImage != "" {
		makeDamagedImage(t)
	}
	s := serverOfSingleDrive(t, damagedImage)
	advice, _, _ := s.ostraka("doctor", s.dirs[0]) // It exits with an error code.
	wantText(t, advice, "DATABASE_DAMAGED", "ostraka repair "+s.dirs[0])
	wantText(t, repairDrives(t, s), "it may have lost the records of keys", "finalizes the upgrade", "recorded the loss 1")
	s.start()
	checkRepairedImage(t, s)
}

func TestImageOfARepairedDriveOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(repairedImage); err != nil && *makeImage != "" {
		s := serverOfSingleDrive(t, damagedImage)
		repairDrives(t, s)
		packDrives(t, s, repairedImage)
	}
	s := serverOfSingleDrive(t, repairedImage)
	s.start()
	checkRepairedImage(t, s)

	s.adminExit(0, "lost", "release", "1")
	poll(t, 2*time.Minute, 100*time.Millisecond, "the old database to be removed", func() error {
		kept, err := filepath.Glob(filepath.Join(s.dirs[0], "meta", "retired-*"))
		if len(kept) > 0 {
			return fmt.Errorf("%v still exists", kept)
		}
		return err
	})
}

// checkRepairedImage checks that only the objects of one block are missing, and that writes succeed.
func checkRepairedImage(t *testing.T, s *server) {
	t.Helper()
	missing := 0
	for i := range damagedImageObjects {
		status, body := s.sendAs(rootCredentials, "s3", "GET", fmt.Sprintf("/data/%04d", i), "")
		if status == 404 {
			missing++
		} else if status != 200 || body != fmt.Sprint("object ", i) {
			t.Errorf("object %d: got %d %q, want its contents", i, status, body)
		}
	}
	if missing == 0 || missing > damagedImageObjects/4 {
		t.Errorf("%d of %d objects are missing, want those of one block", missing, damagedImageObjects)
	}
	ostrakaSite(t, s).put("data", "new", "written after the repair")
}

func repairDrives(t *testing.T, s *server) string {
	t.Helper()
	out, messages, err := s.ostraka("repair", "--yes", s.dirs[0])
	if err != nil {
		t.Fatalf("repair: %v\n%s%s", err, out, messages)
	}
	return out
}

// serverOfSingleDrive returns a stopped server for an image, or for an empty drive if archive is "".
func serverOfSingleDrive(t *testing.T, archive string) *server {
	t.Helper()
	dir := t.TempDir()
	var err error
	if archive == "" {
		err = os.Mkdir(filepath.Join(dir, "d1"), 0o755)
	} else {
		err = unpack(archive, dir)
	}
	if err != nil {
		t.Fatal(err)
	}
	im := &image{Nodes: []imageNode{{Role: "server", Drives: []string{"d1"}}}}
	return im.processes(t, dir)[0].server
}

func packDrives(t *testing.T, s *server, archive string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(archive), 0o755), pack(archive, filepath.Dir(s.dirs[0]))); err != nil {
		t.Fatal(err)
	}
}

func makeDamagedImage(t *testing.T) {
	if *oldExe == "" {
		t.Fatal("set -old-ostraka")
	}
	s := serverOfSingleDrive(t, "")
	s.runs(*oldExe)
	s.start()
	site := ostrakaSite(t, s)
	site.bucket("data", false, false)
	for i := range damagedImageObjects {
		site.put("data", fmt.Sprintf("%04d", i), fmt.Sprint("object ", i))
	}
	s.stop(time.Minute)
	s.start() // The start moves the log to a table.
	s.stop(time.Minute)

	tables, err := filepath.Glob(filepath.Join(s.dirs[0], "meta", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("the tables are %v: %v", tables, err)
	}
	flipBytes(t, tables[0], 100)
	s.launch()
	poll(t, time.Minute, 100*time.Millisecond, "the drive to be retired", func() error {
		identity, err := os.ReadFile(filepath.Join(s.dirs[0], "ostraka.json"))
		if err == nil && !strings.Contains(string(identity), `"retired"`) {
			return errors.New("it is in service")
		}
		return err
	})
	s.kill()
	packDrives(t, s, damagedImage)
}
