package importer

import (
	"cmp"
	"context"

	"github.com/ostraka/ostraka/feature/remote"
)

// This file ties the import of a bucket to one store. The first pass pins the store's identity in
// record.Source. If the remote's URL later leads to a store with another identity, or with none,
// the bucket gets a hold (deletions.go), however few copies that store lacks. The operator's
// confirmation of the hold pins the new identity.

// noIdentity is the value of hold.NewSource for a store that reveals no identity.
const noIdentity = "unknown"

// pinSource records the source's identity, unless one is pinned already.
func (b *bucketPass) pinSource(ctx context.Context, source *remote.Bucket) {
	if b.snapshot().Source != "" {
		return
	}
	if identity, err := source.Identity(ctx); err == nil { // Otherwise, the next pass tries again.
		b.change(func(r *record) { r.Source = identity })
	}
}

// changedSource returns the source's identity if it is neither pinned nor confirmed, and otherwise "".
// Call it after a listing, because the store may have been replaced while it was listed.
func (b *bucketPass) changedSource(ctx context.Context, source *remote.Bucket) (string, error) {
	before := b.snapshot()
	if before.Source == "" {
		return "", nil
	}
	identity, err := source.Identity(ctx)
	if err != nil || identity == before.Source {
		return "", err
	}

	newSource := cmp.Or(identity, noIdentity)
	confirmed := b.job.Options[b.local.ID].Confirmed
	isConfirmed := before.Hold != nil && before.Hold.Pass == confirmed.Pass && confirmed.NewSource == newSource
	if !isConfirmed {
		return newSource, nil
	}
	b.change(func(r *record) { r.Source = identity })
	return "", nil
}
