package object

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ostraka/ostraka/erasure"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// multipart re-encodes all parts of a version if any part or the manifest has the wrong profile.
func (r *recoding) multipart(ctx context.Context) error {
	s, loc := r.s, r.loc
	parts, err := s.manifestOf(ctx, r.op, loc, r.v.Upload, r.v.Manifest, nil)
	if err != nil {
		return err
	}
	want, list := s.ProfileOf(loc.layout, r.v.Class, loc.group.Partition), s.ProfileOf(loc.layout, "", loc.group.Partition)
	if r.v.Manifest.Profile == list && !slices.ContainsFunc(parts, func(x manifestPart) bool { return x.data.Profile != want }) {
		return nil
	}
	if err := s.checkRetryable(r.op, r.v); err != nil {
		return err
	}
	id := recodedUpload(r.v, want, list)
	if err := r.beginUpload(ctx, id); err != nil {
		return err
	}
	next := make([]manifestPart, len(parts))
	for i := range parts {
		d, err := r.part(ctx, id, &parts[i])
		if err != nil {
			return r.cleanUpIfObsolete(ctx, id, err)
		}
		next[i] = manifestPart{info: parts[i].info, data: *d}
	}
	manifest, err := r.manifest(ctx, id, next)
	if err == nil {
		err = r.commitUpload(ctx, id, manifest)
	}
	return r.cleanUpIfObsolete(ctx, id, err)
}

// cleanUpIfObsolete cleans up after a re-encoding attempt. If err is a Conflict error, which shows
// that the re-encoding is obsolete, it removes the new upload. It returns err unchanged.
func (r *recoding) cleanUpIfObsolete(ctx context.Context, id metadata.UploadID, err error) error {
	if errs.Is(err, errs.Conflict) {
		if e := r.s.multipart(r.op, r.loc, id).endRecode(ctx); e != nil {
			r.s.log.Debug("failed to delete the parts of an abandoned re-encoding; will retry", "bucket", r.loc.bucket.Name, "error", e)
		}
	}
	return err
}

// recodedUpload returns the ID of the upload that owns the re-encoded parts of v. It is derived
// from the version and the target profiles, and has the lineage of v's upload.
func recodedUpload(v *metadata.Version, parts, manifest erasure.Profile) (id metadata.UploadID) {
	h := sha256.New()
	h.Write([]byte("ostraka re-coding\x00"))
	h.Write(v.Upload[:])
	h.Write(v.Manifest.ID[:])
	h.Write(binary.BigEndian.AppendUint64(nil, v.Seq))
	h.Write([]byte{parts.Data, parts.Parity})
	h.Write([]byte{manifest.Data, manifest.Parity})
	copy(id[:], h.Sum(nil))
	*lineageOf(&id) = *lineageOf(&v.Upload)
	return id
}

// isRecodeUpload reports whether the upload belongs to a re-encoding that is not marked as
// committed.
func isRecodeUpload(st *metadata.State, id metadata.UploadID) bool {
	return st != nil && st.Current != nil && st.Current.Status == metadata.UploadCompleted && st.Current.Completed != nil &&
		st.Current.Completed.Upload != (metadata.UploadID{}) && st.Current.Completed.Upload != id
}

// beginUpload creates the upload that owns the new parts. The upload has the status completed from
// the start, so that other code treats it as finished.
func (r *recoding) beginUpload(ctx context.Context, id metadata.UploadID) error {
	v := &metadata.Version{Kind: metadata.VersionUpload, Status: metadata.UploadCompleted, Seq: 1, ModTime: r.v.ModTime, Class: r.v.Class, Owner: r.v.Owner,
		Completed: &metadata.Version{Kind: metadata.VersionObject, Seq: r.v.Seq, ModTime: r.v.ModTime, Upload: r.v.Upload}}
	source, err := r.s.multipart(r.op, r.loc, r.v.Upload).read(ctx)
	if err != nil {
		return err
	}
	if source != nil {
		v.Conditions = source.Current.Conditions // A policy may require them of a retried completion.
	}
	_, err = r.s.update(ctx, r.op, r.loc, r.loc.uploadAddress(id), metadata.Operation{},
		func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if base != nil && base.Current != nil {
				return nil, noChange{} // created by an earlier attempt
			}
			c := emptyChange(base)
			c.Current = v
			return c, nil
		})
	return err
}

// part re-encodes one part. If the part's new register already has data, that data is reused.
func (r *recoding) part(ctx context.Context, id metadata.UploadID, mp *manifestPart) (*metadata.Data, error) {
	s, loc := r.s, r.loc
	n := mp.info.Number
	view, err := s.read(ctx, r.op, loc, loc.partAddress(id, n), metadata.ReadOptions{})
	if err != nil {
		return nil, err
	}
	if d := partData(view.State); d != nil {
		return d, nil
	}
	w, err := r.rewrite(ctx, loc.partAddress(r.v.Upload, n), loc.partAddress(id, n), &mp.data, mp.info.Checksums, mp.info.ETag)
	if err != nil {
		return nil, err
	}
	v := &metadata.Version{Kind: metadata.VersionPart, Size: mp.info.Size, ETag: mp.info.ETag, Checksums: mp.info.Checksums, ModTime: r.v.ModTime, Data: w.data}
	done, err := w.commit(ctx, r.op, loc, func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
		if other := partData(base); other != nil {
			return nil, &storedByOther{other, r.conflict("another node has re-encoded the part")}
		}
		next := *v
		c := emptyChange(base)
		next.Seq = c.NextSeq
		c.NextSeq++
		c.Current = &next
		return c, nil
	})
	if other := dataStoredByOther(err); other != nil {
		return other, nil
	}
	if err != nil {
		return nil, err
	}
	// If the upload was removed concurrently, the part is unreferenced and must be removed too.
	up, err := s.multipart(r.op, loc, id).read(ctx)
	if err != nil {
		return nil, err
	}
	if up == nil {
		s.multipart(r.op, loc, id).dropPart(ctx, n)
		return nil, r.conflict("the re-encoding was canceled")
	}
	d := partData(done.view.State)
	if d == nil {
		return nil, r.conflict("the re-encoding was canceled")
	}
	return d, r.countRewritten(nil, d.Size)
}

// storedByOther is the error of a decide callback that finds its work done by another node.
type storedByOther struct {
	data     *metadata.Data // the other node's part or manifest
	conflict error
}

func (e *storedByOther) Error() string { return e.conflict.Error() }
func (e *storedByOther) Unwrap() error { return e.conflict }

// dataStoredByOther returns the other node's data if an update has definitely failed with a
// storedByOther error, and nil otherwise.
func dataStoredByOther(err error) *metadata.Data {
	var other *storedByOther
	if errors.As(err, &other) && errs.Is(err, errs.Conflict) {
		return other.data
	}
	return nil
}

func partData(st *metadata.State) *metadata.Data {
	if st == nil || st.Current == nil {
		return nil
	}
	return st.Current.Data
}

// manifest stores the manifest of the new parts, or returns the one that is already stored.
func (r *recoding) manifest(ctx context.Context, id metadata.UploadID, parts []manifestPart) (*metadata.Data, error) {
	s, loc := r.s, r.loc
	up, err := s.multipart(r.op, loc, id).read(ctx)
	switch {
	case err != nil:
		return nil, err
	case up == nil || up.Current.Completed == nil:
		return nil, r.conflict("the re-encoding was canceled")
	case up.Current.Completed.Manifest != nil:
		return up.Current.Completed.Manifest, nil
	}
	w, err := s.multipart(r.op, loc, id).writeManifest(ctx, parts)
	if err != nil {
		return nil, err
	}
	if num, ok := w.missingShard(); ok {
		w.abort()
		return nil, r.missingShardError(w, num)
	}
	_, err = w.commit(ctx, r.op, loc, func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
		if base == nil || base.Current == nil || base.Current.Completed == nil {
			return nil, r.conflict("the re-encoding was canceled")
		}
		if other := base.Current.Completed.Manifest; other != nil {
			return nil, &storedByOther{other, r.conflict("another node has already stored the re-encoded object's list of parts")}
		}
		c := emptyChange(base)
		next, final := *base.Current, *base.Current.Completed
		final.Manifest = w.data
		next.Completed = &final
		c.Current = &next
		return c, nil
	})
	if other := dataStoredByOther(err); other != nil {
		return other, nil
	}
	return w.data, err
}

// commitUpload switches the version from the old parts to the new ones.
func (r *recoding) commitUpload(ctx context.Context, id metadata.UploadID, manifest *metadata.Data) error {
	_, err := r.s.update(ctx, r.op, r.loc, r.loc.objectAddress(), metadata.Operation{Query: r.query},
		r.s.withEvent(ctx, r.loc, eventOfChange, scopeChanged, func(base *metadata.State, rs versionRows, round *roundState) (*metadata.Change, error) {
			at, err := r.checkUnchanged(base, rs, round)
			switch {
			case err != nil:
				return nil, err
			case at.Upload == id:
				return nil, noChange{} // another process has already committed it
			case at.Manifest == nil || at.Manifest.ID != r.v.Manifest.ID:
				return nil, r.conflict("the version's data changed concurrently")
			}
			// The old upload is removed with its manifest. Mark it completed first, so that a late
			// retry of its completion sees that the completion was applied.
			if err := round.requireCompleted(at); err != nil {
				return nil, err
			}
			return r.switchData(base, rs, at, func(v *metadata.Version) { v.Manifest, v.Upload = manifest, id })
		}))
	if err != nil {
		return err
	}
	r.referenced = true
	if err := r.s.multipart(r.op, r.loc, id).endRecode(ctx); err != nil {
		// The re-encoding is committed. The next operation that finds the upload marks it as
		// finished.
		r.s.log.Debug("failed to mark a re-encoding as finished; will retry", "bucket", r.loc.bucket.Name, "error", err)
	}
	return nil
}

// EndRecode finishes or cleans up the upload of a re-encoding. If a version references the upload,
// it is marked as committed. If no version can ever reference it, it is removed with its parts.
// Other uploads, including those of clients, are unchanged. a is the address of the upload or of
// one of its parts.
func (s *Store) EndRecode(ctx context.Context, a metadata.Address) error {
	const op = "EndRecode"
	loc, err := s.locateByBucketID(ctx, op, a.Bucket, a.Key)
	if loc == nil || err != nil {
		return err
	}
	return s.multipart(op, loc, a.Upload).endRecode(ctx)
}

func (u multipartUpload) endRecode(ctx context.Context) error {
	st, err := u.read(ctx)
	if err != nil || !isRecodeUpload(st, u.id) {
		return err
	}
	of := st.Current.Completed
	// The version referenced the old upload when the re-encoding started. If it now references
	// neither the old nor the new upload, it has been replaced permanently and will never reference
	// the new one.
	v, err := u.s.versionAt(ctx, u.op, u.loc, of.Seq)
	switch {
	case err != nil:
		return err
	case v == nil || v.Upload != of.Upload && v.Upload != u.id:
		// The version may have been switched to the new upload and then removed, while another
		// version still shares the upload's data. In that case, ensureCompleted has marked the
		// re-encoding as committed, so read the upload again before removing it.
		if st, err = u.read(ctx); err != nil || !isRecodeUpload(st, u.id) {
			return err
		}
		return u.clear(ctx)
	case v.Upload == of.Upload:
		return nil // in progress, or to be resumed
	}
	final := *v
	_, err = u.s.update(ctx, u.op, u.loc, u.address(), metadata.Operation{},
		func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if !isRecodeUpload(base, u.id) {
				return nil, noChange{}
			}
			c := emptyChange(base)
			next := *base.Current
			next.Completed = asUploaded(&final)
			c.Current = &next
			return c, nil
		})
	return err
}
