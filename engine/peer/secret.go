package peer

import (
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/ostraka/ostraka/cluster/trust"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/vfsx"
)

// readSecret reads the cluster secret. It returns the zero Secret if no file is configured or the
// file does not exist.
func readSecret(cfg *config.Server) (trust.Secret, error) {
	if cfg.SecretFile == "" {
		return trust.Secret{}, nil
	}
	raw, err := os.ReadFile(cfg.SecretFile)
	if errors.Is(err, os.ErrNotExist) {
		return trust.Secret{}, nil
	}
	if err != nil {
		return trust.Secret{}, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to read the --cluster-secret-file", Err: err}
	}
	return trust.ParseSecret(raw)
}

// ClusterOfSecret returns the cluster that the configured secret names. It returns zero if there is no
// secret yet, or if it names none.
func ClusterOfSecret(cfg *config.Server) (disk.ID, error) {
	secret, err := readSecret(cfg)
	return secret.Cluster(), err
}

// CheckSecretIsUnused returns an error if the secret names a cluster, unless --new-store is set. Call it
// before empty drives become a new cluster.
func CheckSecretIsUnused(cfg *config.Server) error {
	id, err := ClusterOfSecret(cfg)
	if err != nil || id.IsZero() || cfg.NewStore {
		return err
	}
	join := "If only this node's drives are lost, set --join to the addresses of other nodes. "
	if len(cfg.Join) > 0 {
		join = "If other nodes still have their drives, add their addresses to --join. "
	}
	return errs.E("server", errs.Precondition, fmt.Sprintf("all drive directories are empty, but cluster %s was created with this secret. "+
		"Are the disks mounted? %sIf all nodes are lost, start with --new-store to create a new, empty cluster", id, join))
}

// makeSecret generates a secret that names the cluster, and writes it to the configured file, which must
// not exist.
func makeSecret(cfg *config.Server, cluster disk.ID, log *slog.Logger) (trust.Secret, error) {
	s := trust.NewSecretFor(cluster)
	if err := vfsx.MakePrivate(cfg.SecretFile, s.Reveal()+"\n"); err != nil {
		return trust.Secret{}, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to write the cluster secret to " + cfg.SecretFile, Err: err}
	}
	log.Warn("generated the cluster secret; copy it securely to the other nodes, because anyone who has it can join", "file", cfg.SecretFile)
	return s, nil
}
