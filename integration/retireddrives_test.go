package integration

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/ostraka/ostraka/internal/shardtest"
)

// flipBytes inverts 16 bytes of a file. A second call restores them.
func flipBytes(t *testing.T, name string, offset int64) {
	t.Helper()
	raw, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for i := range raw[offset : offset+16] {
		raw[offset+int64(i)] ^= 0xff
	}
	if err := os.WriteFile(name, raw, 0o600); err != nil {
		t.Fatal(err)
	}
}

func newestLog(t *testing.T, drive string) string {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(drive, "meta", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("logs of %s: %q, %v", drive, logs, err)
	}
	return slices.Max(logs)
}

// startFilled returns a server whose objects are complete on all of its n drives.
func startFilled(t *testing.T, n int) (*server, *held) {
	t.Helper()
	s, h := startLoaded(t, n), &held{t: t, bodies: map[string][]byte{}}
	h.hold(s, "first", random(1))
	s.waitHealed(slices.Sorted(maps.Keys(h.bodies)), time.Minute)
	return s, h
}

// waitDriveState waits until the drive at path has the given state, and returns the reason.
func (s *server) waitDriveState(path, want string) (reason string) {
	s.t.Helper()
	poll(s.t, time.Minute, 50*time.Millisecond, path+" to be "+want, func() error {
		all, err := s.drives()
		if reason = all[path].Reason; err == nil && all[path].State != want {
			err = fmt.Errorf("it is %+v", all[path])
		}
		return err
	})
	return reason
}

func TestDrivesReturnAfterATemporaryReadError(t *testing.T) {
	t.Parallel()
	s, h := startFilled(t, 4)
	s.adminExit(0, "heal", "pause") // Otherwise, the last damaged drive is rebuilt in place.
	s.kill()
	var databases, logs []string
	for _, dir := range s.dirs[:3] {
		databases, logs = append(databases, filepath.Join(dir, "meta")), append(logs, newestLog(t, dir))
	}
	for _, log := range logs {
		flipBytes(t, log, 200)
	}
	before := fingerprint(t, databases...)
	s.launch()
	for _, dir := range s.dirs[:3] {
		wantText(t, s.waitDriveState(dir, "retired"), "drive reopen")
	}
	wantText(t, s.adminExit(1, "drive", "reopen", s.dirs[0]), "stays retired", "is damaged")
	if !maps.Equal(before, fingerprint(t, databases...)) {
		t.Error("the server changed the database of a retired drive")
	}

	flipBytes(t, logs[0], 200)
	s.adminExit(0, "drive", "reopen", s.dirs[0])
	s.waitOnline(2)

	flipBytes(t, logs[1], 200)
	flipBytes(t, logs[2], 200)
	sums := filepath.Join(databases[2], "ostraka.sums")
	if err := os.Rename(sums, sums+".moved"); err != nil {
		t.Fatal(err)
	}
	s.stop(time.Minute)
	s.start()
	s.waitOnline(3)
	h.check(s, "after a restart")
	wantText(t, s.adminExit(1, "drive", "reopen", s.dirs[2]), "has no recorded checksum")

	// A drive that was replaced in the meantime stays retired, although it is intact.
	old := s.dirs[2] + ".old"
	if err := cmp.Or(os.Rename(s.dirs[2], old), os.Mkdir(s.dirs[2], 0o700)); err != nil {
		t.Fatal(err)
	}
	s.adminExit(0, "heal", "resume")
	s.replaceDrive(s.dirs[2], "--old", "3", "--wait")
	s.stop(time.Minute)
	if err := os.Rename(filepath.Join(old, "meta", "ostraka.sums.moved"), filepath.Join(old, "meta", "ostraka.sums")); err != nil {
		t.Fatal(err)
	}
	s.dirs = append(s.dirs, old)
	s.start()
	wantText(t, s.adminExit(1, "drive", "reopen", old), "was replaced")
}

func TestOnlyDriveReturnsAfterATemporaryReadError(t *testing.T) {
	t.Parallel()
	s, h := startFilled(t, 1)
	s.kill()
	log := newestLog(t, s.dirs[0])
	flipBytes(t, log, 200)
	for _, want := range []string{"is corrupt", "stays retired"} {
		s.launch()
		if waitReadyOrEnd(t, s) {
			t.Fatal("the server started with a damaged log")
		}
		wantText(t, s.log.String(), want, "ostraka salvage")
	}
	flipBytes(t, log, 200)
	s.start()
	h.check(s, "after the read error has disappeared")
}

func TestStandaloneServerDetectsARolledBackDrive(t *testing.T) {
	t.Parallel()
	s, h := startFilled(t, 4)
	s.stop(time.Minute)
	snapshot := s.dirs[0] + ".snapshot"
	copyDir(t, s.dirs[0], snapshot)
	s.start()
	c := newMinioStore(t, s, loadBucket)
	for key := range h.bodies {
		if err := c.del(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		h.gone = append(h.gone, key)
	}
	clear(h.bodies)
	h.hold(s, "second", random(2))
	s.kill()
	s.start() // A crash is not a rollback.
	s.waitOnline(4)
	s.kill()
	if err := cmp.Or(os.RemoveAll(s.dirs[0]), os.Rename(snapshot, s.dirs[0])); err != nil {
		t.Fatal(err)
	}

	lines, messages := salvage(t, -1, append([]string{"--to", t.TempDir()}, s.dirs[:2]...)...)
	wantText(t, messages, "restored from an older copy")
	if i := slices.IndexFunc(lines, func(l salvageLine) bool { return l.Status == "recovered" }); i >= 0 {
		t.Errorf("salvage counted the rolled-back drive toward a quorum: %+v", lines[i])
	}

	for range 2 { // The first start must not hide the rollback from the second.
		s.start()
		wantText(t, s.waitDriveState(s.dirs[0], "quarantined"), "rolled back")
		wantText(t, s.adminExit(1, "drive", "release", s.dirs[0]), "rolled back")
		h.check(s, "with a rolled-back drive")
		s.stop(time.Minute)
	}
}

// With 2+1, replacing one drive loses the objects that have a damaged shard on another.
func TestOldDiskSuppliesShardsAfterAReplacement(t *testing.T) {
	t.Parallel()
	s, h := startFilled(t, 3)
	s.adminExit(0, "drive", "quarantine", "3", "--force")
	old := s.dirs[2] + ".old"
	if err := cmp.Or(os.Rename(s.dirs[2], old), os.Mkdir(s.dirs[2], 0o700)); err != nil {
		t.Fatal(err)
	}
	rot(t, shardtest.OnDisk(s.dirs[0])...)
	_, _, _ = s.ostraka("admin", "drive", "replace", s.dirs[2], "--old", "3", "--force", "--wait") // It fails if it notices the loss.
	c, unreadable := newMinioStore(t, s, loadBucket), 0
	for key := range h.bodies {
		if _, err := c.get(t.Context(), key); err != nil {
			unreadable++
			break
		}
	}
	if unreadable == 0 {
		t.Fatal("all objects are readable without the old disk")
	}

	wantText(t, s.adminExit(2, "drive", "attach", t.TempDir()), "is not a drive of this deployment")
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(s.dirs[0], link); err != nil {
		t.Fatal(err)
	}
	wantText(t, s.adminExit(3, "drive", "attach", link), "is in use")
	before := fingerprint(t, old)
	wantText(t, s.adminExit(0, "drive", "attach", old), "shards of drive 3", "0 damaged, 0 failed")
	h.check(s, "after attaching the old disk")
	s.waitHealed(slices.Sorted(maps.Keys(h.bodies)), time.Minute)
	wantText(t, s.adminExit(0, "drive", "attach", old), ": 0 copied")
	if !maps.Equal(before, fingerprint(t, old)) {
		t.Error("the old disk was changed")
	}
}
