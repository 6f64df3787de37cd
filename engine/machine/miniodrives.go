package machine

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// modeFile exists on each drive of a store in MinIO compatibility mode. The control plane stores
// the mode, but a process needs it earlier, to choose its addresses and root keys.
const modeFile = "compat-minio"

// minioSystemDirectory exists on each drive of MinIO.
const minioSystemDirectory = ".minio.sys"

const modeFileText = "This store is in MinIO compatibility mode. To end the mode, start the server with --compat aws.\n"

// ConvertedDrive returns the path of the drive that the conversion of a MinIO volume creates in dir.
func ConvertedDrive(dir string) string { return disk.ConvertedPath(dir) }

// DiskOf returns the directory that is mounted for a drive: the drive's own path, unless that is a
// result of ConvertedDrive.
func DiskOf(path string) string {
	if dir := filepath.Dir(filepath.Dir(path)); ConvertedDrive(dir) == path {
		return dir
	}
	return path
}

// CreateConvertedDrive durably creates the directory at path, if that is a result of ConvertedDrive.
func CreateConvertedDrive(path string) error {
	if DiskOf(path) == path {
		return nil
	}
	for _, dir := range []string{filepath.Dir(path), path} {
		err := os.Mkdir(dir, 0o750)
		if err == nil || errors.Is(err, fs.ErrExist) {
			err = vfsx.SyncParent(dir)
		}
		if err != nil {
			return &errs.Error{Op: "server", Kind: errs.Drive, Msg: "cannot create the directory " + dir, Err: err}
		}
	}
	return nil
}

// InspectDrives returns what drive directories reveal about the compatibility mode. It changes
// nothing. It does not wait for a disk that hangs, if another drive has a store. Otherwise it calls
// waiting, and waits until ctx is done.
func InspectDrives(ctx context.Context, paths []string, waiting func(late []string)) config.DriveState {
	probe := Probe[config.DriveState]{
		Read:     inspectDrive,
		Decides:  func(state config.DriveState) bool { return state == config.DrivesInMinIOMode },
		Suffices: func(states map[string]config.DriveState) bool { return hasValue(states, config.DrivesInUse) },
		Waiting:  waiting,
	}
	switch states, err := probe.Run(ctx, paths); {
	case hasValue(states, config.DrivesInMinIOMode):
		return config.DrivesInMinIOMode
	case hasValue(states, config.DrivesInUse) || err != nil: // A drive that has not responded may be in use.
		return config.DrivesInUse
	}
	return config.DrivesNew
}

func inspectDrive(path string) config.DriveState {
	if exists(ConvertedDrive(path)) {
		path = ConvertedDrive(path)
	}
	if exists(filepath.Join(path, modeFile)) {
		return config.DrivesInMinIOMode
	}
	switch in := disk.Inspect(vfs.Default, path); {
	case in.Status == disk.Missing, in.Status == disk.Empty, in.Status == disk.Occupied:
		return config.DrivesNew
	case in.Status == disk.Identified && in.Identity.Forming: // The first start was interrupted.
		return config.DrivesNew
	}
	return config.DrivesInUse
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

// PrepareDrives rejects paths inside a drive, and missing disks if no drive is left. In MinIO
// compatibility mode, it also creates the only directory of a standalone server, as MinIO does. Call
// it before the drives are opened.
func (n *Markers) PrepareDrives(ctx context.Context) error {
	paths := n.cfg.Drives
	probe := Probe[bool]{
		Read:    func(path string) bool { return disk.Inspect(vfs.Default, path).Identity != nil },
		Decides: func(isDrive bool) bool { return isDrive },
		Waiting: LogWaiting(n.log),
	}
	areDrives, err := probe.Run(ctx, paths)
	if err != nil {
		return err
	}
	isNew := !hasValue(areDrives, true)
	if err := n.checkBitnamiVolume(bitnamiDrives, isNew); err != nil {
		return err
	}
	if !isNew {
		return nil
	}
	for _, path := range paths {
		// The image's default command would otherwise create an empty store in /data/d1 to /data/d4.
		parent := filepath.Dir(path)
		isDrive := exists(filepath.Join(parent, disk.IdentityFile)) || hasVolume(parent)
		if isDrive && slices.Contains(imageDrives, filepath.Base(path)) {
			return errs.E("server", errs.Invalid,
				path+" is inside the drive "+parent+"; nothing was changed. To use its data, start with "+parent+" as the drive")
		}
	}
	if err := n.checkMissingDisks(); err != nil || !HasBucketDirectories(n.cfg) {
		return err
	}

	path := paths[0]
	if known, err := n.readEvidence(path); err != nil || len(known) > 0 && !n.wasReset(known) && !n.abandons(known) {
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

// wasReset reports whether the markers of a missing or empty directory show that it was deleted, as
// reset scripts for MinIO do, and not that its disk is unmounted.
func (n *Markers) wasReset(known []marker) bool {
	if n.ForbidReset || !HasBucketDirectories(n.cfg) {
		return false
	}
	path := DiskOf(n.cfg.Drives[0])
	if info, err := os.Lstat(path); err == nil && info.Mode()&fs.ModeSymlink != 0 {
		return false
	}
	// If only the state directory has a marker, the parent directory may be on a disk that is not
	// mounted.
	parentIsPresent := slices.ContainsFunc(known, func(is marker) bool { return is.file == n.files(path)[0] })
	mayBeMount := slices.ContainsFunc(known, func(is marker) bool { return is.Mounted || is.Cluster.IsZero() || n.isOnOtherDisk(is) })
	return parentIsPresent && !mayBeMount
}

// bitnamiDrives matches the directories in which Bitnami's image stores MinIO's data by default.
const bitnamiDrives = "/bitnami/minio/data*"

// checkBitnamiVolume detects a volume of Bitnami's image that the server would ignore, because that
// image needs no command, and the default command of the compatibility image uses /data. It
// prevents the creation of an empty store, and otherwise warns. pattern is bitnamiDrives.
func (n *Markers) checkBitnamiVolume(pattern string, isNew bool) error {
	if !n.cfg.StartsInMinIOMode() {
		return nil
	}
	dirs, _ := filepath.Glob(pattern) // The pattern is valid.
	if dir := string(n.cfg.MinIOEnv["MINIO_DATA_DIR"]); dir != "" {
		dirs = []string{dir}
	}
	dirs = slices.DeleteFunc(dirs, func(dir string) bool {
		return !hasVolume(dir) && !exists(filepath.Join(dir, disk.IdentityFile))
	})
	inUse := func(dir string) bool {
		return slices.ContainsFunc(n.cfg.Drives, func(path string) bool { return isSameFile(dir, DiskOf(path)) })
	}
	if len(dirs) == 0 || slices.ContainsFunc(dirs, inUse) {
		return nil
	}
	command := "server " + strings.Join(dirs, " ")
	if !isNew || n.cfg.NewStore || hasVolume(DiskOf(n.cfg.Drives[0])) {
		n.log.Warn("the volume of Bitnami's MinIO image is not in use; to serve its data, change the container's command", "command", command)
		return nil
	}
	return errs.E("server", errs.Precondition, dirs[0]+" has the data of Bitnami's MinIO image, but is not one of the drives; "+
		"nothing was changed. To serve that data, set the container's command to `"+command+"`. "+
		"To create an empty store instead, start with --new-store")
}

// hasVolume reports whether dir is, or was converted from, a drive of MinIO.
func hasVolume(dir string) bool {
	return exists(filepath.Join(dir, minioSystemDirectory)) || exists(ConvertedDrive(dir))
}

func isSameFile(a, b string) bool {
	first, err := os.Stat(a)
	if err != nil {
		return false
	}
	second, err := os.Stat(b)
	return err == nil && os.SameFile(first, second)
}
