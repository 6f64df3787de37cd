package rebalance_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/work"
)

func TestReplacedDriveIsRebuiltAndVerified(t *testing.T) {
	t.Parallel()
	for _, drives := range []int{4, 6} {
		t.Run(fmt.Sprint(drives, " drives"), func(t *testing.T) {
			w := newWorldOf(t, object.Enabled, drives)
			want := w.Fill(40)
			w.Delete("key-007")
			delete(want, "key-007")
			w.Heal()
			w.Replace(1, 9)
			// This write happens before the replacement drive becomes a member.
			want["late"] = w.Put("late", 175<<10)
			records := 0 // in the partitions of the old drive
			for key := range want {
				if layout := w.Control.Layout(); layout.Group(layout.PartitionOf(1, []byte(key))).Position(1) >= 0 {
					records++
				}
			}
			w.Rebuilt()
			status := w.Healer.Status()
			if len(status.Jobs) == 0 {
				t.Fatalf("after the rebuild, the status is %+v, want it to list the rebuild job", status)
			}
			i := slices.IndexFunc(status.Jobs, func(job health.Job) bool { return job.Kind == health.KindRebuild })
			if job := status.Jobs[i]; job.State != health.JobDone || job.Drive != 9 || job.Done < int64(records) ||
				job.Done > int64(records)+1 || // The deleted key may be among them.
				job.Shards < 30 || job.Bytes == 0 || job.Bad != 0 {
				t.Errorf("the rebuild job is %+v, want a finished rebuild of drive 9 with copied shards and no failures", job)
			}
			w.Heal()
			w.EqualDigests()
			w.Same(want)
			if status := w.Check(); status.State != health.StateHealthy {
				t.Errorf("after the rebuild, the status is %+v, want healthy", status)
			}
		})
	}
}

func TestRebuildResumesAfterRestarts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := map[string][]byte{}
	for i := range 3*upkeeptest.Page + 20 {
		key := fmt.Sprintf("k%05d", i)
		want[key] = w.Put(key, 20)
	}
	w.Heal()
	w.Replace(2, 7)
	counters := &writeCountingDrives{world: w}
	for restarts := 0; len(w.Replaces.List()) > 0; restarts++ {
		if restarts > 10 {
			t.Fatalf("the rebuild did not finish after 10 restarts: %+v", w.Healer.Status())
		}
		w.Reborn() // Restart, so that only the saved state is available.
		w.Rewire(func(config *upkeep.Config) { config.Drives = counters })
		ctx, cancel := context.WithCancel(context.Background())
		counters.stopWork, counters.writtenSinceRestart = cancel, 0
		_ = w.Healer.Work(ctx) // The work is canceled after about one page.
		cancel()
	}
	if count := counters.written; count < len(want) || count > len(want)+len(want)/2 {
		t.Errorf("%d shards were written for %d objects, want 1 to 1.5 per object", count, len(want))
	}
	w.Heal()
	w.EqualDigests()
	for _, key := range []string{"k00000", "k00050", "k00115"} {
		w.Whole(key)
	}
}

// writeCountingDrives wraps the world's drives and counts the inline shards written. It calls
// stopWork when the rebuild saves its progress after writing some shards.
type writeCountingDrives struct {
	*world
	stopWork                     func()
	written, writtenSinceRestart int // shards written in total and since the last restart
}

type writeCountingDrive struct {
	node.Drive
	counters *writeCountingDrives
}

func (d writeCountingDrive) PersistInline(ctx context.Context, list []disk.InlineShard) error {
	d.counters.written += len(list)
	d.counters.writtenSinceRestart += len(list)
	return d.Drive.PersistInline(ctx, list)
}

func (d writeCountingDrive) SetJob(ctx context.Context, name string, value []byte) error {
	err := d.Drive.SetJob(ctx, name, value)
	if name == work.JobRebuild && d.counters.writtenSinceRestart > 0 && value != nil {
		d.counters.stopWork()
	}
	return err
}

func (s *writeCountingDrives) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := s.World.Shards(driveNum)
	return writeCountingDrive{drive, s}, ok
}

func TestRebuildWithConcurrentWriters(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.Fill(30)
	w.Heal()
	w.Replace(3, 8)
	ctx := context.Background()
	stopWriters := make(chan struct{})
	var wg sync.WaitGroup
	var mu sync.Mutex // guards want
	for writer := range writerCount() {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stopWriters:
					return
				default:
				}
				key := fmt.Sprintf("key-%03d", (7*i+writer)%40)
				if i%40%2 != writer {
					continue // Each key is written by only one goroutine.
				}
				key = fmt.Sprintf("g%d-%s", writer, key)
				if i%5 == 4 {
					if _, err := w.Store.Delete(ctx, "bkt", key, object.DeleteOptions{}); err != nil {
						t.Errorf("deleting %s concurrently with the background job failed: %v", key, err)
					}
					mu.Lock()
					delete(want, key)
					mu.Unlock()
					continue
				}
				content := bytes.Repeat([]byte{byte(i)}, []int{10, 3000, 75 << 10}[i%3])
				if _, err := w.Store.Put(ctx, "bkt", key, bytes.NewReader(content),
					object.PutOptions{Size: int64(len(content))}); err != nil {
					t.Errorf("writing %s concurrently with the background job failed: %v", key, err)
				}
				mu.Lock()
				want[key] = content
				mu.Unlock()
			}
		})
	}
	w.Rebuilt()
	close(stopWriters)
	wg.Wait()
	for range 4 {
		w.Heal()
		w.Upkeep()
	}
	w.EqualDigests()
	w.Same(want)
}

func TestRebuildWaitsForDriveThatGoesOffline(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.Fill(20)
	w.Heal()
	w.Replace(1, 6)
	w.Rewire(func(config *upkeep.Config) { config.Drives = w })
	if err := w.Healer.Parts.Rebuilds.JoinPartitions(context.Background(), w.takeOverReplacement()); err != nil {
		t.Fatal(err)
	}
	w.Down[2].Store(true)
	for range 3 {
		if err := w.Healer.Work(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	status := w.Healer.Status()
	if len(w.Replaces.List()) != 1 || len(status.Jobs) == 0 || status.Jobs[0].State != health.JobWaiting ||
		status.Jobs[0].Phase != health.PhaseVerify || status.Jobs[0].Done == 0 {
		t.Fatalf("with another drive offline, the status is %+v, want a rebuild that is blocked in the verify phase", status)
	}
	w.Down[2].Store(false)
	w.Rebuilt()
	w.Heal()
	w.Heal()
	w.EqualDigests()
	w.Same(want)
}

// The final comparison of a rebuild copies the records that the replacement drive missed. These
// copies must not count as repairs, because they were not counted as findings and could hide lost
// records in the totals.
func TestRebuildDoesNotCountMoreRepairsThanFindings(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Replace(1, 6)
	if err := w.Healer.Parts.Rebuilds.JoinPartitions(t.Context(), w.takeOverReplacement()); err != nil {
		t.Fatal(err)
	}
	w.Down[2].Store(true) // With drive 2 offline, the rebuild stops before its final comparison.
	if err := w.Healer.Work(t.Context()); err != nil {
		t.Fatal(err)
	}
	w.Down[2].Store(false)
	w.Down[6].Store(true)
	w.Put("missed", 100)
	w.Settle()
	w.Down[6].Store(false)
	w.Rebuilt()
	jobs := w.Healer.Status().Jobs
	if job := jobs[slices.IndexFunc(jobs,
		func(job health.Job) bool { return job.Kind == health.KindRebuild })]; job.Bad != job.Repaired {
		t.Errorf("the rebuild job reports %d problems found and %d repaired, want equal numbers", job.Bad, job.Repaired)
	}
	w.Whole("missed")
}

// takeOverReplacement takes over the first open replacement and returns its Rebuild. Tests use it
// to run single steps, like a process that crashes partway through.
func (w *world) takeOverReplacement() *rebalance.Rebuild {
	replacement := w.Replaces.List()[0]
	term, err := w.TakeOver(context.Background(), replacement.ID)
	if err != nil {
		w.T.Fatal(err)
	}
	return &rebalance.Rebuild{Replacement: replacement, Term: term}
}

// If an object is overwritten or deleted while the rebuild is copying one of its shards, that shard
// may become an orphan on the replacement drive. It must eventually be collected.
func TestShardsDeletedDuringRebuildBecomeOrphans(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 100)
	w.Put("big", 175<<10)
	w.Heal()
	oldIDs := []erasure.DataID{w.DataOf("k"), w.DataOf("big")}
	w.Replace(1, 6)
	hooks := &persistHookDrives{world: w, beforePersist: func() {
		w.Put("k", 200)
		w.Delete("big")
		w.Settle()
	}}
	w.Rewire(func(config *upkeep.Config) { config.Drives = hooks })
	w.Rebuilt()
	w.Rewire(func(config *upkeep.Config) { config.Drives = w })
	if hooks.beforePersist != nil {
		t.Fatal("test setup: no object was overwritten during the rebuild")
	}
	for range 4 {
		w.Heal()
		w.Upkeep()
		w.Clock.Pass(25 * time.Hour)
	}
	for _, id := range oldIDs {
		// Check only the replacement drive. The other drives leave this data to their sweepers, but
		// the replacement drive has no garbage row for it.
		drive, _ := w.Shards(6)
		rows, err := drive.ShardRows(context.Background(), erasure.DataID{}, 0, 1000)
		if err != nil {
			t.Fatal(err)
		}
		for _, row := range rows {
			if row.ID.Data == id {
				t.Errorf("after orphan collection, the replacement drive still has shard %v of deleted data", row.ID)
			}
		}
	}
	w.Whole("k")
	w.EqualDigests()
}

// persistHookDrives wraps the world's drives and calls beforePersist once, after the rebuild has
// read the rows and before it writes the first shard.
type persistHookDrives struct {
	*world
	mu            sync.Mutex // guards beforePersist
	beforePersist func()
}

type persistHookDrive struct {
	node.Drive
	hooks *persistHookDrives
}

func (d persistHookDrive) PersistInline(ctx context.Context, list []disk.InlineShard) error {
	d.hooks.mu.Lock()
	hook := d.hooks.beforePersist
	d.hooks.beforePersist = nil
	d.hooks.mu.Unlock()
	if hook != nil {
		hook()
	}
	return d.Drive.PersistInline(ctx, list)
}

func (o *persistHookDrives) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := o.World.Shards(driveNum)
	return persistHookDrive{drive, o}, ok
}

// The power fails at a random file operation during healing and replacement, and some unsynced data
// is lost. A new process must resume and finish the work.
func TestHealAndReplaceSurviveACrashAtAnyOperation(t *testing.T) {
	t.Parallel()
	seed := upkeeptest.SeedOf(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	rounds := 12
	if testing.Short() {
		rounds = 3
	}
	maxOpsUntilCrash := int64(400)
	for round := range rounds {
		crashed := false
		t.Run(fmt.Sprint("round ", round), func(t *testing.T) {
			w := &world{upkeeptest.NewCrashable(t, object.Unversioned, 4)}
			want := w.Fill(14)
			w.Heal()
			w.Replace(1, 6)
			w.Vanish(2, "key-006") // Also give healing some work to do.
			w.Ask(3, "key-006")
			w.Stop()
			var mu sync.Mutex // guards opsUntilCrash and crashEnabled
			opsUntilCrash, crashEnabled := rng.Int64N(maxOpsUntilCrash), false
			faultyFS := errorfs.Wrap(w.FS, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind.ReadOrWrite() == errorfs.OpIsRead {
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				if !crashEnabled {
					return nil
				}
				if opsUntilCrash--; opsUntilCrash < 0 {
					crashed = true
					return errorfs.ErrInjected
				}
				return nil
			}))
			w.Crashed = true
			w.Start(faultyFS)
			mu.Lock()
			crashEnabled = true
			mu.Unlock()
			_ = w.Healer.Pass(context.Background())
			_ = w.Healer.Work(context.Background())
			mu.Lock()
			crashedFS := w.FS.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
			mu.Unlock()
			w.Stop()
			w.FS, w.Crashed = crashedFS, false
			w.Start(w.FS)
			for _, pathStatus := range w.Set.Status() {
				if !pathStatus.Open {
					t.Fatalf("failed to open drive %s after the crash: %v", pathStatus.Path, pathStatus.Err)
				}
			}
			w.Rebuilt()
			for range 3 {
				w.Heal()
			}
			w.EqualDigests()
			w.Same(want)
			if count := w.Repairs(); count != 0 {
				t.Errorf("%d repairs are still queued after the crash recovery, want 0", count)
			}
		})
		if t.Failed() {
			t.Fatalf("crash recovery failed with seed %d in round %d", seed, round)
		}
		if !crashed {
			maxOpsUntilCrash = max(maxOpsUntilCrash/2, 50)
		} else {
			maxOpsUntilCrash += maxOpsUntilCrash / 8
		}
	}
}

var _ metadata.Replicas = (*world)(nil)

// Two drives are lost. Both replacement drives become members before either is rebuilt.
func TestTwoConcurrentReplacements(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { // Use virtual time so that no drive call times out.
		w := newWorld(t, object.Unversioned)
		want := w.Fill(20)
		w.Heal()
		w.Replace(1, 6)
		w.Replace(2, 7)
		w.Rebuilt()
		w.Heal()
		w.EqualDigests()
		w.Same(want)
		if status := w.Check(); status.State != health.StateHealthy {
			t.Errorf("after both replacements, the status is %+v, want healthy", status)
		}
	})
}

// flakyPublisher wraps the world so that the next failuresLeft calls to PublishSwap fail, which
// leaves partitions wedged.
type flakyPublisher struct {
	*world
	failuresLeft int
}

func (p *flakyPublisher) PublishSwap(ctx context.Context, id, term uint64, partitions []uint32) error {
	if p.failuresLeft > 0 {
		p.failuresLeft--
		return errs.E("test", errs.Unavailable, "simulated failure: the control plane has no leader")
	}
	return p.World.PublishSwap(ctx, id, term, partitions)
}

func TestPausedHealingLeavesNoPartitionWedged(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	want := w.Fill(10)
	w.Heal()
	w.Rewire(func(config *upkeep.Config) { config.Control = &flakyPublisher{w, 1} })
	w.Replace(1, 9)
	w.Check() // This leaves partitions wedged, because the swap cannot be published.
	w.Healer.Configure(health.Settings{Paused: true})
	status := w.Check()
	for key := range want {
		layout := w.Control.Layout()
		addr := metadata.Address{Kind: metadata.KindObject, Bucket: 1, Key: []byte(key)}
		if _, err := w.Meta.Read(context.Background(), layout.Group(layout.PartitionOf(1, addr.Key)), addr,
			metadata.ReadOptions{BucketEpoch: 1}); err != nil {
			t.Errorf("failed to read %s while healing is paused: %v", key, err)
		}
	}
	if replacements := w.Replaces.List(); len(replacements) != 1 || !replacements[0].Joined ||
		status.Jobs[0].State != health.JobPaused || status.Jobs[0].Done != 0 {
		t.Errorf("while healing is paused, the jobs are %+v, want a paused rebuild that has changed the membership and copied nothing",
			status.Jobs)
	}
	w.Healer.Configure(health.Settings{})
	w.Rebuilt()
	w.Heal()
	w.Same(want)
}

// An interrupted swap must be retried immediately, so that clients wait no longer for a wedged
// partition than they would for a leader election.
func TestInterruptedSwapIsRetriedImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(t, object.Unversioned, 4)
		w.Fill(5)
		w.Rewire(func(config *upkeep.Config) { config.Every = time.Hour })
		w.Rewire(func(config *upkeep.Config) { config.Control = &flakyPublisher{w, 3} })
		w.Replace(1, 9)
		ctx, cancel := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		wg.Go(func() { w.Healer.Run(ctx) })
		started := time.Now() // The test runs in virtual time.
		w.Until("the replacement drive is a member", func(health.Status) bool {
			replacements := w.Replaces.List()
			return len(replacements) == 0 || replacements[0].Joined
		})
		if elapsed := time.Since(started); elapsed > 10*time.Second {
			t.Errorf("the replacement drive became a member after %v, want at most 10 s", elapsed)
		}
		cancel()
		wg.Wait()
	})
}

func TestPartitionsThatCannotChangeDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	w := newWorldOf(t, object.Unversioned, 6)
	w.Healer.Parts.Rebuilds.Batch = 1
	want := w.Fill(5)
	w.Heal()
	w.Replace(1, 9)
	// Take two more members of the old drive's first partition offline, so that this partition
	// cannot change its members.
	layout := w.Control.Layout()
	offlineCount := 0
	for _, driveNum := range layout.Group(layout.PartitionsOf(1)[0]).Drives {
		if driveNum != 1 && offlineCount < 2 {
			w.Down[driveNum].Store(true)
			offlineCount++
		}
	}
	partitionsBefore := len(layout.PartitionsOf(1))
	w.Check()
	layout = w.Control.Layout()
	for _, partition := range layout.PartitionsOf(1) {
		onlineCount := 0
		for _, driveNum := range layout.Group(partition).Drives {
			if driveNum != 1 && !w.Down[driveNum].Load() {
				onlineCount++
			}
		}
		if onlineCount >= 2 {
			t.Errorf("partition %d was not reassigned to the replacement drive although %d of its drives are online, which is enough for a membership change", partition, onlineCount)
		}
	}
	if remaining := len(layout.PartitionsOf(1)); remaining == 0 || remaining == partitionsBefore {
		t.Fatalf("test setup: %d of %d partitions could not be reassigned, want some but not all", remaining, partitionsBefore)
	}
	for i := range w.Down {
		w.Down[i].Store(false)
	}
	w.Rebuilt()
	w.Upkeep() // The drives that were offline rejoin their partitions.
	w.Heal()
	w.Heal()
	w.Same(want)
}
