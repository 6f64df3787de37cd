package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/internal/config"
)

// testConfig returns the configuration of a standalone server that generates its root credentials.
func testConfig(dirs ...string) *config.Server {
	return &config.Server{Drives: dirs, Region: "us-east-1", ShutdownTimeout: 20 * time.Second}
}

func setRootKeys(cfg *config.Server) {
	cfg.RootAccessKey, cfg.RootSecretKey = "rootaccess", "rootsecretkey-of-tests"
}

// tryOpen opens a standalone server without listeners. The caller must close it.
func tryOpen(t *testing.T, cfg *config.Server) (*stack, error) {
	return open(t.Context(), nil, cfg, nil, processInfo{}, resources.Limits{}, func(string) {}, slog.New(slog.DiscardHandler))
}

// mustClose closes s. Closing it again does nothing.
func mustClose(t *testing.T, s *stack) {
	t.Helper()
	mustSucceed(t, s.close(context.Background()))
}

// opened opens a store on the given directories, and closes it at the end of the test.
func opened(t *testing.T, set func(*config.Server), dirs ...string) *stack {
	t.Helper()
	cfg := testConfig(dirs...)
	if set != nil {
		set(cfg)
	}
	s, err := tryOpen(t, cfg)
	mustSucceed(t, err)
	t.Cleanup(func() { mustClose(t, s) })
	return s
}

// gossipPorts counts the ports that freeGossipAddress has tried.
var gossipPorts atomic.Int64

// freeGossipAddress returns an unused loopback address. A member binds it only seconds later, so its
// port is below those that the kernel assigns to parallel tests. Each process starts at another port.
func freeGossipAddress(t *testing.T) string {
	t.Helper()
	const first, count = 2000, 7000
	for range count {
		port := first + (int64(os.Getpid())*211+gossipPorts.Add(1))%count
		address := fmt.Sprint("127.0.0.1:", port)
		stream, err := net.Listen("tcp", address)
		if err != nil {
			continue
		}
		mustSucceed(t, stream.Close())
		if packets, err := net.ListenPacket("udp", address); err == nil {
			mustSucceed(t, packets.Close())
			return address
		}
	}
	t.Fatal("found no free port for gossip")
	return ""
}

// openMember opens a member of a cluster on free loopback ports, which it records in cfg.
func openMember(t *testing.T, cfg *config.Server) *stack {
	t.Helper()
	nodes, err := net.Listen("tcp", "127.0.0.1:0")
	mustSucceed(t, err)
	cfg.NodeAddress = nodes.Addr().String()
	cfg.Advertise = cfg.NodeAddress
	cfg.GossipAddress = freeGossipAddress(t)
	s, err := open(t.Context(), func(error) {}, cfg, nodes, processInfo{}, resources.Limits{}, func(string) {}, slog.New(slog.DiscardHandler))
	mustSucceed(t, err)
	t.Cleanup(func() { mustClose(t, s) })
	return s
}

// oneNode opens a cluster that consists of one node.
func oneNode(t *testing.T) (*stack, *config.Server) {
	t.Helper()
	cfg := testConfig(t.TempDir())
	setRootKeys(cfg)
	cfg.Role, cfg.SecretFile = config.ServerRole, filepath.Join(t.TempDir(), "secret")
	return openMember(t, cfg), cfg
}

// gatewayOf opens a gateway that joins a node's cluster.
func gatewayOf(t *testing.T, node *config.Server) *stack {
	t.Helper()
	cfg := testConfig()
	cfg.RootAccessKey, cfg.RootSecretKey = node.RootAccessKey, node.RootSecretKey
	cfg.Role, cfg.SecretFile, cfg.Join = config.GatewayRole, node.SecretFile, []string{node.Advertise}
	return openMember(t, cfg)
}
