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
	if s := w.Healer.Status(); s.State == health.StateHealthy {
		t.Fatalf("healthy before any check: %+v", s)
	}
	w.Healer.StartCheck()
	s := w.Check()
	if s.State != health.StateHealthy || len(s.Why) != 0 || !s.Verified.Equal(w.Clock.Now()) {
		t.Fatalf("after the check: %+v", s)
	}
	if s.VerifiedRegisters < int64(len(want)) || s.VerifiedShards < 4*s.VerifiedRegisters || s.VerifiedBytes == 0 {
		t.Errorf("%d registers, %d shards, %d bytes were verified", s.VerifiedRegisters, s.VerifiedShards, s.VerifiedBytes)
	}
	if len(s.Jobs) != 1 || s.Jobs[0].State != health.JobDone || s.Jobs[0].Bad != 0 {
		t.Errorf("jobs: %+v", s.Jobs)
	}
	// After a restart, the check result must be loaded from the drives.
	verified := s.Verified
	w.Clock.Pass(time.Hour)
	w.Reborn()
	w.Heal()
	if s := w.Check(); s.State != health.StateHealthy || !s.Verified.Equal(verified) {
		t.Errorf("after a restart: %+v", s)
	}
	// A drive that goes offline invalidates the check result, and the result stays invalid when the
	// drive comes back.
	w.Down[1].Store(true)
	w.Heal()
	if s := w.Check(); s.State != health.StateDegraded {
		t.Errorf("with a drive away: %+v", s)
	}
	w.Down[1].Store(false)
	w.Heal()
	w.Reborn()
	w.Heal()
	if s := w.Check(); s.State == health.StateHealthy || !s.Verified.Equal(verified) {
		t.Errorf("after a drive was away: %+v", s)
	}
	w.Healer.StartCheck()
	if s := w.Check(); s.State != health.StateHealthy || s.Verified.Equal(verified) {
		t.Errorf("after another check: %+v", s)
	}
}

func TestCheckFindsAndRepairs(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(14)
	w.Heal()
	// Remove a shard of a small object and of a large object, without queuing a repair.
	w.Vanish(1, "key-002")
	w.Vanish(2, "key-006")
	w.Healer.StartCheck()
	s := w.Check()
	if s.State != health.StateHealthy || len(s.Jobs) == 0 || s.Jobs[0].Bad != 2 || s.Jobs[0].Repaired != 2 {
		t.Fatalf("after the check: %+v", s)
	}
	w.Whole("key-002")
	w.Whole("key-006")
}

func TestCheckDoesNotPassWithUnrepairableDamage(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(7)
	w.Heal()
	for num := range uint16(3) { // Leave only one of the four shards, too few to rebuild 2+2 data.
		w.Vanish(num+1, "key-006")
	}
	w.Healer.StartCheck()
	s := w.Check()
	if s.State == health.StateHealthy || !s.Verified.IsZero() || w.Repairs() == 0 {
		t.Fatalf("after the check: %+v", s)
	}
	if len(s.Jobs) != 1 || s.Jobs[0].State != health.JobWaiting || s.Jobs[0].Bad != 1 {
		t.Errorf("jobs: %+v", s.Jobs)
	}
	// Deleting the lost object makes the cluster healthy again.
	if _, err := w.Store.Delete(context.Background(), "bkt", "key-006", object.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		w.Heal()
	}
	if s := w.Check(); s.State != health.StateHealthy {
		t.Errorf("after the deletion: %+v, %+v", s, w.Healer.Progress())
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
	h := w.Healer
	ctx := context.Background()
	if err := h.Parts.Check.LoadCheck(ctx); err != nil {
		t.Fatal(err)
	}
	h.Parts.Check.BeginCheck(ctx, verify.DueAsked)
	if err := h.Parts.Check.CheckPage(ctx); err != nil {
		t.Fatal(err)
	}
	if err := h.Parts.Check.SaveCheck(ctx); err != nil {
		t.Fatal(err)
	}
	if h.Parts.Check.State().Walked || h.Parts.Check.State().Done == 0 {
		t.Fatalf("after one page: %+v", h.Parts.Check.State())
	}
	w.Reborn()
	w.Down[2].Store(true)
	w.Heal()
	s := w.Check()
	if i := slices.IndexFunc(s.Jobs, func(j health.Job) bool { return j.State == health.JobWaiting }); i < 0 || s.Jobs[i].Done < upkeeptest.Page {
		t.Fatalf("with a drive away: %+v", s)
	}
	w.Down[2].Store(false)
	if s = w.Check(); s.VerifiedRegisters != upkeeptest.Page+10 || s.Jobs[0].State != health.JobDone {
		t.Errorf("at the end: %+v", s)
	}
	if s.State == health.StateHealthy {
		t.Errorf("a drive was away while it was checked: %+v", s)
	}
	w.Healer.StartCheck()
	if s = w.Check(); s.State != health.StateHealthy {
		t.Errorf("after the next check: %+v", s)
	}
}

func TestPausedCheckMakesNoProgress(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(3)
	w.Heal()
	w.Healer.Configure(health.Settings{Paused: true})
	w.Healer.StartCheck()
	if s := w.Check(); s.Jobs[0].State != health.JobPaused || !s.Verified.IsZero() {
		t.Fatalf("paused: %+v", s)
	}
	w.Healer.Configure(health.Settings{})
	if s := w.Check(); s.State != health.StateHealthy {
		t.Errorf("after the pause: %+v", s)
	}
}

// stalled wraps the world's drives so that verifying shards and storing repair rows time out, as if
// the process had been suspended for longer than the call timeout.
type stalled struct{ *world }

type stalledDrive struct{ node.Drive }

var errStalled = errs.E("test", errs.Timeout, "the drive does not answer in time")

func (stalledDrive) InlineShards(context.Context, []erasure.DataID) ([][]byte, error) {
	return nil, errStalled
}

func (stalledDrive) VerifyShard(context.Context, erasure.Chunk, int, func(context.Context, int) error) error {
	return errStalled
}

func (stalledDrive) AddRepair(context.Context, metadata.RepairRow) error { return errStalled }

func (s stalled) Shards(num uint16) (node.Drive, bool) {
	d, ok := s.World.Shards(num)
	return stalledDrive{d}, ok
}

func TestCheckDoesNotPassIfRepairCannotBeQueued(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(10)
	w.Heal()
	w.Vanish(1, "key-003")
	w.Healer.StartCheck()
	w.Rewire(func(c *upkeep.Config) { c.Drives = stalled{w} })
	s := w.Check()
	if s.State == health.StateHealthy || w.Healer.Parts.Check.State().Done != 0 {
		t.Fatalf("while no drive answers: %+v", s)
	}
	w.Rewire(func(c *upkeep.Config) { c.Drives = w })
	w.Heal()
	if s = w.Check(); s.State != health.StateHealthy || s.Jobs[0].Bad != 1 || s.Jobs[0].Repaired != 1 {
		t.Errorf("after they answer again: %+v", s)
	}
	w.Whole("key-003")
}

func TestNotHealthyUntilWorkListsAreRead(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	w.Fill(10)
	w.Heal()
	w.Healer.StartCheck()
	if s := w.Check(); s.State != health.StateHealthy {
		t.Fatalf("after the check: %+v", s)
	}
	// Simulate a reader that finds a missing shard: it queues a repair and calls Nudge.
	w.Vanish(1, "key-003")
	w.Ask(2, "key-003")
	w.Healer.Nudge()
	if s := w.Check(); s.State != health.StateWorking {
		t.Errorf("with %d repair rows: %+v", w.Repairs(), s)
	}
	w.Reborn()
	if s := w.Check(); s.State != health.StateUnknown {
		t.Errorf("a new process, with %d repair rows: %+v", w.Repairs(), s)
	}
	w.Heal()
	if s := w.Healer.Status(); s.State == health.StateHealthy {
		t.Errorf("before the drives were compared: %+v", s)
	}
	if s := w.Check(); s.State != health.StateHealthy || w.Repairs() != 0 {
		t.Errorf("after a pass, with %d repair rows: %+v", w.Repairs(), s)
	}
	// A drive that goes offline and comes back between two passes must invalidate the check result,
	// regardless of which writes it missed.
	w.Down[1].Store(true)
	w.Put("late", 25<<10)
	w.Settle()
	w.Down[1].Store(false)
	w.Healer.Returned(1)
	if s := w.Healer.Status(); s.State != health.StateWorking {
		t.Errorf("a drive came back: %+v", s)
	}
	w.Heal()
	w.Heal()
	if s := w.Check(); s.State != health.StateUnknown || w.Repairs() != 0 {
		t.Errorf("after it was brought up, with %d repair rows: %+v", w.Repairs(), s)
	}
}

// calm runs passes and jobs until the health state is stable, as on an idle server, and returns the
// status.
func (w *world) calm() health.Status {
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
	w.Rewire(func(c *upkeep.Config) { c.CheckEvery = 7 * day })
	s := w.calm()
	if s.State != health.StateHealthy || s.VerifiedRegisters != 0 || s.Since != 0 {
		t.Fatalf("an empty store: %+v", s)
	}
	first := s.Verified
	shards := w.putSevenKeys()
	w.Clock.Pass(time.Hour)
	if s = w.Check(); s.State != health.StateHealthy || s.Since != shards || s.VerifiedRegisters != 0 {
		t.Errorf("got %+v, want a healthy store with %d new shards", s, shards)
	}
	w.Vanish(1, "key-006")
	w.Clock.Pass(6 * day)
	if s = w.calm(); !s.Verified.Equal(first) {
		t.Errorf("a check within a week of the last: %+v", s)
	}
	w.Clock.Pass(day)
	if s = w.calm(); s.State != health.StateHealthy || s.VerifiedRegisters != 7 || s.Since > 4 || !s.Read.Equal(s.VerifiedFrom) {
		t.Errorf("after a week: %+v", s)
	}
	w.Whole("key-006")
}

// If an earlier check has read the data, an automatic check verifies only that the shards exist.
// Reading them again is left to the scrubs.
func TestAutomaticRecheckReadsNoShards(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, object.Unversioned)
	w.Rewire(func(c *upkeep.Config) { c.CheckEvery = 7 * day })
	w.Fill(14)
	s := w.calm()
	if s.State != health.StateHealthy || s.Jobs[0].Phase != "" {
		t.Fatalf("after the first: %+v", s)
	}
	read := s.Read
	w.Vanish(1, "key-006")
	w.Vanish(2, "key-003")
	w.damage(3, "key-013")
	w.Clock.Pass(8 * day)
	s = w.calm()
	if s.State != health.StateHealthy || !s.Verified.After(read.Add(8*day)) || !s.Read.Equal(read) || s.Jobs[0].Phase != health.PhasePresence || s.Jobs[0].Repaired != 2 {
		t.Errorf("after a week: %+v", s)
	}
	w.Whole("key-006")
	w.Whole("key-003")
	for num := uint16(1); num <= 4; num++ {
		w.Healer.StartScrub(num)
		w.scrubbed(num)
	}
	if w.Repairs() == 0 {
		t.Error("the scrub did not find what was left to it")
	}
	s = w.calm()
	w.Whole("key-013")
	// A check that an operator requests must read all data, even if a presence-only check is
	// already running.
	w.damage(3, "key-013")
	w.Clock.Pass(8 * day)
	w.Healer.Parts.Check.BeginCheck(context.Background(), verify.DueLight)
	w.Healer.StartCheck()
	if s = w.Check(); s.State != health.StateHealthy || s.Jobs[0].Phase != "" || s.Jobs[0].Repaired != 1 {
		t.Errorf("after one that was asked for: %+v", s)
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

// damage flips a bit in the shard of key's first chunk that is stored on drive num.
func (w *world) damage(num uint16, key string) {
	w.T.Helper()
	in, err := w.Store.Inspect(context.Background(), "bkt", key, false)
	if err != nil {
		w.T.Fatal(err)
	}
	for _, s := range in.Shards {
		if s.Drive == num && s.Chunk == 0 {
			w.Flip(num, erasure.ShardID{Data: w.DataOf(key), Index: uint8(s.Index)}, 4096+17)
			return
		}
	}
	w.T.Fatalf("%s has no shard on drive %d", key, num)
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
	if s := w.Check(); s.State != health.StateHealthy {
		t.Errorf("after 29 days: %+v", s)
	}
	w.Clock.Pass(2 * day)
	if s := w.Check(); s.State != health.StateUnknown || len(s.Why) != 1 {
		t.Errorf("after 31 days: %+v", s)
	}
	// Presence-only checks do not prove that the data is readable.
	w.Rewire(func(c *upkeep.Config) { c.CheckEvery = 7 * day })
	w.Healer.Configure(health.Settings{ScrubPaused: true})
	if s := w.calm(); s.State != health.StateHealthy {
		t.Errorf("after a check: %+v", s)
	}
	w.Clock.Pass(45 * day)
	if s := w.calm(); s.State != health.StateUnknown || len(s.Why) != 1 {
		t.Errorf("nothing was read for 76 days: %+v", s)
	}
	w.Healer.Configure(health.Settings{})
	w.Clock.Pass(7 * day)
	if s := w.calm(); s.State != health.StateHealthy || s.Since != 0 {
		t.Errorf("once it may be read again: %+v", s)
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
	h := w.Healer
	if err := h.Parts.Check.LoadCheck(ctx); err != nil {
		t.Fatal(err)
	}
	h.Parts.Check.BeginCheck(ctx, verify.DueAsked)
	for !h.Parts.Check.State().Walked {
		if err := h.Parts.Check.CheckPage(ctx); err != nil {
			t.Fatal(err)
		}
	}
	w.Down[3].Store(true)
	if err := h.Parts.Check.EndCheck(ctx); !errs.Is(err, errs.Unavailable) || !h.Status().Verified.IsZero() {
		t.Errorf("with a drive away: %v, %+v", err, h.Status())
	}
	w.Down[3].Store(false)
	if err := h.Parts.Check.EndCheck(ctx); err != nil || h.Status().Verified.IsZero() {
		t.Errorf("with all drives: %v, %+v", err, h.Status())
	}
}

// listed is a drive that counts how often its shards are listed.
type listed struct {
	*disk.Drive
	times *atomic.Int64
}

func (d listed) ShardRows(ctx context.Context, after erasure.DataID, chunk uint32, limit int) ([]disk.ShardRow, error) {
	d.times.Add(1)
	return d.Drive.ShardRows(ctx, after, chunk, limit)
}

func TestIdleDrivesAreNotResampled(t *testing.T) {
	t.Parallel()
	w := newWorld(t, object.Unversioned)
	var times atomic.Int64
	w.Rewire(func(c *upkeep.Config) {
		c.CheckEvery = 24 * time.Hour
		local := c.Local
		c.Local = func() (out []node.Drive) {
			for _, d := range local() {
				own, _ := w.Set.Local(d.Num())
				out = append(out, listed{own, &times})
			}
			return out
		}
	})
	w.calm()
	look := func() (since, listings int64) {
		times.Store(0)
		w.Clock.Pass(2 * time.Minute)
		if err := w.Healer.Parts.Check.Work(t.Context()); err != nil {
			t.Fatal(err)
		}
		_, _, s := w.Healer.Parts.Check.Standing()
		return s.Since, times.Load()
	}
	w.Clock.Pass(time.Minute)
	shards := w.putSevenKeys()
	if since, listings := look(); since != shards || listings == 0 {
		t.Fatalf("after writes: %d new shards by %d listings, want %d", since, listings, shards)
	}
	if since, listings := look(); since != shards || listings != 0 {
		t.Errorf("at rest: %d new shards by %d listings, want %d by none", since, listings, shards)
	}
}
