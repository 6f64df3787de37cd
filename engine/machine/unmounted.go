package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/errs"
)

// This file decides from the markers whether an empty or missing directory is a missing disk. A
// directory that contains a drive is never rejected, whatever its markers record. A store can
// therefore be copied, moved or restored, and its next start updates the markers.

// CheckFormat returns an error if it is unsafe to format the drive directories. Call it if they are
// all empty, before creating a store or joining a cluster.
func (n *Markers) CheckFormat() error {
	known, err := n.readEvidence(n.cfg.Drives...)
	if err == nil && len(known) == 0 {
		known, err = n.readOtherDrives()
	}
	if err != nil {
		return err
	}

	switch {
	case len(known) == 0:
		err = checkContainerStorage(n.cfg, n.log)
	case n.wasReset(known):
		n.log.Warn("creating a new store, because the previous one has been removed from the data directory",
			"path", DiskOf(known[0].Path), "previous", known[0].Cluster)
	case n.abandons(known):
		n.log.Warn("formatting new drives and abandoning the previous ones, because --new-store is set", "were", describeDrives(known))
	default:
		err = n.missingDisksError(known)
	}
	return err
}

// readEvidence returns the markers that speak against formatting the directories at paths. A marker in
// the user's directory does so only if the file system has changed. Otherwise the directory was wiped
// on purpose, as test jobs do.
func (n *Markers) readEvidence(paths ...string) (known []marker, err error) {
	for _, path := range paths {
		list, err := n.read(path)
		if err != nil {
			return nil, err
		}
		for _, is := range list {
			if !n.isUserMarker(is.file) || n.isOnOtherDisk(is) {
				known = append(known, is)
			}
		}
	}
	return known, nil
}

// readOtherDrives returns the markers of all drives in the state directory. If none is of a configured
// path, they show that the paths have changed.
func (n *Markers) readOtherDrives() ([]marker, error) {
	if n.cfg.StateDirectory == "" {
		return nil, nil
	}
	all, err := n.readDirectory(n.outsideDirectory())
	isOfMetadata := func(is marker) bool { return is.Drive == 0 && !is.Cluster.IsZero() }
	return slices.DeleteFunc(all, isOfMetadata), err
}

// isOnOtherDisk reports whether a marker's directory, which has no drive, stands for a missing disk.
func (n *Markers) isOnOtherDisk(was marker) bool {
	dir := DiskOf(was.Path)
	now := n.fileSystemOf(dir)
	switch {
	case now.IsVolatile() && now.IsMountedOver(was.FileSystem): // A tmpfs above a mount point, such as /run, is not exempt.
		return false
	case exists(filepath.Join(dir, minioSystemDirectory)): // Another volume of MinIO awaits its conversion.
		return now.LacksMount(was.FileSystem)
	}
	return now.Differs(was.FileSystem)
}

// Unmounted reports whether a disk was mounted for a directory, and none is now. It is false for a new
// disk in place of the previous one.
func (n *Markers) Unmounted(path string) bool {
	list, err := n.read(path)
	return err == nil && slices.ContainsFunc(list, n.lacksMount)
}

func (n *Markers) lacksMount(was marker) bool {
	now := n.fileSystemOf(DiskOf(was.Path))
	if was.FileSystem.Root == "" || now.Root == "" { // The marker is old, or the system does not list its mounts.
		return was.Mounted && !mountedAt(was.Path)
	}
	return now.LacksMount(was.FileSystem)
}

// checkMissingDisks returns an error if a directory is missing or inaccessible because its disk is.
// Call it if no directory has a drive. The advice for such a directory would otherwise be to create
// it, or to change its owner.
func (n *Markers) checkMissingDisks() error {
	known, err := n.readEvidence(n.cfg.Drives...)
	if err != nil || n.abandons(known) {
		return nil // If the markers matter, CheckFormat reports the error.
	}
	for _, is := range known {
		in := disk.Inspect(vfs.Default, is.Path)
		isMissing := in.Status == disk.Missing && n.isOnOtherDisk(is)
		isBare := errors.Is(in.Err, fs.ErrPermission) && n.lacksMount(is)
		if isMissing || isBare {
			return n.missingDisksError(known)
		}
	}
	return nil
}

// abandons reports whether --new-store abandons the drives of the markers. A flag that was left in a
// service file must not take effect twice.
func (n *Markers) abandons(known []marker) bool {
	return n.cfg.NewStore && !slices.ContainsFunc(known, func(is marker) bool { return is.NewStore })
}

// missingDisksError explains why the markers prevent formatting, and how to proceed.
func (n *Markers) missingDisksError(known []marker) error {
	var bare, files []string
	for _, is := range known {
		if is.Path != "" && n.lacksMount(is) && !slices.Contains(bare, DiskOf(is.Path)) {
			bare = append(bare, DiskOf(is.Path))
		}
		files = append(files, is.file)
	}
	kind := "store"
	if n.cfg.InCluster() {
		kind = "cluster"
	}

	text := fmt.Sprintf("all drive directories are empty, but they previously held drives of %s %s: %s. Are the disks mounted?",
		kind, known[0].Cluster, describeDrives(known))
	if !n.isDrivePath(known[0].Path) {
		text = fmt.Sprintf("all drive directories are empty, but the state directory %s records drives of %s %s at other paths: %s. "+
			"Are the paths correct? If you move drives, move their contents too.", n.cfg.StateDirectory, kind, known[0].Cluster, describeDrives(known))
	} else if len(bare) > 0 {
		text += fmt.Sprintf(" No disk is mounted at %s, although one was mounted there at the last start.", strings.Join(bare, ", "))
	}
	switch {
	case n.cfg.NewStore:
		text += " --new-store takes effect only once, and an earlier start already used it. " +
			"To abandon the data on these drives and format new ones, remove " + strings.Join(files, ", ")
	case n.cfg.InCluster():
		text += " If you have replaced the disks, start with --new-store, --cluster-secret-file and --join with the address of another node. " +
			"The machine then joins as a new node, and `ostraka doctor` names the command that retires the old one"
	default:
		text += " To abandon their data and create a new, empty store, start with --new-store"
	}
	return errs.E("server", errs.Precondition, text)
}

// isDrivePath reports whether path is one of the configured drives.
func (n *Markers) isDrivePath(path string) bool { return slices.Contains(n.cfg.Drives, path) }

// describeDrives lists the paths and drive numbers of markers.
func describeDrives(known []marker) string {
	var drives []string
	for _, is := range known {
		switch {
		case is.Path == "":
			drives = append(drives, "a path whose marker "+is.file+" is damaged")
		case is.Drive == 0:
			drives = append(drives, is.Path)
		default:
			drives = append(drives, fmt.Sprintf("%s (drive %d)", is.Path, is.Drive))
		}
	}
	slices.Sort(drives)
	return strings.Join(slices.Compact(drives), ", ")
}
