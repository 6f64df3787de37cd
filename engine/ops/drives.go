package ops

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/retry"
	"github.com/ostraka/ostraka/node"
	"github.com/ostraka/ostraka/placement"
	"github.com/ostraka/ostraka/upkeep/health"
	"github.com/ostraka/ostraka/upkeep/rebalance"
)

// driveSet is the part of the local drive set that Drives uses.
type driveSet interface {
	engine.Slots
	Status() []node.PathStatus
	// Local returns a drive if it is open.
	Local(num uint16) (*disk.Drive, bool)
	Quarantine(ctx context.Context, num uint16, why string) error
	Release(ctx context.Context, num uint16) error
}

// replacementControl is the part of the control plane that Drives uses.
type replacementControl interface {
	engine.ReplacementControl
	rebalance.MoveControl
	State() *cluster.State
	BeginReplace(ctx context.Context, old uint16, d placement.Drive, path string) (cluster.Replacement, error)
	DriveLost(num uint16)
	PlanRecovery() (cluster.Recovery, error)
	Recover(ctx context.Context, lost ...disk.ID) (cluster.Recovery, error)
	PlanRejoin(ctx context.Context) (cluster.Rejoin, error)
	Rejoin(ctx context.Context, lost ...disk.ID) (cluster.Rejoin, error)
}

const (
	replaceReplyTimeout = 10 * time.Second // how long Replace waits so that it can report a problem
	// vanishTimeout is how long to wait for the server to notice that a drive has disappeared. It
	// allows for a busy machine.
	vanishTimeout  = 20 * time.Second
	vanishInterval = 100 * time.Millisecond
)

// Drives implements admin.Operator.
type Drives struct {
	set       driveSet
	control   replacementControl
	Replacer  *engine.Replacer
	Unmounted func(path string) bool // reports whether path is no longer a mount point; may be nil
	Metadata  MetadataDirs           // may be nil
	Online    func(num uint16) bool  // reports whether a drive of any node is online; may be nil
	// SaveState, if set, writes a backup of a state that is about to be discarded, and returns its path.
	SaveState func(*cluster.State) (path string, err error)
	log       *slog.Logger
}

// MetadataDirs checks the metadata directory that a new drive at path would get, if any.
type MetadataDirs interface {
	// CheckNew is like admin.Operator.CheckNew, for the metadata directory.
	CheckNew(path string) (doubt string, err error)
	// CheckReplacement returns an error if replacing drive old with a drive at path would make too
	// many drives depend on one metadata disk.
	CheckReplacement(old uint16, path string) error
}

var (
	_ admin.Operator      = (*Drives)(nil)
	_ admin.SettingsStore = Settings{}
	_ driveSet            = (*node.Set)(nil)
	_ replacementControl  = engine.Control{}
)

// NewDrives returns the drive operations of node self, which is zero in a standalone server.
// prepared is called when a replacement is ready for healing.
func NewDrives(set driveSet, control replacementControl, self disk.ID, prepared func(), log *slog.Logger) *Drives {
	replacer := engine.NewReplacer(engine.ReplacerConfig{
		Drives:   set,
		Now:      func() engine.Members { return control.State() },
		Self:     self,
		Lost:     control.DriveLost,
		Prepared: prepared,
		Explain:  adminapi.Explain,
		Logger:   log,
		Control:  control,
		Plans:    control,
	})
	return &Drives{set: set, control: control, log: log, Replacer: replacer}
}

// Replacements implements admin.Operator.
func (o *Drives) Replacements() []adminapi.Replacement {
	var out []adminapi.Replacement
	for _, r := range o.control.State().Replacements() {
		out = append(out, o.describe(r))
	}
	return out
}

func (o *Drives) describe(r cluster.Replacement) adminapi.Replacement {
	phase := health.PhaseMembership
	if r.Phase == cluster.Shards {
		phase = health.PhaseShards
	}
	return adminapi.Replacement{ID: r.ID, Old: r.Old, New: r.New, Path: r.Path, Phase: phase, Begun: time.Unix(0, r.Begun).UTC(), Problem: o.Replacer.Problem(r.ID)}
}

// CheckNew implements admin.Operator.
func (o *Drives) CheckNew(ctx context.Context, path string) (doubt string, err error) {
	const op = "server.CheckNew"
	// A vanished drive is usually noticed within a second or two.
	for until := time.Now().Add(vanishTimeout); time.Now().Before(until) && o.driveVanished(path); {
		if !retry.Sleep(ctx, vanishInterval) {
			return "", errs.As(op, errs.Canceled, ctx.Err())
		}
	}
	at := slices.IndexFunc(o.set.Status(), func(p node.PathStatus) bool { return p.Path == path })
	if at < 0 {
		return "", errs.E(op, errs.NotFound, path+" is not one of the server's drive paths (see `ostraka admin drive list`); add it to the server's drive list and restart the server")
	}
	p := o.set.Status()[at]
	if p.Open {
		return "", errs.E(
			op,
			errs.Exists,
			fmt.Sprintf("drive %d is in service at %s, but a new drive needs an empty directory; "+
				"mount the new disk at another drive path and pass --old %[1]d, or quarantine drive %[1]d and change its disk", p.Num, path),
		)
	}
	for _, r := range o.control.State().Replacements() {
		d, _ := o.control.State().Layout().Drive(r.New)
		onThisNode := o.Replacer.Self.IsZero() || d.Node == o.Replacer.Self
		if onThisNode && r.Path == path && o.Replacer.AwaitsFormat(r) {
			return "", errs.E(op, errs.Exists, fmt.Sprintf("%s is already being set up as drive %d to replace drive %d", path, r.New, r.Old))
		}
	}
	if p.Blocked {
		return "", errs.E(op, errs.Unavailable, "calls to the disk at "+path+" are still blocked, so the path cannot be used; "+
			"reset or disconnect that disk, or use another path")
	}
	in := disk.Inspect(vfs.Default, path)
	if dir := machine.DiskOf(path); in.Status == disk.Missing && dir != path {
		// A new disk lacks the directory of a converted drive. Replace creates it.
		if _, err := os.Stat(dir); err == nil {
			in.Status = disk.Empty
		}
	}
	switch in.Status {
	case disk.Empty:
		if o.Metadata != nil {
			if doubt, err := o.Metadata.CheckNew(path); doubt != "" || err != nil {
				return doubt, err
			}
		}
		if o.Unmounted != nil && o.Unmounted(path) {
			return fmt.Sprintf("nothing is mounted at %s, which used to be a mount point: is the new disk mounted?", path), nil
		}
		var drives []string
		for _, p := range o.set.Status() {
			if p.Open {
				drives = append(drives, machine.DiskOf(p.Path))
			}
		}
		doubt = machine.MissingMountWarning(machine.DiskOf(path), drives)
		if doubt == "" && isWriteProtected(path) {
			message := "the server may not write to " + path + ": mount it for writing, and make the server's user its owner"
			return "", &errs.Error{Op: op, Kind: errs.Invalid, Msg: message, Err: os.ErrPermission}
		}
		return doubt, nil
	case disk.Missing:
		return "", errs.E(op, errs.Invalid, machine.DiskOf(path)+" does not exist: mount the new disk there, or create the directory")
	case disk.Occupied:
		return "", errs.E(op, errs.Invalid, path+" contains other files; a new drive needs an empty directory")
	case disk.Identified, disk.Damaged, disk.Retired, disk.Corrupt, disk.TooNew, disk.Foreign, disk.WrongDrive:
		return "", errs.E(op, errs.Invalid, path+" already contains a drive, and Ostraka never overwrites one; "+
			"mount another disk there or move the files elsewhere, and keep them until the rebuild is verified")
	}
	return "", &errs.Error{Op: op, Kind: errs.Drive, Msg: path + " cannot be used", Err: in.Err}
}

func isWriteProtected(path string) bool {
	err := unix.Faccessat(unix.AT_FDCWD, path, unix.W_OK, unix.AT_EACCESS)
	return errors.Is(err, os.ErrPermission) || errors.Is(err, unix.EROFS)
}

// driveVanished reports whether the drive at path is still in service although it has disappeared
// from that directory. A different disk may have been mounted in its place.
func (o *Drives) driveVanished(path string) bool {
	return slices.ContainsFunc(o.set.Status(), func(p node.PathStatus) bool {
		d, ok := o.set.Local(p.Num)
		return p.Path == path && p.Open && ok && d.Present() != nil
	})
}

// Replace implements admin.Operator.
func (o *Drives) Replace(ctx context.Context, old uint16, path string) (adminapi.Replacement, error) {
	if err := o.explainLostQuorum(nil); err != nil {
		return adminapi.Replacement{}, err
	}
	if o.Metadata != nil {
		if err := o.Metadata.CheckReplacement(old, path); err != nil {
			return adminapi.Replacement{}, err
		}
	}
	if err := machine.CreateConvertedDrive(path); err != nil {
		return adminapi.Replacement{}, err
	}
	return o.begin(ctx, old, path, disk.NewID())
}

// begin replaces a drive with a new one at path. The caller has just generated its ID.
func (o *Drives) begin(ctx context.Context, old uint16, path string, id disk.ID) (adminapi.Replacement, error) {
	var r cluster.Replacement
	// Retries use the same ID, which makes them idempotent.
	d := placement.Drive{ID: id, Node: o.Replacer.Self}
	if du, err := vfs.Default.GetDiskUsage(path); err == nil {
		d.Capacity = du.TotalBytes
	}
	o.Replacer.Expect(d.ID)
	err := controlplane.Persist(ctx, func() (err error) {
		r, err = o.control.BeginReplace(ctx, old, d, path) // the commit point
		return err
	})
	if err != nil {
		return adminapi.Replacement{}, o.explainLostQuorum(err)
	}
	o.log.Warn("started a drive replacement", "replacement", r.ID, "old", r.Old, "new", r.New, "path", r.Path)
	ended := o.Replacer.Ask()
	timer := time.NewTimer(replaceReplyTimeout)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
	case <-ctx.Done(): // The replacement continues in the background.
	}
	return o.describe(r), nil
}

// Quarantine implements admin.Operator.
func (o *Drives) Quarantine(ctx context.Context, num uint16, why string) error {
	return o.set.Quarantine(ctx, num, why)
}

// Release implements admin.Operator.
func (o *Drives) Release(ctx context.Context, num uint16) error { return o.set.Release(ctx, num) }
