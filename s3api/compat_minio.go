package s3api

import (
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/object"
)

// This file contains the request handling of MinIO compatibility mode. Outside the mode, the errors
// that the mode would avoid name its flag. docs/reference/minio-compatibility.md lists the
// differences.

const minioHint = "A server started with --compat minio accepts this request."

// minioMode reports whether the cluster is in MinIO compatibility mode.
func (h *Handler) minioMode() bool { return h.MinIO != nil && h.MinIO() }

// openBuckets reports whether the behaviors of Config.OpenBuckets apply.
func (h *Handler) openBuckets() bool { return h.OpenBuckets || h.minioMode() }

// maxMinIOPutSize is MinIO's limit for a single PUT.
const maxMinIOPutSize = 5 << 40

// maxPutSize returns the size limit of the request's body.
func (c *call) maxPutSize() int64 {
	if c.op.name == "PutObject" && c.h.minioMode() {
		return maxMinIOPutSize
	}
	return object.MaxPutSize
}

// multipartPageSize returns the default and the limit for a page of parts or uploads. MinIO's page
// has room for all parts of an upload, so applications complete an upload from a single page.
func (c *call) multipartPageSize() int {
	if c.h.minioMode() {
		return object.MaxParts
	}
	return object.MaxListKeys
}

// dropForeignAuthorization removes an Authorization header without an AWS signature in the mode, where
// MinIO ignores it: in a presigned request, and if a download has an application's own bearer token.
// Reverse proxies and HTTP clients add such headers.
func (c *call) dropForeignAuthorization() {
	values := c.r.Header["Authorization"]
	if values == nil || slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "AWS") }) {
		return
	}
	scheme, _, _ := strings.Cut(values[0], " ")
	isDownloadWithToken := (c.op.name == "GetObject" || c.op.name == "HeadObject") && len(values) == 1 && strings.EqualFold(scheme, "Bearer")
	isPresigned := c.query.has("X-Amz-Signature") || c.query.has("Signature")
	if (isPresigned || isDownloadWithToken) && c.h.minioMode() {
		c.r.Header = c.r.Header.Clone()
		c.r.Header.Del("Authorization")
	}
}

// checkAnonymousOverride checks a header that an anonymous request sets with a response-* parameter.
// The mode accepts the values that make a browser save the object. Others could turn an upload into a page.
func (c *call) checkAnonymousOverride(name, value string) error {
	disposition, _, _ := strings.Cut(value, ";")
	// Only ASCII can match, because a browser may display the object if it cannot parse the header.
	equals := func(text, want string) bool { return len(text) == len(want) && strings.EqualFold(text, want) }
	harmless := name == "Content-Disposition" && equals(strings.Trim(disposition, " \t"), "attachment") ||
		name == "Content-Type" && (value == "" || equals(value, octetStream))
	if harmless && c.h.minioMode() {
		return nil
	}
	err := fail("InvalidRequest", "Request specific response headers cannot be used for anonymous GET requests.")
	if c.h.minioMode() {
		return c.withHint(err, "The exceptions are response-content-disposition=attachment and response-content-type="+octetStream+".")
	}
	return err
}

// storesParam reports whether a parameter of a presigned upload, given in lowercase, stands for one
// of systemHeaders. Signature Version 2 does not cover these parameters.
func (c *call) storesParam(name string) bool {
	isUpload := c.op.name == "PutObject" || c.op.name == "CreateMultipartUpload"
	return isUpload && !c.auth.V2 && slices.Contains(systemHeaders, http.CanonicalHeaderKey(name)) && c.h.minioMode()
}

// withHint appends a sentence to the message that the client receives for err.
func (c *call) withHint(err error, hint string) error {
	f := *c.h.explain(c, err)
	f.message = strings.TrimSuffix(f.text(), ".") + ". " + hint
	return &f
}

// explainDenial adds minioHint to a denial that the mode would avoid. Denials are explained only
// within the account that owns the bucket.
func (c *call) explainDenial(err error) error {
	if !errors.Is(err, auth.ErrDenied) || c.auth.Identity.Anonymous || c.auth.Identity.AccountID != c.info.Owner {
		return err
	}
	return c.withHint(err, minioHint)
}

// allowTagsOnUpload authorizes the tags of a new object, which the caller may write.
func (c *call) allowTagsOnUpload(on target) error {
	if c.h.minioMode() {
		return nil
	}
	return c.explainDenial(c.allow("s3:PutObjectTagging", on))
}

// explainExistingBucket handles a denied CreateBucket request. In the mode, a caller that may write
// to the whole bucket learns that its account owns it. Clients such as rclone continue after that
// response, but not after a denial.
func (c *call) explainExistingBucket(denied error) error {
	if !c.h.minioMode() || !errors.Is(denied, auth.ErrDenied) || c.auth.Identity.Anonymous {
		return denied
	}
	if b, ok := c.ownBucket(); ok && c.allow("s3:PutObject", target{bucket: &b, key: "*", implied: true}) == nil {
		return c.alreadyOwned()
	}
	return denied
}

// allowUsableBuckets handles a denied ListBuckets request. In the mode, it lets the request proceed
// with only the buckets that the caller can use.
func (c *call) allowUsableBuckets(denied error) error {
	switch {
	case !errors.Is(denied, auth.ErrDenied) || c.auth.Identity.Anonymous:
		return denied
	case !c.h.minioMode():
		return c.withHint(denied, "If the server is started with --compat minio, this request succeeds and lists only the buckets that you can use.")
	}
	c.listDenied = denied
	return nil
}

// visibleBuckets returns the buckets of the caller's account that ListBuckets shows. As in MinIO,
// a denial stands if the caller cannot use any bucket.
func (c *call) visibleBuckets() ([]object.Bucket, error) {
	id := &c.auth.Identity
	all, err := c.h.Store.ListBuckets(c.ctx, id.AccountID)
	if err != nil || c.listDenied == nil {
		return all, err
	}
	var usable []object.Bucket
	for i := range all {
		keys := &accessQuery{c: c, on: target{bucket: &all[i], implied: true}}
		keys.Identity, keys.Bucket = id, &all[i]
		if c.canSeeBucket(&all[i], keys) {
			usable = append(usable, all[i])
		}
	}
	if len(usable) == 0 {
		return nil, c.listDenied
	}
	c.granted = true
	return usable, nil
}

// canSeeBucket reports whether the caller's own policies allow listing the top level of a bucket or
// getting its location. This is MinIO's rule, so an imported key learns no further bucket names.
func (c *call) canSeeBucket(b *object.Bucket, keys auth.ConditionKeys) bool {
	return slices.ContainsFunc([]auth.Action{"s3:ListBucket", "s3:GetBucketLocation"}, func(action auth.Action) bool {
		return auth.Decide(c.ctx, c.h.Decider, &auth.AccessRequest{Identity: &c.auth.Identity, Action: action, Keys: topLevelListing{keys},
			Resource: auth.Resource{ARN: "arn:aws:s3:::" + b.Name, Owner: b.Owner}}) == nil
	})
}

// topLevelListing provides the condition keys of a listing of a bucket's top level.
type topLevelListing struct{ auth.ConditionKeys }

func (k topLevelListing) ConditionKey(name string) (values []string, unread bool) {
	switch name {
	case "s3:prefix":
		return []string{""}, false
	case "s3:delimiter":
		return []string{"/"}, false
	}
	return k.ConditionKeys.ConditionKey(name)
}

// omitsChecksumType reports whether a completion has a checksum but no x-amz-checksum-type, although
// its upload has a full-object checksum. AWS then takes the checksum for a composite one.
func (c *call) omitsChecksumType(o *object.CompleteOptions) bool {
	if o.Checksum == nil || o.ChecksumType != checksum.Unset {
		return false
	}
	up, err := c.h.Store.HeadUpload(c.ctx, c.info, c.key, c.query.get("uploadId"))
	return err == nil && up.ChecksumType == checksum.FullObject
}

// explainCompletion adds advice to the error of a completion that omits its checksum type.
func (c *call) explainCompletion(err error, o *object.CompleteOptions) error {
	if !errors.Is(err, object.ErrBadDigest) || !c.omitsChecksumType(o) {
		return err
	}
	return c.withHint(err, "Send x-amz-checksum-type: FULL_OBJECT, or start the server with --compat minio or --open-buckets.")
}

// hasNothingToDelete reports whether a deletion has failed only because its key or version does not
// exist. In the mode, that includes a version ID in MinIO's format that the key has never had.
func (c *call) hasNothingToDelete(err error, versionID *string) bool {
	if errors.Is(err, object.ErrInvalidVersionID) {
		return isUUID(versionOrEmpty(versionID)) && c.h.minioMode()
	}
	return isMissingObject(err)
}

// isUUID reports whether a version ID has the format that MinIO and some other stores use.
func isUUID(id string) bool { return len(id) == 36 && strings.Count(id, "-") == 4 }

// metaHeader formats a user metadata value for a response. MinIO returns a value as it was sent.
func (c *call) metaHeader(value string) string {
	if c.h.minioMode() {
		return MetaHeader(value)
	}
	return metaValue(value)
}

// minioKeyName returns the name in a KMS key ID of MinIO's form, arn:aws:kms:NAME.
func minioKeyName(id string) (name string, ok bool) {
	name, ok = strings.CutPrefix(id, "arn:aws:kms:")
	return name, ok && name != "" && !strings.Contains(name, ":")
}

// keyID returns the KMS key ID to use for the ID that a client sent.
func (c *call) keyID(id string) string { return KMSKeyID(id, c.h.minioMode()) }

// KMSKeyID returns the KMS key ID to use for the ID in a request or in a bucket's default encryption.
func KMSKeyID(id string, minioMode bool) string {
	if name, ok := minioKeyName(id); ok && minioMode {
		return name
	}
	return id
}
