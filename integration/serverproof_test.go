package integration

import "testing"

// An attacker can fill the drives. After a restart, the owner must still be able to prove access to the
// server, and to free the space by disabling the window.
func TestProofOfAccessWorksOnFullDrives(t *testing.T) {
	needMounts(t)
	t.Parallel()
	s := newServer(t, 1, "--shutdown-delay", "0s")
	s.withTestLimits()
	s.onTmpfs(t, 0, 96*mib)
	s.start()
	o := &runbookOperator{t: t, s: s}
	o.createStrictBucket("vault")
	h := &held{t: t, bodies: map[string][]byte{}}
	if err := h.fill(newAWSStore(t, s, "vault"), "junk", random(1), func() bool { return false }); err == nil {
		t.Fatal("the drive is not full")
	}

	s.kill()
	s.launch()
	o.run("ostraka admin undo-window disable vault --immediately --yes")
	wantText(t, s.adminExit(0, "undo-window", "list"), "no bucket has an undo window")
}
