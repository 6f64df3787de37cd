package transport

import (
	"context"
	"crypto/md5" // Most ETags are an MD5.
	"encoding/hex"
	"io"
	"slices"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/replication/replicate"
)

// This file decides whether a delayed request or a client has changed a copy. After a failover, a
// client's write exists only at the destination, so a repair needs proof that a delayed request matches.

// dataDifference classifies a copy whose data is known to differ from the source's. current may be nil.
func (t inspection) dataDifference(ctx context.Context, current *remote.Version) (replicate.Difference, error) {
	if current == nil || current.DeleteMarker {
		if slices.Contains(t.Delayed, object.Content{}) {
			return replicate.OtherData, nil
		}
		return t.unmatched(false), nil
	}
	var etags []string // of the delayed uploads that may have this data
	for _, sent := range t.Delayed {
		if sent != (object.Content{}) && sent.Size == current.Size && (t.Version == nil || sent.ETag != t.Version.ETag) {
			etags = append(etags, sent.ETag)
		}
	}
	switch {
	case etags == nil:
		return t.unmatched(false), nil
	case slices.Contains(etags, current.ETag):
		return replicate.OtherData, nil
	}
	// The destination computes another ETag if it encrypts the data, or has received it in other parts.
	data, err := t.site.Open(ctx, current)
	if err != nil {
		return 0, err
	}
	defer data.Close()
	sum := md5.New()
	if _, err := io.Copy(sum, data); err != nil {
		return 0, err
	}
	if slices.Contains(etags, hex.EncodeToString(sum.Sum(nil))) {
		return replicate.OtherData, nil
	}
	return replicate.Ambiguous, nil // The source's ETag need not be an MD5 either.
}

// changedAttributes lists the attributes in which a copy differs from the source's version.
type changedAttributes struct{ metadata, tags, lock bool }

// attributeDifference classifies a copy that has the source's data. It returns repair if delayed requests
// account for every changed attribute.
func (t inspection) attributeDifference(
	ctx context.Context, current *remote.Version, changed changedAttributes, repair replicate.Difference,
) (replicate.Difference, error) {
	a, err := t.site.Head(ctx, current)
	if err != nil {
		return 0, err
	}
	own, found := object.ContentOf(&t.Version.Info), object.ContentOf(&object.Info{Headers: a.Headers, Meta: a.Meta, Tags: a.Tags, Lock: a.Lock})
	remaining := changed
	// An upload omits large tags, so even a delayed upload of this version removes them.
	suspect := changed.tags && len(a.Tags) == 0 && len(encodeTags(t.Version.Tags)) > maxTaggingHeader
	for _, sent := range t.Delayed {
		if sent == (object.Content{}) {
			continue
		}
		if changed.metadata && sent.Metadata != own.Metadata && sent.Size == own.Size { // Only an upload sets metadata.
			suspect, remaining.metadata = true, remaining.metadata && (sent.Metadata != found.Metadata || sent.ETag != own.ETag)
		}
		if changed.tags && sent.Tags != own.Tags {
			suspect, remaining.tags = true, remaining.tags && sent.Tags != found.Tags
		}
		if changed.lock && sent.Lock != own.Lock {
			suspect, remaining.lock = true, remaining.lock && sent.Lock != found.Lock
		}
	}
	if remaining == (changedAttributes{}) {
		return repair, nil
	}
	return t.unmatched(suspect), nil
}

// unmatched classifies a difference that matches no delayed request. suspect means that one may still have
// caused it, because stores add and re-encode attributes.
func (t inspection) unmatched(suspect bool) replicate.Difference {
	if suspect || len(t.Delayed) >= object.MaxUnresolved { // A full list may be missing requests.
		return replicate.Ambiguous
	}
	return replicate.ClientChange
}
