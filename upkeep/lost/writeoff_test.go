package lost_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/lost"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// fullCheck runs an integrity check and a repair pass, and fails the test unless the check finishes.
func fullCheck(w *upkeeptest.World) health.Status {
	w.T.Helper()
	w.Pass(time.Second)
	w.Healer.StartCheck()
	w.Check()
	w.Heal()
	status := w.Check()
	if job := status.Jobs[0]; job.Kind != health.KindCheck || job.State != health.JobDone {
		w.T.Fatalf("the check has not finished: %+v", status)
	}
	return status
}

// only returns the only entry of the list, which must have the given state.
func only(w *upkeeptest.World, want lost.State) lost.Entry {
	w.T.Helper()
	entries := w.Affected(false)
	if len(entries) != 1 || entries[0].State != want {
		w.T.Fatalf("the list is %+v, want one entry with the state %s", entries, want)
	}
	return entries[0]
}

func TestLossIsReportedAndWrittenOff(t *testing.T) {
	upload := func(complete bool) func(*upkeeptest.World) {
		return func(w *upkeeptest.World) {
			if _, finish := w.Upload("k", 20<<10, 20<<10, 20<<10); complete {
				finish()
			}
		}
	}
	put := func(size int) func(*upkeeptest.World) { return func(w *upkeeptest.World) { w.Put("k", size) } }
	for name, c := range map[string]struct {
		write   func(*upkeeptest.World)
		part    uint32
		missing bool
	}{
		"rot":               {write: put(175 << 10)},
		"missing files":     {write: put(175 << 10), missing: true},
		"inline":            {write: put(3000), missing: true},
		"noncurrent":        {write: func(w *upkeeptest.World) { w.Put("k", 20<<10); w.Delete("k") }},
		"part of an object": {write: upload(true), part: 2},
		"manifest":          {write: upload(true), missing: true},
		"part of an upload": {write: upload(false), part: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := upkeeptest.New(t, object.Enabled)
			c.write(w)
			w.Heal()
			shards := w.FirstChunks("k", c.part)
			if c.missing {
				w.Destroy(shards)
			} else {
				w.Rot(shards)
			}
			status := fullCheck(w)
			if job := status.Jobs[0]; status.State != health.StateDegraded || !upkeeptest.Names(&status, "k") || job.Lost == 0 || job.Repaired != 0 {
				t.Fatalf("after a check, the status is %+v, want a reported loss", status)
			}
			shardCount, entry := w.ShardsOn(1), only(w, lost.Lost)
			for range 2 { // A write-off can be repeated.
				if err := w.WriteOff(entry); err != nil {
					t.Fatal(err)
				}
			}
			if names, _ := w.Healer.Lost(); len(names) != 0 || w.Repairs() != 0 {
				t.Errorf("after the write-off, %+v are lost and %d repair rows remain, want none", names, w.Repairs())
			}
			w.Heal()
			w.Check()
			w.Reborn()
			w.Heal()
			for _, status := range []health.Status{w.Check(), fullCheck(w)} {
				if status.State != health.StateHealthy || len(status.WrittenOff) != 1 {
					t.Errorf("after a restart, the status is %+v, want healthy with one write-off", status)
				}
			}
			if only(w, lost.WrittenOff); w.ShardsOn(1) != shardCount {
				t.Errorf("drive 1 has %d shards, want all %d", w.ShardsOn(1), shardCount)
			}
			if c.missing {
				return
			}
			w.Rot(shards) // The data becomes readable again.
			if status, left := fullCheck(w), w.Affected(true); len(left)+len(status.WrittenOff) != 0 {
				t.Errorf("after the repair, the list is %+v and the status %+v, want no write-off", left, status)
			}
		})
	}
}

// rotten returns a world with a lost object "k" that nothing has read yet.
func rotten(t *testing.T) (*upkeeptest.World, map[uint16]disk.ShardRow) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	w.Put("k", 175<<10)
	w.Heal()
	shards := w.FirstChunks("k", 0)
	w.Rot(shards)
	return w, shards
}

func TestWriteOffVerifiesAgain(t *testing.T) {
	w, shards := rotten(t)
	entry := w.Affected(true)[0]
	if status := w.Healer.Status(); !upkeeptest.Names(&status, "k") || w.Repairs() == 0 {
		t.Errorf("after the listing, the status is %+v with %d repair rows, want a known loss", status, w.Repairs())
	}
	expect := func(when string, want errs.Kind) {
		t.Helper()
		if err := w.WriteOff(entry); !errs.Is(err, want) {
			t.Errorf("%s: got %v, want an error of kind %v", when, err, want)
		}
	}
	w.Down[1].Store(true)
	expect("with a drive offline", errs.Unavailable)
	w.Down[1].Store(false)
	w.Rot(shards)
	expect("with readable data", errs.Conflict)
	w.Delete("k")
	expect("after a deletion", errs.Conflict)
	w.Collected()
	w.Put("k", 175<<10)
	w.Heal()
	w.Vanish(1, "k")
	w.Vanish(2, "k")
	w.Vanish(3, "k")
	expect("after the loss of an overwrite", errs.Conflict)
	only(w, lost.Lost)
}

func TestOtherChunksOfAWrittenOffVersionAreHealed(t *testing.T) {
	w, _ := rotten(t)
	if err := w.WriteOff(w.Affected(true)...); err != nil {
		t.Fatal(err)
	}
	w.Replace(1, 6)
	w.Rebuilt()
	if n := w.ShardsOn(6); n != 2 {
		t.Errorf("the new drive has %d shards, want those of the 2 intact chunks", n)
	}
	if status := fullCheck(w); status.State != health.StateHealthy {
		t.Errorf("after the rebuild, the status is %+v, want healthy", status)
	}
	w.Put("k", 100)
	if w.Heal(); len(w.Healer.Status().WrittenOff)+len(w.Affected(true)) != 0 {
		t.Errorf("after an overwrite, the write-off is still listed: %+v", w.Healer.Status())
	}
}

func TestWrittenOffDataDoesNotDependOnAnyDrive(t *testing.T) {
	w, _ := rotten(t)
	entries := w.Affected(true)
	dependent := func() int {
		w.Ask(1, "k") // as after a read
		online := map[uint16]node.Drive{}
		for _, d := range w.Healer.Config.Local() {
			online[d.Num()] = d
		}
		return heal.Audit(t.Context(), w.Healer.Env, online, nil, []uint16{1}).Dependent.Count
	}
	if n := dependent(); n != 1 {
		t.Errorf("before the write-off, %d records depend on the drive, want 1", n)
	}
	if err := w.WriteOff(entries...); err != nil || dependent() != 0 {
		t.Errorf("after the write-off (error: %v), a record still depends on the drive", err)
	}
}

func TestChecksContinueDespiteALoss(t *testing.T) {
	w, _ := rotten(t)
	w.Put("other", 20<<10)
	w.Heal()
	fullCheck(w)
	w.Vanish(2, "other")
	w.Rewire(func(c *upkeep.Config) { c.CheckEvery = 24 * time.Hour })
	w.Pass(25 * time.Hour)
	w.Heal()
	status := w.Check()
	if w.Whole("other"); status.State != health.StateDegraded {
		t.Errorf("after an automatic check, the status is %+v, want degraded", status)
	}

	// A finding that cannot be repaired at first delays the check only until it is repaired.
	w.Vanish(2, "other")
	full := upkeeptest.Fault(func(_ uint16, request any) error {
		if _, ok := request.(disk.ShardSpec); ok {
			return errs.E("test", errs.Full, "no space")
		}
		return nil
	})
	w.Fault.Store(&full)
	w.Healer.StartCheck()
	if job := w.Check().Jobs[0]; job.State != health.JobWaiting {
		t.Errorf("with an unrepaired finding, the check is %+v, want waiting", job)
	}
	w.Fault.Store(nil)
	w.Reborn()
	w.Heal()
	if job := w.Check().Jobs[0]; job.State != health.JobDone || job.Bad != 2 || job.Repaired != 1 || job.Lost != 1 {
		t.Errorf("after the repair, the check is %+v, want done with one repaired and one lost finding", job)
	}
}

func TestStatusReportsTheLossesBeyondTheFirstTen(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	for i := range heal.MaxLost + 2 {
		w.Put(fmt.Sprintf("k%02d", i), 3000)
	}
	w.Heal()
	for i := range heal.MaxLost + 2 {
		w.Destroy(w.FirstChunks(fmt.Sprintf("k%02d", i), 0))
	}
	fullCheck(w)
	if err := w.WriteOff(w.Affected(false)[:heal.MaxLost]...); err != nil {
		t.Fatal(err)
	}
	if names, more := w.Healer.Lost(); len(names) == 0 && !more {
		t.Error("right after the write-off, no loss is reported")
	}
	if err := w.Healer.Pass(t.Context()); err != nil { // The other records are still in their backoff.
		t.Fatal(err)
	}
	if names, more := w.Healer.Lost(); len(names) != 2 || more {
		t.Errorf("after a pass, %+v are listed (more: %v), want the remaining 2", names, more)
	}
}

func TestWrittenOffVersionDoesNotBlockReencoding(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	w.PutReduced("k", 20<<10)
	w.Heal()
	w.Rot(w.FirstChunks("k", 0))
	w.Reduce(3, 1)
	blocked := func() bool {
		w.Pass(time.Hour)
		w.Healer.Trigger()
		if err := w.Recode(); err != nil {
			t.Fatal(err)
		}
		_, running := w.Healer.Parts.Recoding.Running()
		return running
	}
	if !blocked() {
		t.Fatal("test setup: re-encoding has finished despite the loss")
	}
	if err := w.WriteOff(w.Affected(true)...); err != nil || blocked() {
		t.Errorf("after the write-off (error: %v), re-encoding has not finished", err)
	}
}

// failingReads is an online drive that cannot read any shard.
type failingReads struct{ node.Drive }

var errSector = errs.E("test", errs.Drive, "input/output error")

func (failingReads) VerifyShard(context.Context, erasure.Chunk, int, func(context.Context, int) error) error {
	return errSector
}

func (failingReads) OpenShard(context.Context, erasure.ShardID) (erasure.Source, error) {
	return nil, errSector
}

func TestReadErrorsAreReportedButDoNotProveALoss(t *testing.T) {
	t.Parallel()
	w := upkeeptest.New(t, object.Unversioned)
	w.Put("k", 20<<10)
	w.Heal()
	failing := map[uint16]node.Drive{}
	for num := uint16(1); num <= 3; num++ {
		d, _ := w.Shards(num)
		failing[num] = failingReads{d}
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(failing) })
	w.Ask(1, "k")
	w.Heal()
	if status := w.Healer.Status(); status.State != health.StateDegraded || upkeeptest.Names(&status, "k") {
		t.Errorf("the status is %+v, want degraded without a loss", status)
	}
	if wants := w.Healer.Outstanding(t.Context()).Wants; len(wants) != 1 || wants[0].Checked != health.Unreadable {
		t.Errorf("the pending repairs are %+v, want one unreadable record", wants)
	}
	for _, d := range w.Healer.Config.Local() { // A replicated deletion may query any of the members.
		if rows, err := d.Repairs(t.Context(), nil, 1); len(rows) != 1 || !object.ReportsDamage(&rows[0], 2) {
			t.Errorf("drive %d has the repair rows %+v (%v), want one that reports the damage", d.Num(), rows, err)
		}
	}
}
