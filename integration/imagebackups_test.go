package integration

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

// backupsImage is the source of a mirror with a missing copy, a declared expiry and a conflict. The test
// creates it if -make-image is set and the file does not exist.
const backupsImage = imageDir + "/backups/v21.tar.gz"

func TestImageWithAnIncompleteBackupOpens(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat(backupsImage); err != nil && *makeImage != "" {
		makeBackupsImage(t)
	}
	s := newServer(t, 1, "--shutdown-delay", "0s")
	if err := unpack(backupsImage, filepath.Dir(s.dirs[0])); err != nil {
		t.Fatal(err)
	}
	s.start()

	site := ostrakaSite(t, s)
	site.wantData("data", "lost-copy", "", "first")
	site.wantData("data", "contested", "", "second")
	site.awaitConflicts("data", 1)
	status := site.awaitStatus("data", "the miss", func(s destinationStatus) bool { return len(s.Misses) > 0 })
	if len(status.Misses) != 1 || status.Misses[0].Key != "lost-copy" || status.ExpiryDays != backupsImageExpiry {
		t.Errorf("got %+v, want a miss of lost-copy and an expiry of %d days", status, backupsImageExpiry)
	}
}

// backupsImageExpiry is so long that the miss is never excused, however old the image gets.
const backupsImageExpiry = 36500

func makeBackupsImage(t *testing.T) {
	s := newServer(t, 1, "--shutdown-delay", "0s")
	s.start()
	from := ostrakaSite(t, s)
	to := ostrakaSite(t, start(t, 1))
	from.bucket("data", false, false)
	to.bucket("data", false, false)
	from.connect(to, to.url)
	from.addRule("data", "--deletes")
	s.adminExit(0, "replication", "declare-expiry", "data", "--days", strconv.Itoa(backupsImageExpiry))
	from.put("data", "lost-copy", "first")
	from.put("data", "contested", "first")
	from.awaitReplication("data")

	to.remove("data", "lost-copy", "")
	s.adminExit(3, "replication", "wait", "data")

	to.put("data", "contested", "at the destination")
	to.server.kill()
	from.put("data", "contested", "second")
	from.awaitStatus("data", "an error", func(s destinationStatus) bool { return s.Error != "" })
	to.server.start()
	from.awaitConflicts("data", 1)
	s.stop(time.Minute)
	packDrives(t, s, backupsImage)
}
