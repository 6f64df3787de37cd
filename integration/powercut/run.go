//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ostraka/ostraka/integration/harness"
	"github.com/ostraka/ostraka/integration/internal/ledger"
)

// run is a complete test run: a sequence of stores, each of which goes through several rounds.
type run struct {
	c      *config
	rng    *rand.Rand
	p      pool
	n      counts
	begun  time.Time
	drives []*drive // followed by the metadata disks
	s      *server
	l      *storeLedger
	rounds int // rounds with the current store

	forming, starting, loaded, singles int // number of rounds, by the time of the fault
	// single-drive rounds that remounted read-only, and that waited for repairs
	broken, repaired           int
	stores, compared, listings int
	lost, passing, late        int
	failed                     int // requests that failed while one drive was offline
	// subset of failed: bucket creations after the outage was detected
	leaderless int
	ended      int // times that the server exited before it responded
	starts     []time.Duration

	nearlyFull, packed int // rounds on nearly full drives, and rounds that ended with packs

	// rounds with -io-errors in which the drives were reopened, and in which a file system stopped writing
	failedWrites, failedFlushes, stopped int

	nearlyFullNow bool
	// compactions that finished, cuts that interrupted any, and those of the cuts on nearly full
	// drives
	compacted, hits, nearlyFullHits int
}

func newRun(c *config) *run {
	return &run{c: c, rng: rand.New(rand.NewPCG(c.seed, 1)), p: newPool(c.seed), begun: time.Now()}
}

func (r *run) cuts() int { return r.forming + r.starting + r.loaded }

// all creates the drives, runs the rounds, and leaves nothing running or mounted.
func (r *run) all(ctx context.Context) (err error) {
	fmt.Printf("powercut: seed %d (repeat its choices with -seed %d)\n", r.c.seed, r.c.seed)
	defer func() { err = errors.Join(err, r.clean()) }()
	if err := r.prepare(ctx); err != nil {
		return err
	}
	due := r.plan()
	for i, single := range due {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if r.c.limit > 0 && time.Since(r.begun) > r.c.limit {
			fmt.Printf("powercut: reached the time limit of %v after %d of %d rounds\n", r.c.limit, i, len(due))
			break
		}
		if err := r.round(ctx, single); err != nil {
			said := ""
			if r.s != nil {
				said = "\nthe end of the server's log:\n" + r.s.briefLog()
			}
			for _, d := range r.drives {
				said += "\n" + d.String()
			}
			return fmt.Errorf("round %d, seed %d: %w%s", i+1, r.c.seed, err, said)
		}
		if r.c.verbose {
			fmt.Printf("%8.1fs  round %d: %d cuts, %d singles, %d acknowledged, %d lost\n",
				time.Since(r.begun).Seconds(), i+1, r.cuts(), r.singles, r.n.allAcked(), r.lost)
		}
	}
	if r.lost > 0 || r.passing > 0 {
		return fmt.Errorf("seed %d: %d lost, %d wrong at first", r.c.seed, r.lost, r.passing)
	}
	return nil
}

// plan returns the rounds in random order. A true element is a single-drive round.
func (r *run) plan() []bool {
	due := make([]bool, r.c.cuts+r.c.singles)
	for i := range r.c.singles {
		due[i] = true
	}
	r.rng.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	return due
}

// prepare creates the drives and verifies on one of them that a cut loses unsynced data. Any
// failure means that this machine cannot run the test.
func (r *run) prepare(ctx context.Context) error {
	for i := range r.c.drives + r.c.metadataDisks {
		d, err := newDrive(r.c.dir, i)
		if d != nil {
			r.drives = append(r.drives, d)
		}
		if err != nil {
			return impossible{err}
		}
	}
	d := r.drives[0]
	if err := d.format(ctx); err != nil {
		return impossible{err}
	}
	if err := d.mount(); err != nil {
		return impossible{err}
	}
	if err := d.method(); err != nil {
		return impossible{err}
	}
	return d.unmount()
}

func (r *run) clean() error {
	if r.s != nil {
		r.s.kill()
	}
	var list []error
	for _, d := range r.drives {
		list = append(list, d.release())
	}
	return errors.Join(list...)
}

// round injects one fault and then verifies the store.
func (r *run) round(ctx context.Context, single bool) error {
	if r.s == nil || r.rounds == r.c.fresh || r.l.sent > r.budget()*3/4 {
		if err := r.newStore(ctx); err != nil {
			return err
		}
	}
	if err := r.setFreeSpace(single); err != nil {
		return err
	}
	if single {
		if err := r.failOneDrive(ctx); err != nil {
			return err
		}
	} else {
		if err := r.cutAll(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(r.drives, (*drive).hasPacks) {
		r.packed++
	}
	if r.c.compaction && !single {
		if err := r.scrub(ctx); err != nil {
			return err
		}
	}
	r.rounds++
	return r.compare(ctx, r.rounds%4 == 0 || r.rounds == r.c.fresh)
}

// budget returns how many bytes of object data one store may receive. With a storage overhead of
// two and no garbage collection, the drives stay less than two thirds full.
func (r *run) budget() int64 { return r.c.size * int64(r.c.drives) / 3 }

// newStore starts a server on empty drives. One time in three, it cuts the power during
// initialization.
func (r *run) newStore(ctx context.Context) error {
	if r.s != nil {
		r.s.kill()
	}
	var points []string
	for _, d := range r.drives {
		if err := errors.Join(d.unmount(), d.format(ctx), d.mount()); err != nil {
			return err
		}
		points = append(points, d.point)
	}
	// Remove the marker files next to the mount points and in XDG_STATE_HOME, or the server would
	// reject the reformatted drives.
	err := errors.Join(os.RemoveAll(filepath.Join(r.c.dir, ".ostraka")), os.RemoveAll(filepath.Join(r.c.dir, "ostraka")))
	if err != nil {
		return err
	}
	if r.s, err = newServer(r.c, points); err != nil {
		return err
	}
	r.rounds = 0
	r.l = newLedger(r.budget())
	r.stores++
	if r.rng.IntN(3) == 0 {
		if err := r.s.launch(); err != nil {
			return err
		}
		pause(ctx, time.Duration(r.rng.Int64N(int64(400*time.Millisecond))))
		if err := r.power(); err != nil {
			return err
		}
		r.forming++
	}
	if err := r.start(ctx); err != nil {
		return err
	}
	w := &load{s: r.s, l: r.l, p: r.p, n: &r.n}
	if o := w.create(mainBucket); o != ledger.Acknowledged {
		return fmt.Errorf("the first bucket was not created")
	}
	return nil
}

// start starts the server. Like a service manager, it restarts a server that exits before it
// responds. Each such exit is counted and reported.
func (r *run) start(ctx context.Context) error {
	var took time.Duration
	var err error
	for range 3 {
		took, err = r.s.start(ctx)
		if err == nil {
			r.starts = append(r.starts, took)
			return nil
		}
		if ctx.Err() != nil || !errors.Is(err, harness.ErrExited) {
			return err
		}
		r.s.gone()
		r.ended++
		fmt.Printf("powercut: the server exited before it responded: %s\n", r.s.lastLogLine())
	}
	return err
}

func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}

// power cuts all drives and kills the server within about two milliseconds, in random order. It
// then remounts the file systems.
func (r *run) power() error {
	acts := []func() error{func() error { r.s.killGroup(); return nil }}
	for _, d := range r.drives {
		loss := randomLoss(r.rng)
		acts = append(acts, func() error { return d.cut(loss) })
	}
	switch r.rng.IntN(3) {
	case 0: // the server first
	case 1: // the server last
		acts = append(acts[1:], acts[0])
	default:
		r.rng.Shuffle(len(acts), func(i, j int) { acts[i], acts[j] = acts[j], acts[i] })
	}
	gap := time.Duration(r.rng.Int64N(int64(500 * time.Microsecond)))
	if r.rng.IntN(2) == 0 {
		gap = 0
	}
	errs := make([]error, len(acts))
	var wg sync.WaitGroup
	for i, act := range acts {
		wg.Go(func() { errs[i] = act() })
		if gap > 0 {
			time.Sleep(gap)
		}
	}
	wg.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}
	r.s.gone()
	r.countCompactions()
	for _, d := range r.drives {
		if err := errors.Join(d.unmount(), d.mount()); err != nil {
			return err
		}
	}
	return nil
}

// countCompactions counts the compactions of a server that a power cut has ended.
func (r *run) countCompactions() {
	finished, interrupted := r.s.watcher.reset()
	r.compacted += finished
	if interrupted > 0 {
		r.hits++
		if r.nearlyFullNow {
			r.nearlyFullHits++
		}
	}
}

// cutAll runs a load, cuts the power at a random moment, and restarts the server. One time in six,
// it cuts the power again during startup.
func (r *run) cutAll(ctx context.Context) error {
	if r.c.ioErrors {
		if err := r.failAndReopen(ctx); err != nil {
			return err
		}
	}
	w := begin(r.s, r.l, r.p, &r.n, r.rng)
	pause(ctx, time.Duration(r.rng.Int64N(int64(r.c.load)+1)))
	if r.c.compaction {
		r.awaitCompaction(ctx)
	}
	err := r.power()
	w.end()
	if err != nil {
		return err
	}
	r.loaded++
	for r.rng.IntN(6) == 0 && r.cuts() < r.c.cuts {
		if err := r.s.launch(); err != nil {
			return err
		}
		pause(ctx, time.Duration(r.rng.Int64N(int64(500*time.Millisecond))))
		if err := r.power(); err != nil {
			return err
		}
		r.starting++
	}
	return r.start(ctx)
}

// Time limits for a single-drive failure: until writes resume, until the drive state is reported,
// and until the drive is back online.
const (
	resumeTimeout = 10 * time.Second
	reportTimeout = 30 * time.Second
	offlineFor    = 3 * time.Second // longer than the server needs to detect the unmount
	returnTimeout = 30 * time.Second
	isRepaired    = 5 * time.Minute
	inspected     = 10
)

// failOneDrive fails one drive of the running server under load, and then remounts it.
func (r *run) failOneDrive(ctx context.Context) error {
	w := begin(r.s, r.l, r.p, &r.n, r.rng)
	err := r.outage(ctx)
	w.end()
	if err != nil {
		return err
	}
	r.singles++
	// Repairs take minutes, so only the last single-drive round and a few others wait for them. In
	// the remaining rounds, the next fault interrupts the repairs.
	if !r.c.ostraka() || r.singles < r.c.singles && r.rng.IntN(8) > 0 {
		return nil
	}
	r.repaired++
	if r.c.drained {
		if err := r.s.waitMetric(ctx, isRepaired, "ostraka_repair_backlog", "", 0); err != nil {
			return err
		}
		return r.inspectSome(ctx)
	}
	deadline := time.Now().Add(isRepaired)
	for {
		err := r.inspectSome(ctx)
		if err == nil || ctx.Err() != nil || time.Now().After(deadline) {
			return err
		}
		pause(ctx, 200*time.Millisecond)
	}
}

func (r *run) outage(ctx context.Context) error {
	pause(ctx, time.Duration(r.rng.Int64N(int64(r.c.load)+1)))
	candidates := r.drives
	if r.c.metadataDisks < r.c.drives { // A shared metadata disk would fail several drives.
		candidates = r.drives[:r.c.drives]
	}
	d := candidates[r.rng.IntN(len(candidates))]
	before := r.n.allUnknown()
	readOnly := r.rng.IntN(2) == 0
	if readOnly {
		if err := d.injectError(); errors.Is(err, os.ErrNotExist) {
			readOnly = false // an older kernel
		} else if err != nil {
			return err
		}
	}
	if readOnly {
		r.broken++
	} else if err := errors.Join(d.cut(randomLoss(r.rng)), d.shutDown()); err != nil {
		return err
	}
	// Requests in flight during the fault may fail. Later requests must succeed, with few
	// exceptions.
	pause(ctx, 500*time.Millisecond)
	acked := r.n.allAcked()
	deadline := time.Now().Add(resumeTimeout)
	for r.n.allAcked() < acked+int64(2*r.c.clients) {
		if time.Now().After(deadline) {
			return fmt.Errorf("while %s was offline for %v, only %d requests were acknowledged",
				d.point, resumeTimeout, r.n.allAcked()-acked)
		}
		pause(ctx, 20*time.Millisecond)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if r.c.ostraka() {
		if err := r.s.waitMetric(ctx, reportTimeout, "ostraka_drive_state", `state="online"`, r.c.drives-1); err != nil {
			return err
		}
	}
	settled, buckets := r.n.allUnknown(), r.n.unknown[makeBucket].Load()
	if err := d.unmount(); err != nil {
		return fmt.Errorf("the server did not release the failed drive: %w; open files: %v", err, r.s.holds(d.point))
	}
	pause(ctx, offlineFor)
	// If the drive held the control plane leader, configuration changes wait for an election and
	// may fail. Object requests do not depend on the leader.
	led := r.n.unknown[makeBucket].Load() - buckets
	r.leaderless += int(led)
	if n := r.n.allUnknown() - settled - led; n > 0 && r.c.ostraka() {
		return fmt.Errorf("%d requests failed after %s was out of service", n, d.point)
	}
	if led > int64(r.c.clients) && r.c.ostraka() {
		return fmt.Errorf("%d buckets were not created after %s was out of service", led, d.point)
	}
	r.failed += int(r.n.allUnknown() - before)
	if left, err := os.ReadDir(d.point); err != nil || len(left) > 0 {
		return fmt.Errorf("something was written under %s while it was not mounted (%d entries, %v)", d.point, len(left), err)
	}
	if err := d.mount(); err != nil {
		return err
	}
	if r.c.ostraka() {
		return r.s.waitMetric(ctx, returnTimeout, "ostraka_drive_state", `state="online"`, r.c.drives)
	}
	pause(ctx, offlineFor)
	return nil
}

// inspectSome verifies the shards of a sample of keys on every drive.
func (r *run) inspectSome(ctx context.Context) error {
	names := r.names(true)
	r.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	looked := 0
	for _, at := range names {
		e := r.l.keys[at]
		if e.Current() == nothing || !e.Settled() {
			continue
		}
		if err := r.s.inspect(ctx, at.bucket, at.key); err != nil {
			return fmt.Errorf("after the repair: %w%s", err, e.History())
		}
		if looked++; looked == inspected {
			break
		}
	}
	return nil
}

// names returns the keys to verify, sorted. Unless all is set, it returns only keys that were
// written since the last comparison or whose state is uncertain.
func (r *run) names(all bool) []name {
	var out []name
	for at, e := range r.l.keys {
		if all || r.l.touched[at] || !e.Settled() {
			out = append(out, at)
		}
	}
	slices.SortFunc(out, func(a, b name) int { return strings.Compare(a.bucket+"/"+a.key, b.bucket+"/"+b.key) })
	return out
}

// Failed reads are retried, because the server may need a moment. A wrong result is counted even if
// the second attempt returns the right one.
const (
	readTimeout = 20 * time.Second
	again       = 2 * time.Second
)

// compare verifies the store against the ledger. No load may be running.
func (r *run) compare(ctx context.Context, all bool) error {
	var bad []string
	say := func(format string, args ...any) {
		r.lost++
		bad = append(bad, fmt.Sprintf(format, args...))
	}
	if err := r.compareBuckets(ctx, say); err != nil {
		return err
	}
	names := r.names(all)
	got := make([]content, len(names))
	errs := make([]error, len(names))
	next := make(chan int)
	var wg sync.WaitGroup
	for range min(r.c.clients, 8) {
		wg.Go(func() {
			for i := range next {
				got[i], errs[i] = r.getWithRetry(ctx, names[i])
			}
		})
	}
	for i := range names {
		next <- i
	}
	close(next)
	wg.Wait()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	waited := false
	for i, at := range names {
		e := r.l.keys[at]
		r.compared++
		if errs[i] == nil && e.Allows(got[i]) {
			if !r.l.touched[at] && e.Current() != got[i] {
				r.late++
			}
			e.RecordRead(got[i])
			continue
		}
		if !waited { // Wait only once for all keys.
			pause(ctx, again)
			waited = true
		}
		c, err := r.getWithRetry(ctx, at)
		if err == nil && e.Allows(c) {
			r.passing++
			bad = append(bad, fmt.Sprintf("%s/%s: wrong at first: %v, %v; want %v%s", at.bucket, at.key, got[i], errs[i], e, e.History()))
			continue
		}
		say("%s/%s: %v, %v; want %v%s", at.bucket, at.key, c, err, e, e.History())
	}
	clear(r.l.touched)
	if err := r.compareList(ctx, say); err != nil {
		bad = append(bad, err.Error())
	}
	if len(bad) > 0 {
		return fmt.Errorf("%d differences:\n%s", len(bad), strings.Join(bad, "\n"))
	}
	return nil
}

// getWithRetry reads a key and retries on errors. It does not retry if the data is corrupt.
func (r *run) getWithRetry(ctx context.Context, at name) (content, error) {
	deadline := time.Now().Add(readTimeout)
	for {
		c, err := get(ctx, r.s, r.p, at)
		var d damage
		if err == nil || errors.As(err, &d) || ctx.Err() != nil || time.Now().After(deadline) {
			return c, err
		}
		pause(ctx, 100*time.Millisecond)
	}
}

func (r *run) compareBuckets(ctx context.Context, say func(string, ...any)) error {
	list, err := r.s.core.ListBuckets(ctx)
	if err != nil {
		return fmt.Errorf("ListBuckets: %w", err)
	}
	have := map[string]bool{}
	for _, b := range list {
		have[b.Name] = true
		if _, known := r.l.buckets[b.Name]; !known {
			say("bucket %s exists but was never created", b.Name)
		}
	}
	for b, acked := range r.l.buckets {
		switch {
		case have[b]:
			r.l.buckets[b] = true
		case acked:
			say("bucket %s is lost", b)
		}
	}
	return nil
}

func (r *run) compareList(ctx context.Context, say func(string, ...any)) error {
	var listing []ledger.Listed
	for token, pages := "", 0; ; pages++ {
		page, err := r.s.core.ListObjectsV2(mainBucket, "", "", token, "", 37)
		if err != nil {
			return fmt.Errorf("LIST: %w", err)
		}
		for _, o := range page.Contents {
			listing = append(listing, ledger.Listed{Key: o.Key, Size: o.Size})
		}
		if !page.IsTruncated {
			break
		}
		if pages > 10_000 {
			return errors.New("LIST does not end")
		}
		token = page.NextContinuationToken
	}
	r.listings++
	entries := map[string]*entry{}
	for at, e := range r.l.keys {
		if at.bucket == mainBucket {
			entries[at.key] = e
		}
	}
	for _, difference := range ledger.CheckListing(listing, entries) {
		say("LIST: %s", difference)
	}
	return ctx.Err()
}

// report prints the statistics of the run.
func (r *run) report(w io.Writer) {
	n := &r.n
	fmt.Fprintf(w, "powercut: seed %d, %v, %d stores of %d drives\n", r.c.seed, time.Since(r.begun).Round(time.Second), r.stores, r.c.drives)
	fmt.Fprintf(w, "  power cuts    %d: %d under load, %d during startup, %d during initialization\n", r.cuts(), r.loaded, r.starting, r.forming)
	fmt.Fprintf(w, "  single drives %d: %d shut down, %d read-only; %d requests failed, including %d bucket creations without a leader; %d repairs verified\n",
		r.singles, r.singles-r.broken, r.broken, r.failed, r.leaderless, r.repaired)
	fmt.Fprintf(w, "  rounds        %d with packs, %d on nearly full drives; %d requests failed for lack of space\n", r.packed, r.nearlyFull, n.noSpace.Load())
	if r.c.ioErrors {
		fmt.Fprintf(w, "  I/O errors    %d rounds reopened their drives: %d after failed writes, %d after failed flushes; %d became read-only\n",
			r.reopened(), r.failedWrites, r.failedFlushes, r.stopped)
	}
	if r.c.compaction {
		fmt.Fprintf(w, "  compactions   %d finished; interrupted by %d cuts, %d of them on nearly full drives\n",
			r.compacted, r.hits, r.nearlyFullHits)
	}
	fmt.Fprintf(w, "  acknowledged  %d, of them %d overwrites; slowest %v\n", n.allAcked(), n.overwrites.Load(), time.Duration(n.slowest.Load()).Round(time.Millisecond))
	for k := range kinds {
		fmt.Fprintf(w, "    %-11s %7d acknowledged %6d without a response %6d rejected\n", kindNames[k], n.acked[k].Load(), n.unknown[k].Load(), n.refused[k].Load())
	}
	fmt.Fprintf(w, "  compared      %d reads, %d listings; %d writes took effect late\n", r.compared, r.listings, r.late)
	if len(r.starts) > 0 {
		s := slices.Sorted(slices.Values(r.starts))
		fmt.Fprintf(w, "  start         median %v, longest %v; %d restarts after an early exit\n",
			s[len(s)/2].Round(time.Millisecond), s[len(s)-1].Round(time.Millisecond), r.ended)
	}
	fmt.Fprintf(w, "  lost          %d; wrong at first %d\n", r.lost, r.passing)
}
