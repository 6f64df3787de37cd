package integration

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// copyDir copies a drive, like a disk snapshot.
func copyDir(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("copying %s: %v: %s", from, err, out)
	}
}

// copied returns a new member with copies of m's drives and different addresses, like a cloned
// machine.
func (m *member) copied(t *testing.T) *member {
	t.Helper()
	c := newMember(t, "server", 0, nil, "copy")
	c.onlyDrives()
	for _, dir := range m.dirs {
		to := t.TempDir() + "/d"
		copyDir(t, dir, to)
		c.dirs = append(c.dirs, to)
	}
	return c
}

// restarted stops and starts a member, so that it has restarted once since it joined.
func (m *member) restarted(via *member) {
	m.t.Helper()
	m.stop(time.Minute)
	m.onlyDrives()
	m.start()
	via.complete(3)
}

// A cloned node cannot act as the original, regardless of start order and of whether the original
// is running. No acknowledged write is lost.
func TestClonedNodeIsRejected(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	first, original := all[0], all[2]
	before, after := randomBody(1, 100_000), randomBody(2, 100_000)
	first.makeBucket("bucket")
	first.put("bucket", "k", before)
	original.restarted(first)
	original.stop(time.Minute)
	stopped, older, last := original.copied(t), original.copied(t), original.copied(t)
	original.start()
	first.complete(3)
	first.put("bucket", "k", after) // The copies do not have this write.

	refuse := func(c *member, says string) {
		t.Helper()
		c.launch()
		if said := c.ends(); !strings.Contains(said, says) {
			t.Errorf("the cloned node's output does not contain %q:\n%s", says, said)
		}
	}
	refuse(stopped, "has started since") // The original is running with a newer start number.
	for _, m := range all {
		// Copies of running nodes, including the leader, have the same start number.
		running := m.copied(t)
		running.args = append(running.args, "--join", first.node, "--cluster-secret-file", first.secret)
		refuse(running, "is already running")
	}
	for _, m := range all {
		m.get("bucket", "k", after)
	}
	if out, stderr, err := first.ostraka("admin", "node", "list"); err != nil || !strings.Contains(out+stderr, "a copy of node z3") {
		t.Errorf("node list does not report the clone: %v: %s%s", err, out, stderr)
	}
	if out, stderr, err := first.ostraka("admin", "info"); err != nil || !strings.Contains(out, "a copy of node z3") {
		t.Errorf("info does not report the clone: %v: %s%s", err, out, stderr)
	}

	original.stop(time.Minute)
	refuse(older, "has started since")
	original.start()
	first.complete(3)
	original.get("bucket", "k", after)

	// The original is lost permanently, and the operator readmits a copy.
	original.kill()
	if _, stderr, err := first.ostraka("admin", "node", "readmit", "z3"); err != nil {
		t.Errorf("readmit: %v: %s", err, stderr)
	}
	// A copy can have shards that are newer than its database.
	unlisted := last.dirs[0] + "/shards/00/" + strings.Repeat("0", 31) + "1.0.0"
	if err := os.WriteFile(unlisted, randomBody(3, 3*4096), 0o600); err != nil {
		t.Fatal(err)
	}
	last.start()
	first.complete(3)
	last.get("bucket", "k", after)
	if _, err := os.Stat(unlisted); err != nil {
		t.Errorf("the readmitted node has removed a shard that its database does not list: %v", err)
	}
}

// outOfService waits until the given number of drives are out of service because they were rolled
// back.
func (m *member) outOfService(drives int) {
	m.t.Helper()
	poll(m.t, time.Minute, 200*time.Millisecond, "the rolled-back drives to be out of service", func() error {
		out, stderr, err := m.ostraka("admin", "drive", "list", "--json")
		if n := strings.Count(out, "was rolled back"); err != nil || n < drives {
			return fmt.Errorf("%d of %d: %v: %s%s", n, drives, err, out, stderr)
		}
		return nil
	})
}

// awaitLostWrites waits until the doctor reports WRITES_LOST, or no longer does.
func (m *member) awaitLostWrites(want bool) {
	m.t.Helper()
	poll(m.t, time.Minute, 200*time.Millisecond, fmt.Sprint("the presence of WRITES_LOST to be ", want), func() error {
		out, stderr, err := m.ostraka("doctor", "--json") // A finding causes an exit code.
		if !json.Valid([]byte(out)) || strings.Contains(out, `"WRITES_LOST"`) != want {
			return fmt.Errorf("%v: %s%s", err, out, stderr)
		}
		return nil
	})
}

// renewed force-removes a member's drives and waits until they are rebuilt.
func (m *member) renewed(drives ...string) {
	m.t.Helper()
	for _, dir := range drives {
		if err := os.RemoveAll(dir); err != nil {
			m.t.Fatal(err)
		}
		if err := os.Mkdir(dir, 0o755); err != nil {
			m.t.Fatal(err)
		}
		m.replaceDrive(dir, "--no-wait")
	}
	poll(m.t, 2*time.Minute, 500*time.Millisecond, "the drives to be rebuilt", func() error {
		out, stderr, err := m.ostraka("admin", "info", "--json")
		var info struct {
			Replacing int `json:"replacements"`
		}
		if err == nil {
			err = json.Unmarshal([]byte(out), &info)
		}
		if err != nil || info.Replacing > 0 {
			return fmt.Errorf("%d are not: %v%s", info.Replacing, err, stderr)
		}
		return nil
	})
}

// A drive that was rolled back, on its own or with its whole machine, is missing acknowledged
// writes. It is treated as lost and rebuilt.
func TestRolledBackDriveIsRebuilt(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	first, node := all[0], all[2]
	before, after := randomBody(1, 100_000), randomBody(2, 100_000)
	first.makeBucket("bucket")
	first.put("bucket", "k", before)
	node.restarted(first)

	// One drive.
	node.stop(time.Minute)
	image := t.TempDir() + "/d"
	copyDir(t, node.dirs[0], image)
	node.start()
	first.complete(3)
	first.put("bucket", "k", after)
	node.stop(time.Minute)
	if err := os.RemoveAll(node.dirs[0]); err != nil {
		t.Fatal(err)
	}
	copyDir(t, image, node.dirs[0])
	node.start()
	node.outOfService(1)
	for _, m := range all {
		m.get("bucket", "k", after)
	}
	node.renewed(node.dirs[0])
	first.complete(3)

	// Snapshot the whole machine while it runs. The node does not restart before the rollback, and
	// is not running during it.
	machine := node.copied(t)
	first.put("bucket", "k", before)
	node.stop(time.Minute)
	node.dirs = machine.dirs
	node.start()
	node.outOfService(2)
	for _, m := range all {
		m.get("bucket", "k", before)
	}
	node.stop(time.Minute)
	node.start() // A restart changes nothing.
	node.outOfService(2)
	if out, stderr, err := node.ostraka("admin", "drive", "release", node.dirs[1]); err == nil || !strings.Contains(stderr, "rolled back") {
		t.Errorf("releasing a rolled-back drive returned %v, want a rejection: %s%s", err, out, stderr)
	}
	for _, command := range [][]string{{"node", "readmit", "z3"}, {"drive", "reopen", node.dirs[1]}} {
		// The operator accepts the drive as it is.
		if out, stderr, err := node.ostraka(append([]string{"admin"}, command...)...); err != nil {
			t.Errorf("%q: %v: %s%s", command, err, out, stderr)
		}
	}
	first.awaitLostWrites(true)
	if out, stderr, err := node.ostraka("admin", "drive", "release", node.dirs[1]); err != nil {
		t.Errorf("acknowledging the lost writes: %v: %s%s", err, out, stderr)
	}
	first.awaitLostWrites(false)
	node.renewed(node.dirs[0])
	first.complete(3)
	for _, m := range all {
		m.get("bucket", "k", before)
	}
}

// Without a leader, a node cannot find out whether it is a clone. It keeps running, because the
// other nodes might need it, and exits once a leader is elected. Until then it takes no part in
// writes.
func TestCloneThatStartedWithoutALeaderExits(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	first, original := all[0], all[2]
	before, after := randomBody(1, 100_000), randomBody(2, 100_000)
	first.makeBucket("bucket")
	first.put("bucket", "k", before)
	original.restarted(first)
	original.stop(time.Minute)
	twin := original.copied(t)
	original.start()
	first.complete(3)
	first.put("bucket", "k", after)
	for _, m := range all[:2] {
		m.stop(time.Minute)
		m.onlyDrives()
	}
	twin.launch()
	poll(t, time.Minute, 100*time.Millisecond, "the clone to continue", func() error {
		if strings.Contains(twin.log.String(), "failed to register this start") {
			return nil
		}
		return os.ErrNotExist
	})
	for _, m := range all[:2] {
		m.launch()
	}
	if said := twin.ends(); !strings.Contains(said, "has started since") {
		t.Errorf("the clone exited with\n%s", said)
	}
	for _, m := range all {
		m.waitReady()
		m.complete(3)
		m.get("bucket", "k", after)
	}
	first.put("bucket", "k", before)
	original.get("bucket", "k", before)
}
