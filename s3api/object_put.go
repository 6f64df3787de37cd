package s3api

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file implements PutObject, and parses the headers that describe a new object, which copies,
// forms and multipart uploads share.

const (
	maxUserMeta        = 2 << 10 // total bytes of names and values, excluding metaPrefix
	defaultContentType = "binary/octet-stream"
	metaPrefix         = "X-Amz-Meta-"
)

// systemHeaders lists the headers that are stored with an object and returned with it.
var systemHeaders = []string{"Content-Type", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language", "Expires"}

// attributes parses and validates a new object's system headers, user metadata and storage class.
func (c *call) attributes() (headers, meta []metadata.Field, class string, err error) {
	for _, name := range systemHeaders {
		v := strings.Join(c.r.Header.Values(name), ",")
		if name == "Content-Encoding" {
			v = auth.StripChunked(v)
		}
		if name == "Content-Type" && v == "" && c.r.Header[name] != nil && c.h.minioMode() {
			v = typeOfKey(c.key)
		}
		if v != "" {
			headers = append(headers, metadata.Field{Name: strings.ToLower(name), Value: v})
		}
	}
	if v := c.r.Header.Get(object.RedirectHeader); v != "" {
		if err := checkRedirect(v); err != nil {
			return nil, nil, "", err
		}
		headers = append(headers, metadata.Field{Name: object.RedirectHeader, Value: v})
	}

	size := 0
	for name, values := range c.r.Header {
		rest, ok := strings.CutPrefix(name, metaPrefix)
		if !ok {
			continue
		}
		f := metadata.Field{Name: strings.ToLower(rest), Value: strings.Join(values, ",")}
		size += len(f.Name) + c.metaSize(f.Value)
		meta = append(meta, f)
	}
	if size > maxUserMeta {
		return nil, nil, "", fail("MetadataTooLarge", "").
			with("MaxSizeAllowed", strconv.Itoa(maxUserMeta)).
			with("Size", strconv.Itoa(size))
	}
	slices.SortFunc(meta, func(a, b metadata.Field) int { return strings.Compare(a.Name, b.Name) })

	class = c.r.Header.Get("X-Amz-Storage-Class")
	if !object.ValidClass(class) {
		return nil, nil, "", fail("InvalidStorageClass", "").with("StorageClassRequested", class)
	}
	return headers, meta, class, nil
}

// writeConditions parses the conditional headers of a request that writes an object or a part, or
// that starts or completes a multipart upload.
func (c *call) writeConditions() (object.Conditions, error) {
	conditions := object.Conditions{
		IfMatch:     parseETags(c.r.Header.Values("If-Match")),
		IfNoneMatch: parseETags(c.r.Header.Values("If-None-Match")),
	}
	reject := func(header, why string) (object.Conditions, error) {
		return object.Conditions{}, fail("NotImplemented", "A header you provided implies functionality that is not implemented").
			with("Header", header).with("additionalMessage", why)
	}

	if err := c.checkIfMatchAsMinIO(); err != nil {
		return object.Conditions{}, err
	}

	// AWS accepts only If-Match with an ETag and If-None-Match with "*". OpenBuckets also allows
	// If-Match with "*" and If-None-Match with an ETag.
	const value = "We don't accept the provided value of "
	switch {
	case conditions.IfMatch != nil && conditions.IfNoneMatch != nil:
		return reject("If-Match,If-None-Match", "Multiple conditional request headers present in the request")
	case c.h.openBuckets():
	case conditions.IfNoneMatch != nil && !slices.Equal(conditions.IfNoneMatch, []string{"*"}):
		return reject("If-None-Match", value+"If-None-Match header for this API")
	case slices.Contains(conditions.IfMatch, "*"):
		return reject("If-Match", value+"If-Match header for this API")
	}
	return conditions, nil
}

// announcedSize returns the body length that the client declared. A PUT must declare one.
func (c *call) announcedSize() (int64, error) {
	n := c.auth.DecodedLength
	if n < 0 {
		return 0, fail("MissingContentLength", "")
	}
	if limit := c.maxPutSize(); n > limit {
		return 0, fail("EntityTooLarge", "").
			with("ProposedSize", strconv.FormatInt(n, 10)).
			with("MaxSizeAllowed", strconv.FormatInt(limit, 10))
	}
	return n, nil
}

// newObject parses the options for an object that is created from the request body.
func (c *call) newObject() (o object.PutOptions, err error) {
	o.Size, err = c.announcedSize()
	if err != nil {
		return o, err
	}
	o.Oversized = o.Size > object.MaxPutSize
	o.Headers, o.Meta, o.Class, err = c.attributes()
	if err != nil {
		return o, err
	}
	o.Owner, o.ACL, err = c.newACL()
	if err != nil {
		return o, err
	}
	o.Tags, err = c.newTags()
	if err != nil {
		return o, err
	}
	o.Lock, err = c.newLock()
	if err != nil {
		return o, err
	}
	o.If, err = c.writeConditions()
	if err != nil {
		return o, err
	}
	if err := c.encrypt(&o); err != nil {
		return o, err
	}

	digests, err := c.digests()
	if err == nil {
		err = c.requireChecksumIfLocked(&digests, o.Lock.IsSet(), "Put Object")
	}
	if err != nil {
		return o, err
	}
	o.Checksums = []checksum.Algorithm{checksum.Default}
	if digests.algorithm != checksum.None {
		o.Checksums[0] = digests.algorithm
	}
	if digests.checked() {
		o.Verify = digests.verifySums(c)
	}
	return o, nil
}

// putObject handles PutObject. The store reads the body, and verifies its checksums before the
// commit.
func (h *Handler) putObject(c *call) (*response, error) {
	if err := c.rejectSnowball(); err != nil {
		return nil, err
	}
	o, err := c.newObject()
	if err == nil {
		o.Append, err = c.writeOffset()
	}
	if err != nil {
		return nil, err
	}

	info, err := h.Store.Put(c.ctx, c.info, c.key, c.auth.Body, o)
	if err != nil {
		return nil, err
	}
	c.rec.ObjectSize = info.Size

	resp := (&response{}).set("Etag", quote(info.ETag))
	if o.Append != nil {
		resp.setAppended(&info)
	} else {
		resp.setChecksums(info.Checksums, true)
	}
	resp.setNewVersion(&info)
	resp.setClass(&info)
	resp.setExpiration(c, &info)
	return c.setEncryptionHeaders(resp, info.Encryption), nil
}

// setClass sets the storage class header unless the class is STANDARD.
func (p *response) setClass(i *object.Info) *response {
	if class := object.ShownClass(i.Class); class != object.ClassStandard {
		p.set("X-Amz-Storage-Class", class)
	}
	return p
}

// setNewVersion sets the version ID header for a newly uploaded object. It omits the "null" version
// ID of a bucket with suspended versioning, although responses to copies and reads include it.
func (p *response) setNewVersion(i *object.Info) *response {
	if i.VersionID == object.NullVersion {
		return p
	}
	return p.setVersion(i)
}

// setVersion sets the version ID header if the bucket is versioned.
func (p *response) setVersion(i *object.Info) *response {
	if i.Versioning != object.Unversioned {
		p.setIfNotEmpty("X-Amz-Version-Id", i.VersionID)
	}
	return p
}

func quote(etag string) string { return `"` + etag + `"` }
