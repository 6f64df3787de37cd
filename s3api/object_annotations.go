package s3api

import (
	"net/http"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
)

// This file implements the object annotation API.
//
// Sources: Amazon S3 User Guide, "Annotating your objects"; API Reference, PutObjectAnnotation,
// GetObjectAnnotation, ListObjectAnnotations, DeleteObjectAnnotation, and their table of error
// codes. AWS rejects an invalid name with the code InvalidAnnotation, although that table lists
// InvalidAnnotationName.

const annotationDirective = "x-amz-object-annotation-directive"

// annotationName reads the name of the annotation that a request is about.
func (c *call) annotationName() (string, error) {
	name := c.query.get("annotationName")
	switch {
	case name == "":
		return "", fail("UserAnnotationNameMustBeSpecified", "")
	case len(name) > object.MaxAnnotationName:
		return "", fail("AnnotationNameTooLong", "")
	case hasPrefixFold(name, "aws"), hasPrefixFold(name, "s3"):
		return "", fail("InvalidAnnotation", "Your annotation name cannot start with 'aws' or 's3'.")
	case !annotationText(name):
		return "", fail("InvalidAnnotation", "")
	}
	return name, nil
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// annotationText reports whether s contains only characters allowed in annotation names: Unicode
// letters, digits, "_", "." and "-".
func annotationText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return !unicode.IsLetter(r) && (r < '0' || r > '9') && !strings.ContainsRune("_.-", r)
	})
}

// annotationOptions parses the options shared by PutObjectAnnotation and DeleteObjectAnnotation.
func (c *call) annotationOptions() (name string, o object.AnnotationOptions, err error) {
	if name, err = c.annotationName(); err != nil {
		return "", o, err
	}
	if o.VersionID, err = c.query.versionID(); err != nil {
		return "", o, err
	}
	o.IfMatch, o.Allow = parseETags(c.r.Header.Values("X-Amz-Object-If-Match")), c.allowRead
	o.BypassGovernance, err = c.bypass(c.urlTarget())
	return name, o, err
}

func (h *Handler) putObjectAnnotation(c *call) (*response, error) {
	name, o, err := c.annotationOptions()
	if err != nil {
		return nil, err
	}
	switch o.Size = c.auth.DecodedLength; {
	case o.Size < 0:
		return nil, fail("MissingContentLength", "")
	case o.Size == 0:
		return nil, fail("EntityTooSmall", "").with("ProposedSize", "0").with("MinSizeAllowed", "1")
	case o.Size > object.MaxAnnotationSize:
		return nil, fail("EntityTooLarge", "").with("ProposedSize", strconv.FormatInt(o.Size, 10)).with("MaxSizeAllowed", strconv.Itoa(object.MaxAnnotationSize))
	}
	d, err := c.digests()
	if err != nil {
		return nil, err
	}
	if d.algorithm != checksum.None {
		o.Checksums = []checksum.Algorithm{d.algorithm}
	}
	if d.checked() {
		o.Verify = d.verifySums(c)
	}
	o.Form = c.annotationForm
	info, a, err := h.Store.PutAnnotation(c.ctx, c.info, c.key, name, c.auth.Body, o)
	if err != nil {
		return nil, c.readError(err)
	}
	x := newXML("PutObjectAnnotationOutput", 256+len(c.key)+len(name))
	x.echo("Key", c.key)
	x.elem("AnnotationName", name)
	x.close("PutObjectAnnotationOutput")
	return c.setEncryptionHeaders(respond(x).set("Etag", quote(a.ETag)).setChecksums(a.Checksums, true).setAnnotated(&info), info.Encryption), nil
}

// annotationForm returns the transforms that encrypt an annotation in the same way as its object.
func (c *call) annotationForm(of *object.Info) ([]object.Transform, bool, error) {
	s, err := sse.Parse(of.Encryption)
	switch {
	case err != nil:
		return nil, false, err
	case s == nil:
		return c.compression(), false, nil
	case s.Method == sse.Customer:
		return nil, false, errCustomerAnnotation()
	}
	steps, err := c.encryption(s, nil)
	return steps, s.Method != sse.S3, err
}

func errCustomerAnnotation() error {
	return fail("InvalidRequest", "Objects that are encrypted with customer provided keys (SSE-C) cannot have annotations.")
}

func (h *Handler) getObjectAnnotation(c *call) (*response, error) {
	name, err := c.annotationName()
	if err != nil {
		return nil, err
	}
	o, err := c.readOptions()
	if err != nil {
		return nil, err
	}
	content, a, err := h.Store.GetAnnotation(c.ctx, c.info, c.key, name, o)
	if err != nil {
		return nil, c.readError(err)
	}
	if err := c.allowRead(&content.Info); err != nil {
		content.Body.Close()
		return nil, err
	}
	p := &response{stream: content.Body, length: content.Length}
	p.set("Content-Type", "application/octet-stream").set("Last-Modified", a.ModTime.UTC().Format(http.TimeFormat)).set("Etag", quote(a.ETag))
	if strings.EqualFold(c.r.Header.Get("X-Amz-Checksum-Mode"), "ENABLED") {
		p.setChecksums(a.Checksums, true)
	}
	return c.setEncryptionHeaders(p.setAnnotated(&content.Info), content.Info.Encryption), nil
}

func (h *Handler) deleteObjectAnnotation(c *call) (*response, error) {
	name, o, err := c.annotationOptions()
	if err != nil {
		return nil, err
	}
	info, err := h.Store.DeleteAnnotation(c.ctx, c.info, c.key, name, o)
	if err != nil {
		return nil, c.readError(err)
	}
	return (&response{status: http.StatusNoContent}).setAnnotated(&info), nil
}

func (h *Handler) listObjectAnnotations(c *call) (*response, error) {
	q := c.query
	limit, err := annotationLimit(q)
	if err != nil {
		return nil, err
	}
	prefix := q.get("annotation-prefix")
	if len(prefix) > object.MaxAnnotationName || !annotationText(prefix) {
		return nil, fail("InvalidPrefix", "")
	}
	version, err := q.versionID()
	if err != nil {
		return nil, err
	}
	info, list, err := h.Store.Annotations(c.ctx, c.info, c.key, version)
	if err == nil {
		err = c.allowRead(&info)
	}
	if err != nil {
		return nil, c.readError(err)
	}
	after, tok := "", q.get("continuation-token")
	if q.has("continuation-token") {
		if after, err = parseToken(tok); err != nil {
			return nil, err
		}
	}
	page, more := list[:0], false
	for _, a := range list {
		if a.Name > after && strings.HasPrefix(a.Name, prefix) {
			if more = len(page) == limit; more {
				break
			}
			page = append(page, a)
		}
	}
	x := newXML("ListObjectAnnotationsOutput", 512+384*len(page))
	x.open("Annotations")
	for i := range page {
		x.annotation("AnnotationEntry", &page[i])
	}
	x.close("Annotations")
	x.elem("Bucket", c.bucket)
	x.echo("Key", c.key)
	if q.has("annotation-prefix") {
		x.elem("AnnotationPrefix", prefix)
	}
	if q.has("max-annotation-results") {
		x.int("MaxAnnotationResults", int64(limit))
	}
	x.int("AnnotationCount", int64(len(page)))
	x.elemIfSet("ContinuationToken", tok)
	if more {
		x.elem("NextContinuationToken", token(page[len(page)-1].Name))
	}
	for i := range page {
		// minio-go expects the entries at the top level, so repeat them here. AWS does not.
		x.annotation("Annotation", &page[i])
	}
	x.close("ListObjectAnnotationsOutput")
	return respond(x).setAnnotated(&info), nil
}

func (x *xmlBuf) annotation(element string, a *object.Annotation) {
	x.open(element)
	x.elem("AnnotationName", a.Name)
	x.time("LastModified", a.ModTime)
	x.etag(a.ETag)
	for i := range a.Checksums {
		x.elem("ChecksumAlgorithm", checksum.Algorithm(a.Checksums[i].Algorithm).String())
	}
	x.int("Size", a.Size)
	x.close(element)
}

// annotationLimit parses the page size of an annotation listing.
func annotationLimit(q query) (int, error) {
	const name = "max-annotation-results"
	v := q.get(name)
	if v == "" {
		return object.MaxAnnotations, nil
	}
	n, err := strconv.ParseInt(v, 10, 32)
	switch {
	case err != nil:
		return 0, invalid(name, v, "Provided "+name+" not an integer or within integer range")
	case n < 1 || n > object.MaxAnnotations:
		return 0, invalid(name, v, "Argument "+name+" must be an integer between 1 and "+strconv.Itoa(object.MaxAnnotations))
	}
	return int(n), nil
}

// setAnnotated sets the header with the annotated object's version ID, if the bucket is versioned.
func (p *response) setAnnotated(i *object.Info) *response {
	if i.Versioning != object.Unversioned {
		p.setIfNotEmpty("X-Amz-Object-Version-Id", i.VersionID)
	}
	return p
}

// copiedAnnotations reports whether a copy includes the source's annotations, which is the default.
// The annotation directive can exclude them; it is sent as a header or as a parameter of a
// presigned URL.
func (c *call) copiedAnnotations() (bool, error) {
	v := c.r.Header.Get(annotationDirective)
	if v == "" {
		v = c.query.get(annotationDirective)
	}
	switch v {
	case "", "COPY":
		return true, nil
	case "EXCLUDE":
		return false, nil
	}
	return false, invalid(annotationDirective, v, "The annotation directive is not valid. Valid values are COPY and EXCLUDE.")
}

// checkAnnotations checks that the source's annotations may be copied, before any data is copied.
func (s *source) checkAnnotations(c *call, record *object.Info) error {
	if !s.annotations || record.Annotations == 0 {
		return nil
	}
	action := "s3:GetObjectAnnotation"
	if s.versionID != nil {
		action = "s3:GetObjectVersionAnnotation"
	}
	if err := c.allow(action, s.target(record)); err != nil {
		return err
	}
	if err := c.allow("s3:PutObjectAnnotation", target{bucket: &c.info, key: c.key}); err != nil {
		return err
	}
	if c.customer != nil {
		return errCustomerAnnotation()
	}
	return nil
}
