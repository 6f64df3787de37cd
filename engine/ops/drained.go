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
	// CheckKeys returns an error unless the cluster has every key of the drive at a path.
	CheckKeys func(path string) error
	// IsSecret selects the files to delete, in addition to the databases.
	IsSecret func(name string) bool
	// OnErased is called with the path of an erased drive, once in each process.
	OnErased func(path string)
	Logger   *slog.Logger
}

// DrainedDrives erases the keys and databases of the local drives that a drain has removed from the
// layout. It leaves replaced and force-removed drives alone, because they can have the last copy of
// a version.
type DrainedDrives struct {
	DrainedDrivesConfig

	problems atomic.Pointer[[]string]
	waiting  map[disk.ID]*pendingErasure // only Run uses it
}

// pendingErasure is the state of a drive that could not be erased yet.
type pendingErasure struct {
	since, due time.Time
	delay      time.Duration
	cause      string
}

// NewDrainedDrives returns a DrainedDrives. Call Run to start it.
func NewDrainedDrives(c DrainedDrivesConfig) *DrainedDrives {
	return &DrainedDrives{DrainedDrivesConfig: c, waiting: map[disk.ID]*pendingErasure{}}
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
				continue
			}
			if pending := x.eraseIfDue(ctx, d); pending != nil && time.Since(pending.since) >= eraseGrace {
				problems = append(problems, fmt.Sprintf("drive %d at %s was not erased: %s", d.Num, d.Path, pending.cause))
			}
		}
		x.problems.Store(&problems)
	}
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
		x.OnErased(d.Path)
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

// checkUnneeded returns an error unless there is evidence that no recovery can need the drive.
func (x *DrainedDrives) checkUnneeded(ctx context.Context, d node.RetiredDrive, id *disk.Identity) error {
	wait := func(cause string) error { return errs.E("ops.DrainedDrives", errs.Precondition, cause) }
	if err := x.Refresh(ctx); err != nil {
		return wait("the control plane is unavailable")
	}
	state := x.State()
	lost, _ := x.Healer.Lost()
	switch {
	case !state.WasDrained(d.Num, d.ID):
		return wait("the control plane has no record of its drain")
	case state.HoldsAnyShards():
		return wait("a data loss has not been released; see `ostraka admin lost release`")
	case len(lost) > 0:
		return wait("versions are lost; see `ostraka admin lost list`")
	case len(id.OldDatabases) > 0 && len(x.Healer.Status().WrittenOff) > 0:
		return wait("its old databases may have versions that were written off; delete them with `ostraka repair --release-databases`")
	case len(state.Replacements()) > 0:
		return wait("a drive is being replaced")
	}

	for _, member := range state.Layout().Drives() {
		drive, isOnline := x.Drive(member.Num)
		if !isOnline || state.Retired(member.Num) {
			return wait(fmt.Sprintf("drive %d is offline", member.Num))
		}
		hasLostWrites, err := node.HasLostWrites(ctx, drive)
		if err != nil {
			return wait(fmt.Sprintf("drive %d does not respond", member.Num))
		}
		if hasLostWrites {
			return wait(fmt.Sprintf("drive %d has lost writes; see WRITES_LOST in `ostraka doctor`", member.Num))
		}
	}
	if slices.ContainsFunc(x.Set.Status(), func(p node.PathStatus) bool { return p.LostWrites }) {
		return wait("a drive has lost writes; see WRITES_LOST in `ostraka doctor`")
	}
	return x.CheckKeys(d.Path)
}
