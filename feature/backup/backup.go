// Package backup backs up the control plane of a running cluster and restores it, either through
// the admin API or from a file that is staged on a drive. It also writes the drives' recovery files
// (recorder.go) and automatic backups (automatic.go).
//
// The file format and the restore algorithm are in package recovery/backup, which the command line
// also uses. What a restore does with each document is declared with its collection; see package
// docstore.
package backup

import (
	"context"
	"net/http"
	"time"

	"github.com/ostraka/ostraka/admin"
	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/crypt"
	"github.com/ostraka/ostraka/disk"
	"github.com/ostraka/ostraka/engine/controlplane"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/doctor"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/rootkeys"
	"github.com/ostraka/ostraka/keys"
	"github.com/ostraka/ostraka/recovery/backup"
)

// rootKeyGrace is how long the cluster's root keys keep working after a restore has replaced them.
// The operator who runs the restore is still signing requests with them.
const rootKeyGrace = time.Hour

// Service creates and restores backups.
type Service struct {
	Env     feature.Env
	Control *controlplane.Control
	Keys    *keys.Manager
	// Recorder supplies the warnings about recovery files.
	Recorder *Recorder
	// Outcome receives the results of automatic backups.
	Outcome *Outcome
	// Collections returns the declarations of all collections.
	Collections func() docstore.Catalog
}

// Module returns the backup feature.
func Module(s Service) feature.Module {
	create := func(r *http.Request, _ *struct{}) (adminapi.BackupFile, error) {
		file, err := s.BackUp(r.Context())
		return adminapi.BackupFile{Backup: file}, err
	}
	restore := func(r *http.Request, q *adminapi.RestoreRequest) (*adminapi.Restored, error) {
		return s.Restore(r.Context(), q)
	}
	var jobs []feature.Job
	if s.Env.Settings.BackupDir != "" {
		s.Outcome.update(func(b *adminapi.BackupStatus) { b.Dir = s.Env.Settings.BackupDir })
		jobs = append(jobs, (&automatic{s}).run)
	}
	return feature.Module{
		Name: "backup", Jobs: jobs, Collections: docstore.Catalog{backup.Restores},
		Findings: func() []doctor.Finding {
			return append(doctor.Warn(doctor.RecoveryFileOutdated, s.Recorder.Warnings()...), s.Outcome.findings()...)
		},
		Metrics: s.Outcome.metrics(),
		Routes: []admin.Route{
			// Returns a backup of the control plane. Package recovery/backup documents the format.
			admin.Post("backup", "admin:BackUpControlPlane", create).If(!s.Env.IsGateway()).WithSecrets(),
			// Restores a backup of up to 512 MiB, and never replaces or removes key material. A damaged
			// backup changes nothing. If the restore fails partway, repeat it.
			admin.PostUpTo("restore", "admin:RestoreControlPlane", adminapi.MaxBackup, restore).If(!s.Env.IsGateway()).WithSecrets(),
		},
	}
}

func (s Service) operator() backup.Operator {
	return backup.Operator{Number: s.Env.Operator.ID, Canonical: s.Env.Operator.Canonical}
}

// MayHaveForgotten reports whether a restore may have lost the bucket with the given ID.
func (s Service) MayHaveForgotten(bucket uint64) bool {
	return backup.MayHaveForgotten(s.Control.State(), bucket)
}

// BackUp returns a backup file. It contains all secrets, including the master keys.
func (s Service) BackUp(ctx context.Context) (string, error) {
	if err := s.Control.Refresh(ctx); err != nil {
		return "", err
	}
	file, err := s.encode(s.Control.State())
	if err == nil {
		s.Env.Logger.Warn("an operator backed up the control plane, including its secrets")
	}
	return string(file), err
}

// encode returns the backup file of a state.
func (s Service) encode(state *cluster.State) ([]byte, error) {
	keys, err := s.Keys.MasterKeys()
	if err != nil {
		return nil, err // Without the master keys, the secrets could not be restored.
	}

	b := backup.Backup{Made: time.Now(), State: state, Operator: s.operator(), Keys: keys}
	return b.Encode(), nil
}

// Restore restores a backup file into the running cluster.
func (s Service) Restore(ctx context.Context, q *adminapi.RestoreRequest) (*adminapi.Restored, error) {
	b, err := backup.Parse([]byte(q.Backup))
	if err != nil {
		return nil, err
	}
	root, err := s.rootKeysOf(b, q.RootKeys)
	if err != nil {
		return nil, err
	}
	if err := s.Control.Refresh(ctx); err != nil {
		return nil, errs.Wrap("backup.Restore", err)
	}
	if err := b.Fits(s.Control.State()); err != nil {
		return nil, err
	}
	a := &adminapi.Restored{DryRun: q.DryRun, Store: disk.ID(b.State.ClusterID).String(), Made: b.Made.Format(time.RFC3339)}
	master, err := s.importMasterKeys(ctx, b.Keys, a)
	if err != nil {
		return nil, err
	}
	b.State = remote.Grants{Env: s.Env}.UpgradeBackup(b.State)
	o := backup.Options{Collections: s.Collections(), Keys: master, Overwrite: q.Overwrite, DryRun: q.DryRun, IsPlaceholder: s.isPlaceholder}
	r, err := b.Restore(ctx, s.Control, s.operator(), o)
	if err != nil {
		return nil, err
	}
	a.BucketsMade, a.BucketsConfigured, a.BucketsKept = r.BucketsMade, r.BucketsConfigured, r.BucketsKept
	a.Documents, a.DocumentsKept = r.Documents, r.DocumentsKept
	a.Changes, a.Skipped = append(a.Changes, items(r.Changes)...), items(r.Skipped)
	a.Kept = items(r.Kept)
	if q.RootKeys {
		a.AccessKey = root.Access
		a.Changes = append(a.Changes, adminapi.RestoreItem{Action: string(docstore.Overwrite), Kind: "root access key", Name: root.Access})
	}
	if q.DryRun {
		return a, nil
	}
	if q.RootKeys {
		if _, err := s.Keys.Root.Replace(ctx, root, rootKeyGrace); err != nil {
			return nil, err
		}
	}
	s.Control.SyncGateways(ctx)
	s.Env.Logger.Warn("an operator restored a backup of the control plane",
		"store", a.Store, "made", a.Made, "buckets", a.BucketsMade+a.BucketsConfigured, "documents", a.Documents)
	for _, item := range a.Skipped {
		s.Env.Logger.Warn("the restore skipped an item", "kind", item.Kind, "name", item.Name, "reason", item.Reason)
	}
	return a, nil
}

// rootKeysOf returns the root keys of a backup. If adopt is set, it also checks that they can
// replace the root keys of this cluster.
func (s Service) rootKeysOf(b *backup.Backup, adopt bool) (rootkeys.Keys, error) {
	const op = "backup.Restore"
	root, err := keys.StoredRootKeys(b.State, func() (*crypt.Keyring, error) {
		if b.Keys == nil { // The copy of a replaced control plane has no keys from --master-key-file.
			return s.Keys.MasterKeys()
		}
		return b.Keys, nil
	})
	switch {
	case err != nil || !adopt:
	case root.IsZero():
		err = errs.E(op, errs.Precondition, "the backup has no root keys, because the cluster took its root keys from the server settings when the backup was made")
	case s.Keys.Root.FromSettings():
		err = errs.E(op, errs.Precondition, "the root keys are set in this server's configuration, which overrides stored keys: "+
			"omit --root-keys, or change the configuration")
	}
	return root, err
}

// importMasterKeys adds the backup's master keys to those of the cluster, unless this is a dry run,
// and lists the new keys in the response a. Even in a dry run, the returned function provides the
// keys of both the cluster and the backup.
func (s Service) importMasterKeys(ctx context.Context, saved *crypt.Keyring, a *adminapi.Restored) (docstore.Keys, error) {
	if saved == nil {
		return s.Keys.MasterKeys, nil
	}
	live, err := s.Keys.MasterKeys()
	if err != nil {
		return nil, err
	}
	a.MasterKeys = len(saved.IDs())
	for _, id := range saved.IDs() {
		if !live.Has(id) {
			a.Changes = append(a.Changes, adminapi.RestoreItem{Action: string(docstore.Create), Kind: "master key", Name: id.String()})
		}
	}
	if a.DryRun {
		return func() (*crypt.Keyring, error) { return live.Merge(saved) }, nil
	}
	// Any client with the root keys can forge a backup, and must not be able to fill the key ring.
	authorize := func() error { return admin.RequireProof(ctx, "restore", "FILE") }
	return s.Keys.MasterKeys, s.Keys.Master.Restore(ctx, saved, authorize)
}

func items(steps []docstore.Step) (list []adminapi.RestoreItem) {
	for _, s := range steps {
		list = append(list, adminapi.RestoreItem{Action: string(s.Action), Kind: s.Noun, Name: s.Name, Account: s.Account, Reason: s.Reason})
	}
	return list
}
