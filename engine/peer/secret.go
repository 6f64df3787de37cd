package peer

import (
	"errors"
	"log/slog"
	"os"

	"github.com/ostraka/ostraka/cluster/trust"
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

// makeSecret generates a cluster secret and writes it to the configured file, which must not exist.
func makeSecret(cfg *config.Server, log *slog.Logger) (trust.Secret, error) {
	s := trust.NewSecret()
	if err := vfsx.MakePrivate(cfg.SecretFile, s.Reveal()+"\n"); err != nil {
		return trust.Secret{}, &errs.Error{Op: "server", Kind: errs.Invalid, Msg: "failed to write the cluster secret to " + cfg.SecretFile, Err: err}
	}
	log.Warn("generated the cluster secret; copy it securely to the other nodes, because anyone who has it can join", "file", cfg.SecretFile)
	return s, nil
}
