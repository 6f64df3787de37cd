package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/ostraka/ostraka/integration/internal/ledger"
)

// These tests run each node as a process with its own network namespace (netns_test.go) and its own
// directories. The nodes share only the network, which the tests partition.

// site is a node in a namespace.
type site struct {
	*server
	net  *netspace
	name string
	zone string

	secret string // path of the cluster secret file
}

// sites is a cluster.
type sites struct {
	t     *testing.T // receives failures
	whole *testing.T // owns the processes and their directories
	net   *testNet
	first *site
	all   []*site
	rng   *rand.Rand

	bucket string // used by the load
}

// joining is the timeout for a process to become ready on a busy machine.
const joining = 2 * time.Minute

// newSite creates a node without starting it. The first node generates the cluster secret, and the
// others get a copy.
func (c *sites) newSite(role, zone string, drives int, args ...string) *site {
	c.t.Helper()
	m := &site{server: newServer(c.whole, drives, loadArgs...), net: c.net.add(), zone: zone}
	m.t = c.t
	m.name = fmt.Sprintf("n%d", len(c.all)+1)
	m.role = role
	m.addr = m.net.addr.String() + ":9000"
	m.withTestLimits()
	m.secret = filepath.Join(c.whole.TempDir(), "secret")
	m.args = append(m.args, "--node-address", m.net.addr.String()+":7000", "--zone", zone, "--name", m.name, "--cluster-secret-file", m.secret)
	m.args = append(m.args, "--public-metrics") // The test reads them from another namespace.
	m.args = append(m.args, args...)
	if c.first == nil {
		c.first = m
	} else {
		poll(c.t, joining, 10*time.Millisecond, "the cluster secret", func() error {
			raw, err := os.ReadFile(c.first.secret)
			if err == nil && len(raw) == 0 {
				err = errors.New("it is empty")
			}
			if err != nil {
				return err
			}
			return os.WriteFile(m.secret, raw, 0o600)
		})
		// A gateway joins at every start, when any of the nodes may be down.
		peers := c.nodes()
		if role != "gateway" {
			peers = peers[:1]
		}
		var addresses []string
		for _, peer := range peers {
			addresses = append(addresses, peer.net.addr.String()+":7000")
		}
		m.args = append(m.args, "--join", strings.Join(addresses, ","))
	}
	c.all = append(c.all, m)
	return m
}

// launch starts the process in its namespace and does not wait.
func (m *site) launch() { m.net.do(m.server.launch) }

// start launches the process and waits until it is ready.
func (m *site) start() {
	m.t.Helper()
	m.launch()
	m.ready()
}

func (m *site) ready() {
	m.t.Helper()
	waitForProcess(m.t, m.name, m.proc, m.log, joining, 20*time.Millisecond, func() error { return m.probe("/-/ready") })
}

// forget removes the flags that a node needs to join but not to restart.
func (m *site) forget() {
	if m.role == "gateway" {
		return // A gateway is stateless and joins at every start.
	}
	for _, flag := range []string{"--join", "--cluster-secret-file", "--expect"} {
		if i := slices.Index(m.args, flag); i >= 0 {
			m.args = slices.Delete(m.args, i, i+2)
		}
	}
}

// complete waits until the node sees the given number of nodes and reports none missing. A killed
// gateway may still be counted in addition to its successor.
func (m *site) complete(nodes int) {
	m.t.Helper()
	poll(m.t, joining, 200*time.Millisecond, m.name+" to see all nodes", func() error {
		out, stderr, err := m.ostraka("admin", "info", "--json")
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		var info struct {
			Nodes   int      `json:"nodes"`
			Missing []string `json:"missing"`
		}
		if err := json.Unmarshal([]byte(out), &info); err != nil {
			return err
		}
		if info.Nodes < nodes || len(info.Missing) > 0 {
			return fmt.Errorf("%d nodes, missing %q, want at least %d", info.Nodes, info.Missing, nodes)
		}
		return nil
	})
}

func (c *sites) complete() {
	c.t.Helper()
	for _, m := range c.all {
		m.complete(len(c.all))
	}
}

// fiveNodes forms a cluster of five nodes with two drives each in three zones, and a gateway.
func fiveNodes(t *testing.T, stream uint64) *sites {
	t.Helper()
	begin := time.Now()
	c := &sites{t: t, whole: t, net: newNet(t), rng: random(stream)}
	c.newSite("server", "a", 2, "--expect", "5").launch()
	for _, zone := range []string{"a", "b", "b", "c"} {
		c.newSite("server", zone, 2).launch()
	}
	for _, m := range c.all {
		m.ready()
	}
	for _, m := range c.all {
		m.forget()
	}
	c.newSite("gateway", "a", 0).start()
	t.Logf("five nodes and a gateway formed a cluster after %v", time.Since(begin).Round(time.Millisecond))
	return c
}

// nodes returns the sites that have drives.
func (c *sites) nodes() []*site {
	return slices.DeleteFunc(slices.Clone(c.all), func(m *site) bool { return len(m.dirs) == 0 })
}

// dialer returns a dial function that connects to the next available gateway, like a load balancer.
func (c *sites) dialer(only ...*site) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if len(only) == 0 {
		only = slices.Clone(c.all)
	}
	var turn atomic.Uint32
	return func(ctx context.Context, network, _ string) (conn net.Conn, err error) {
		d := net.Dialer{Timeout: 5 * time.Second}
		for range only {
			m := only[int(turn.Add(1))%len(only)]
			if conn, err = d.DialContext(ctx, network, m.addr); err == nil {
				return conn, nil
			}
		}
		return nil, err
	}
}

// client returns a minio-go client that sends each request to a different gateway and never
// retries. By default it uses all gateways.
func (c *sites) client(only ...*site) *minioStore {
	c.t.Helper()
	tr := ownTransport(c.t)
	tr.DialContext = c.dialer(only...)
	tr.DisableKeepAlives = true
	return c.clientBy(tr, 1)
}

// impatient returns a client of all gateways with a short timeout, so that a partitioned or stopped
// gateway does not block the load. After a timeout, the outcome of the request is unknown.
func (c *sites) impatient() *minioStore {
	c.t.Helper()
	tr := ownTransport(c.t)
	tr.DialContext = c.dialer()
	tr.DisableKeepAlives = true
	tr.ResponseHeaderTimeout = 3 * time.Second
	if *long && !testing.Short() {
		tr.ResponseHeaderTimeout = 15 * time.Second
	}
	return c.clientBy(tr, 1)
}

func (c *sites) clientBy(tr http.RoundTripper, tries int) *minioStore {
	c.t.Helper()
	core, err := minio.NewCore("gateways.test:9000", &minio.Options{Creds: credentials.NewStaticV4(accessKey, secretKey, ""), Region: region,
		Transport: tr, MaxRetries: tries, BucketLookup: minio.BucketLookupPath})
	if err != nil {
		c.t.Fatal(err)
	}
	return &minioStore{core, c.bucket}
}

// makeBucket creates a bucket, with retries.
func (c *sites) makeBucket(name string) {
	c.t.Helper()
	core := c.client().core
	poll(c.t, joining, 100*time.Millisecond, "bucket "+name, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		defer cancel()
		err := core.MakeBucket(ctx, name, minio.MakeBucketOptions{})
		if _, code := answered(err); code == "BucketAlreadyOwnedByYou" {
			return nil
		}
		return err
	})
}

// load returns a load whose requests go to all gateways in turn.
func (c *sites) load(stream uint64, client func() store) *load {
	c.t.Helper()
	l := newLoadOf(c.t, c.first.server, stream, func(int) store { return client() })
	l.check = []store{c.client()}
	return l
}

// verify compares the objects and listings of every gateway with the ledger. The load must be
// paused.
func (c *sites) verify(l *load) {
	c.t.Helper()
	for _, m := range c.all {
		own := c.client(m)
		l.check = []store{own}
		was := map[*worker]store{}
		for _, w := range l.workers {
			was[w], w.client = w.client, own
		}
		l.verifyAll()
		for w, client := range was {
			w.client = client
		}
	}
}

// fault is a reversible failure of one node.
type fault struct {
	name string
	do   func(m *site)
	undo func(m *site)
}

func (m *site) signal(s syscall.Signal) {
	m.t.Helper()
	if err := m.proc.Signal(s); err != nil {
		m.t.Fatalf("%s: %v: %v", m.name, s, err)
	}
}

// isolate drops a node's outgoing traffic, its incoming traffic, or both.
func (m *site) isolate(kind cutKind, out, in bool) {
	m.t.Helper()
	if out {
		m.net.cut(kind, m.net.others()...)
	}
	if in {
		for _, o := range m.net.others() {
			o.cut(kind, m.net)
		}
	}
}

func (m *site) rejoin(kind cutKind, out, in bool) {
	m.t.Helper()
	if out {
		m.net.mend(kind, m.net.others()...)
	}
	if in {
		for _, o := range m.net.others() {
			o.mend(kind, m.net)
		}
	}
}

func cutting(name string, kind cutKind, out, in bool) fault {
	return fault{name: name, do: func(m *site) { m.isolate(kind, out, in) }, undo: func(m *site) { m.rejoin(kind, out, in) }}
}

// faults returns all single-node faults.
func faults() []fault {
	return []fault{
		{name: "killed", do: func(m *site) { m.kill() }, undo: (*site).start},
		cutting("cut off both ways", silently, true, true),
		{name: "stopped", do: func(m *site) { m.signal(syscall.SIGSTOP) }, undo: func(m *site) { m.signal(syscall.SIGCONT) }},
		cutting("unable to send", silently, true, false),
		cutting("unable to receive", silently, false, true),
		cutting("cut off both ways by routes", blackhole, true, true),
		cutting("cut off one way by routes", blackhole, true, false),
	}
}

// acknowledged waits until the load has stored n more objects.
func (l *load) acknowledged(n int64, limit time.Duration) {
	l.t.Helper()
	target := l.puts.Load() + n
	poll(l.t, limit, 5*time.Millisecond, fmt.Sprintf("%d objects to be stored", n), func() error {
		if left := target - l.puts.Load(); left > 0 {
			return fmt.Errorf("%d are outstanding; the last failures: %v", left, l.lastFailures())
		}
		return nil
	})
}

// onlyUnavailable fails the test if a recorded failure is anything other than a 503 or a missing
// response.
func (l *load) onlyUnavailable(when string) (n int) {
	l.t.Helper()
	for _, f := range l.takeFailures() {
		if f.status != 0 && f.status != http.StatusServiceUnavailable {
			l.t.Errorf("%s: got %v, want a response to every request and no error except 503", when, f)
		}
		n++
	}
	return n
}

// TestFaultClusterOfNodes forms a cluster of real nodes and injects network and machine failures.
func TestFaultClusterOfNodes(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	c := fiveNodes(t, 90)
	for i, part := range []struct {
		name string
		run  func(t *testing.T, c *sites)
	}{
		{"nothing acknowledged is lost while nodes are killed, stopped and cut off", nodesUnderFaults},
		{"one of a hundred creates over all gateways wins", createsOverGateways},
		{"a counter over all gateways is the number of successes", counterOverGateways},
		{"a rolling restart is not noticed", rollingRestart},
		{"a drive of a node is replaced under load and faults", driveOfANodeReplaced},
		{"a node is added and one is drained under load and faults", nodesComeAndGo},
		{"everything starts again, with a node missing", restartOfAll},
	} {
		ok := t.Run(part.name, func(t *testing.T) {
			own := c.of(t, fmt.Sprintf("part-%d", i))
			part.run(t, own)
			c.all, c.first = own.all, own.first
		})
		c.heldBy(t)
		if !ok {
			return // Later subtests would fail for the same reason.
		}
	}
	for _, m := range c.all {
		m.stop(time.Minute)
	}
}

// repaired waits until every drive has caught up on the writes that it missed.
func (c *sites) repaired() {
	c.t.Helper()
	for _, n := range c.nodes() {
		poll(c.t, 5*time.Minute, time.Second, "the missed writes to be repaired", func() error {
			h, err := n.healing()
			if err == nil && h.Backlog > 0 {
				err = fmt.Errorf("%s has %d registers on its lists", n.name, h.Backlog)
			}
			return err
		})
	}
}

// of returns a view of the cluster for a subtest, with its own bucket.
func (c *sites) of(t *testing.T, bucket string) *sites {
	t.Helper()
	own := *c
	own.t, own.bucket = t, bucket
	own.heldBy(t)
	own.makeBucket(bucket)
	return &own
}

// heldBy reports all further failures to t.
func (c *sites) heldBy(t *testing.T) {
	c.net.t = t
	for _, m := range c.all {
		m.t = t
	}
}

// nodesUnderFaults injects each fault into a node under load. Writes must continue while any one
// node is unavailable. With -long it runs many rounds, and every third round also affects a second
// node.
func nodesUnderFaults(t *testing.T, c *sites) {
	kinds := faults()
	c.rng.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	rounds := 4
	if *long && !testing.Short() {
		rounds = 20 * len(kinds)
	}
	l := c.load(91, func() store { return c.impatient() })
	l.resume()
	l.advance(30, 2*time.Minute)
	for round := range rounds {
		kind, m := kinds[round%len(kinds)], c.all[c.rng.IntN(len(c.all))]
		what := fmt.Sprintf("round %d, %s (zone %s, %s) %s", round, m.name, m.zone, m.role, kind.name)
		var also *site
		second := kinds[c.rng.IntN(len(kinds))]
		if *long && round%3 == 2 {
			for also == nil || also == m {
				also = c.all[c.rng.IntN(len(c.all))]
			}
			if kind.name != "killed" && kind.name != "stopped" && second.name != "killed" && second.name != "stopped" {
				second = faults()[0] // two cuts would undo each other
			}
			what += fmt.Sprintf(", and %s (zone %s) %s", also.name, also.zone, second.name)
		}
		begin, ops, puts := time.Now(), l.ops.Load(), l.puts.Load()
		kind.do(m)
		if also != nil {
			second.do(also)
			l.advance(40, 3*time.Minute)
			second.undo(also)
		}
		l.acknowledged(8, 2*time.Minute)
		kind.undo(m)
		l.acknowledged(4, 2*time.Minute)
		t.Logf("%s: %d operations and %d objects in %v; %d got no response or 503", what, l.ops.Load()-ops, l.puts.Load()-puts,
			time.Since(begin).Round(time.Millisecond), l.onlyUnavailable(what))
		if t.Failed() {
			return
		}
	}
	c.complete()
	l.pause()
	l.onlyUnavailable("at the end")
	c.verify(l)
	t.Logf("%d rounds of faults, %d operations, %d objects stored; %d keys compared by %d gateways",
		rounds, l.ops.Load(), l.puts.Load(), len(l.entries()), len(c.all))
}

// createsOverGateways makes 100 clients create the same key concurrently through all gateways. Each
// of the last rounds injects a fault.
func createsOverGateways(t *testing.T, c *sites) {
	kinds := faults()
	plain, some := 20, kinds[:4]
	if *long && !testing.Short() {
		plain, some = 1000, slices.Repeat(kinds, 15)
	}
	const clients = 100
	bucket := c.bucket
	by := make([]*s3.Client, len(c.all))
	for i, m := range c.all {
		by[i] = m.s3()
	}
	unsettled, unclear := 0, int64(0)
	begin := time.Now()
	for round := range plain + len(some) {
		if round == plain {
			t.Logf("%d rounds of %d clients over %d gateways without faults in %v: %d requests with an unknown outcome",
				plain, clients, len(by), time.Since(begin).Round(time.Millisecond), unclear)
			if unclear > int64(plain*clients/100) {
				// On a busy machine, a few requests may time out.
				t.Error("too many requests have an unknown outcome without a fault")
			}
			unclear = 0
		}
		key := fmt.Sprintf("created/%05d", round)
		var kind fault
		faulty, m := round >= plain, c.all[c.rng.IntN(len(c.all))]
		if faulty {
			kind = some[round-plain]
		}
		var won, lost, unanswered, winner atomic.Int64
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
				defer cancel()
				_, err := by[i%len(by)].PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, IfNoneMatch: aws.String("*"), Body: strings.NewReader(fmt.Sprint(i))})
				switch status := status(err); {
				case err == nil:
					won.Add(1)
					winner.Store(int64(i))
				case status == http.StatusPreconditionFailed || status == http.StatusConflict:
					lost.Add(1)
				case status == 0 || status == http.StatusServiceUnavailable:
					unanswered.Add(1)
				default:
					t.Errorf("%s, client %d: %v, want 200 or 412", key, i, err)
				}
			})
		}
		if faulty {
			moment := time.NewTimer(time.Duration(c.rng.IntN(100)) * time.Millisecond)
			<-moment.C
			kind.do(m)
			done := make(chan struct{})
			go func() { wg.Wait(); close(done) }()
			enough := time.NewTimer(3 * time.Second)
			select {
			case <-done:
			case <-enough.C:
			}
			enough.Stop()
			kind.undo(m)
		}
		wg.Wait()
		if n := won.Load(); n > 1 || n == 0 && !faulty && unanswered.Load() == 0 {
			t.Errorf("%s: %d creates succeeded (%s %s: %v)", key, n, m.name, kind.name, faulty)
		}
		if won.Load() == 0 {
			unsettled++
		}
		unclear += unanswered.Load()
		if faulty {
			c.complete() // Recover fully, so that the next round has only its own fault.
		}
		var bodies []string
		for i := range by {
			got, _, err := getOrAbsent(t, by[i], bucket, key)
			switch {
			case err != nil:
				t.Errorf("GET %s through %s: %v", key, c.all[i].name, err)
			case won.Load() == 1 && string(got) != fmt.Sprint(winner.Load()):
				t.Errorf("%s holds %q through %s, but the create of client %d succeeded", key, got, c.all[i].name, winner.Load())
			case won.Load() == 0 && lost.Load() > 0 && got == nil:
				t.Errorf("%s is absent through %s, but %d creates failed because it exists", key, c.all[i].name, lost.Load())
			}
			bodies = append(bodies, string(got))
		}
		if slices.Sort(bodies); len(slices.Compact(bodies)) != 1 {
			t.Errorf("%s: gateways return different bodies", key)
		}
		if t.Failed() {
			return
		}
	}
	t.Logf("%d rounds with a fault each; %d requests with an unknown outcome; %d rounds without a successful create", len(some), unclear, unsettled)
}

// counterOverGateways makes clients of all gateways append unique marks to one object with If-Match
// during faults. An acknowledged mark must appear exactly once, a rejected mark never, and a mark
// with an unknown outcome at most once.
func counterOverGateways(t *testing.T, c *sites) {
	each := 6
	if *long && !testing.Short() {
		each = 300
	}
	bucket, key := c.bucket, "counter"
	put(t, c.first.s3(), bucket, key, []byte(";"))
	const (
		success = iota
		refusal
		unclear
	)
	var mu sync.Mutex // guards the field below
	marks := map[string]int{}
	var wg sync.WaitGroup
	deadline := time.Now().Add(time.Minute * time.Duration(3+each/5))
	for i, m := range c.all {
		api := m.s3()
		wg.Go(func() {
			for n, done := 0, 0; done < each; n++ {
				if time.Now().After(deadline) {
					t.Errorf("%s incremented the counter only %d of %d times before the deadline", m.name, done, each)
					return
				}
				// Avoid a busy loop while connections are refused.
				pause := time.NewTimer(10 * time.Millisecond)
				<-pause.C
				got, tag, err := getOrAbsent(t, api, bucket, key)
				switch status := status(err); {
				case err != nil && (status == 0 || status == http.StatusServiceUnavailable):
					continue
				case err != nil || got == nil:
					t.Errorf("GET through %s: %q, %v", m.name, got, err)
					return
				}
				mark := fmt.Sprintf("%d.%d", i, n)
				ctx, cancel := context.WithTimeout(t.Context(), callTimeout)
				_, err = api.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, IfMatch: &tag, Body: bytes.NewReader(append(got, mark+";"...))})
				cancel()
				outcome := unclear
				switch status := status(err); {
				case err == nil:
					outcome = success
					done++
				case status == http.StatusPreconditionFailed || status == http.StatusConflict:
					outcome = refusal
				case ledger.NeverSent(err):
					outcome = refusal
				case status == 0 || status == http.StatusServiceUnavailable:
				default:
					t.Errorf("PUT through %s: %v", m.name, err)
					return
				}
				mu.Lock()
				marks[mark] = outcome
				mu.Unlock()
			}
		})
	}
	stop := make(chan struct{})
	go func() { wg.Wait(); close(stop) }()
	kinds := faults()
	injected := 0
	for going := true; going; injected++ {
		kind, m := kinds[injected%len(kinds)], c.all[c.rng.IntN(len(c.all))]
		kind.do(m)
		hold := time.NewTimer(time.Duration(500+c.rng.IntN(2500)) * time.Millisecond)
		select {
		case <-hold.C:
		case <-stop:
			going = false
		}
		hold.Stop()
		kind.undo(m)
	}
	wg.Wait()
	c.complete()
	counts := [3]int{}
	for _, o := range marks {
		counts[o]++
	}
	var first string
	for _, m := range c.all {
		got, _, err := getOrAbsent(t, m.s3(), bucket, key)
		if err != nil {
			t.Fatalf("reading the counter through %s: %v", m.name, err)
		}
		if first == "" {
			first = string(got)
		}
		if string(got) != first {
			t.Errorf("the counter through %s is %q, but %q through %s", m.name, got, first, c.all[0].name)
		}
	}
	times := map[string]int{}
	for mark := range strings.SplitSeq(strings.Trim(first, ";"), ";") {
		times[mark]++
	}
	took := 0
	for mark, o := range marks {
		switch n := times[mark]; {
		case n > 1, o == success && n != 1, o == refusal && n != 0:
			t.Errorf("mark %s (outcome %d: 0 is success, 1 rejected, 2 unknown) occurs %d times (seed %d)", mark, o, n, *seedFlag)
		case o == unclear:
			took += n
		}
	}
	if len(times) != counts[success]+took {
		t.Errorf("the counter is %d after %d successes, and %d applied writes with an unknown outcome", len(times), counts[success], took)
	}
	t.Logf("%d faults; the counter is %d: %d successes, and %d of the %d requests with an unknown outcome; %d rejected",
		injected, len(times), counts[success], took, counts[unclear], counts[refusal])
}

// rollingRestart restarts the nodes one at a time while load-balanced clients run with default
// retries. The only allowed errors are 503 and broken connections, and retries must hide them.
func rollingRestart(t *testing.T, c *sites) {
	turns, some := 1, []*site{c.all[0], c.all[c.rng.IntN(len(c.all)-1)], c.all[len(c.all)-1]}
	if *long && !testing.Short() {
		turns, some = 5, c.all
	}
	tr := ownTransport(t)
	tr.DialContext = c.dialer()
	count := &traffic{RoundTripper: tr}
	l := c.load(92, func() store { return c.clientBy(count, minio.MaxRetry) })
	l.resume()
	l.advance(30, 2*time.Minute)
	begin := time.Now()
	for range turns {
		for _, m := range some {
			m.stop(time.Minute)
			l.advance(5, 2*time.Minute)
			m.start()
			m.complete(len(c.all))
			l.advance(10, 2*time.Minute)
		}
	}
	l.pause()
	l.noFailures("during the restarts")
	if n := count.other5xx.Load(); n > 0 {
		t.Errorf("%d requests failed with a 5xx status other than 503", n)
	}
	c.verify(l)
	t.Logf("%d restarts in %v; %d operations, %d requests sent; the client retried %d 503 responses and %d broken connections",
		turns*len(some), time.Since(begin).Round(time.Millisecond), l.ops.Load(), count.requests.Load(), count.unavailable.Load(), count.broken.Load())
}

// planned waits until no reachable gateway reports a layout plan in progress.
func (c *sites) planned(limit time.Duration) {
	c.t.Helper()
	poll(c.t, limit, 500*time.Millisecond, "the plan to finish", func() (err error) {
		for _, m := range c.all {
			out, stderr, failed := m.ostraka("admin", "layout", "show", "--json")
			if failed != nil {
				err = fmt.Errorf("layout show by %s: %w: %s", m.name, failed, stderr)
				continue
			}
			var show struct {
				Plan json.RawMessage `json:"plan"`
			}
			if err = json.Unmarshal([]byte(out), &show); err != nil {
				return err
			}
			if len(show.Plan) > 0 && string(show.Plan) != "null" {
				return fmt.Errorf("%s", show.Plan)
			}
			return nil
		}
		return err
	})
}

// injectFaults kills, stops or partitions a node the given number of times, and then waits for the
// operation in progress to finish. If only is not empty, the nodes are chosen from it.
func (c *sites) injectFaults(l *load, what string, times int, done func(limit time.Duration), only ...*site) {
	c.t.Helper()
	begin, ops, puts := time.Now(), l.ops.Load(), l.puts.Load()
	kinds := faults()
	if len(only) == 0 {
		only = c.all
	}
	for i := range times {
		kind, m := kinds[c.rng.IntN(len(kinds))], only[c.rng.IntN(len(only))]
		at := time.Now()
		kind.do(m)
		l.acknowledged(8, 2*time.Minute)
		kind.undo(m)
		l.acknowledged(4, 2*time.Minute)
		c.t.Logf("%s, fault %d: %s %s for %v", what, i, m.name, kind.name, time.Since(at).Round(time.Millisecond))
	}
	faultTime := time.Since(begin)
	done(40 * time.Minute)
	c.t.Logf("%s: finished in %v, with faults for %v; %d concurrent operations and %d objects; %d got no response or 503", what,
		time.Since(begin).Round(time.Millisecond), faultTime.Round(time.Millisecond), l.ops.Load()-ops, l.puts.Load()-puts, l.onlyUnavailable(what))
	for _, m := range c.all {
		h, err := m.healing()
		if err != nil {
			continue
		}
		for _, j := range h.Jobs {
			if j.Kind == "move" && j.Swaps > 0 {
				c.t.Logf("%s: the last mover, %s, changed members %d times; partitions were blocked for %.3f s in total, at most %.3f s",
					what, m.name, j.Swaps, j.Pause, j.LongestPause)
				return
			}
		}
	}
}

// driveOfANodeReplaced replaces a failed disk with an empty one while nodes, including the disk's
// own, are killed, stopped and partitioned.
func driveOfANodeReplaced(t *testing.T, c *sites) {
	times := 2
	if *long && !testing.Short() {
		times = 8
	}
	// First repair the writes that nodes missed earlier. Otherwise an object might be readable only
	// with the failed drive, which then could not be force-removed.
	c.repaired()
	l := c.load(95, func() store { return c.impatient() })
	l.resume()
	l.acknowledged(30, 2*time.Minute)
	m := c.nodes()[c.rng.IntN(len(c.nodes()))]
	i := c.rng.IntN(len(m.dirs))
	m.takeDrive(i)
	poll(t, joining, 200*time.Millisecond, "the drive to be reported offline", func() error {
		online, err := m.metric("ostraka_drive_state", `state="online"`)
		if err == nil && int(online) == len(m.dirs) {
			err = errors.New("all drives are online")
		}
		return err
	})
	if err := os.Mkdir(m.dirs[i], 0o755); err != nil {
		t.Fatal(err)
	}
	l.acknowledged(10, 2*time.Minute)
	m.replaceDrive("--json", m.dirs[i])
	what := fmt.Sprintf("drive %s of %s is replaced", filepath.Base(m.dirs[i]), m.name)
	c.injectFaults(l, what, times, func(limit time.Duration) {
		poll(t, limit, 500*time.Millisecond, "the replacement to finish", func() error {
			left, err := m.replacements()
			if err == nil && left > 0 {
				h, failed := m.healing()
				err = fmt.Errorf("%d are under way: %+v, %w", left, h, failed)
			}
			return err
		})
	})
	c.complete()
	l.pause()
	l.onlyUnavailable("at the end")
	c.verify(l)
	// With another node offline, reads need the data on the new drive.
	other := c.nodes()[0]
	if other == m {
		other = c.nodes()[1]
	}
	other.kill()
	rest := *c
	rest.all = slices.DeleteFunc(slices.Clone(c.all), func(o *site) bool { return o == other })
	rest.verify(l)
	other.start()
	c.complete()
}

// admin runs an admin command at a node; it must succeed.
func (m *site) admin(args ...string) string {
	m.t.Helper()
	out, stderr, err := m.ostraka(append([]string{"admin"}, args...)...)
	if err != nil {
		m.t.Fatalf("admin %q at %s: %v\n%s%s", args, m.name, err, out, stderr)
	}
	return out
}

// nodesComeAndGo adds one node and drains another while nodes are killed, stopped and partitioned.
func nodesComeAndGo(t *testing.T, c *sites) {
	needLong(t, "moving thousands of partition slots takes minutes")
	l := c.load(94, func() store { return c.impatient() })
	l.resume()
	l.acknowledged(30, 2*time.Minute)
	added := c.newSite("server", "c", 2)
	added.start()
	added.forget()
	c.complete()
	var plan struct {
		Layout int `json:"layout"`
		Moves  int `json:"moves"`
	}
	if err := json.Unmarshal([]byte(added.admin("layout", "plan", "--json")), &plan); err != nil || plan.Moves == 0 {
		t.Fatalf("a plan for a new node has %d moves: %v", plan.Moves, err)
	}
	added.admin("layout", "apply", fmt.Sprint(plan.Layout), "--json")
	c.injectFaults(l, fmt.Sprintf("%s is added, %d moves", added.name, plan.Moves), 5, c.planned)
	c.complete()

	olds := slices.DeleteFunc(c.nodes(), func(m *site) bool { return m == added })
	drained := olds[c.rng.IntN(len(olds))]
	added.admin("node", "drain", drained.name, "--yes")
	c.injectFaults(l, drained.name+" is drained", 5, c.planned)
	c.complete()
	l.pause()
	l.onlyUnavailable("at the end")
	c.verify(l)
	drained.stop(time.Minute)
	c.all = slices.DeleteFunc(c.all, func(m *site) bool { return m == drained })
	for _, w := range l.workers {
		w.client = c.impatient()
	}
	poll(t, joining, 500*time.Millisecond, "the drained node to be removed", func() error {
		_, stderr, err := added.ostraka("admin", "node", "remove", drained.name)
		if err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
	c.complete()
	l.resume()
	l.acknowledged(10, 2*time.Minute)
	l.pause()
	l.onlyUnavailable("without " + drained.name)
	c.verify(l)
}

// restartOfAll kills every process under load and restarts all but one, without peer addresses.
// While the last node is down, fully replicated objects stay readable and writable. Writes
// acknowledged just before the kill may need that node's drives, and must be readable once it
// returns. A node with a different secret is rejected.
func restartOfAll(t *testing.T, c *sites) {
	kept := c.of(t, c.bucket+"-whole")
	whole := kept.load(96, func() store { return kept.client() })
	whole.resume()
	whole.acknowledged(30, 2*time.Minute)
	whole.pause()
	c.repaired()
	l := c.load(93, func() store { return c.client() })
	l.resume()
	l.acknowledged(30, 2*time.Minute)
	for _, m := range c.all {
		m.kill()
	}
	l.pause()
	missing := c.nodes()[c.rng.IntN(len(c.nodes()))]
	here := *kept
	here.all = nil
	for _, m := range c.all {
		if m == missing {
			continue
		}
		here.all = append(here.all, m)
		m.launch()
	}
	for _, m := range here.all {
		m.ready()
	}
	whole.onlyUnavailable("before all were killed")
	here.verify(whole)
	for _, w := range whole.workers {
		w.client = here.client()
	}
	whole.resume()
	whole.acknowledged(20, 2*time.Minute)
	whole.pause()
	whole.noFailures("with " + missing.name + " missing")
	missing.start()
	c.complete()
	kept.verify(whole)
	c.verify(l)

	stranger := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(stranger, []byte(strings.Repeat("0123456789abcdef", 4)), 0o600); err != nil {
		t.Fatal(err)
	}
	out := refused(t, c.first.env, "server", "--address", "198.18.0.254:9000", "--node-address", "198.18.0.254:7000", "--join", missing.net.addr.String()+":7000",
		"--cluster-secret-file", stranger, t.TempDir())
	if !strings.Contains(out, "secret") {
		t.Errorf("a node with a different secret printed %q, want a message about the secret", out)
	}
	t.Logf("all nodes were killed and restarted without %s, which started later; %d keys compared",
		missing.name, len(whole.entries())+len(l.entries()))
}
