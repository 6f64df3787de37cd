package verify_test

import (
	"context"
	"fmt"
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
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/upkeeptest"
	"github.com/ostraka/ostraka/upkeep/verify"
)

func TestHealthyRequiresFinishedCheck(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Enabled)
	want := w.Fill(30)
	w.Heal()
	if status := w.Healer.Status(); status.State == health.StateHealthy {
		t.Fatalf("the status is healthy before any integrity check: %+v", status)
	}
	w.Healer.StartCheck()
	status := w.Check()
	if status.State != health.StateHealthy || len(status.Why) != 0 || !status.Verified.Equal(w.Clock.Now()) {
		t.Fatalf("after the check, the status is %+v, want healthy, with the current time as the time of the last check", status)
	}
	if status.VerifiedRegisters < int64(len(want)) || status.VerifiedShards < 4*status.VerifiedRegisters ||
		status.VerifiedBytes == 0 {
		t.Errorf("the check verified %d metadata records, %d shards and %d bytes, want every object with at least 4 shards each", status.VerifiedRegisters, status.VerifiedShards, status.VerifiedBytes)
	}
	if len(status.Jobs) != 1 || status.Jobs[0].State != health.JobDone || status.Jobs[0].Bad != 0 {
		t.Errorf("after checking intact data, the jobs are %+v, want one finished check that found no damage", status.Jobs)
	}
	// After a restart, the check result must be loaded from the drives.
	lastCheckTime := status.Verified
	w.Clock.Pass(time.Hour)
	w.Reborn()
	w.Heal()
	if status := w.Check(); status.State != health.StateHealthy || !status.Verified.Equal(lastCheckTime) {
		t.Errorf("after a restart, the status is %+v, want healthy with the saved check result", status)
	}
	// A drive that goes offline invalidates the check result, and the result stays invalid when the
	// drive comes back.
	w.Down[1].Store(true)
	w.Heal()
	if status := w.Check(); status.State != health.StateDegraded {
		t.Errorf("with a drive offline, the status is %+v, want degraded", status)
	}
	w.Down[1].Store(false)
	w.Heal()
	w.Reborn()
	w.Heal()
	if status := w.Check(); status.State == health.StateHealthy || !status.Verified.Equal(lastCheckTime) {
		t.Errorf("after a drive outage, the status is %+v, want it not healthy, with the time of the old check", status)
	}
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy || status.Verified.Equal(lastCheckTime) {
		t.Errorf("after another check, the status is %+v, want healthy with a new check time", status)
	}
}

func TestCheckRepairsMissingShards(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(14)
	w.Heal()
	// Remove a shard of a small object and of a large object, without queuing a repair.
	w.Vanish(1, "key-002")
	w.Vanish(2, "key-006")
	w.Healer.StartCheck()
	status := w.Check()
	if status.State != health.StateHealthy || len(status.Jobs) == 0 || status.Jobs[0].Bad != 2 || status.Jobs[0].Repaired != 2 {
		t.Fatalf("after the check, the status is %+v, want healthy, with 2 damaged objects found and repaired", status)
	}
	w.Whole("key-002")
	w.Whole("key-006")
}

func TestCheckFinishesAndReportsLostData(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	for driveNum := range uint16(3) { // Leave only one of the four shards, too few to rebuild 2+2 data.
		w.Vanish(driveNum+1, "key-006")
	}
	w.Healer.StartCheck()
	status := w.Check()
	if status.State != health.StateDegraded || w.Repairs() == 0 {
		t.Fatalf("with unrepairable damage, the status is %+v, want degraded, with a queued repair", status)
	}
	if len(status.Jobs) != 1 || status.Jobs[0].State != health.JobDone || status.Jobs[0].Lost != 1 || status.Jobs[0].Repaired != 0 {
		t.Errorf("with unrepairable damage, the jobs are %+v, want one finished check that reports 1 lost object", status.Jobs)
	}
	// Deleting the lost object makes the cluster healthy again.
	if _, err := w.Store.Delete(context.Background(), "bkt", "key-006", object.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		w.Heal()
	}
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after deleting the lost object, the status is %+v, want healthy; progress: %+v", status, w.Healer.Progress())
	}
}

func TestCheckResumesAfterRestartAndWaitsForDrives(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	for i := range upkeeptest.Page + 10 {
		w.Put(fmt.Sprintf("k%04d", i), 10)
	}
	w.Heal()
	w.Healer.StartCheck()
	runner := w.Healer
	ctx := context.Background()
	if err := runner.Parts.Check.LoadState(ctx); err != nil {
		t.Fatal(err)
	}
	runner.Parts.Check.StartCheckFor(ctx, verify.DueRequested)
	if err := runner.Parts.Check.CheckPage(ctx); err != nil {
		t.Fatal(err)
	}
	if err := runner.Parts.Check.SaveState(ctx); err != nil {
		t.Fatal(err)
	}
	if runner.Parts.Check.State().Walked || runner.Parts.Check.State().Done == 0 {
		t.Fatalf("after checking one page of records, the check's state is %+v, want partial progress", runner.Parts.Check.State())
	}
	w.Reborn()
	w.Down[2].Store(true)
	w.Heal()
	status := w.Check()
	if i := slices.IndexFunc(status.Jobs, func(job health.Job) bool { return job.State == health.JobWaiting }); i < 0 ||
		status.Jobs[i].Done < upkeeptest.Page {
		t.Fatalf("with a drive offline, the status is %+v, want a waiting check that has kept its progress", status)
	}
	w.Down[2].Store(false)
	if status = w.Check(); status.VerifiedRegisters != upkeeptest.Page+10 || status.Jobs[0].State != health.JobDone {
		t.Errorf("after the drive returned, the status is %+v, want a finished check of all metadata records", status)
	}
	if status.State == health.StateHealthy {
		t.Errorf("the status is healthy although a drive was offline during the check: %+v", status)
	}
	w.Healer.StartCheck()
	if status = w.Check(); status.State != health.StateHealthy {
		t.Errorf("after the next check, the status is %+v, want healthy", status)
	}
}

func TestQueuedCheckSurvivesRestart(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(3)
	w.Heal()
	w.Healer.Configure(health.Settings{Paused: true})
	for range 2 { // The second request waits for the first check.
		w.Healer.StartCheck()
		w.Check()
	}
	restartAndCheck := func() health.Status {
		w.Pass(time.Second)
		w.Reborn()
		w.Healer.Configure(health.Settings{})
		w.Heal()
		w.Check()
		return w.Check()
	}
	requested := w.Clock.Now()
	started := restartAndCheck().VerifiedFrom
	if !started.After(requested) {
		t.Fatalf("the last check started at %v, want one that started after the restart", started)
	}
	if got := restartAndCheck().VerifiedFrom; !got.Equal(started) {
		t.Errorf("after another restart, a check started at %v, want no new check", got)
	}
}

func TestPausedCheckMakesNoProgress(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(3)
	w.Heal()
	w.Healer.Configure(health.Settings{Paused: true})
	w.Healer.StartCheck()
	if status := w.Check(); status.Jobs[0].State != health.JobPaused || !status.Verified.IsZero() {
		t.Fatalf("while healing is paused, the status is %+v, want a paused, unfinished check", status)
	}
	w.Healer.Configure(health.Settings{})
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("after resuming, the status is %+v, want healthy", status)
	}
}

// stalledDrives wraps the world's drives so that verifying shards and storing repair rows time out,
// as if the process had been suspended for longer than the call timeout.
type stalledDrives struct{ *world }

type stalledDrive struct{ node.Drive }

var errStalled = errs.E("test", errs.Timeout, "the drive did not respond in time")

func (stalledDrive) InlineShards(context.Context, []erasure.DataID) ([][]byte, error) {
	return nil, errStalled
}

func (stalledDrive) VerifyShard(context.Context, erasure.Chunk, int, func(context.Context, int) error) error {
	return errStalled
}

func (stalledDrive) AddRepair(context.Context, metadata.RepairRow) error { return errStalled }

func (s stalledDrives) Shards(driveNum uint16) (node.Drive, bool) {
	drive, ok := s.World.Shards(driveNum)
	return stalledDrive{drive}, ok
}

func TestCheckDoesNotPassIfRepairCannotBeQueued(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(10)
	w.Heal()
	w.Vanish(1, "key-003")
	w.Healer.StartCheck()
	w.Rewire(func(config *upkeep.Config) { config.Drives = stalledDrives{w} })
	status := w.Check()
	if status.State == health.StateHealthy || w.Healer.Parts.Check.State().Done != 0 {
		t.Fatalf("while no drive responds, the status is %+v, want it not healthy, and no check progress", status)
	}
	w.Rewire(func(config *upkeep.Config) { config.Drives = w })
	w.Heal()
	if status = w.Check(); status.State != health.StateHealthy || status.Jobs[0].Bad != 1 || status.Jobs[0].Repaired != 1 {
		t.Errorf("after the drives respond again, the status is %+v, want healthy, with 1 damaged object found and repaired", status)
	}
	w.Whole("key-003")
}

func TestNotHealthyUntilWorkListsAreRead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(10)
	w.Heal()
	w.Healer.StartCheck()
	if status := w.Check(); status.State != health.StateHealthy {
		t.Fatalf("after the check, the status is %+v, want healthy", status)
	}
	// Simulate a reader that finds a missing shard: it queues a repair and calls Nudge.
	w.Vanish(1, "key-003")
	w.Ask(2, "key-003")
	w.Healer.Nudge()
	if status := w.Check(); status.State != health.StateWorking {
		t.Errorf("with %d queued repairs, the status is %+v, want state working (repairs are pending)", w.Repairs(), status)
	}
	w.Reborn()
	if status := w.Check(); status.State != health.StateUnknown {
		t.Errorf("after a restart with %d queued repairs that healing has not read yet, the status is %+v, want state unknown", w.Repairs(), status)
	}
	w.Heal()
	if status := w.Healer.Status(); status.State == health.StateHealthy {
		t.Errorf("the status is healthy after a restart, before the drives were compared to find missed writes: %+v", status)
	}
	if status := w.Check(); status.State != health.StateHealthy || w.Repairs() != 0 {
		t.Errorf("after a healing pass, %d repairs are still queued and the status is %+v, want 0 and healthy", w.Repairs(), status)
	}
	// A drive that goes offline and comes back between two passes must invalidate the check result,
	// regardless of which writes it missed.
	w.Down[1].Store(true)
	w.Put("late", 25<<10)
	w.Settle()
	w.Down[1].Store(false)
	w.Healer.Returned(1)
	if status := w.Healer.Status(); status.State != health.StateWorking {
		t.Errorf("after a drive returned, the status is %+v, want state working (repairs are pending)", status)
	}
	w.Heal()
	w.Heal()
	if status := w.Check(); status.State != health.StateUnknown || w.Repairs() != 0 {
		t.Errorf("after the drive caught up, %d repairs are still queued and the status is %+v, want 0 and state unknown (the outage invalidated the last check)",
			w.Repairs(), status)
	}
}

// runUntilStable runs passes and jobs until the health state is stable, as on an idle server, and
// returns the status.
func (w *world) runUntilStable() health.Status {
	w.T.Helper()
	w.Heal()
	for range 3 {
		w.Check()
	}
	return w.Check()
}

// The status must report the data written since the last check, and an automatic check must later
// cover that data.
func TestNewDataIsReportedAndCheckedAutomatically(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, object.Unversioned)
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * day })
	status := w.runUntilStable()
	if status.State != health.StateHealthy || status.VerifiedRegisters != 0 || status.Since != 0 {
		t.Fatalf("the status of an empty store is %+v, want healthy with no verified or new data", status)
	}
	firstCheckTime := status.Verified
	shards := w.putSevenKeys()
	w.Clock.Pass(time.Hour)
	if status = w.Check(); status.State != health.StateHealthy || status.Since != shards || status.VerifiedRegisters != 0 {
		t.Errorf("after writes since the last check, the status is %+v, want healthy with %d new shards", status, shards)
	}
	w.Vanish(1, "key-006")
	w.Clock.Pass(6 * day)
	if status = w.runUntilStable(); !status.Verified.Equal(firstCheckTime) {
		t.Errorf("an automatic check ran less than a week after the previous one: %+v", status)
	}
	w.Clock.Pass(day)
	if status = w.runUntilStable(); status.State != health.StateHealthy || status.VerifiedRegisters != 7 ||
		status.Since > 4 || !status.Read.Equal(status.VerifiedFrom) {
		t.Errorf("after a week, the status is %+v, want healthy after a full check of 7 metadata records", status)
	}
	w.Whole("key-006")
}

// If an earlier check has read the data, an automatic check verifies only that the shards exist.
// Reading them again is left to the scrubs.
func TestAutomaticRecheckReadsNoShards(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, object.Unversioned)
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * day })
	w.Fill(14)
	status := w.runUntilStable()
	if status.State != health.StateHealthy || status.Jobs[0].Phase != "" {
		t.Fatalf("after the first check, the status is %+v, want healthy after a full check", status)
	}
	lastFullRead := status.Read
	w.Vanish(1, "key-006")
	w.Vanish(2, "key-003")
	w.corruptShard(3, "key-013")
	w.Clock.Pass(8 * day)
	status = w.runUntilStable()
	if status.State != health.StateHealthy || !status.Verified.After(lastFullRead.Add(8*day)) ||
		!status.Read.Equal(lastFullRead) || status.Jobs[0].Phase != health.PhasePresence || status.Jobs[0].Repaired != 2 {
		t.Errorf("after a week, the status is %+v, want healthy after a check that only tests whether shards exist, with 2 repairs", status)
	}
	w.Whole("key-006")
	w.Whole("key-003")
	for driveNum := uint16(1); driveNum <= 4; driveNum++ {
		w.Healer.StartScrub(driveNum)
		w.runDueScrubSteps(driveNum)
	}
	if w.Repairs() == 0 {
		t.Error("the scrub did not find the corrupt shard that the automatic check did not read")
	}
	status = w.runUntilStable()
	w.Whole("key-013")
	// A check that an operator requests must read all data, even if a presence-only check is
	// already running.
	w.corruptShard(3, "key-013")
	w.Clock.Pass(8 * day)
	w.Healer.Parts.Check.StartCheckFor(context.Background(), verify.DuePresenceOnly)
	w.Healer.StartCheck()
	if status = w.Check(); status.State != health.StateHealthy || status.Jobs[0].Phase != "" || status.Jobs[0].Repaired != 1 {
		t.Errorf("after a requested check, the status is %+v, want healthy after a full check with 1 repair", status)
	}
}

// putSevenKeys writes key-000 to key-006, and returns the number of their shards on all drives. Unlike
// Fill, it overwrites no key, because a slow drive may never store the data that is overwritten.
func (w *world) putSevenKeys() (shards int64) {
	w.T.Helper()
	for i, size := range []int{0, 1, 100, 3000, 20 << 10, 75 << 10, 175 << 10} {
		w.Put(fmt.Sprintf("key-%03d", i), size)
	}
	w.Settle()
	return 4 * (5 + 2 + 3) // The last two objects have two and three chunks.
}

// corruptShard flips a bit in the shard of key's first chunk that is stored on the given drive.
func (w *world) corruptShard(driveNum uint16, key string) {
	w.T.Helper()
	inspection, err := w.Store.Inspect(context.Background(), "bkt", key, false)
	if err != nil {
		w.T.Fatal(err)
	}
	for _, shard := range inspection.Shards {
		if shard.Drive == driveNum && shard.Chunk == 0 {
			w.Flip(driveNum, erasure.ShardID{Data: w.DataOf(key), Index: uint8(shard.Index)}, 4096+17)
			return
		}
	}
	w.T.Fatalf("%s has no shard on drive %d", key, driveNum)
}

// If automatic checks and scrubs are disabled, the last check result eventually expires, and the
// status must report that.
func TestCheckResultExpires(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	w.Healer.StartCheck()
	w.Check()
	w.Clock.Pass(29 * day)
	if status := w.Check(); status.State != health.StateHealthy {
		t.Errorf("29 days after the check, the status is %+v, want healthy", status)
	}
	w.Clock.Pass(2 * day)
	if status := w.Check(); status.State != health.StateUnknown || len(status.Why) != 1 {
		t.Errorf("31 days after the check, the status is %+v, want state unknown, with one reason (the last verification is too old)", status)
	}
	// Presence-only checks do not prove that the data is readable.
	w.Rewire(func(config *upkeep.Config) { config.CheckEvery = 7 * day })
	w.Healer.Configure(health.Settings{ScrubPaused: true})
	if status := w.runUntilStable(); status.State != health.StateHealthy {
		t.Errorf("after an automatic check, the status is %+v, want healthy", status)
	}
	w.Clock.Pass(45 * day)
	if status := w.runUntilStable(); status.State != health.StateUnknown || len(status.Why) != 1 {
		t.Errorf("after 76 days without reading any shard, the status is %+v, want state unknown, with one reason (the last verification is too old)", status)
	}
	w.Healer.Configure(health.Settings{})
	w.Clock.Pass(7 * day)
	if status := w.runUntilStable(); status.State != health.StateHealthy || status.Since != 0 {
		t.Errorf("after resuming scrubs, the status is %+v, want healthy with no unchecked shards", status)
	}
}

// If a drive goes offline after the last page but before the end of a check, the check must not
// finish.
func TestCheckDoesNotFinishWhileADriveIsOffline(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	ctx := context.Background()
	runner := w.Healer
	if err := runner.Parts.Check.LoadState(ctx); err != nil {
		t.Fatal(err)
	}
	runner.Parts.Check.StartCheckFor(ctx, verify.DueRequested)
	for !runner.Parts.Check.State().Walked {
		if err := runner.Parts.Check.CheckPage(ctx); err != nil {
			t.Fatal(err)
		}
	}
	w.Down[3].Store(true)
	if err := runner.Parts.Check.FinishCheck(ctx); !errs.Is(err, errs.Unavailable) || !runner.Status().Verified.IsZero() {
		t.Errorf("with a drive offline, finishing the check returned %v and the status %+v, want an Unavailable error and no check result", err, runner.Status())
	}
	w.Down[3].Store(false)
	if err := runner.Parts.Check.FinishCheck(ctx); err != nil || runner.Status().Verified.IsZero() {
		t.Errorf("with all drives online, finishing the check returned %v and the status %+v, want a check result", err,
			runner.Status())
	}
}

// listCountingDrive is a drive that counts how often its shards are listed.
type listCountingDrive struct {
	*disk.Drive
	shardListings *atomic.Int64
}

func (d listCountingDrive) ShardRows(
	ctx context.Context, after erasure.DataID, chunk uint32, limit int,
) ([]disk.ShardRow, error) {
	d.shardListings.Add(1)
	return d.Drive.ShardRows(ctx, after, chunk, limit)
}

func TestIdleDrivesAreNotResampled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	var listCalls atomic.Int64
	w.Rewire(func(config *upkeep.Config) {
		config.CheckEvery = 24 * time.Hour
		local := config.Local
		config.Local = func() (drives []node.Drive) {
			for _, drive := range local() {
				localDrive, _ := w.Set.Local(drive.Num())
				drives = append(drives, listCountingDrive{localDrive, &listCalls})
			}
			return drives
		}
	})
	w.runUntilStable()
	refreshCoverage := func() (newShards, shardListings int64) {
		listCalls.Store(0)
		w.Clock.Pass(2 * time.Minute)
		if err := w.Healer.Parts.Check.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, _, survey := w.Healer.Parts.Check.CurrentStatus()
		return survey.Since, listCalls.Load()
	}
	w.Clock.Pass(time.Minute)
	shards := w.putSevenKeys()
	if newShards, shardListings := refreshCoverage(); newShards != shards || shardListings == 0 {
		t.Fatalf("after writes, the number of shards written since the last check was estimated at %d using %d shard listings, want %d shards and at least one listing",
			newShards, shardListings, shards)
	}
	if newShards, shardListings := refreshCoverage(); newShards != shards || shardListings != 0 {
		t.Errorf("while idle, the number of shards written since the last check was estimated at %d using %d shard listings, want %d shards and no listing", newShards,
			shardListings, shards)
	}
}
