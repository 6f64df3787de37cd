package machine

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// Survey describes the drive directories of a server that has not opened them.
type Survey struct {
	// HasDrive is true if some directory has a readable identity.
	HasDrive bool
	// HadStore is true if a marker or an identity shows that a store was created here.
	HadStore bool
	// Unreadable is true if the disk of some directory fails to return its identity.
	Unreadable bool
	// Unmounted is true if a marker shows that the disk of a drive or metadata directory is missing.
	Unmounted bool
	// NeedsMetadataDir is true if a drive has a metadata directory, but the settings name none.
	NeedsMetadataDir bool
}

// Survey examines the drive directories, and changes nothing. It returns as soon as one has a drive.
// Otherwise, if some do not respond, it calls waiting, and waits until they do or ctx is done.
func (n *Markers) Survey(ctx context.Context, waiting func(late []string)) (Survey, error) {
	probe := Probe[Survey]{
		Read:    n.surveyPath,
		Decides: func(s Survey) bool { return s.HasDrive },
		Waiting: waiting,
	}
	results, err := probe.Run(ctx, n.cfg.Drives)
	var all Survey
	for _, s := range results {
		all.HasDrive = all.HasDrive || s.HasDrive
		all.HadStore = all.HadStore || s.HadStore
		all.Unreadable = all.Unreadable || s.Unreadable
		all.Unmounted = all.Unmounted || s.Unmounted
		all.NeedsMetadataDir = all.NeedsMetadataDir || s.NeedsMetadataDir
	}
	return all, err
}

func (n *Markers) surveyPath(path string) Survey {
	if exists(ConvertedDrive(path)) {
		path = ConvertedDrive(path)
	}
	in := disk.Inspect(vfs.Default, path)
	if id := in.Identity; id != nil {
		return Survey{
			HasDrive:         true,
			HadStore:         !id.Forming,
			Unmounted:        id.HasMetadataDir() && slices.ContainsFunc(n.cfg.MetadataDirs, n.Unmounted),
			NeedsMetadataDir: id.HasMetadataDir() && len(n.cfg.MetadataDirs) == 0,
		}
	}

	isWrongPath := slices.ContainsFunc([]error{fs.ErrPermission, syscall.ENOTDIR, syscall.ELOOP, syscall.ENAMETOOLONG},
		func(cause error) bool { return errors.Is(in.Err, cause) })
	markers, _ := n.readEvidence(path) // A marker can be on the disk that has failed.
	return Survey{
		HadStore:   len(markers) > 0,
		Unreadable: in.Status == disk.Damaged || in.Status == disk.Unreadable && !isWrongPath,
		Unmounted:  n.Unmounted(path) || slices.ContainsFunc(markers, n.isOnOtherDisk),
	}
}

// Explains reports whether the condition of the disks has caused err, the error of a start. If it
// returns false, the operator has to correct the settings, the permissions or the version.
func (s Survey) Explains(err error) bool {
	switch {
	case !s.HadStore && !s.Unreadable: // This is a first start, or a mistyped path.
		return false
	case s.NeedsMetadataDir, hasStatus(err, disk.InUse), hasStatus(err, disk.TooNew):
		return false
	case errors.Is(err, fs.ErrPermission): // A bare mount point usually belongs to root.
		return s.Unmounted
	case disk.StatusOf(err) != 0, errs.Is(err, errs.Drive), errs.Is(err, errs.Full):
		return true
	}
	return !s.HasDrive && errs.Is(err, errs.Precondition) // The server has refused to format empty directories.
}

// hasStatus is like comparing disk.StatusOf, but for the errors of all drives in err.
func hasStatus(err error, status disk.Status) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok && disk.StatusOf(err) != status {
		return slices.ContainsFunc(joined.Unwrap(), func(err error) bool { return hasStatus(err, status) })
	}
	return err != nil && (disk.StatusOf(err) == status || hasStatus(errors.Unwrap(err), status))
}

// HasDamagedDatabase reports whether err, the error of a start, includes a damaged metadata database.
func HasDamagedDatabase(err error) bool {
	return hasStatus(err, disk.Corrupt) || hasStatus(err, disk.Retired)
}
