package sim

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/recode"
	"github.com/ostraka/ostraka/upkeep/safety"
)

// This file simulates two scenarios. In the first, a single node is expanded into a cluster, which
// widens its partitions and re-encodes its data. In the second, a node fails permanently and is
// force-removed. Other faults are injected during every phase of both.

// stockBucket contains objects that are written once at the start of a run and never modified. They
// must stay readable throughout the run, including while they are re-encoded after widening.
const stockBucket = "stock"

// stocked is an object in stockBucket.
type stocked struct {
	key string
	v   *value
}

// putStock creates stockBucket and its objects.
func (g *grid) putStock(ctx context.Context, s *server) error {
	if _, err := s.store.CreateBucket(ctx, stockBucket, object.CreateBucketOptions{Owner: rootAccount}); err != nil {
		return err
	}
	for i, size := range []int{100, inlineLimit + 700, chunkSize - 1, 2*chunkSize + 3} {
		x := stocked{fmt.Sprintf("s/%d", i), g.w.values.single(size, 0)}
		if _, err := s.store.Put(ctx, stockBucket, x.key, bytes.NewReader(x.v.body), object.PutOptions{Size: int64(size), Owner: rootAccount}); err != nil {
			return err
		}
		g.stock = append(g.stock, x)
	}
	x := stocked{"s/parts", g.w.values.multipart([]int{inlineLimit + 1, chunkSize + 9})}
	if err := uploadParts(ctx, s, stockBucket, x.key, x.v); err != nil {
		return err
	}
	g.stock = append(g.stock, x)
	return nil
}

// uploadParts stores a multipart value.
func uploadParts(ctx context.Context, s *server, bucket, key string, v *value) error {
	up, err := s.store.CreateUpload(ctx, bucket, key, object.UploadOptions{Owner: rootAccount})
	if err != nil {
		return err
	}
	var parts []object.CompletedPart
	for i, p := range v.parts {
		info, err := s.store.PutPart(ctx, bucket, key, up.UploadID, i+1, bytes.NewReader(p), object.PartOptions{Size: int64(len(p))})
		if err != nil {
			return err
		}
		parts = append(parts, object.CompletedPart{Number: i + 1, ETag: info.ETag})
	}
	_, err = s.store.CompleteUpload(ctx, bucket, key, up.UploadID, parts, object.CompleteOptions{})
	return err
}

// readStock reads and verifies all stock objects through one gateway. It retries each object for up
// to patience.
func (g *grid) readStock(s *server, patience time.Duration) {
	c := &client{w: g.w, num: 300, rng: rand.New(rand.NewPCG(g.w.seed, 9))}
	for _, x := range g.stock {
		o := &session{client: c, s: s, ctx: s.ctx, bucket: stockBucket, key: x.key, quick: true}
		v, res := o.fetch(s.ctx, object.GetOptions{})
		for t := time.Duration(0); res != "ok" && t < patience && !s.crashed.Load(); t += 5 * time.Second {
			sleep(5 * time.Second)
			v, res = o.fetch(s.ctx, object.GetOptions{})
		}
		if res != "ok" || v != x.v {
			g.w.failf("%s/%s by %s: %v (%s)", stockBucket, x.key, s.member.m.name, v, res)
		}
	}
}

// inspectStock checks every metadata replica and every shard of the stock objects.
func (g *grid) inspectStock() {
	for _, x := range g.stock {
		in, err := g.w.cur.store.Inspect(g.w.cur.ctx, stockBucket, x.key, true)
		if err != nil {
			g.w.failf("%s/%s: inspection: %v", stockBucket, x.key, err)
			continue
		}
		rows := slices.ContainsFunc(in.Rows, func(r object.RowLocation) bool { return !r.Present })
		shards := slices.ContainsFunc(in.Shards, func(p object.ShardLocation) bool { return p.Status != object.ShardVerified })
		p, err := erasure.ParseProfile(in.Profile)
		if d := (metadata.Data{Profile: p}); rows || shards || err != nil || p != g.w.profile && (x.key != "s/0" || !d.Suits(g.w.profile)) {
			g.w.failf("%s/%s is degraded, or its profile is not %v: %+v", stockBucket, x.key, g.w.profile, in)
		}
	}
}

// probe reads the stock objects while no fault is active. Even in the middle of a plan, each chunk
// must have k reachable shards.
func (g *grid) probe() {
	g.booting.Wait()
	list := g.running()
	if len(list) == 0 {
		return
	}
	slices.SortFunc(list, func(a, b *server) int { return a.member.m.num - b.member.m.num })
	s := list[g.w.rng.IntN(len(list))]
	if p, open := s.raft.State().Plan(); open && len(p.Moves) > 0 {
		g.w.count("everything read in the middle of a plan")
	}
	g.readStock(s, 5*time.Minute)
}

// oldData describes object data that does not have the profile of its storage class, or returns ""
// if there is none. It ignores incomplete uploads, which keep their replaced data.
func (g *grid) oldData() string { return g.oldBodies(false) }

// layoutChanging is the result of oldData if a layout change prevented the inspection. The caller
// must try again.
const layoutChanging = "the layout is changing"

func (g *grid) oldBodies(open bool) string {
	w := g.w
	if !g.wider {
		return ""
	}
	l := w.cur.control.Layout()
	var list []string
	bodies, err := w.readBodies()
	if errs.Is(err, errs.Stale) {
		return layoutChanging
	} else if err != nil {
		w.failf("%v", err)
	}
	for id, b := range bodies {
		if want := w.cur.store.ProfileOf(l, b.class, 0); !b.data.Suits(want) && b.open == open {
			list = append(list, fmt.Sprintf("%v of %s: %v, not %v", id, b.what, b.data.Profile, want))
		}
	}
	if len(list) == 0 {
		return ""
	}
	slices.Sort(list)
	return fmt.Sprintf("%d bodies, the first is %s", len(list), list[0])
}

// slowRecoder slows down re-encoding, so that faults can occur during it, and reports its activity
// to the grid.
type slowRecoder struct {
	objecttest.Named
	m *machine
}

var _ recode.Recoder = (*slowRecoder)(nil)

// Recode implements heal.Recoder.
func (r *slowRecoder) Recode(ctx context.Context, a metadata.Address, seq uint64, pace func(context.Context, int) error) (int, int64, error) {
	n, size, err := r.Store.Recode(ctx, a, seq, func(ctx context.Context, bytes int) error {
		select {
		case r.m.w.grid.recoding <- struct{}{}:
		default:
		}
		r.m.links.mu.Lock()
		d := time.Duration(r.m.links.rng.IntN(2000)) * time.Millisecond
		r.m.links.mu.Unlock()
		if !sleepCtx(ctx, d) {
			return errs.As("sim", errs.Canceled, ctx.Err())
		}
		return pace(ctx, bytes)
	})
	r.m.w.grid.recoded.Add(int64(n))
	return n, size, err
}

// pursue applies another plan if force-removed drives still have partitions or the widening is
// incomplete. It returns "" if nothing remains to be done. The caller must ensure that no plan is
// open.
func (g *grid) pursue(s *server) string {
	st := s.raft.State()
	l := st.Layout()
	given := st.ForceRemoved()
	if len(given) == 0 && (!g.wider || l.Profile() == g.w.profile && l.Narrow() == 0) {
		return ""
	}
	_, id, err := g.apply(s, nil)
	return fmt.Sprintf("drives %v were given up, profile %v, %d partitions are narrow: plan %d (%v)", given, l.Profile(), l.Narrow(), id, err)
}

// carriedOut returns "" once no plan is open and all requested layout changes are complete.
func (g *grid) carriedOut() string {
	for _, m := range g.storage() {
		s := m.process()
		if s == nil {
			continue
		}
		ctx, cancel := context.WithTimeout(s.ctx, 10*time.Second)
		err := s.raft.Refresh(ctx)
		cancel()
		if err != nil {
			continue
		}
		if p, open := s.raft.State().Plan(); open {
			return fmt.Sprintf("plan %+v", p)
		}
		return g.pursue(s)
	}
	return "nobody knows"
}

// busy runs client operations at a low rate until end is called.
func (g *grid) busy(clients []*client) (end func()) {
	var wg sync.WaitGroup
	done := make(chan struct{})
	for _, c := range clients {
		wg.Go(func() {
			for range 40 {
				pause := time.NewTimer(time.Duration(c.intn(int(8 * time.Second))))
				select {
				case <-done:
					pause.Stop()
					return
				case <-pause.C:
					c.act()
				}
			}
		})
	}
	return func() {
		close(done)
		wg.Wait()
	}
}

// strike injects a random fault during the named phase, and returns a function that undoes the
// fault.
func (g *grid) strike(phase string) (undo func()) {
	g.w.rng.IntN(3) // Without this draw, growingSeed and other known seeds would have other schedules.
	if undo = g.fault(
		options{faults: []string{"power", "power", "leader", "leader", "cut", "cut", "one-way", "restart", "hang", "slow", "clock", "stale", "no-control", "power-all", "cut-zone"}},
		"struck "+phase,
	); undo == nil {
		undo = func() {}
	}
	return undo
}

// strikes injects up to most faults in sequence, each for a random duration.
func (g *grid) strikes(phase string, most int) {
	for range 1 + g.w.rng.IntN(most) {
		sleep(time.Duration(g.w.rng.Int64N(int64([]time.Duration{400 * time.Millisecond, 4 * time.Second, 20 * time.Second}[g.w.rng.IntN(3)]))))
		undo := g.strike(phase)
		sleep(time.Duration(g.w.rng.IntN(40)) * time.Second)
		undo()
	}
	g.booting.Wait()
}

// grow widens the partitions to the run's profile under client load. It injects faults during both
// the widening and the re-encoding that follows.
func (g *grid) grow(clients []*client) {
	w := g.w
	end := g.busy(clients)
	defer end()
	select { // Discard any earlier signal.
	case <-g.recoding:
	default:
	}
	g.wider = true
	store := g.storage()
	if s := store[w.rng.IntN(len(store))].process(); s != nil {
		if _, id, err := g.apply(s, nil); err == nil {
			g.trouble(s, id)
		}
	}
	g.strikes("while partitions become wider", 3)
	if !g.await("partitions to become wider", g.carriedOut) {
		return
	}
	w.count("widened")
	limit := time.NewTimer(5 * time.Minute)
	defer limit.Stop()
	select {
	case <-g.recoding:
		g.strikes("while data are written again", 3)
	case <-limit.C:
		w.tracef("nothing is written again")
	}
}

// whole waits until no background work is pending and all drives are online. It returns false on
// timeout.
func (g *grid) whole() bool {
	for range 20 {
		g.booting.Wait()
		g.ask(g.all()[0])
		ok := g.w.cur != nil && g.carriedOut() == ""
		// While work is pending, a drive may not have learned yet which data was re-encoded.
		settled := ok && g.w.pending() == ""
		said := settled && g.w.cur.healer.Load().Recoded()
		old := ""
		if ok {
			old = g.oldData()
		}
		if said && old != "" && old != layoutChanging {
			g.w.failf("re-encoding is reported as complete, but data with an old profile remains: %s", old)
		}
		ok = settled && old == ""
		for _, m := range g.all() {
			s := m.process()
			ok = ok && s != nil
			if !ok {
				break
			}
			for _, d := range s.raft.State().Layout().Drives() {
				ok = ok && s.member.nodes.Here(d.Num)
			}
		}
		if ok {
			uploads := g.oldBodies(true)
			if ok = uploads == ""; !ok && uploads != layoutChanging {
				// Abandoned uploads keep their replaced data, which has the old profile.
				g.w.endUploads()
			}
		}
		if ok {
			return true
		}
		sleep(30 * time.Second)
	}
	return false
}

// expendable returns a machine whose permanent loss the cluster tolerates, or nil. anytime reports
// that the loss is safe even under load, because the machine has no more shards than an
// acknowledged write can spare. certain reports that the removal is safe even if the machine comes
// back.
func (g *grid) expendable() (m *machine, anytime, certain bool) {
	store := g.storage()
	if len(store) < 3 { // The control plane would lose its quorum.
		return nil, false, false
	}
	for _, i := range g.w.rng.Perm(len(store)) {
		m = store[i]
		s := store[(i+1)%len(store)].process()
		if s == nil {
			break
		}
		st := s.raft.State()
		l := st.Layout()
		var nums []uint16
		for _, d := range m.drives {
			if _, ok := l.Drive(d.num); ok {
				nums = append(nums, d.num)
			}
		}
		x, v := st.LossesOf(nums), safety.Decide(factsAfterLosing(st, nums), nums, safety.Permanent)
		if len(nums) == 0 || len(l.Drives())-len(nums) < g.w.profile.N() || len(x.Stuck)+len(x.Begun) > 0 || v.Answer != safety.Safe {
			continue
		}
		anytime = true
		for p := range l.Partitions() {
			q := l.Group(p)
			n := 0
			for _, num := range nums {
				if q.Position(num) >= 0 {
					n++
				}
			}
			anytime = anytime && n <= q.Quorum.W-int(q.Profile.Data)
			if l.N()-n < q.Quorum.R || n > int(q.Profile.Parity) {
				m = nil
				break
			}
		}
		if m != nil {
			return m, anytime, v.Isolation == ""
		}
	}
	return nil, false, false
}

// bereave makes a node fail permanently, under client load if that is safe, and then force-removes
// it. Sometimes the node comes back anyway.
func (g *grid) bereave(clients []*client) {
	w := g.w
	if !g.whole() {
		w.tracef("nobody dies: not everything is whole")
		return
	}
	g.name()
	m, anytime, certain := g.expendable()
	if m == nil {
		w.tracef("nobody can be done without")
		return
	}
	w.tracef("%s dies for good, under load %v", m.name, anytime)
	if !anytime {
		m.powerCut(w.rng.IntN(2) == 0)
	}
	end := g.busy(clients)
	defer end()
	sleep(time.Duration(w.rng.IntN(10)) * time.Second)
	m.powerCut(w.rng.IntN(2) == 0)
	sleep(time.Duration(6+w.rng.IntN(30)) * time.Second)
	if !g.giveUp(m) {
		w.count("not given up")
		m.bootLater()
		return
	}
	w.count("given up")
	w.mu.Lock()
	m.dead = true
	w.mu.Unlock()
	if left := g.carriedOut(); left != "" {
		w.tracef("%s", left)
	}
	g.strikes("while a node is given up", 2)
	if !g.await("the partitions of the force-removed node to be reassigned", g.carriedOut) {
		return
	}
	w.count("its places taken by others")
	if certain && w.rng.IntN(2) == 0 {
		g.comeBack(m)
	}
}

// giveUp force-removes the drives of a dead machine, and retries through the other nodes until it
// succeeds.
func (g *grid) giveUp(m *machine) bool {
	for range 60 {
		for _, o := range g.storage() {
			s := o.process()
			if o == m || s == nil {
				continue
			}
			ctx, cancel := context.WithTimeout(s.ctx, 20*time.Second)
			ok, err := s.giveUp(ctx, m)
			cancel()
			g.w.tracef("%s gives up %s: %v", o.name, m.name, err)
			if ok {
				return true
			}
		}
		sleep(3 * time.Second)
	}
	return false
}

// giveUp tries once to force-remove a machine's drives, and reports whether they are now retired.
func (s *server) giveUp(ctx context.Context, m *machine) (bool, error) {
	if err := s.raft.Refresh(ctx); err != nil {
		return false, err
	}
	st := s.raft.State()
	var nums []uint16
	for _, d := range m.drives {
		if _, ok := st.Layout().Drive(d.num); ok && !st.Retired(d.num) {
			nums = append(nums, d.num)
		}
	}
	if len(nums) == 0 {
		return true, nil
	}
	if x := st.LossesOf(nums); len(x.Stuck)+len(x.Begun) > 0 {
		return false, nil // The operator would have to accept a loss.
	}
	successors, err := st.Successors(nums, s.member.nodes.Here)
	if err == nil {
		err = s.raft.ForceRemove(ctx, nums, successors)
	}
	return err == nil, err
}

// comeBack starts a force-removed node with all of its drives, and checks that none of them stays
// online.
func (g *grid) comeBack(m *machine) {
	w := g.w
	w.count("given up and back")
	w.mu.Lock()
	m.dead, m.back = false, true
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 40*time.Second)
	s, err := m.start(ctx, false)
	cancel()
	w.tracef("%s is back: %v", m.name, err)
	w.mu.Lock()
	m.back = false // The operator removes the drives.
	m.cur = s
	if err != nil {
		m.cur = nil
	}
	w.mu.Unlock()
	if err != nil {
		m.bootLater()
		return
	}
	g.await("the drives of the force-removed node to be closed", func() string {
		for _, d := range s.set.Open() {
			if _, ok := s.set.Local(d.Num()); ok {
				return fmt.Sprintf("drive %d serves", d.Num())
			}
		}
		return ""
	})
}

// noteBehind counts the situation in which a gateway is using an outdated layout.
func (g *grid) noteBehind(m *machine) {
	s := m.process()
	if s == nil {
		return
	}
	for _, o := range g.running() {
		if c := o.member.control.Load(); c != nil && c.State().Layout() != nil && c.State().Layout().Number() > s.control.Layout().Number() {
			g.w.count("a gateway behind the layout")
			return
		}
	}
}

// clusterReached lists the situations, in addition to the faults, that a few hundred runs must
// cover.
var clusterReached = []string{"planned", "reverted", "added and drained together", "widened", "struck while partitions become wider",
	"struck while data are written again", "written again", "mover down while partitions become wider", "mover down in a swap", "mover down while shards follow",
	"mover down before a swap", "leader down after a plan", "given up", "its places taken by others", "struck while a node is given up", "given up and back",
	"listing merged on a node",
	"a gateway behind the layout", "used without control plane", "clocks hours apart", "short logs", "gossip alone passes", "everything read in the middle of a plan", "node lost at the end",
	"forget"}

// TestSimClusterGrows starts with a single node, expands it into a cluster, and finally loses a
// node permanently. The few default runs of TestSimCluster may not cover this. The faults that
// occur vary between runs, so the test tries several seeds if necessary.
func TestSimClusterGrows(t *testing.T) {
	skipIfShort(t)
	if *flagRuns > 0 || *flagSeed > 0 {
		t.Skip("-runs or -seed is given")
	}
	want := []string{"widened", "written again", "struck while partitions become wider", "struck while data are written again",
		"given up", "its places taken by others", "struck while a node is given up"}
	met := map[string]int{}
	for seed := uint64(growingSeed); seed < growingSeed+4 && !t.Failed(); seed++ {
		w, _ := play(t, seed, options{cluster: true, alone: true, bereave: true})
		for kind, n := range w.faults {
			met[kind] += n
		}
		if !slices.ContainsFunc(want, func(kind string) bool { return met[kind] == 0 }) {
			return
		}
	}
	reached(t, met, want)
}

// growingSeed yields a small cluster whose run usually covers all required situations.
const growingSeed = 11

// factsAfterLosing describes a repaired and re-encoded cluster in which only the given drives are offline.
func factsAfterLosing(st *cluster.State, lost []uint16) *safety.Facts {
	l := st.Layout()
	f := &safety.Facts{Layout: l, Online: map[uint16]bool{}, Rebuilding: map[uint16]bool{}, Changes: safety.Changes{Retired: st.Retired}}
	for _, d := range l.Drives() {
		f.Online[d.Num] = !slices.Contains(lost, d.Num)
	}
	for _, r := range st.Replacements() {
		f.Rebuilding[r.New] = true
	}
	if slices.ContainsFunc(st.Buckets(), func(b bucket.Bucket) bool { return b.Config.MayHoldReduced() }) {
		f.LeastParity = func(p uint32) (string, int) { return placement.ClassReduced, int(l.ProfilesOf(p).Reduced.Parity) }
	}
	return f
}
