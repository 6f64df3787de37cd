package heal_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
)

// registers returns the total number of outstanding registers, and the number that are outstanding
// only on the given drive.
func registers(o *health.Outstanding, drive uint16) (all, only int) {
	for _, w := range o.Wants {
		all += w.Registers
		if slices.Equal(w.Drives, []uint16{drive}) {
			only += w.Registers
		}
	}
	return all, only
}

// Writes that a drive missed must be reported as outstanding until they are repaired. With healing
// paused, the drive's return alone must not clear them.
func TestADriveThatMissedWritesIsOutstandingUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	w := newWorld(t, object.Unversioned)
	if got := w.Healer.Outstanding(ctx); len(got.Behind) != 4 {
		t.Errorf("before anything was compared, drives %v are behind; want all", got.Behind)
	}
	w.Heal()
	w.Upkeep()
	if got := w.Healer.Outstanding(ctx); len(got.Behind)+len(got.Silent)+len(got.Wants) != 0 || got.More {
		t.Errorf("over equal drives: %+v", got)
	}
	w.Healer.Configure(health.Settings{Paused: true})
	w.Down[1].Store(true)
	w.Put("a", 75<<10)
	w.Put("b", 10)
	w.Settle()
	w.Heal()
	w.Down[1].Store(false)
	w.Heal()
	got := w.Healer.Outstanding(ctx)
	if all, only := registers(&got, 1); all != 2 || only == 0 || !slices.Equal(got.Behind, []uint16{1}) {
		t.Errorf("drive 1 came back and lacks two records: %+v", got)
	}
	w.Upkeep()
	if got = w.Healer.Outstanding(ctx); len(got.Behind) != 0 || len(got.Wants) == 0 {
		t.Errorf("compared, and not repaired: %+v", got)
	}
	w.Healer.Configure(health.Settings{})
	w.Heal()
	if got = w.Healer.Outstanding(ctx); len(got.Behind)+len(got.Silent)+len(got.Wants) != 0 {
		t.Errorf("repaired: %+v", got)
	}
}

// A drive that comes back online counts as behind until it has been compared with the other drives.
// The comparison must therefore start immediately instead of at the next scheduled time.
func TestReturnedDriveIsComparedImmediately(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Healer.Parts.Returned.PollDrives(context.Background())
	for _, what := range []string{"drives were found", "one returned"} {
		select {
		case <-w.Healer.AskUpkeep:
		default:
			t.Errorf("%s, and nothing asks to compare", what)
		}
		w.Healer.Returned(1)
	}
}

// A drive whose work lists cannot be read must be reported as silent, not treated as having empty
// lists.
func TestUnreadableWorkListsAreReportedSilent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Heal()
	w.Upkeep()
	open := w.Healer.Config.Local
	w.Rewire(func(c *upkeep.Config) {
		c.Local = func() (out []node.Drive) {
			for _, d := range open() {
				if d.Num() == 2 {
					d = mute{d}
				}
				out = append(out, d)
			}
			return out
		}
	})
	if got := w.Healer.Outstanding(context.Background()); !slices.Equal(got.Silent, []uint16{2}) {
		t.Errorf("drives %v are silent, want 2", got.Silent)
	}
}

// mute is a drive whose work lists cannot be read.
type mute struct{ node.Drive }

func (mute) Repairs(context.Context, *metadata.Address, int) ([]metadata.RepairRow, error) {
	return nil, context.DeadlineExceeded
}

// A decision atomically replaces an unsettled mark with a repair row. If that happens after
// Outstanding has read one list and before it reads the other, the register must still be reported.
func TestMarkThatBecomesRepairRowIsOutstanding(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Healer.Configure(health.Settings{Paused: true})
	w.Down[1].Store(true)
	w.Put("a", 10)
	w.Settle()
	w.Down[1].Store(false)
	open := w.Healer.Config.Local
	w.Rewire(func(c *upkeep.Config) {
		c.Local = func() (out []node.Drive) {
			for _, d := range open() {
				out = append(out, &deciding{Drive: d})
			}
			return out
		}
	})
	got := w.Healer.Outstanding(t.Context())
	if all, _ := registers(&got, 1); all != 1 {
		t.Errorf("drive 1 lacks a record: %+v", got)
	}
}

// deciding is a drive on which a decision arrives between two list queries. The first query sees
// the drive's repair rows as unsettled marks, and later queries see them as repair rows.
type deciding struct {
	node.Drive
	decided atomic.Bool
}

func (d *deciding) Repairs(ctx context.Context, after *metadata.Address, limit int) ([]metadata.RepairRow, error) {
	if !d.decided.Swap(true) {
		return nil, nil
	}
	return d.Drive.Repairs(ctx, after, limit)
}

func (d *deciding) Unsettled(ctx context.Context, after *metadata.Address, limit int) (marks []metadata.UnsettledRow, err error) {
	if d.decided.Swap(true) {
		return nil, nil
	}
	rows, err := d.Drive.Repairs(ctx, after, limit)
	for _, r := range rows {
		marks = append(marks, metadata.UnsettledRow{Address: r.Address})
	}
	return marks, err
}

// A register that only awaits cleanup must not be reported as outstanding. It is outstanding only
// if a drive is missing data.
func TestPendingCleanupIsNotOutstanding(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	w := newWorld(t, object.Unversioned)
	up, err := w.Store.CreateUpload(ctx, "bkt", "k", object.UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	part, err := w.Store.PutPart(ctx, "bkt", "k", up.UploadID, 1, bytes.NewReader(make([]byte, 75<<10)), object.PartOptions{Size: 75 << 10})
	if err != nil {
		t.Fatal(err)
	}
	list := []object.CompletedPart{{Number: 1, ETag: part.ETag}}
	if _, err := w.Store.CompleteUpload(ctx, "bkt", "k", up.UploadID, list, object.CompleteOptions{}); err != nil {
		t.Fatal(err)
	}
	w.Heal()
	w.Upkeep()
	want := func(n int, when string) {
		t.Helper()
		got := w.Healer.Outstanding(ctx)
		if all, _ := registers(&got, 0); all != n || len(got.Behind)+len(got.Silent) != 0 || got.More {
			t.Errorf("%s %d records are outstanding, want %d: %+v", when, all, n, got)
		}
	}
	want(0, "at first")

	// All drives accept this write, but none receives the decision.
	w.with(lossy{world: w})
	w.Put("undecided", 75<<10)
	w.Settle()
	w.with(w)
	w.Clock.Pass(heal.SettlesWithin)
	if n, _ := w.Marks(); n == 0 {
		t.Fatal("all is decided")
	}
	want(0, "with marks and no lack")
	w.Vanish(1, "undecided")
	want(1, "with marks and a lack")
	w.Heal()

	// The overwritten data keeps the register on the work lists until its grace period ends.
	w.Put("k", 100)
	w.Settle()
	w.pass(time.Second)
	w.pass(heal.FirstPause)
	if w.Repairs() == 0 {
		t.Fatal("nothing waits for its grace")
	}
	for range 4 {
		want(0, "while dead data waits")
		w.Clock.Pass(2 * time.Second)
	}
	w.Down[1].Store(true)
	w.Put("k", 100)
	w.Settle()
	w.Down[1].Store(false)
	want(1, "after a drive missed a write of the same")
	w.Clock.Pass(time.Minute)
	want(1, "a minute later")
}

// While one drive is offline, a register stays on the work lists because its dead data cannot be
// deleted. Once the register has been verified on the online drives, it must not be outstanding on
// them, even though its repair rows listed them. Otherwise the offline drive could never be
// replaced.
func TestVerifiedDrivesAreNotOutstandingDuringOutage(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	for _, size := range []int{100, 768 << 10} { // The sizes give one chunk and several chunks.
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			w := newWorld(t, object.Unversioned)
			w.Put("k", 1280<<10)
			w.Settle()
			w.Put("k", size) // The overwrite leaves dead data of several chunks.
			w.Settle()
			w.Heal()
			w.Upkeep()
			w.Down[1].Store(true)
			l := w.Control.Present
			row := metadata.RepairRow{Address: metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte("k")}, Partition: l.PartitionOf(1, []byte("k"))}
			for pos, num := range l.Group(row.Partition).Drives {
				if num != 1 {
					row.Positions = append(row.Positions, uint8(pos))
				}
			}
			for _, d := range w.Healer.Local() {
				if err := d.AddRepair(ctx, row); err != nil {
					t.Fatal(err)
				}
			}
			outstanding := func(when string, want int) {
				t.Helper()
				got := w.Healer.Outstanding(ctx)
				others := 0
				for _, x := range got.Wants {
					if x.Drives == nil || slices.ContainsFunc(x.Drives, func(num uint16) bool { return num != 1 }) {
						others += x.Registers
					}
				}
				if others != want {
					t.Errorf("%s %d records may lack something on a drive that is here, want %d: %+v", when, others, want, got.Wants)
				}
			}
			outstanding("before a pass", 1)
			w.pass(heal.FirstPause)
			outstanding("after a pass", 0)
			// The grace period ends, but the offline drive prevents deleting the dead data.
			w.pass(2 * time.Minute)
			w.pass(heal.FirstPause)
			outstanding("when what is dead could go", 0)
			if w.Repairs() == 0 {
				t.Error("nothing says that something dead is left")
			}
			for _, d := range w.Healer.Local() {
				if err := d.AddRepair(ctx, row); err != nil {
					t.Fatal(err)
				}
			}
			outstanding("after somebody asked again", 1)

			w.Down[1].Store(false)
			w.Upkeep()
			w.pass(10 * time.Minute)
			w.pass(2 * time.Minute)
			w.Heal()
			if n := w.Repairs(); n != 0 {
				t.Errorf("%d repair rows are left when all drives are back", n)
			}
		})
	}
}

// A repair row accumulates the drives that missed any write to its key, and stays queued until the
// overwritten data has been deleted. It must not go on listing the repaired drives. Otherwise the
// object appears to be unreadable when another drive fails, and that drive cannot be replaced.
func TestRepairedDrivesAreNotListedWhileOverwrittenDataAwaitsDeletion(t *testing.T) {
	t.Parallel()
	for _, graceOver := range []bool{false, true} {
		t.Run(fmt.Sprint("graceOver=", graceOver), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, object.Unversioned)
			w.Put("key", 768<<10)
			w.Settle()
			w.missWrite(1, "key")
			w.missWrite(2, "key")
			if graceOver { // Reading the work lists starts the grace period.
				if _, err := w.Healer.Parts.Passes.Gather(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			w.Heal()
			w.Settle()
			w.Whole("key")
			if !graceOver && w.Repairs() == 0 {
				t.Error("no repair row remains to delete the overwritten data")
			}
			w.Healer.Trigger() // Forget the verification, as a restart would.
			w.Down[3].Store(true)
			for _, want := range w.Healer.Outstanding(t.Context()).Wants {
				if len(want.Drives) != 1 {
					t.Errorf("the repair rows list drives %v, want one placeholder", want.Drives)
				}
			}
		})
	}
}
