package integration

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// All directories of a test are on one disk, so servers with metadata directories need this flag.
const acceptRisk = "--accept-metadata-risk"

// metadataDirs creates n metadata directories, and returns them with the flag that lists them.
func metadataDirs(t *testing.T, n int) (dirs []string, flag string) {
	t.Helper()
	base := t.TempDir()
	for i := range n {
		dirs = append(dirs, filepath.Join(base, fmt.Sprint("ssd", i+1)))
		if err := os.Mkdir(dirs[i], 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dirs, fmt.Sprintf("--metadata-dir=%s/ssd{1...%d}", base, n)
}

// moveMetadata runs `ostraka move-metadata` on the server's drives, and checks its exit code and
// output.
func (s *server) moveMetadata(code int, says string, args ...string) {
	s.t.Helper()
	out, stderr, err := s.ostraka(slices.Concat([]string{"move-metadata"}, args, s.dirs)...)
	got := 0
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		got = exit.ExitCode()
	} else if err != nil {
		s.t.Fatal(err)
	}
	if got != code || !strings.Contains(out+stderr, says) {
		s.t.Fatalf("move-metadata %q: exit code %d, want %d and %q:\n%s%s", args, got, code, says, out, stderr)
	}
}

// waitReason waits until drive i is offline with a reason that contains the given text.
func (s *server) waitReason(i int, says string) {
	s.t.Helper()
	poll(s.t, time.Minute, 200*time.Millisecond, "the drive to be offline", func() error {
		all, err := s.drives()
		if d := all[s.dirs[i]]; err == nil && (d.State == "online" || !strings.Contains(d.Reason, says)) {
			err = fmt.Errorf("got %+v, want %q", d, says)
		}
		return err
	})
}

func TestStoreWithMetadataDirectories(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ssds, flag := metadataDirs(t, 4)
	m := &member{server: newServer(t, 4, flag)}
	m.refusedWith(t, nil, "would lose data", acceptRisk)
	m.args = append(m.args, acceptRisk)
	m.start()
	m.makeBucket("bucket")
	small, large := randomBody(1, 1000), randomBody(2, 300_000)
	m.put("bucket", "small", small)
	for i, ssd := range ssds {
		got := names(t, ssd)
		if len(got) != 1 || !strings.HasPrefix(got[0], fmt.Sprintf("drive-%d-", i+1)) || slices.Contains(names(t, m.dirs[i]), "meta") {
			t.Fatalf("%s contains %q, and its drive %q", ssd, got, names(t, m.dirs[i]))
		}
	}
	if out, stderr, err := m.ostraka("admin", "drive", "list"); err != nil || !strings.Contains(out, ssds[3]) {
		t.Errorf("drive list does not show the metadata: %v: %s%s", err, out, stderr)
	}
	if free, err := m.metric("ostraka_drive_metadata_free_bytes"); err != nil || free == 0 {
		t.Errorf("free space of the metadata directories: %v, %v", free, err)
	}

	// A metadata disk disappears and returns.
	must(os.Rename(ssds[0], ssds[0]+".away"))
	m.waitReason(0, "mount the metadata disk")
	must(os.Rename(ssds[0]+".away", ssds[0]))
	m.waitOnline(4)

	// A metadata disk is restored from an older copy, and its drive is replaced.
	m.stop(time.Minute)
	must(os.CopyFS(ssds[1]+".old", os.DirFS(ssds[1])))
	m.start()
	m.put("bucket", "large", large)
	m.kill()
	must(errors.Join(os.RemoveAll(ssds[1]), os.Rename(ssds[1]+".old", ssds[1])))
	m.start()
	m.waitReason(1, "is older than the drive")
	m.get("bucket", "large", large)
	must(errors.Join(os.RemoveAll(m.dirs[1]), os.Mkdir(m.dirs[1], 0o755)))
	poll(t, time.Minute, 500*time.Millisecond, "the replacement to start", func() error {
		if _, stderr, err := m.ostraka("admin", "drive", "replace", m.dirs[1], "--old", "2", "--yes", "--no-wait"); err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
	m.waitHealthy(2 * time.Minute)
	if got := names(t, ssds[1]); len(got) != 2 || !strings.HasPrefix(got[1], "drive-5-") {
		t.Errorf("after the replacement, %s contains %q", ssds[1], got)
	}

	// The risk is checked at every start.
	m.stop(time.Minute)
	m.args = []string{flag}
	m.refusedWith(t, nil, "would lose data")

	m.moveMetadata(0, "moved the metadata back", flag, "--back")
	m.args = nil
	m.start()
	m.waitOnline(4)
	m.get("bucket", "small", small)
	m.get("bucket", "large", large)
}

func TestMetadataMoveIsCheckedAndRepeatable(t *testing.T) {
	t.Parallel()
	ssds, flag := metadataDirs(t, 2)
	m := &member{server: start(t, 4)}
	body := randomBody(1, 200_000)
	m.makeBucket("bucket")
	m.put("bucket", "key", body)
	m.moveMetadata(3, "is in use", flag, acceptRisk)
	m.stop(time.Minute)
	m.moveMetadata(3, "would lose data", flag)
	if got := names(t, ssds[0]); len(got) > 0 {
		t.Fatalf("rejected moves left %q", got)
	}
	m.moveMetadata(0, "moved the metadata to "+ssds[1], flag, acceptRisk)
	m.moveMetadata(0, "is already in "+ssds[1], flag, acceptRisk)

	m.args = []string{flag, acceptRisk}
	m.start()
	m.waitOnline(4)
	m.get("bucket", "key", body)
}

func TestPlanIsRejectedIfAMetadataDiskWouldLoseData(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 3, nil, "z1", "--profile", "2+1")
	first.start()
	ssds, flag := metadataDirs(t, 1)
	second := newMember(t, "server", 3, first, "z2", flag)
	second.start()
	// The new node's drives are all on one disk, which may hold one member of each partition.
	plan := func(args ...string) error {
		if _, stderr, err := first.ostraka(append([]string{"admin"}, args...)...); err != nil {
			return errors.New(stderr)
		}
		return nil
	}
	drain := []string{"layout", "plan", "--drain-node", "z1"}
	poll(t, time.Minute, 200*time.Millisecond, "the plan to be rejected", func() error {
		if err := plan(drain...); err == nil || !strings.Contains(err.Error(), "of node z2") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	if got := names(t, ssds[0]); len(got) != 3 {
		t.Errorf("the metadata directory of the new node contains %q", got)
	}
	if err := plan("layout", "plan"); err != nil {
		t.Errorf("a plan that uses both nodes: %v", err)
	}
	second.stop(time.Minute)
	second.args = append(second.args, acceptRisk)
	second.start()
	poll(t, time.Minute, 200*time.Millisecond, "the plan to be accepted", func() error { return plan(drain...) })
}
