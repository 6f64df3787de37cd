//go:build linux || darwin

package simulation

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/config"
)

// newCluster is a site of three machines with empty drives and default erasure profiles.
type newCluster struct {
	*disaster
	adjust   func(*config.Server) // If set, it changes the settings of each server.
	rebuilds int
}

// simulateNewCluster calls run for each seed that the flags select. If shared is set, the machines share one
// --join list. Otherwise the first one creates the cluster without --expect.
func simulateNewCluster(t *testing.T, shared bool, run func(*newCluster)) {
	simulateSeeds(t, nil, func(x *disaster) {
		c := &newCluster{disaster: x}
		x.clustered = true
		x.profile = erasure.Profile{Data: 1}
		defer x.open()()
		var list []string
		drives := 1 + x.rng.IntN(2)
		for range 3 {
			list = append(list, x.addMachine(drives).ip.String()+":7000")
		}
		x.configure = func(cfg *config.Server) {
			cfg.Profile = ""
			if shared {
				cfg.Join = list
				cfg.Expect = len(list)
			}
			if c.adjust != nil {
				c.adjust(cfg)
			}
		}
		if shared {
			x.mustRun("cluster", "generate-secret", filepath.Join(x.root, "secret"))
			if code, _, _ := x.command(x.machines[0], "admin", "cluster", "generate-secret", filepath.Join(x.root, "secret")); code == 0 {
				x.failf("generate-secret has replaced an existing secret")
			}
		}
		run(c)
	})
}

// clusters returns the distinct clusters that the drives of the machines belong to.
func (c *newCluster) clusters(machines ...*simMachine) (list []disk.ID) {
	for _, m := range machines {
		for _, path := range m.paths {
			if id := disk.Inspect(c.fs.real, path).Identity; id != nil && !slices.Contains(list, id.Cluster) {
				list = append(list, id.Cluster)
			}
		}
	}
	return list
}

// relaunch starts the given machines in the background, unless they are running.
func (c *newCluster) relaunch(machines ...*simMachine) {
	for _, m := range machines {
		if !m.running() {
			c.stop(m)
			c.launch(m)
		}
	}
}

// rebuild replaces a machine with one that has the same settings, but neither its drives nor its markers.
func (c *newCluster) rebuild(m *simMachine) {
	c.tracef("%s is rebuilt", m.name)
	c.cutPower(m)
	c.stop(m)
	c.rebuilds++
	for i := range m.paths {
		m.paths[i] = filepath.Join(c.root, fmt.Sprint(m.name, "-rebuilt", c.rebuilds), fmt.Sprint("d", i+1))
		check(os.MkdirAll(m.paths[i], 0o700))
		c.fs.remount(m.paths[i], c.rng)
	}
	check(os.RemoveAll(filepath.Join(c.root, "secret.cluster")))
}

func (c *newCluster) restoreLinks() {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	clear(c.network.cut)
}

// awaitReady waits until the machines are ready. It does not restart a server that has exited.
func (c *newCluster) awaitReady(machines ...*simMachine) bool {
	deadline := time.Now().Add(simPatience)
	for _, m := range machines {
		for {
			response, text, err := c.request(m, http.MethodGet, "-/ready", nil)
			if err == nil && response.StatusCode == http.StatusOK {
				break
			}
			if time.Now().After(deadline) || !m.running() {
				c.failf("%s does not become ready: %s %v\n%s", m.name, text, err, c.trace.String())
				return false
			}
			time.Sleep(time.Second)
		}
	}
	return true
}

// put repeats a PUT until it succeeds. It may already have succeeded before a power cut.
func (c *newCluster) put(m *simMachine, path string, body []byte) {
	var err error
	for range 30 {
		_, _, err = c.request(m, http.MethodPut, path, body)
		if err == nil || strings.Contains(err.Error(), "BucketAlreadyOwnedByYou") {
			return
		}
		time.Sleep(time.Second)
	}
	c.failf("PUT %s: %v", path, err)
}

// checkLossOfFirstNode writes objects into the bucket "data", and reads them without the first node.
func (c *newCluster) checkLossOfFirstNode() {
	body := bytes.Repeat([]byte("x"), 2*simChunkSize)
	for i := range 4 {
		c.put(c.anyMachine(), fmt.Sprint("data/", i), body)
	}
	time.Sleep(30 * time.Second) // The other nodes get their votes, and any late shards.
	c.cutPower(c.machines[0])
	c.stop(c.machines[0])
	time.Sleep(20 * time.Second)
	for i := range 4 {
		if _, got, err := c.request(c.machines[1], http.MethodGet, fmt.Sprint("data/", i), nil); !bytes.Equal(got, body) {
			c.failf("an object is unreadable without the first node: %v", err)
			return
		}
	}
}

// injectFault starts a machine, or cuts its power or one of its links.
func (c *newCluster) injectFault() {
	m := c.machines[c.rng.IntN(len(c.machines))]
	switch c.rng.IntN(8) {
	case 0:
		c.tracef("%s loses power", m.name)
		c.cutPower(m)
		c.stop(m)
	case 1:
		other := c.machines[c.rng.IntN(len(c.machines))]
		c.tracef("the link between %s and %s is cut", m.name, other.name)
		c.network.dropTraffic(m.ip, other.ip)
	case 2, 3:
		c.tracef("all links work")
		c.restoreLinks()
	case 4, 5:
		c.tracef("%s starts", m.name)
		c.relaunch(m)
	default:
		n := 1 + c.rng.Int64N(1<<c.rng.IntN(8))
		c.tracef("all machines start, and %s loses power at sync %d", m.name, n)
		lost := make(chan struct{})
		c.fs.atSync(n, nil, func() {
			c.cutPower(m)
			close(lost)
		})
		c.relaunch(c.machines...)
		select {
		case <-lost:
		case <-time.After(20 * time.Second):
			c.fs.atSync(0, nil, nil)
			c.cutPower(m)
		}
		c.stop(m)
	}
	time.Sleep(time.Duration(c.rng.IntN(2000)) * time.Millisecond)
}

func TestSimSharedJoinList(t *testing.T) {
	simulateNewCluster(t, true, func(c *newCluster) {
		for range 12 {
			c.injectFault()
		}
		c.restoreLinks()
		c.relaunch(c.machines...)
		if !c.awaitReady(c.machines...) {
			return
		}
		original := c.clusters(c.machines...)
		if len(original) != 1 {
			c.failf("there is a second cluster: %v", original)
		}
		c.put(c.anyMachine(), "data", nil)
		c.checkLossOfFirstNode()

		// The only member is unreachable, and all other nodes are empty.
		first := c.machines[0]
		second := c.machines[1]
		member := c.machines[2]
		c.rebuild(first)
		c.rebuild(second)
		c.network.dropTraffic(first.ip, member.ip)
		c.network.dropTraffic(second.ip, member.ip)
		c.relaunch(first, second)
		time.Sleep(time.Minute)
		c.restoreLinks()
		time.Sleep(time.Minute)
		if got := c.clusters(c.machines...); !slices.Equal(got, original) {
			c.failf("there is a second cluster: %v", got)
		}
	})
}

// The power fails at every sync in turn, because each start gets one sync further than the previous one.
func TestSimSharedJoinListWithPowerCuts(t *testing.T) {
	skipIfShort(t)
	simulateNewCluster(t, true, func(c *newCluster) {
		for n := int64(1); n < 1000; n++ {
			c.syncsLeft.Store(n)
			c.relaunch(c.machines...)
			for i := 0; i < 100 && !c.powerFailed.Load(); i++ {
				time.Sleep(100 * time.Millisecond)
			}
			c.stopCountdown()
			if !c.powerFailed.Load() {
				break
			}
			c.halt()
			if got := c.clusters(c.machines...); len(got) > 1 {
				c.failf("there is a second cluster: %v", got)
			}
			if !slices.ContainsFunc(c.machines, func(m *simMachine) bool { return len(c.clusters(m)) == 0 }) {
				break
			}
		}
		c.relaunch(c.machines...)
		if c.awaitReady(c.machines...) {
			c.put(c.anyMachine(), "data", nil)
			c.checkLossOfFirstNode()
		}
	})
}

// The first node creates the cluster, and loses its drives before any other node has joined.
func TestSimPromisesOutliveTheFirstNode(t *testing.T) {
	simulateNewCluster(t, true, func(c *newCluster) {
		first := c.machines[0]
		created := make(chan struct{})
		c.fs.atSync(1, func() bool { return len(c.clusters(first)) > 0 }, func() {
			c.cutPower(c.machines...)
			close(created)
		})
		c.relaunch(c.machines...)
		select {
		case <-created:
		case <-time.After(simPatience):
			c.failf("the first node does not create the cluster")
			return
		}
		c.stop(c.machines...)
		c.rebuild(first)
		c.relaunch(c.machines...)
		time.Sleep(20 * time.Second)
		if got := c.clusters(c.machines...); len(got) > 0 {
			c.failf("there is a second cluster: %v", got)
		}

		// Without --join, a node that has promised creates no cluster of its own either.
		c.stop(c.machines[1])
		c.adjust = func(cfg *config.Server) { cfg.Join = nil }
		c.start(c.machines[1])
		if c.machines[1].running() || !strings.Contains(c.trace.String(), "have promised to join") {
			c.failf("a node ignores its promise: %s", c.trace.String())
		}
		c.adjust = nil

		c.stop(first)
		c.launch(first, "--new-store")
		c.relaunch(c.machines...)
		c.awaitReady(c.machines...)
	})
}

func TestSimStandaloneServerJoinsSharedList(t *testing.T) {
	skipIfShort(t)
	simulateNewCluster(t, true, func(c *newCluster) {
		first := c.machines[0]
		c.adjust = func(cfg *config.Server) { cfg.Cluster = config.Cluster{} }
		c.start(first)
		c.put(first, "data", nil)
		c.put(first, "data/old", []byte("old"))
		c.stop(first)

		c.adjust = nil
		for range 4 {
			c.injectFault()
		}
		c.restoreLinks()
		c.relaunch(c.machines...)
		if !c.awaitReady(c.machines...) {
			return
		}
		if _, got, err := c.request(c.machines[2], http.MethodGet, "data/old", nil); string(got) != "old" {
			c.failf("the standalone server's object is %q: %v", got, err)
		}
	})
}

func TestSimGeneratedSecretNamesItsCluster(t *testing.T) {
	simulateNewCluster(t, false, func(c *newCluster) {
		first := c.machines[0]
		// The creation resumes after a power cut, also if the secret has been generated by then.
		c.syncsLeft.Store(1 + c.rng.Int64N(60))
		c.start(first)
		c.halt()
		c.start(first)
		if !c.awaitReady(first) {
			return
		}

		// The drives move to another machine, together with the secret.
		c.stop(first)
		moved := slices.Clone(first.paths)
		c.rebuild(first)
		for i, path := range first.paths {
			check(os.CopyFS(path, os.DirFS(moved[i])))
		}
		c.start(first)
		c.awaitReady(first)

		c.rebuild(first)
		c.start(first)
		if got := c.clusters(first); len(got) > 0 || !strings.Contains(c.trace.String(), "--new-store") {
			c.failf("there is a second cluster, or no advice: %v\n%s", got, c.trace.String())
		}
		c.stop(first)
		c.launch(first, "--new-store")
		c.awaitReady(first)
	})
}

func TestSimFirstBucketUsesAllNodes(t *testing.T) {
	simulateNewCluster(t, false, func(c *newCluster) {
		c.start(c.machines[0])
		c.start(c.machines...)
		time.Sleep(time.Duration(c.rng.IntN(20)) * time.Second)
		c.syncsLeft.Store(1 + c.rng.Int64N(30))
		_, _, _ = c.request(c.anyMachine(), http.MethodPut, "data", nil) // The power may fail during the request.
		c.restart()
		if c.awaitReady(c.machines...) {
			c.put(c.anyMachine(), "data", nil)
			c.checkLossOfFirstNode()
		}
	})
}

func TestSimStartupBucketsWaitForOtherNodes(t *testing.T) {
	skipIfShort(t)
	for _, flag := range []string{"--buckets", "--apply"} {
		t.Run(flag, func(t *testing.T) {
			simulateNewCluster(t, false, func(c *newCluster) {
				value := "data"
				if flag == "--apply" {
					value = filepath.Join(c.root, "state.yaml")
					check(os.WriteFile(value, []byte("buckets:\n  data: {}\n"), 0o600))
				}
				c.launch(c.machines[0], flag, value)
				for _, m := range c.machines[1:] {
					time.Sleep(10 * time.Second)
					c.launch(m)
				}
				if c.awaitReady(c.machines...) {
					c.checkLossOfFirstNode()
				}
			})
		})
	}
}

func TestSimDoctorWarnsOfUnusedNodes(t *testing.T) {
	skipIfShort(t)
	simulateNewCluster(t, false, func(c *newCluster) {
		first := c.machines[0]
		c.start(first)
		c.put(first, "data", nil)
		c.start(c.machines...)
		time.Sleep(20 * time.Second)
		code, report, _ := c.command(first, "doctor")
		if code != 1 || !strings.Contains(report, "does not use 2 other nodes") {
			c.failf("the doctor exits with %d, and does not warn of the unused nodes: %s", code, report)
			return
		}

		_, advice, _ := strings.Cut(report, "ostraka admin layout apply ")
		advice, _, _ = strings.Cut(advice, "\n")
		c.mustRun(slices.Concat([]string{"layout", "apply"}, strings.Fields(advice), []string{"--wait"})...)
		if _, report, _ := c.command(first, "doctor"); strings.Contains(report, "does not use") {
			c.failf("the doctor still warns: %s", report)
		}
		c.checkLossOfFirstNode()
	})
}

func TestSimNewClusterMutations(t *testing.T) {
	for simulation, m := range map[string]mutation{
		"TestSimSharedJoinList": {"an unreachable node counts as empty", "engine/peer/agree.go",
			"			if r.isMember() {", "			if r.err != nil {\nr.Candidate, r.err = c.respond(p)\n}\nif r.isMember() {",
			"there is a second cluster"},
		"TestSimPromisesOutliveTheFirstNode": {"a promise is not read after a restart", "node/promise.go",
			"if b != nil && b.Promise {", "if b != nil && false {", "there is a second cluster"},
		"TestSimGeneratedSecretNamesItsCluster": {"the secret names no cluster", "engine/peer/secret.go",
			"trust.NewSecretFor(cluster)", "trust.NewSecret()", "there is a second cluster"},
		"TestSimFirstBucketUsesAllNodes": {"the first bucket keeps the provisional layout", "engine/peer/firstlayout.go",
			"if !hasUnusedDrives(st.Layout()) {", "if true {", "unreadable without the first node"},
	} {
		t.Run(simulation, func(t *testing.T) { checkMutations(t, simulation, 3, []mutation{m}) })
	}
}
