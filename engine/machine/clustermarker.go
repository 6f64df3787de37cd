package machine

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// The cluster marker, SECRET.cluster next to the secret file, records which cluster was created with
// the secret. Without it, a node whose disks are missing could create a new cluster with the same
// secret and address, and other nodes would join it. Nodes that share one --join list need no marker,
// because they ask each other.

// CheckNewCluster returns an error if it is unsafe to create a cluster without --join from the empty drive
// directories. The argument named is the cluster that the secret names, or zero.
func (n *Markers) CheckNewCluster(named disk.ID) error {
	if err := checkBootstrap(n.cfg, named); err != nil {
		return err
	}
	return n.checkSecretDirectory()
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
		return "", &errs.Error{Op: "server", Kind: errs.Invalid, Err: err,
			Msg: "failed to read the marker file that records which cluster was created with this secret"}
	}
	return strings.TrimSpace(string(raw)), nil
}

// checkBootstrap returns an error if it is unsafe to create a cluster from empty directories.
func checkBootstrap(cfg *config.Server, named disk.ID) error {
	if cfg.SecretFile == "" {
		return errs.E("server", errs.Invalid, "all drive directories are empty. If this node had drives before, check that their disks are mounted. "+
			"To create a cluster, set --cluster-secret-file "+
			"(a missing file is created with a new secret); to join a cluster, also set --join")
	}
	was, err := markedCluster(cfg)
	if err == nil && was != "" && !isAbandoned(cfg, was, named) {
		err = errs.E(
			"server",
			errs.Precondition,
			fmt.Sprintf("all drive directories are empty, but cluster %s was created with this secret. Are the disks mounted? "+
				"If they are lost, join that cluster with --join. "+
				"To create another cluster, use a different --cluster-secret-file, or remove %s", was, clusterMarkerFile(cfg)),
		)
	}
	return err
}

// isAbandoned reports whether --new-store abandons the marked cluster. It abandons only the cluster that
// the secret names, so a flag that is left in a service file does not take effect twice.
func isAbandoned(cfg *config.Server, marked string, named disk.ID) bool {
	return cfg.NewStore && marked == named.String()
}

// MarkCluster writes the cluster marker. Call it after the drives are formatted and before the
// cluster can be used. The argument named is the cluster that the secret names, or zero.
func MarkCluster(cfg *config.Server, id, named disk.ID, log *slog.Logger) error {
	if cfg.SharesJoinList() {
		return nil
	}
	was, err := markedCluster(cfg)
	switch {
	case err != nil:
		return err
	case was == id.String():
		return nil
	case was != "" && !isAbandoned(cfg, was, named):
		return errs.E("server", errs.Precondition,
			fmt.Sprintf("cluster %s was created with this secret, but these drives belong to cluster %s: use a different --cluster-secret-file", was, id))
	}
	if err := vfsx.ReplacePrivate(clusterMarkerFile(cfg), id.String()+"\n"); err != nil {
		log.Warn("failed to write the cluster marker file: if this node ever starts without its disks mounted, it will create a second cluster",
			"file", clusterMarkerFile(cfg), "err", err)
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
