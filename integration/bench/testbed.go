package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
)

// startWithin is the timeout for a server to become ready.
const startWithin = time.Minute

// The credentials have the form that Garage requires.
const (
	accessKey = "GK0123456789abcdef01234567"
	secretKey = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
)

// testbed starts server processes and tracks them so that they can be stopped.
type testbed struct {
	binary  string
	client  string // the load generator; if empty, binary
	dir     string
	network *network // if nil, all processes use the loopback interface
	// If certificates is not empty, the servers use HTTPS with the certificate in that directory.
	certificates string
	drives       int // of a peer, on one node or on one node each; 0 means four
	memory       memoryGroup

	all   []*harness.Process // Ostraka's processes
	peers []*harness.Process // the processes of other servers
}

func (b *testbed) driveCount() int { return cmp.Or(b.drives, nodes) }

// profile returns the erasure profile that MinIO uses by default on the testbed's drives.
func (b *testbed) profile() string {
	parity := b.driveCount() / 2
	return fmt.Sprintf("%d+%d", b.driveCount()-parity, parity)
}

func (b *testbed) url(address string) string {
	if b.certificates != "" {
		return "https://" + address
	}
	return "http://" + address
}

// store is a running deployment: its S3 endpoint and its processes. A gateway comes first.
type store struct {
	endpoint  string
	processes []*harness.Process
	nodes     []string // the S3 endpoint of each process of a cluster without a gateway
}

func nodeName(node int) string { return fmt.Sprint("n", node+1) }

func (b *testbed) environ() []string {
	return append(os.Environ(), "OSTRAKA_ROOT_ACCESS_KEY="+accessKey, "OSTRAKA_ROOT_SECRET_KEY="+secretKey, "XDG_STATE_HOME="+b.dir)
}

// start starts a process with its own drives.
func (b *testbed) start(node int, role, name, address string, drives int, args ...string) (*harness.Process, error) {
	args = append([]string{role, "--address", address, "--log-level", "error"}, args...)
	if b.certificates != "" {
		args = append(args, "--tls-cert", filepath.Join(b.certificates, certFile), "--tls-key", filepath.Join(b.certificates, keyFile))
	}
	for i := range drives {
		d := filepath.Join(b.dir, name, "d"+strconv.Itoa(i+1))
		if err := os.MkdirAll(d, 0o755); err != nil {
			return nil, err
		}
		args = append(args, d)
	}
	cmd := b.memory.confine(b.network.command(node, b.binary, args...))
	cmd.Env = b.environ()
	cmd.Stderr = os.Stderr
	p, err := harness.Start(cmd)
	if err != nil {
		return nil, err
	}
	b.all = append(b.all, p)
	return p, nil
}

// end stops all processes and waits for them. If a process has already exited, Wait reports its
// error.
func (b *testbed) end() (err error) {
	for _, p := range b.peers {
		p.Kill() // A clean shutdown can be slow, and the data is discarded anyway.
	}
	for _, p := range b.all {
		_ = p.Signal(syscall.SIGTERM)
	}
	for _, p := range b.all {
		err = errors.Join(err, p.Wait())
	}
	b.all = nil
	b.peers = nil
	return err
}

// startStandalone starts a standalone server.
func (b *testbed) startStandalone(ctx context.Context, drives int, args ...string) (*store, error) {
	at, err := harness.FreeAddresses(1)
	if err != nil {
		return nil, err
	}
	p, err := b.start(0, "server", "alone", at[0], drives, args...)
	if err != nil {
		return nil, err
	}
	s := &store{endpoint: b.url(at[0]), processes: []*harness.Process{p}}
	return s, b.untilServing(ctx, s)
}

// cluster starts nodes with one drive each. Clients use a gateway if gateway is set, and otherwise
// the first node.
func (b *testbed) cluster(ctx context.Context, nodes int, profile string, gateway bool) (*store, error) {
	role := "server"
	count := nodes
	if gateway {
		role = "node"
		count++
	}
	at, err := b.network.addresses(count, 3) // S3 or health, node, gossip
	if err != nil {
		return nil, err
	}
	secret := filepath.Join(b.dir, "secret")
	start := func(i int, role string, drives int) (*harness.Process, error) {
		name := nodeName(i)
		args := []string{"--join", at[0][1]}
		if i == 0 {
			args = []string{"--expect", strconv.Itoa(nodes), "--profile", profile}
		}
		args = append(args, "--node-address", at[i][1], "--gossip-address", at[i][2], "--cluster-secret-file", secret, "--name", name)
		return b.start(i, role, name, at[i][0], drives, args...)
	}
	s := &store{endpoint: b.url(at[0][0])}
	for i := range nodes {
		p, err := start(i, role, 1)
		if err != nil {
			return nil, err
		}
		s.processes = append(s.processes, p)
		s.nodes = append(s.nodes, b.url(at[i][0]))
		if err := until(ctx, "the cluster secret", func(context.Context) error { _, err := os.Stat(secret); return err }); err != nil {
			return nil, err
		}
	}
	if gateway {
		p, err := start(nodes, "gateway", 0)
		if err != nil {
			return nil, err
		}
		s = &store{endpoint: b.url(at[nodes][0]), processes: append([]*harness.Process{p}, s.processes...)}
	}
	return s, b.untilServing(ctx, s)
}

// until polls check until it returns nil or startWithin has passed.
func until(ctx context.Context, what string, check func(context.Context) error) error {
	if err := harness.Poll(ctx, startWithin, 200*time.Millisecond, check); err != nil {
		return fmt.Errorf("waiting for %s: %w", what, err)
	}
	return nil
}
