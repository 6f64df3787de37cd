package importer

import (
	"cmp"
	"context"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
)

// errIdentitiesHeld means that a pass has left the identities as they are, because of a hold.
var errIdentitiesHeld = errs.E(op, errs.Precondition,
	"the users and policies were not changed, because the remote is another store or no longer lists most of a bucket's copies; "+
		"resolve that as `ostraka admin import status` shows, or use --skip-identities")

// checkIdentityChanges returns an error if a source that may have lost its data would change identities that an
// earlier pass has copied. MinIO stores them on the same disks as the objects. Identities are copied before the
// buckets, whose policies refer to them, so this needs listings of its own.
func (p *pass) checkIdentityChanges(ctx context.Context) error {
	if p.job.IdentityHost == "" {
		return nil
	}
	_, changes, err := p.importIdentities(ctx, p.source, p.job.IdentityHost, true)
	if err != nil || len(changes) == 0 {
		return err
	}
	if slices.ContainsFunc(p.holds(), func(x bucketHold) bool { return x.remote == p.remote && !p.job.includes(x.bucket) }) {
		return errIdentitiesHeld
	}
	failures := make([]error, len(p.buckets))
	p.eachBucket(func(b *bucketPass) { failures[slices.Index(p.buckets, b)] = b.checkCopiesListed(ctx) })
	return cmp.Or(failures...)
}

// checkCopiesListed returns an error unless the source has the bucket, and its deletions need no confirmation.
func (b *bucketPass) checkCopiesListed(ctx context.Context) error {
	if b.snapshot().Status.CopiedVersions == 0 {
		return nil
	}
	pair, err := b.open(ctx)
	if err != nil {
		return err
	}
	if allowed, err := b.mayRemoveSettings(ctx, pair); allowed || err != nil {
		return err
	}
	return errIdentitiesHeld
}
