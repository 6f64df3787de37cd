package integration

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The barrier raises a store of a release before the previous one to the previous release's cluster
// version. The images cover the stores of all releases; this test covers what needs a running one.
func TestOldStoreIsRaisedAtTheStart(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, string){
		"only the previous release can return": testBarrierAllowsRollback,
		"1+1 with either drive dead":           testBarrierWithDeadDrive,
		"full drives":                          testBarrierWithFullDrives,
		"lost voters":                          testBarrierAfterRecovery,
		"expanded into a cluster":              testBarrierBeforeBootstrap,
		"dead node":                            testBarrierWithDeadNode,
		"running old node and gateway":         testBarrierWaitsForOldProcesses,
		"unfinalized under previous release":   testBarrierUnderPreviousRelease,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, unsupportedRelease.binary(t))
		})
	}
}

// waitsAtBarrier waits until the process reports an obstacle that contains all the given texts. It
// checks that the process is live, and serves no S3 request.
func (m *member) waitsAtBarrier(texts ...string) {
	m.t.Helper()
	poll(m.t, time.Minute, 100*time.Millisecond, "the barrier's obstacle", func() error {
		err := m.probe("/-/ready")
		if err == nil {
			m.t.Fatalf("the process is ready:\n%s", m.log.Tail())
		}
		return containsAll(err.Error(), texts)
	})

	if err := m.probe("/-/live"); err != nil {
		m.t.Errorf("at the barrier: %v", err)
	}
	if err := m.probe("/bucket/k"); err == nil || !strings.Contains(err.Error(), http.StatusText(http.StatusServiceUnavailable)) {
		m.t.Errorf("an S3 request at the barrier returned %v, want 503", err)
	}
	out, stderr, err := m.ostraka("doctor", "--json")
	if missing := containsAll(out, texts); missing != nil || err == nil {
		m.t.Errorf("the doctor at the barrier: %v, %v: %s", err, missing, stderr)
	}
}

func containsAll(text string, parts []string) error {
	for _, part := range parts {
		if !strings.Contains(text, part) {
			return fmt.Errorf("%q is missing from: %s", part, text)
		}
	}
	return nil
}

// relaunch stops the process, and launches another binary with a new log.
func (m *member) relaunch(exe string) {
	m.t.Helper()
	m.stop(time.Minute)
	m.runs(exe)
	m.log = nil
	m.launch()
}

// oldServer starts a standalone server of an old release, and stores an object.
func oldServer(t *testing.T, old string, drives int, body []byte) *member {
	t.Helper()
	m := &member{server: newServer(t, drives)}
	m.runs(old)
	m.start()
	m.makeBucket("bucket")
	m.put("bucket", "k", body)
	return m
}

func testBarrierAllowsRollback(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	m := oldServer(t, old, 3, body)

	m.relaunch("")
	m.waitReady()
	m.checkAdvisesFinalizing() // This release's own formats still wait.
	m.put("bucket", "new", body)

	m.relaunch(old)
	if said := m.ends(); !strings.Contains(said, "upgrade this ") {
		t.Errorf("the old release does not ask for an upgrade:\n%s", said)
	}

	m.runs(previousRelease.binary(t))
	m.start()
	if f := m.finalization(); f != nil {
		t.Errorf("the previous release reports %+v, want a finalized store", f)
	}
	m.get("bucket", "k", body)
	m.get("bucket", "new", body)
}

// Of two drives, only one has a voter. Without it, the operator must recover the control plane.
func testBarrierWithDeadDrive(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	recoveries := 0
	for dead := range 2 {
		m := oldServer(t, old, 2, body)
		m.stop(time.Minute)
		m.takeDrive(dead)
		m.runs("")
		m.launch()

		var notReady error
		poll(t, time.Minute, 100*time.Millisecond, "readiness, or the advice to recover", func() error {
			if notReady = m.probe("/-/ready"); notReady == nil {
				return nil
			}
			return containsAll(notReady.Error(), []string{"admin recover"})
		})
		if notReady != nil {
			recoveries++
			m.waitsAtBarrier("no leader", "admin recover")
			m.adminExit(0, "recover", "--yes")
			m.waitReady()
		}
		m.get("bucket", "k", body)
		m.makeBucket("after")
	}
	if recoveries != 1 {
		t.Errorf("%d of the two drives needed a recovery, want 1", recoveries)
	}
}

// Another file has taken all the free space.
func testBarrierWithFullDrives(t *testing.T, old string) {
	needMounts(t)
	body := randomBody(1, 200_000)
	m := &member{server: newServer(t, 3)}
	for i := range m.dirs {
		m.onTmpfs(t, i, 512*mib)
	}
	m.runs(old)
	m.start()
	m.makeBucket("bucket")
	m.put("bucket", "k", body)
	m.stop(time.Minute)
	for i := range m.dirs {
		m.stuff(i)
	}
	m.runs("")
	m.launch()
	wantText(t, m.ends(), "free some space")

	// With a little space, the drives open, but accept no objects. The failed start has changed nothing.
	for _, dir := range m.dirs {
		name := filepath.Join(dir, stuffingName)
		info, err := os.Stat(name)
		if err == nil {
			err = os.Truncate(name, info.Size()-16*mib)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	m.runs(old)
	m.start()
	m.relaunch("")
	m.waitReady()
	wantText(t, m.log.String(), "the cluster version was raised")
	m.waitState(time.Minute, len(m.dirs), "full")
	m.get("bucket", "k", body)
}

// Two of three nodes are lost, so the last one has no leader until the operator recovers it.
func testBarrierAfterRecovery(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	all := formerCluster(t, old, body)
	for _, m := range all {
		m.kill()
		m.onlyDrives()
		m.runs("")
	}

	survivor := all[0]
	survivor.log = nil
	survivor.launch()
	survivor.waitsAtBarrier("no leader", "admin recover")
	survivor.adminExit(3, "recover", "--yes")
	survivor.adminExit(0, "recover", "--yes", "--lost", "z2", "--lost", "z3")
	poll(t, time.Minute, 100*time.Millisecond, "the barrier to pass", func() error {
		return containsAll(survivor.log.String(), []string{"the cluster version was raised"})
	})

	startDegraded(t, all[1:])
	survivor.waitReady()
	survivor.get("bucket", "k", body)
}

func testBarrierBeforeBootstrap(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	first := newMember(t, "server", 2, nil, "z1")
	inCluster := first.args
	first.args = nil
	first.runs(old)
	first.start()
	first.makeBucket("bucket")
	first.put("bucket", "k", body)

	first.args = inCluster
	first.relaunch("")
	first.waitReady()
	gateway := newMember(t, "gateway", 0, first, "z2")
	gateway.start()
	gateway.get("bucket", "k", body)
}

func testBarrierWithDeadNode(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	all := formerCluster(t, old, body)
	for _, m := range all {
		m.kill()
		m.onlyDrives()
		m.runs("")
	}

	dead := all[0]
	live := all[1:]
	startDegraded(t, live)
	live[0].makeBucket("after")
	live[1].put("after", "k", body)
	live[0].get("bucket", "k", body)

	// The dead node's drives have missed the change, so the old release starts on them.
	dead.runs(old)
	dead.log = nil
	dead.launch()
	poll(t, time.Minute, 100*time.Millisecond, "the old node to log that it needs an upgrade", func() error {
		return containsAll(dead.log.String(), []string{"upgrade"})
	})

	dead.kill()
	dead.runs("")
	dead.start()
	dead.complete(3)
	dead.get("after", "k", body)
}

func testBarrierWaitsForOldProcesses(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	all := formerCluster(t, old, body)
	gateway := newMember(t, "gateway", 0, all[0], "gw")
	gateway.runs(old)
	gateway.start()
	for _, m := range all {
		m.onlyDrives()
	}

	// The old nodes continue as if the upgraded one had failed, and it can return to their release.
	all[2].relaunch("")
	all[2].waitsAtBarrier("node z1", "node z2", "gateway gw")
	if out := all[2].adminExit(3, "recover", "--yes"); !strings.Contains(out, "node z1") {
		t.Errorf("the rejected recovery does not name the old node: %s", out)
	}
	all[0].makeBucket("during")
	gateway.put("during", "k", body)
	all[2].relaunch(old)
	all[2].waitReady()
	all[2].complete(4)
	all[2].get("during", "k", body)

	// An upgraded majority waits too, for a node and also for a gateway.
	all[0].relaunch("")
	all[1].relaunch("")
	all[0].waitsAtBarrier("node z3", "gateway gw")
	all[2].relaunch("")
	for _, m := range all {
		m.waitsAtBarrier("is still running on gateway gw")
		if strings.Contains(m.log.String(), "the cluster version was raised") {
			t.Fatalf("the cluster version was raised under an old process:\n%s", m.log.Tail())
		}
	}

	gateway.kill()
	for _, m := range all {
		m.waitReady()
	}
	gateway.runs("")
	gateway.start()
	for _, m := range append(all, gateway) {
		m.get("bucket", "k", body)
		m.get("during", "k", body)
	}
}

// The previous release runs a store that was never finalized. The first upgraded node raises it while
// the other nodes keep serving, and an upgraded gateway waits for that.
func testBarrierUnderPreviousRelease(t *testing.T, old string) {
	body := randomBody(1, 200_000)
	previous := previousRelease.binary(t)
	all := formerCluster(t, old, body)
	for _, m := range all {
		m.kill()
		m.onlyDrives()
		m.runs(previous)
	}
	startDegraded(t, all)
	gateway := newMember(t, "gateway", 0, all[0], "gw")
	gateway.launch()
	gateway.waitsAtBarrier("only a storage node")

	all[1].relaunch("")
	all[1].waitReady()
	gateway.waitReady()
	if f := all[0].finalization(); f != nil {
		t.Errorf("the previous release reports %+v, want a finalized store", f)
	}
	gateway.put("bucket", "new", body)
	all[0].get("bucket", "new", body)
	all[1].get("bucket", "k", body)
}
