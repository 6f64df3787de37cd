package s3api

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/net/http/httpguts"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/object"
)

// This file implements PostObject, uploads from an HTML form. The fields before the file replace
// the headers of a PUT, and the signature covers a policy that restricts those fields. Once the
// fields are verified, the form is converted to the equivalent PUT and follows the normal steps:
// bucket, permission, headers, body.
//
// Source: Amazon S3 API Reference, "Browser-Based Uploads Using POST" and "POST Object".

// FormVerifier is implemented by a Verifier that also verifies forms, such as *auth.Verifier.
type FormVerifier interface {
	VerifyPostPolicy(ctx context.Context, bucket string, form map[string]string) (*auth.PostPolicy, error)
}

// form is the parsed HTML form of a POST upload.
type form struct {
	body   *formReader       // positioned at the file
	fields map[string]string // fields that precede the file, keyed by lowercase name
	policy *auth.PostPolicy
	unread *preAuthBody
}

// identifyFormSigner reads the fields before the file, verifies their policy's signature, and
// converts the request to a PUT.
func (c *call) identifyFormSigner() error {
	verifier, ok := c.h.Verifier.(FormVerifier)
	if !ok {
		return fail("NotImplemented", "Uploads by POST form are not implemented.").with("Operation", "PostObject")
	}
	if c.r.ContentLength < 0 {
		return fail("MissingContentLength", "")
	}
	if v := c.r.Header.Get("Authorization"); v != "" || c.query.has("X-Amz-Signature") || c.query.has("Signature") {
		return fail("InvalidArgument", "Only one auth mechanism allowed: a form is signed by its fields").with("ArgumentName", "Authorization")
	}
	f := &form{}
	f.unread, _ = c.r.Body.(*preAuthBody)
	var err error
	if f.body, err = newFormReader(c.r.Body, c.r.ContentLength, c.r.Header.Get("Content-Type")); err != nil {
		return err
	}
	if err := f.readFields(); err != nil {
		return err
	}
	key, ok := f.fields["key"]
	switch {
	case !ok:
		return fail("InvalidArgument", "Bucket POST must contain a field named 'key'.  If it is specified, please check the order of the fields.").
			with("ArgumentName", "key").with("ArgumentValue", "")
	case key == "":
		return fail("InvalidArgument", "User key must have a length greater than 0.").with("ArgumentName", "key").with("ArgumentValue", "")
	case len(key) > object.MaxKeyLen:
		return fail("KeyTooLongError", "").with("Size", strconv.Itoa(len(key))).with("MaxSizeAllowed", strconv.Itoa(object.MaxKeyLen))
	}
	if f.policy, err = verifier.VerifyPostPolicy(c.ctx, c.bucket, f.fields); err != nil {
		return err
	}
	if f.policy.Identity.Anonymous && c.h.minioMode() && !c.h.OpenBuckets {
		return fail("AccessDenied", "In MinIO compatibility mode, a form must be signed, unless the server is started with --open-buckets.")
	}
	_, v2 := f.fields["signature"]
	at, _ := time.Parse("20060102T150405Z", f.fields["x-amz-date"]) // Version 2 forms have no date.
	c.form, c.key, c.rec.Key = f, key, key
	c.setCaller(&auth.Request{Identity: f.policy.Identity, Host: c.r.Host, Service: "s3", V2: v2, Time: at, DecodedLength: f.body.rest(), Body: f})
	return c.formToHeaders()
}

// readFields reads the fields before the file, and substitutes the file's name for ${filename}.
func (f *form) readFields() error {
	f.fields = map[string]string{}
	for {
		p, err := f.body.next()
		if errors.Is(err, io.EOF) {
			return fail("InvalidArgument", "POST requires exactly one file upload per request.").with("ArgumentName", "file").with("ArgumentValue", "0")
		}
		if err != nil {
			return err
		}
		name := strings.ToLower(p.name)
		if name == "file" {
			return f.expand(p)
		}
		if _, twice := f.fields[name]; twice {
			return fail("MalformedPOSTRequest", "A form field appears twice.").withText("Field", name)
		}
		value, err := io.ReadAll(f.body)
		if err != nil {
			return err
		}
		if !utf8.Valid(value) || !utf8.ValidString(name) {
			return fail("MalformedPOSTRequest", "The fields of a form must be UTF-8.")
		}
		f.fields[name] = string(value)
	}
}

// expand substitutes the file's name for ${filename}. If there is no name, the variable is left
// unchanged, as on AWS.
func (f *form) expand(p formPart) error {
	const variable = "${filename}"
	size := 0
	for name, value := range f.fields {
		n := strings.Count(value, variable)
		if n == 0 || !p.named || name == "policy" {
			continue
		}
		if size += n * len(p.file); size > maxPreAuthBytes { // The caller is not authenticated yet.
			return fail("MaxPostPreDataLengthExceededError", "")
		}
		f.fields[name] = strings.ReplaceAll(value, variable, p.file)
	}
	return nil
}

// formRequestHeaders lists the HTTP headers of a POST upload that are kept when the form is
// converted to a PUT. The other headers describe the form's encoding and are not stored.
var formRequestHeaders = []string{"Origin", "Access-Control-Request-Method", "Access-Control-Request-Headers", "Referer", "User-Agent",
	"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"}

// formSignatureFields lists the form's signature fields, which have already been verified.
var formSignatureFields = set("x-amz-algorithm", "x-amz-credential", "x-amz-date", "x-amz-signature", "x-amz-security-token")

// formToHeaders converts the form's fields into request headers.
func (c *call) formToHeaders() error {
	h := http.Header{}
	for _, name := range formRequestHeaders {
		if v, ok := c.r.Header[name]; ok {
			h[name] = v
		}
	}
	for name := range c.r.Header {
		if n := strings.ToLower(name); strings.HasPrefix(n, "x-amz-") && !commonHeaders[n] {
			// Reject the header, because the form's signed policy covers only fields.
			return fail("NotImplemented", "A POST upload must specify this setting in a form field, not in a header.").with("Header", n)
		}
	}
	for name, value := range c.form.fields {
		switch {
		case name == "acl":
			name = "x-amz-acl"
		case name == "tagging":
			tags, err := formTags(value)
			if err != nil {
				return err
			}
			name, value = "x-amz-tagging", tags
		case formSignatureFields[name]:
			continue
		case strings.HasPrefix(name, "x-amz-meta-"):
			if !httpguts.ValidHeaderFieldName(name) {
				return fail("InvalidArgument", "The name of an x-amz-meta- form field must be a valid HTTP header name.").withText("ArgumentName", name)
			}
			h.Set(name, literal(value)) // The value may contain any characters; see metaValue.
			continue
		case strings.HasPrefix(name, "x-amz-"), name == "content-md5":
		case isConditionalHeader(name) && value != "":
			if err := setCondition(h, name, value); err != nil {
				return err
			}
		case slices.ContainsFunc(systemHeaders, func(s string) bool { return strings.EqualFold(s, name) }):
			value = toLatin1(value)
		default:
			continue // the policy, or an application-specific field
		}
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(value) {
			return fail("InvalidArgument", "The name or value of this form field contains characters that are not allowed in an HTTP header.").withText("ArgumentName", name)
		}
		h.Set(name, value)
	}
	r := *c.r
	r.Header = h
	c.r = &r
	return nil
}

// toLatin1 converts s to ISO 8859-1 for a header. As on AWS, other characters become spaces.
func toLatin1(s string) string {
	b := make([]byte, 0, len(s))
	for _, r := range s {
		if r > 0xFF {
			r = ' '
		}
		b = append(b, byte(r))
	}
	return string(b)
}

// formTags converts the XML in the tagging field to an x-amz-tagging value. As on AWS, an empty
// document with another root element means no tags.
func formTags(doc string) (string, error) {
	root, err := parseXML(doc)
	if err != nil {
		return "", err
	}
	if root.name != "Tagging" && (!root.leaf() || root.trimmed() != "") {
		return "", errXML
	}
	tags, err := readTagging(root)
	if err != nil {
		return "", err
	}
	var b []byte
	for i := range tags {
		if i > 0 {
			b = append(b, '&')
		}
		b = append(b, url.QueryEscape(tags[i].Name)+"="+url.QueryEscape(tags[i].Value)...)
	}
	return string(b), nil
}

// Read reads the uploaded file. It fails if too much form data follows the file, because the file's
// size was estimated from the size of the whole request body.
func (f *form) Read(p []byte) (int, error) {
	n, err := f.body.Read(p)
	if errors.Is(err, io.EOF) && f.body.rest()+int64(len(f.body.end)) > object.MaxShorter {
		return n, fail("MaxPostPreDataLengthExceededError", "Your POST request fields following the upload file were too large.")
	}
	return n, err
}

// Close implements io.Closer.
func (f *form) Close() error { return nil }

// checkSize checks the file's size against the policy.
func (f *form) checkSize(size int64) error {
	err := f.policy.CheckLength(size)
	if err == nil {
		return nil
	}
	e := authFailure(err).with("ProposedSize", strconv.FormatInt(size, 10))
	if size < f.policy.MinLength {
		return e.with("MinSizeAllowed", strconv.FormatInt(f.policy.MinLength, 10))
	}
	return e.with("MaxSizeAllowed", strconv.FormatInt(f.policy.MaxLength, 10))
}

func (h *Handler) postObject(c *call) (*response, error) {
	f := c.form
	f.unread.liftLimits()
	if size, most := c.auth.DecodedLength, f.policy.MaxLength; most >= 0 && size-object.MaxShorter > most {
		// The file exceeds the policy's limit even if the maximum amount of form data follows it.
		return nil, f.checkSize(size)
	}
	if h.minioMode() && c.r.Header.Get("Content-Type") == "" {
		c.r.Header.Set("Content-Type", typeOfKey(c.key))
	}
	o, err := c.newObject()
	if err != nil {
		return nil, err
	}
	o.Guessed = true
	verify := o.Verify
	o.Verify = func(s object.Sums) error {
		if err := f.checkSize(s.Size); err != nil || verify == nil {
			return err
		}
		return verify(s)
	}
	info, err := h.Store.Put(c.ctx, c.info, c.key, c.auth.Body, o)
	if err != nil {
		return nil, err
	}
	c.rec.ObjectSize = info.Size
	return c.postResponse(&info), nil
}

// postResponse returns the success response that the form requests.
func (c *call) postResponse(i *object.Info) *response {
	p := (&response{status: http.StatusNoContent}).set("Etag", quote(i.ETag)).setChecksums(i.Checksums, true).setNewVersion(i).setExpiration(c, i)
	c.setEncryptionHeaders(p, i.Encryption)
	if to := c.form.redirect(i); to != "" {
		p.status = http.StatusSeeOther
		return p.set("Location", to)
	}
	location := strings.TrimSuffix(c.location(), "/") + "/" + string(appendURLEncoded(nil, i.Key))
	p.set("Location", location)
	switch c.form.fields["success_action_status"] {
	case "200":
		p.status = http.StatusOK
	case "201":
		x := &xmlBuf{b: []byte(xmlHeader)}
		x.open("PostResponse")
		x.elem("Location", location)
		x.elem("Bucket", i.Bucket)
		x.echo("Key", i.Key)
		x.etag(i.ETag)
		x.close("PostResponse")
		p.status, p.body, p.xml = http.StatusCreated, x.b, x
	}
	return p
}

// redirect returns the form's success redirect URL with the new object's details, or "" if the form
// has no valid one.
func (f *form) redirect(i *object.Info) string {
	to := f.fields["success_action_redirect"]
	if to == "" {
		to = f.fields["redirect"] // deprecated name
	}
	u, err := url.Parse(to)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return ""
	}
	query := "bucket=" + i.Bucket + "&key=" + string(appendURLEncoded(nil, i.Key)) + "&etag=%22" + i.ETag + "%22"
	if u.RawQuery != "" {
		query = u.RawQuery + "&" + query
	}
	u.RawQuery = query
	return u.String()
}
