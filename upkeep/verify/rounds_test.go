package verify_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/upkeep"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/verify"
)

// readCounter counts the shards that one process has verified.
type readCounter struct {
	*world
	verifiedShards, scrubbedShards atomic.Int64
}

type readCountingDrive struct {
	node.Drive
	counter *readCounter
}

func (c *readCounter) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := c.World.Shards(driveNum)
	return readCountingDrive{drive, c}, ok
}

func (d readCountingDrive) VerifyShard(ctx context.Context, chunk erasure.Chunk, index int, throttle func(context.Context, int) error) error {
	d.counter.verifiedShards.Add(1)
	return d.Drive.VerifyShard(ctx, chunk, index, throttle)
}

func (d readCountingDrive) Scrub(ctx context.Context, after erasure.ShardID, limit int, throttle func(context.Context, int) error) (disk.ScrubReport, error) {
	report, err := d.Drive.Scrub(ctx, after, limit, throttle)
	d.counter.scrubbedShards.Add(int64(report.Shards))
	return report, err
}

// countReads makes a runner count its reads.
func (w *world) countReads(runner *upkeep.Runner) *readCounter {
	counter, local := &readCounter{world: w}, runner.BoundedDrives.Open
	runner.All, runner.BoundedDrives.Open = counter, func() (drives []node.Drive) {
		for _, drive := range local() {
			drives = append(drives, readCountingDrive{drive, counter})
		}
		return drives
	}
	return counter
}

func advanceJobsOnce(t *testing.T, runners ...*upkeep.Runner) {
	t.Helper()
	for _, runner := range runners {
		if err := runner.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEachProcessReadsItsOwnShardsOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	shards := w.putSevenKeys()
	w.Heal()
	processes := w.splitIntoTwoProcesses()
	processes.runJobs(t)
	coordinator, follower := processes.runners[0], processes.runners[1]
	counters := []*readCounter{w.countReads(coordinator), w.countReads(follower)}
	coordinator.StartCheck()
	advanceJobsOnce(t, coordinator, coordinator)
	if status := coordinator.Status(); !status.Verified.IsZero() || status.Jobs[0].Phase != health.PhaseShards || status.Jobs[0].Shards != shards/2 {
		t.Fatalf("before the follower has read its drives, the status is %+v, want a check that has read half of the shards", status)
	}
	for range 16 {
		w.Pass(time.Minute)
		advanceJobsOnce(t, coordinator)
	}
	if job := coordinator.Status().Jobs[0]; !strings.Contains(job.LastErr, "drives [1 3]") {
		t.Errorf("the check job is %+v, want an error that lists drives 1 and 3, whose scrubs have stalled", job)
	}
	advanceJobsOnce(t, follower, coordinator, follower)
	if status := follower.Status(); status.State != health.StateHealthy || status.VerifiedShards != shards {
		t.Errorf("after both processes read their drives, the status is %+v, want healthy with %d verified shards", status, shards)
	}
	for i, counter := range counters {
		if verifiedShards, scrubbedShards := counter.verifiedShards.Load(), counter.scrubbedShards.Load(); verifiedShards != 0 || scrubbedShards != shards/2 {
			t.Errorf("process %d verified %d shards individually and scrubbed %d, want 0 and %d", i, verifiedShards, scrubbedShards, shards/2)
		}
	}
	w.Pass(29 * 24 * time.Hour)
	if steps := w.runDueScrubSteps(1); steps != 0 {
		t.Errorf("the scrub ran %d steps less than one scrub period after a full check, want 0", steps)
	}
}

func TestCheckFindsDamageThatIsNewerThanTheLastRound(t *testing.T) {
	t.Parallel()
	// A check from before cluster version 5 has no scrub rounds, and reads the shards during its walk.
	for name, hasRounds := range map[string]bool{"with rounds": true, "resumed without rounds": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorldOf(t, object.Unversioned, 6)
			w.putSevenKeys()
			w.Healer.Configure(health.Settings{ScrubPaused: true})
			w.Heal()
			counter := w.countReads(w.Healer)
			runCheck := func() health.Status {
				if hasRounds {
					w.Healer.StartCheck()
					return w.Check()
				}

				check := w.Healer.Parts.Check
				if err := check.LoadState(t.Context()); err != nil {
					t.Fatal(err)
				}
				check.StartCheckFor(t.Context(), verify.DueRequested)
				check.State().Round = 0
				return w.Check()
			}
			runCheck()
			if scrubbedShards := counter.scrubbedShards.Load(); (scrubbedShards > 0) != hasRounds {
				t.Errorf("the check scrubbed %d shards, want some only if it has rounds", scrubbedShards)
			}
			// The last chunk can be in another partition than the record.
			for key, count := range map[string]int{"key-006": 1, "key-005": 3} {
				inspection, err := w.Store.Inspect(t.Context(), "bkt", key, false)
				if err != nil {
					t.Fatal(err)
				}
				for _, shard := range inspection.Shards[len(inspection.Shards)-count:] {
					w.Flip(shard.Drive, erasure.ShardID{Data: w.DataOf(key), Chunk: uint32(shard.Chunk), Index: uint8(shard.Index)}, 4096+17)
				}
			}
			status := runCheck()
			if job := status.Jobs[0]; status.State != health.StateDegraded || job.State != health.JobDone || job.Bad != 2 || job.Repaired != 1 || job.Lost != 1 {
				t.Errorf("after checking damaged data, the status is %+v, want degraded with one repaired and one lost object", status)
			}
			w.Whole("key-006")
		})
	}
}

func TestRoundsAndCheckWaitForOtherWork(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.putSevenKeys()
	w.Heal()
	processes := w.splitIntoTwoProcesses()
	processes.runJobs(t)
	coordinator, follower := processes.runners[0], processes.runners[1]
	counter := w.countReads(follower)
	coordinator.StartCheck()
	advanceJobsOnce(t, coordinator)
	w.Pass(time.Hour) // The coordinator is busy with a rebuild, and does not confirm the check.
	advanceJobsOnce(t, follower)
	w.Down[2].Store(true)
	advanceJobsOnce(t, coordinator, follower)
	w.Down[2].Store(false)
	if scrubbedShards := counter.scrubbedShards.Load(); scrubbedShards != 0 {
		t.Errorf("the follower scrubbed %d shards while a drive was offline, want 0", scrubbedShards)
	}
	advanceJobsOnce(t, coordinator, follower)
	planOpen := true
	coordinator.PlanOpen = func() bool { return planOpen }
	if advanceJobsOnce(t, coordinator); !coordinator.Status().Verified.IsZero() {
		t.Error("the check finished while a layout change was moving data, want it to wait")
	}
	planOpen = false
	if advanceJobsOnce(t, coordinator); coordinator.Status().Verified.IsZero() {
		t.Errorf("after data stopped moving, the status is %+v, want a finished check", coordinator.Status())
	}
}

// rowAlteringDrives makes the shard rows of one drive disagree with the records.
type rowAlteringDrives struct {
	*readCounter
	alterRow func(*disk.ShardRow)
}

type rowAlteringDrive struct {
	node.Drive
	alterRow func(*disk.ShardRow)
}

func (r rowAlteringDrives) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := r.readCounter.Shards(driveNum)
	return rowAlteringDrive{drive, r.alterRow}, ok
}

func (d rowAlteringDrive) StatShard(ctx context.Context, id erasure.ShardID) (disk.ShardStat, error) {
	stat, err := d.Drive.StatShard(ctx, id)
	d.alterRow(&stat.Row)
	return stat, err
}

func TestShardIsVerifiedAgainstTheRecordIfItsRowDiffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Put("k", 20<<10)
	w.Heal()
	counter := w.countReads(w.Healer)
	for name, alterRow := range map[string]func(*disk.ShardRow){
		"size":    func(row *disk.ShardRow) { row.Size++ },
		"address": func(row *disk.ShardRow) { row.Address.Bucket++ },
	} {
		w.Healer.All = rowAlteringDrives{counter, alterRow}
		w.Healer.StartCheck()
		if w.Check(); counter.verifiedShards.Swap(0) == 0 {
			t.Errorf("the check verified no shard against its object's record, although the drives' shard metadata has the wrong %s", name)
		}
	}
}

// recentlyFormattedDrive is a drive that was formatted at the given time.
type recentlyFormattedDrive struct {
	node.Drive
	node.LocalStatus
	created time.Time
}

func (d recentlyFormattedDrive) Identity() disk.Identity { return disk.Identity{Created: d.created} }

func TestNewDriveNeedsNoFinishedScrub(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, object.Unversioned)
	w.putSevenKeys()
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * day })
	w.Healer.Configure(health.Settings{ScrubPaused: true})
	w.runUntilStable()
	w.Pass(80 * day)
	if status := w.runUntilStable(); status.State != health.StateUnknown {
		t.Fatalf("80 days after all shards were last read, the status is %+v, want state unknown", status)
	}
	local, created := w.Healer.Config.Local, w.Clock.Now().Add(-day)
	w.Healer.BoundedDrives.Open = func() (drives []node.Drive) {
		for _, drive := range local() {
			opened, _ := w.Set.Shards(drive.Num())
			status, _ := node.LocalStatusOf(opened)
			drives = append(drives, recentlyFormattedDrive{drive, status, created})
		}
		return drives
	}
	if status := w.runUntilStable(); status.State != health.StateHealthy || !status.Read.Equal(created) {
		t.Errorf("with drives that are a day old, the status is %+v, want healthy, with their creation time %v as the time of the last full read", status, created)
	}
}

// advanceClockToHour advances the clock to the next time at which the UTC hour starts.
func (w *world) advanceClockToHour(hour time.Duration) {
	const day = 24 * time.Hour
	now := w.Clock.Now()
	w.Pass((now.Truncate(day).Add(hour*time.Hour).Sub(now)+day-1)%day + 1)
}

func TestScrubDoesItsShareInsideTheWindow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range 320 {
		w.Put(strings.Repeat("k", i+1), 10)
	}
	w.Heal()
	w.Healer.Configure(health.Settings{Window: "22:00-04:00", ScrubPeriod: 4 * 24 * time.Hour})
	for day, want := range []int{2, 1, 1, 2, 2} { // A round has five full steps and an empty one.
		w.advanceClockToHour(12)
		stepsOutsideWindow := w.runDueScrubSteps(1)
		w.advanceClockToHour(22)
		stepsAtOpening := w.runDueScrubSteps(1)
		w.advanceClockToHour(3)
		if stepsAfterOpening := w.runDueScrubSteps(1); stepsOutsideWindow != 0 || stepsAtOpening != want || stepsAfterOpening != 0 {
			t.Errorf("day %d: %d scrub steps ran outside the maintenance window, %d at its opening and %d later, want 0, %d and 0", day, stepsOutsideWindow, stepsAtOpening, stepsAfterOpening, want)
		}
	}
	if warnings := w.Healer.Status().WindowWarnings; len(warnings) != 0 {
		t.Errorf("with a long enough maintenance window, the warnings are %q, want none", warnings)
	}
	w.advanceClockToHour(12)
	w.Pass(4 * 24 * time.Hour)
	w.advanceClockToHour(22)
	w.runDueScrubSteps(1)
	w.requireWarning("more than two days behind")
	w.Healer.Configure(health.Settings{Window: "22:00-22:01", Rate: 1})
	w.advanceClockToHour(12)
	w.runDueScrubSteps(1)
	w.requireWarning("minutes a day")
	w.Healer.Configure(health.Settings{Window: "22:00-04:00", ScrubPeriod: time.Hour})
	w.runDueScrubSteps(1)
	w.requireWarning("scrub period")
	w.Healer.StartScrub(1)
	if w.runDueScrubSteps(1) == 0 {
		t.Error("a requested scrub waited for the maintenance window, want it to start immediately")
	}
}

func (w *world) requireWarning(text string) {
	w.T.Helper()
	if warnings := w.Healer.Status().WindowWarnings; len(warnings) != 1 || !strings.Contains(warnings[0], text) {
		w.T.Errorf("the maintenance window warnings are %q, want exactly one, containing %q", warnings, text)
	}
}

func TestOnlyPeriodicChecksWaitForTheWindow(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, object.Unversioned)
	w.putSevenKeys()
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * day })
	w.Healer.Configure(health.Settings{Window: "22:00-04:00"})
	w.advanceClockToHour(12)
	firstCheckTime := w.runUntilStable().Verified
	if firstCheckTime.IsZero() {
		t.Fatal("the first check waited for the maintenance window, want it to run immediately")
	}
	w.Pass(8 * day)
	if status := w.runUntilStable(); len(status.Jobs) != 1 || status.State != health.StateHealthy {
		t.Errorf("outside the maintenance window, the status is %+v, want healthy without a new check", status)
	}
	windowNumber := w.Healer.WindowNumber()
	w.advanceClockToHour(22)
	if got := w.Healer.WindowNumber(); got != windowNumber+1 {
		t.Errorf("after the next maintenance window opened, WindowNumber() = %d, want %d", got, windowNumber+1)
	}
	if period := w.Healer.ScanPeriod(day); period != 18*time.Hour {
		t.Errorf("with a 6h maintenance window, a daily scan is due after %v, want 18h, so that it can start when the next window opens", period)
	}
	secondCheckTime := w.Check().Verified
	if !secondCheckTime.After(firstCheckTime) {
		t.Error("no automatic check ran inside the maintenance window")
	}
	// The next check is still running when the window closes.
	w.Pass(8 * day)
	w.Healer.Parts.Check.Keys = func(context.Context, *metadata.Address, *metadata.Version) error {
		if w.Healer.InWindow() {
			w.Clock.Pass(7 * time.Hour)
		}
		return nil
	}
	w.Healer.Concurrency = 1
	w.Check()
	w.Pass(16 * day)
	if status := w.Check(); status.Jobs[0].State != health.JobWaiting || !status.Verified.Equal(secondCheckTime) {
		t.Errorf("after the maintenance window has closed, the status is %+v, want a waiting check", status)
	}
	w.requireWarning("integrity check")
	w.Vanish(1, "key-006")
	w.Ask(1, "key-006")
	w.Heal()
	w.Whole("key-006") // Repairs do not wait.
	w.Healer.StartCheck()
	if status := w.Check(); !status.Verified.After(secondCheckTime) {
		t.Errorf("a requested check waited for the maintenance window, want it to run immediately; status: %+v", status)
	}
}
