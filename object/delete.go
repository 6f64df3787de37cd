package object

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// Delete removes the current version or adds a delete marker, or permanently removes one version.
// It succeeds if the object does not exist.
func (s *Store) Delete(ctx context.Context, bucket Bucket, key string, o DeleteOptions) (DeleteResult, error) {
	return s.deleteKey(ctx, bucket, key, &o, nil, nil)
}

// deleteKey implements Delete. retryBudget and turn belong to a multi-key request and may be nil.
func (s *Store) deleteKey(ctx context.Context, bucket Bucket, key string, o *DeleteOptions, retryBudget *sharedRetryBudget, turn *metadata.Turn) (DeleteResult, error) {
	const op = "Delete"
	loc, err := s.locate(ctx, op, bucket, key, true)
	if err != nil {
		return DeleteResult{}, err
	}
	loc.retryBudget, loc.turn = retryBudget, turn
	return s.delete(ctx, op, loc, o)
}

func (s *Store) delete(ctx context.Context, op string, loc *keyLocation, o *DeleteOptions) (DeleteResult, error) {
	s.prepareRemoval(ctx, loc)
	switch {
	case o.Origin != nil:
		return s.importMarker(ctx, op, loc, o)
	case o.VersionID != nil:
		return s.deleteVersion(ctx, op, loc, o)
	}
	end, exceeded := s.admitMarker(ctx, loc, o)
	salt, now := newSalt(), s.now()
	d, result := withResult(func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, DeleteResult, error) {
		res := DeleteResult{Versioning: loc.bucket.Versioning}
		if err := checkDelete(op, loc, o, currentOf(base)); err != nil {
			return nil, res, err
		}
		if exceeded != nil && !currentOf(base).IsLive() {
			return nil, res, unchanged{base}
		}
		current := currentOf(base)
		isHidden := current != nil && !current.IsLive() && current.ID != (metadata.VersionID{})
		if o.KeepHiddenNull && isHidden && loc.bucket.Versioning == Suspended {
			return nil, res, unchanged{base}
		}
		round.bypass = o.BypassGovernance
		marker := &metadata.Version{Kind: metadata.VersionDeleteMarker, Owner: o.Owner}
		c, err := deleteCurrent(base, r, marker, loc.bucket.Versioning, salt, now, round)
		if err == (noChange{}) {
			c, err = deleteMissing(loc, base)
		}
		if loc.bucket.Versioning != Unversioned {
			res.DeleteMarker, res.VersionID = true, formatVersionID(marker.ID)
		}
		return c, res, err
	})
	done, err := s.update(ctx, op, loc, loc.objectAddress(), metadata.Operation{Grows: loc.bucket.Versioning == Enabled},
		s.withEvent(ctx, loc, "ObjectRemoved:Delete", scopeCurrent, d))
	res := result(done, err)
	end(res.DeleteMarker)
	return res, err
}

func checkDelete(op string, loc *keyLocation, o *DeleteOptions, v *metadata.Version) error {
	if r := cmp.Or(o.If.checkCurrent(loc, v), o.If.checkDelete(v)); r != nil {
		return fail(op, &Failure{Reason: r, Bucket: loc.bucket.Name, Key: string(loc.key)})
	}
	return nil
}

// deleteVersion permanently removes one version.
func (s *Store) deleteVersion(ctx context.Context, op string, loc *keyLocation, o *DeleteOptions) (DeleteResult, error) {
	res := DeleteResult{Versioning: loc.bucket.Versioning, VersionID: *o.VersionID}
	found := false
	err := s.withVersionID(ctx, op, loc, *o.VersionID, func(id metadata.VersionID) (bool, *metadata.State, error) {
		// Also fetch the newest noncurrent row, which becomes current if the current version is
		// removed.
		q := metadata.Query{Below: ^uint64(0)}
		if id != (metadata.VersionID{}) {
			q.Seqs = []uint64{seqOf(id)}
		}
		type lookup struct {
			base   *metadata.State
			marker bool // The version ID "null" may refer to a different version in each round.
		}
		d, result := withResult(func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, lookup, error) {
			seen := lookup{base: base}
			v, need := findVersion(base, r, id)
			if need != 0 {
				if _, err := round.version(base, r, need); err != nil {
					return nil, seen, err
				}
			}
			if v = knownAs(v, *o.VersionID); v == nil {
				return nil, seen, unchanged{base}
			}
			if err := checkDelete(op, loc, o, v); err != nil {
				return nil, seen, err
			}
			round.bypass, seen.marker = o.BypassGovernance, v.Kind == metadata.VersionDeleteMarker
			c, err := removeVersion(base, r, v, round)
			return c, seen, err
		})
		done, err := s.update(ctx, op, loc, loc.objectAddress(), metadata.Operation{Query: q},
			s.withEvent(ctx, loc, "ObjectRemoved:Delete", scopeRemoved, d))
		seen := result(done, err)
		found, res.DeleteMarker = done.view != nil, seen.marker
		return found, seen.base, err
	})
	if err == nil && !found {
		err = checkDelete(op, loc, o, nil)
	}
	return res, err
}

// DeleteMany deletes up to MaxDeleteKeys entries as Delete does, and returns their results in
// order. All entries share one time budget for waiting on partitions that are changing members.
func (s *Store) DeleteMany(ctx context.Context, bucket Bucket, keys []DeleteRequest) ([]DeleteOutcome, error) {
	const op = "DeleteMany"
	if len(keys) > MaxDeleteKeys {
		return nil, errs.E("object."+op, errs.Invalid, "too many keys")
	}
	b, err := s.bucket(ctx, op, bucket, true)
	if err != nil {
		return nil, err
	}
	out := make([]DeleteOutcome, len(keys))
	// Entries with the same key run in order, so each sees the effect of the previous one.
	byKey := make(map[string][]int, len(keys))
	var order []string
	for i := range keys {
		if _, ok := byKey[keys[i].Key]; !ok {
			order = append(order, keys[i].Key)
		}
		byKey[keys[i].Key] = append(byKey[keys[i].Key], i)
	}
	var wait sharedRetryBudget
	s.updateBatch(len(order), func(i int, turn *metadata.Turn) {
		run := func(n int) {
			out[n].DeleteResult, out[n].Err = s.deleteKey(ctx, bucket, order[i], &keys[n].DeleteOptions, &wait, turn)
		}
		entries := byKey[order[i]]
		for _, n := range entries {
			run(n)
		}
		if !b.Config.UndoWindow().Strict {
			return
		}

		// Clients empty a bucket in the order of a listing, newest first. A delete marker that was kept can
		// be removed if later entries have removed the versions below it.
		removedLater := false
		for _, n := range slices.Backward(entries) {
			if removedLater && errors.Is(out[n].Err, ErrLocked) {
				run(n)
			}
			removedLater = removedLater || out[n].Err == nil
		}
	})
	return out, nil
}

// missingVersionFailure returns the failure for a request whose version v is a delete marker or, if
// nil, does not exist.
func missingVersionFailure(bucket, key string, versionID *string, v *metadata.Version) *Failure {
	f := &Failure{Reason: ErrNoSuchKey, Bucket: bucket, Key: key}
	if versionID != nil {
		f.Reason, f.VersionID = ErrNoSuchVersion, *versionID
	}
	if v != nil {
		f.DeleteMarker, f.VersionID, f.ModTime = true, versionIDOf(v), time.Unix(0, v.ModTime).UTC()
		if versionID != nil {
			f.Reason = ErrMethodNotAllowed
		}
	}
	return f
}
