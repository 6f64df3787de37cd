package transport

import (
	"context"
	"errors"
	"maps"
	"net/http"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file keeps a plain S3 request that has waited from replacing another writer's object. See
// replication/replicate/conflict.go.

const (
	chooseAdvice     = "run `ostraka admin replication retry` with `--keep source` or `--keep destination`"
	overwrittenCopy  = "another writer has changed the destination's object; " + chooseAdvice
	unreadableCopy   = "the destination's object may be newer, but cannot be read; allow s3:GetObject and s3:ListBucket there, or " + chooseAdvice
	unreadableCopyID = "(unreadable)" // takes the place of the ETag
)

var errCopyChanged = errors.New("the destination's object changed during the transfer")

func isAbsent(v *remote.Version) bool { return v == nil || v.DeleteMarker }

// deletes reports whether the transfer delivers a deletion or a delete marker.
func (t plainTransfer) deletes() bool { return t.Version == nil || t.Version.DeleteMarker }

// unlessConflict calls change, which replaces or deletes the key's object, unless the transfer has waited
// and that object is another writer's. At a versioned destination, current must be the key's current
// version. At an unversioned one, it is looked up if necessary.
func (t plainTransfer) unlessConflict(ctx context.Context, current *remote.Version, change func(context.Context) error) (err error) {
	if !t.HasWaited() {
		return change(ctx)
	}
	if !t.site.versioned() {
		current, err = t.site.Current(ctx, t.Key)
		if rejectsObject(responseOf(err)) {
			return t.changeUnreadable(ctx, change)
		}
		if err != nil {
			return err
		}
		if t.deletes() && current == nil {
			return t.site.checkReachable(ctx) // The status 404 may come from a proxy whose backend is down.
		}
	}

	if !isAbsent(current) { // Otherwise, there is no object to lose.
		if err := t.checkReplaceable(ctx, current); err != nil {
			return err
		}
	}
	return t.ifUnchanged(ctx, current, change)
}

// changeUnreadable calls change only if the operator has chosen to replace an object that cannot be read.
func (t plainTransfer) changeUnreadable(ctx context.Context, change func(context.Context) error) error {
	if err := t.site.checkReachable(ctx); err != nil { // The response to HEAD does not show why it has failed.
		return err
	}
	if found := object.NewCopyID(unreadableCopyID, 0); found != t.Copy.Own {
		return t.Conflict(found, unreadableCopy)
	}
	return change(ctx)
}

// checkReplaceable returns a conflict if current is a newer object than the change, and no request of the
// source can have written it.
func (t plainTransfer) checkReplaceable(ctx context.Context, current *remote.Version) error {
	found := object.NewCopyID(current.ETag, current.Size)
	if t.MayReplace(found, current.ModTime, current.Age) {
		return nil
	}
	own, err := t.hasSentData(ctx, current)
	if own || err != nil && !errs.Is(err, errs.Unsupported) { // An archived object cannot be compared.
		return err
	}
	return t.Conflict(found, overwrittenCopy)
}

// hasSentData reports whether current has the data of the transfer, or of a request without a response.
func (t plainTransfer) hasSentData(ctx context.Context, current *remote.Version) (bool, error) {
	if !t.deletes() {
		if same, err := t.hasSameData(ctx, current); same || err != nil {
			return same, err
		}
	}
	difference, err := inspection(t).dataDifference(ctx, current)
	return difference == replicate.OtherData, err
}

// ifUnchanged calls change with the condition that seen, which may be nil, is still the key's current
// version.
//
// Stores that do not support a condition ignore it, or reject it with various errors. If the object has
// not changed, a rejected request is therefore repeated without the condition.
func (t plainTransfer) ifUnchanged(ctx context.Context, seen *remote.Version, change func(context.Context) error) error {
	unsupported := &t.site.rejectsConditionalPut
	if t.deletes() {
		unsupported = &t.site.rejectsConditionalDelete
	}
	if unsupported.Load() {
		return change(ctx)
	}
	if isAbsent(seen) {
		t.condition = http.Header{"If-None-Match": {"*"}}
	} else {
		t.condition = http.Header{"If-Match": {`"` + seen.ETag + `"`}}
	}
	err := change(ctx)
	t.condition = nil
	if !rejectsObject(responseOf(err)) {
		return err
	}

	current, err := t.site.Current(ctx, t.Key)
	if err != nil {
		return err
	}
	if isAbsent(current) != isAbsent(seen) || !isAbsent(current) && current.ETag != seen.ETag {
		return errCopyChanged // The next attempt examines the new object.
	}
	err = change(ctx)
	if err == nil {
		unsupported.Store(true)
	}
	return err
}

// withCondition adds the transfer's condition to a request that replaces or deletes the key's object.
func (t *transfer) withCondition(r remote.Request) remote.Request {
	replaces := r.Method == http.MethodPut && len(r.Query) == 0 || r.Method == http.MethodPost && r.Query.Has("uploadId")
	deletes := r.Method == http.MethodDelete && len(r.Query) == 0
	if replaces && t.condition != nil || deletes && t.condition.Get("If-Match") != "" {
		r.Header = r.Header.Clone()
		maps.Copy(r.Header, t.condition)
	}
	return r
}

// recordWrite reports the object that the destination has after a plain request. An empty etag stands
// for a deletion.
func (t plainTransfer) recordWrite(versionID, etag string) {
	t.Written = new(object.WrittenCopy)
	if etag != "" {
		t.Written.ID = object.NewCopyID(etag, t.Version.Size)
	}
	if t.site.isOstraka {
		t.Written.VersionID = versionID
	}
}
