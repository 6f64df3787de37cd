package machine

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// modeFile exists on each drive of a store in MinIO compatibility mode. The control plane stores
// the mode, but a process needs it earlier, to choose its addresses and root keys.
const modeFile = "compat-minio"

const modeFileText = "This store is in MinIO compatibility mode. To end the mode, start the server with --compat aws.\n"

// convertedDrive is the path of a drive within a directory of a converted MinIO volume. It leaves
// markerDir itself to markers and to the conversion's files.
const convertedDrive = markerDir + "/drive"

// ConvertedDrive returns the path of the drive that the conversion of a MinIO volume creates in dir.
func ConvertedDrive(dir string) string { return filepath.Join(dir, convertedDrive) }

// DiskOf returns the directory that is mounted for a drive: the drive's own path, unless that is a
// result of ConvertedDrive.
func DiskOf(path string) string {
	if dir := filepath.Dir(filepath.Dir(path)); ConvertedDrive(dir) == path {
		return dir
	}
	return path
}

// InspectDrives returns what drive directories reveal about the compatibility mode. It changes
// nothing.
func InspectDrives(paths []string) config.DriveState {
	state := config.DrivesNew
	for _, path := range paths {
		if exists(ConvertedDrive(path)) {
			path = ConvertedDrive(path)
		}
		if exists(filepath.Join(path, modeFile)) {
			return config.DrivesInMinIOMode
		}
		switch in := disk.Inspect(vfs.Default, path); {
		case in.Status == disk.Missing, in.Status == disk.Empty, in.Status == disk.Occupied:
		case in.Status == disk.Identified && in.Identity.Forming: // The first start was interrupted.
		default:
			state = config.DrivesInUse
		}
	}
	return state
}

// RecordMode creates or removes the mode file in the directories of open drives.
func RecordMode(dirs []string, minio bool) error {
	var failed []error
	for _, dir := range dirs {
		switch file := filepath.Join(dir, modeFile); {
		case exists(file) == minio:
		case minio:
			failed = append(failed, vfsx.ReplaceFile(vfs.Default, file, []byte(modeFileText)))
		default:
			failed = append(failed, os.Remove(file))
		}
	}
	return errors.Join(failed...)
}

// PrepareDrives rejects paths inside a drive. In MinIO compatibility mode, it also creates the only
// directory of a standalone server, as MinIO does. Call it before the drives are opened.
func (n *Markers) PrepareDrives() error {
	paths := n.cfg.Drives
	if !slices.ContainsFunc(paths, func(path string) bool { return disk.Inspect(vfs.Default, path).Identity != nil }) {
		for _, path := range paths {
			// The image's default command would otherwise create an empty store in /data/d1 to /data/d4.
			parent := filepath.Dir(path)
			isDrive := exists(filepath.Join(parent, disk.IdentityFile)) || exists(ConvertedDrive(parent)) || exists(filepath.Join(parent, ".minio.sys"))
			if isDrive && slices.Contains(imageDrives, filepath.Base(path)) {
				return errs.E("server", errs.Invalid,
					path+" is inside the drive "+parent+"; nothing was changed. To use its data, start with "+parent+" as the drive")
			}
		}
	}
	if !HasBucketDirectories(n.cfg) {
		return nil
	}
	path := paths[0]
	if known, err := n.read(path); err != nil || len(known) > 0 {
		return err // A store was here, so its disk may just not be mounted.
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && exists(filepath.Dir(path)) {
		if err := os.Mkdir(path, 0o750); err != nil {
			return &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "cannot create the data directory " + path, Err: err}
		}
		n.log.Warn("created the missing data directory; if a disk should be mounted there, stop the server and mount it", "path", path)
	}
	return nil
}
