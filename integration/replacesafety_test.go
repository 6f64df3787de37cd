package integration

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"time"
)

// Drive 1 misses the write of a multi-chunk object, whose repair entry does not name a drive. The
// entry blocks a replacement only if the object depends on the offline drives.
func TestReplaceRefusesADriveThatAnObjectDependsOn(t *testing.T) {
	t.Parallel()
	s := startLoaded(t, 4)
	c, body, spare := newMinioStore(t, s, loadBucket), randomBody(1, 3*mib), s.dirs[3]
	s.adminExit(0, "heal", "pause")
	s.takeDrive(0)
	s.waitOnline(3)
	if err := c.put(t.Context(), "key", body); err != nil {
		t.Fatal(err)
	}
	s.stop(time.Minute) // A clean stop stores the write's repair entry.

	s.takeDrive(3)
	if err := os.Mkdir(spare, 0o755); err != nil {
		t.Fatal(err)
	}
	s.start()
	s.replaceDrive(spare, "--old", "4", "--dry-run")

	s.takeDrive(2)
	s.waitOnline(1)
	s.returnDrive(0)
	s.waitOnline(2)
	wantText(t, s.adminExit(3, "drive", "replace", spare, "--old", "4", "--no-wait"),
		"1 record might be unreadable without drive 4")

	s.returnDrive(2)
	s.waitOnline(3)
	if got, err := c.get(t.Context(), "key"); err != nil || !bytes.Equal(got, body) {
		t.Errorf("after drive 3 returned, read %d of %d bytes: %v", len(got), len(body), err)
	}
}

// replaceDrive runs drive replace, and fails the test if it is rejected as unsafe. It repeats the command
// while the answer is unknown, which happens if a stalled machine makes a query time out.
func (s *server) replaceDrive(args ...string) {
	s.t.Helper()
	poll(s.t, 3*time.Minute, time.Second, "the replacement to be accepted", func() error {
		out, stderr, err := s.ostraka(append([]string{"admin", "drive", "replace"}, args...)...)
		if err == nil {
			return nil
		}
		if !strings.Contains(stderr, "it is unknown whether") {
			s.t.Fatalf("drive replace: %v\n%s%s", err, out, stderr)
		}
		return errors.New(stderr)
	})
}
