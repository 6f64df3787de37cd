package server

import (
	"context"

	"github.com/ostraka/ostraka/admin/adminapi"
	"github.com/ostraka/ostraka/object"
)

// usageReporter implements admin.UsageReporter.
type usageReporter struct{ store *object.Store }

// Usage implements admin.UsageReporter.
func (u usageReporter) Usage(ctx context.Context, fresh bool) (*adminapi.Usage, error) {
	n, err := u.store.Usage(ctx, fresh)
	if err != nil {
		return nil, err
	}
	return adminUsage(&n), nil
}

// cached returns the usage for the metrics, or nil if it is not known without listing.
func (u usageReporter) cached(ctx context.Context) *adminapi.Usage {
	n, ok := u.store.KnownUsage(ctx)
	if !ok {
		return nil
	}
	return adminUsage(&n)
}

func adminUsage(n *object.Usage) *adminapi.Usage {
	out := &adminapi.Usage{At: n.At.UTC(), Took: n.Took.Seconds(), Listed: n.Listed}
	if !n.Exact.IsZero() {
		out.Exact = new(n.Exact.UTC())
	}
	for _, b := range n.Buckets {
		shown := adminapi.BucketUsage{Bucket: b.Bucket, Owner: b.Owner, Objects: b.Objects, Versions: b.Versions, Bytes: b.Bytes, Noncurrent: b.Noncurrent,
			NoncurrentBytes: b.NoncurrentBytes, DeleteMarkers: b.DeleteMarkers, Uploads: b.Uploads, UploadBytes: b.UploadBytes}
		for _, c := range b.Classes {
			shown.Classes = append(shown.Classes, adminapi.ClassUsage(c))
		}
		out.Buckets = append(out.Buckets, shown)
	}
	return out
}
