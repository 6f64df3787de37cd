package integration

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

var (
	exe           = flag.String("ostraka", "", "path of the binary to test (default: build it)")
	long          = flag.Bool("long", false, "run the cases that take minutes or gigabytes")
	oldExe        = flag.String("old-ostraka", "", "`executable` of the release that an image needs, for -make-image")
	requireAWS    = flag.Bool("require-aws", false, "fail if the aws CLI is missing, instead of skipping its cases")
	requireFaults = flag.Bool("require-faults", false, "fail if root or strace is missing, instead of skipping the faults that need them")
	stockFlag     = flag.Int("stock", 0, "number of small objects in the drive replacement test; 0 means 3000, or 200000 with -long")
	seedFlag      = flag.Uint64("seed", 0, "seed of the random loads; 0 uses the current time")
)

func TestMain(m *testing.M) {
	if setting := os.Getenv(kafkaProcess); setting != "" {
		panic(serveKafka(setting))
	}
	flag.Parse()
	forgetSettings()
	// With -short and no -run, only the smoke test runs. The others need further programs, or root.
	// Many also need Linux.
	if pattern := flag.Lookup("test.run").Value; (testing.Short() || runtime.GOOS != "linux") && pattern.String() == "" {
		if err := pattern.Set("^TestSmoke$"); err != nil {
			panic(err)
		}
		os.Exit(run(m))
	}
	if code, ended := inPrivate(); ended {
		os.Exit(code)
	}
	os.Exit(run(m))
}

// forgetSettings unsets the Ostraka and MinIO environment variables, so that test servers do not
// inherit the user's settings.
func forgetSettings() {
	for _, e := range os.Environ() {
		if name, _, _ := strings.Cut(e, "="); strings.HasPrefix(name, "OSTRAKA_") || strings.HasPrefix(name, "MINIO_") {
			os.Unsetenv(name)
		}
	}
}

// privateMounts is the environment variable that is set when this process has a private mount
// namespace.
const privateMounts = "PRIVATE_MOUNTS_OF_TESTS"

// inPrivate reruns this command in a private mount namespace, so that all mounts disappear with the
// last process. This requires root. If ended is false, the caller must run the tests in the current
// process.
func inPrivate() (code int, ended bool) {
	if os.Geteuid() != 0 || os.Getenv(privateMounts) != "" {
		return 0, false
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Env = append(os.Environ(), privateMounts+"=yes")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.SysProcAttr = harness.InNamespace(harness.MountNamespace, harness.KillWithParent(&syscall.SysProcAttr{}))
	// The death signal is tied to the thread that starts the child.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	signals := make(chan os.Signal, 4)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return 0, false
	}
	done := make(chan error, 1)
	go func() { done <- cmd.Wait() }()
	for {
		select {
		case s := <-signals:
			// The child may have just exited.
			_ = cmd.Process.Signal(s)
		case err := <-done:
			var exit *exec.ExitError
			switch {
			case err == nil:
				return 0, true
			case errors.As(err, &exit) && exit.ExitCode() > 0:
				return exit.ExitCode(), true
			}
			fmt.Fprintln(os.Stderr, err)
			return 2, true
		}
	}
}

// scratch is a directory that the run removes at its end.
var scratch string

// run runs the tests. If no binary was given, it builds a temporary one.
func run(m *testing.M) int {
	if *seedFlag == 0 {
		*seedFlag = uint64(time.Now().UnixNano())
	}
	fmt.Printf("seed %d (repeat with -args -seed %d)\n", *seedFlag, *seedFlag)
	var err error
	if scratch, err = os.MkdirTemp("", "ostraka-integration-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(scratch)
	// Servers must not write their markers to the user's home directory.
	if err := os.Setenv("XDG_STATE_HOME", filepath.Join(scratch, "state")); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	if *exe != "" {
		return m.Run()
	}
	*exe = filepath.Join(scratch, "ostraka")
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", *exe, "github.com/ostraka/ostraka/cmd/ostraka")
	if out, err := build.CombinedOutput(); err != nil {
		fmt.Fprintf(os.Stderr, "building the binary: %v\n%s", err, out)
		return 1
	}
	return m.Run()
}

// random returns a random generator for one test. Each stream is different, and -seed reproduces
// it.
func random(stream uint64) *rand.Rand { return rand.New(rand.NewPCG(*seedFlag, stream)) }

// needLong skips a case that takes too long for every run.
func needLong(t *testing.T, why string) {
	t.Helper()
	if !*long {
		t.Skipf("not run without -long (make integration): %s", why)
	}
}

// parallelUnlessLong is t.Parallel for a test that needs most of a core to meet its time limits
// with -long.
func parallelUnlessLong(t *testing.T) {
	if !*long || testing.Short() {
		t.Parallel()
	}
}

// lacking skips a test whose fault this machine cannot inject. With -require-faults, it fails the
// test instead.
func lacking(t *testing.T, why string) {
	t.Helper()
	if *requireFaults {
		t.Fatalf("NOT RUN: %s", why)
	}
	t.Skipf("NOT RUN: %s", why)
}
