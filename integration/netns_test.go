package integration

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

// The test network has one network namespace per node, each with its own interface and address. The
// test runs in a further namespace, where a bridge connects the nodes. The namespaces are unnamed.
// Only the test's open files and the node processes reference them, so they disappear however the
// test exits.

// privateNetwork is the environment variable that names the test that this process runs in a
// private network namespace.
const privateNetwork = "PRIVATE_NETWORK_OF_TEST"

// inOwnNetwork reports whether the test runs in a private network namespace. If not, it reruns the
// test in a child process that has one, and returns false when the child exits. If it cannot create
// a namespace, it skips the test, or fails it with -require-faults.
func inOwnNetwork(t *testing.T) bool {
	t.Helper()
	if os.Getenv(privateNetwork) == t.Name() {
		return true
	}
	if os.Geteuid() != 0 {
		lacking(t, "nodes in network namespaces, because this user is not root")
	}
	if _, err := exec.LookPath("ip"); err != nil {
		lacking(t, "nodes in network namespaces, because there is no ip command (package iproute2)")
	}
	args := []string{"-test.run=^" + t.Name() + "$" + subtestsOf(flag.Lookup("test.run").Value.String()), "-test.v", "-test.count=1", "-test.timeout=3h",
		"-ostraka=" + *exe, fmt.Sprintf("-seed=%d", *seedFlag), fmt.Sprintf("-long=%v", *long), fmt.Sprintf("-require-faults=%v", *requireFaults),
		fmt.Sprintf("-require-aws=%v", *requireAWS), "-dist=" + *distDir, "-releases=" + *releaseDir}
	if testing.Short() {
		args = append(args, "-test.short")
	}
	ctx := t.Context()
	if end, ok := t.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, end.Add(-5*time.Second))
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), privateNetwork+"="+t.Name())
	cmd.SysProcAttr = harness.InNamespace(harness.NetworkNamespace, harness.KillWithParent(&syscall.SysProcAttr{}))
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); errors.Is(err, syscall.EPERM) || errors.Is(err, syscall.EINVAL) {
		lacking(t, fmt.Sprintf("nodes in network namespaces, because this machine cannot create them: %v", err))
	} else if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("in a separate network namespace: %v (%v)\n%s\nfull output:\n%s",
			err, context.Cause(ctx), lastSaid(out.String()), out.Bytes())
	} else {
		t.Logf("in a separate network namespace:\n%s", out.Bytes())
	}
	return false
}

// lastSaid returns a test's last messages, excluding server logs. They usually explain a failure,
// and would be lost when long output is truncated.
func lastSaid(out string) string {
	var said []string
	for line := range strings.Lines(out) {
		if strings.Contains(line, "_test.go:") && !strings.Contains(line, "the end of the server's log") {
			said = append(said, strings.TrimSpace(line))
		}
	}
	return strings.Join(said[max(0, len(said)-5):], "\n")
}

// subtestsOf returns the subtest part of a -run pattern, including the slash.
func subtestsOf(run string) string {
	if i := strings.IndexByte(run, '/'); i >= 0 {
		return run[i:]
	}
	return ""
}

// netspace is the network namespace of one node.
type netspace struct {
	net  *testNet
	file *os.File // references the namespace
	addr netip.Addr
}

// testNet is the bridge in the test's namespace and the namespaces connected to it.
type testNet struct {
	t      testing.TB // receives failures
	whole  testing.TB // owns the namespaces
	spaces []*netspace
	next   netip.Addr
}

// newNet creates the bridge. Call it only after inOwnNetwork has returned true.
func newNet(t testing.TB) *testNet {
	t.Helper()
	n := &testNet{t: t, whole: t, next: netip.MustParseAddr("198.18.0.1")}
	n.ip("link set lo up", "link add hub type bridge", "addr add 198.18.0.254/24 dev hub", "link set hub up")
	return n
}

// ip runs the lines with the ip command in the namespace of the calling thread.
func (n *testNet) ip(lines ...string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		n.t.Fatalf("ip -batch: %v\n%s\n%s", err, strings.Join(lines, "\n"), out)
	}
}

// add creates the namespace for another node.
func (n *testNet) add() *netspace {
	n.t.Helper()
	s := &netspace{net: n, addr: n.next}
	n.next = n.next.Next()
	home := openNetspace(n.t)
	defer home.Close()
	onThread(n.t, home, func() {
		if err := harness.UnshareNetwork(); err != nil {
			n.t.Fatalf("unshare the network: %v", err)
		}
		s.file = openNetspace(n.t)
	})
	n.whole.Cleanup(func() { s.file.Close() })
	near, far := fmt.Sprintf("v%d", len(n.spaces)), fmt.Sprintf("e%d", len(n.spaces))
	n.ip(fmt.Sprintf("link add %s type veth peer name %s", near, far),
		fmt.Sprintf("link set %s netns /proc/%d/fd/%d", far, os.Getpid(), s.file.Fd()),
		fmt.Sprintf("link set %s master hub", near), fmt.Sprintf("link set %s up", near))
	s.do(func() {
		n.ip("link set lo up", fmt.Sprintf("link set %s name eth0", far), fmt.Sprintf("addr add %v/24 dev eth0", s.addr), "link set eth0 up")
	})
	n.spaces = append(n.spaces, s)
	return s
}

func openNetspace(t testing.TB) *os.File {
	t.Helper()
	f, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// onThread runs f on a locked thread and then returns the thread to the namespace home. The thread
// must not exit, because that would kill any node that it started.
func onThread(t testing.TB, home *os.File, f func()) {
	t.Helper()
	runtime.LockOSThread()
	defer func() {
		if err := harness.EnterNetwork(home); err != nil {
			panic(fmt.Sprintf("back to the namespace of the test: %v", err))
		}
		runtime.UnlockOSThread()
	}()
	f()
}

// do runs f in the namespace. Processes that f starts stay in the namespace.
func (s *netspace) do(f func()) {
	s.net.t.Helper()
	home := openNetspace(s.net.t)
	defer home.Close()
	onThread(s.net.t, home, func() {
		if err := harness.EnterNetwork(s.file); err != nil {
			s.net.t.Fatalf("entering the namespace: %v", err)
		}
		f()
	})
}

// cutKind is how packets to another node are lost.
type cutKind int

const (
	silently  cutKind = iota // Packets are sent but never received.
	blackhole                // The sender's kernel has no route and returns an error.
)

// cut drops all packets from s to the others. Their packets still arrive, but are not acknowledged.
func (s *netspace) cut(kind cutKind, others ...*netspace) {
	s.net.t.Helper()
	var lines []string
	for _, o := range others {
		if kind == blackhole {
			lines = append(lines, fmt.Sprintf("route add blackhole %v/32", o.addr))
		} else {
			lines = append(lines, fmt.Sprintf("neigh replace %v lladdr 02:00:00:00:00:01 nud permanent dev eth0", o.addr))
		}
	}
	s.do(func() { s.net.ip(lines...) })
}

// mend undoes a cut.
func (s *netspace) mend(kind cutKind, others ...*netspace) {
	s.net.t.Helper()
	var lines []string
	for _, o := range others {
		if kind == blackhole {
			lines = append(lines, fmt.Sprintf("route del blackhole %v/32", o.addr))
		} else {
			lines = append(lines, fmt.Sprintf("neigh del %v dev eth0", o.addr))
		}
	}
	s.do(func() { s.net.ip(lines...) })
}

// others returns all namespaces except s.
func (s *netspace) others() []*netspace {
	var list []*netspace
	for _, o := range s.net.spaces {
		if o != s {
			list = append(list, o)
		}
	}
	return list
}
