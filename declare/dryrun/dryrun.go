// Package dryrun creates the drafts on which a declared state is applied without changing the store.
package dryrun

import (
	"context"
	"log/slog"

	"github.com/ostraka/ostraka/auth/iam"
	"github.com/ostraka/ostraka/auth/iam/api"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/cluster"
	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/engine"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/feature/accountlimits"
	"github.com/ostraka/ostraka/feature/compression"
	"github.com/ostraka/ostraka/feature/notify"
	"github.com/ostraka/ostraka/feature/quota"
	"github.com/ostraka/ostraka/feature/ratelimit"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/iceberg"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication"
	"github.com/ostraka/ostraka/s3api"
)

// DraftOf returns the function for live.Draft, which creates a draft: a declare.Store for dry runs.
// A draft runs the real IAM and S3 handlers, but on a private copy of the control plane, which fork
// returns.
func DraftOf(
	live *declare.Store, catalog *iceberg.Service, fork func() *cluster.Control, env feature.Env, iamConfig api.Config, s3 s3api.Config,
) func() *declare.Store {
	return func() *declare.Store {
		plane, d, draftEnv, iamConfig, s3 := fork(), *live, env, iamConfig, s3
		objects := object.Draft(env.Engine.Objects, engine.Control{Control: plane})
		d.People, d.Refresh = live.People.WithDocuments(draftDocuments{plane}), plane.Refresh
		d.Buckets = func() []bucket.Bucket { return plane.State().Buckets() }

		iamConfig.Store, iamConfig.Refresh, iamConfig.Logger = d.People, plane.Refresh, slog.New(slog.DiscardHandler)
		s3.Store = draftBuckets{Store: s3api.Adapt(objects), lists: env.Engine.Objects, control: plane}
		s3.Accounts, s3.OwnerName = d.People, d.People.OwnerName
		iamConfig.Audit, s3.Audit = nil, nil // A dry run changes nothing.
		if targets, ok := live.Targets.(*notify.Targets); ok {
			draft := targets.Draft(plane, d.People.AccountID)
			d.Targets, s3.Targets = draft, draft
		}
		draftEnv.Control, draftEnv.IAM, draftEnv.Engine = plane, d.People, &engine.Engine{Objects: objects}
		s3.Replication = replication.Declared(draftEnv)
		d.IAM, d.S3 = api.New(iamConfig), s3api.New(s3)

		accountlimits.Enforce(draftEnv)
		d.Quotas, d.SetCompression = quota.New(draftEnv), compression.Setter(draftEnv)
		d.RateLimits = ratelimit.New(draftEnv)
		d.Limits = accountlimits.Declared{Env: draftEnv}
		d.Remotes = remote.Declared{Env: draftEnv, Guard: replication.Guard(draftEnv), CancelImport: draftImports{plane}.cancel}
		d.SetUndoWindow = object.NewUndoWindows(objects).Set
		d.SetIceberg = catalog.DraftSetter(draftEnv)
		d.Draft = DraftOf(&d, catalog, plane.Draft, env, iamConfig, s3)
		return &d
	}
}

// draftImports are the imports of a draft.
type draftImports struct{ control *cluster.Control }

// cancel only makes the buckets of an import writable, because the other steps need the drives.
func (d draftImports) cancel(ctx context.Context, remote string) error {
	for _, b := range d.control.State().Buckets() {
		if b.Config.ImportedFrom() != remote {
			continue
		}
		err := d.control.ChangeBucketConfig(ctx, b.ID, bucket.ImportDocument, func(*bucket.Config) ([]byte, error) { return nil, nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// draftDocuments are the IAM documents of a draft.
type draftDocuments struct{ *cluster.Control }

func (d draftDocuments) Snapshot() iam.Snapshot { return d.State() }

// draftBuckets is the S3 store of a draft. Only its listings use the drives.
type draftBuckets struct {
	s3api.Store
	lists   s3api.ListStore
	control *cluster.Control
}

func (d draftBuckets) ListVersions(ctx context.Context, b bucket.Bucket, o object.ListVersionsOptions) (object.ListVersionsResult, error) {
	return d.lists.ListVersions(ctx, b, o)
}

// DeleteBucket does not check that the bucket is empty, because package declare has done so.
func (d draftBuckets) DeleteBucket(ctx context.Context, b bucket.Bucket) error {
	epoch, err := d.control.BeginDeleteBucket(ctx, b.ID)
	if err != nil {
		return err
	}
	return d.control.FinishDeleteBucket(ctx, b.ID, epoch)
}
