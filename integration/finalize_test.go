package integration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
)

// runs sets the binary for the next start. An empty exe selects the binary under test.
func (s *server) runs(exe string) { s.exe = exe }

// finalization is the part of the info output that is present until the store is finalized.
type finalization struct {
	Waiting []string `json:"waiting"`
	Older   []string `json:"older"`
}

func (s *server) finalization() *finalization {
	s.t.Helper()
	var is [2]struct {
		Finalization *finalization `json:"finalization"`
	}
	for i, command := range []string{"info", "status"} {
		out, stderr, err := s.ostraka("admin", command, "--json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &is[i])
		}
		if err != nil {
			s.t.Fatalf("%s: %v: %s", command, err, stderr)
		}
	}
	if (is[0].Finalization == nil) != (is[1].Finalization == nil) {
		s.t.Errorf("info reports the finalization %+v, but status reports %+v", is[0].Finalization, is[1].Finalization)
	}
	return is[0].Finalization
}

func (s *server) checkAdvisesFinalizing() {
	s.t.Helper()
	if f := s.finalization(); f == nil || len(f.Waiting) == 0 || len(f.Older) != 0 {
		s.t.Errorf("before finalizing, the status is %+v, want pending features and no older nodes", f)
	}
	if out, stderr, err := s.ostraka("admin", "info"); err != nil || !strings.Contains(out, "ostraka admin cluster finalize") {
		s.t.Errorf("info does not advise finalizing: %v: %s%s", err, out, stderr)
	}
}

// ends waits for a process that must fail to start, and returns its output.
func (s *server) ends() string {
	s.t.Helper()
	if !s.proc.ExitsWithin(time.Minute) {
		s.t.Fatalf("the process is still running, but it should have refused to start:\n%s", s.log.Tail())
	}
	var exit *exec.ExitError
	if !errors.As(s.proc.Err, &exit) || exit.ExitCode() <= 0 {
		s.t.Errorf("a process that must not start exited with %v, want a failure", s.proc.Err)
	}
	s.proc = nil
	return s.log.String()
}

// A store created by the previous release runs under this build and can be downgraded until it is
// finalized. After that, the previous release rejects it without damaging it.
func TestServerCanBeDowngradedUntilItIsFinalized(t *testing.T) {
	t.Parallel()
	old := previousRelease.binary(t)
	m := &member{server: newServer(t, 4)}
	m.runs(old)
	m.start()
	body := randomBody(1, 200_000)
	m.makeBucket("old")
	m.put("old", "k", body)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	for round := range 2 {
		m.stop(time.Minute)
		m.runs("")
		m.start()
		bucket, key := fmt.Sprintf("new-%d", round), fmt.Sprintf("k-%d", round)
		m.makeBucket(bucket)
		if err := m.minio().EnableVersioning(ctx, bucket); err != nil {
			t.Fatal(err)
		}
		m.put(bucket, key, body)
		m.checkAdvisesFinalizing()
		m.stop(time.Minute)
		m.runs(old)
		m.start()
		m.get("old", "k", body)
		m.get(bucket, key, body)
		m.put(bucket, key, body[1:])
		m.get(bucket, key, body[1:])
	}

	m.stop(time.Minute)
	m.runs("")
	m.start()
	if out, stderr, err := m.ostraka("admin", "cluster", "finalize", "--json"); err != nil || !strings.Contains(out, `"finalized":true`) && !strings.Contains(out, `"finalized": true`) {
		t.Fatalf("finalize: %v: %s%s", err, out, stderr)
	}
	if f := m.finalization(); f != nil {
		t.Errorf("after finalizing, the status is %+v, want nil", f)
	}
	for range 2 {
		// Finalization is first stored as a command, and after the next start as part of a state.
		m.stop(time.Minute)
		m.runs(old)
		m.log = nil
		m.launch()
		if said := m.ends(); !strings.Contains(said, "upgrade this ") {
			t.Errorf("the previous release does not ask for an upgrade on finalized drives:\n%s", said)
		}
		m.runs("")
		m.start()
		m.get("new-1", "k-1", body[1:])
	}
}

// A new store is finalized from the beginning.
func TestPreviousReleaseRejectsNewDrives(t *testing.T) {
	t.Parallel()
	old := previousRelease.binary(t)
	m := &member{server: start(t, 3)}
	if f := m.finalization(); f != nil {
		t.Errorf("a new store has the finalization status %+v, want nil", f)
	}
	m.makeBucket("bucket")
	m.kill()
	m.runs(old)
	m.log = nil
	m.launch()
	if said := m.ends(); !strings.Contains(said, "upgrade this ") {
		t.Errorf("the previous release does not ask for an upgrade on new drives:\n%s", said)
	}
	m.runs("")
	m.start()
	m.put("bucket", "k", []byte("v"))
}

// formerCluster starts three nodes of an earlier release and stores an object.
func formerCluster(t *testing.T, old string, body []byte) []*member {
	t.Helper()
	return formerClusterOf(t, old, 1, body)
}

// formerClusterOf is like formerCluster, with the given number of drives on each node.
func formerClusterOf(t *testing.T, old string, drives int, body []byte) []*member {
	t.Helper()
	first := newMember(t, "server", drives, nil, "z1", "--expect", "3")
	first.runs(old)
	first.launch()
	all := []*member{first}
	poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
		_, err := os.Stat(first.secret)
		return err
	})
	for _, zone := range []string{"z2", "z3"} {
		m := newMember(t, "server", drives, first, zone)
		m.runs(old)
		m.launch()
		all = append(all, m)
	}
	for _, m := range all {
		poll(t, time.Minute, 50*time.Millisecond, "the first layout", func() error { return m.probe("/-/ready") })
	}
	first.threeVoters(all[1:]...)
	first.makeBucket("bucket")
	first.put("bucket", "k", body)
	return all
}

// becomes restarts a node with another binary.
func (m *member) becomes(exe string) {
	m.t.Helper()
	if m.exe == "" {
		m.stop(time.Minute)
	} else {
		m.kill() // The earlier release does not always shut down when it is the leader.
	}
	m.onlyDrives()
	m.runs(exe)
	m.start()
	m.complete(3)
}

// Until the cluster is finalized, any node can be downgraded, regardless of the other nodes'
// versions.
func TestClusterNodesCanBeDowngraded(t *testing.T) {
	t.Parallel()
	old := previousRelease.binary(t)
	body := randomBody(1, 200_000)
	all := formerCluster(t, old, body)
	written := []string{"bucket"}
	for _, step := range []struct {
		node int
		exe  string
	}{{0, ""}, {1, ""}, {0, old}, {2, ""}, {0, ""}, {2, old}, {1, old}, {0, old}} {
		all[step.node].becomes(step.exe)
		name := fmt.Sprint("step-", len(written))
		all[len(written)%3].makeBucket(name)
		all[step.node].put(name, "k", body)
		written = append(written, name)
		for _, m := range all {
			for _, bucket := range written {
				m.get(bucket, "k", body)
			}
		}
	}
}

// Nodes are upgraded one at a time. The cluster can be finalized once all are upgraded, and then
// rejects older nodes.
func TestAClusterIsFinalizedOnceAllItsNodesAreUpgraded(t *testing.T) {
	t.Parallel()
	old := previousRelease.binary(t)
	body := randomBody(1, 200_000)
	all := formerCluster(t, old, body)

	finalize := func(says ...string) {
		t.Helper()
		out, stderr, err := all[0].ostraka("admin", "cluster", "finalize")
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 3 || slices.ContainsFunc(says, func(s string) bool { return !strings.Contains(stderr, s) }) {
			t.Errorf("finalize exited with %v and printed %q%q, want code 3 and %q", err, out, stderr, says)
		}
	}
	upgrade := func(m *member) { m.becomes("") }
	upgrade(all[0])
	versions := len(all)
	if out, stderr, err := all[0].ostraka("admin", "node", "list", "--json"); err != nil || strings.Count(out, `"version"`) != versions {
		t.Errorf("the node list does not show %d versions: %v: %s%s", versions, err, out, stderr)
	}
	finalize("node z2", "node z3", "older version")
	upgrade(all[1])
	all[1].makeBucket("between")
	all[2].put("between", "k", body)
	finalize("node z3")
	all[2].stop(time.Minute)
	finalize("node z3") // The node might return with the old version.
	all[2].onlyDrives()
	all[2].runs("")
	all[2].start()
	all[0].complete(3)

	// A node that is known to be upgraded may be offline.
	all[2].stop(time.Minute)
	if out, stderr, err := all[0].ostraka("admin", "cluster", "finalize"); err != nil || !strings.Contains(out, "finalized") {
		t.Fatalf("finalize: %v: %s%s", err, out, stderr)
	}
	all[0].makeBucket("after")

	// The node's drives missed the finalization, so the earlier release starts on them. It must
	// neither receive nor change any state.
	all[2].runs(old)
	all[2].log = nil
	all[2].launch()
	poll(t, time.Minute, 100*time.Millisecond, "an older node to log that it needs an upgrade", func() error {
		if said := all[2].log.String(); strings.Contains(said, "upgrade") {
			return nil
		}
		return errors.New(all[2].log.Last(2000))
	})
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if err := all[2].minio().MakeBucket(ctx, "by-the-old", minio.MakeBucketOptions{}); err == nil {
		t.Error("an older node created a bucket in a finalized cluster")
	}
	all[2].kill()
	all[2].runs("")
	all[2].start()
	all[2].complete(3)
	all[2].put("after", "k", body)
	for _, m := range all {
		m.get("bucket", "k", body)
		m.get("between", "k", body)
		m.get("after", "k", body)
	}

	late := newMember(t, "server", 1, all[0], "z4")
	late.runs(old)
	late.launch()
	if said := late.ends(); !strings.Contains(said, "finalized at a newer version") {
		t.Errorf("an older node that joins a finalized cluster does not report the newer version:\n%s", said)
	}
}
