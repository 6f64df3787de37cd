package machine

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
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

// An empty directory looks the same at a first start and when its disk is not mounted. Marker files
// outside the drives therefore record what was there, and CheckFormat consults them before empty
// directories are formatted:
//
//   - A drive marker records which drive a directory held. One copy is .ostraka/NAME in the parent
//     directory, so that deleting a trial setup deletes the marker too. Another is drives/HASH in
//     the service's state directory, in case the parent is unmounted or read-only. Both contain a
//     marker as JSON.
//   - The cluster marker, SECRET.cluster next to the secret file, records which cluster was created
//     with the secret. Without it, a node whose disks are missing could create a new cluster with
//     the same secret and address, and other nodes would join it.

const (
	markerDir     = config.NotesDirectory
	maxMarkerSize = 64 << 10 // bytes
)

// marker records which drive was in a directory.
type marker struct {
	Path     string  `json:"path"`
	Cluster  disk.ID `json:"cluster"`
	Node     disk.ID `json:"node,omitzero"` // zero in a standalone server
	Drive    uint16  `json:"drive"`
	Mounted  bool    `json:"mounted"`             // true if the directory was a mount point
	NewStore bool    `json:"new_store,omitempty"` // true if the drive was created with --new-store
	// Device is where the drive was at the last start. It names the disk after that has failed.
	Device devices.Device `json:"device,omitzero"`

	file string // the file that the marker was read from
}

// Markers manages the marker files of this process's drives.
type Markers struct {
	// ForbidReset makes MinIO compatibility mode treat a deleted drive like an unmounted one.
	ForbidReset bool

	cfg *config.Server
	log *slog.Logger

	mu     sync.Mutex // serializes writes, and guards warned
	warned bool
}

// NewMarkers returns the markers of the drives in cfg.
func NewMarkers(cfg *config.Server, log *slog.Logger) *Markers { return &Markers{cfg: cfg, log: log} }

// files returns the possible locations of a directory's marker.
func (n *Markers) files(path string) []string {
	path = DiskOf(path) // The marker must be outside the disk.
	files := []string{filepath.Join(filepath.Dir(path), markerDir, filepath.Base(path))}
	if n.cfg.StateDirectory != "" {
		sum := sha256.Sum256([]byte(path))
		files = append(files, filepath.Join(n.cfg.StateDirectory, "drives", hex.EncodeToString(sum[:16])))
	}
	return files
}

// readMarker reads the marker of the drive directory path from file. It returns nil if the file
// does not exist. If the file is damaged, it returns a marker without details, which still shows
// that a drive was there.
func readMarker(file, path string) (*marker, error) {
	raw, err := vfsx.ReadFile(vfs.Default, file, maxMarkerSize)
	// An unrelated file may have the marker directory's name.
	none := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
	if none || errors.Is(err, fs.ErrPermission) && !exists(file) {
		return nil, nil
	}
	if err != nil {
		return nil, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to read the marker file for the drive path " + path + " (file " + file + ")", Err: err}
	}
	is := &marker{file: file}
	if json.Unmarshal(raw, is) != nil {
		*is = marker{file: file}
	}
	is.Path = path // The parent directory may have been moved.
	return is, nil
}

func exists(name string) bool {
	_, err := os.Lstat(name)
	return err == nil
}

// read returns all copies of a directory's marker.
func (n *Markers) read(path string) (list []marker, err error) {
	for _, file := range n.files(path) {
		is, err := readMarker(file, path)
		if err != nil {
			return nil, err
		}
		if is != nil {
			list = append(list, *is)
		}
	}
	return list, nil
}

// CheckFormat returns an error if it is unsafe to format the drive directories. Call it if they are
// all empty, before creating a store or joining a cluster.
func (n *Markers) CheckFormat() error {
	var known []marker
	for _, path := range n.cfg.Drives {
		list, err := n.read(path)
		if err != nil {
			return err
		}
		known = append(known, list...)
	}
	if n.wasReset(known) {
		n.log.Warn("creating a new store, because the previous one has been removed from the data directory",
			"path", DiskOf(known[0].Path), "previous", known[0].Cluster)
	} else if len(known) > 0 {
		if err := n.checkAbandoned(known); err != nil {
			return err
		}
	} else if err := checkContainerStorage(n.cfg, n.log); err != nil {
		return err
	}
	if n.cfg.InCluster() && len(n.cfg.Join) == 0 {
		if err := checkBootstrap(n.cfg); err != nil {
			return err
		}
		return n.checkSecretDirectory()
	}
	return nil
}

// checkSecretDirectory returns an error if the directory of the cluster secret file is missing. A new
// cluster writes that file only after its drives are formatted.
func (n *Markers) checkSecretDirectory() error {
	dir := filepath.Dir(n.cfg.SecretFile)
	_, err := os.Stat(dir)
	if !errors.Is(err, fs.ErrNotExist) || n.createsDirectory(dir) {
		return nil
	}
	return errs.E("server", errs.Invalid, "the directory "+dir+" of the --cluster-secret-file does not exist: "+
		"create it, or correct the path. No drive was formatted")
}

// createsDirectory reports whether writing the drive markers creates dir.
func (n *Markers) createsDirectory(dir string) bool {
	dir, _ = filepath.Abs(dir) // It fails only without a working directory.
	for _, path := range n.cfg.Drives {
		for _, file := range n.files(path) {
			file, _ = filepath.Abs(file)
			if strings.HasPrefix(file, dir+string(filepath.Separator)) {
				return true
			}
		}
	}
	return false
}

// checkAbandoned refuses to format directories that held drives, unless the operator has abandoned
// those drives with --new-store.
func (n *Markers) checkAbandoned(known []marker) error {
	const op = "server"
	var held, bare, files []string
	again := false
	for _, is := range known {
		what := is.Path
		if is.Drive != 0 {
			what = fmt.Sprintf("%s (drive %d)", is.Path, is.Drive)
		}
		if !slices.Contains(held, what) {
			held = append(held, what)
		}
		if is.Mounted && n.Unmounted(is.Path) && !slices.Contains(bare, is.Path) {
			bare = append(bare, is.Path)
		}
		files = append(files, is.file)
		again = again || is.NewStore
	}
	if n.cfg.NewStore && !again {
		n.log.Warn("formatting new drives and abandoning the previous ones, because --new-store is set", "were", strings.Join(held, ", "))
		return nil
	}
	slices.Sort(held)
	text := fmt.Sprintf("all drive directories are empty, but they previously held drives of %s %s: %s. Are the disks mounted?", n.kind(), known[0].Cluster, strings.Join(held, ", "))
	if len(bare) > 0 {
		text += fmt.Sprintf(" No disk is mounted at %s, although one was mounted there at the last start.", strings.Join(bare, ", "))
	}
	switch {
	case n.cfg.NewStore: // A flag that was left in a service file must not take effect twice.
		text += fmt.Sprintf(" --new-store takes effect only once, and an earlier start already used it. "+
			"To abandon the data on these drives and format new ones, remove %s", strings.Join(files, ", "))
	case n.cfg.InCluster():
		text += " " + rejoinAdvice(known[0])
	default:
		text += " To abandon their data and create a new, empty store, start with --new-store"
	}
	return errs.E(op, errs.Precondition, text)
}

// Unmounted reports whether a drive directory used to be a mount point, and is not one now.
func (n *Markers) Unmounted(path string) bool {
	list, err := n.read(path)
	return err == nil && slices.ContainsFunc(list, func(is marker) bool { return is.Mounted }) && !mountedAt(path)
}

// rejoinAdvice explains how to bring back a node whose disks were all replaced while it was
// stopped.
func rejoinAdvice(was marker) string {
	old := "OLD-NODE"
	if !was.Node.IsZero() {
		old = was.Node.String()
	}
	return "If you replaced the disks, join as a new node: start with --new-store, --join HOST:PORT (the address of another node), --cluster-secret-file, and a different --node-address. " +
		"Then rebuild the data of the old disks with `ostraka admin node drain " + old + " --dead`"
}

func (n *Markers) kind() string {
	if n.cfg.InCluster() {
		return "cluster"
	}
	return "store"
}

// Update writes the missing markers of open drives, and removes the markers of replaced drives. If
// atStart is set, it also updates whether each directory is a mount point. It does not update that
// later on, because a disk may by then have disappeared without the server having noticed yet.
func (n *Markers) Update(set *node.Set, atStart bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range set.Status() {
		switch {
		case p.Blocked && !atStart, p.State == node.PathHung: // The markers can be on the drive's own disk.
		case p.State == node.PathReplaced:
			n.remove(p.Path)
		case p.Open:
			n.write(marker{Path: p.Path, Cluster: set.Cluster(), Node: set.Node(), Drive: p.Num, Mounted: mountedAt(p.Path), NewStore: n.cfg.NewStore,
				Device: p.Device}, atStart)
		}
	}
	for _, d := range set.Open() { // These markers only serve Unmounted.
		if at := d.MetadataPath(); at != "" {
			n.write(marker{Path: filepath.Dir(at), Cluster: set.Cluster(), Mounted: mountedAt(filepath.Dir(at))}, atStart)
		}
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

// write writes a marker to every writable location. Unless anew is set, it leaves an existing
// marker of the same drive unchanged.
func (n *Markers) write(is marker, anew bool) {
	var failed []error
	files := n.files(is.Path)
	for _, file := range files {
		was, err := readMarker(file, is.Path)
		if err == nil && was != nil && was.Cluster == is.Cluster && was.Drive == is.Drive {
			is.NewStore = was.NewStore
			was.file = ""
			if *was == is || !anew {
				continue
			}
		}
		raw, err := json.Marshal(is)
		if err == nil {
			if err = os.MkdirAll(filepath.Dir(file), 0o755); err == nil {
				err = vfsx.ReplaceFile(vfs.Default, file, append(raw, '\n'))
			}
		}
		if err != nil {
			failed = append(failed, err)
		}
	}
	if len(failed) == len(files) && !n.warned {
		n.warned = true
		n.log.Warn("failed to write a drive marker: if the disk is not mounted at the next start, the server might mistake the empty directory for a new drive. "+
			"Make the parent directory of the drive writable, or set --state-directory (StateDirectory= in a systemd unit)", "path", is.Path, "err", errors.Join(failed...))
	}
}

// remove deletes the markers of a directory whose drive is permanently out of service.
func (n *Markers) remove(path string) {
	for _, file := range n.files(path) {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			n.log.Debug("failed to delete a retired drive's marker file", "file", file, "err", err)
		}
	}
}

// clusterMarkerFile returns the path of the cluster marker.
func clusterMarkerFile(cfg *config.Server) string { return cfg.SecretFile + ".cluster" }

// markedCluster returns the ID of the cluster that was created with the secret on this machine, or
// "" if there is no marker.
func markedCluster(cfg *config.Server) (string, error) {
	raw, err := os.ReadFile(clusterMarkerFile(cfg))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to read the marker file that records which cluster was created with this secret", Err: err}
	}
	return strings.TrimSpace(string(raw)), nil
}

// checkBootstrap returns an error if it is unsafe to create a cluster from empty directories.
func checkBootstrap(cfg *config.Server) error {
	if cfg.SecretFile == "" {
		return errs.E("server", errs.Invalid, "all drive directories are empty. If this node had drives before, check that their disks are mounted. To create a cluster, set --cluster-secret-file "+
			"(a missing file is created with a new secret); to join a cluster, also set --join")
	}
	was, err := markedCluster(cfg)
	if err == nil && was != "" {
		err = errs.E(
			"server",
			errs.Precondition,
			fmt.Sprintf("all drive directories are empty, but cluster %s was created with this secret. Are the disks mounted? If they are lost, join that cluster with --join and a different --node-address. "+
				"To create another cluster, use a different --cluster-secret-file, or remove %s", was, clusterMarkerFile(cfg)),
		)
	}
	return err
}

// MarkCluster writes the cluster marker. Call it after the drives are formatted and before the
// cluster can be used.
func MarkCluster(cfg *config.Server, id disk.ID, log *slog.Logger) error {
	was, err := markedCluster(cfg)
	switch {
	case err != nil:
		return err
	case was == id.String():
		return nil
	case was != "":
		return errs.E("server", errs.Precondition, fmt.Sprintf("cluster %s was created with this secret, but these drives belong to cluster %s: use a different --cluster-secret-file", was, id))
	}
	if err := vfsx.MakePrivate(clusterMarkerFile(cfg), id.String()+"\n"); err != nil {
		log.Warn("failed to write the cluster marker file: if this node ever starts without its disks mounted, it will create a second cluster", "file", clusterMarkerFile(cfg), "err", err)
	}
	return nil
}

// MarkExistingCluster writes the cluster marker if it is missing at a restart, because older
// versions did not write one.
func MarkExistingCluster(cfg *config.Server, id disk.ID, log *slog.Logger) {
	if cfg.SecretFile == "" || len(cfg.Join) > 0 || !exists(cfg.SecretFile) {
		return
	}
	if was, err := markedCluster(cfg); err != nil || was != "" {
		return
	}
	if err := vfsx.MakePrivate(clusterMarkerFile(cfg), id.String()+"\n"); err != nil {
		log.Debug("failed to write the file that records which cluster was created with this secret", "err", err)
	}
}
