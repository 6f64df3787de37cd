package machine

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/devices"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
	"github.com/ostraka/ostraka/node"
)

// An empty directory looks the same at a first start and when its disk is not mounted. A marker
// outside the drive therefore records, as JSON, which drive a directory held and on which file system.
// It has two copies:
//
//   - .ostraka/NAME in the parent directory, so that deleting a trial setup deletes this copy too.
//   - drives/HASH in the state directory, or else HASH in the user's marker directory, in case the
//     parent is unmounted or read-only.
//
// This file stores the markers, and unmounted.go draws the conclusions.

const (
	markerDir     = config.NotesDirectory
	maxMarkerSize = 64 << 10 // bytes
	markerHashLen = 16       // bytes
)

// marker records which drive was in a directory.
type marker struct {
	Path     string  `json:"path"`
	Cluster  disk.ID `json:"cluster"`
	Node     disk.ID `json:"node,omitzero"`       // zero in a standalone server
	Drive    uint16  `json:"drive"`               // zero for a metadata directory
	Mounted  bool    `json:"mounted"`             // true if the directory was a mount point
	NewStore bool    `json:"new_store,omitempty"` // true if --new-store has been set since the drive was created
	// Device is where the drive was at the last start. It names the disk after that has failed.
	Device devices.Device `json:"device,omitzero"`
	// FileSystem is where the directory was when the drive was last opened.
	FileSystem devices.FileSystem `json:"file_system,omitzero"`

	file string // the file that the marker was read from
}

// Markers manages the marker files of this process's drives.
type Markers struct {
	// ForbidReset makes MinIO compatibility mode treat a deleted drive like an unmounted one.
	ForbidReset bool

	cfg          *config.Server
	log          *slog.Logger
	fs           vfs.FS // stores the markers
	fileSystemOf func(dir string) devices.FileSystem

	mu     sync.Mutex // serializes writes, and guards warned
	warned bool
}

// NewMarkers returns the markers of the drives in cfg.
func NewMarkers(cfg *config.Server, log *slog.Logger) *Markers {
	return &Markers{cfg: cfg, log: log, fs: vfs.Default, fileSystemOf: devices.FileSystemOf}
}

// outsideDirectory returns the directory for the second copy of each marker, or "" if there is none.
func (n *Markers) outsideDirectory() string {
	if n.cfg.StateDirectory != "" {
		return filepath.Join(n.cfg.StateDirectory, "drives")
	}
	// A service's home directory is often its data directory.
	contains := func(dir string) bool { return strings.HasPrefix(n.cfg.MarkerDirectory, DiskOf(dir)+"/") }
	if slices.ContainsFunc(slices.Concat(n.cfg.Drives, n.cfg.Spares, n.cfg.MetadataDirs), contains) {
		return ""
	}
	return n.cfg.MarkerDirectory
}

// isUserMarker reports whether file is in the user's marker directory, which all of the user's servers
// share.
func (n *Markers) isUserMarker(file string) bool { return filepath.Dir(file) == n.cfg.MarkerDirectory }

// files returns the possible locations of a directory's marker. The first is in the parent directory.
func (n *Markers) files(path string) []string {
	path = DiskOf(path) // The marker must be outside the disk.
	files := []string{filepath.Join(filepath.Dir(path), markerDir, filepath.Base(path))}
	if dir := n.outsideDirectory(); dir != "" {
		sum := sha256.Sum256([]byte(path))
		files = append(files, filepath.Join(dir, hex.EncodeToString(sum[:markerHashLen])))
	}
	return files
}

// isAbsent reports whether err, the error of reading the file or directory name, means that this
// process has not written it.
func (n *Markers) isAbsent(name string, err error) bool {
	if errors.Is(err, fs.ErrPermission) {
		_, err := n.fs.Stat(name)
		return err != nil || n.isUserMarker(name)
	}
	// An unrelated file may have the marker directory's name.
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// readFile reads a marker. It returns nil if the file does not exist. If the file is damaged, it
// returns a marker without details, which still shows that a drive was there.
func (n *Markers) readFile(file string) (*marker, error) {
	raw, err := vfsx.ReadFile(n.fs, file, maxMarkerSize)
	if n.isAbsent(file, err) {
		return nil, nil
	}
	if err != nil {
		return nil, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to read the marker file " + file + ", which records where a drive was", Err: err}
	}
	is := &marker{file: file}
	if json.Unmarshal(raw, is) != nil {
		*is = marker{file: file}
	}
	return is, nil
}

// read returns all copies of a directory's marker.
func (n *Markers) read(path string) (list []marker, err error) {
	for _, file := range n.files(path) {
		is, err := n.readFile(file)
		if err != nil {
			return nil, err
		}
		if is != nil {
			is.Path = path // The parent directory may have been moved.
			list = append(list, *is)
		}
	}
	return list, nil
}

// readDirectory returns all markers in dir, which is a result of outsideDirectory.
func (n *Markers) readDirectory(dir string) (list []marker, err error) {
	names, err := n.fs.List(dir)
	if n.isAbsent(dir, err) {
		return nil, nil
	}
	if err != nil {
		return nil, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to list the marker files in " + dir, Err: err}
	}
	slices.Sort(names)
	for _, name := range names {
		if hash, err := hex.DecodeString(name); err != nil || len(hash) != markerHashLen {
			continue
		}
		is, err := n.readFile(filepath.Join(dir, name))
		if err != nil {
			return nil, err
		}
		if is != nil {
			list = append(list, *is)
		}
	}
	return list, nil
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// Update writes the missing markers of open drives, and removes the markers of replaced drives. If
// atStart is set, it also updates where each directory is stored. It does not update that later on,
// because a disk may by then have disappeared without the server having noticed yet.
func (n *Markers) Update(set *node.Set, atStart bool) { n.update(set, atStart, 0) }

// UpdateOpened is like Update for a running server that has just opened drive num. That drive may
// have moved to another disk while it was offline.
func (n *Markers) UpdateOpened(set *node.Set, num uint16) { n.update(set, false, num) }

func (n *Markers) update(set *node.Set, atStart bool, opened uint16) {
	n.mu.Lock()
	defer n.mu.Unlock()
	inUse := map[string]bool{} // by ID of the file system
	for _, p := range set.Status() {
		switch {
		case p.Blocked && !atStart, p.State == node.PathHung: // The markers can be on the drive's own disk.
		case p.State == node.PathReplaced:
			n.remove(p.Path)
		case p.Open:
			is := n.describe(p.Path, set.Cluster())
			is.Node = set.Node()
			is.Drive = p.Num
			is.NewStore = n.cfg.NewStore
			is.Device = p.Device
			n.write(is, atStart || p.Num == opened)
			inUse[is.FileSystem.ID] = true
		}
	}
	for _, d := range set.Open() { // These markers only serve Unmounted.
		if at := d.MetadataPath(); at != "" {
			n.write(n.describe(filepath.Dir(at), set.Cluster()), atStart || d.Num() == opened)
		}
	}
	if atStart {
		n.removeObsolete(inUse)
	}
}

// describe returns a marker with the current location of a directory.
func (n *Markers) describe(path string, cluster disk.ID) marker {
	return marker{
		Path:       path,
		Cluster:    cluster,
		Mounted:    mountedAt(path),
		FileSystem: n.fileSystemOf(DiskOf(path)),
	}
}

// RestoreDevices tells set where the drives that are offline at the start were before. It does not wait
// for the markers to be read, because they can be on a disk that hangs.
func (n *Markers) RestoreDevices(set *node.Set) {
	for _, p := range set.Status() {
		if p.Open {
			continue
		}
		go func() {
			if list, _ := n.read(p.Path); len(list) > 0 { // Without a marker, the device stays unknown.
				set.SetLastDevice(p.Path, list[0].Device)
			}
		}()
	}
}

// write writes a marker to every writable location. Unless refresh is set, it leaves an existing
// marker of the same drive unchanged.
func (n *Markers) write(is marker, refresh bool) {
	files := n.files(is.Path)
	parentErr := n.writeFile(files[0], is, refresh)
	var outsideErr error
	switch {
	case len(files) > 1 && n.isUserMarker(files[1]) && is.FileSystem.IsVolatile():
		n.removeFile(files[1]) // A tmpfs is meant to be empty at the next start.
	case len(files) > 1:
		outsideErr = n.writeFile(files[1], is, refresh)
	case n.cfg.MarkerDirectory != "":
		outsideErr = errors.New("the directory for markers, " + n.cfg.MarkerDirectory + ", is inside a drive")
	}

	if n.warned || outsideErr == nil && (len(files) > 1 || parentErr == nil) {
		return
	}
	// The first copy suffices if the drive is a whole file system, or is on the root file system.
	parentSuffices := is.FileSystem.Root == "/" || is.FileSystem.Root == DiskOf(is.Path) || is.FileSystem.IsVolatile()
	if parentErr != nil || !parentSuffices {
		n.warned = true
		n.log.Warn("failed to write a drive marker: if the disk is not mounted at the next start, the server might mistake the empty directory for a new drive. "+
			"Set --state-directory to a writable directory on the system disk (StateDirectory= in a systemd unit)",
			"path", is.Path, "err", errors.Join(parentErr, outsideErr))
	}
}

// writeFile durably writes one copy of a marker, if that is missing or outdated.
func (n *Markers) writeFile(file string, is marker, refresh bool) error {
	was, err := n.readFile(file)
	if err == nil && was != nil && was.Cluster == is.Cluster && was.Drive == is.Drive {
		is.NewStore = is.NewStore && was.NewStore // After a start without the flag, its next use is deliberate.
		was.file = ""
		if *was == is || !refresh {
			return nil
		}
	}
	raw, err := json.Marshal(is)
	if err != nil {
		return err
	}
	if err := n.createDirectory(filepath.Dir(file)); err != nil {
		return err
	}
	return vfsx.ReplaceFile(n.fs, file, append(raw, '\n'))
}

// createDirectory creates dir and its missing parents, so that they survive a power cut.
func (n *Markers) createDirectory(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := n.fs.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := n.createDirectory(parent); err != nil {
		return err
	}
	if err := n.fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return vfsx.SyncDir(n.fs, parent)
}

// remove deletes the markers of a directory whose drive is permanently out of service.
func (n *Markers) remove(path string) {
	for _, file := range n.files(path) {
		n.removeFile(file)
	}
}

func (n *Markers) removeFile(file string) {
	if err := n.fs.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Debug("failed to delete an obsolete marker file", "file", file, "err", err)
	}
}

// removeObsolete deletes the user's markers of directories that were deleted, such as those of test
// jobs. It examines only the file systems whose IDs are in inUse, because others could hang.
func (n *Markers) removeObsolete(inUse map[string]bool) {
	if n.cfg.MarkerDirectory == "" {
		return
	}
	all, _ := n.readDirectory(n.cfg.MarkerDirectory) // The next start tries again.
	for _, was := range all {
		if was.FileSystem.ID == "" || !inUse[was.FileSystem.ID] {
			continue
		}
		dir := DiskOf(was.Path)
		if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) && n.fileSystemOf(dir) == was.FileSystem {
			n.removeFile(was.file)
		}
	}
}
