package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/cluster/clustertest"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/object"
)

// profiles lists the erasure profiles that a run picks from.
var profiles = []erasure.Profile{{Data: 1}, {Data: 1, Parity: 1}, {Data: 2, Parity: 1}, {Data: 2, Parity: 2}, {Data: 2, Parity: 2}, {Data: 4, Parity: 2}}

// world is one simulation run: a store, its clients, and the injected faults.
type world struct {
	seed    uint64
	rng     *rand.Rand // drives the schedule; used only by the main goroutine
	began   time.Time  // virtual start time
	profile erasure.Profile
	raft    bool // use the real control plane
	brief   bool // skip the idle hours
	cache   int64
	table   *clustertest.Table
	fs      *simFS
	drives  []*simDrive
	links   *links
	log     *slog.Logger
	tracing bool
	weak    *simDrive    // the only drive that may lose data permanently
	wanted  *wanted      // a requested replacement that has not started yet
	olds    []uint16     // drives that were replaced
	skew    atomic.Int64 // the process's clock offset in nanoseconds
	grid    *grid        // the cluster, or nil in a single-node run
	ahead   atomic.Int64 // the largest clock offset so far

	faultsMu sync.Mutex
	faults   map[string]int // number of occurrences of each fault or situation

	// remaining holds, for each chunk that a fault has taken a shard from, the lowest number of intact
	// shards that a fault has left. It is used only if m = 1, and only by the main goroutine.
	remaining map[chunkID]int
	// owners maps the data IDs in remaining to their objects' keys. Only the main goroutine uses it.
	owners map[erasure.DataID]string

	features *features // nil in most runs; see enableFeatures
	site     *site     // nil unless the run replicates between two stores
	hist     *history
	values   *values

	// mu guards the fields below.
	mu       sync.Mutex
	cur      *server // nil while the process is down; in a cluster, the process that the checks use
	problems []string
	trace    strings.Builder
	versions []version
	wins     int // acknowledged increments of the counter
	maybe    int // increments with an unknown outcome
	flipped  int // number of corrupted shard files

	lostReads []lostRead // see checkLostReads
}

// version is an acknowledged version in the versioned bucket.
type version struct {
	key, id string
	v       *value
}

func newWorld(seed uint64, tracing bool) *world {
	rng := rand.New(rand.NewPCG(seed, 3))
	p := profiles[rng.IntN(len(profiles))]
	n := p.N()
	if rng.IntN(3) == 0 {
		n += 1 + rng.IntN(2)
	}
	return newWorldOf(seed, rng, p, n, tracing)
}

// newWorldOf creates a world with profile p and n drives.
func newWorldOf(seed uint64, rng *rand.Rand, p erasure.Profile, n int, tracing bool) *world {
	w := &world{profile: p, seed: seed, rng: rng, began: time.Now(), faults: map[string]int{}, tracing: tracing, log: slog.New(slog.DiscardHandler)}
	if tracing {
		w.log = w.traceLog()
	}
	w.raft = rng.IntN(8) == 0
	w.cache = []int64{-1, 1 << 20}[rng.IntN(2)]
	w.table = clustertest.New(nil)
	w.fs, w.drives = newFS(n, rng)
	w.weak = w.drives[rng.IntN(n)]
	w.links = &links{rng: rand.New(rand.NewPCG(rng.Uint64(), 4)), slow: time.Duration(rng.IntN(3)) * 8 * time.Millisecond,
		until: map[uint16]time.Time{}, extra: map[uint16]time.Duration{}}
	w.hist = &history{ops: map[string][]porcupine.Operation{}}
	w.values = &values{byETag: map[string]*value{}}
	w.tracef("profile %v, %d drives, raft %v", w.profile, n, w.raft)
	return w
}

func (w *world) now() time.Time { return time.Now().Add(time.Duration(w.skew.Load())) }

// failf records a violated guarantee. The run continues to its end.
func (w *world) failf(format string, args ...any) {
	w.mu.Lock()
	if len(w.problems) < 10 {
		w.problems = append(w.problems, fmt.Sprintf("%v: ", time.Since(w.began).Round(time.Millisecond))+fmt.Sprintf(format, args...))
	}
	w.mu.Unlock()
	w.tracef("PROBLEM "+format, args...)
}

func (w *world) failed() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.problems) > 0
}

func (w *world) tracef(format string, args ...any) {
	if !w.tracing {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	fmt.Fprintf(&w.trace, "%12v  %s\n", time.Since(w.began).Round(time.Microsecond), fmt.Sprintf(format, args...))
}

// acked records an acknowledged version.
func (w *world) acked(bucket, key, id string, v *value) {
	if bucket != versionedBucket {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.versions = append(w.versions, version{key, id, v})
}

// disown removes the oldest acknowledged version of a key from the model and returns its ID,
// provided that a newer version exists. The caller can then delete that version without changing
// the current one.
func (w *world) disown(key string) (id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first, n := -1, 0
	for i := range w.versions {
		if v := &w.versions[i]; v.key == key {
			if n++; first < 0 || v.id < w.versions[first].id {
				first = i
			}
		}
	}
	if n < 2 {
		return ""
	}
	id = w.versions[first].id
	w.versions = slices.Delete(w.versions, first, first+1)
	return id
}

// counted records the outcome of a counter increment.
func (w *world) counted(res string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch res {
	case "ok":
		w.wins++
	case "unknown":
		w.maybe++
	}
}

// enter returns the process for a client's next operation, or nil if the process is down. The
// client must call leave when the operation ends.
func (w *world) enter(c *client) *server {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.cur
	if w.grid != nil {
		s = w.grid.turnTo(c)
	}
	if s != nil {
		s.inside.Add(1)
	}
	return s
}

func (s *server) leave() { s.inside.Done() }

// boot starts the process, and retries while drives are offline.
func (w *world) boot() bool {
	for try := 0; ; try++ {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		s, err := w.start(ctx)
		cancel()
		if err == nil {
			w.tracef("process started")
			w.mu.Lock()
			w.cur = s
			w.mu.Unlock()
			return true
		}
		w.tracef("start failed: %v", err)
		if try >= 2 {
			for _, d := range w.drives {
				d.Gone.Store(false)
				d.Full.Store(false)
				d.Low.Store(false)
			}
		}
		if try >= 5 {
			w.failf("the process does not start although every drive is online: %v", err)
			return false
		}
		sleep(30 * time.Second)
	}
}

// takeDown stops routing client operations to the process, and returns the process.
func (w *world) takeDown() *server {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.cur
	w.cur = nil
	return s
}

// powerCut kills the process abruptly. Every drive retains the data that was synced.
func (w *world) powerCut() {
	s := w.takeDown()
	if s == nil {
		return
	}
	w.tracef("power cut")
	// Set the flag before cloning the drives, so that clients distrust any later response.
	s.crashed.Store(true)
	for _, d := range w.drives {
		d.medium().Dead.Store(true)
	}
	for _, d := range w.drives {
		d.replug(d.clone())
	}
	s.cancel()
	s.inside.Wait()
	if err := s.stop(); err != nil {
		w.tracef("what was left of the process: %v", err)
	}
}

// shutDown stops the process gracefully.
func (w *world) shutDown() {
	s := w.takeDown()
	if s == nil {
		return
	}
	w.tracef("shutdown")
	s.inside.Wait()
	if err := s.stop(); err != nil {
		w.tracef("shutdown: %v", err)
	}
}

// create starts the process for the first time, and creates the buckets. It reports whether it has.
func (w *world) create() bool {
	if !w.boot() {
		return false
	}
	for _, b := range []string{plainBucket, versionedBucket} {
		if _, err := w.cur.store.CreateBucket(context.Background(), b, object.CreateBucketOptions{Owner: rootAccount}); err != nil {
			w.failf("the first bucket: %v", err)
			return false
		}
	}
	if err := w.cur.store.SetVersioning(context.Background(), versionedBucket, object.Enabled); err != nil {
		w.failf("versioning: %v", err)
		return false
	}
	if err := w.features.createBucket(context.Background(), w.cur); err != nil {
		w.failf("creating %s: %v", featureBucket, err)
		return false
	}
	return true
}

// run executes the simulation for the seed. The process is stopped when it returns.
func (w *world) run(o options) {
	defer w.shutDown()
	if !w.create() {
		return
	}
	if *flagLiveness {
		w.checkLiveness()
		return
	}
	var clients []*client
	for i := range 2 + w.rng.IntN(3) {
		clients = append(clients, &client{w: w, num: i, rng: rand.New(rand.NewPCG(w.rng.Uint64(), 5))})
	}
	rounds := 2 + w.rng.IntN(4)
	for range rounds {
		w.recast()
		w.round(clients, o)
		if w.failed() {
			return
		}
	}
	w.recover()
	w.features.judge()
	w.judge()
	w.checkLiveness()
}

// round runs a batch of client operations while injecting faults, and then idles.
func (w *world) round(clients []*client, o options) {
	var undo []func()
	if f := w.rest(); f != nil {
		undo = append(undo, f)
	}
	freeSpace := w.startRound(o, w.live())
	var wg sync.WaitGroup
	ops := 4 + w.rng.IntN(9)
	think := []time.Duration{20 * time.Millisecond, time.Second, 30 * time.Second}[w.rng.IntN(3)]
	w.features.round(&wg, think*time.Duration(ops))
	for _, c := range clients {
		wg.Go(func() {
			for range ops {
				sleep(time.Duration(c.intn(int(think))))
				c.act()
			}
		})
	}
	for range w.rng.IntN(3) {
		sleep(time.Duration(w.rng.Int64N(int64(think) * int64(ops) / 2)))
		if f := w.fault(o); f != nil {
			undo = append(undo, f)
		}
	}
	if len(undo) > 0 && w.rng.IntN(2) == 0 {
		undo[0]() // Undo one fault while the clients are still running.
		undo = undo[1:]
	}
	wg.Wait()
	freeSpace()
	idle := []time.Duration{time.Minute, 20 * time.Minute, time.Hour}[w.rng.IntN(3)]
	if w.raft || w.brief {
		idle = min(idle, 2*time.Minute)
	}
	if len(undo) > 0 && w.rng.IntN(2) == 0 {
		sleep(idle / 2)
	}
	for _, f := range undo {
		f()
	}
	w.pursue()
	sleep(time.Duration(w.rng.Int64N(int64(idle))))
}

// bury releases the drives' memory, which a leaked goroutine would otherwise keep alive.
func (w *world) bury() {
	for _, d := range w.drives {
		d.mu.Lock()
		d.cur = d.mount(vfs.NewMem())
		d.unwritten = nil
		d.cur.Dead.Store(true)
		d.mu.Unlock()
	}
}

// traceLog returns a logger that writes the server's log to the trace.
func (w *world) traceLog() *slog.Logger {
	return slog.New(slog.NewTextHandler(traceWriter{w}, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}))
}

// traceWriter copies the server's log to the trace, except for routine messages from the metadata
// database and Raft.
type traceWriter struct{ w *world }

func (t traceWriter) Write(p []byte) (int, error) {
	if !strings.Contains(string(p), "msg=\"metadata database: ") && (!strings.Contains(string(p), "raft") || strings.Contains(string(p), "Raft membership")) {
		t.w.tracef("  log %s", strings.TrimSpace(string(p)))
	}
	return len(p), nil
}
