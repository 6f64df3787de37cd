package importer

import (
	"cmp"
	"context"
	"strings"

	"github.com/ostraka/ostraka/declare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/migration/mcadmin"
)

// Source is a store from which buckets and identities are imported.
type Source interface {
	Buckets(ctx context.Context) ([]string, error)
	OpenBucket(ctx context.Context, name string) (*remote.Bucket, error)
	// BucketQuota returns the quota of a bucket in bytes, or zero if it has none.
	BucketQuota(ctx context.Context, bucket string) (int64, error)
	// ReplicationTargets returns MinIO's replication targets of a bucket as a JSON array, or nil.
	ReplicationTargets(ctx context.Context, bucket string) ([]byte, error)
	// SyncIdentities copies the users, groups and policies into store. host is declare.MinIOSource.Host.
	SyncIdentities(ctx context.Context, store *declare.Store, host string, dryRun bool) (declare.Report, error)
}

// liveSource is a running server.
type liveSource struct{ *remote.Client }

func (c liveSource) adminAPI(host string) declare.MinIOSource {
	return declare.MinIOSource{
		Endpoint: c.URL, Region: cmp.Or(c.Region, "us-east-1"), Credentials: c.CurrentCredentials(), Client: c.HTTP, Host: host,
		Decrypt: mcadmin.Decrypt,
	}
}

func (c liveSource) BucketQuota(ctx context.Context, bucket string) (bytes int64, err error) {
	if isMinIO, err := c.IsMinIO(ctx); err != nil || !isMinIO {
		return 0, err
	}
	err = c.Retry(ctx, func() (err error) {
		bytes, err = c.adminAPI("").BucketQuota(ctx, bucket)
		return err
	})
	return bytes, err
}

func (c liveSource) ReplicationTargets(ctx context.Context, bucket string) (targets []byte, err error) {
	err = c.Retry(ctx, func() (err error) {
		targets, err = c.adminAPI("").ReplicationTargets(ctx, bucket)
		return err
	})
	if errs.Is(err, errs.Denied) {
		return nil, errs.E(op, errs.Denied, "the credentials of the remote lack the permission admin:GetBucketTarget")
	}
	return targets, err
}

func (c liveSource) SyncIdentities(ctx context.Context, store *declare.Store, host string, dryRun bool) (all declare.Report, err error) {
	if isMinIO, err := c.IsMinIO(ctx); err != nil || !isMinIO {
		return declare.Report{Notes: []string{"users, policies and access keys are copied only from MinIO"}}, err
	}
	err = c.Retry(ctx, func() error {
		report, err := store.SyncMinIO(ctx, c.adminAPI(host), dryRun)
		if dryRun {
			all.Changes = nil // Each attempt starts from the same state.
		}
		all.Notes, all.Changes = report.Notes, append(all.Changes, report.Changes...)
		return err
	})
	return all, err
}

// identityHost returns the host that identities from url get in their path. A volume has no URL.
func identityHost(url string) string {
	_, host, _ := strings.Cut(url, "://")
	return cmp.Or(host, "volume")
}
