package integration

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

const (
	accessKey = "integrationkey"
	secretKey = "integration-secret-key"
	region    = "us-east-1"
)

// server is a process of the binary under test. Its directories, address and credentials persist
// across restarts.
type server struct {
	t      testing.TB
	role   string // subcommand; defaults to "server"
	dirs   []string
	exe    string // if empty, the binary under test
	addr   string
	args   []string
	env    []string
	scheme string
	client *http.Client // for /-/ready

	protocols *http.Protocols // used by clients; if nil, HTTP/1.1
	caFile    string          // CA file for the server's certificate; empty without TLS

	adminEnv []string // additional variables for `ostraka admin`

	proc *harness.Process // nil after kill or stop
	log  *harness.Log
}

// lastPort is the port that freeAddress returned most recently.
var lastPort atomic.Uint32

// freeAddress returns an unused loopback address. The port is below the ephemeral range, so that no
// outgoing connection takes it before the server does. Each test process starts at a different port
// and cycles through the range. The next higher port is left free for the console.
func freeAddress(t testing.TB) string {
	t.Helper()
	const low, high = 10_000, 32_000
	lastPort.CompareAndSwap(0, rand.Uint32N(high-low))
	for range high - low {
		address := fmt.Sprint("127.0.0.1:", low+lastPort.Add(2)%(high-low))
		if l, err := net.Listen("tcp", address); err == nil {
			l.Close()
			return address
		}
	}
	t.Fatal("no port is free")
	return ""
}

// newServer creates the directories of n drives. It does not start the server.
func newServer(t testing.TB, n int, args ...string) *server {
	t.Helper()
	base := t.TempDir()
	s := &server{t: t, addr: freeAddress(t), args: args, scheme: "http", client: &http.Client{Timeout: callTimeout}}
	s.env = append(os.Environ(), "OSTRAKA_ROOT_ACCESS_KEY="+accessKey, "OSTRAKA_ROOT_SECRET_KEY="+secretKey, "XDG_STATE_HOME="+t.TempDir())
	for i := range n {
		dir := filepath.Join(base, "d"+strconv.Itoa(i+1))
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		s.dirs = append(s.dirs, dir)
	}
	t.Cleanup(func() {
		s.kill()
		if t.Failed() && s.log != nil {
			t.Logf("the end of the server's log:\n%s", s.log.Tail())
		}
	})
	return s
}

// start starts a server over n fresh drives and waits until it is ready.
func start(t testing.TB, n int, args ...string) *server {
	t.Helper()
	s := newServer(t, n, args...)
	s.start()
	return s
}

// start launches the process and waits until it is ready; it returns how long that took.
func (s *server) start() time.Duration {
	s.t.Helper()
	begin := time.Now()
	s.launch()
	s.waitReady()
	return time.Since(begin)
}

// launch starts the process and does not wait.
func (s *server) launch() {
	s.t.Helper()
	role := s.role
	if role == "" {
		role = "server"
	}
	args := append([]string{role, "--address", s.addr}, s.args...)
	args = append(args, s.dirs...)
	cmd := exec.Command(cmp.Or(s.exe, *exe), args...)
	cmd.Env = s.env
	if s.log == nil {
		s.log = new(harness.Log)
	}
	s.proc = supervise(s.t, cmd, s.log)
}

// waitReady polls /-/ready until it returns 200. It fails the test if the process exits or the wait
// times out.
func (s *server) waitReady() {
	s.t.Helper()
	waitForProcess(s.t, "the server", s.proc, s.log, time.Minute, 5*time.Millisecond, func() error { return s.probe("/-/ready") })
}

func (s *server) probe(path string) error {
	resp, err := s.client.Get(s.url() + path)
	if err != nil {
		return err
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
	resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return nil
}

func (s *server) url() string { return s.scheme + "://" + s.addr }

// kill sends SIGKILL to the process if it is running.
func (s *server) kill() {
	s.proc.Kill()
	s.proc = nil
}

// stop sends SIGTERM, and fails the test unless the process exits cleanly within the given time.
func (s *server) stop(within time.Duration) {
	s.t.Helper()
	if err := s.proc.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatalf("SIGTERM: %v", err)
	}
	if !s.proc.ExitsWithin(within) {
		_ = s.proc.Signal(syscall.SIGQUIT) // dumps the goroutine stacks
		s.proc.ExitsWithin(10 * time.Second)
		s.t.Fatalf("the server did not exit within %v of SIGTERM\n%s", within, s.log.Last(200_000))
	}
	if s.proc.Err != nil {
		s.t.Errorf("the server exited with %v after SIGTERM\n%s", s.proc.Err, s.log.Tail())
	}
	s.proc = nil
}

// takeDrive moves the directory of drive i away, as if its disk were pulled.
func (s *server) takeDrive(i int) {
	s.t.Helper()
	if err := os.Rename(s.dirs[i], s.dirs[i]+".away"); err != nil {
		s.t.Fatal(err)
	}
}

// returnDrive undoes takeDrive.
func (s *server) returnDrive(i int) {
	s.t.Helper()
	// A server that started without the drive must not have made a directory in its place.
	if err := os.Rename(s.dirs[i]+".away", s.dirs[i]); err != nil {
		s.t.Fatal(err)
	}
}

// ostraka runs a command of the binary, with the credentials in its environment, and waits for it.
func (s *server) ostraka(args ...string) (stdout, stderr string, err error) {
	return s.ostrakaWithin(time.Minute, args...)
}

func (s *server) ostrakaWithin(timeout time.Duration, args ...string) (stdout, stderr string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, *exe, args...)
	cmd.Env = append(os.Environ(), "OSTRAKA_ACCESS_KEY="+accessKey, "OSTRAKA_SECRET_KEY="+secretKey, "OSTRAKA_ENDPOINT="+s.url())
	cmd.Env = append(cmd.Env, s.adminEnv...)
	var o, e bytes.Buffer
	cmd.Stdout, cmd.Stderr = &o, &e
	err = cmd.Run()
	return o.String(), e.String(), err
}

// highWater returns the peak resident set size of the process in bytes.
func (s *server) highWater() int64 { return harness.Memory(s.t, s.proc.Pid, "VmHWM") }

// metric reads the sum of the samples of one metric whose labels contain all of match.
func (s *server) metric(name string, match ...string) (float64, error) {
	return harness.Metric(s.client, s.url(), name, match...)
}

// poll calls check repeatedly until it returns nil. At the deadline, it fails the test with the
// last error.
func poll(t testing.TB, limit, every time.Duration, what string, check func() error) {
	t.Helper()
	if err := harness.Poll(context.Background(), limit, every, func(context.Context) error { return check() }); err != nil {
		t.Fatalf("waiting for %s: %v", what, err)
	}
}

// supervise starts cmd with its output in log. The caller must stop the process.
func supervise(t testing.TB, cmd *exec.Cmd, log *harness.Log) *harness.Process {
	t.Helper()
	p, err := harness.Supervise(cmd, log)
	if err != nil {
		t.Fatalf("failed to start %s: %v", cmd.Path, err)
	}
	return p
}

// startDaemon runs cmd until the test ends, and prints the end of its log if the test has failed.
func startDaemon(t testing.TB, cmd *exec.Cmd) (*harness.Process, *harness.Log) {
	t.Helper()
	log := new(harness.Log)
	p := supervise(t, cmd, log)
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Logf("the end of the log of %s:\n%s", cmd.Path, log.Tail())
		}
	})
	return p, log
}

// waitForProcess polls until ready returns nil. It fails the test if p exits or limit passes first.
func waitForProcess(t testing.TB, name string, p *harness.Process, log *harness.Log, limit, every time.Duration, ready func() error) {
	t.Helper()
	if err := p.WaitReady(context.Background(), limit, every, func(context.Context) error { return ready() }); err != nil {
		t.Fatalf("waiting for %s to be ready: %v\n%s", name, err, log.Tail())
	}
}

// refused runs the binary with arguments that it must reject, and returns its output.
func refused(t *testing.T, env []string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, *exe, args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	switch {
	case ctx.Err() != nil:
		t.Fatalf("%q was not rejected within 30 s\n%s", args, out)
	case !errors.As(err, &exit) || exit.ExitCode() <= 0:
		t.Fatalf("%q exited with %v, want a failure\n%s", args, err, out)
	}
	return string(out)
}
