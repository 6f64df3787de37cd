package transport

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/ostraka/ostraka/feature/remote"
	"github.com/ostraka/ostraka/metadata"
)

// Stores differ in how they lack tags. Garage and rclone ignore them, so their copies have no tags.
// Cloudflare R2 and Backblaze B2 reject an upload with tags, which fails unless the rule drops them.

// maxTaggingHeader is the size up to which tags are sent in a header. Larger ones follow in an update,
// because stores limit the size of all headers, usually to 8 KiB.
const maxTaggingHeader = 2 << 10

var tagWords = regexp.MustCompile(`(?i)x-amz-tagging|ObjectTagging|InvalidTag`)

// mentionsTags reports whether a store states that it does not support the tags of a request.
func mentionsTags(e *remote.ResponseError) bool {
	return e.Status != http.StatusForbidden && tagWords.MatchString(e.Code+" "+e.Message)
}

// hasTagHistory reports whether the version has tags, or has had some that a copy may still have.
func (t *transfer) hasTagHistory() bool {
	return len(t.Version.Tags) > 0 || t.Version.State.Stamps.Tags != 0
}

// sendWithOrWithoutTags delivers the version. If the destination rejects it and the rule allows it, the
// version is sent again without its tags.
func (t *transfer) sendWithOrWithoutTags(ctx context.Context) error {
	if !t.hasTagHistory() || !t.Rule.DropTags || t.Superseded {
		return t.run(ctx, t.send)
	}
	if !t.site.rejectsTags.Load() {
		if err := t.run(ctx, t.send); t.rejection == nil {
			return err
		}
		t.site.rejectsTags.Store(strings.Contains(strings.ToLower(t.rejection.Message), "x-amz-tagging") && mentionsTags(t.rejection))
	}
	tagged, bare := t.Version, *t.Version
	defer func() { t.Version = tagged }()
	bare.Tags, bare.State.Stamps.Tags = nil, 0
	t.Version, t.withoutTags = &bare, true
	err := t.run(ctx, t.send)
	t.TagsDropped = err == nil
	return err
}

// updateTags sets the tags of a copy, if the destination supports tags. If id is empty, it changes the
// current version.
func (t *transfer) updateTags(ctx context.Context, id string) error {
	if t.withoutTags {
		return nil
	}
	// A store may reject even an empty set of tags, so send one only to a copy that has tags.
	if !t.hasTagHistory() && t.protocol != MinIO {
		document, _, err := t.readSubresource(ctx, tagging, id)
		if rejectsObject(responseOf(err)) {
			return nil
		} else if !listsTags(document) {
			return err
		}
	}
	supported, err := t.putSubresource(ctx, tagging, id, taggingDocument(t.Version.Tags), false)
	if err == nil && !supported && len(t.Version.Tags) > 0 {
		t.TagsDropped = true
	}
	return err
}

// restoreTags sets the tags of a new copy that has none. Ceph 16 ignores the tags of a multipart upload.
func (t *transfer) restoreTags(ctx context.Context, id string) error {
	if t.site.isOstraka || t.site.MinIO {
		return nil
	}
	switch document, _, err := t.readSubresource(ctx, tagging, id); {
	case rejectsObject(responseOf(err)):
		return nil
	case document == nil || listsTags(document):
		return err
	}
	return t.updateTags(ctx, id)
}

func listsTags(document []byte) bool { return bytes.Contains(document, []byte("Key>")) }

// checkTagsKept sets TagsDropped if the destination has ignored the tags of a new copy. One copy is
// examined for each probe of the destination.
func (t *transfer) checkTagsKept(ctx context.Context, id string) {
	s := t.site
	if !s.isOstraka && !s.MinIO && !s.keepsTags.Load() && !s.ignoresTags.Load() {
		document, supported, err := t.readSubresource(ctx, tagging, id)
		switch {
		case err != nil: // The data has arrived, and the next copy is examined instead.
		case !supported, document != nil && !listsTags(document):
			s.ignoresTags.Store(true)
		default:
			s.keepsTags.Store(true)
		}
	}
	t.TagsDropped = t.TagsDropped || s.ignoresTags.Load()
}

func taggingDocument(tags []metadata.Field) []byte {
	document := []byte("<Tagging><TagSet>")
	for _, tag := range tags {
		document = fmt.Appendf(document, "<Tag><Key>%s</Key><Value>%s</Value></Tag>", escapeXML(tag.Name), escapeXML(tag.Value))
	}
	return append(document, "</TagSet></Tagging>"...)
}

// encodeTags returns the value of x-amz-tagging.
func encodeTags(tags []metadata.Field) string {
	values := url.Values{}
	for _, tag := range tags {
		values.Set(tag.Name, tag.Value)
	}
	return strings.ReplaceAll(values.Encode(), "+", "%20")
}
