package ops

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/internal/tick"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/upkeep/health"
)

// maxRestoreDelay limits the pause between two passes over a drive's old databases. The pause starts
// at the duration of a pass and doubles, unless more versions have been lost.
const maxRestoreDelay = 24 * time.Hour

// OldDatabasesConfig configures OldDatabases. All fields are required.
type OldDatabasesConfig struct {
	Set    *node.Set
	State  func() *cluster.State
	Healer admin.Healer // reports on the whole cluster
	// Retention is work.Env.Retention.
	Retention func(ctx context.Context) (node.Retention, error)
	// Attach is Attacher.Attach.
	Attach func(ctx context.Context, path, cursor string) (*adminapi.AttachResult, error)
	Logger *slog.Logger
}

// OldDatabases manages the databases that rebuilds in place and repairs have replaced on the local
// drives. While versions are lost or written off, it copies missing shards from them. It removes them
// if the operator releases them, or if a rebuild has verifiably lost nothing.
type OldDatabases struct {
	OldDatabasesConfig

	inUse  chan struct{} // holds a value while an old database is read or removed
	held   atomic.Pointer[[]HeldDatabases]
	drives map[uint16]*keptDatabases // only Run uses it
}

// keptDatabases is the state of one drive's old databases.
type keptDatabases struct {
	size   int64
	lost   int // the number of listed keys that were lost or written off at the last pass
	due    time.Time
	delay  time.Duration
	failed bool // whether the last pass has failed
}

// NewOldDatabases returns an OldDatabases. Call Run to start it.
func NewOldDatabases(c OldDatabasesConfig) *OldDatabases {
	return &OldDatabases{OldDatabasesConfig: c, inUse: make(chan struct{}, 1), drives: map[uint16]*keptDatabases{}}
}

// HeldDatabases describes the old databases of one drive.
type HeldDatabases struct {
	Drive uint16
	Paths []string
	Bytes int64
}

// Held lists the old databases that the server does not remove automatically. It does no I/O.
func (o *OldDatabases) Held() []HeldDatabases {
	list := o.held.Load()
	if list == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(*list), func(held HeldDatabases) bool {
		d, open := o.Set.Local(held.Drive)
		return !open || len(d.OldDatabases()) == 0
	})
}

// Release implements admin.Config.ReleaseDatabases.
func (o *OldDatabases) Release(ctx context.Context, drive uint16) (*adminapi.ReleasedDatabases, error) {
	const op = "server.ReleaseDatabases"
	d, open := o.Set.Local(drive)
	if !open {
		return nil, errs.E(op, errs.Precondition, fmt.Sprintf("drive %d is not in service; check its number with `ostraka admin drive list`, "+
			"or stop the server and run `ostraka repair --release-databases`", drive))
	}
	// Until the rebuild has ended, the old database can have the only readable copy of a record.
	if slices.ContainsFunc(o.State().Replacements(), func(r cluster.Replacement) bool { return r.New == drive }) {
		return nil, errs.E(op, errs.Precondition, fmt.Sprintf("drive %d is still being rebuilt; wait until that has finished, "+
			"or stop the server and run `ostraka repair --release-databases`", drive))
	}

	size, err := d.OldDatabaseBytes(ctx)
	if err != nil {
		return nil, err
	}
	if err := o.remove(ctx, d); err != nil {
		return nil, err
	}
	return &adminapi.ReleasedDatabases{Drive: drive, Bytes: size}, nil
}

// Run works until ctx is done.
func (o *OldDatabases) Run(ctx context.Context) {
	for retry.Sleep(ctx, tick.Next(rebuildPoll)) {
		drives := slices.DeleteFunc(o.Set.Open(), func(d *disk.Drive) bool {
			return len(d.OldDatabases()) == 0 || !o.track(ctx, d)
		})
		if len(drives) == 0 {
			continue
		}
		lost := o.countLost()
		o.publish(drives, lost > 0)
		for _, d := range drives {
			o.runPassIfDue(ctx, d, lost)
		}
	}
}

// track adds a drive to o.drives, and reports whether that has succeeded.
func (o *OldDatabases) track(ctx context.Context, d *disk.Drive) bool {
	if o.drives[d.Num()] != nil {
		return true
	}
	size, err := d.OldDatabaseBytes(ctx)
	if err == nil {
		o.drives[d.Num()] = &keptDatabases{size: size}
	}
	return err == nil
}

// countLost returns a lower bound for the number of keys that are lost or written off.
func (o *OldDatabases) countLost() int {
	lost, more := o.Healer.Lost()
	n := len(lost) + len(o.Healer.Status().WrittenOff)
	if more {
		n++
	}
	return n
}

// publish sets the result of Held.
func (o *OldDatabases) publish(drives []*disk.Drive, hasLost bool) {
	var list []HeldDatabases
	for _, d := range drives {
		kept := o.drives[d.Num()]
		id := d.Identity()
		if hasLost || kept.failed || id.PinsOldDatabases() || id.HasDatabaseFromRepair() {
			list = append(list, HeldDatabases{Drive: d.Num(), Paths: d.OldDatabases(), Bytes: kept.size})
		}
	}
	o.held.Store(&list)
}

func (o *OldDatabases) runPassIfDue(ctx context.Context, d *disk.Drive, lost int) {
	kept := o.drives[d.Num()]
	mayRemove := o.mayRemove(ctx, d)
	if !mayRemove && (lost == 0 || o.Healer.Status().Settings.Paused) {
		return
	}
	if lost > kept.lost || mayRemove && !kept.failed {
		kept.delay = 0
	} else if time.Now().Before(kept.due) {
		return
	}

	started := time.Now()
	copied, err := o.restoreShards(ctx, d)
	// The pass has shown that each readable shard is either unreferenced or intact elsewhere.
	if err == nil && copied == 0 && o.mayRemove(ctx, d) {
		err = o.remove(ctx, d)
	}
	if copied > 0 {
		o.Logger.Info("copied missing shards from an old metadata database", "drive", d.Num(), "shards", copied)
	}
	if err != nil && ctx.Err() == nil {
		o.Logger.Warn("failed to read or remove an old metadata database; will retry", "drive", d.Num(), "err", err)
	}

	kept.lost = lost
	kept.failed = err != nil
	kept.delay = retry.Backoff{First: max(rebuildPoll, time.Since(started)), Max: maxRestoreDelay}.Next(kept.delay)
	kept.due = time.Now().Add(kept.delay)
}

// mayRemove reports whether the old databases of d may go without a call of Release.
func (o *OldDatabases) mayRemove(ctx context.Context, d *disk.Drive) bool {
	id := d.Identity()
	state := o.State()
	if id.PinsOldDatabases() || len(state.Replacements()) > 0 || len(o.Set.Damaged()) > 0 {
		return false
	}
	status := o.Healer.Status()
	if status.State != health.StateHealthy {
		return false
	}
	if retention, err := o.Retention(ctx); err != nil || retention != node.NoRetention {
		return false
	}
	if !id.HasDatabaseFromRepair() {
		return len(status.WrittenOff) == 0
	}
	if len(id.OldDatabases) > 1 && len(status.WrittenOff) > 0 { // One may be from an earlier rebuild.
		return false
	}

	// Releasing a repair's loss releases its databases too. Release 0.7.0 did not pin those of a repair
	// without a loss, so the loss must also have been released after the repair.
	return len(id.Rebuilds) > 0 && slices.ContainsFunc(state.Losses(), func(loss cluster.Loss) bool {
		return loss.IsFromRepair() && loss.Released >= id.Rebuilds[len(id.Rebuilds)-1].UnixNano()
	})
}

// restoreShards attaches each old database of d, and returns the number of shards that it has copied.
func (o *OldDatabases) restoreShards(ctx context.Context, d *disk.Drive) (copied int, failed error) {
	for _, path := range d.OldDatabases() {
		for cursor := ""; ; {
			step, err := o.attachStep(ctx, path, cursor)
			if err != nil {
				failed = err
				break
			}
			copied += step.Copied
			if step.Failed > 0 {
				failed = errors.New(step.Problem)
			}
			cursor = step.Next
			if cursor == "" {
				break
			}
		}
	}
	return copied, failed
}

func (o *OldDatabases) attachStep(ctx context.Context, path, cursor string) (*adminapi.AttachResult, error) {
	if err := o.lock(ctx); err != nil {
		return nil, err
	}
	defer o.unlock()
	switch disk.Inspect(vfs.Default, path).Status {
	case disk.Missing, disk.Empty, disk.Occupied: // Its removal has started.
		return new(adminapi.AttachResult), nil
	default:
		return o.Attach(ctx, path, cursor)
	}
}

func (o *OldDatabases) remove(ctx context.Context, d *disk.Drive) error {
	if err := o.lock(ctx); err != nil {
		return err
	}
	defer o.unlock()
	return d.RemoveOldDatabases(ctx)
}

func (o *OldDatabases) lock(ctx context.Context) error {
	select {
	case o.inUse <- struct{}{}:
		return nil
	case <-ctx.Done():
		return errs.Wrap("server.OldDatabases", ctx.Err())
	}
}

func (o *OldDatabases) unlock() { <-o.inUse }
