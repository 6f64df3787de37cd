// Package stateexport converts a backup of the control plane into a state file with its secrets.
//
// It runs the exporter of package declare on a copy of the control plane in memory. It opens no drive
// and no connection, and writes no file.
package stateexport

import (
	"context"
	"log/slog"
	"time"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/accountlimits"
	"github.com/ostraka/ostraka/feature/notify"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/ratelimit"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/config"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/recovery/backup"
	"github.com/ostraka/ostraka/s3api"
)

// Export returns the state file and the secrets of a backup.
func Export(ctx context.Context, b *backup.Backup) (*declare.Archive, error) {
	log := slog.New(slog.DiscardHandler)
	control := cluster.NewDraft(b.State, log)
	masterKeys := func() (*crypt.Keyring, error) {
		if b.Keys == nil {
			return nil, errs.E("stateexport", errs.NotFound, "the backup contains no master keys")
		}
		return b.Keys, nil
	}
	operator := iam.OperatorAccount(b.State.ClusterID)
	people := iam.New(iam.Config{Documents: documents{control}, Operator: operator, Keyring: masterKeys})
	env := feature.Env{Settings: &config.Server{}, Control: control, IAM: people, Operator: operator, Logger: log}

	targets := notify.New(notify.Config{
		State:   func() notify.State { return b.State },
		Control: control,
		Master:  masterKeys,
		Account: people.AccountID,
		Now:     time.Now,
	})
	handler := s3api.New(s3api.Config{
		Store:     s3api.Adapt(object.Draft(new(object.Store), engine.Control{Control: control})),
		Verifier:  declare.Sender{},
		Decider:   declare.Everything{},
		AnyRegion: true,
		MinIO:     env.MinIOMode,
		Accounts:  people,
		OwnerName: people.OwnerName,
		Targets:   targets,
	})
	store := &declare.Store{
		People:      people,
		S3:          handler,
		Buckets:     func() []bucket.Bucket { return b.State.Buckets() },
		Refresh:     control.Refresh,
		Quotas:      quota.New(env),
		RateLimits:  ratelimit.New(env),
		Limits:      accountlimits.Declared{Env: env},
		Remotes:     remote.Declared{Env: env},
		Targets:     targets,
		IgnoresACLs: env.MinIOMode,
	}
	return store.ExportWithSecrets(ctx)
}

// documents adapts the control plane to iam.Documents.
type documents struct{ *cluster.Control }

func (d documents) Snapshot() iam.Snapshot { return d.State() }
