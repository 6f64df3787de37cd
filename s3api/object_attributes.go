package s3api

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/object"
)

func (h *Handler) getObjectAttributes(c *call) (*response, error) {
	configured := map[string]bool{}
	for _, line := range c.r.Header.Values("X-Amz-Object-Attributes") {
		for name := range strings.SplitSeq(line, ",") {
			if name = strings.TrimSpace(name); name == "" {
				continue
			}
			if !attributeNames[name] {
				return nil, invalid("x-amz-object-attributes", name, "Invalid attribute name specified.")
			}
			configured[name] = true
		}
	}
	if len(configured) == 0 {
		return nil, fail("InvalidRequest", "The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty")
	}
	limit, err := c.headerCount("x-amz-max-parts", c.multipartPageSize())
	if err != nil {
		return nil, err
	}
	after, err := c.headerCount("x-amz-part-number-marker", 0)
	if err != nil {
		return nil, err
	}
	version, err := c.query.versionID()
	if err != nil {
		return nil, err
	}
	read := "s3:GetObject" // required in addition to GetObjectAttributes, as on AWS
	if version != nil {
		read = "s3:GetObjectVersion"
	}
	if err := c.allowBefore(read, c.urlTarget()); err != nil {
		return nil, err
	}
	pageSize := min(limit, c.multipartPageSize())
	info, parts, truncated, err := c.readParts(version, after, max(pageSize, 1))
	if err != nil {
		return nil, c.readError(err)
	}
	if err := c.allowRead(&info); err != nil {
		return nil, err
	}
	if err := c.checkReadKey(&info); err != nil {
		return nil, err
	}
	conditions := c.readConditions("")
	if err := conditions.CheckRead(&info); err != nil {
		return nil, err
	}
	x := newXML("GetObjectAttributesResponse", 512)
	if configured["ETag"] {
		x.elem("ETag", info.ETag) // without quotes, unlike everywhere else
	}
	if configured["Checksum"] && len(info.Checksums) > 0 {
		// Only this response reports a COMPOSITE checksum without its part count.
		x.open("Checksum")
		plain := slices.Clone(info.Checksums)
		for i := range plain {
			plain[i].Composite = false
		}
		x.checksums(plain, false)
		x.elem("ChecksumType", checksumType(&info.Checksums[0]))
		x.close("Checksum")
	}
	if configured["ObjectParts"] && info.PartCount > 0 {
		x.attributeParts(&info, parts, after, pageSize, truncated)
	}
	if configured["StorageClass"] {
		x.elem("StorageClass", object.ShownClass(info.Class))
	}
	if configured["ObjectSize"] {
		x.int("ObjectSize", info.Size)
	}
	x.close("GetObjectAttributesResponse")
	p := respond(x).set("Last-Modified", info.ModTime.UTC().Format(http.TimeFormat))
	return p.setVersion(&info), nil
}

// readParts returns the requested version, and a page of its parts.
func (c *call) readParts(version *string, after, limit int) (info object.Info, parts []object.PartInfo, truncated bool, err error) {
	if c.view != nil {
		return c.h.Store.PartsAt(c.ctx, c.info, c.key, c.view.At, after, limit)
	}
	return c.h.Store.Parts(c.ctx, c.info, c.key, version, after, limit)
}

func (x *xmlBuf) attributeParts(info *object.Info, parts []object.PartInfo, after, limit int, truncated bool) {
	if limit == 0 && len(parts) > 0 {
		parts, truncated = nil, true
	}
	x.open("ObjectParts")
	x.int("PartsCount", int64(info.PartCount))
	if len(info.Checksums) == 0 || !info.Checksums[0].Composite {
		// AWS lists parts only if the object has a composite checksum.
		x.close("ObjectParts")
		return
	}
	x.int("PartNumberMarker", int64(after))
	next := 0
	if len(parts) > 0 {
		next = parts[len(parts)-1].Number
	}
	x.int("NextPartNumberMarker", int64(next))
	x.int("MaxParts", int64(limit))
	x.bool("IsTruncated", truncated)
	for i := range parts {
		if len(parts[i].Checksums) == 0 {
			continue // Parts without checksums are omitted.
		}
		x.open("Part")
		x.int("PartNumber", int64(parts[i].Number))
		x.int("Size", parts[i].Size)
		x.checksums(parts[i].Checksums, false)
		x.close("Part")
	}
	x.close("ObjectParts")
}

// headerCount parses the named header as a non-negative integer. If the header is absent, it
// returns the default value given in missing.
func (c *call) headerCount(name string, missing int) (int, error) {
	v := c.r.Header.Get(name)
	if v == "" {
		return missing, nil
	}
	n, err := strconv.ParseInt(v, 10, 32)
	if err != nil || n < 0 {
		return 0, invalid(name, v, "Argument "+name+" must be an integer between 0 and 2147483647")
	}
	return int(n), nil
}

// attributeNames are the values of x-amz-object-attributes.
var attributeNames = set("ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize")
