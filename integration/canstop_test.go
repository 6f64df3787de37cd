package integration

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// canStop runs `ostraka admin node can-stop` against s, and returns its exit code and output.
func (s *server) canStop(args ...string) (code int, output string) {
	out, stderr, err := s.ostraka(append([]string{"admin", "node", "can-stop"}, args...)...)
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return exit.ExitCode(), out + stderr
	} else if err != nil {
		return -1, err.Error()
	}
	return 0, out + stderr
}

// awaitCanStop waits until the check succeeds.
func (s *server) awaitCanStop(args ...string) {
	s.t.Helper()
	poll(s.t, 5*time.Minute, time.Second, "can-stop "+strings.Join(args, " "), func() error {
		if code, out := s.canStop(slices.Concat(args, []string{"--wait", "--timeout", "30s"})...); code != 0 {
			return fmt.Errorf("exit code %d: %s", code, out)
		}
		return nil
	})
}

// neverCanStop waits until the check gives the reason, and fails the test if it succeeds first.
func (s *server) neverCanStop(node, reason string) {
	s.t.Helper()
	poll(s.t, 2*time.Minute, 500*time.Millisecond, "can-stop "+node+" to report "+reason, func() error {
		code, out := s.canStop(node)
		if code != 3 {
			s.t.Fatalf("can-stop %s: exit code %d, want 3: %s", node, code, out)
		}
		if !strings.Contains(out, reason) {
			return errors.New(out)
		}
		return nil
	})
}

// awaitStatus waits until a health check responds with the given status.
func (s *server) awaitStatus(path string, want int) {
	s.t.Helper()
	poll(s.t, time.Minute, 200*time.Millisecond, fmt.Sprintf("%s to respond with %d", path, want), func() error {
		status, body, err := s.answer(path)
		if err == nil && status != want {
			err = fmt.Errorf("status %d: %s", status, body)
		}
		return err
	})
}

// runAdmin runs an admin command until it succeeds, because the leader may be changing.
func (s *server) runAdmin(args ...string) {
	s.t.Helper()
	poll(s.t, time.Minute, 500*time.Millisecond, strings.Join(args, " "), func() error {
		if _, stderr, err := s.ostraka(append([]string{"admin"}, args...)...); err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
}

// TestCanStopWaitsForANodeToCatchUp pauses repairs, so that a restarted node keeps lagging for as
// long as the test needs.
func TestCanStopWaitsForANodeToCatchUp(t *testing.T) {
	t.Parallel()
	all := formCluster(t)
	gateway := newMember(t, "gateway", 0, all[0], "z9")
	gateway.start()
	gateway.makeBucket("data")
	const maintenance = "/minio/health/cluster?maintenance=true"
	gateway.awaitCanStop("z2")
	all[1].awaitStatus(maintenance, http.StatusOK)
	if code, out := all[0].canStop("z7"); code != 2 {
		t.Errorf("can-stop of an unknown node: exit code %d, want 2: %s", code, out)
	}

	// Two callers reserve different nodes through different processes.
	var granted [2]bool
	var callers sync.WaitGroup
	for i, node := range []string{"z2", "z3"} {
		callers.Go(func() {
			code, _ := all[i].canStop(node, "--reserve")
			granted[i] = code == 0
		})
	}
	callers.Wait()
	if granted[0] && granted[1] {
		t.Fatal("two nodes were reserved at the same time")
	}
	gateway.runAdmin("node", "unreserve", "z2")
	gateway.awaitCanStop("z3", "--reserve")
	all[0].neverCanStop("z2", "node z3 is reserved")

	all[0].runAdmin("heal", "pause")
	for _, m := range all {
		poll(t, time.Minute, 100*time.Millisecond, "every node to pause its repairs", func() error {
			if paused, err := m.metric("ostraka_heal_paused"); err != nil || paused != 1 {
				return fmt.Errorf("ostraka_heal_paused is %v: %w", paused, err)
			}
			return nil
		})
	}
	all[2].kill()
	all[1].awaitStatus(maintenance, http.StatusPreconditionFailed)
	all[1].awaitStatus("/minio/health/cluster", http.StatusOK)
	body := randomBody(1, 200_000)
	for i := range 5 {
		gateway.put("data", fmt.Sprint("missed-", i), body)
	}
	all[2].start()
	gateway.neverCanStop("z2", "catching up: node z3")
	all[2].neverCanStop("z2", "awaiting repair could become unreadable")

	// Stop a second node regardless. Every process must report the outage, including the node that
	// has no record of the writes that it missed.
	all[1].stop(time.Minute)
	for _, m := range []*member{all[0], all[2], gateway} {
		poll(t, time.Minute, 200*time.Millisecond, m.addr+" to report unreadable objects", func() error {
			h, err := m.reportedHealth()
			if err == nil && (h.Redundancy.Readable || h.readable != 0 || h.State != "degraded" || len(h.CatchingUp) == 0) {
				err = fmt.Errorf("%+v", h)
			}
			return err
		})
	}
	if _, err := newMinioStore(t, gateway.server, "data").get(t.Context(), "missed-0"); err == nil {
		t.Error("an object that was reported as unreadable can be read")
	}

	all[1].start()
	all[0].runAdmin("heal", "resume")
	all[2].awaitCanStop("z2", "--reserve") // The reservation of z3 has ended.
	all[1].stop(time.Minute)
	for i := range 5 {
		gateway.get("data", fmt.Sprint("missed-", i), body)
	}
	all[2].stop(time.Minute)
	all[0].awaitStatus("/minio/health/cluster", http.StatusServiceUnavailable)
	all[0].awaitStatus("/minio/health/cluster/read", http.StatusServiceUnavailable)
}

// TestFaultClusterRollingRestart follows the manual to restart five nodes and two gateways behind
// HAProxy. The clients do not retry, and no request may fail.
func TestFaultClusterRollingRestart(t *testing.T) {
	needLong(t, "restarting seven processes under load takes minutes")
	t.Run("same version", func(t *testing.T) { rollBehindHAProxy(t, "") })
	t.Run("upgrade", func(t *testing.T) { rollBehindHAProxy(t, previousRelease.binary(t)) })
}

// rollBehindHAProxy starts a cluster with the binary from, or with the binary under test if from is
// empty, and restarts each process with the binary under test.
func rollBehindHAProxy(t *testing.T, from string) {
	first := newMember(t, "server", 2, nil, "z1", "--expect", "5")
	all := []*member{first}
	for i := 2; i <= 7; i++ {
		if i <= 5 {
			all = append(all, newMember(t, "server", 2, first, fmt.Sprint("z", i)))
		} else {
			all = append(all, newMember(t, "gateway", 0, first, fmt.Sprint("z", i)))
		}
	}
	backends := ""
	for i, m := range all {
		m.exe = from
		m.launch()
		poll(t, time.Minute, 10*time.Millisecond, "the cluster secret", func() error {
			_, err := os.Stat(first.secret)
			return err
		})
		backends += fmt.Sprintf("  server n%d %s check inter 1s fall 1 rise 2\n", i+1, m.addr)
	}
	for _, m := range all {
		poll(t, joining, 100*time.Millisecond, "the cluster to be ready", func() error { return m.probe("/-/ready?writes") })
	}
	for _, m := range all {
		m.complete(len(all))
	}
	first.makeBucket("data")

	p := &proxy{plain: freeAddress(t), secure: freeAddress(t), dir: t.TempDir()}
	_, _, both, _ := keyPair(t)
	conf := replaced(t, blockOf(t, "docs/operations/reverse-proxies.md", "haproxy"),
		"  server n1 127.0.0.1:9000 check inter 1s fall 1 rise 2\n", backends,
		"bind :80\n", "bind "+p.plain+"\n", "bind :443 ", "bind "+p.secure+" ", "/etc/haproxy/s3.pem", both)
	name := filepath.Join(p.dir, "haproxy.cfg")
	if err := os.WriteFile(name, []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}
	runProxy(t, p, "haproxy", "-db", "-f", name)

	var requests, failures atomic.Int64
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for i := range 3 {
		c := newMinioStore(t, &server{addr: p.plain}, "data")
		clients.Go(func() {
			writeAndReadRecent(ctx, c, fmt.Sprint("client-", i), random(uint64(290+i)), func(err error) {
				if requests.Add(1); err != nil && failures.Add(1) <= 10 {
					t.Errorf("%s: %v", time.Now().Format(time.StampMilli), err)
				}
			})
		})
	}
	progress := func(n int64) {
		want := requests.Load() + n
		poll(t, 2*time.Minute, 50*time.Millisecond, "the clients to make progress", func() error {
			if requests.Load() < want {
				return errors.New("too few requests")
			}
			return nil
		})
	}
	progress(40)
	for i, m := range all {
		begun := time.Now()
		first.awaitCanStop(fmt.Sprint("z", i+1), "--reserve")
		t.Logf("%s: z%d could be stopped after %v", time.Now().Format(time.StampMilli), i+1, time.Since(begun).Round(time.Millisecond))
		m.stop(time.Minute)
		progress(40) // Make the node miss writes.
		m.exe = ""
		m.launch()
		if m == first {
			m.waitReady()
		}
	}
	first.awaitCanStop("z1")
	progress(40)
	stop()
	clients.Wait()
	t.Logf("%d of %d requests failed", failures.Load(), requests.Load())
}

// writeAndReadRecent writes objects and reads recent ones until ctx is done. Every fifth write
// replaces the same key. It passes the result of each request to done.
func writeAndReadRecent(ctx context.Context, c *minioStore, prefix string, rng *rand.Rand, done func(error)) {
	const recent = 200
	var keys []string
	bodies := map[string][]byte{}
	requests := context.WithoutCancel(ctx)
	// Clients that use all of a small machine's CPU time would leave none for catching up.
	pace := time.NewTicker(300 * time.Millisecond)
	defer pace.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		<-pace.C
		key := fmt.Sprint(prefix, "/", i)
		if i%5 == 0 {
			key = prefix + "/hot"
		}
		body := randomBody(rng.Uint64(), []int{100, 20_000, 200_000}[rng.IntN(3)])
		err := c.put(requests, key, body)
		if done(err); err != nil {
			continue
		}
		bodies[key], keys = body, append(keys, key)
		if len(keys) > recent {
			if !strings.HasSuffix(keys[0], "/hot") {
				delete(bodies, keys[0])
			}
			keys = keys[1:]
		}
		key = keys[rng.IntN(len(keys))]
		got, err := c.get(requests, key)
		if err == nil && !bytes.Equal(got, bodies[key]) {
			err = fmt.Errorf("GET %s returned other data than was written", key)
		}
		done(err)
	}
}
