package integration

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// awaitAdminText waits until the output of an admin command contains the text.
func (s *server) awaitAdminText(text string, args ...string) {
	s.t.Helper()
	poll(s.t, 3*time.Minute, 500*time.Millisecond, fmt.Sprintf("admin %q to print %q", args, text), func() error {
		out, stderr, err := s.ostraka(append([]string{"admin"}, args...)...)
		if !strings.Contains(out+stderr, text) {
			return errors.Join(err, errors.New(out+stderr))
		}
		return nil
	})
}

func wantUnusedSpare(t *testing.T, dir string) {
	t.Helper()
	if files := names(t, dir); len(files) > 0 {
		t.Fatalf("the spare contains %q, want it to be empty", files)
	}
}

func TestHotSparesReplaceTwoFailedDrives(t *testing.T) {
	t.Parallel()
	spares := []string{t.TempDir(), t.TempDir()}
	s := newServer(t, 4, "--spare", strings.Join(spares, ","), "--spare-after", "1s")
	s.start()
	wantText(t, s.adminExit(0, "drive", "list"), "hot spare")
	m, body := &member{server: s}, randomBody(1, mib)
	m.makeBucket(loadBucket)
	m.put(loadBucket, "key", body)
	s.waitHealed([]string{"key"}, time.Minute)

	s.runAdmin("heal", "pause")
	s.takeDrive(2)
	s.takeDrive(3)
	s.awaitAdminText("drive 4 has failed, and cannot be replaced with a hot spare yet: healing is paused", "info", "--json")
	wantUnusedSpare(t, spares[0])
	s.runAdmin("heal", "resume")
	s.waitHealthy(5 * time.Minute)

	// After a restart, the former spares alone must serve the object.
	s.stop(time.Minute)
	s.start()
	s.takeDrive(0)
	s.takeDrive(1)
	s.waitOnline(2)
	m.get(loadBucket, "key", body)
}

// The object has the profile 2+1, so it depends on the failed drive while another shard is damaged.
func TestHotSpareAndOperatorWaitForTheSafetyCheck(t *testing.T) {
	t.Parallel()
	spare := t.TempDir()
	s := newServer(t, 3, "--spare", spare, "--spare-after", "1s")
	s.start()
	m, body := &member{server: s}, randomBody(1, mib)
	m.makeBucket(loadBucket)
	m.put(loadBucket, "key", body)
	s.waitHealed([]string{"key"}, time.Minute)
	s.runAdmin("heal", "pause")
	for _, files := range s.shardFiles() {
		rot(t, files[0])
	}
	s.runAdmin("scrub", "start")
	s.awaitAdminText("1 record might be unreadable without drive 3", "drive", "quarantine", "3", "--dry-run", "--json")

	s.takeDrive(2)
	s.waitOnline(2)
	s.awaitAdminText("1 record might be unreadable without drive 3", "drive", "replace", spare, "--dry-run", "--json")
	s.adminExit(3, "drive", "replace", spare)
	s.runAdmin("heal", "resume")
	s.awaitAdminText("1 record might be unreadable without drive 3", "info", "--json")
	wantUnusedSpare(t, spare)

	s.returnDrive(2)
	s.waitOnline(3)
	if got, err := newMinioStore(t, s, loadBucket).get(t.Context(), "key"); err != nil || !bytes.Equal(got, body) {
		t.Errorf("after drive 3 returned, read %d of %d bytes: %v", len(got), len(body), err)
	}
}

// Four nodes have one drive each. Writes of multi-chunk objects keep the repair lists from becoming empty.
func TestHotSpareInAClusterUnderWrites(t *testing.T) {
	t.Parallel()
	var all []*member
	var spares []string
	for i := range 4 {
		spares = append(spares, t.TempDir())
		args := append([]string{"--spare", spares[i], "--spare-after", "1s"}, loadArgs...)
		if i == 0 {
			all = append(all, newMember(t, "server", 1, nil, "z0", append(args, "--expect", "4", "--profile", "2+2")...))
		} else {
			all = append(all, newMember(t, "server", 1, all[0], fmt.Sprint("z", i), args...))
		}
		all[i].withTestLimits()
		all[i].launch()
		poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
			_, err := os.Stat(all[0].secret)
			return err
		})
	}
	for _, m := range all {
		poll(t, 3*time.Minute, 50*time.Millisecond, "the cluster to be ready", func() error { return m.probe("/-/ready") })
	}
	first, failing := all[0], all[3]
	first.threeVoters(all[1:]...)
	first.makeBucket(loadBucket)
	c, body := newMinioStore(t, first.server, loadBucket), randomBody(1, 2*mib)
	first.put(loadBucket, "before", body)
	first.runAdmin("heal", "pause")
	failing.takeDrive(0)
	failing.awaitAdminText("healing is paused", "info", "--json")

	// Each attempt adds an object that cannot be repaired until the drive is replaced.
	keys := []string{"before"}
	poll(t, 5*time.Minute, 200*time.Millisecond, "the spare to be formatted", func() error {
		key := fmt.Sprint("during-", len(keys))
		if err := c.put(t.Context(), key, body); err != nil {
			return err
		}
		if keys = append(keys, key); len(keys) == 4 {
			first.runAdmin("heal", "resume")
		}
		if len(names(t, spares[3])) == 0 {
			return errors.New("the spare is empty")
		}
		return nil
	})
	first.waitHealthy(5 * time.Minute)

	all[1].kill()
	first.awaitAdminText("is offline", "heal", "status", "--json")
	for _, key := range keys {
		first.get(loadBucket, key, body)
	}
	if out := first.adminExit(0, "info", "--json"); strings.Contains(out, "hot spare") {
		t.Errorf("the drive of an unreachable node waits for a spare: %s", out)
	}
	for _, dir := range spares[:3] {
		wantUnusedSpare(t, dir)
	}
}
