//go:build linux || darwin

package simulation

import (
	"strings"
	"testing"
	"time"
)

func TestWideningOntoAFullDiskIsRejected(t *testing.T) {
	simulateCluster(t, func(l *liveness) []func() {
		create := func() {
			l.createShape(simShape{nodes: 1, drives: 1, data: 1})
			l.write(disasterKeys / 2)
			l.joinNode()
		}
		reject := func() {
			l.fs.fullDir.Store(&l.disks[1].path)
			time.Sleep(10 * time.Second)
			code, _, stderr := l.command(l.anyMachine(), "admin", "layout", "plan", "--profile", "1+1")
			if code == 0 || !strings.Contains(stderr, "drive 2 needs about") {
				l.failf("planning exits with %d: %s", code, stderr)
			}
		}
		accept := func() {
			l.fs.fullDir.Store(nil)
			time.Sleep(10 * time.Second)
			l.mustRun("layout", "plan", "--profile", "1+1")
		}
		return []func(){create, reject, accept}
	})
}
