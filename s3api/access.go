package s3api

import (
	"cmp"
	"errors"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/s3access"
	"github.com/ostraka/ostraka/object"
)

// This file authorizes requests. The allow method checks every operation, every key of
// DeleteObjects and every copy source.

// Authorizer authorizes the actions of an identity.
type Authorizer = auth.Authorizer

// Accounts provides information about accounts and their users and roles.
type Accounts interface {
	auth.Accounts
	// UniqueID returns the unique ID of the user or role with the given ARN, or "" if there is
	// none.
	UniqueID(arn string) string
	// NameNow returns the current ARN of a user or role, given an earlier ARN and its unique ID.
	NameNow(arn, id string) string
	// AccountNamed returns the ID of the account with the given name, or "" if there is none.
	AccountNamed(name string) string
}

// target is the resource of an action.
type target struct {
	bucket  *bucket.Bucket // nil for all of the caller's buckets
	key     string         // empty for the bucket itself
	version string         // empty if not specified
	ifMatch string         // ETag condition of a DeleteObjects key
	// if set, authorize a listing with this key as prefix instead of the actual request
	listPrefix string
	// implied is true if the action stands for a separate request, such as the HeadObject that would
	// reveal the metadata of a listed key. The parameters and headers of the actual request then give
	// it no condition keys.
	implied bool
	// isCopySource is like implied for the source of a copy, which has headers of its own.
	isCopySource bool
	// the caller will read the object's record and call allow again before disclosing or changing
	// anything
	readsRecord bool
	object      *object.Info // the object's record, if read
	// releasesHold is true if the action removes a legal hold, even if the request does not specify OFF.
	releasesHold bool
}

// urlTarget returns the resource in the request's URL.
func (c *call) urlTarget() target {
	if c.op.name == "CreateBucket" { // The caller will own the new bucket.
		return target{bucket: &bucket.Bucket{Name: c.bucket, Owner: c.auth.Identity.AccountID}, readsRecord: true}
	}
	return target{bucket: &c.info, key: c.key, version: c.query.get("versionId"), readsRecord: c.op.readsRecord}
}

// authorizeOperation authorizes the operation's action on the resource in the request's URL.
func (c *call) authorizeOperation() error {
	action := c.op.action
	if c.op.versionAction != "" && c.query.has("versionId") {
		action = c.op.versionAction
	}
	if action == "" {
		return nil
	}
	on := c.urlTarget()
	if c.level == levelService {
		on.bucket = nil
	}
	err := c.allowBefore(action, on)
	if err != nil && c.op.name == "ListBuckets" {
		return c.allowUsableBuckets(err)
	}
	if err != nil && c.op.name == "CreateBucket" {
		return c.explainExistingBucket(err)
	}
	if err != nil && c.op.allowsInitiator && c.initiatedUpload(action) {
		return nil
	}
	if err != nil && c.op.readsRecord && c.r.Method != http.MethodPut && c.level == levelObject && c.mayList(&c.info, c.key) {
		// A caller that can list the key may learn that it does not exist, even without read
		// permission.
		c.undecided = append(c.undecided, action)
		return nil
	}
	return err
}

// initiatedUpload reports whether the caller's account initiated the request's multipart upload,
// and whether the caller may perform action as the upload's owner. This applies only to buckets
// with ACLs enabled.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/mpuoverview.html#mpuAndPermissions
func (c *call) initiatedUpload(action string) bool {
	if c.auth.Identity.Anonymous || !c.info.Config.Ownership().ACLs() {
		return false
	}
	up, err := c.h.Store.HeadUpload(c.ctx, c.info, c.key, c.query.get("uploadId"))
	return err == nil && up.Owner == c.auth.Identity.AccountID && c.allow(action, target{bucket: &c.info, key: c.key, object: &object.Info{Owner: up.Owner}}) == nil
}

// mayList reports whether the sender may list a bucket with the key as prefix.
func (c *call) mayList(b *bucket.Bucket, key string) bool {
	return c.allow("s3:ListBucket", target{bucket: b, listPrefix: key}) == nil
}

// allowBefore is like allow, but defers decisions that depend on the object's record to allowRead.
func (c *call) allowBefore(action string, on target) error {
	err := c.allow(action, on)
	if on.readsRecord && errors.Is(err, auth.ErrUndecided) {
		c.undecided = append(c.undecided, action)
		return nil
	}
	return err
}

// allowRead completes the decisions that allowBefore deferred, after the object's record or the
// request body has been read.
func (c *call) allowRead(record *object.Info) error {
	for _, action := range c.undecided {
		on := c.urlTarget()
		on.object, on.readsRecord = record, false
		if err := c.allow(action, on); err != nil {
			return c.hideReason(err, &c.info, c.key)
		}
	}
	return nil
}

// hideReason removes the details from a denial that depended on the object's record, unless the
// caller may list the key. Otherwise the details would reveal whether the object exists.
func (c *call) hideReason(err error, b *bucket.Bucket, key string) error {
	if key != "" && errors.Is(err, auth.ErrDenied) && !c.mayList(b, key) {
		return fail("AccessDenied", "")
	}
	return err
}

// accessQuery is an auth.AccessRequest that provides its own condition keys.
type accessQuery struct {
	auth.AccessRequest
	c  *call
	on target
	// These fields are set for checkedCall.decisions.
	result  error
	earlier *accessQuery
}

// allow authorizes an action on a target for the caller.
func (c *call) allow(action string, on target) error {
	q := &accessQuery{c: c, on: on}
	q.Identity, q.Action, q.Keys = &c.auth.Identity, auth.Action(action), q
	if on.bucket == nil {
		q.Resource = auth.Resource{ARN: bucketARN("*"), Owner: c.auth.Identity.AccountID}
	} else {
		q.Resource = s3access.Resource(on.bucket, on.key)
	}
	if on.bucket != nil && on.bucket.ID != 0 {
		q.Bucket = on.bucket
	}
	if on.key != "" {
		q.Object = q
	}
	err := auth.Decide(c.ctx, c.h.Decider, &q.AccessRequest)
	c.checked.record(q, err)
	if c.uncharged && err == nil {
		c.granted = true
	}
	return err
}

// readError converts a read failure into the error that the caller is allowed to see.
func (c *call) readError(err error) error {
	if record, known := recordOf(err); known {
		if denied := c.allowRead(record); denied != nil && !(isMissingObject(err) && c.mayList(&c.info, c.key)) {
			return denied
		}
	}
	return c.hideMissing(err, &c.info, c.key, len(c.undecided) > 0)
}

// recordOf returns the object metadata that a failed read refers to. The result is an empty Info if
// the object does not exist, and nil if the error carries no metadata. known is false if the error
// reveals no information about the object.
func recordOf(err error) (record *object.Info, known bool) {
	var f *object.Failure
	switch {
	case !errors.As(err, &f):
		return nil, false
	case f.Info == nil && (isMissingObject(err) || f.DeleteMarker):
		return &object.Info{}, true
	}
	return f.Info, true
}

// hideMissing converts NoSuchKey to AccessDenied unless the caller may list the bucket, because
// only such a caller may learn that a key is absent. The error message normally names the missing
// s3:ListBucket permission. If undecided is set, a read of an existing object might have been
// denied too, so the message is generic to make both denials look the same.
func (c *call) hideMissing(err error, from *bucket.Bucket, key string, undecided bool) error {
	if !errors.Is(err, object.ErrNoSuchKey) {
		return err
	}
	read := target{bucket: from, key: key, object: &object.Info{}, implied: !c.op.storesNothing()}
	if c.h.minioMode() && c.allow("s3:GetObject", read) == nil {
		return err // As on MinIO, permission to read the key is enough.
	}
	switch denied := c.allow("s3:ListBucket", target{bucket: from, listPrefix: key}); {
	case denied == nil:
		return err
	case undecided || !errors.Is(denied, auth.ErrDenied):
		return fail("AccessDenied", "")
	default:
		return fail("AccessDenied", errs.Public(denied))
	}
}

// source is the source object of a copy.
type source struct {
	copySource
	bucket    bucket.Bucket
	undecided string // action whose authorization depends on the object's record
	allowed   bool   // that action has been allowed for a record

	annotations bool // whether annotations are copied
}

func (s *source) target(record *object.Info) target {
	return target{bucket: &s.bucket, key: s.key, version: versionOrEmpty(s.versionID), readsRecord: true, object: record, isCopySource: true}
}

// allowSource checks that the caller may read a copy's source, and that the source bucket has the
// expected owner.
func (c *call) allowSource(from copySource) (*source, error) {
	s := &source{copySource: from}
	var err error
	if s.bucket, err = c.findBucket(from.bucket); err != nil {
		return nil, err
	}
	action := "s3:GetObject"
	if from.versionID != nil {
		action = "s3:GetObjectVersion"
	}
	err = c.allow(action, s.target(nil))
	if errors.Is(err, auth.ErrUndecided) {
		s.undecided, err = action, nil
	}
	if err != nil {
		return nil, err
	}
	if want := c.r.Header.Get("X-Amz-Source-Expected-Bucket-Owner"); want != "" && !c.isOwner(want, &s.bucket) {
		return nil, fail("AccessDenied", "")
	}
	return s, nil
}

// check completes authorization with the source's record, before any data is copied. tags is true
// if the tags are copied too.
func (s *source) check(c *call, record *object.Info, tags bool) error {
	// A copy onto itself can start over with a different record, so every call decides again.
	if s.undecided != "" {
		if err := c.allow(s.undecided, s.target(record)); err != nil {
			return c.hideReason(err, &s.bucket, s.key)
		}
		if !s.allowed { // Later calls may come from the goroutine that reads the source.
			s.allowed = true
		}
	}
	if err := s.checkAnnotations(c, record); err != nil {
		return err
	}
	if !tags || len(record.Tags) == 0 {
		return nil
	}
	// MinIO copies tags without permission to read them. Allow that only within the caller's account.
	if s.bucket.Owner != c.auth.Identity.AccountID || !c.h.minioMode() {
		if err := c.allow(readTagsAction(s.versionID != nil), s.target(record)); err != nil {
			return err
		}
	}
	return c.allowTagsOnUpload(target{bucket: &c.info, key: c.key})
}

// publicError converts a failed copy's error into the one that the client sees, which reveals no more
// about the source object than a read of it would.
func (s *source) publicError(c *call, err error) error {
	var f *object.Failure
	if errors.As(err, &f) && f.Bucket == c.bucket && f.Key == c.key && (s.key != c.key || s.bucket.ID != c.info.ID) {
		return err // The error concerns the destination.
	}
	record, known := recordOf(err)
	// If the source was allowed, only a later attempt can have found it different or missing.
	undecided := s.undecided != "" && (!s.allowed || record != nil)
	if known && undecided {
		// An error without a record, such as an invalid version ID, is treated like a missing object.
		if denied := c.allow(s.undecided, s.target(cmp.Or(record, new(object.Info)))); denied != nil {
			return c.hideReason(denied, &s.bucket, s.key)
		}
	}
	return c.hideMissing(err, &s.bucket, s.key, undecided)
}

// versionOrEmpty returns *version, or "" if version is nil.
func versionOrEmpty(version *string) string {
	if version == nil {
		return ""
	}
	return *version
}

// isAccountID reports whether s is a 12-digit account ID or a canonical ID of 64 hex digits.
func isAccountID(s string) bool {
	digits := "0123456789"
	switch len(s) {
	case 64:
		digits += "abcdefABCDEF"
	case 12:
	default:
		return false
	}
	return strings.Trim(s, digits) == ""
}

// isOwner reports whether want, an account ID or canonical ID, owns a bucket.
func (c *call) isOwner(want string, b *bucket.Bucket) bool { return c.h.owns(want, b) }

func (h *Handler) owns(account string, b *bucket.Bucket) bool {
	return b.Owner != "" && (strings.EqualFold(account, b.Owner) || h.Accounts != nil && account == h.Accounts.AccountID(b.Owner))
}
