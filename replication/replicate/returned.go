package replicate

import (
	"context"
	"slices"

	"github.com/ostraka/ostraka/object"
)

// This file finds deleted objects that a delayed request may have returned to a mirror. The source keeps no
// lasting record of a deletion, so such an object looks like one that a client has written there. It is
// therefore no miss: the status reports it, but it causes no finding and does not fail a wait.

// maxReturnedLookups limits the keys that one step of a comparison looks up again.
const maxReturnedLookups = 8

const returnedObjects = "the destination has objects that do not exist here, although the rule replicates deletions; " +
	"a delayed request or a client has written them; to list them, run `ostraka admin compare`"

// returnedSearch collects the objects that exist only at the destination during one step of a comparison.
type returnedSearch struct {
	x          *verifier
	candidates []Copy
}

// isDeletion reports whether Inspector.ListSuspects has passed v in place of a deleted object.
func (r *returnedSearch) isDeletion(v *object.Info) bool {
	return v.DeleteMarker && r.x.bucket.Versioning == object.Unversioned
}

// add records a deletion, unless the destination's object is older than the rule.
func (r *returnedSearch) add(ctx context.Context, deletion *object.Info) error {
	if len(r.candidates) == maxReturnedLookups || deletion.ModTime.Before(r.x.before.Since) {
		return nil
	}
	deleted, err := r.isDeleted(ctx, deletion.Key)
	if deleted {
		r.candidates = append(r.candidates, Copy{Version: *deletion})
	}
	return err
}

// isDeleted reports whether a key has no object, and no change that is pending, withheld or being rechecked.
func (r *returnedSearch) isDeleted(ctx context.Context, key string) (bool, error) {
	current, k, err := r.x.readKey(ctx, key)
	if err != nil {
		return false, localFailure(err)
	}
	destination := r.x.rule.Destination()
	return current == nil && !isInProgress(&k, destination) && !slices.Contains(k.Withheld, destination), nil
}

// confirm looks up the candidates again, and returns the first key that still exists only at the
// destination, or "".
func (r *returnedSearch) confirm(ctx context.Context) (string, error) {
	for i := range r.candidates {
		c := &r.candidates[i]
		fault, err := r.x.s.inspector.InspectCopy(ctx, r.x.bucket, r.x.rule, c)
		if err != nil {
			return "", err
		}
		if fault.Problem == "" {
			continue
		}
		deleted, err := r.isDeleted(ctx, c.Version.Key)
		if err != nil {
			return "", err
		}
		if deleted {
			return c.Version.Key, nil
		}
	}
	return "", nil
}

// replaceReturned records the result of a step that has covered the keys after from, up to and including
// to. If to is empty, the step has reached the end.
func (v *Verification) replaceReturned(from, to, found string) {
	isCovered := v.Returned > from && (to == "" || v.Returned <= to)
	if found != "" || isCovered {
		v.Returned = found
	}
}
