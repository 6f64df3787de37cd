package upkeep

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/wallclock"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/heal"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/lifecycle"
	"github.com/ostraka/ostraka/upkeep/merge"
	"github.com/ostraka/ostraka/upkeep/notify"
	"github.com/ostraka/ostraka/upkeep/rebalance"
	"github.com/ostraka/ostraka/upkeep/recode"
	"github.com/ostraka/ostraka/upkeep/usage"
	"github.com/ostraka/ostraka/upkeep/verify"
	"github.com/ostraka/ostraka/upkeep/work"
)

// Config configures a Runner. Meta, Layout, Buckets, Drives and Local are required.
type Config struct {
	Meta    *metadata.Client
	Layout  func() *placement.Layout // the current layout; nil until the first is applied
	Buckets work.Buckets
	Drives  work.Drives
	// NameOfBucket, if set, returns a bucket's name for messages, or "" if the bucket does not exist.
	NameOfBucket func(id uint64) string
	// Changed, if set, returns a channel that is closed at the next change of the control plane.
	// Otherwise, idle jobs poll the buckets every second.
	Changed func() <-chan struct{}
	// Local returns this process's open drives, whose work lists the Runner processes. Drives that
	// have the Info method of disk.Drive are also checked for being full.
	Local func() []node.Drive
	// ClassProfiles, if set, returns a fingerprint of the profiles that an operator assigned to
	// storage classes. A change triggers a scan for data to re-encode.
	ClassProfiles func() string
	// Recoder re-encodes data whose profile no longer matches its storage class. If nil,
	// re-encoding is disabled.
	Recoder recode.Recoder
	// Recoded stores the fact that all data has been re-encoded. If nil, the process keeps it in
	// memory.
	Recoded recode.Record
	// WriteOffs maintains the write-offs in records. It is required if records can have any.
	WriteOffs *object.Losses
	// Lifecycle applies lifecycle actions. If nil, lifecycle rules are not applied. Day is the
	// length of a day for these rules.
	Lifecycle lifecycle.Store
	Day       bucket.Day
	// ClockAhead returns how far this process's clock is ahead of the others. It may be nil in a
	// standalone server.
	ClockAhead func() time.Duration
	// CheckClock, if set, judges this process's wall clock.
	CheckClock func() wallclock.Status
	// Merger deduplicates identical versions, once per Day. If nil, deduplication is disabled.
	Merger merge.Store
	// Targets resolves notification targets, and Notify holds their pending events. If Targets is
	// nil, no notifications are sent.
	Targets notify.Targets
	Notify  notify.Store
	Coders  *erasure.Coders
	Logger  *slog.Logger
	Now     func() time.Time
	// Replacements, if set, returns the replacements in progress whose new drive is local. It
	// requires Control.
	Replacements func() []rebalance.Replacement
	Control      rebalance.Control
	// Unattended, if set, returns the replacements of any node whose blocked partitions the leader
	// finishes if it cannot reach their new drive, and any storage node if they stay blocked. It
	// requires Control.
	Unattended func() []rebalance.Replacement
	// Mover performs membership changes, and defaults to the Meta client. Fences returns the epochs
	// of buckets that were reopened or are being deleted. A membership change must pass these
	// epochs on to the new members.
	Mover  rebalance.Mover
	Fences func() []metadata.Fence
	// Deletions, if set, returns the fences of the bucket deletions in progress. Membership changes
	// wait for them.
	Deletions func() []metadata.Fence
	// Moves provides the layout plans. If nil, there are none.
	Moves rebalance.MoveControl
	// SharedDisks, if set, returns the drives of all nodes that share a metadata disk.
	SharedDisks func(context.Context) placement.SharedDisks
	// Retired, if set, reports whether a drive is permanently out of service, even if it is still
	// in the layout.
	Retired func(num uint16) bool
	// OldDrives, if set, lets a rebuild read shards from the drive that it replaces.
	OldDrives heal.OldDrives
	// Losses, if set, returns the losses that an operator has accepted.
	Losses func() work.Losses
	// Checks coordinates the integrity check between processes. If nil, this process runs it.
	Checks verify.Checks
	// Keys, if set, lets the check verify that the encryption keys of each version exist.
	Keys verify.KeyCheck
	// Load, if set, returns the number of requests in flight. Background work yields to them.
	Load func() int
	// Settings holds the initial settings. Configure changes them.
	Settings health.Settings
	// Concurrency is the number of registers repaired at a time. Zero means 2. If round trips to
	// other nodes dominate, more small registers overlap, at the same load on the drives.
	Concurrency int
	// Page is the number of rows per drive that one step of a register walk reads. Zero means 512.
	Page int
	// Every is the interval between untriggered passes. Zero means 10 seconds.
	Every time.Duration
	// Grace is how long overwritten or deleted data is kept for readers. Zero means 60 seconds.
	Grace time.Duration
	// SettleAfter is how long a write may stay unsettled (not confirmed for all members). After
	// this time, the write counts as abandoned by its writer. Zero means 30 seconds.
	SettleAfter time.Duration
	// OrphanEvery is the interval between scans for orphans and tombstones. A negative value
	// disables them. OrphanAge is the age at which an unreferenced shard counts as an orphan. Both
	// default to 24 hours.
	OrphanEvery, OrphanAge time.Duration
	// CheckEvery is the minimum interval between automatic integrity checks. Such a check starts if
	// no earlier check has a valid result. Zero means 7 days, and a negative value disables
	// automatic checks. A rebuild then requests a full check instead of a partial one.
	CheckEvery time.Duration
	// CallTimeout is the timeout of one call to a drive, which is extended by one second per MiB. A
	// drive that exceeds it counts as offline for the rest of the pass. Zero means 30 seconds.
	CallTimeout time.Duration
}

// Runner runs the background jobs of a process: repair, verification, rebalancing, re-encoding,
// lifecycle rules and notifications. Call Run once. If Run is not called, one goroutine at a time
// may call the steps Pass, Work and Upkeep.
type Runner struct {
	*work.Env
	Config Config
	Parts  Parts
}

// Parts holds the components of a Runner, in dependency order.
type Parts struct {
	Lists    *heal.Lists
	Shards   *heal.Shards
	Tombs    *heal.TombstoneCollector // removes tombstones
	Garbage  *heal.Garbage
	Passes   *heal.Passes
	Orphans  *heal.Orphans
	Returned *heal.Returned
	Doubts   *heal.Invalidations // collects reasons to distrust the last integrity check
	Check    *verify.Check
	Scrubs   *verify.Scrubs
	Rebuilds *rebalance.Rebuilds
	Moves    *rebalance.Moves
	Blocked  *rebalance.BlockedPartitions
	Leaving  *rebalance.Leaving
	Recoding *recode.Recoding
	Usage    *usage.Counts
	Aging    *lifecycle.Worker
	Merging  *merge.Merging
	Notifier *notify.Notifier

	RemoteEpochs *heal.RemoteEpochs
}

// New returns a Runner.
func New(c Config) *Runner {
	if c.Coders == nil {
		c.Coders = erasure.NewCoders(nil)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Replacements == nil {
		c.Replacements = func() []rebalance.Replacement { return nil }
	}
	if c.ClockAhead == nil {
		c.ClockAhead = func() time.Duration { return 0 }
	}
	if c.Retired == nil {
		c.Retired = func(uint16) bool { return false }
	}
	if c.Concurrency <= 0 {
		c.Concurrency = 2
	}
	if c.Page <= 0 {
		c.Page = 512
	}
	for _, d := range []struct {
		at *time.Duration
		by time.Duration
	}{{&c.Every, 10 * time.Second}, {&c.Grace, time.Minute}, {&c.SettleAfter, 30 * time.Second}, {&c.CallTimeout, 30 * time.Second}, {&c.OrphanAge, 24 * time.Hour}} {
		if *d.at <= 0 {
			*d.at = d.by
		}
	}
	if c.OrphanEvery == 0 {
		c.OrphanEvery = 24 * time.Hour
	}
	if c.CheckEvery == 0 {
		c.CheckEvery = 7 * 24 * time.Hour
	}
	if c.Mover == nil {
		c.Mover = c.Meta
	}
	e := &work.Env{BoundedDrives: work.NewBoundedDrives(c.Drives, c.Local, c.CallTimeout, c.Logger), Meta: c.Meta, Layout: c.Layout, Buckets: c.Buckets,
		Coders: c.Coders, Logger: c.Logger, Now: c.Now, Retired: c.Retired, Concurrency: c.Concurrency, Page: c.Page, Every: c.Every, Grace: c.Grace,
		OrphanAge: c.OrphanAge, Pace: work.NewPace(c.Load, c.Now), AskPass: work.NewSignal(), AskJobs: work.NewSignal(), AskUpkeep: work.NewSignal()}
	e.CheckClock = c.CheckClock
	e.Changed = c.Changed
	e.AcceptedLosses, e.NameOfBucket = c.Losses, c.NameOfBucket
	e.Replacing = func() bool { return len(c.Replacements()) > 0 }
	p := Parts{Lists: heal.NewLists(e), Garbage: heal.NewGarbage(e), Doubts: heal.NewInvalidations(e)}
	p.Shards, p.Tombs, p.Scrubs = heal.NewShards(e, p.Lists), heal.NewTombstoneCollector(e, p.Lists, c.OrphanEvery), verify.NewScrubs(e, p.Lists)
	p.Shards.OldDrives = c.OldDrives
	repairs := heal.NewRepairs(p.Lists, p.Shards, p.Tombs, p.Garbage)
	repairs.WriteOffs = c.WriteOffs
	p.Passes = heal.NewPasses(repairs, c.SettleAfter)
	p.Recoding = recode.NewRecoding(e, c.Recoder, c.ClassProfiles)
	p.Recoding.Record = c.Recoded
	var endRecode func(context.Context, metadata.Address) error
	if c.Recoder != nil {
		endRecode = c.Recoder.EndRecode
	}
	p.Orphans = heal.NewOrphans(e, p.Garbage, endRecode, c.OrphanEvery)
	p.Returned = heal.NewReturned(p.Passes, p.Orphans, p.Doubts, c.Mover.Join)
	p.RemoteEpochs = heal.NewRemoteEpochs(p.Returned)
	p.Check = verify.NewCheck(p.Returned, c.Checks, c.CheckEvery)
	p.Check.Keys = c.Keys
	p.Check.UseScrubs(p.Scrubs)
	filler := rebalance.NewFiller(repairs, p.Check.SaveLostList)
	deletions := rebalance.NewDeletions(c.Deletions)
	p.Rebuilds = rebalance.NewRebuilds(filler, p.Doubts, deletions, c.Replacements, c.Control, c.Mover, c.Fences)
	p.Rebuilds.LastCheck = func() (begun time.Time, restorable bool) {
		state, _, _ := p.Check.CurrentStatus()
		return cmp.Or(state.Begun, state.VerifiedFrom),
			p.Check.CheckEvery >= 0 && !state.Verified.IsZero() && (state.Tainted == "" || state.Tainted == heal.ReasonDriveOffline)
	}
	p.Check.RequestsSaved = p.Rebuilds.UpdateOwedChecks // A restart must not request a running check again.
	p.Moves = rebalance.NewMoves(p.Rebuilds, c.Moves)
	p.Moves.SharedDisks = c.SharedDisks
	e.PlanOpen = p.Moves.Open
	p.Recoding.PublishedMoves = p.Moves.Published
	p.Blocked = rebalance.NewBlockedPartitions(p.Moves)
	p.Blocked.Joining = c.Unattended
	p.Blocked.Unattended = func() []rebalance.Replacement {
		if c.Unattended == nil || c.Checks != nil && !c.Checks.Mine() {
			return nil
		}
		return c.Unattended()
	}
	p.Leaving = rebalance.NewLeaving(p.Lists)
	p.Leaving.Orphans = p.Orphans
	p.Leaving.Shards = p.Shards
	p.Leaving.Plan = func() (rebalance.MovePlan, bool) {
		if p.Moves.Plans == nil {
			return rebalance.MovePlan{}, false
		}
		return p.Moves.Plans.Plan()
	}
	p.Usage = usage.NewCounts(e)
	p.Aging = lifecycle.NewWorker(e, c.Lifecycle, c.Day, c.ClockAhead)
	p.Merging = merge.NewMerging(e, c.Merger, c.Day)
	p.Notifier = notify.New(e, c.Notify, c.Targets, func() bool { return c.Checks == nil || c.Checks.Mine() })
	r := &Runner{Env: e, Config: c, Parts: p}
	r.Configure(c.Settings)
	return r
}

// Pass detects drives that went offline or returned, and processes the work lists of the local
// drives once. It skips registers that are in backoff.
func (r *Runner) Pass(ctx context.Context) error {
	if r.Layout() == nil {
		return nil
	}
	r.NewPass()
	r.Parts.Returned.PollDrives(ctx)
	return r.Parts.Passes.Pass(ctx)
}

// Trigger requests a repair pass and cancels all backoff. It is called when a drive returns or on
// an operator's request.
func (r *Runner) Trigger() {
	r.Parts.Passes.RetryAll()
	r.Parts.Orphans.ScheduleRetry()
	r.Parts.Recoding.Hurry()
	r.Parts.Moves.Soon.Store(true)
	r.AskPass.Kick()
	r.AskJobs.Kick()
}

// Nudge requests a repair pass after a request or scrub has queued a repair. It is cheap and may be
// called at any rate, because passes are at least a second apart.
func (r *Runner) Nudge() { r.Parts.Lists.Nudge() }

// Returned records that a local drive has returned after being offline, and triggers a pass.
func (r *Runner) Returned(num uint16) {
	r.Parts.Returned.MarkReturned(num)
	r.Trigger()
	r.AskUpkeep.Kick()
}

// Lead notifies the Runner that this process has become responsible for executing layout plans.
// Partitions may have been blocked since the previously responsible process stopped.
func (r *Runner) Lead() {
	r.AskJobs.Kick()
	r.Parts.Blocked.Ask.Kick()
}

// StartCheck requests an integrity check that reads every shard. If such a check is already
// running, the new check starts after it. If the running check verifies only that shards exist, the
// new check replaces it. StartCheck also retries failed repairs, and the shards that orphan
// collection skipped.
func (r *Runner) StartCheck() {
	r.Parts.Doubts.StartCheck()
	r.Parts.Passes.RetryAll()
	r.AskPass.Kick()
	r.Parts.Orphans.ScheduleRetry()
}

// CheckAnswer handles a message from another process about the integrity check. It returns an
// Unavailable error if this process is not the coordinator or has not loaded the check's state yet.
func (r *Runner) CheckAnswer(request []byte) ([]byte, error) {
	return r.Parts.Check.CheckAnswer(request)
}

// StartScrub starts a scrub of one local drive immediately, or of all if drive is 0. A scrub in
// progress continues at the full background rate.
func (r *Runner) StartScrub(drive uint16) { r.Parts.Scrubs.StartScrub(drive) }

// Scrubs returns the scrub progress of the local drives, sorted by drive number.
func (r *Runner) Scrubs() []health.ScrubStatus {
	scrubs := r.Parts.Scrubs.Scrubs()
	for i := range scrubs {
		scrubs[i].DamagedRounds = max(scrubs[i].DamagedRounds, r.Parts.Check.DamagedChecks(scrubs[i].Drive))
	}
	return scrubs
}

// Orphans deletes unreferenced shards that are older than the given age from the local drives. It
// returns the number of chunks deleted.
func (r *Runner) Orphans(ctx context.Context, age time.Duration) (removed int, err error) {
	return r.Parts.Orphans.Orphans(ctx, age)
}

// Recoded reports whether no data has an erasure profile from before a widening. It does no I/O.
func (r *Runner) Recoded() bool { return r.Parts.Recoding.Recoded() }

// RecodedWidth returns health.Outstanding.RecodedWidth. It does no I/O.
func (r *Runner) RecodedWidth() int { return r.Parts.Recoding.RecodedWidth() }

// Lost returns the first few records that have too few intact shards. The result more is true if
// there are others.
func (r *Runner) Lost() (list []metadata.Address, more bool) { return r.Parts.Check.Lost() }

// Outstanding reports the data that may be missing from some drives, according to the local work
// lists. It changes nothing, returns when ctx is done at the latest, and covers all writes
// acknowledged at least a few seconds ago. See heal.Passes.Outstanding.
func (r *Runner) Outstanding(ctx context.Context) health.Outstanding {
	return r.withLocalState(func() health.Outstanding { return r.Parts.Passes.Outstanding(ctx) })
}

// Survey is like Outstanding, with the options of heal.Passes.Survey.
func (r *Runner) Survey(ctx context.Context, s health.Survey) health.Outstanding {
	return r.withLocalState(func() health.Outstanding { return r.Parts.Passes.Survey(ctx, s) })
}

// Behind returns, in order, the local drives that have not been compared with the others since they
// returned, and those that have damaged records.
func (r *Runner) Behind() []uint16 {
	behind := slices.Concat(r.Parts.Returned.Behind(r.localNumbers()), r.Damaged())
	slices.Sort(behind)
	return slices.Compact(behind)
}

func (r *Runner) localNumbers() (local []uint16) {
	for _, d := range r.Open() {
		local = append(local, d.Num())
	}
	return local
}

// withLocalState runs the callback and fills in the fields Behind, OldProfiles and RecodedWidth of its
// result.
func (r *Runner) withLocalState(read func() health.Outstanding) health.Outstanding {
	// Read the list of uncompared drives before the work lists. A comparison that finishes in
	// between adds its repairs to the work lists, so those repairs are not missed.
	behind := r.Behind()
	o := read()
	o.Behind = behind
	o.OldProfiles = !r.Recoded()
	o.RecodedWidth = r.RecodedWidth()
	return o
}

// Configure changes the settings. They apply immediately, including to running jobs.
func (r *Runner) Configure(s health.Settings) {
	s.Rate = max(s.Rate, 0)
	if s.ScrubPeriod <= 0 {
		s.ScrubPeriod = health.DefaultScrubPeriod
	}
	r.Env.Configure(s)
	r.AskPass.Kick()
	r.AskJobs.Kick()
	r.Parts.Scrubs.Ask.Kick()
	r.Parts.Recoding.Ask.Kick()
}

// Progress returns a snapshot of the repair counters.
func (r *Runner) Progress() health.Progress {
	p := r.Parts.Passes.Snapshot()
	p.Shards, p.Bytes = r.Parts.Shards.Written.Load(), r.Parts.Shards.Bytes.Load()
	p.Removed, p.Dropped = r.Parts.Garbage.Removed.Load(), r.Parts.Tombs.Dropped.Load()
	return p
}
