package s3api

import (
	"net/url"
	"strings"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// metadataDirective is the header that specifies whether a copy keeps the source's metadata.
const metadataDirective = "x-amz-metadata-directive"

func (h *Handler) copyObject(c *call) (*response, error) {
	from, o, err := c.copyOptions()
	if err != nil {
		return nil, err
	}
	if o.Put.Headers, o.Put.Meta, o.Put.Class, err = c.attributes(); err != nil {
		return nil, err
	}
	if o.Put.If, err = c.writeConditions(); err != nil {
		return nil, err
	}
	if o.ReplaceMeta, err = c.directive(metadataDirective); err != nil {
		return nil, err
	}
	if o.ReplaceTags, err = c.directive("x-amz-tagging-directive"); err != nil {
		return nil, err
	}
	switch { // In the other cases, x-amz-tagging is ignored, as on AWS.
	case o.ReplaceTags:
		o.Put.Tags, err = c.newTags()
	case o.ReplaceMeta && h.minioMode():
		o.DefaultTags, err = c.defaultTags()
	}
	if err != nil {
		return nil, err
	}
	if err := c.encrypt(&o.Put); err != nil {
		return nil, err
	}
	// Specifying a storage class or encryption counts as a change, even if the object already has
	// it.
	o.ForceChange = o.Put.Class != "" || o.Put.Encryption != nil || c.r.Header.Get(object.RedirectHeader) != ""
	if v := c.r.Header.Get("X-Amz-Checksum-Algorithm"); v != "" {
		a, err := checksum.Parse(v)
		if err != nil {
			return nil, fail("InvalidRequest", "Value for x-amz-checksum-algorithm header is invalid.").because(err)
		}
		o.Put.Checksums = []checksum.Algorithm{a}
	}
	if o.Put.Owner, o.Put.ACL, err = c.newACL(); err != nil {
		return nil, err
	}
	if o.Put.Lock, err = c.newLock(); err != nil {
		return nil, err
	}
	src, err := c.allowSource(from)
	if err != nil {
		return nil, err
	}
	if src.annotations, err = c.copiedAnnotations(); err != nil {
		return nil, err
	} else if src.annotations {
		o.Annotations = c.annotationForm
	}
	if err := c.openSource(src, &o, !o.ReplaceTags); err != nil {
		return nil, err
	}
	o.Put.Oversized = h.minioMode()
	o.KeepHiddenNull = h.minioMode()
	o.Begun = c.startKeepalive
	res, err := h.Store.Copy(c.ctx, src.bucket, src.key, c.info, c.key, o)
	c.touched("GetObject", &src.bucket, src.key, src.versionID, err)
	if err != nil {
		return nil, src.publicError(c, err)
	}
	c.rec.ObjectSize = res.Info.Size
	x := newXML("CopyObjectResult", 384)
	x.time("LastModified", res.Info.ModTime)
	x.etag(res.Info.ETag)
	x.checksums(res.Info.Checksums, true)
	x.close("CopyObjectResult")
	p := respond(x).set("Etag", quote(res.Info.ETag))
	p.setIfNotEmpty("X-Amz-Copy-Source-Version-Id", res.SourceVersionID)
	return c.setEncryptionHeaders(p.setVersion(&res.Info).setExpiration(c, &res.Info), res.Info.Encryption), nil
}

// copyOptions parses the source options of CopyObject and UploadPartCopy.
func (c *call) copyOptions() (copySource, object.CopyOptions, error) {
	src, err := c.copySource()
	if err != nil {
		return src, object.CopyOptions{}, err
	}
	o := object.CopyOptions{SourceVersionID: src.versionID, SourceIf: c.readConditions("X-Amz-Copy-Source-")}
	if c.h.minioMode() { // MinIO does not ignore a date that is in the future, or that comes with an ETag.
		o.SourceIf.AlwaysCheckDates = true
		o.SourceIf.IfModifiedSince, _ = parseDate(c.r.Header.Get("X-Amz-Copy-Source-If-Modified-Since"))
	}
	if c.viewSource != nil {
		o.SourceAt = c.viewSource.view.At
	}
	return src, o, nil
}

// copySource parses x-amz-copy-source, which may also be the URL of an object on this endpoint.
func (c *call) copySource() (copySource, error) {
	unescape := url.QueryUnescape
	if c.h.minioMode() {
		unescape = unescapeAsMinIO
	}

	v := c.r.Header.Get("X-Amz-Copy-Source")
	scheme, rest, ok := strings.Cut(v, "://")
	if !ok || scheme != "http" && scheme != "https" {
		return parseCopySource(v, unescape)
	}
	host, path, _ := strings.Cut(rest, "/")
	if bucket := c.h.hostBucket(host); bucket != "" {
		return parseCopySource(bucket+"/"+path, unescape)
	}
	if own := c.host(); !strings.EqualFold(host, own) && !strings.HasSuffix(strings.ToLower(own), "."+strings.ToLower(host)) {
		return copySource{}, invalid("x-amz-copy-source", v, "The copy source URL does not refer to this endpoint")
	}
	return parseCopySource(path, unescape)
}

// directive parses the named header, which must be COPY (the default) or REPLACE, and reports
// whether it is REPLACE.
func (c *call) directive(name string) (replace bool, err error) {
	switch v := c.r.Header.Get(name); v {
	case "", "COPY":
		return false, nil
	case "REPLACE":
		return true, nil
	default:
		return false, invalid(name, v, "Unknown directive.")
	}
}

// defaultTags returns the tags that a copy gets in MinIO mode if its source has none. The request has
// been authorized without them, so the caller must be allowed to write the copy in both cases.
func (c *call) defaultTags() ([]metadata.Field, error) {
	tags, err := c.newTags()
	if err != nil || len(tags) == 0 {
		return nil, err
	}
	c.tags = tags
	c.bodyRead = true
	return tags, c.explainDenial(c.allow("s3:PutObject", c.urlTarget()))
}
