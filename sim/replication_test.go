package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/devtools/replay"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

const (
	replicatedBucket = "replicated" // versioned
	mirroredBucket   = "mirrored"   // unversioned; only the first site writes to it
)

var (
	siteFaults        = []string{"power", "power", "restart", "pull", "hang", "slow", "sync-eio", "majority", "replace"}
	clusterSiteFaults = []string{"cut", "one-way", "power", "leader", "power-all", "restart", "slow", "stale", "suspect", "flap", "plan"}
)

// pair is one run with two stores that replicate to each other, and its model. In some runs, the second
// store forwards everything to a third one. If the pair is two-way, the third closes a ring to the first.
type pair struct {
	sites    []*site
	twoWay   bool
	mutation mutation
	dice     *client // provides random numbers to all goroutines

	delayed sync.WaitGroup // requests that arrive after their sender has given up

	mu         sync.Mutex // guards the fields below, and the model in each site
	lateOneIn  int        // one in this many requests arrives after its sender has given up
	converging bool       // no further request is delayed
	// atSecond holds the versions that the second site has acknowledged, and that no watermark for the third
	// site has covered yet. atThird holds the IDs of the versions that the third site has acknowledged.
	atSecond []change
	atThird  map[string]bool
	counter  int // numbers all changes
	proven   int // changes that a watermark or a wait has covered
}

// site is one store of a pair. It has one client, so its changes are sequential.
type site struct {
	pair   *pair
	num    int
	w      *world
	client *client
	cut    atomic.Bool // requests from this site do not reach the other one
	idle   idleFaults

	acked    []change // acknowledged changes that no watermark has covered yet
	versions []change // acknowledged versions with data
	// received holds the number of the latest change that the other site has acknowledged, by
	// change.subject.
	received     map[string]int
	exists       map[string]bool // the last change of the mirrored key was an acknowledged PUT
	lastDeletion map[string]int  // the number of the last attempt to delete a mirrored key
}

// change is a request that the client of a site has made.
type change struct {
	number      int // 0 if any delivery of the subject includes the change
	bucket, key string
	subject     string // the version ID or, in the mirrored bucket, the key
	at          time.Time
}

func newPair(seed uint64, cluster bool, m mutation) *pair {
	p := &pair{twoWay: seed%2 == 0, mutation: m, lateOneIn: 8, dice: &client{rng: rand.New(rand.NewPCG(seed, 20))}}
	p.sites, p.atThird = make([]*site, 2), map[string]bool{}
	if !cluster && m == "" {
		p.sites = append(p.sites, nil)
	}
	for i := range p.sites {
		var w *world
		if cluster && i == 0 {
			w = newGrid(seed, *flagTrace, options{})
			w.grid.alone = false
		} else {
			w = newWorld(2*seed+uint64(i), *flagTrace)
			w.brief, w.raft = true, false
			w.skew.Store(int64(time.Duration(w.rng.IntN(3)-1) * time.Hour))
			w.ahead.Store(w.skew.Load())
		}
		w.site = &site{pair: p, num: i, w: w, client: &client{w: w, rng: rand.New(rand.NewPCG(seed, 21+uint64(i)))},
			received: map[string]int{}, exists: map[string]bool{}, lastDeletion: map[string]int{}}
		p.sites[i] = w.site
	}
	return p
}

// other returns the site behind the remote "other".
func (x *site) other() *site { return x.pair.sites[max(1-x.num, 0)] }

// forwards reports whether the site has a rule for the remote "third".
func (x *site) forwards() bool { return x.num == 1 && len(x.pair.sites) > 2 }

// rules returns the site's rules for a bucket.
func (x *site) rules(name string) (r bucket.Replication) {
	rule := bucket.ReplicationRule{ID: "all", Remote: "other", Bucket: name, Existing: true,
		DeleteMarkers: true, Deletes: name == mirroredBucket, ReplicaModifications: true}
	if len(x.pair.sites) > 2 && name == replicatedBucket {
		rule.Replicas = bucket.ForwardReplicas
	}
	if x.num == 0 || x.pair.twoWay {
		r.Rules = append(r.Rules, rule)
	}
	if rule.ID, rule.Remote = "forward", "third"; x.forwards() {
		r.Rules = append(r.Rules, rule)
	}
	return r
}

// written returns the buckets to which the site's client writes.
func (x *site) written() []string {
	if x.num == 0 || x.num == 1 && x.pair.twoWay {
		return x.replicated()
	}
	return nil
}

// replicated returns the buckets that have a rule at this site.
func (x *site) replicated() []string {
	switch {
	case x.num == 0:
		return []string{replicatedBucket, mirroredBucket}
	case x.pair.twoWay, x.forwards():
		return []string{replicatedBucket}
	}
	return nil
}

func (p *pair) failed() bool {
	return slices.ContainsFunc(p.sites, func(x *site) bool { return x.w.failed() })
}

// try runs f in one of the site's processes. It returns an error unless the process acknowledged f.
func (x *site) try(timeout time.Duration, f func(context.Context, *server) error) error {
	s := x.w.enter(x.client)
	if s == nil {
		return errLink
	}
	defer s.leave()
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	if err := f(ctx, s); err != nil || !s.crashed.Load() {
		return err
	}
	return errLink
}

// must repeats f until it succeeds, and fails the run if it does not.
func (x *site) must(what string, f func(context.Context, *server) error) {
	var err error
	for range 10 {
		if x.pair.failed() {
			return
		}
		if err = x.try(5*time.Minute, f); err == nil {
			return
		}
		sleep(5 * time.Second)
	}
	x.w.failf("%s: %v", what, err)
}

// start starts the sites, writes some objects, and then adds the rules.
func (p *pair) start() {
	for _, x := range p.sites {
		if x.w.grid == nil {
			x.w.boot()
		} else if err := x.w.grid.found(); err != nil {
			x.w.failf("creating the cluster: %v", err)
		}
		x.must("creating the buckets", func(ctx context.Context, s *server) error {
			// Object Lock makes the bucket versioned from the start, for all processes.
			for name, versioned := range map[string]bool{replicatedBucket: true, mirroredBucket: false} {
				b, err := s.store.CreateBucket(ctx, name, object.CreateBucketOptions{Owner: rootAccount, ObjectLock: versioned})
				if b.Name == "" {
					return err
				}
			}
			return nil
		})
	}
	for _, x := range p.sites {
		for range 2 * len(x.written()) {
			x.write(false)
		}
		for _, name := range x.replicated() {
			rules := x.rules(name)
			x.must("adding a rule", func(ctx context.Context, s *server) error {
				return s.store.SetBucketConfig(ctx, name, bucket.ReplicationDocument, rules.Encode())
			})
		}
	}
}

// write makes one random change. If mixed is false, it is a PUT.
func (x *site) write(mixed bool) {
	p, names := x.pair, x.written()
	c := change{bucket: names[x.client.intn(len(names))], key: "key-" + strconv.Itoa(x.client.intn(3))}
	kind, mirror := 0, c.bucket == mirroredBucket
	if mixed {
		kind = x.client.intn(5)
	}
	p.mu.Lock()
	p.counter++
	number, existed := p.counter, x.exists[c.key]
	candidates := slices.Concat(x.versions[max(len(x.versions)-2, 0):], x.other().versions[max(len(x.other().versions)-1, 0):])
	if mirror {
		if x.exists[c.key] = false; kind >= 3 {
			x.lastDeletion[c.key] = number
		}
	}
	p.mu.Unlock()
	put := false
	err := x.try(time.Minute, func(ctx context.Context, s *server) (err error) {
		switch {
		case kind == 4, kind == 3 && mirror:
			var r object.DeleteResult
			r, err = s.store.Delete(ctx, c.bucket, c.key, object.DeleteOptions{})
			c.subject = r.VersionID
		case kind >= 2 && !mirror && len(candidates) > 0:
			c = candidates[x.client.intn(len(candidates))]
			c.number = number
			_, err = s.store.Modify(ctx, c.bucket, c.key, &c.subject, func(v *metadata.Version) error {
				v.Tags = []metadata.Field{{Name: strconv.Itoa(x.num), Value: strconv.Itoa(number)}}
				return nil
			})
		default:
			var info object.Info
			data := body(uint32(number), []int{10, inlineLimit + 100, chunkSize + 100}[x.client.intn(3)])
			info, err = s.store.Put(ctx, c.bucket, c.key, bytes.NewReader(data), object.PutOptions{Size: int64(len(data))})
			c.subject, put = info.VersionID, true
		}
		return err
	})
	x.w.tracef("change %d of kind %d: %+v: %v", number, kind, c, err)
	if c.at = time.Now(); err != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if mirror {
		if c.number, c.subject, x.exists[c.key] = number, c.key, put; !put && !existed {
			return // The deletion of a missing key changes nothing.
		}
	} else if put {
		x.versions = append(x.versions, c)
	}
	x.acked = append(x.acked, c)
}

// versionDelivered records that the other site has stored v. The caller holds pair.mu.
func (x *site) versionDelivered(v *object.MarkedVersion) {
	number := 0
	for _, tag := range v.Tags {
		if number, _ = strconv.Atoi(tag.Value); tag.Name != strconv.Itoa(x.num) {
			number = x.pair.counter // The tags of the other site have replaced those of this site.
		}
	}
	x.received[v.VersionID] = max(x.received[v.VersionID], number)
}

// mirrored records that the other site has applied a change. The caller holds pair.mu.
func (x *site) mirrored(key string, number int) {
	x.received[key] = max(x.received[key], number)
}

// checkClaim checks that the other site has all changes of a bucket that were acknowledged before a time.
func (x *site) checkClaim(claimant, name string, before time.Time) {
	x.pair.mu.Lock()
	defer x.pair.mu.Unlock()
	x.acked = slices.DeleteFunc(x.acked, func(c change) bool {
		if c.bucket != name || !c.at.Before(before) {
			return false
		}
		if got, ok := x.received[c.subject]; !ok || got < c.number {
			x.w.failf("%s covers the change %+v, which the other site has not received", claimant, c)
		}
		x.pair.proven++
		return true
	})
}

// checkForwarded checks that the third site has all versions that the second one had received before a time.
func (p *pair) checkForwarded(claimant string, before time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.atSecond = slices.DeleteFunc(p.atSecond, func(c change) bool {
		if !c.at.Before(before) {
			return false
		}
		if p.proven++; !p.atThird[c.subject] {
			p.sites[1].w.failf("%s covers the replica %+v, which the third site has not received", claimant, c)
		}
		return true
	})
}

// checkWatermarks checks the watermarks that the site's processes currently report.
func (x *site) checkWatermarks() {
	x.w.mu.Lock()
	servers := []*server{x.w.cur}
	if g := x.w.grid; g != nil {
		for _, m := range g.machines {
			servers = append(servers, m.cur)
		}
	}
	x.w.mu.Unlock()
	for _, s := range servers {
		if s == nil || s.sender == nil {
			continue
		}
		skew := time.Until(s.now())
		for _, status := range s.sender.Statuses() {
			switch {
			case status.Watermark.IsZero() || s.crashed.Load():
			case strings.HasPrefix(status.Destination, "third/"):
				x.pair.checkForwarded("the watermark", status.Watermark.Add(-skew))
			default:
				x.checkClaim("the watermark", status.Bucket, status.Watermark.Add(-skew))
			}
		}
	}
}

// wait waits for the replication of a bucket, and checks the result.
func (x *site) wait(ctx context.Context, s *server, name string) error {
	if s.sender == nil {
		return errLink // A gateway forwards this request.
	}
	began := time.Now()
	_, err := s.sender.Wait(ctx, name)
	if err == nil && !s.crashed.Load() {
		if x.checkClaim("a wait", name, began); x.forwards() {
			x.pair.checkForwarded("a wait", began)
		}
	}
	return err
}

// waitOrRetry is like wait. If a process has left a late request to the operator, because it has not
// sent that request, waitOrRetry has the copy replaced, and returns the error of the wait.
func (x *site) waitOrRetry(ctx context.Context, s *server, name string) error {
	err := x.wait(ctx, s, name)
	if name != mirroredBucket || !errs.Is(err, errs.Precondition) {
		return err
	}
	b, failure := s.store.HeadBucket(ctx, name)
	if failure == nil {
		x.w.count("ambiguous copy replaced")
		destination := b.Config.Replication().Destinations()[0]
		if _, failure = s.sender.ResolveConflicts(ctx, b, destination, "", true); failure == nil {
			_, failure = s.sender.RetryFailed(ctx, b, destination)
		}
	}
	return errors.Join(err, failure)
}

// round runs the clients while it injects faults.
func (p *pair) round() {
	var clients sync.WaitGroup
	think := []time.Duration{200 * time.Millisecond, 4 * time.Second}[p.dice.intn(2)]
	const changes = 15
	for _, x := range p.sites {
		if names := x.written(); len(names) > 0 {
			clients.Go(func() {
				for range changes {
					sleep(time.Duration(x.client.intn(int(think))))
					x.write(true)
				}
				_ = x.try(20*time.Second, func(ctx context.Context, s *server) error { return x.wait(ctx, s, names[len(names)-1]) })
			})
		}
	}
	var undo []func()
	for range 1 + p.dice.intn(3) {
		sleep(time.Duration(p.dice.intn(int(think * changes / 4))))
		switch x := p.sites[p.dice.intn(len(p.sites))]; {
		case p.dice.intn(3) == 0:
			if !x.cut.Swap(true) {
				x.w.count("link cut")
			}
			x.other().cut.Store(p.dice.intn(2) == 0)
		case x.w.grid != nil:
			undo = append(undo, x.w.grid.fault(options{faults: clusterSiteFaults}))
		default:
			undo = append(undo, x.w.fault(options{faults: siteFaults}))
		}
	}
	clients.Wait()
	for _, f := range undo {
		if f != nil {
			f()
		}
	}
	for _, x := range p.sites {
		if x.cut.Store(false); x.w.grid == nil {
			x.w.pursue()
		}
	}
	sleep(time.Duration(p.dice.intn(20)) * time.Second)
}

// contents describes the versions of a bucket by key, newest first.
func (x *site) contents(name string) (all map[string][]string) {
	x.must("reading "+name, func(ctx context.Context, s *server) error {
		all = map[string][]string{}
		page, err := s.store.ListVersions(ctx, name, object.ListVersionsOptions{Limit: object.MaxListKeys, Attributes: true})
		for _, v := range page.Versions {
			text := fmt.Sprint(v.VersionID, " ", v.DeleteMarker, v.Tags)
			if name == replicatedBucket {
				text += fmt.Sprint(" ", v.ModTime.UnixNano())
			}
			if !v.DeleteMarker {
				_, data, err := readVersion(ctx, s, name, v.Key, v.VersionID)
				if err != nil {
					return err
				}
				text += " " + v.ETag + " " + etagOf(data)
			}
			all[v.Key] = append(all[v.Key], text)
		}
		return err
	})
	return all
}

// converge waits for the replication, and compares the sites.
func (p *pair) converge() {
	p.mu.Lock()
	p.converging = true
	p.mu.Unlock()
	p.delayed.Wait()
	for _, x := range p.sites {
		for _, name := range x.replicated() {
			x.contents(name) // Reading decides the writes whose outcome is unknown.
		}
	}
	for range len(p.sites) { // A change may pass through all sites.
		for _, x := range p.sites {
			for _, name := range x.replicated() {
				x.must("waiting for "+name, func(ctx context.Context, s *server) error {
					return x.waitOrRetry(ctx, x.storageNode(s), name)
				})
			}
		}
		sleep(45 * time.Second) // A late transfer can make a key pending again.
	}
	first := p.sites[0]
	for _, name := range first.replicated() {
		atFirst := first.contents(name)
		for _, x := range p.sites[1:] {
			if x.num == 2 && name == mirroredBucket {
				continue
			}
			atOther := x.contents(name)
			for i := range 3 {
				if key := "key-" + strconv.Itoa(i); !p.failed() && !slices.Equal(atFirst[key], atOther[key]) {
					first.w.failf("%s/%s differs between the sites 0 and %d:\n%q\n%q", name, key, x.num, atFirst[key], atOther[key])
				}
			}
		}
	}
}

// storageNode returns s or, if it is a gateway, a process that has drives.
func (x *site) storageNode(s *server) *server {
	if s.sender != nil {
		return s
	}
	return x.w.grid.storage()[0].process()
}

// playPair runs a scenario on the sites, checks them, and returns the violated guarantees.
func playPair(t *testing.T, seed uint64, cluster bool, m mutation, scenario func(*pair)) (p *pair, problems []string) {
	t.Helper()
	defer replay.Watch(t, seed)()
	left := bubble(t, func() {
		p = newPair(seed, cluster, m)
		ctx, stop := context.WithCancel(context.Background())
		var watching sync.WaitGroup
		watching.Go(func() {
			for sleepCtx(ctx, 500*time.Millisecond) {
				for _, x := range p.sites {
					x.checkWatermarks()
				}
			}
		})
		if p.start(); !p.failed() {
			scenario(p)
		}
		stop() // Recovery changes the clocks, to which the watermarks refer.
		watching.Wait()
		// A site rejects replicas that are dated hours ahead of its clock, so recovery must also
		// synchronize the clocks of the sites.
		latest := p.sites[0].w.ahead.Load()
		for _, x := range p.sites {
			latest = max(latest, x.w.ahead.Load())
		}
		for _, x := range p.sites {
			x.w.ahead.Store(latest)
			switch {
			case p.failed():
			case x.w.grid != nil:
				x.w.grid.recover()
			default:
				x.w.recover()
			}
		}
		p.converge()
		for _, x := range p.sites {
			if x.w.grid != nil {
				x.w.grid.end()
			}
			x.w.shutDown()
		}
		for _, x := range p.sites {
			x.w.bury()
		}
	})
	for _, x := range p.sites {
		for _, problem := range x.w.problems {
			problems = append(problems, fmt.Sprintf("site %d: %s", x.num, problem))
		}
		if *flagTrace {
			fmt.Printf("site %d\n%s", x.num, x.w.trace.String())
		}
	}
	if left != "" {
		problems = append(problems, left)
	}
	return p, problems
}

func (p *pair) rounds() {
	for i := 0; i < 3 && !p.failed(); i++ {
		p.round()
	}
}

func TestSimReplication(t *testing.T) {
	skipIfShort(t)
	runs, from := *flagRuns, *flagFrom
	switch {
	case *flagCluster:
		t.Skip("-cluster is given")
	case *flagSeed != 0:
		runs, from = 1, *flagSeed
	case runs == 0 && raceEnabled:
		runs, from = 1, 2
	case runs == 0:
		runs = 3
	}
	proven, faults := 0, map[string]int{}
	for seed := from; seed < from+uint64(runs); seed++ {
		p, problems := playPair(t, seed, seed%3 == 0, "", (*pair).rounds)
		for _, problem := range problems {
			t.Errorf("seed %d: %s", seed, problem)
		}
		if len(problems) > 0 {
			replay.LogCommand(t, seed)
		}
		proven += p.proven
		for _, x := range p.sites {
			for kind, n := range x.w.faults {
				faults[kind] += n
			}
		}
	}
	if t.Logf("%d runs, %d changes proven delivered, faults: %v", runs, proven, faults); proven == 0 && *flagSeed == 0 {
		t.Error("no watermark or wait covered any change")
	}
}

// A backlog must move with its partitions, and must not delay the move.
func TestSimReplicationDuringDrain(t *testing.T) {
	skipIfShort(t)
	const seed = 5
	_, problems := playPair(t, seed, true, "", func(p *pair) {
		x := p.sites[0]
		g := x.w.grid
		x.cut.Store(true)
		for range 20 {
			x.write(true)
		}
		leaving := g.storage()[0]
		joining := x.w.newMachine(len(g.machines), leaving.zone, len(leaving.drives))
		x.w.mu.Lock()
		g.machines = append(g.machines, joining)
		x.w.mu.Unlock()
		x.w.drives = append(x.w.drives, joining.drives...)
		joining.boot()
		sleep(20 * time.Second)
		g.name()
		x.must("draining a node", func(_ context.Context, s *server) error {
			_, _, err := g.apply(x.storageNode(s), leaving)
			return err
		})
		g.await("the drain", func() string {
			st := leaving.process().raft.State()
			if _, open := st.Plan(); open || !st.Retired(leaving.drives[0].num) {
				return "the node is still in use"
			}
			return ""
		})
		p.mu.Lock()
		if len(x.acked) < 10 {
			x.w.failf("only %d changes are pending after the drain", len(x.acked))
		}
		p.mu.Unlock()
		x.cut.Store(false)
	})
	for _, problem := range problems {
		t.Errorf("seed %d: %s", seed, problem)
	}
}

// Late requests overwrite the last changes of mirrored keys, and the sender crashes before they arrive.
func TestSimReplicationWithLateRequests(t *testing.T) {
	skipIfShort(t)
	scenario := func(p *pair) {
		x := p.sites[0]
		for range 20 {
			sleep(time.Second)
			x.write(true)
		}
		if undo := x.w.fault(options{faults: []string{"power"}}); undo != nil {
			undo()
		}
	}
	play := func(seed uint64, m mutation) []string {
		_, problems := playPair(t, seed, false, m, func(p *pair) {
			p.mu.Lock()
			p.lateOneIn = 2
			p.mu.Unlock()
			scenario(p)
		})
		return problems
	}
	for seed := uint64(1); seed <= 40; seed++ {
		if slices.ContainsFunc(play(seed, trustsLateRequests), isReplicationProblem) {
			t.Logf("seed %d detects the mutation", seed)
			for _, problem := range play(seed, "") {
				t.Errorf("seed %d: %s", seed, problem)
			}
			return
		}
	}
	t.Error("no run has detected that a sender ignores late requests")
}

func TestSimReplicationMutations(t *testing.T) {
	skipIfShort(t)
	if raceEnabled {
		t.Skip("the race detector learns nothing from these runs that TestSimReplication does not show")
	}
	for _, m := range []mutation{clearsEarly, clearsChanged, losesMarkers, losesDeletions} {
		t.Run(string(m), func(t *testing.T) {
			const seeds = 40 // A mutation is usually detected by the first or second one.
			for seed := uint64(1); seed <= seeds; seed++ {
				_, problems := playPair(t, seed, false, m, (*pair).rounds)
				if i := slices.IndexFunc(problems, isReplicationProblem); i >= 0 {
					t.Logf("seed %d: %s", seed, problems[i])
					return
				}
			}
			t.Errorf("none of %d runs detected the mutation", seeds)
		})
	}
}

func isReplicationProblem(text string) bool {
	return strings.Contains(text, "has not received") || strings.Contains(text, "differs between the sites")
}
