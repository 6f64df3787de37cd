package integration

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

const consoleDir = "../console/web"

// TestTheWebConsoleInABrowser runs each script console/web/test/*.test.mjs. A script starts its own
// server and browser.
func TestTheWebConsoleInABrowser(t *testing.T) {
	t.Parallel()
	scripts, err := filepath.Glob(consoleDir + "/test/*.test.mjs")
	if err != nil || len(scripts) == 0 {
		t.Fatalf("found no test scripts in %s: %v", consoleDir, err)
	}
	for _, script := range scripts {
		name := filepath.Base(script)
		t.Run(strings.TrimSuffix(name, ".test.mjs"), func(t *testing.T) {
			t.Parallel()
			runConsoleScript(t, name)
		})
	}
}

func TestTheWebConsoleWithALargeFolder(t *testing.T) {
	needLong(t, "writes and deletes 40,000 objects")
	runConsoleScript(t, "largefolder.mjs")
}

// runConsoleScript runs a script in console/web/test against the binary under test.
func runConsoleScript(t *testing.T, name string) {
	t.Helper()
	if exec.Command("node", "-e", "process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)").Run() != nil {
		lacking(t, "the web console in a browser needs Node 26 or later on PATH")
	}
	if found, _ := filepath.Glob(consoleDir + "/node_modules/playwright-core/package.json"); found == nil {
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
	cmd := exec.CommandContext(ctx, "node", "test/"+name, binary)
	cmd.Dir = consoleDir
	cmd.SysProcAttr = harness.KillWithParent(&syscall.SysProcAttr{Setpgid: true})
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // the browser and the server, too
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out) // the script limits its output
	} else {
		t.Logf("%s", out)
	}
}
