package s3api

import (
	"strings"

	"github.com/ostraka/ostraka/object"
)

// This file implements ListObjects, ListObjectsV2 and ListObjectVersions. Each handler parses its
// parameters, gets one page from the store, and writes the XML elements in the order that AWS uses.

// listParams contains the parameters common to all object listings.
type listParams struct {
	prefix, delimiter string
	limit             int  // max-keys
	encode            bool // URL-encode the keys in the response
	metadata          bool // include the metadata of each object; an extension of MinIO
}

// listParams parses the parameters that all object listings accept.
func (c *call) listParams() (listParams, error) {
	q := c.query
	params := listParams{prefix: q.get("prefix"), delimiter: q.get("delimiter")}
	var err error
	params.limit, err = q.count("max-keys", object.MaxListKeys)
	if err != nil {
		return params, err
	}
	params.encode, err = q.encoding()
	if err != nil {
		return params, err
	}

	// RestoreStatus is the only optional attribute. It is accepted but never returned, because
	// objects are never archived.
	attributes := strings.Join(c.r.Header.Values("X-Amz-Optional-Object-Attributes"), ",")
	for name := range strings.SplitSeq(attributes, ",") {
		name = strings.TrimSpace(name)
		if name != "" && name != "RestoreStatus" {
			return params, invalid("x-amz-optional-object-attributes", name, "Invalid attribute name specified.")
		}
	}

	switch v := q.get("metadata"); v {
	case "", "false":
	case "true":
		params.metadata = true
	default:
		return params, invalid("metadata", v, "The value must be true or false.")
	}
	return params, nil
}

// list returns the page of objects that follows the key after.
func (c *call) list(params *listParams, after string) (object.ListResult, error) {
	if params.limit == 0 {
		return object.ListResult{}, c.checkViewTime()
	}
	o := object.ListOptions{Prefix: params.prefix, Delimiter: params.delimiter, After: after, Limit: params.limit, At: c.view.time()}
	return c.h.Store.List(c.ctx, c.info, o)
}

// listObjects handles ListObjects, which pages with a marker.
func (h *Handler) listObjects(c *call) (*response, error) {
	params, err := c.listParams()
	if err != nil {
		return nil, err
	}
	marker := c.query.get("marker")
	from, _ := skipCommonPrefix(marker, params.prefix, params.delimiter)
	page, err := c.list(&params, from)
	if err != nil {
		return nil, err
	}

	x := newXML("ListBucketResult", listSize(&page))
	x.elem("Name", c.listedName())
	x.key("Prefix", params.prefix, params.encode)
	x.key("Marker", marker, params.encode)
	// AWS sends NextMarker only with a delimiter. MinIO always does, and so do views.
	if page.Truncated && (params.delimiter != "" || c.view != nil || h.minioMode()) {
		x.key("NextMarker", page.Next, params.encode)
	}
	x.listTail(&params, page.Truncated)
	x.contents(c, page.Objects, params.encode, true, nil)
	x.prefixes(page.Prefixes, params.encode)
	x.close("ListBucketResult")
	return respond(x).setRegion(c), nil
}

// listObjectsV2 handles ListObjectsV2, which pages with a continuation token.
func (h *Handler) listObjectsV2(c *call) (*response, error) {
	params, err := c.listParams()
	if err != nil {
		return nil, err
	}
	q := c.query
	start := q.get("start-after")
	after, _ := skipCommonPrefix(start, params.prefix, params.delimiter)
	tok, continued := q.lookup("continuation-token")
	if continued {
		after, err = parseToken(tok)
		if err != nil {
			return nil, err
		}
	}
	owner := q.get("fetch-owner")
	if owner != "" && owner != "true" && owner != "false" {
		return nil, invalid("fetch-owner", owner, "The value must be true or false.")
	}
	if err := checkUnsorted(q); err != nil {
		return nil, err
	}

	page, err := c.list(&params, after)
	if err != nil {
		return nil, err
	}
	var metas []object.Info
	if params.metadata {
		if metas, err = c.listedMetadata(page.Objects, false); err != nil {
			return nil, err
		}
	}

	x := newXML("ListBucketResult", listSize(&page))
	x.elem("Name", c.listedName())
	x.key("Prefix", params.prefix, params.encode)
	if continued {
		x.elem("ContinuationToken", tok)
	}
	if q.has("start-after") && !continued {
		x.key("StartAfter", start, params.encode)
	}
	if page.Truncated {
		x.elem("NextContinuationToken", token(page.Next))
	}
	x.int("KeyCount", int64(len(page.Objects)+len(page.Prefixes)))
	x.listTail(&params, page.Truncated)
	x.contents(c, page.Objects, params.encode, owner == "true", metas)
	x.prefixes(page.Prefixes, params.encode)
	x.close("ListBucketResult")
	return respond(x).setRegion(c), nil
}

// setRegion sets the X-Amz-Bucket-Region header, which SDKs use to discover a bucket's region.
func (p *response) setRegion(c *call) *response {
	return p.set("X-Amz-Bucket-Region", c.h.regionOf(&c.info))
}

// checkUnsorted validates the unsorted parameter, an extension from other object stores. It permits
// any order, so the sorted order satisfies it. It cannot be combined with start-after.
func checkUnsorted(q query) error {
	switch v := q.get("unsorted"); {
	case v == "" || v == "false":
		return nil
	case v != "true":
		return invalid("unsorted", v, "The value must be true or false.")
	case q.get("start-after") != "":
		return invalid("start-after", q.get("start-after"), "start-after cannot be used with an unsorted listing.")
	}
	return nil
}

// listSize estimates the size in bytes of a listing's XML.
func listSize(p *object.ListResult) int { return 640 + len(p.Objects)*384 + len(p.Prefixes)*128 }

// listTail appends the elements that follow the markers in every listing.
func (x *xmlBuf) listTail(params *listParams, truncated bool) {
	x.int("MaxKeys", int64(params.limit))
	if params.delimiter != "" {
		x.key("Delimiter", params.delimiter, params.encode)
	}
	if params.encode {
		x.elem("EncodingType", "url")
	}
	x.bool("IsTruncated", truncated)
}

// contents appends a Contents element for each object. metas is nil, or has the metadata of each
// object.
func (x *xmlBuf) contents(c *call, objects []object.Info, encode, showOwner bool, metas []object.Info) {
	showOwner = showOwner && !c.auth.Identity.Anonymous // As on AWS, anonymous callers do not see owners.

	// Owners rarely differ, so the last Owner element, x.b[ownerStart:ownerEnd], is copied if
	// possible.
	var lastOwner string
	var ownerStart, ownerEnd int

	for i := range objects {
		o := &objects[i]
		x.open("Contents")
		x.key("Key", o.Key, encode)
		x.lastModified(o.ModTime, o.ImportedTime)
		x.etag(o.ETag)
		x.checksumNames(o.Checksums)
		x.int("Size", o.Size)
		switch {
		case !showOwner:
		case ownerEnd > ownerStart && o.Owner == lastOwner:
			x.b = append(x.b, x.b[ownerStart:ownerEnd]...)
		default:
			lastOwner = o.Owner
			ownerStart = len(x.b)
			x.owner("Owner", c.effectiveOwner(o.Owner), c.h)
			ownerEnd = len(x.b)
		}
		x.elem("StorageClass", object.ShownClass(o.Class))
		if metas != nil {
			x.listedMetadata(&metas[i])
		}
		x.close("Contents")
	}
}

// prefixes appends a CommonPrefixes element for each prefix.
func (x *xmlBuf) prefixes(prefixes []string, encode bool) {
	for _, p := range prefixes {
		x.open("CommonPrefixes")
		x.key("Prefix", p, encode)
		x.close("CommonPrefixes")
	}
}

// listObjectVersions handles ListObjectVersions, which pages with a key marker and a version
// marker.
func (h *Handler) listObjectVersions(c *call) (*response, error) {
	params, err := c.listParams()
	if err != nil {
		return nil, err
	}
	if params.metadata && !h.minioMode() {
		return nil, fail("NotImplemented", "A query parameter you provided implies functionality that is not implemented.").
			with("Parameter", "metadata")
	}
	keyMarker, versionMarker, err := parseVersionMarkers(c.query)
	if err != nil {
		return nil, err
	}

	o := object.ListVersionsOptions{Prefix: params.prefix, Delimiter: params.delimiter, Limit: params.limit}
	var inCommonPrefix bool
	o.KeyMarker, inCommonPrefix = skipCommonPrefix(keyMarker, params.prefix, params.delimiter)
	if !inCommonPrefix { // Otherwise the listing continues after the whole prefix.
		o.VersionMarker = versionMarker
	}
	var page object.ListVersionsResult
	if params.limit > 0 {
		if page, err = h.Store.ListVersions(c.ctx, c.info, o); err != nil {
			return nil, err
		}
	}
	var metas []object.Info
	if params.metadata {
		if metas, err = c.listedMetadata(page.Versions, true); err != nil {
			return nil, err
		}
	}

	x := newXML("ListVersionsResult", 640+len(page.Versions)*448+len(page.Prefixes)*128)
	x.elem("Name", c.bucket)
	x.key("Prefix", params.prefix, params.encode)
	x.key("KeyMarker", keyMarker, params.encode)
	x.elem("VersionIdMarker", versionMarker)
	if page.Truncated {
		x.key("NextKeyMarker", page.NextKeyMarker, params.encode)
		x.elemIfSet("NextVersionIdMarker", page.NextVersionMarker)
	}
	x.listTail(&params, page.Truncated)
	for i := range page.Versions {
		var meta *object.Info
		if metas != nil {
			meta = &metas[i]
		}
		x.version(c, &page.Versions[i], params.encode, meta)
	}
	x.prefixes(page.Prefixes, params.encode)
	x.close("ListVersionsResult")
	return respond(x), nil
}

// parseVersionMarkers returns the position after which a version listing continues.
func parseVersionMarkers(q query) (key, version string, err error) {
	key, hasKey := q.lookup("key-marker")
	version, hasVersion := q.lookup("version-id-marker")
	bothEmpty := hasKey && key == "" && version == ""
	switch {
	case !hasVersion, bothEmpty:
	case version == "":
		return "", "", invalid("version-id-marker", "", "A version-id marker cannot be empty.")
	case key == "":
		return "", "", invalid("version-id-marker", version, "A version-id marker cannot be specified without a key marker.")
	}
	return key, version, nil
}

// version appends the element of a listed version or delete marker. meta is its metadata, or nil.
func (x *xmlBuf) version(c *call, v *object.Info, encode bool, meta *object.Info) {
	name := "Version"
	if v.DeleteMarker {
		name = "DeleteMarker"
	}
	x.open(name)
	x.key("Key", v.Key, encode)
	x.elem("VersionId", v.VersionID)
	x.bool("IsLatest", v.IsLatest)
	x.lastModified(v.ModTime, v.ImportedTime)
	if !v.DeleteMarker {
		x.etag(v.ETag)
		x.checksumNames(v.Checksums)
		x.int("Size", v.Size)
		x.elem("StorageClass", object.ShownClass(v.Class))
	}
	x.owner("Owner", c.effectiveOwner(v.Owner), c.h)
	if meta != nil {
		x.listedMetadata(meta)
	}
	x.close(name)
}
