package s3api

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/object"
)

// readConditions parses the conditional headers of a GET or HEAD. If prefix is set, it parses the
// headers with that prefix instead, which apply to the source of a copy.
func (c *call) readConditions(prefix string) object.Conditions {
	h := c.r.Header
	return object.Conditions{
		IfMatch:           parseETags(h.Values(prefix + "If-Match")),
		IfNoneMatch:       parseETags(h.Values(prefix + "If-None-Match")),
		IfModifiedSince:   conditionDate(h.Get(prefix+"If-Modified-Since"), c.h.Now()),
		IfUnmodifiedSince: conditionDate(h.Get(prefix+"If-Unmodified-Since"), c.h.Now()),
	}
}

func (h *Handler) getObject(c *call) (*response, error)  { return c.read(h.Store.Get, false) }
func (h *Handler) headObject(c *call) (*response, error) { return c.read(h.Store.Head, true) }

// read handles GET and HEAD, which differ only in the body.
func (c *call) read(open func(context.Context, bucket.Bucket, string, object.GetOptions) (Content, error), head bool) (*response, error) {
	o, err := c.readOptions()
	if err != nil {
		return nil, err
	}
	overrides, err := c.overrides()
	if err != nil {
		return nil, err
	}
	content, err := open(c.ctx, c.info, c.key, o)
	if err != nil && c.isSOSAPIRequest(err, &o) {
		return c.serveSOSAPI(err, &o, overrides, head)
	}
	if err != nil {
		return nil, c.readError(err)
	}
	info := &content.Info
	if err = c.allowRead(info); err == nil {
		err = c.checkReadKey(info)
	}
	if err != nil {
		if content.Body != nil {
			content.Body.Close()
		}
		return nil, err
	}
	c.rec.ObjectSize = info.Size
	p := &response{stream: content.Body, length: content.Length, noBody: head}
	p.describe(c, info)
	c.setEncryptionHeaders(p, info.Encryption)
	p.setTagCount(c, info)
	p.setLock(c, info)
	p.setIfNotEmpty(ReplicationStatusHeader, info.Replication)
	if o.VersionID == nil && c.view == nil {
		p.setExpiration(c, info)
	}
	p.override(overrides)
	p.setRange(&content)
	if o.PartNumber != 0 && info.PartCount > 0 {
		p.set("X-Amz-Mp-Parts-Count", strconv.Itoa(info.PartCount))
	}
	if strings.EqualFold(c.r.Header.Get("X-Amz-Checksum-Mode"), "ENABLED") {
		switch {
		case info.Part == nil && content.Partial && content.Length < info.Size:
			// The object's checksum does not apply to a range.
		case info.Part != nil && info.PartCount > 0 && len(info.Checksums) > 0 &&
			(info.Checksums[0].Composite || info.Checksums[0].Algorithm != uint8(checksum.Default)):
			// Return the part's checksum. AWS does so only for COMPOSITE checksums, but minio-go
			// also reads it for full-object checksums.
			sums := onlyOf(info.Part.Checksums, checksum.Algorithm(info.Checksums[0].Algorithm))
			p.setChecksums(sums, false)
			if len(sums) > 0 {
				p.set("x-amz-checksum-type", checksumType(&info.Checksums[0]))
			}
		case info.Part != nil && info.PartCount > 1:
			// The object has a full-object checksum, and its parts have none.
		default:
			p.setChecksums(info.Checksums, true)
		}
	}
	return p, nil
}

// override replaces response headers with those of the response-* parameters.
func (p *response) override(overrides []field) {
	for _, f := range overrides {
		p.header = slices.DeleteFunc(p.header, func(x field) bool { return strings.EqualFold(x.name, f.name) })
		p.setIfNotEmpty(f.name, f.value)
	}
}

// setRange sets the status and the Content-Range header if the content is partial.
func (p *response) setRange(content *Content) {
	if !content.Partial {
		return
	}
	p.status = http.StatusPartialContent
	if content.Length > 0 {
		p.set("Content-Range", "bytes "+strconv.FormatInt(content.Offset, 10)+"-"+
			strconv.FormatInt(content.Offset+content.Length-1, 10)+"/"+strconv.FormatInt(content.Info.Size, 10))
	}
}

// readOptions parses the options of GET and HEAD.
func (c *call) readOptions() (object.GetOptions, error) {
	o := object.GetOptions{At: c.view.time(), If: c.readConditions(""), Invert: (*reader)(c)}
	var err error
	if o.VersionID, err = c.query.versionID(); err != nil {
		return o, err
	}
	if v := c.r.Header.Get("X-Amz-Checksum-Mode"); v != "" && !strings.EqualFold(v, "ENABLED") && !strings.EqualFold(v, "DISABLED") {
		return o, fail("InvalidRequest", "Value for x-amz-checksum-mode header is invalid.")
	}
	o.Range = parseRange(c.r.Header.Get("Range"))
	o.MatchPart = o.Range != nil && strings.EqualFold(c.r.Header.Get("X-Amz-Checksum-Mode"), "ENABLED")
	if v := c.r.Header.Get("If-Range"); v != "" && o.Range != nil {
		switch t, ok := parseDate(v); {
		case ok:
			o.IfRangeTime = t
		case strings.HasPrefix(v, "W/"): // A weak ETag cannot validate a range.
			o.Range = nil
		default:
			o.IfRange = unquote(v)
		}
	}
	if v, ok := c.query.lookup("partNumber"); ok {
		if o.PartNumber, err = partNumber(v); err != nil {
			return o, err
		}
		if o.Range != nil {
			return o, fail("InvalidRequest", "Cannot specify both Range header and partNumber query parameter")
		}
	}
	return o, nil
}

// responseOverride returns the header that a response-* parameter replaces, or "".
func responseOverride(param string) string {
	switch param {
	case "response-content-type":
		return "Content-Type"
	case "response-cache-control":
		return "Cache-Control"
	case "response-content-disposition":
		return "Content-Disposition"
	case "response-content-encoding":
		return "Content-Encoding"
	case "response-content-language":
		return "Content-Language"
	case "response-expires":
		return "Expires"
	}
	return ""
}

// overrides returns the headers set by response-* parameters.
func (c *call) overrides() ([]field, error) {
	var out []field
	for _, p := range c.query {
		name := responseOverride(p.name)
		if name == "" {
			continue
		}
		if c.auth.Identity.Anonymous {
			if err := c.checkAnonymousOverride(name, p.value); err != nil {
				return nil, err
			}
		}
		if name == "Content-Type" && strings.TrimSpace(p.value) == "" {
			continue // Without a type, browsers would guess one.
		}
		if !httpguts.ValidHeaderFieldValue(p.value) {
			// The value is omitted because it may be invalid in XML.
			return nil, fail("InvalidArgument", "The value of this query parameter contains characters that are not allowed in an HTTP header.").with("ArgumentName", p.name)
		}
		if name != "Content-Disposition" && !latin1(p.value) {
			// Content-Disposition is exempt because it carries file names, which may contain any
			// Unicode characters, and browsers accept them.
			return nil, invalid(p.name, p.value, "Header value cannot be represented using ISO-8859-1.")
		}
		out = append(out, field{name, p.value})
	}
	return out, nil
}

// latin1 reports whether s has only characters of ISO 8859-1.
func latin1(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r > 0xFF })
}

// describe sets the response headers that describe an object, such as ETag, Last-Modified and user
// metadata.
func (p *response) describe(c *call, i *object.Info) {
	p.header = slices.Grow(p.header, 8+len(i.Headers)+len(i.Meta))
	p.set("Last-Modified", i.ModTime.UTC().Format(http.TimeFormat))
	p.set("Etag", quote(i.ETag))
	p.set("Accept-Ranges", "bytes")
	typed := false
	for _, f := range i.Headers {
		if f.Name != "content-type" || strings.TrimSpace(f.Value) != "" {
			p.set(f.Name, f.Value)
			typed = typed || f.Name == "content-type"
		}
	}
	if !typed {
		p.set("Content-Type", defaultContentType)
	}
	for _, f := range i.Meta {
		p.set("x-amz-meta-"+f.Name, c.metaHeader(f.Value))
	}
	p.setClass(i)
	p.setVersion(i)
}

// notModifiedHeaders returns the headers that RFC 9110 requires in a 304 response, and the version
// ID.
func notModifiedHeaders(i *object.Info) []field {
	h := []field{{"Etag", quote(i.ETag)}, {"Last-Modified", i.ModTime.UTC().Format(http.TimeFormat)}}
	for _, f := range i.Headers {
		if f.Name == "cache-control" || f.Name == "expires" {
			h = append(h, field{f.Name, f.Value})
		}
	}
	if i.Versioning != object.Unversioned && i.VersionID != "" {
		h = append(h, field{"X-Amz-Version-Id", i.VersionID})
	}
	return h
}
