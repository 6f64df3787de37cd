package integration

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const acceptUpgradeRisks = "--accept-upgrade-risks"

// Raising a store from cluster version 2 would let a stored policy allow replicas. Every way to raise
// it stops, and offers a way on.
func TestHarmfulUpgradeNeedsACorrectionOrConsent(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*testing.T, *member){
		"corrected": testRiskIsCorrected,
		"accepted":  testRiskIsAccepted,
		"restore":   testRiskOfRestore,
		"repair":    testRiskOfRepair,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, serverWithRiskyPolicy(t))
		})
	}
}

// serverWithRiskyPolicy runs the previous release on a store of cluster version 2.
func serverWithRiskyPolicy(t *testing.T) *member {
	im, dir := openImage(t, imageDir+"/v6-one.tar.gz")
	m := im.processes(t, dir)[0]
	m.runs(previousRelease.binary(t))
	m.start()
	m.makeBucket("risky")
	m.put("risky", "k", []byte("data"))

	const policy = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": "123456789012"},
		"Action": "s3:ReplicateObject", "Resource": "arn:aws:s3:::risky/*"}]}`
	if status, body := m.sendAs(rootCredentials, "s3", http.MethodPut, "/risky?policy", policy); status/100 != 2 {
		t.Fatalf("storing the policy: %d %s", status, body)
	}
	return m
}

func testRiskIsCorrected(t *testing.T, m *member) {
	m.relaunch("")
	m.waitsAtBarrier("s3:Replicate*", acceptUpgradeRisks)
	diagnosis, _, _ := m.ostraka("doctor") // It exits with an error code.
	wantText(t, diagnosis, "policy of bucket risky")

	m.relaunch(previousRelease.binary(t))
	m.waitReady()
	if m.finalization() == nil {
		t.Error("the cluster version was raised")
	}
	m.wantS3(rootCredentials, "DELETE /risky?policy", "")
	m.relaunch("")
	m.waitReady()
	m.get("risky", "k", []byte("data"))
}

func testRiskIsAccepted(t *testing.T, m *member) {
	m.args = append(m.args, acceptUpgradeRisks)
	m.relaunch("")
	m.waitReady()
	wantText(t, m.log.String(), "policy of bucket risky")
	m.get("risky", "k", []byte("data"))
}

func testRiskOfRestore(t *testing.T, m *member) {
	file := m.backup()
	m.stop(time.Minute)
	m.runs("")
	restore := []string{"restore", "--replace", "--drive", m.dirs[0]}
	wantText(t, m.adminExit(3, append(restore, file)...), "policy of bucket risky", acceptUpgradeRisks)

	// Without the backup, only the server can see the policy.
	m.adminExit(0, restore...)
	m.launch()
	wantText(t, m.ends(), "nothing was restored", "policy of bucket risky", acceptUpgradeRisks)

	m.adminExit(0, append(restore, file, acceptUpgradeRisks)...)
	m.start()
	m.get("risky", "k", []byte("data"))
}

func testRiskOfRepair(t *testing.T, m *member) {
	m.stop(time.Minute)
	m.runs("")
	tables, err := filepath.Glob(filepath.Join(m.dirs[1], "meta", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatalf("the tables are %v: %v", tables, err)
	}
	for _, table := range tables {
		if err := os.Truncate(table, 10); err != nil {
			t.Fatal(err)
		}
	}

	repair := append([]string{"repair", "--yes"}, m.dirs...)
	_, stderr, _ := m.ostraka(repair...)
	wantText(t, stderr, "nothing was repaired", "policy of bucket risky", acceptUpgradeRisks)
	if out, stderr, err := m.ostraka(append(repair, acceptUpgradeRisks)...); err != nil {
		t.Fatalf("repair: %v: %s%s", err, out, stderr)
	}
	m.start()
	m.get("risky", "k", []byte("data"))
}
