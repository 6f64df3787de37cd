package integration

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/integration/internal/ledger"
)

// missesNobody waits until the member sees all members of the cluster.
func (m *member) missesNobody() {
	m.t.Helper()
	poll(m.t, time.Minute, 200*time.Millisecond, "the cluster to be complete", func() error {
		out, stderr, err := m.ostraka("admin", "info", "--json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		var info struct {
			Missing []string `json:"missing"`
		}
		if err := json.Unmarshal([]byte(out), &info); err != nil || len(info.Missing) > 0 {
			return fmt.Errorf("missing %q, %v", info.Missing, err)
		}
		return nil
	})
}

// patient is a store that retries a request only after a SlowDown response.
type patient struct {
	store
	slowed *atomic.Int64
}

const patience = 100 // tries

func (p patient) insist(ctx context.Context, f func() error) (err error) {
	for range patience {
		err = f()
		if status, _ := answered(err); status != http.StatusServiceUnavailable {
			return err
		}
		p.slowed.Add(1)
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
	return err
}

func (p patient) put(ctx context.Context, key string, body []byte) error {
	return p.insist(ctx, func() error { return p.store.put(ctx, key, body) })
}

func (p patient) get(ctx context.Context, key string) (body []byte, err error) {
	err = p.insist(ctx, func() error {
		body, err = p.store.get(ctx, key)
		return err
	})
	return body, err
}

func (p patient) del(ctx context.Context, key string) error {
	return p.insist(ctx, func() error { return p.store.del(ctx, key) })
}

func (p patient) multipart(ctx context.Context, key string, parts [][]byte) (completing bool, err error) {
	err = p.insist(ctx, func() error {
		sent, err := p.store.multipart(ctx, key, parts)
		completing = completing || sent
		return err
	})
	return completing, err
}

func (p patient) list(ctx context.Context, prefix string, page int) (names []ledger.Listed, err error) {
	err = p.insist(ctx, func() error {
		names, err = p.store.list(ctx, prefix, page)
		return err
	})
	return names, err
}

// A cluster of the previous release is upgraded node by node under load, and one node goes back on
// the way. Clients use two gateways with different releases. They see no error except 503, which they
// retry.
func TestAClusterIsUpgradedNodeByNodeUnderLoad(t *testing.T) {
	t.Parallel()
	previous := previousRelease.binary(t)
	launch := func(role string, drives int, first *member, name, exe string, args ...string) *member {
		m := newMember(t, role, drives, first, name, args...)
		m.withTestLimits()
		m.runs(exe)
		m.launch()
		return m
	}
	first := launch("node", 1, nil, "n1", previous, "--expect", "4", "--profile", "2+2")
	poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
		_, err := os.Stat(first.secret)
		return err
	})
	nodes := []*member{first}
	for _, name := range []string{"n2", "n3", "n4"} {
		nodes = append(nodes, launch("node", 1, first, name, previous))
	}
	old := launch("gateway", 0, first, "old", previous, loadArgs...)
	current := launch("gateway", 0, first, "current", "", loadArgs...)
	for _, m := range append(slices.Clone(nodes), old, current) {
		m.waitReady()
	}
	first.threeVoters(nodes[1:]...)
	old.makeBucket(loadBucket)

	var slowed atomic.Int64
	l := newLoadOf(t, current.server, 77, func(i int) store {
		at := []*member{old, current}[i/2%2]
		if i%2 == 1 {
			return patient{newAWSStore(t, at.server, loadBucket), &slowed}
		}
		return patient{newMinioStore(t, at.server, loadBucket), &slowed}
	})
	l.resume()
	l.advance(100, 2*time.Minute)
	for _, step := range []struct {
		node int
		exe  string
	}{{0, ""}, {1, ""}, {2, ""}, {1, previous}, {3, ""}, {1, ""}} {
		m := nodes[step.node]
		m.awaitCanStop(fmt.Sprint("n", step.node+1))
		m.stop(time.Minute)
		l.advance(20, 2*time.Minute)
		m.onlyDrives()
		m.runs(step.exe)
		m.start()
		m.missesNobody()
		l.advance(50, 2*time.Minute)
	}

	l.pause() // The clients of a gateway have no other endpoint.
	old.relaunch("")
	old.waitReady()
	l.resume()
	poll(t, time.Minute, 200*time.Millisecond, "the upgrade to be finalized", func() error {
		if _, stderr, err := first.ostraka("admin", "cluster", "finalize"); err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
	l.advance(50, 2*time.Minute)
	l.pause()

	for _, failure := range l.takeFailures() {
		t.Error(failure)
	}
	l.verifyAll()
	t.Logf("%d operations, %d writes acknowledged, %d SlowDown responses", l.ops.Load(), l.puts.Load(), slowed.Load())
	for _, m := range nodes {
		if strings.Contains(m.log.String(), "panic") {
			t.Errorf("a node panicked:\n%s", m.log.Tail())
		}
	}
}
