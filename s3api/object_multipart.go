package s3api

import (
	"cmp"
	"errors"
	"math"
	"net/http"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

func (h *Handler) createMultipartUpload(c *call) (*response, error) {
	var o object.UploadOptions
	var err error
	if o.Headers, o.Meta, o.Class, err = c.attributes(); err != nil {
		return nil, err
	}
	if o.Owner, o.ACL, err = c.newACL(); err != nil {
		return nil, err
	}
	if o.Tags, err = c.newTags(); err != nil {
		return nil, err
	}
	if o.Lock, err = c.newLock(); err != nil {
		return nil, err
	}
	if o.ChecksumAlgorithm, o.ChecksumType, err = c.uploadChecksum(); err != nil {
		return nil, err
	}
	if o.If, err = c.writeConditions(); err != nil {
		return nil, err
	}
	if o.Encryption, err = c.encryptUpload(); err != nil {
		return nil, err
	}
	up, err := h.Store.CreateUpload(c.ctx, c.info, c.key, o)
	if err != nil {
		return nil, err
	}
	x := newXML("InitiateMultipartUploadResult", 256+len(c.key))
	x.elem("Bucket", c.bucket)
	x.echo("Key", c.key)
	x.elem("UploadId", up.UploadID)
	x.close("InitiateMultipartUploadResult")
	p := respond(x)
	if o.ChecksumAlgorithm != checksum.None {
		p.set("X-Amz-Checksum-Algorithm", o.ChecksumAlgorithm.String()).set("X-Amz-Checksum-Type", o.ChecksumType.String())
	}
	return c.setEncryptionHeaders(p.setAbort(c, up.Initiated), o.Encryption), nil
}

// uploadChecksum parses the checksum algorithm and checksum type headers of CreateMultipartUpload.
func (c *call) uploadChecksum() (checksum.Algorithm, checksum.Type, error) {
	name, kind := c.r.Header.Get("X-Amz-Checksum-Algorithm"), c.r.Header.Get("X-Amz-Checksum-Type")
	if name == "" {
		if kind != "" {
			return 0, 0, fail("InvalidRequest", "The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
		}
		return checksum.None, checksum.Unset, nil
	}
	a, err := checksum.Parse(name)
	if err != nil {
		return 0, 0, fail("InvalidRequest", "Checksum algorithm provided is unsupported. Please try again with any of the valid types: "+
			"[CRC32, CRC32C, CRC64NVME, MD5, SHA1, SHA256, SHA512, XXHASH128, XXHASH3, XXHASH64]").because(err)
	}
	t := a.DefaultType()
	if kind != "" {
		if t, err = checksum.ParseType(kind); err != nil {
			return 0, 0, fail("InvalidRequest", "Value for x-amz-checksum-type header is invalid.").because(err)
		}
		if !a.Permits(t) {
			return 0, 0, fail("InvalidRequest", "The "+kind+" checksum type cannot be used with the "+strings.ToLower(a.String())+" checksum algorithm.")
		}
	}
	return a, t, nil
}

func (h *Handler) uploadPart(c *call) (*response, error) {
	number, err := partNumber(c.query.get("partNumber"))
	if err != nil {
		return nil, err
	}
	size, err := c.announcedSize()
	if err != nil {
		return nil, err
	}
	d, err := c.digests()
	if err != nil {
		return nil, err
	}
	// Before reading the body, check that the upload exists and get its checksum algorithm.
	up, err := h.Store.HeadUpload(c.ctx, c.info, c.key, c.query.get("uploadId"))
	if err != nil {
		return nil, err
	}
	if d.algorithm != checksum.None && up.ChecksumAlgorithm != checksum.None && d.algorithm != up.ChecksumAlgorithm {
		return nil, fail(
			"InvalidRequest",
			"Checksum Type mismatch occurred, expected checksum Type: "+strings.ToLower(up.ChecksumAlgorithm.String())+", actual checksum Type: "+strings.ToLower(d.algorithm.String()),
		)
	}
	if err := c.requireChecksumIfLocked(&d, up.Locked, "Put Part"); err != nil {
		return nil, err
	}
	o := object.PartOptions{Size: size, Checksums: partChecksums(&up, d.algorithm), Upload: &up}
	if o.If, err = c.writeConditions(); err != nil {
		return nil, err
	}
	if o.Transforms, o.DrawnETag, err = c.encryptPart(&up); err != nil {
		return nil, err
	}
	o.NoMD5 = d.md5 == nil
	if d.checked() {
		o.Verify = d.verifySums(c)
	}
	part, err := h.Store.PutPart(c.ctx, c.info, c.key, up.UploadID, number, c.auth.Body, o)
	if err != nil {
		return nil, err
	}
	told := d.algorithm
	if told == checksum.None {
		told = up.ChecksumAlgorithm
	}
	p := (&response{}).set("Etag", quote(part.ETag))
	if told != checksum.None {
		p.setChecksums(onlyOf(part.Checksums, told), false)
	}
	return c.setEncryptionHeaders(p, up.Encryption), nil
}

// partChecksums returns the algorithms to compute for a part: the upload's algorithm (by default
// CRC64NVME, from which the object's checksum can be derived) and the one that the client declared.
func partChecksums(up *object.Upload, announced checksum.Algorithm) []checksum.Algorithm {
	a := up.ChecksumAlgorithm
	if a == checksum.None {
		a = checksum.Default
	}
	if announced == checksum.None || announced == a {
		return []checksum.Algorithm{a}
	}
	return []checksum.Algorithm{a, announced}
}

// onlyOf returns the element of sums that uses algorithm a, or all of sums if a is checksum.None.
func onlyOf(sums []metadata.Checksum, a checksum.Algorithm) []metadata.Checksum {
	if a == checksum.None {
		return sums
	}
	for i := range sums {
		if sums[i].Algorithm == uint8(a) {
			return sums[i : i+1]
		}
	}
	return nil
}

// uploadChecksums returns the checksum for the upload's algorithm. If the upload has none, parts
// are reported without checksums.
func uploadChecksums(sums []metadata.Checksum, up *object.Upload) []metadata.Checksum {
	if up.ChecksumAlgorithm == checksum.None {
		return nil
	}
	return onlyOf(sums, up.ChecksumAlgorithm)
}

func (h *Handler) uploadPartCopy(c *call) (*response, error) {
	number, err := partNumber(c.query.get("partNumber"))
	if err != nil {
		return nil, err
	}
	from, o, err := c.copyOptions()
	if err != nil {
		return nil, err
	}
	if o.Put.If, err = c.writeConditions(); err != nil {
		return nil, err
	}
	var r *object.Range
	spec := c.r.Header.Get("X-Amz-Copy-Source-Range")
	if spec != "" {
		if r, err = parseCopyRange(spec); err != nil {
			return nil, err
		}
	}
	src, err := c.allowSource(from)
	if err != nil {
		return nil, err
	}
	if err := c.openSource(src, &o, false); err != nil {
		return nil, err
	}
	up, err := h.Store.HeadUpload(c.ctx, c.info, c.key, c.query.get("uploadId"))
	if err != nil {
		return nil, err
	}
	o.Put.Checksums = partChecksums(&up, checksum.None)
	if o.Put.Transforms, o.Put.DrawnETag, err = c.encryptPart(&up); err != nil {
		return nil, err
	}
	o.Put.NoMD5 = true
	o.Begun = c.startKeepalive
	res, err := h.Store.CopyPart(c.ctx, src.bucket, src.key, c.info, c.key, up.UploadID, number, r, o)
	c.touched("GetObject", &src.bucket, src.key, src.versionID, err)
	if err != nil {
		err = src.publicError(c, err)
	}
	if errors.Is(err, object.ErrInvalidRange) {
		f := &object.Failure{}
		if errors.As(err, &f); r != nil && r.First < f.Size {
			return nil, invalid("x-amz-copy-source-range", spec, "Range specified is not valid for source object of size: "+strconv.FormatInt(f.Size, 10)).because(err)
		}
		return nil, fail("InvalidRequest", "The specified copy range is invalid for the source object size").because(err)
	}
	if err != nil {
		return nil, err
	}
	x := newXML("CopyPartResult", 320)
	x.time("LastModified", res.Info.ModTime)
	x.etag(res.Info.ETag)
	x.checksums(uploadChecksums(res.Info.Checksums, &up), false)
	x.close("CopyPartResult")
	p := respond(x).set("Etag", quote(res.Info.ETag))
	p.setIfNotEmpty("X-Amz-Copy-Source-Version-Id", res.SourceVersionID)
	return c.setEncryptionHeaders(p, up.Encryption), nil
}

func (h *Handler) completeMultipartUpload(c *call) (*response, error) {
	var o object.CompleteOptions
	var err error
	if o.If, err = c.writeConditions(); err != nil {
		return nil, err
	}
	if v := c.r.Header.Get("X-Amz-Mp-Object-Size"); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 {
			return nil, invalid("x-amz-mp-object-size", v, "The object size must be a non-negative integer.")
		}
		o.Size = &n
	}
	if v := c.r.Header.Get("X-Amz-Checksum-Type"); v != "" {
		if o.ChecksumType, err = checksum.ParseType(v); err != nil {
			return nil, fail("InvalidRequest", "Value for x-amz-checksum-type header is invalid.").because(err)
		}
	}
	if o.Checksum, err = c.objectChecksum(); err != nil {
		return nil, err
	}
	key, err := c.readCustomerKey(forObject, false)
	if err != nil {
		return nil, err
	}
	o.Check = c.completionCheck(key)
	var d digests // covers only the XML body, since the checksum headers describe the whole object
	if v, ok := c.r.Header["Content-Md5"]; ok {
		if d.md5, err = parseMD5(v[0]); err != nil {
			return nil, err
		}
	}
	doc, err := c.readBody(maxCompleteBody)
	if err != nil {
		return nil, err
	}
	if err := d.verifyBytes(c, []byte(doc)); err != nil {
		return nil, err
	}
	if strings.TrimSpace(doc) == "" {
		if _, err := h.Store.HeadUpload(c.ctx, c.info, c.key, c.query.get("uploadId")); err != nil {
			return nil, err // NoSuchUpload takes precedence.
		}
		return nil, fail("InvalidRequest", "You must specify at least one part")
	}
	parts, err := parseComplete(doc)
	if err != nil {
		return nil, err
	}
	if h.openBuckets() && c.omitsChecksumType(&o) {
		o.ChecksumType = checksum.FullObject
	}
	o.Begun = c.startKeepalive
	info, err := h.Store.CompleteUpload(c.ctx, c.info, c.key, c.query.get("uploadId"), parts, o)
	if err != nil {
		return nil, c.explainCompletion(err, &o)
	}
	c.rec.ObjectSize = info.Size
	x := newXML("CompleteMultipartUploadResult", 512)
	x.elem("Location", c.location())
	x.elem("Bucket", c.bucket)
	x.echo("Key", c.key)
	x.etag(info.ETag)
	x.checksums(info.Checksums, true)
	x.close("CompleteMultipartUploadResult")
	p := respond(x).set("Etag", quote(info.ETag))
	return c.setEncryptionHeaders(p.setNewVersion(&info).setExpiration(c, &info), info.Encryption), nil
}

// location returns the object's URL, using the scheme, host and path of the client's request.
func (c *call) location() string { return c.scheme() + c.host() + c.r.URL.EscapedPath() }

// scheme returns the URL scheme for the request's host: the one in Config.Schemes if a proxy
// publishes the host, and otherwise the scheme of the client's connection. It is only for URLs in
// responses, because it follows headers that any client can send.
func (c *call) scheme() string {
	host := strings.ToLower(c.host())
	scheme := c.h.Schemes[host]
	if _, below, ok := strings.Cut(host, "."); ok && scheme == "" { // bucket.host
		scheme = c.h.Schemes[below]
	}
	switch {
	case scheme != "":
		return scheme + "://"
	case c.rec.HTTPS, claimsHTTPS(c.r.Header):
		return "https://"
	}
	return "http://"
}

// claimsHTTPS reports whether the first proxy, trusted or not, reports that the client used HTTPS.
func claimsHTTPS(h http.Header) bool {
	first := func(name string) string {
		entry, _, _ := strings.Cut(h.Get(name), ",")
		return strings.ToLower(strings.TrimSpace(entry))
	}
	if scheme := cmp.Or(first("X-Forwarded-Proto"), first("X-Forwarded-Scheme")); scheme != "" {
		return scheme == "https"
	}
	for pair := range strings.SplitSeq(first("Forwarded"), ";") { // RFC 7239
		if scheme, ok := strings.CutPrefix(strings.TrimSpace(pair), "proto="); ok {
			return unquote(scheme) == "https"
		}
	}
	return false
}

// host returns the host and port that the client used, as signed.
func (c *call) host() string {
	return cmp.Or(c.auth.Host, c.r.Host)
}

// objectChecksum parses the optional whole-object checksum in the headers of
// CompleteMultipartUpload.
func (c *call) objectChecksum() (*metadata.Checksum, error) {
	var out *metadata.Checksum
	for name, values := range c.r.Header {
		a, ok := checksum.FromHeader(name)
		if !ok {
			continue
		}
		if out != nil || len(values) != 1 {
			return nil, fail("InvalidRequest", "Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
		}
		sum, n, err := a.DecodeValue(values[0])
		if err != nil {
			return nil, fail("InvalidRequest", "Value for "+a.Header()+" header is invalid.").because(err)
		}
		out = &metadata.Checksum{Algorithm: uint8(a), Composite: n > 0, Value: sum, Parts: uint32(n)}
	}
	return out, nil
}

func (h *Handler) abortMultipartUpload(c *call) (*response, error) {
	id := c.query.get("uploadId")
	initiated, err := parseTimestamp("x-amz-if-match-initiated-time", c.r.Header.Get("X-Amz-If-Match-Initiated-Time"))
	if err != nil {
		return nil, err
	}
	if !initiated.IsZero() {
		// The initiation time never changes, so it is safe to check it before aborting.
		up, err := h.Store.HeadUpload(c.ctx, c.info, c.key, id)
		if err != nil {
			return nil, err
		}
		if up.Initiated.Unix() != initiated.Unix() {
			return nil, fail("PreconditionFailed", "").with("Condition", "x-amz-if-match-initiated-time")
		}
	}

	// AWS returns 204 for a completed upload, and MinIO for any upload that does not exist.
	err = h.Store.AbortUpload(c.ctx, c.info, c.key, id)
	var f *object.Failure
	isCompleted := errors.As(err, &f) && f.Completed
	isIgnored := isCompleted || errors.Is(err, object.ErrNoSuchUpload) && h.minioMode()
	if err != nil && !isIgnored {
		return nil, err
	}
	return &response{status: http.StatusNoContent}, nil
}

func (h *Handler) listParts(c *call) (*response, error) {
	limit, err := c.query.count("max-parts", c.multipartPageSize())
	var key *customerKey
	if err == nil {
		key, err = c.readCustomerKey(forObject, false)
	}
	if err != nil {
		return nil, err
	}
	after := 0
	if v := c.query.get("part-number-marker"); v != "" {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 0 || n > math.MaxInt32 {
			return nil, invalid("part-number-marker", v, "Argument part-number-marker must be an integer between 0 and 2147483647")
		}
		after = int(n)
	}
	page, err := h.Store.ListParts(c.ctx, c.info, c.key, c.query.get("uploadId"), after, max(limit, 1))
	if err != nil {
		return nil, err
	}
	if limit == 0 {
		page.Parts, page.Truncated, page.Next = nil, false, 0
	}
	up := &page.Upload
	if err := checkListPartsKey(up, key); err != nil {
		return nil, err
	}
	x := newXML("ListPartsResult", 512+len(page.Parts)*256)
	x.elem("Bucket", c.bucket)
	x.echo("Key", c.key)
	x.elem("UploadId", up.UploadID)
	x.owner("Initiator", c.effectiveOwner(up.Owner), h)
	x.owner("Owner", c.effectiveOwner(up.Owner), h)
	x.elem("StorageClass", object.ShownClass(up.Class))
	x.int("PartNumberMarker", int64(after))
	next := 0
	if n := len(page.Parts); n > 0 {
		next = page.Parts[n-1].Number
	}
	x.int("NextPartNumberMarker", int64(next))
	x.int("MaxParts", int64(limit))
	x.bool("IsTruncated", page.Truncated)
	x.uploadChecksum(up)
	for i := range page.Parts {
		p := &page.Parts[i]
		x.open("Part")
		x.int("PartNumber", int64(p.Number))
		x.time("LastModified", p.ModTime)
		x.etag(p.ETag)
		x.int("Size", p.Size)
		x.checksums(uploadChecksums(p.Checksums, up), false)
		x.close("Part")
	}
	x.close("ListPartsResult")
	return respond(x).setAbort(c, up.Initiated), nil
}

// uploadChecksum appends the algorithm and type that an upload was created with.
func (x *xmlBuf) uploadChecksum(up *object.Upload) {
	if up.ChecksumAlgorithm == checksum.None {
		return
	}
	x.elem("ChecksumAlgorithm", up.ChecksumAlgorithm.String())
	x.elem("ChecksumType", up.ChecksumType.String())
}

func (h *Handler) listMultipartUploads(c *call) (*response, error) {
	q := c.query
	limit, err := q.count("max-uploads", c.multipartPageSize())
	if err != nil {
		return nil, err
	}
	encode, err := q.encoding()
	if err != nil {
		return nil, err
	}
	o := object.ListUploadsOptions{Prefix: q.get("prefix"), Delimiter: q.get("delimiter"), KeyMarker: q.get("key-marker"), Limit: limit}
	if o.KeyMarker != "" { // upload-id-marker is ignored without key-marker.
		o.UploadMarker = q.get("upload-id-marker")
	}
	keyMarker, uploadMarker := o.KeyMarker, o.UploadMarker
	var rolled bool
	if o.KeyMarker, rolled = skipCommonPrefix(keyMarker, o.Prefix, o.Delimiter); rolled {
		o.UploadMarker = ""
	}
	var page object.ListUploadsResult
	if limit > 0 {
		if page, err = h.Store.ListUploads(c.ctx, c.info, o); err != nil {
			return nil, err
		}
	}
	x := newXML("ListMultipartUploadsResult", 512+len(page.Uploads)*320)
	x.elem("Bucket", c.bucket)
	x.key("KeyMarker", c.withTrimmedSlashes(keyMarker), encode)
	x.elem("UploadIdMarker", uploadMarker)
	if n := len(page.Uploads); !page.Truncated && n > 0 {
		page.NextKeyMarker, page.NextUploadMarker = page.Uploads[n-1].Key, page.Uploads[n-1].UploadID
	}
	x.key("NextKeyMarker", c.withTrimmedSlashes(page.NextKeyMarker), encode)
	x.elem("NextUploadIdMarker", page.NextUploadMarker)
	if o.Prefix != "" {
		x.key("Prefix", c.withTrimmedSlashes(o.Prefix), encode)
	}
	if o.Delimiter != "" {
		x.key("Delimiter", o.Delimiter, encode)
	}
	if encode {
		x.elem("EncodingType", "url")
	}
	x.int("MaxUploads", int64(limit))
	x.bool("IsTruncated", page.Truncated)
	for i := range page.Uploads {
		up := &page.Uploads[i]
		x.open("Upload")
		x.key("Key", c.withTrimmedSlashes(up.Key), encode)
		x.elem("UploadId", up.UploadID)
		x.owner("Initiator", c.effectiveOwner(up.Owner), h)
		x.owner("Owner", c.effectiveOwner(up.Owner), h)
		x.elem("StorageClass", object.ShownClass(up.Class))
		x.time("Initiated", up.Initiated)
		x.uploadChecksum(up)
		x.close("Upload")
	}
	for i, prefix := range page.Prefixes {
		page.Prefixes[i] = c.withTrimmedSlashes(prefix)
	}
	x.prefixes(page.Prefixes, encode)
	x.close("ListMultipartUploadsResult")
	return respond(x), nil
}
