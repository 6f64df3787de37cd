package transport

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

// Ostraka and MinIO store a replica in its original position, which can be below an object that the source
// does not have, such as the copy of a former mirror or a client's write. This file checks that a
// destination serves the current version that it has just received. If it does not, the key fails as a
// conflict. A retry or resync then puts a copy on top with a plain S3 request, but only if the other object
// is known to be outdated. Otherwise, the operator must choose the source's version.

const (
	keepAdvice   = ", or run `ostraka admin replication retry --keep destination`"
	newerCopy    = object.CauseHidden + ", which may be newer; " + chooseAdvice
	outdatedCopy = object.CauseHidden + ", which is outdated; to make it serve the source's, run `ostraka admin replication retry`"
	deniedRepair = object.CauseHidden + ", and denies replacing it; allow s3:GetObject, s3:PutObject and s3:DeleteObject there and retry" + keepAdvice
	futureCopy   = object.CauseHidden + ", which is dated in its future; delete that version there and retry" + keepAdvice
)

// servedCheck examines the key of a transfer after its delivery.
type servedCheck struct{ *transfer }

// hider is a state of a key that the destination serves instead of the source's current version.
type hider struct {
	id       object.CopyID   // derived from the version ID
	version  *remote.Version // nil if the key is absent, or if unread is true
	unread   bool            // only the response to a replica request has revealed it
	outdated bool            // it is the sender's own copy, or is older than the source's version
}

// checkServed returns a conflict if the destination hides the version that it has just received, unless
// the hider may be covered.
func (t servedCheck) checkServed(ctx context.Context) error {
	h, err := t.findHider(ctx)
	switch {
	case err != nil:
		return err
	case h == nil && t.Copy.Conflict != object.CopyID{}:
		t.Written = new(object.WrittenCopy) // The conflict is over.
		return nil
	case h == nil:
		return nil
	case h.id == t.Copy.Own: // It is the copy from an earlier repair, or the operator has chosen the source.
	case !h.outdated:
		return t.Conflict(h.id, newerCopy)
	case h.id != t.Copy.Conflict: // The key has not been listed yet, so this is no retry.
		return t.Conflict(h.id, outdatedCopy)
	}

	err = t.coverHider(ctx, h)
	if responseOf(err).Code == "AccessDenied" {
		return t.Conflict(h.id, deniedRepair)
	}
	if err != nil || t.protocol == Ostraka { // At Ostraka, a plain request always adds the current version.
		return err
	}
	if h, err = t.findHider(ctx); h != nil {
		return t.Conflict(h.id, futureCopy)
	}
	return err
}

// findHider returns nil if the destination serves the transfer's version or equal data, or if it does not
// reveal that. A destination with rules of its own may have newer versions, and is not examined.
func (t servedCheck) findHider(ctx context.Context) (*hider, error) {
	unreported := t.served == ""
	if t.served == s3api.ReplicaServed || unreported && (t.site.hasRules || t.site.deniesReads.Load()) {
		return nil, nil
	}

	h := &hider{id: object.NewCopyID(t.served, 0), unread: true}
	current, err := t.site.Current(ctx, t.Key)
	rejection := responseOf(err)
	if rejectsObject(rejection) || err == nil && current == nil && !t.Version.DeleteMarker {
		// The response may concern the credentials, or come from a proxy whose backend is down.
		err = t.site.checkReachable(ctx)
	}
	switch {
	case err != nil:
		return nil, err
	case rejectsObject(rejection) && unreported:
		t.site.deniesReads.Store(rejection.Status == http.StatusForbidden)
		return nil, nil
	case !rejectsObject(rejection):
		if h, err = t.examine(ctx, current); h == nil {
			return nil, err
		}
	}

	// A newer version of the source may have arrived first. It has its own check.
	if isCurrent, err := t.isStillCurrent(ctx); !isCurrent || err != nil {
		return nil, err
	}
	return h, nil
}

// examine describes current, which may be nil, as a hider. It returns nil if current equals the transfer's
// version in existence and data.
func (t servedCheck) examine(ctx context.Context, current *remote.Version) (*hider, error) {
	v := t.Version
	switch {
	case v.DeleteMarker && isAbsent(current):
		return nil, nil
	case current == nil:
		return &hider{id: object.NewCopyID("", 0)}, nil
	case current.DeleteMarker:
		t.site.DateMarker(ctx, current)
	case v.VersionID != object.NullVersion && (current.ID == v.VersionID || current.ID == remote.MinIOVersionID(v.VersionID)):
		return nil, nil
	}

	// The age is valid only now, and the comparison of the data can take long.
	h := &hider{id: object.NewCopyID(current.ID, 0), version: current}
	h.outdated = t.Supersedes(object.NewCopyID(current.ETag, current.Size), current.ModTime, current.Age)
	if v.DeleteMarker || current.DeleteMarker {
		return h, nil
	}
	same, err := t.hasSameData(ctx, current)
	if same || err != nil && !errs.Is(err, errs.Unsupported) { // An archived object cannot be compared.
		return nil, err
	}
	return h, nil
}

// isStillCurrent reports whether the transfer's version is the source's current version.
func (t servedCheck) isStillCurrent(ctx context.Context) (bool, error) {
	o, err := t.Storage.Objects.Head(ctx, t.Source, t.Key, object.GetOptions{})
	switch f, _ := errors.AsType[*object.Failure](err); {
	case err == nil:
		return o.Info.VersionID == t.Version.VersionID, nil
	case f != nil && f.DeleteMarker:
		return f.VersionID == t.Version.VersionID, nil
	case isReplaced(err):
		return false, nil
	}
	return false, sourceError(err)
}

// coverHider adds a copy of the version on top of the key's history at the destination. It removes nothing.
func (t servedCheck) coverHider(ctx context.Context, h *hider) (err error) {
	of := &replicate.Transfer{
		Source:   t.Source,
		Rule:     t.Rule,
		Key:      t.Key,
		Version:  t.Version,
		Throttle: t.Throttle,
		Pacer:    t.Pacer,
		SaveNote: func(context.Context, string) error { return nil }, // The stored note belongs to the replica.
	}
	plain := plainTransfer{(&destination{t.Destinations, t.site, S3}).newTransfer(of)}
	plain.encryption = t.encryption
	defer plain.abortUpload(ctx)

	change := plain.putObject
	if t.Version.DeleteMarker {
		change = plain.deleteKey
	}
	if h.unread {
		err = change(ctx)
	} else {
		err = plain.ifUnchanged(ctx, h.version, change)
	}

	if of.Written == nil {
		return err
	}
	// If this copy hides a later version, the sender covers it without asking. An empty ID would also match
	// a key that a client has deleted.
	t.Written = &object.WrittenCopy{VersionID: of.Written.VersionID}
	if id := cmp.Or(plain.note.ID, of.Written.VersionID); id != "" {
		t.Written.ID = object.NewCopyID(id, 0)
	}
	return err
}
