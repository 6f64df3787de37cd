package integration

import (
	"context"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

// One person's way through the web console, in a real browser: console/web/test/console.test.mjs
// has the steps.
func TestTheWebConsoleInABrowser(t *testing.T) {
	t.Parallel()
	const dir = "../console/web"
	if exec.Command("node", "-e", "process.exit(parseInt(process.versions.node) < 20 ? 1 : 0)").Run() != nil {
		lacking(t, "the web console in a browser needs Node 20 or later on PATH")
	}
	if found, _ := filepath.Glob(dir + "/node_modules/playwright-core/package.json"); found == nil {
		lacking(t, "the web console in a browser needs the packages of console/web (make console)")
	}
	if browserPath() == "" {
		lacking(t, "the web console in a browser needs chromium, and there is none on PATH (apt-get install chromium)")
	}
	binary, err := filepath.Abs(*exe)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), 25*time.Minute)
	defer stop()
	cmd := exec.CommandContext(ctx, "node", "test/console.test.mjs", binary)
	cmd.Dir = dir
	cmd.SysProcAttr = harness.KillWithParent(&syscall.SysProcAttr{Setpgid: true})
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // the browser and the server, too
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out) // the script limits its output
	} else {
		t.Logf("%s", out)
	}
}
