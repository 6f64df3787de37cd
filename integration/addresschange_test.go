package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// moveTo changes a member's node and gossip addresses.
func (m *member) moveTo(node, gossip string) {
	m.node, m.gossip = node, gossip
	m.args[slices.Index(m.args, "--node-address")+1] = node
	m.args[slices.Index(m.args, "--gossip-address")+1] = gossip
}

// If all nodes get new addresses while they are stopped, they cannot find each other. Each node
// logs the addresses that it tries and the flags to add. With those flags, the cluster forms again.
func TestReaddressedNodesSuggestJoinFlags(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	all[0].makeBucket("moved")
	all[0].put("moved", "k", []byte("x"))
	was := all[1].node
	for _, m := range all {
		m.onlyDrives()
		m.stop(30 * time.Second)
	}
	for _, m := range all {
		m.moveTo(freeAddress(t), freeAddress(t))
		m.launch()
	}
	poll(t, time.Minute, 100*time.Millisecond, "a node to report which nodes it waits for", func() error {
		status, r, err := all[0].readiness()
		if err != nil {
			return err
		}
		for _, what := range []string{"z2", "at " + was, "--join HOST:PORT", "--cluster-secret-file"} {
			if status != 503 || !strings.Contains(r.Reason, what) {
				return fmt.Errorf("status %d, and %q does not mention %s", status, r.Reason, what)
			}
		}
		return nil
	})
	for _, m := range all[1:] { // Add the suggested flags.
		m.stop(30 * time.Second)
		m.args = append(m.args, "--join", all[0].node, "--cluster-secret-file", all[0].secret)
		m.launch()
	}
	for _, m := range all {
		m.complete(3)
		m.get("moved", "k", []byte("x"))
	}
	all[2].makeBucket("made-after-the-move")
}

// A process that waits to join logs the address that it is waiting for.
func TestJoiningProcessLogsPeerAddress(t *testing.T) {
	t.Parallel()
	first := newMember(t, "server", 1, nil, "z1")
	first.start()
	// The secret file exists, but nothing listens at the node's address.
	first.stop(30 * time.Second)
	m := newMember(t, "server", 1, first, "z2")
	m.launch()
	poll(t, time.Minute, 50*time.Millisecond, "the joining node to report which nodes it waits for", func() error {
		status, r, err := m.readiness()
		if err == nil && (status != 503 || !strings.Contains(r.Reason, "through "+first.node)) {
			err = fmt.Errorf("status %d, %q", status, r.Reason)
		}
		return err
	})
}
