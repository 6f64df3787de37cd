package main

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/integration/harness"
)

// isolatedHost is the address that the script `isolated` adds to its network namespace.
const isolatedHost = "198.18.0.1"

const mtu = 9000

// network gives each node of a cluster its own network namespace. A bridge in the namespace of this
// process connects the nodes to each other and to the clients. All clusters share the namespaces,
// which last until the process exits. A nil network places all nodes on the loopback interface.
type network struct {
	namespaces [nodes]*os.File
	lastPort   uint16
}

func nodeAddress(node int) netip.Addr { return netip.AddrFrom4([4]byte{198, 18, 1, byte(node + 1)}) }

// requireIsolation returns an error unless the script `isolated` has started this process.
func requireIsolation() error {
	all, err := net.InterfaceAddrs()
	if err == nil && !slices.ContainsFunc(all, func(a net.Addr) bool { return a.String() == isolatedHost+"/32" }) {
		err = errors.New("-peers needs a private network; run it with `make bench-peers`")
	}
	return err
}

func newNetwork() (*network, error) {
	n := &network{lastPort: 10000} // below the ports that the kernel assigns
	if _, err := exec.LookPath("nsenter"); err != nil {
		return nil, err
	}
	if err := runIP("link add hub up type bridge\naddress add 198.18.1.254/24 dev hub"); err != nil {
		return nil, err
	}
	for i := range nodes {
		err := onOwnThread(func() (err error) {
			if err = harness.UnshareNetwork(); err == nil {
				n.namespaces[i], err = os.Open("/proc/thread-self/ns/net")
			}
			return err
		})
		if err == nil {
			err = runIP("link add node%d up mtu %d master hub type veth peer name eth0 mtu %[2]d netns %s", i, mtu, n.path(i))
		}
		if err == nil {
			err = n.inside(i, func() error {
				return runIP("link set lo up\nlink set eth0 up\naddress add %v/24 dev eth0", nodeAddress(i))
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return n, nil
}

// path returns a file name by which other processes can refer to a node's namespace.
func (n *network) path(node int) string {
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), n.namespaces[node].Fd())
}

// inside calls f in a node's namespace.
func (n *network) inside(node int, f func() error) error {
	return onOwnThread(func() error {
		if err := harness.EnterNetwork(n.namespaces[node]); err != nil {
			return err
		}
		return f()
	})
}

// command returns a command that runs on a node. The program keeps the command's process ID.
func (n *network) command(node int, program string, args ...string) *exec.Cmd {
	if n == nil {
		return exec.Command(program, args...)
	}
	return exec.Command("nsenter", append([]string{"--net=" + n.path(node), program}, args...)...)
}

// addresses returns perNode unused addresses for each of the first count nodes.
func (n *network) addresses(count, perNode int) ([][]string, error) {
	if n == nil {
		all, err := harness.FreeAddresses(count * perNode)
		return slices.Collect(slices.Chunk(all, perNode)), err
	}
	all := make([][]string, count)
	for range perNode {
		n.lastPort++
		for i := range all {
			all[i] = append(all[i], netip.AddrPortFrom(nodeAddress(i), n.lastPort).String())
		}
	}
	return all, nil
}

// onOwnThread calls f on a thread that is discarded afterwards, so that f may change its namespace.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

// runIP runs lines of ip(8) commands in the namespace of the calling thread.
func runIP(format string, args ...any) error {
	lines := fmt.Sprintf(format, args...)
	ip := exec.Command("ip", "-batch", "-")
	ip.Stdin = strings.NewReader(lines + "\n")
	if out, err := ip.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", lines, err, out)
	}
	return nil
}
