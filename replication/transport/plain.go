package transport

import (
	"context"
	"net/http"
	"slices"

	"github.com/ostraka/ostraka/feature/compare"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
)

// This file delivers changes with plain S3 requests. They never contain the source's version IDs, and
// add nothing to the objects' metadata.
//
// In a versioned destination, a repeated PUT or DELETE would add a second version. The ID of the key's
// current version there is therefore stored in the note before the request. If a later attempt finds
// another current version with the expected content, the earlier request has succeeded.

// plainTransfer is a transfer with plain S3 requests.
type plainTransfer struct{ *transfer }

func (t plainTransfer) sendPlain(ctx context.Context) (err error) {
	if t.Version.DeleteMarker {
		return t.sendPlainMarker(ctx)
	}
	if t.Mark.Delivered && t.note.ETag == "" && !t.Version.IsLatest {
		return nil // The version was skipped, so it has no copy to update. Sending it now would hide newer ones.
	}
	if t.Mark.Delivered && t.note.ETag != "" {
		if done, err := t.updateCopy(ctx); done || err != nil {
			return err
		}
	}
	var current *remote.Version
	if t.site.versioned() {
		if current, err = t.site.Current(ctx, t.Key); err != nil {
			return err
		}
		if t.isNew(current) && !current.DeleteMarker {
			if same, err := t.hasSameData(ctx, current); err != nil {
				return err
			} else if same {
				t.note.ID, t.note.ETag = current.ID, current.ETag
				t.recordWrite(current.ID, current.ETag)
				return t.updateAttributes(ctx, current.ID) // They may have changed since that attempt.
			}
		}
		if err := t.recordAttempt(ctx, current); err != nil {
			return err
		}
	}
	return t.unlessConflict(ctx, current, t.putObject)
}

func (t plainTransfer) putObject(ctx context.Context) (err error) {
	t.note.ID, t.note.ETag, err = t.store(ctx, t.request(http.MethodPut), nil)
	if t.note.ETag != "" { // The data has arrived, even if a later request has failed.
		t.recordWrite(t.note.ID, t.note.ETag)
	}
	return err
}

// updateCopy updates the attributes of the copy that an earlier transfer has created. done is false if
// the version must be sent again.
func (t plainTransfer) updateCopy(ctx context.Context) (done bool, err error) {
	v := t.Version
	if t.Source.Versioning != object.Unversioned && t.site.versioned() && t.note.ID != "" {
		if err := t.updateAttributes(ctx, t.note.ID); !isMissing(err) {
			return true, err
		}
		return !v.IsLatest, nil // An old version would hide the newer ones.
	}
	if !v.IsLatest {
		return true, nil // The destination has only the newest version.
	}
	current, err := t.site.Current(ctx, t.Key)
	if err != nil || current == nil || current.ETag != t.note.ETag {
		return false, err
	}
	return true, t.updateAttributes(ctx, current.ID)
}

// isNew reports whether current has been created since an earlier attempt was recorded.
func (t plainTransfer) isNew(current *remote.Version) bool {
	return t.note.Before != nil && current != nil && current.ID != *t.note.Before
}

// recordAttempt stores the destination's current version, which may be nil, in the note.
func (t plainTransfer) recordAttempt(ctx context.Context, current *remote.Version) error {
	var id string
	if current != nil {
		id = current.ID
	}
	if t.note.Before != nil && *t.note.Before == id {
		return nil
	}
	t.note.Before = &id
	return t.saveNote(ctx)
}

// hasSameData reports whether a version of the destination has the source's data.
func (t *transfer) hasSameData(ctx context.Context, v *remote.Version) (bool, error) {
	buckets := &compare.Buckets{Storage: t.Storage, Source: t.site.Bucket, Local: t.Source}
	return buckets.HasSameData(ctx, v, &t.Version.Info)
}

func (t plainTransfer) sendPlainMarker(ctx context.Context) error {
	if !t.site.versioned() {
		return t.unlessConflict(ctx, nil, t.deleteKey)
	}
	current, err := t.site.Current(ctx, t.Key)
	if err == nil && current == nil { // Not every store reveals a delete marker in its response to HEAD.
		current, err = t.newestMarker(ctx)
		if errs.Is(err, errs.Denied) || errs.Is(err, errs.Unsupported) {
			return t.site.checkReachable(ctx) // A repeated request could not be recognized, and there is nothing to hide.
		}
	}
	switch {
	case err != nil:
		return err
	case current != nil && current.DeleteMarker && (t.isNew(current) || t.Mark.Delivered):
		return nil
	}
	if err := t.recordAttempt(ctx, current); err != nil {
		return err
	}
	return t.unlessConflict(ctx, current, t.deleteKey)
}

// newestMarker returns the newest delete marker that the destination lists for the key, or nil.
func (t plainTransfer) newestMarker(ctx context.Context) (*remote.Version, error) {
	versions, err := t.site.ListKey(ctx, t.Key)
	if i := slices.IndexFunc(versions, func(v remote.Version) bool { return v.DeleteMarker }); i >= 0 {
		return &versions[i], err
	}
	return nil, err
}

// deleteCurrent delivers a deletion in an unversioned source.
func (t plainTransfer) deleteCurrent(ctx context.Context) error {
	if !t.site.versioned() {
		return t.unlessConflict(ctx, nil, t.deleteKey)
	}
	current, err := t.site.Current(ctx, t.Key)
	switch {
	case err != nil:
		return err
	case current == nil: // The status 404 may come from a proxy whose backend is down.
		return t.site.checkReachable(ctx)
	case current.DeleteMarker:
		t.recordWrite(current.ID, "")
		return nil
	}
	return t.unlessConflict(ctx, current, t.deleteKey)
}

func (t plainTransfer) deleteKey(ctx context.Context) error {
	resp, err := t.do(ctx, t.request(http.MethodDelete))
	switch {
	case err == nil:
		t.recordWrite(resp.Header.Get("X-Amz-Version-Id"), "")
	case !isMissing(err):
		return err
	}
	return nil
}
