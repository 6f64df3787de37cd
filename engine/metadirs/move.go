package metadirs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/machine"
	"github.com/ostraka/ostraka/engine/peer"
	"github.com/ostraka/ostraka/engine/resources"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/node"
)

// MoveRequest describes a move of the metadata of a stopped server's drives.
type MoveRequest struct {
	// Drives and MetadataDirs are absolute paths, in the order in which the server gets them. The
	// drives are assigned to the directories in turn.
	Drives, MetadataDirs []string
	// Back moves the metadata from the directories back to the drives.
	Back bool
	// AcceptRisk allows a result in which the loss of one metadata disk loses data.
	AcceptRisk bool
	// Report is called with the outcome for each drive, as a phrase for the operator. Before that,
	// it is called with the disk of each metadata directory that receives metadata.
	Report func(drive, outcome string)
}

// Move moves the metadata of drives into metadata directories, or back. It skips empty
// directories. If a drive cannot be opened or moved, it moves the other drives and then returns an
// error. It is safe to interrupt and to repeat.
func Move(ctx context.Context, m MoveRequest) (err error) {
	const op = "metadirs.Move"
	m.Drives = disk.ResolvePaths(m.Drives)
	open, failed, err := m.openDrives(ctx)
	defer func() {
		for _, d := range open {
			err = errors.Join(err, d.Close(context.WithoutCancel(ctx)))
		}
	}()
	if err != nil {
		return err
	}
	if len(open) == 0 {
		return errs.E(op, errs.Drive, "no drive could be opened, so nothing was moved")
	}
	if !m.Back {
		if err := m.check(open); err != nil {
			return err
		}
	}
	for i, path := range m.Drives {
		d := open[i]
		if d == nil {
			continue
		}
		dir, outcome := m.destination(i, d)
		if err := d.MoveMetadata(ctx, dir); ctx.Err() != nil {
			return errs.E(op, errs.Canceled, "the move was interrupted; run the command again to finish it")
		} else if err != nil {
			outcome = "FAILED: " + adminapi.Explain(err)
			failed++
		}
		m.Report(path, outcome)
	}
	if failed > 0 {
		return errs.E(op, errs.Drive,
			fmt.Sprintf("the move failed for %d of %d drives; fix the reported problems and run the command again", failed, len(m.Drives)))
	}
	return nil
}

// openDrives opens the drives and returns them by their index in m.Drives, even after an error. It
// reports and counts the drives that fail to open.
func (m *MoveRequest) openDrives(ctx context.Context) (open map[int]*disk.Drive, failed int, err error) {
	open = map[int]*disk.Drive{}
	o := disk.Options{MetadataDirs: m.MetadataDirs, MemTableSize: resources.MinMemTable, SweepEvery: -1, HoldSweep: true}
	for i, path := range m.Drives {
		if err := machine.CheckDriveOwner(path); err != nil {
			return open, failed, err
		}
		d, err := disk.Open(ctx, vfs.Default, path, o)
		switch status := disk.StatusOf(err); {
		case err == nil:
			open[i], o.Cluster = d, d.Identity().Cluster
		case status == disk.InUse || status == disk.Foreign:
			return open, failed, &errs.Error{Op: "metadirs.Move", Kind: errs.Precondition, Msg: "nothing was moved", Err: err}
		case status == disk.Empty:
			m.Report(path, "skipped: the directory is empty")
		default:
			m.Report(path, "FAILED: "+adminapi.Explain(err))
			failed++
		}
	}
	return open, failed, nil
}

// destination returns the argument of disk.Drive.MoveMetadata for drive d, which has index i in
// m.Drives, and describes the outcome of a successful move.
func (m *MoveRequest) destination(i int, d *disk.Drive) (dir, outcome string) {
	switch at := d.MetadataPath(); {
	case m.Back && at == "":
		return "", "the metadata is already on the drive"
	case m.Back:
		return "", "moved the metadata back to the drive"
	case at != "":
		return filepath.Dir(at), "the metadata is already in " + at
	}
	dir = node.MetadataDirAt(m.MetadataDirs, i)
	return dir, "moved the metadata to " + filepath.Join(dir, disk.LocationName(d.Num(), d.Identity().Drive))
}

// check returns an error if the metadata of the open drives must not move into the directories.
func (m *MoveRequest) check(open map[int]*disk.Drive) error {
	var copies []cluster.DriveStore
	for _, d := range open {
		copies = append(copies, cluster.DriveStore{Num: d.Num(), KV: d.Control()})
	}
	st, err := cluster.ReadState(copies)
	if err != nil {
		return err
	}
	if st.Version < upgrade.Oldest { // Until the first start has raised the version, an old release may return.
		return errs.E("metadirs.Move", errs.Precondition,
			"the drives are still in the format of an old release: start the server once without --metadata-dir, stop it, and repeat the command")
	}
	sites := node.FindSites(vfs.Default, m.MetadataDirs, st.Layout().Drives())
	var targets []string
	for i, d := range open {
		dir, _ := m.destination(i, d)
		if d.MetadataPath() == "" {
			targets = append(targets, dir)
		}
		if err := disk.CheckMetadataDir(vfs.Default, dir); err != nil {
			return err
		}
		sites[d.Num()] = node.Site{Path: d.Path(), Metadata: dir}
	}
	slices.Sort(targets)
	for _, dir := range slices.Compact(targets) {
		if err := m.checkMounted(dir); err != nil {
			return err
		}
	}
	if m.AcceptRisk || st.Expects().Nodes > 0 {
		return nil
	}
	return peer.RefuseOverloads(sites.SharedDisks().Overloads(st.Layout(), nil))
}

// checkMounted reports the disk of the metadata directory dir, and returns an error if the intended
// disk does not seem to be mounted there.
func (m *MoveRequest) checkMounted(dir string) error {
	if err := machine.NewMarkers(&config.Server{}, slog.New(slog.DiscardHandler)).CheckMetadataDir(dir); err != nil {
		return err
	}
	if machine.LooksUnmounted(dir, m.MetadataDirs) && !m.AcceptRisk {
		return errs.E("metadirs.Move", errs.Precondition, "no disk seems to be mounted at "+dir+
			", although another metadata directory is on a mounted disk: mount the missing disk, or pass --accept-metadata-risk if this is intended")
	}
	where := "the directory is on disk " + cmp.Or(devices.Of(dir).Disk, "(unknown)")
	if machine.OnRootFileSystem(dir) {
		where += "; WARNING: this is the root file system, and mounting an SSD there later would hide the metadata"
	}
	m.Report(dir, where)
	return nil
}
