package object

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// completionOp returns the operation ID of an upload's completion. It is the same in every process.
func completionOp(id metadata.UploadID) metadata.OpID {
	sum := sha256.Sum256(append([]byte("complete"), id[:]...))
	return metadata.OpID(binary.BigEndian.Uint64(sum[:]) | 1)
}

// finishCompletion commits the object version of an upload that is in the completing state, and
// then marks the upload completed. early, if not nil, provides a version ID that may
// already have been sent to the client.
func (u multipartUpload) finishCompletion(ctx context.Context, st *metadata.State, o *CompleteOptions, early *earlyID) (Info, error) {
	v := new(*st.Current.Completed)
	if o.Origin == nil && st.Current.RetainUntil == 0 {
		// The default retention may have changed since the completion began.
		v.RetainMode, v.RetainUntil = 0, 0
		if err := u.s.retain(ctx, u.op, u.loc, v); err != nil {
			return Info{}, err
		}
	}
	salt, now := newSalt(), u.s.now()
	var imported *insertion
	operation := metadata.Operation{ID: completionOp(u.id)}
	if o.Origin != nil {
		var err error
		if imported, err = o.Origin.locate(ctx, u.s, u.op, u.loc); err != nil {
			return Info{}, err
		}
		operation.Query = imported.query
	}
	apply := func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
		if isCurrentUpload(base, u.id) {
			return nil, noChange{}
		}
		// The completion may have been applied earlier without leaving a trace in this record:
		// its operation ID may have been evicted from State.Ring, and its version may have been
		// replaced. However, any writer that replaces the version first marks the upload
		// completed. Read the upload's status here, after this round has its promises, so that
		// no write can intervene. Comparing ballots would not work, because ballots of
		// different registers are related only through clocks.
		again, err := u.read(ctx)
		if err != nil {
			return nil, err
		}
		if again == nil || again.Current.Status != metadata.UploadCompleting {
			return nil, noChange{}
		}
		if err := checkCompletion(u.op, u.loc, &o.If, st.Current, base); err != nil {
			return nil, err
		}
		next := *v
		if imported != nil {
			return imported.apply(base, r, &next, round)
		}
		c, err := pushVersion(base, r, &next, u.loc.bucket.Versioning, salt, now, round)
		if err == nil {
			err = early.assignID(u.op, base, c, &next)
		}
		return c, err
	}
	if imported == nil || imported.replica != nil {
		apply = u.s.withEvent(ctx, u.loc, "ObjectCreated:CompleteMultipartUpload", scopeNew, apply)
	}
	done, err := u.s.update(ctx, u.op, u.loc, u.loc.objectAddress(), operation, apply)
	if err != nil {
		return Info{}, err
	}
	var at *metadata.Version
	if done.view != nil && done.view.State != nil {
		at = versionOf(done.view.State, u.id)
	}
	if at == nil || len(at.Tail) > 0 || len(done.view.State.Shared) > 0 && sharers(done.view.State, at) != nil {
		// The operation has finished, but this round's state does not identify the version that it
		// created. There are three possible reasons: the completion was applied and its version was
		// then replaced or appended to; the completion was canceled, possibly between two rounds of
		// this update; or the object was copied onto itself and this round found the copy.
		return u.completionResult(ctx)
	}
	final := *at
	if err := u.markCompleted(ctx, &final); err != nil {
		// The object exists, so the request succeeds. The next operation that needs the upload to
		// be marked completed will mark it.
		u.s.log.Debug("failed to mark an upload as completed; will retry", "bucket", u.loc.bucket.Name, "error", err)
	}
	u.s.cleanup(func(ctx context.Context) { u.s.cleanUpCompleted(ctx, u.loc, u.id, v.Manifest) })
	return infoOf(u.loc.bucket, string(u.loc.key), &final, imported == nil || isCurrentUpload(done.view.State, u.id)), nil
}

// isCompleting reports whether the upload is in a state in which its object may already exist
// although the upload is not yet marked completed.
func isCompleting(st *metadata.State) bool {
	return st != nil && st.Current != nil && (st.Current.Status == metadata.UploadCompleting || st.Current.Status == metadata.UploadAborting)
}

// isFinished reports whether an upload has been completed, aborted or removed.
func isFinished(st *metadata.State) bool {
	return st == nil || st.Current == nil || st.Current.Status == metadata.UploadCompleted || st.Current.Status == metadata.UploadAborted
}

// isCurrentUpload reports whether the record's current version was created by the given upload.
func isCurrentUpload(st *metadata.State, id metadata.UploadID) bool {
	return st != nil && st.Current != nil && st.Current.Upload == id
}

// versionOf returns the version created by an upload if it is current or in the state's delta.
func versionOf(st *metadata.State, id metadata.UploadID) *metadata.Version {
	if isCurrentUpload(st, id) {
		return st.Current
	}
	for i := range st.Delta.Put {
		if st.Delta.Put[i].Upload == id {
			return &st.Delta.Put[i]
		}
	}
	return nil
}

// completionResult returns the result of a completion that has finished or is being aborted.
func (u multipartUpload) completionResult(ctx context.Context) (Info, error) {
	st, err := u.readAfterCommit(ctx)
	if err != nil {
		return Info{}, err
	}
	if isCompleting(st) {
		// During an abort, a round that started earlier can still apply the completion. Preempt it,
		// or the object could appear after this request has reported that there is no such upload.
		if _, err := u.settleCompletion(ctx, st.Current.Status == metadata.UploadAborting); err != nil {
			return Info{}, errs.As("object."+u.op, errs.Unknown, err)
		}
		// Read the upload again. Another process may have marked it completed first, and then
		// replaced the version or copied it onto itself.
		if st, err = u.readAfterCommit(ctx); err != nil {
			return Info{}, err
		}
	}
	if st == nil || st.Current.Completed == nil || st.Current.Status != metadata.UploadCompleted {
		return Info{}, u.notFound()
	}
	return infoOf(u.loc.bucket, string(u.loc.key), st.Current.Completed, true), nil
}

// findVersion searches all versions of the key for the one that the upload created.
func (u multipartUpload) findVersion(ctx context.Context) (*metadata.Version, bool, error) {
	q := metadata.Query{Below: ^uint64(0)}
	for {
		view, err := u.s.read(ctx, u.op, u.loc, u.loc.objectAddress(), metadata.ReadOptions{Query: q})
		if err != nil || view.State == nil {
			return nil, false, err
		}
		if isCurrentUpload(view.State, u.id) {
			return view.State.Current, true, nil
		}
		next := versionRows(view.Versions).below(q.Below)
		if next == nil {
			return nil, false, nil
		}
		if next.Upload == u.id {
			return next, true, nil
		}
		q.Below = next.Seq
	}
}

// findCurrentVersion is like findVersion, but checks only the current version.
func (u multipartUpload) findCurrentVersion(ctx context.Context) (*metadata.Version, bool, error) {
	view, err := u.s.read(ctx, u.op, u.loc, u.loc.objectAddress(), metadata.ReadOptions{})
	if err != nil || !isCurrentUpload(view.State, u.id) {
		return nil, false, err
	}
	return view.State.Current, true, nil
}

// isInProgress reports whether an upload that a scan has returned in state st has neither finished
// nor created its object. If the object exists, it tries to mark the upload completed.
func (u multipartUpload) isInProgress(ctx context.Context, st *metadata.State) (bool, error) {
	if !isCompleting(st) {
		return !isFinished(st), nil
	}

	// An upload is marked completed before its version becomes noncurrent. Only an import or a replica,
	// which has its own time, can be noncurrent from the start.
	find := u.findCurrentVersion
	if pending := st.Current.Completed; pending != nil && pending.ModTime != 0 {
		find = u.findVersion
	}
	v, seen, err := find(ctx)
	if err != nil {
		return false, err
	}
	if seen {
		if err := u.markCompleted(ctx, v); err != nil {
			u.s.log.Debug("failed to mark an upload as completed; will retry", "bucket", u.loc.bucket.Name, "error", err)
		}
		return false, nil
	}

	// If the version was committed and then replaced, the upload is marked completed by now.
	now, err := u.read(ctx)
	return !isFinished(now), err
}

// markCompleted moves an upload from completing or aborting to completed, and stores the version as
// it was committed.
func (u multipartUpload) markCompleted(ctx context.Context, final *metadata.Version) error {
	_, err := u.s.update(ctx, u.op, u.loc, u.address(), metadata.Operation{},
		func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
			if !isCompleting(base) {
				return nil, noChange{}
			}
			c := emptyChange(base)
			next := *base.Current
			next.Status, next.Completed = metadata.UploadCompleted, asUploaded(final)
			c.Current = &next
			return c, nil
		})
	return err
}

// ensureCompleted makes sure that an upload is marked completed. It is called before the version
// that the upload created is removed or shares its data with another version. Because that version
// is in the record, the completion was applied, and only the upload's status can be out of date. If
// the upload belongs to a re-encoding that has not been marked finished, ensureCompleted finishes
// the re-encoding instead.
func (u multipartUpload) ensureCompleted(ctx context.Context) error {
	st, err := u.read(ctx)
	if err == nil && isRecodeUpload(st, u.id) {
		if err = u.endRecode(ctx); err == nil {
			st, err = u.read(ctx)
		}
		if err == nil && isRecodeUpload(st, u.id) {
			// The version that the caller saw was never committed.
			err = errs.E("object."+u.op, errs.Unavailable, "cannot complete the request while the object is being re-encoded; try again")
		}
		return err
	}
	if err != nil || !isCompleting(st) {
		return err
	}
	v, seen, err := u.findVersion(ctx)
	if err != nil || !seen {
		return err
	}
	return u.markCompleted(ctx, v)
}

// settleCompletion reports whether the completion of an upload in state completing or aborting was
// applied. If refuse is set, it also prevents the completion from being applied later. To do so, it
// commits an empty change under the completion's operation ID, so that any further attempt is
// treated as a duplicate.
func (u multipartUpload) settleCompletion(ctx context.Context, reject bool) (applied bool, err error) {
	if reject {
		_, err = u.s.update(ctx, u.op, u.loc, u.loc.objectAddress(), metadata.Operation{ID: completionOp(u.id)},
			func(base *metadata.State, _ versionRows, _ *roundState) (*metadata.Change, error) {
				if isCurrentUpload(base, u.id) {
					return nil, noChange{}
				}
				return emptyChange(base), nil
			})
		if err != nil {
			return false, err
		}
	}
	v, seen, err := u.findVersion(ctx)
	if err != nil {
		return false, err
	}
	if seen {
		return true, u.markCompleted(ctx, v)
	}
	// If the version was committed and then replaced, the upload is marked completed by now.
	now, err := u.read(ctx)
	if err != nil {
		return false, err
	}
	// A missing record is no sign of a completion, because another abort may have removed it.
	return now != nil && now.Current.Status == metadata.UploadCompleted, nil
}

// cleanUpCompleted deletes the parts of a completed upload that are not in its manifest. For parts
// that are in the manifest and were uploaded more than once, it deletes the superseded data.
func (s *Store) cleanUpCompleted(ctx context.Context, loc *keyLocation, id metadata.UploadID, manifest *metadata.Data) {
	if err := s.ClearCompleted(ctx, loc.bucket, loc.key, id, manifest); err != nil {
		s.log.Debug("failed to clean up a completed upload; will retry", "bucket", loc.bucket.Name, "error", err)
	}
}
