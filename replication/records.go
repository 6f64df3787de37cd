package replication

import (
	"context"

	"github.com/ostraka/ostraka/cluster/docstore"
	"github.com/ostraka/ostraka/feature"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/replication/replicate"
)

// verifications has one document for each destination of a bucket. A restore skips them, because they
// refer to bucket IDs.
var verifications = &docstore.Collection[replicate.Verification]{
	Name:    "replication-checks",
	Noun:    "verification of a replication destination",
	Restore: docstore.Local,
}

// storedRecords implements replicate.Records in the control plane, where a new leader finds them. Until
// the cluster supports that, the records are kept in memory.
type storedRecords struct {
	control feature.Control
	unsaved replicate.MemoryRecords
}

// IsDurable implements replicate.Records.
func (r *storedRecords) IsDurable() bool { return r.control.State().Supports(upgrade.CopyVerification) }

// Load implements replicate.Records. A damaged document counts as missing.
func (r *storedRecords) Load(key string) replicate.Verification {
	if v, _, err := verifications.Get(r.control.State(), key); err == nil && v != nil {
		return *v
	}
	return r.unsaved.Load(key)
}

// Update implements replicate.Records.
func (r *storedRecords) Update(ctx context.Context, key string, change func(*replicate.Verification)) error {
	if !r.IsDurable() {
		return r.unsaved.Update(ctx, key, change)
	}
	if _, _, err := verifications.Get(r.control.State(), key); errs.Is(err, errs.Corrupt) {
		if err := r.Delete(ctx, key); err != nil {
			return err
		}
	}
	err := verifications.Update(ctx, docstore.On(r.control), key, func(v *replicate.Verification) (*replicate.Verification, error) {
		if v == nil {
			v = new(r.unsaved.Load(key))
		}
		change(v)
		return v, nil
	})
	if err != nil {
		return err
	}
	return r.unsaved.Delete(ctx, key)
}

// Keys implements replicate.Records.
func (r *storedRecords) Keys() []string {
	keys := r.unsaved.Keys()
	for d := range r.control.State().Documents(verifications.Name) {
		keys = append(keys, d.Key)
	}
	return keys
}

// Delete implements replicate.Records.
func (r *storedRecords) Delete(ctx context.Context, key string) error {
	if _, err := verifications.Delete(ctx, docstore.On(r.control), key); err != nil {
		return err
	}
	return r.unsaved.Delete(ctx, key)
}
