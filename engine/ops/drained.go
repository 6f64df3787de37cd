package ops

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
)

const (
	drainedPoll = time.Second
	// maxEraseDelay limits the pause between two attempts to erase a drive.
	maxEraseDelay = 30 * time.Second
	eraseTimeout  = 5 * time.Minute
	// eraseGrace is how long an erasure can wait before it is reported.
	eraseGrace = 10 * time.Second
)

// DrainedDrivesConfig configures DrainedDrives. All fields are required.
type DrainedDrivesConfig struct {
	Set   *node.Set
	State func() *cluster.State
	// Refresh brings State up to date with the leader.
	Refresh func(ctx context.Context) error
	Healer  admin.Healer // reports on the whole cluster
	// Drive returns a local or remote drive, if it is online.
	Drive func(num uint16) (node.Drive, bool)
	// CheckKeys returns an error unless the given nodes have stored every key of the drive at a path.
	CheckKeys func(ctx context.Context, path string, nodes []disk.ID) error
	// PredatesRecords reports whether the drive at a path was last in service before the cluster
	// recorded drains. It reads that drive.
	PredatesRecords func(path string) bool
	// IsSecret selects the files to delete, in addition to the databases.
	IsSecret func(name string) bool
	// Remains describes the secrets that the disk of an erased drive has outside the drive, or returns "".
	Remains func(path string) string
	Logger  *slog.Logger
}

// DrainedDrives erases the keys and databases of the local drives that a drain has removed from the
// layout. It leaves replaced and force-removed drives alone, because they can have the last copy of
// a version. A drive that left before the cluster recorded drains may be one of those, so it is only
// reported.
type DrainedDrives struct {
	DrainedDrivesConfig

	problems atomic.Pointer[[]string]

	// Only Run uses the following fields.
	waiting  map[disk.ID]*pendingErasure
	predates map[disk.ID]*atomic.Bool // the results of PredatesRecords
	erased   []node.RetiredDrive      // the drives that Remains has not cleared yet
}

// pendingErasure is the state of a drive that could not be erased yet.
type pendingErasure struct {
	since, due time.Time
	delay      time.Duration
	cause      string
}

// NewDrainedDrives returns a DrainedDrives. Call Run to start it.
func NewDrainedDrives(c DrainedDrivesConfig) *DrainedDrives {
	return &DrainedDrives{
		DrainedDrivesConfig: c,
		waiting:             map[disk.ID]*pendingErasure{},
		predates:            map[disk.ID]*atomic.Bool{},
	}
}

// Problems describes the drained drives that still have their secrets, and why. It does no I/O.
func (x *DrainedDrives) Problems() []string {
	if list := x.problems.Load(); list != nil {
		return *list
	}
	return nil
}

// Run works until ctx is done.
func (x *DrainedDrives) Run(ctx context.Context) {
	for retry.Sleep(ctx, tick.Next(drainedPoll)) {
		var problems []string
		for _, d := range x.Set.Unerased() {
			if !x.State().WasDrained(d.Num, d.ID) {
				if x.predatesRecords(d) {
					problems = append(problems, fmt.Sprintf("drive %d at %s is never erased, because it left before the upgrade to 0.9.0 was finalized: "+
						"once `ostraka admin heal status` reports healthy, remove it from the server's drive list, and wipe the disk", d.Num, d.Path))
				}
				continue
			}
			if pending := x.eraseIfDue(ctx, d); pending != nil && time.Since(pending.since) >= eraseGrace {
				problems = append(problems, fmt.Sprintf("drive %d at %s was not erased: %s", d.Num, d.Path, pending.cause))
			}
		}
		problems = append(problems, x.describeRemains()...)
		x.problems.Store(&problems)
	}
}

// predatesRecords returns the result of PredatesRecords, or false while that is unknown.
func (x *DrainedDrives) predatesRecords(d node.RetiredDrive) bool {
	result := x.predates[d.ID]
	if result == nil {
		result = new(atomic.Bool)
		x.predates[d.ID] = result
		go func() { result.Store(x.PredatesRecords(d.Path)) }() // The drive may hang, so nothing waits for it.
	}
	return result.Load()
}

// describeRemains returns the problems of the erased drives, and stops tracking those that have none.
func (x *DrainedDrives) describeRemains() (problems []string) {
	var remaining []node.RetiredDrive
	for _, d := range x.erased {
		if text := x.Remains(d.Path); text != "" {
			remaining = append(remaining, d)
			problems = append(problems, fmt.Sprintf("drive %d was erased, but %s", d.Num, text))
		}
	}
	x.erased = remaining
	return problems
}

// eraseIfDue returns nil if it has erased the drive.
func (x *DrainedDrives) eraseIfDue(ctx context.Context, d node.RetiredDrive) *pendingErasure {
	pending := x.waiting[d.ID]
	if pending == nil {
		pending = &pendingErasure{since: time.Now()}
		x.waiting[d.ID] = pending
	}
	if time.Now().Before(pending.due) {
		return pending
	}

	attempt, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	err := x.Set.EraseSecrets(attempt, d, x.IsSecret, func(id *disk.Identity) error { return x.checkUnneeded(attempt, d, id) })
	if err == nil {
		delete(x.waiting, d.ID)
		x.erased = append(x.erased, d)
		return nil
	}

	cause := err.Error()
	if errs.Is(err, errs.Precondition) {
		cause = errs.Public(err)
	}
	if cause != pending.cause && ctx.Err() == nil {
		x.Logger.Info("cannot erase a drained drive yet; will retry", "path", d.Path, "drive", d.Num, "cause", cause)
	}
	pending.cause = cause
	pending.delay = retry.Backoff{First: drainedPoll, Max: maxEraseDelay}.Next(pending.delay)
	pending.due = time.Now().Add(pending.delay)
	return pending
}

// drainState is the part of a *cluster.State that decides whether a drive can be erased.
type drainState interface {
	WasDrained(num uint16, id [16]byte) bool
	HoldsAnyShards() bool
	Replacements() []cluster.Replacement
	Layout() *placement.Layout
	Retired(num uint16) bool
}

func postponeErasure(cause string) error {
	return errs.E("ops.DrainedDrives", errs.Precondition, cause)
}

// checkUnneeded returns an error unless there is evidence that no recovery can need the drive.
func (x *DrainedDrives) checkUnneeded(ctx context.Context, d node.RetiredDrive, id *disk.Identity) error {
	if err := x.Refresh(ctx); err != nil {
		return postponeErasure("the control plane is unavailable")
	}
	return x.checkCluster(ctx, x.State(), d, id)
}

// checkCluster implements checkUnneeded for a current state.
func (x *DrainedDrives) checkCluster(ctx context.Context, state drainState, d node.RetiredDrive, id *disk.Identity) error {
	switch {
	case !state.WasDrained(d.Num, d.ID):
		return postponeErasure("the control plane has no record of its drain")
	case len(state.Replacements()) > 0:
		return postponeErasure("a drive is being replaced")
	}

	var nodes []disk.ID
	scope := node.RetentionScope{HasHeldLoss: state.HoldsAnyShards()}
	for _, member := range state.Layout().Drives() {
		drive, isOnline := x.Drive(member.Num)
		if !isOnline || state.Retired(member.Num) {
			return postponeErasure(fmt.Sprintf("drive %d is offline", member.Num))
		}
		scope.Required = append(scope.Required, drive)
		nodes = append(nodes, member.Node)
	}
	switch retention, err := scope.Check(ctx); {
	case err != nil:
		return postponeErasure("a drive does not respond")
	case retention != node.NoRetention:
		return postponeErasure(retention.Cause())
	}
	if err := x.checkNothingLost(ctx, id); err != nil {
		return err
	}
	return x.CheckKeys(ctx, d.Path, nodes)
}

// checkNothingLost returns an error unless all nodes report that no version is lost.
func (x *DrainedDrives) checkNothingLost(ctx context.Context, id *disk.Identity) error {
	// Lost and Status omit the nodes that have not reported. The reports can be renewed between two
	// calls, so they must be complete both before and after.
	before := x.Healer.Outstanding(ctx)
	lost, hasMoreLost := x.Healer.Lost()
	writtenOff := x.Healer.Status().WrittenOff
	after := x.Healer.Outstanding(ctx)

	switch silent := slices.Concat(before.Silent, after.Silent); {
	case len(lost) > 0 || hasMoreLost:
		return postponeErasure("versions are lost; see `ostraka admin lost list`")
	case len(id.OldDatabases) > 0 && len(writtenOff) > 0:
		return postponeErasure("its old databases may have versions that were written off; delete them with `ostraka repair --release-databases`")
	case len(silent) > 0:
		return postponeErasure(fmt.Sprintf("drive %d has not reported its state", silent[0]))
	case len(after.Behind) > 0:
		return postponeErasure(fmt.Sprintf("drive %d is damaged, or has not been checked for missed writes; see `ostraka admin heal status`", after.Behind[0]))
	}
	return nil
}
