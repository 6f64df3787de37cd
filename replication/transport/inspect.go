package transport

import (
	"context"
	"encoding/json"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file implements replicate.Inspector with package compare.

// InspectCopy implements replicate.Inspector.
func (d *Destinations) InspectCopy(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule, c *replicate.Copy) (replicate.Fault, error) {
	copies, s, err := d.openCopies(ctx, source, rule)
	if err != nil {
		return replicate.Fault{}, err
	}
	problem, err := copies.Check(ctx, &c.Version, acknowledgedETag(c))
	return replicate.Fault{Problem: problem, NotFound: problem == compare.CopyNotFound}, s.inspectionError(ctx, err)
}

// ListSuspects implements replicate.Inspector.
func (d *Destinations) ListSuspects(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule, after string,
	expect func(context.Context, *object.Info) (*replicate.Copy, error),
) (suspects []string, next string, err error) {
	copies, s, err := d.openCopies(ctx, source, rule)
	if err != nil {
		return nil, "", err
	}
	suspects, next, err = copies.Suspects(ctx, after, func(ctx context.Context, current *object.Info) (string, bool, error) {
		c, err := expect(ctx, current)
		if c == nil {
			return "", false, err
		}
		return acknowledgedETag(c), true, nil
	})
	return suspects, next, s.inspectionError(ctx, err)
}

func (d *Destinations) openCopies(ctx context.Context, source object.Bucket, rule *bucket.ReplicationRule) (compare.Copies, *site, error) {
	s, err := d.cachedSite(ctx, rule, probeLifetime)
	if err != nil {
		return compare.Copies{}, nil, errs.E(op, errs.Unavailable, errs.Public(err))
	}
	// A destination that can no longer receive versions, such as a bucket that was created again without
	// versioning, is compared by its contents.
	protocol, _ := s.protocolFor(d.Storage.StoreID, &source)
	buckets := &compare.Buckets{Storage: d.Storage, Source: s.Bucket, Local: source}
	return compare.NewCopies(buckets, rule.Destination(), protocol == Ostraka || protocol == MinIO), s, nil
}

// acknowledgedETag returns the ETag with which the destination has acknowledged a plain upload, or "".
func acknowledgedETag(c *replicate.Copy) string {
	var n note
	if json.Unmarshal([]byte(c.Mark.Note), &n) != nil {
		return ""
	}
	return n.ETag
}

// inspectionError converts an error into the form that replicate.Inspector returns.
func (s *site) inspectionError(ctx context.Context, err error) error {
	switch {
	case err == nil:
		return nil
	case errs.Is(err, errs.Denied):
		if failure := s.checkReachable(ctx); failure != nil { // The credentials have been revoked.
			return errs.E(op, errs.Unavailable, errs.Public(failure))
		}
		actions := "s3:ListBucket and s3:GetObject"
		if s.Versioning != object.Unversioned {
			actions = "s3:ListBucketVersions, s3:GetObject and s3:GetObjectVersion"
		}
		return errs.E(op, errs.Precondition, "the remote's credentials may not read the copies: allow "+actions+" on the bucket "+s.Name)
	case errs.Is(err, errs.Unsupported), errs.Is(err, errs.Invalid), errs.Is(err, errs.Corrupt):
		return errs.E(op, errs.Precondition, "cannot read the copies: "+errs.Public(err))
	}
	return errs.E(op, errs.Unavailable, errs.Public(err))
}
