package recode_test

import (
	"bytes"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/objecttest"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/recode"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

func TestDataIsReencodedOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	want := w.FillReduced(14)
	w.Heal()
	for range 2 { // The initial layout needs no re-encoding. The walks only record that result.
		if err := w.Recode(); err != nil {
			t.Fatal(err)
		}
		w.Clock.Pass(25 * time.Hour)
	}
	if s := w.Healer.Status(); len(s.Jobs) != 0 {
		t.Fatalf("the jobs are %+v, want none", s.Jobs)
	}
	w.Reduce(2, 2)
	before := w.versions()
	if w.Old() == 0 {
		t.Fatal("no data has the old profile")
	}
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	s := w.Healer.Status()
	if len(s.Jobs) != 1 || s.Jobs[0].Kind != health.KindRecode || s.Jobs[0].State != health.JobDone || s.Jobs[0].Bad != 0 || s.Jobs[0].Shards == 0 || s.Jobs[0].Bytes == 0 {
		t.Errorf("jobs: %+v", s.Jobs)
	}
	w.Collected()
	w.Swept()
	w.Same(want)
	if after := w.versions(); !reflect.DeepEqual(before, after) {
		t.Errorf("%d versions existed, and some of the current %d differ", len(before), len(after))
	}
	// A second walk runs a day later, and no further walks follow.
	states := func() (list []recode.RecodeState) {
		for _, d := range w.Healer.Config.Local() {
			s, err := w.Healer.Parts.Recoding.Sweep().State(context.Background(), d)
			if err != nil {
				t.Fatal(err)
			}
			list = append(list, *s)
		}
		return list
	}
	w.Clock.Pass(25 * time.Hour)
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	for _, s := range states() {
		if !s.Done || s.Round != 2 || s.Left != 0 || s.Late != 0 {
			t.Errorf("after the second walk: %+v", s)
		}
	}
	w.Reborn()
	w.Clock.Pass(100 * time.Hour)
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	for _, s := range states() {
		if s.Round != 2 {
			t.Errorf("a new process walks again: %+v", s)
		}
	}
	if s := w.Healer.Status(); len(s.Jobs) != 0 {
		t.Errorf("jobs of a new process: %+v", s.Jobs)
	}
	w.Heal()
	w.Healer.StartCheck()
	if s := w.Check(); s.State != health.StateHealthy {
		t.Errorf("the final status is %+v, want healthy", s)
	}
	if n := w.Repairs(); n != 0 {
		t.Errorf("%d repair rows are left: %+v", n, w.Healer.Progress())
	}
}

// Data must be re-encoded when an operator assigns a new erasure profile to its storage class, and
// again when the operator reverts that change.
func TestAClassGetsAnotherProfile(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	ctx := context.Background()
	body := bytes.Repeat([]byte("cold"), 25<<10)
	put := func(key string) {
		if _, err := w.Store.Put(ctx, "bkt", key, bytes.NewReader(body), object.PutOptions{Size: int64(len(body)), Class: "STANDARD_IA"}); err != nil {
			t.Fatal(err)
		}
	}
	put("before")
	w.Put("standard", 5000)
	for _, classes := range []map[string]erasure.Profile{{"STANDARD_IA": {Data: 1, Parity: 3}}, nil} {
		if err := w.Recode(); err != nil {
			t.Fatal(err)
		}
		w.Classes = classes
		if w.Old() == 0 {
			t.Fatal("no data needs rewriting")
		}
		if err := w.Recode(); err != nil {
			t.Fatal(err)
		}
		w.Heal()
		if n := w.Old(); n != 0 {
			t.Errorf("with %v: %d rows reference data with another profile, want 0", classes, n)
		}
		put(fmt.Sprint("with ", classes))
		if n := w.Old(); n != 0 {
			t.Errorf("with %v: new data has another profile", classes)
		}
		w.Reads("before", body)
	}
}

func TestReencodingResumesWhenDriveReturns(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.FillReduced(7)
	w.Heal()
	w.Reduce(2, 2)
	w.Down[2].Store(true)
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	s := w.Healer.Status()
	if len(s.Jobs) != 1 || s.Jobs[0].Kind != health.KindRecode || s.Jobs[0].State != health.JobWaiting || s.Jobs[0].Bad == 0 || s.Jobs[0].LastErr == "" {
		t.Errorf("the jobs with an offline drive are %+v", s.Jobs)
	}
	if s.State == health.StateHealthy {
		t.Errorf("healthy: %+v", s)
	}
	for key, b := range want {
		w.Reads(key, b)
	}
	w.Down[2].Store(false)
	if err := w.Recode(); err != nil { // The retry is not due yet.
		t.Fatal(err)
	}
	if n := w.Old(); n == 0 {
		t.Error("the failed re-encoding was retried without a delay")
	}
	w.Healer.Trigger()
	for range 2 {
		// Run the first walk of the drive that was offline, and the second walk of the other
		// drives.
		if err := w.Recode(); err != nil {
			t.Fatal(err)
		}
	}
	w.Collected()
	w.Swept()
	w.Same(want)
}

func TestReencodingIsPausedWithHealing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.FillReduced(7)
	w.Heal()
	w.Reduce(2, 2)
	w.Healer.Configure(health.Settings{Paused: true})
	before := w.Old()
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	if n := w.Old(); n != before {
		t.Errorf("%d of %d data IDs have the old profile", n, before)
	}
	w.Healer.Configure(health.Settings{})
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	w.Collected()
	if n := w.Old(); n != 0 {
		t.Errorf("got %d data IDs with the old profile, want 0", n)
	}
}

// interrupted is a Recoder that counts its calls. If cancel is set, it simulates a process exit
// once the count exceeds after.
type interrupted struct {
	objecttest.Named
	after  int64
	cancel context.CancelFunc
	n      atomic.Int64
	fail   func(a metadata.Address) error // if set, can fail the call for an address
}

func (r *interrupted) Recode(ctx context.Context, a metadata.Address, seq uint64, pace func(context.Context, int) error) (int, int64, error) {
	if n := r.n.Add(1); r.cancel != nil && n > r.after {
		r.cancel()
		return 0, 0, ctx.Err()
	}
	if r.fail != nil {
		if err := r.fail(a); err != nil {
			return 0, 0, err
		}
	}
	return r.Store.Recode(ctx, a, seq, pace)
}

func TestReencodingResumesAfterRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	const objects = 2*upkeeptest.Page + 100
	for i := range objects {
		w.PutReduced(fmt.Sprintf("k%04d", i), 2000)
	}
	w.Heal()
	w.Reduce(2, 2)
	tries := int64(0)
	runs := 0
	for w.Old() > 0 {
		if runs++; runs > 20 {
			t.Fatalf("got %d data IDs with the old profile after %d runs, want 0", w.Old(), runs)
		}
		ctx, cancel := context.WithCancel(context.Background())
		r := &interrupted{Named: w.Store, after: upkeeptest.Page + 50, cancel: cancel}
		w.Rewire(func(c *upkeep.Config) { c.Recoder = r })
		err := w.RecodeIn(ctx, w.Healer)
		if err != nil && ctx.Err() == nil {
			t.Fatal(err)
		}
		tries += min(r.n.Load(), r.after)
		cancel()
		w.Reborn()
		w.Heal() // Repair any drive that missed the writes in flight when the process exited.
	}
	// A restart repeats the interrupted page, but must skip the objects that were already
	// re-encoded.
	if runs < 2 || tries > objects+objects/10 {
		t.Errorf("got %d version IDs for %d objects, in %d runs", tries, objects, runs)
	}
}

func TestOpenUploadsAreReencoded(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want, complete := w.Upload("k", 75<<10, 500)
	w.Heal()
	w.Reduce(2, 2)
	for range 2 {
		if err := w.Recode(); err != nil {
			t.Fatal(err)
		}
		w.Settle()
		w.Clock.Pass(25 * time.Hour)
	}
	for _, d := range w.Healer.Config.Local() {
		if s, err := w.Healer.Parts.Recoding.Sweep().State(t.Context(), d); err != nil || !s.Done {
			t.Errorf("with an open upload: %+v, %v", s, err)
		}
	}

	complete()
	w.Collected()
	if n := w.Old(); n != 0 {
		t.Errorf("got %d data IDs with the old profile, want 0", n)
	}
	w.Reads("k", want)
}

// completer is a Recoder that completes an upload before it re-encodes the first part.
type completer struct {
	objecttest.Named
	complete func()
}

func (r *completer) RecodePart(ctx context.Context, a metadata.Address, pace func(context.Context, int) error) (int, int64, error) {
	r.complete()
	return r.Store.RecodePart(ctx, a, pace)
}

// The walk has passed the key when the object appears. The other drives' walks do not run.
func TestUploadThatIsCompletedDuringAWalkIsReencodedInThatWalk(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want, complete := w.Upload("k", 75<<10, 500)
	w.Heal()
	w.Reduce(2, 2)
	layout := w.Control.Layout()
	first, _ := w.Shards(layout.Group(layout.PartitionOf(w.Control.Only.ID, []byte("k"))).Drives[0])
	c := w.Healer.Config
	c.Local = func() []node.Drive { return []node.Drive{first} }
	c.Recoder = &completer{Named: w.Store, complete: sync.OnceFunc(complete)}
	if err := w.RecodeIn(t.Context(), upkeep.New(c)); err != nil {
		t.Fatal(err)
	}

	w.Collected()
	if n := w.Old(); n != 0 {
		t.Errorf("got %d data IDs with the old profile, want 0", n)
	}
	w.Reads("k", want)
}

// Each partition is re-encoded by a single process. If that process finishes its walk with objects
// left over, another process must take them over.
func TestProcessesShareReencoding(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	want := w.FillReduced(21)
	w.Heal()
	w.Reduce(2, 2)
	var counted sync.Map // maps each key to the process that re-encoded it
	var healers []*upkeep.Runner
	var first, failing atomic.Bool
	first.Store(true)
	failing.Store(true)
	for i := range 2 {
		c := w.Healer.Config
		all := c.Local
		c.Local = func() (list []node.Drive) {
			for _, d := range all() {
				if (d.Num() > 3) == (i == 1) {
					list = append(list, d)
				}
			}
			return list
		}
		c.Recoder = &interrupted{Named: w.Store, fail: func(a metadata.Address) error {
			if i == 0 && string(a.Key) == "rrs-006" && failing.Load() {
				return errs.E("test", errs.Unavailable, "not here")
			}
			by, known := counted.LoadOrStore(string(a.Key), i)
			if known && by != i && first.Load() {
				// Check this only in the first walk. In later walks, a drive that missed the update
				// still shows the old profile.

				t.Errorf("%s: by process %v, and by process %d", a.Key, by, i)
			}
			return nil
		}}
		healers = append(healers, upkeep.New(c))
	}
	round := func() {
		t.Helper()
		for _, h := range healers {
			h.Trigger()
			if err := w.RecodeIn(context.Background(), h); err != nil {
				t.Fatal(err)
			}
		}
		w.Settle()
	}
	round()
	first.Store(false)
	by := [2]int{}
	counted.Range(func(_, v any) bool { by[v.(int)]++; return true })
	if by[0] == 0 || by[1] == 0 {
		t.Errorf("versions by process: %v", by)
	}
	// The second process eventually re-encodes the object that the first process failed on, if the
	// object is on its drives.
	for range 3 {
		round()
	}
	failing.Store(false)
	round()
	w.Collected()
	if n := w.Old(); n != 0 {
		t.Errorf("got %d data IDs with the old profile, want 0", n)
	}
	w.Same(want)
}

// After a profile change, Run must re-encode the data and return to the healthy state without
// operator action.
func TestRunReencodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, object.Unversioned, 4)
		want := w.FillReduced(14)
		w.Rewire(func(c *upkeep.Config) { c.CheckEvery = time.Hour })
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { w.Healer.Run(ctx) })
		w.Until("the first check", func(s health.Status) bool { return s.State == health.StateHealthy })
		w.Clock.Pass(2 * time.Hour) // Make the multipart objects old enough to re-encode.
		w.Reduce(2, 2)
		w.Until("the re-coding", func(s health.Status) bool {
			return slices.ContainsFunc(s.Jobs, func(j health.Job) bool { return j.Kind == health.KindRecode && j.State == health.JobDone })
		})
		w.Until("the collection", func(s health.Status) bool { return w.Old() == 0 && s.Backlog == 0 && w.Repairs() == 0 })
		w.Healer.StartCheck()
		first := w.Healer.Status().Verified
		w.Until("a check", func(s health.Status) bool { return s.State == health.StateHealthy && s.Verified.After(first) })
		cancel()
		wg.Wait()
		w.Same(want)
	})
}

func TestPauseInterruptsReencoding(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.FillReduced(14)
	w.Heal()
	w.Clock.Pass(2 * time.Hour)
	w.Reduce(2, 2)
	r := &interrupted{Named: w.Store}
	r.fail = func(metadata.Address) error {
		if r.n.Load() == 6 {
			w.Healer.Configure(health.Settings{Paused: true})
		}
		return nil
	}
	w.Rewire(func(c *upkeep.Config) { c.Recoder = r })
	if err := w.Recode(); err != nil {
		t.Fatal(err)
	}
	if n := r.n.Load(); n < 6 || n > 20 {
		t.Errorf("%d versions were handed out, want 6 to 20", n)
	}
	if s := w.Healer.Status(); len(s.Jobs) != 1 || s.Jobs[0].State != health.JobPaused || s.Jobs[0].Shards == 0 {
		t.Errorf("jobs: %+v", s.Jobs)
	}
	for key, b := range want {
		w.Reads(key, b)
	}
	w.Healer.Configure(health.Settings{})
	if err := w.Healer.Parts.Recoding.Work(context.Background()); err != nil {
		// The work must resume without a backoff delay.
		t.Fatal(err)
	}
	w.Collected()
	if n := w.Old(); n != 0 {
		t.Errorf("got %d data IDs with the old profile, want 0", n)
	}
	w.Same(want)
}

// If a drive's walk finds only objects that other processes are responsible for, the drive must not
// start another walk until those processes have finished.
func TestAnotherWalkWaitsForTheOthers(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 4)
	w.FillReduced(14)
	w.Heal()
	w.Reduce(2, 2)
	all := w.Healer.Config.Local
	of := func(nums ...uint16) *upkeep.Runner {
		c := w.Healer.Config
		c.Local = func() []node.Drive {
			return slices.DeleteFunc(all(), func(d node.Drive) bool { return !slices.Contains(nums, d.Num()) })
		}
		return upkeep.New(c)
	}
	mine, theirs := of(1), of(2, 3, 4)
	state := func() recode.RecodeState {
		t.Helper()
		d, _ := w.Shards(1)
		s, err := mine.Parts.Recoding.Sweep().State(context.Background(), d)
		if err != nil {
			t.Fatal(err)
		}
		return *s
	}
	for range 5 {
		if err := w.RecodeIn(context.Background(), mine); err != nil {
			t.Fatal(err)
		}
		w.Clock.Pass(time.Hour)
	}
	if s := state(); s.Round != 1 || s.Others == 0 || s.Left != 0 {
		t.Errorf("before the other processes have finished: %+v", s)
	}
	if err := w.RecodeIn(context.Background(), theirs); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Clock.Pass(time.Hour)
	if err := mine.Parts.Recoding.Work(context.Background()); err != nil {
		t.Fatal(err)
	}
	if s := state(); s.Round != 2 || s.Others+s.Left != 0 {
		t.Errorf("after the other processes have finished: %+v", s)
	}
	w.Collected()
	if n := w.Old(); n != 0 {
		t.Errorf("got %d data IDs with the old profile, want 0", n)
	}
}
