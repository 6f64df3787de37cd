package integration

import (
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// release is an earlier build from which this build must upgrade.
type release struct {
	version, commit string

	once        sync.Once
	exe, notRun string
	err         error
}

var releaseDir = flag.String("releases", "", "`directory` with binaries of earlier releases, named like ostraka-0.8.0 (default: build them from the history)")

var (
	// previousRelease is the newest release before this build. A cluster can mix the two.
	previousRelease = &release{version: "0.8.0", commit: "f9d435e50a0c41b5660954cf57064e9df4fcee3c"}
	// unsupportedRelease is the newest release whose stores the barrier raises.
	unsupportedRelease = &release{version: "0.7.0", commit: "9b4faa449785a15a3a42e9a09604cc7e375e93d8"}
)

// binary returns the path of the release's binary. If the history does not contain the release, the
// test does not run.
func (r *release) binary(t *testing.T) string {
	t.Helper()
	if *releaseDir != "" {
		return filepath.Join(*releaseDir, "ostraka-"+r.version)
	}
	r.once.Do(func() { r.exe, r.notRun, r.err = buildRelease(r.commit) })
	if r.err != nil {
		t.Fatal(r.err)
	}
	if r.notRun != "" {
		lacking(t, r.notRun)
	}
	return r.exe
}

// buildRelease returns the binary of a commit from the cache, and builds it if it is missing.
func buildRelease(commit string) (exe, notRun string, err error) {
	toolchain, err := exec.Command("go", "env", "GOVERSION", "GOOS", "GOARCH").Output()
	if err != nil {
		return "", "", fmt.Errorf("reading the Go version: %w", err)
	}
	cache := releaseCache()
	exe = filepath.Join(cache, url.PathEscape(commit+"-"+strings.Join(strings.Fields(string(toolchain)), "-")))
	if _, err := os.Stat(exe); err == nil {
		return exe, "", nil
	}
	if out, err := exec.Command("git", "cat-file", "-e", commit+"^{commit}").CombinedOutput(); err != nil {
		return "", "the Git history does not contain the release " + commit + " (a shallow clone?): " + string(out), nil
	}

	// Each run builds in its own directory, so concurrent runs never see a partial binary.
	dir, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		return "", "", err
	}
	defer os.RemoveAll(dir)
	archive, built := filepath.Join(dir, "source.tar"), filepath.Join(dir, "ostraka-release")
	for _, step := range []struct {
		dir  string
		args []string
	}{
		{"..", []string{"git", "archive", "--format=tar", "-o", archive, commit}},
		{dir, []string{"tar", "-xf", archive}},
		{dir, []string{"go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", built, "./cmd/ostraka"}},
	} {
		cmd := exec.Command(step.args[0], step.args[1:]...)
		cmd.Dir = step.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", "", fmt.Errorf("building the release %s: %s: %w: %s", commit, step.args[0], err, out)
		}
	}
	return exe, "", os.Rename(built, exe)
}

// releaseCache returns the directory for the binaries of releases. If the user has no usable cache
// directory, the binaries last for one test run.
func releaseCache() string {
	dir, err := os.UserCacheDir()
	if err == nil {
		dir = filepath.Join(dir, "ostraka", "releases")
		err = os.MkdirAll(dir, 0o755)
	}
	if err != nil {
		return scratch
	}
	return dir
}
