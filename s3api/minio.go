package s3api

import (
	"errors"
	"slices"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/upgrade"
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
	if c.op.name == "PutObject" && c.h.minioMode() && (c.h.Features == nil || c.h.Features(upgrade.MinIODefaults)) {
		return maxMinIOPutSize
	}
	return object.MaxPutSize
}

// dropForeignAuthorization removes an Authorization header without an AWS signature from a presigned
// request, in the mode. Reverse proxies and HTTP clients add such headers, and MinIO ignores them.
func (c *call) dropForeignAuthorization() {
	if !c.query.has("X-Amz-Signature") && !c.query.has("Signature") {
		return
	}
	values := c.r.Header["Authorization"]
	if values != nil && c.h.minioMode() && !slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, "AWS") }) {
		c.r.Header = c.r.Header.Clone()
		c.r.Header.Del("Authorization")
	}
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

// parseLifecycleRequest is like parseLifecycle, but also handles the rules that MinIO accepts and
// AWS does not: it either accepts them or names the element at fault.
func (c *call) parseLifecycleRequest(doc string) (*bucket.Lifecycle, error) {
	root, err := parseXML(doc)
	if err != nil {
		return nil, err
	}
	if c.h.minioMode() {
		addMissingFilters(root)
	}
	l, err := readLifecycleRules(root)
	if errors.Is(err, errXML) {
		for i := range root.children {
			if why := describeMinIORule(&root.children[i]); why != "" {
				return nil, c.withHint(err, why)
			}
		}
	}
	return l, err
}

func (e *element) child(name string) *element {
	if i := slices.IndexFunc(e.children, func(kid element) bool { return kid.name == name }); i >= 0 {
		return &e.children[i]
	}
	return nil
}

// addMissingFilters makes the rules without Filter and Prefix apply to all objects, as in MinIO.
func addMissingFilters(root *element) {
	for i := range min(len(root.children), bucket.MaxLifecycleRules) { // Larger documents and rules are rejected.
		if rule := &root.children[i]; len(rule.children) <= maxRuleElements && rule.child("Filter") == nil && rule.child("Prefix") == nil {
			rule.children = append(rule.children, element{name: "Filter"})
		}
	}
}

// describeMinIORule explains which of MinIO's extensions a lifecycle rule uses. It returns "" if
// the rule uses none.
func describeMinIORule(rule *element) string {
	const instead = " is a MinIO extension that is not supported. Combine Expiration, NoncurrentVersionExpiration and ExpiredObjectDeleteMarker instead."
	for i := range rule.children {
		action := &rule.children[i]
		class := action.child("StorageClass")
		switch {
		case action.name == "DelMarkerExpiration", action.name == "AllVersionsExpiration":
			return action.name + instead
		case action.name == "Expiration" && action.child("ExpiredObjectAllVersions") != nil:
			return "ExpiredObjectAllVersions" + instead
		case action.name == "Expiration" && action.child("ExpiredObjectDeleteMarker") != nil && len(action.children) > 1:
			return "ExpiredObjectDeleteMarker cannot be combined with Days or Date. Put it in a separate rule."
		case class != nil && !slices.Contains(bucket.TransitionClasses(), class.text):
			return "StorageClass must be one of " + strings.Join(bucket.TransitionClasses(), ", ") + ". Remote tiers are not supported."
		case action.name == "NoncurrentVersionExpiration" && action.child("NoncurrentDays") == nil:
			return "NoncurrentVersionExpiration requires NoncurrentDays. With mc, add --noncurrent-expire-days 1."
		case action.name == "NoncurrentVersionTransition" && action.child("NoncurrentDays") == nil:
			return "NoncurrentVersionTransition requires NoncurrentDays."
		}
	}
	if rule.name == "Rule" && rule.child("Filter") == nil && rule.child("Prefix") == nil {
		return "Each rule requires a Filter, unless the server is started with --compat minio."
	}
	return ""
}
