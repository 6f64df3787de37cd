package machine

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
)

// MinIO stores each bucket in a directory, so its users create buckets with mkdir. A standalone
// server with one drive does the same for empty directories in MinIO compatibility mode.

// driveEntries lists the names that the server uses in a drive, up to their first dot. Temporary
// files and copies have the same names with a suffix.
var driveEntries = []string{"meta", "shards", "lock", "ostraka", "ostraka-node", "root-keys", "new-root-keys", "master-keys", "control-plane", modeFile}

// imageDrives lists the empty directories that the container image has in /data. A container
// runtime copies them into a new volume that is mounted there.
var imageDrives = []string{"d1", "d2", "d3", "d4"}

// HasBucketDirectories reports whether the process has a single drive that it treats as MinIO would.
func HasBucketDirectories(cfg *config.Server) bool {
	return cfg.StartsInMinIOMode() && !cfg.InCluster() && len(cfg.Drives) == 1
}

// IgnoredEntries returns the value of node.Options.Ignore: a function that selects the empty
// directories that do not prevent formatting. It returns nil if the drives must be entirely empty.
func IgnoredEntries(cfg *config.Server) func(path string) bool {
	if !HasBucketDirectories(cfg) {
		return nil
	}
	return isSpareDirectory
}

// isSpareDirectory reports whether path is an empty directory that no server has created. Links are
// not followed.
func isSpareDirectory(path string) bool {
	name := filepath.Base(path)
	stem, _, _ := strings.Cut(name, ".")
	// The marker directory shows that the other directories are drives, whose disks may be unmounted.
	if info, err := os.Lstat(path); err != nil || !info.IsDir() || name == markerDir || slices.Contains(driveEntries, stem) {
		return false
	}
	dir, err := os.Open(path)
	if err != nil {
		return false
	}
	defer dir.Close()
	_, err = dir.Readdirnames(1)
	return errors.Is(err, io.EOF)
}

// BucketDirectories returns the paths of the empty directories that stand for buckets. Their names
// are not validated.
func BucketDirectories(cfg *config.Server) (paths []string, err error) {
	if !HasBucketDirectories(cfg) {
		return nil, nil
	}
	dir := DiskOf(cfg.Drives[0])
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		name, path := e.Name(), filepath.Join(dir, e.Name())
		reserved := name[0] == '.' || name == "lost+found" || disk.IsIncidentalEntry(name) || slices.Contains(imageDrives, name)
		if !reserved && isSpareDirectory(path) && !isConfigured(cfg, path) {
			paths = append(paths, path)
		}
	}
	return paths, err
}

// isConfigured reports whether a setting refers to the directory at path.
func isConfigured(cfg *config.Server, path string) bool {
	dirs := append([]string{cfg.StateDirectory}, cfg.MetadataDirs...)
	return slices.ContainsFunc(dirs, func(dir string) bool { return isSameFile(path, dir) })
}
