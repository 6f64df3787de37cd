package integration

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// These tests run the commands of the tutorial pages verbatim and in order. They use a private
// network, where the documented ports are free.

// commandsOf returns the sh blocks of a page, from the heading from up to the heading to.
// The headings are of level 2 or deeper.
func commandsOf(t *testing.T, page, from, to string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", page))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "## "+from+"\n")
	if !ok {
		t.Fatalf("%s has no heading %q", page, from)
	}
	rest, _, ok = strings.Cut(rest, "## "+to+"\n")
	if !ok && to != "" {
		t.Fatalf("%s has no heading %q", page, to)
	}
	var script strings.Builder
	inBlock := false
	for line := range strings.Lines(rest) {
		if strings.HasPrefix(line, "```") {
			inBlock = line == "```sh\n"
		} else if inBlock {
			script.WriteString(line)
		}
	}
	return script.String()
}

// follow runs a script in a temporary directory that resembles a checkout, and returns its output.
// The script stops at the first failing command. Processes that it starts are killed when the test
// finishes.
func follow(t *testing.T, script string) string {
	t.Helper()
	newAWS(t, nil) // fails or skips if the aws CLI is missing
	dir := t.TempDir()
	readme, err := os.ReadFile("../README.md")
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "README.md"), readme, 0o600)
	}
	if err == nil {
		err = os.Mkdir(filepath.Join(dir, "bin"), 0o700)
	}
	if err == nil {
		err = os.Symlink(*exe, filepath.Join(dir, "bin", "ostraka"))
	}
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", "set -eu; shopt -s expand_aliases; trap 'echo \"ended by: $BASH_COMMAND\" >&2' ERR\n"+script)
	cmd.Dir = dir
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "AWS_") && !strings.HasPrefix(e, "OSTRAKA_") && !strings.HasPrefix(e, "HOME=") {
			cmd.Env = append(cmd.Env, e)
		}
	}
	cmd.Env = append(cmd.Env, "HOME="+dir, "XDG_STATE_HOME="+t.TempDir(), "AWS_EC2_METADATA_DISABLED=true", "AWS_PAGER=")
	var out, log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = 5 * time.Second // Background processes may still hold the output pipe.
	kill := func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.Cancel = kill
	defer func() {
		if cmd.Process != nil {
			_ = kill() // The process group has usually exited already.
		}
	}()
	if err := cmd.Run(); err != nil {
		logs, _ := filepath.Glob(filepath.Join(dir, "data", "c", "*.log"))
		for _, name := range logs {
			text, _ := os.ReadFile(name)
			t.Logf("%s:\n%s", filepath.Base(name), text[max(0, len(text)-4<<10):])
		}
		t.Fatalf("%v (%v)\n%s\n%s", err, context.Cause(ctx), &out, &log)
	}
	t.Logf("%s\n%s", &out, &log)
	return out.String()
}

// firstLines checks the output of each command that prints the first lines of an object.
func firstLines(t *testing.T, script, out string) {
	t.Helper()
	want := strings.Count(script, "- | head -n")
	if got := strings.Count(out, "# Ostraka\n"); got != want || want == 0 {
		t.Errorf("the first line of the README is printed %d times by %d commands", got, want)
	}
}

func TestTheClusterPageAsWritten(t *testing.T) {
	t.Parallel()
	needLong(t, "adding, draining and force-removing nodes takes minutes")
	if !inOwnNetwork(t) {
		return
	}
	newNet(t)
	script := commandsOf(t, "docs/getting-started/first-cluster.md", "Create a three-node cluster", "Server roles")
	firstLines(t, script, follow(t, script))
}

// serveAsMakeRun is the equivalent of running `make run` in another terminal.
const serveAsMakeRun = "mkdir -p data/d{1,2,3,4}; bin/ostraka server 'data/d{1...4}' > data/log 2>&1 & server=$!\n" +
	"until curl -sf http://127.0.0.1:9000/-/ready; do sleep 0.2; done\n"

func TestTheFirstSessionOfTheREADMEAsWritten(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	newNet(t)
	script := commandsOf(t, "README.md", "Store your first object", "Features") +
		commandsOf(t, "docs/getting-started/quick-start.md", "Store an object", "Clean up")
	firstLines(t, script, follow(t, serveAsMakeRun+script+"\nkill $server; wait $server\n"))
}
