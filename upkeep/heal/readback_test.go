package heal_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
)

// taskOf returns a repair task for key.
func (w *world) taskOf(key string) *heal.Task {
	a := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}
	return heal.TaskOf(a)
}

// rotting is a drive that accepts every shard but then reports it as damaged.
type rotting struct {
	node.Drive
	wrote atomic.Bool
}

func (d *rotting) PersistShard(ctx context.Context, a metadata.Address, s *metadata.Persist) error {
	d.wrote.Store(true)
	return d.Drive.PersistShard(ctx, a, s)
}

func (d *rotting) VerifyShard(ctx context.Context, c erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	if d.wrote.Load() {
		return errs.E("test", errs.Corrupt, "a block fails its checksum")
	}
	return d.Drive.VerifyShard(ctx, c, index, throttle)
}

func TestRepairRequiresSuccessfulReadBack(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"a small body": 100, "a large body": 50 << 10} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			w.Put("k", size)
			w.Heal()
			w.Vanish(1, "k")
			d, _ := w.Shards(1)
			sick := &rotting{Drive: d}
			w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(map[uint16]node.Drive{1: sick}) })
			w.Ask(2, "k")
			before := w.Healer.Progress()
			w.Heal()
			if p := w.Healer.Progress(); !sick.wrote.Load() || p.Repaired != before.Repaired || p.Shards != before.Shards || w.Repairs() == 0 {
				t.Errorf("written %v; %d repair rows; %+v, before %+v", sick.wrote.Load(), w.Repairs(), p, before)
			}
			w.Rewire(func(c *upkeep.Config) { c.Drives = w })
			w.Heal()
			w.Whole("k")
			if n := w.Repairs(); n != 0 {
				t.Errorf("%d repair rows are left", n)
			}
		})
	}
}

// A write arrives while a repair is verifying the previous state. The repair must not report the
// register as intact, because the state that it verified is no longer current.
func TestConcurrentOverwriteIsNotReportedVerified(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Heal()
	by := w.hooked(2, func() { w.Put("k", 200); w.Settle() })
	w.Rewire(func(c *upkeep.Config) { c.Drives = w.Patched(by) })
	if got, err := w.Healer.Parts.Passes.Repairs.Register(t.Context(), w.taskOf("k")); got != heal.Changed || got >= heal.Verified {
		t.Errorf("a register that was overwritten meanwhile: outcome %d, %v", got, err)
	}
	if got, err := w.Healer.Parts.Passes.Repairs.Register(t.Context(), w.taskOf("k")); got != heal.Whole || err != nil {
		t.Errorf("when nobody writes: outcome %d, %v", got, err)
	}
}

// hooked wraps the world's drives so that f is called after shard verification number at, counted
// across all drives.
func (w *world) hooked(at int32, f func()) map[uint16]node.Drive {
	by, n := map[uint16]node.Drive{}, new(atomic.Int32)
	for i := uint16(1); i <= 4; i++ {
		d, _ := w.Shards(i)
		by[i] = &hook{Drive: d, n: n, at: at, f: f}
	}
	return by
}

// A repair finds too few shards, but the object has been overwritten concurrently and the record no
// longer references that data. The repair must not report data loss.
func TestConcurrentOverwriteIsNotReportedLost(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 75<<10)
	w.Heal()
	for num := range uint16(3) {
		w.Vanish(num+1, "k")
	}
	w.Ask(4, "k")
	w.Rewire(func(c *upkeep.Config) {
		c.Drives = w.Patched(w.hooked(4, func() { w.Put("k", 100); w.Settle() }))
	})
	w.Heal()
	if s := w.Healer.Status(); upkeeptest.Names(&s, "k") {
		t.Errorf("what was written anew counts as lost: %q", s.Why)
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	for range 4 {
		w.Heal()
	}
	w.Settle() // Wait for the last round, which removed the old data from the dead list.
	w.Whole("k")
}

// A writer crashed after its accepts, and one drive accepted without storing its shard. Only the
// unsettled marks indicate the problem. If the pass that clears the marks cannot check that drive's
// shard, it must leave a repair row in their place.
func TestUnverifiedMarksBecomeRepairRows(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.crashPut(t, "k", 3)
	l := w.Control.Layout()
	num := l.Group(l.PartitionOf(1, []byte("k"))).Drives[3]
	d, _ := w.Shards(num)
	w.Rewire(func(c *upkeep.Config) {
		c.Drives = w.Patched(map[uint16]node.Drive{num: lossyDrive{Drive: d, unreadable: true}})
	})
	w.Clock.Pass(time.Hour)
	w.Healer.Trigger()
	if err := w.Healer.Pass(t.Context()); err != nil {
		t.Fatal(err)
	}
	if marks, _ := w.Marks(); marks == 0 && w.Repairs() == 0 {
		t.Error("neither a mark nor a repair row is left")
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	for range 2 {
		w.Heal()
	}
	w.Whole("k")
}

// A pass that clears the unsettled marks of lost data must leave a repair row. The in-memory list
// of lost registers does not survive a restart, but the repair row does.
func TestMarksOfLostDataBecomeRepairRows(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.crashPut(t, "k", -1)
	for num := range uint16(3) {
		w.Vanish(num+1, "k")
	}
	w.Clock.Pass(time.Hour)
	w.Healer.Trigger()
	if err := w.Healer.Pass(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s := w.Healer.Status(); !upkeeptest.Names(&s, "k") || w.Repairs() == 0 {
		t.Errorf("%d repair rows for what is lost; %q", w.Repairs(), s.Why)
	}
}

// Dead data must stay on the register's dead list while a drive is offline, because that drive may
// still have shards of the data.
func TestDeadDataStaysListedWhileADriveIsOffline(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 175<<10)
	w.Heal()
	old := w.DataOf("k")
	has := func(num uint16) bool {
		rows, err := w.Set.Open()[num-1].ShardRows(t.Context(), erasure.DataID{}, 0, 100)
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(rows, func(r disk.ShardRow) bool { return r.ID.Data == old })
	}
	w.Put("k", 100)
	w.Settle()
	w.Down[3].Store(true)
	for range 4 {
		w.Heal()
	}
	for _, num := range []uint16{1, 2, 4} {
		if has(num) {
			t.Errorf("drive %d, which is here, has shards of the dead body: %+v", num, w.Healer.Progress())
		}
	}
	if !has(3) {
		t.Fatal("the drive that is away has let go of its shards: this shows nothing")
	}
	w.Down[3].Store(false)
	for range 4 {
		w.Heal()
	}
	if has(3) {
		t.Error("the drive that was away keeps shards of the dead body")
	}
	w.Settle()
	w.Whole("k")
}
