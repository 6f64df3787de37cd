package ops

import (
	"context"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/internal/errs"
)

// attachStep is how long one request works. It is shorter than the timeouts of common proxies.
const attachStep = 15 * time.Second

// Attacher uses retired drives as a source of shards.
type Attacher struct {
	Drives       *engine.Drives
	Engine       *engine.Engine
	MetadataDirs []string
}

// Attach implements admin.Config.AttachDrive. The drive is open, read-only, only during the call.
func (a Attacher) Attach(ctx context.Context, path, cursor string) (*adminapi.AttachResult, error) {
	const op = "server.Attach"
	path = disk.ResolvePath(path)
	if in := disk.Inspect(vfs.Default, path); in.Identity == nil || in.Identity.Cluster != a.Drives.Cluster() {
		return nil, errs.E(op, errs.Invalid, path+" is not a drive of this deployment; check that its disk is mounted, and select its node with --node")
	}
	if a.isOpen(path) {
		return nil, errs.E(op, errs.Precondition, path+" is in use by a running server; specify the old disk, which is no longer in service")
	}
	old, err := disk.OpenSalvaged(vfs.Default, path, disk.Options{MetadataDirs: a.MetadataDirs})
	if err != nil {
		return nil, errs.E(op, errs.Invalid, adminapi.Explain(err))
	}
	defer old.Close()
	end := time.Now().Add(attachStep)
	n, next, err := a.Engine.Healer.Parts.Shards.RestoreFrom(ctx, old, cursor, func() bool { return time.Now().Before(end) })
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	result := &adminapi.AttachResult{Copied: n.Copied, Present: n.Present, Unused: n.Unused, Damaged: n.Damaged, Failed: n.Failed,
		Problem: adminapi.Explain(n.Problem), Next: next}
	if old.Identity != nil {
		result.Drive = old.Identity.Num
	}
	if old.Damage != nil {
		result.Warning = "the drive's metadata is missing or damaged, so shards of small objects may be missed: " + adminapi.Explain(old.Damage)
	}
	return result, nil
}

// isOpen reports whether this or another process has the drive at path open.
func (a Attacher) isOpen(path string) bool {
	given, err := os.Stat(path)
	if err != nil {
		return false
	}
	for _, p := range a.Drives.Status() {
		if own, err := os.Stat(p.Path); err == nil && os.SameFile(given, own) {
			return p.Open
		}
	}
	return machine.DriveInUse(path)
}
