package transport

import (
	"cmp"
	"context"
	"encoding/xml"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
	"github.com/ostraka/ostraka/s3api"
)

// This file examines the destination's copies. None of its requests changes the destination.

// inspection examines the copy that a transfer would write.
type inspection struct{ *transfer }

// Has implements replicate.Destination.
func (d *destination) Has(ctx context.Context, of *replicate.Transfer) (has bool, err error) {
	t := inspection{d.newTransfer(of)}
	switch d.protocol {
	case Ostraka:
		has, err = t.hasReplica(ctx)
	case MinIO:
		has, err = t.site.Exists(ctx, t.Key, remote.MinIOVersionID(t.Version.VersionID))
	default:
		has, err = t.hasPlainCopy(ctx)
	}
	return has, t.publicError(err)
}

// hasReplica looks up a version with an update that has no attributes and no change stamps. Such an
// update never wins a merge, and needs no permission to read.
func (t inspection) hasReplica(ctx context.Context) (bool, error) {
	v := t.Version
	r := t.request(http.MethodPut, s3api.ReplicaSubresource, "")
	version := s3api.ReplicaVersion{ID: v.VersionID, ETag: v.ETag, ModTime: v.ModTime, Destination: t.site.identity, Replica: object.Replica{Seq: v.Seq}}
	r.Header.Set(s3api.ReplicaVersionHeader, version.Encode())
	switch _, err := t.do(ctx, withDocument(r, taggingDocument(nil))); {
	case responseOf(err).Code == "ReplicaConflict": // The ID belongs to a delete marker, or to another null version.
		return v.DeleteMarker, nil
	case isMissing(err):
		return false, nil
	default:
		return err == nil, err
	}
}

// hasPlainCopy reports whether a store that generates its own version IDs has the version's data.
func (t inspection) hasPlainCopy(ctx context.Context) (bool, error) {
	v := t.Version
	if !v.IsLatest {
		if !t.site.versioned() {
			return true, nil // The destination keeps only the current version.
		}
		versions, err := t.site.ListKey(ctx, t.Key)
		return slices.ContainsFunc(versions, func(o remote.Version) bool { return o.DeleteMarker == v.DeleteMarker && o.Size == v.Size }), err
	}
	current, err := t.site.Current(ctx, t.Key)
	if err == nil && current == nil { // The status 404 may come from a proxy whose backend is down.
		err = t.site.checkReachable(ctx)
	}
	if absent := current == nil || current.DeleteMarker; err != nil || absent || v.DeleteMarker {
		return err == nil && absent == v.DeleteMarker, err
	}
	return t.hasSameData(ctx, current)
}

// Verify implements replicate.Destination.
func (d *destination) Verify(ctx context.Context, of *replicate.Transfer) (replicate.Difference, error) {
	t := inspection{d.newTransfer(of)}
	difference, err := t.verify(ctx)
	return difference, t.publicError(err)
}

func (t inspection) verify(ctx context.Context) (replicate.Difference, error) {
	switch t.protocol {
	case Ostraka:
		return replicate.Same, nil // The requests were sent to a store that it has replaced.
	case MinIO:
		return t.verifyVersion(ctx)
	}
	v := t.Version
	current, err := t.site.Current(ctx, t.Key)
	if err == nil && current == nil { // The status 404 may come from a proxy whose backend is down.
		err = t.site.checkReachable(ctx)
	}
	absent, deleted := current == nil || current.DeleteMarker, v == nil || v.DeleteMarker
	switch {
	case err != nil:
		return 0, err
	case absent != deleted:
		return t.dataDifference(ctx, current)
	case absent:
		return replicate.Same, nil
	}
	if current.ETag != t.note.ETag {
		if same, err := t.hasSameData(ctx, current); err != nil {
			return 0, err
		} else if !same {
			return t.dataDifference(ctx, current)
		}
	}
	// A delayed request may also have had the same data with other attributes.
	resp, err := t.do(ctx, t.request(http.MethodHead))
	if err != nil {
		return 0, err
	}
	sameTags, err := t.hasSameTags(ctx)
	if err != nil {
		return 0, err
	}
	sameVersion := t.site.versioned() && current.ID == t.note.ID
	changed := changedAttributes{metadata: !sameVersion && !t.hasSameMetadata(resp.Header), tags: !sameTags, lock: !t.hasSameLock(resp.Header)}
	switch {
	case changed == changedAttributes{}:
		return replicate.Same, nil
	case changed.metadata, t.site.versioned() && !sameVersion: // An update would go to the copy that is no longer current.
		return t.attributeDifference(ctx, current, changed, replicate.OtherData)
	}
	return t.attributeDifference(ctx, current, changed, replicate.OtherAttributes)
}

// hasSameMetadata reports whether a response has the version's user metadata and headers. It ignores
// the headers that the response omits, because not every store keeps all of them.
func (t inspection) hasSameMetadata(h http.Header) bool {
	text := func(value string) string {
		decoded, _ := new(mime.WordDecoder).DecodeHeader(value) // A value in an unknown character set stays as it is.
		return strings.Join(strings.Fields(cmp.Or(decoded, value)), " ")
	}
	want, got := map[string]string{}, map[string]string{}
	for _, f := range t.Version.Meta {
		want[f.Name] = text(f.Value)
	}
	for name, values := range h {
		if rest, ok := strings.CutPrefix(name, "X-Amz-Meta-"); ok {
			got[strings.ToLower(rest)] = text(strings.Join(values, ","))
		}
	}
	if _, own := want["mtime"]; !own { // rclone adds this field.
		delete(got, "mtime")
	}
	return maps.Equal(want, got) && !slices.ContainsFunc(t.Version.Headers, func(f metadata.Field) bool {
		return h.Get(f.Name) != "" && text(h.Get(f.Name)) != text(f.Value)
	})
}

// hasSameTags reports whether the current copy has the version's tags, as far as the destination stores
// and reveals them.
func (t inspection) hasSameTags(ctx context.Context) (bool, error) {
	tags, readable, err := t.storedTags(ctx, "")
	return !readable || object.HashTags(tags) == object.HashTags(t.Version.Tags), err
}

// storedTags returns the tags of a copy, or of the current one if id is empty. readable is false if the
// destination does not store or reveal them.
func (t inspection) storedTags(ctx context.Context, id string) (tags []metadata.Field, readable bool, err error) {
	document, _, err := t.readSubresource(ctx, tagging, id)
	var stored struct {
		Tags []struct{ Key, Value string } `xml:"TagSet>Tag"`
	}
	if rejectsObject(responseOf(err)) || err == nil && (document == nil || xml.Unmarshal(document, &stored) != nil) {
		return nil, false, nil
	}
	for _, tag := range stored.Tags {
		tags = append(tags, metadata.Field{Name: tag.Key, Value: tag.Value})
	}
	return tags, len(tags) > 0 || t.Source.Config.DestinationState(t.Rule.Destination()).TagsDropped == "", err
}

// hasSameLock reports whether a response has the version's legal hold and retention, if it shows them.
func (t inspection) hasSameLock(h http.Header) bool {
	v := t.Version
	if hold := h.Get("X-Amz-Object-Lock-Legal-Hold"); hold != "" && (v.LegalHold || v.HoldOff) && hold != holdStatus(v.LegalHold) {
		return false
	}
	until, err := time.Parse(time.RFC3339, h.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	return err != nil || !t.hasRetention() || until.Unix() == v.RetainUntil.Unix() && h.Get("X-Amz-Object-Lock-Mode") == bucket.LockMode(v.RetainMode)
}
