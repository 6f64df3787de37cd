package integration

import (
	"flag"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// release is an earlier build that this build must interoperate with and upgrade from.
type release struct {
	version, commit string
	clusterVersion  int

	once        sync.Once
	exe, notRun string
	err         error
}

var releaseDir = flag.String("releases", "", "`directory` with binaries of earlier releases, named like ostraka-0.4.0 (default: build them from the history)")

var releases = []*release{
	{version: "0.1.0", commit: "6c2bf5f8911abfa14c76c7a22d0bb512e0650f2c", clusterVersion: 0},
	{version: "0.2.0", commit: "e4740a2f1dda88fb5e3b4c06a7442d9266312fef", clusterVersion: 2},
	{version: "0.3.0", commit: "9f32b1271d33c04fe75be11195d6b238adae2d78", clusterVersion: 3},
	{version: "0.4.0", commit: "6efc50d66d691df2120f6ac6a1b72c2ccb859092", clusterVersion: 4},
	{version: "0.5.0", commit: "1dae634da5376c3eaf405a9f73be3b56f9c6cef7", clusterVersion: 5},
	{version: "0.6.0", commit: "c57a984ca9a6b7ee8882c53dff1de0deb347346d", clusterVersion: 6},
	{version: "0.7.0", commit: "9b4faa449785a15a3a42e9a09604cc7e375e93d8", clusterVersion: 7},
	{version: "0.8.0", commit: "f9d435e50a0c41b5660954cf57064e9df4fcee3c", clusterVersion: 8},
}

// currentClusterVersion is the cluster version of this build. If it is out of date,
// TestServerCanBeDowngradedUntilItIsFinalized fails.
const currentClusterVersion = 9

// previousRelease is the newest release before this build.
var previousRelease = releases[len(releases)-1]

// releaseAt returns the release that introduced a cluster version.
func releaseAt(clusterVersion int) *release {
	return releases[slices.IndexFunc(releases, func(r *release) bool { return r.clusterVersion == clusterVersion })]
}

// eachRelease runs test in parallel for every release, with the path of its binary.
func eachRelease(t *testing.T, test func(t *testing.T, r *release, exe string)) {
	t.Parallel()
	for _, r := range releases {
		t.Run(r.version, func(t *testing.T) {
			t.Parallel()
			test(t, r, r.binary(t))
		})
	}
}

// needsFinalizing reports whether an upgrade from the release raises the cluster version.
func (r *release) needsFinalizing() bool { return r.clusterVersion < currentClusterVersion }

// skipUnlessItNeedsFinalizing skips a test of finalizing if the release has this build's cluster version.
func (r *release) skipUnlessItNeedsFinalizing(t *testing.T) {
	t.Helper()
	if !r.needsFinalizing() {
		t.Skipf("release %s has the same cluster version as this build", r.version)
	}
}

// binary returns the path of the release's binary. If the history does not contain the release, the
// test does not run. Releases before the previous cluster version need -long.
func (r *release) binary(t *testing.T) string {
	t.Helper()
	if r.clusterVersion < currentClusterVersion-1 {
		needLong(t, "builds release "+r.version)
	}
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
