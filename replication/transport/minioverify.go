package transport

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file decides whether a delayed or repeated request has changed a version at MinIO.

// verifyVersion compares a version with its copy. A repeated upload is harmless, so only a delete
// marker, the tags and the lock are examined. If the credentials may not read them, it returns Same.
func (t inspection) verifyVersion(ctx context.Context) (replicate.Difference, error) {
	id := remote.MinIOVersionID(t.Version.VersionID)
	if t.Version.DeleteMarker {
		exists, err := t.site.Exists(ctx, t.Key, id)
		if exists || rejectsObject(responseOf(err)) {
			return replicate.Same, nil
		}
		return replicate.OtherData, err
	}
	resp, err := t.do(ctx, t.request(http.MethodHead, "versionId", id))
	switch e := responseOf(err); {
	case e.Status == http.StatusNotFound: // No request of the sender removes a version.
		return replicate.Same, minioTransfer(t).confirmMissing(ctx, id, err)
	case rejectsObject(e):
		return replicate.Same, nil
	case err != nil:
		return 0, err
	}
	tags, readable, err := t.storedTags(ctx, id)
	if err != nil {
		return 0, err
	}
	changes := t.lockChanges(resp.Header)
	if hash := object.HashTags(tags); readable && hash != object.HashTags(t.Version.Tags) {
		changes = append(changes, func(q object.VersionRequest) bool { return q.Tags == hash })
	}
	var explained int
	for _, causedBy := range changes {
		if t.anyRequest(causedBy) {
			explained++
		}
	}
	switch {
	case len(changes) == 0:
		return replicate.Same, nil
	case explained == len(changes):
		return replicate.OtherAttributes, nil
	case explained > 0, len(t.Requests) >= object.MaxUnresolved: // A full list may be missing requests.
		return replicate.Ambiguous, nil
	}
	return replicate.ClientChange, nil
}

// attributeChange is a difference in one attribute. It reports whether a request produces it. Each
// attribute has its own request, so different attempts can explain different changes.
type attributeChange func(object.VersionRequest) bool

// anyRequest reports whether a request for the transfer's version produces a change.
func (t inspection) anyRequest(causedBy attributeChange) bool {
	return slices.ContainsFunc(t.Requests, func(q object.VersionRequest) bool {
		return q.Seq == t.Version.Seq && causedBy(q)
	})
}

// lockChanges returns the differences between the version's lock and that in a response. It ignores
// the attributes that updateAttributes does not send.
func (t inspection) lockChanges(h http.Header) (changes []attributeChange) {
	v := t.Version
	hold := h.Get("X-Amz-Object-Lock-Legal-Hold")
	if hold != "" && (v.LegalHold || v.HoldOff) && hold != holdStatus(v.LegalHold) {
		changes = append(changes, func(q object.VersionRequest) bool { return holdStatus(q.LegalHold) == hold })
	}
	mode, now := h.Get("X-Amz-Object-Lock-Mode"), time.Now()
	until, err := time.Parse(time.RFC3339, h.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	shown := func(m uint8, seconds int64) bool { return bucket.LockMode(m) == mode && seconds == until.Unix() }
	switch {
	case err != nil:
		// The response also omits a retention that the credentials may not read, which is no change.
		removes := func(q object.VersionRequest) bool { return q.RetainUntil <= now.Unix() }
		if t.hasRetention() && t.anyRequest(removes) {
			changes = append(changes, removes)
		}
	case shown(v.RetainMode, v.RetainUntil.Unix()):
	case t.hasRetention(), v.State.Stamps.Retention != 0 && until.After(now):
		changes = append(changes, func(q object.VersionRequest) bool { return shown(q.RetainMode, q.RetainUntil) })
	}
	return changes
}
