package object

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/upgrade"
	"github.com/ostraka/ostraka/metadata"
)

// This file re-encodes the parts of open uploads. A part is replaced as by a repeated UploadPart,
// but keeps its ETag, checksums and time. Its old data stays until the upload ends, because a
// concurrent completion may list it (decision 0004).
//
// Such a completion creates an object with the old profile, which the caller must not miss. After
// each part, RecodePart therefore commits an empty change to the upload's register. A completion
// that has committed before that change is detected. One that commits after it sees the new part,
// and starts again (see checkPartsCurrent).

// RecodePart re-encodes the part at address a if its upload is open and its profile differs from
// that of a new part. Its results and errors are those of Recode. It returns a Busy error while the
// upload is being completed or aborted, and until the cluster supports upgrade.RecodedParts.
//
// If the upload has been completed, RecodePart succeeds, but the object may reference the old data.
// The caller must therefore examine the key's versions afterward.
func (s *Store) RecodePart(ctx context.Context, a metadata.Address, pace func(context.Context, int) error) (bodies int, size int64, err error) {
	const op = "RecodePart"
	loc, err := s.locateByBucketID(ctx, op, a.Bucket, a.Key)
	if loc == nil || err != nil {
		return 0, 0, err
	}
	u := s.multipart(op, loc, a.Upload)
	r := &recoding{s: s, op: op, loc: loc, pace: pace, keepsOldData: true}

	st, err := u.read(ctx)
	if err == nil && st != nil && st.Current.Status == metadata.UploadOpen {
		if !s.c.Features.Supports(upgrade.RecodedParts) { // A completion by 0.8.0 would not notice the new part.
			return 0, 0, upgrade.RecodedParts.NotFinalized("object."+op, errs.Busy)
		}
		if err := r.openPart(ctx, a, st.Current.Class); err != nil {
			return 0, 0, err
		}
		err = u.setStatus(ctx, metadata.UploadOpen, metadata.UploadOpen)
		if errors.Is(err, errStatusChanged) {
			st, err = u.read(ctx)
		}
	}
	if err == nil && isCompleting(st) {
		// The list of parts is frozen, and only the client knows whether it should become an object.
		err = errs.E("object."+op, errs.Busy, fmt.Sprintf(
			"cannot re-encode upload %x of %s/%s, because its completion has not finished; if this persists, complete or abort the upload",
			a.Upload, loc.bucket.Name, loc.key))
	}
	return r.rewritten, r.size, err
}

// openPart gives the part at address a the profile of a storage class. It returns a Busy error if
// the part is replaced during every attempt.
func (r *recoding) openPart(ctx context.Context, a metadata.Address, class string) error {
	for range maxAttempts {
		view, err := r.s.read(ctx, r.op, r.loc, a, metadata.ReadOptions{})
		if err != nil {
			return err
		}
		old := partData(view.State)
		if old == nil || view.State.Current.IsWrittenOff() || old.Profile == r.s.ProfileOf(r.loc.layout, class, r.loc.group.Partition) {
			return nil
		}

		r.v = new(*view.State.Current)
		r.v.Class = class
		w, err := r.rewrite(ctx, a, a, old, r.v.Checksums, r.v.ETag)
		if err != nil {
			return err
		}
		_, err = w.commit(ctx, r.op, r.loc, func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if at := partData(base); at == nil || at.ID != old.ID {
				return nil, r.conflict("the part was replaced or removed concurrently")
			}
			c := emptyChange(base)
			next := *base.Current
			next.Data = w.data
			next.Seq = c.NextSeq // A later Seq makes ClearCompleted release the old data.
			c.NextSeq++
			c.Dead = base.Current.Dead()
			c.Current = &next
			return c, nil
		})
		if !errs.Is(err, errs.Conflict) {
			return r.countRewritten(err, old.Size)
		}
	}
	return errs.E("object."+r.op, errs.Busy, "the part was replaced during every attempt to re-encode it")
}

// errPartsReplaced makes a completion read its parts again.
var errPartsReplaced = errs.E("object.CompleteUpload", errs.Busy, "the upload's parts are being re-encoded; send the request again")

// checkPartsCurrent returns errPartsReplaced if the last of the parts with an outdated profile has
// been replaced since it was read. The caller must hold the promises of the upload's register.
//
// One part is enough. As long as that part is unchanged, its re-encoding is still to come, and will
// detect the completion.
func (u multipartUpload) checkPartsCurrent(ctx context.Context, class string, parts []manifestPart) error {
	want := u.s.ProfileOf(u.loc.layout, class, u.loc.group.Partition)
	for _, part := range slices.Backward(parts) {
		if part.data.Profile == want {
			continue
		}
		view, err := u.s.read(ctx, u.op, u.loc, u.loc.partAddress(u.id, part.info.Number), metadata.ReadOptions{})
		if err != nil {
			return err
		}
		if now := partData(view.State); now != nil && now.ID != part.data.ID {
			return errPartsReplaced
		}
		return nil
	}
	return nil
}
