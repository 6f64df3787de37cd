package s3api

import (
	"errors"
	"net/http"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/s3api/s3access"
)

// This file authorizes requests. The allow method checks every operation, every key of
// DeleteObjects and every copy source.
//
// Some decisions depend on the object's record (its owner, ACL or tags) or on the request body,
// which have not been read when the request is first authorized. allowBefore lists such an action
// in call.undecided, and the handler completes the decision with allowRead before it discloses or
// changes anything.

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
	// HasAccount reports whether an account, open or closed, has the given ID or canonical ID.
	HasAccount(id string) bool
}

// target is the resource of an action.
type target struct {
	bucket  *bucket.Bucket // nil for all of the caller's buckets
	key     string         // empty for the bucket itself
	version string         // empty if not specified
	ifMatch string         // ETag condition of a DeleteObjects key
	object  *object.Info   // the object's record, or nil if it has not been read
	view    *view          // set if the action is on a view of the bucket; see view_access.go

	// listPrefix, if set, authorizes a listing with this prefix instead of the actual request.
	listPrefix string
	// implied is true if the action stands for a separate request, such as the HeadObject that
	// would reveal the metadata of a listed key. The parameters and headers of the actual request
	// then give it no condition keys.
	implied bool
	// isCopySource is like implied for the source of a copy, which has headers of its own.
	isCopySource bool
	// readsRecord is true if the handler will read the object's record, and call allow again before
	// it discloses or changes anything.
	readsRecord bool
	// releasesHold is true if the action removes a legal hold, even if the request does not specify
	// OFF.
	releasesHold bool
	// asMinIO gives the condition keys the values that they have on MinIO.
	asMinIO bool
	// asAnonymous decides the action as if the request were not signed.
	asAnonymous bool
	// hidesTags omits the object's tags from the condition keys.
	hidesTags bool
	// versionUnread is true if the version is not known until the record has been read.
	versionUnread bool
}

// urlTarget returns the resource in the request's URL.
func (c *call) urlTarget() target {
	if c.op.name == "CreateBucket" { // The caller will own the new bucket.
		return target{bucket: &bucket.Bucket{Name: c.bucket, Owner: c.auth.Identity.AccountID}, readsRecord: true}
	}
	return target{bucket: &c.info, key: c.key, version: c.query.get("versionId"), view: c.view, readsRecord: c.op.readsRecord}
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
	if err == nil || c.view != nil {
		return err
	}

	// The action is denied, but a few requests may continue or get a more helpful error.
	mayReportMissingKey := c.op.readsRecord && c.r.Method != http.MethodPut && c.level == levelObject
	switch {
	case c.op.name == "ListBuckets":
		return c.allowUsableBuckets(err)
	case c.op.name == "CreateBucket":
		return c.explainExistingBucket(err)
	case c.op.allowsInitiator && c.initiatedUpload(action):
		return nil
	case mayReportMissingKey && c.mayList(&c.info, c.key):
		// A caller that can list the key may learn that it does not exist, even without read
		// permission. If the key exists, allowRead denies the request.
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
	upload, err := c.h.Store.HeadUpload(c.ctx, c.info, c.key, c.query.get("uploadId"))
	if err != nil || upload.Owner != c.auth.Identity.AccountID {
		return false
	}
	on := target{bucket: &c.info, key: c.key, object: &object.Info{Owner: upload.Owner}}
	return c.allow(action, on) == nil
}

// mayList reports whether the caller may list a bucket with the key as prefix.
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
	c.enterVersion(record)
	for _, action := range c.undecided {
		on := c.urlTarget()
		on.object = record
		on.readsRecord = false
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

	// In a cluster, a request keeps its decisions in a linked list, so that it can repeat them if
	// its settings were outdated. See checkedCall.decisions.
	result  error
	earlier *accessQuery
}

// allow authorizes an action on a target for the caller.
func (c *call) allow(action string, on target) error {
	if on.view != nil {
		return c.allowInView(action, on)
	}
	q := &accessQuery{c: c, on: on}
	q.Identity = &c.auth.Identity
	if on.asAnonymous {
		q.Identity = &auth.Identity{Anonymous: true}
	}
	q.Action = auth.Action(action)
	q.Keys = q
	if on.bucket == nil {
		q.Resource = auth.Resource{ARN: bucketARN("*"), Owner: c.auth.Identity.AccountID}
	} else {
		q.Resource = s3access.Resource(on.bucket, on.key)
	}
	if on.bucket != nil && on.bucket.ID != 0 { // A bucket that is about to be created has no ID.
		q.Bucket = on.bucket
	}
	if on.key != "" {
		q.Object = q
	}

	err := auth.Decide(c.ctx, c.h.Decider, &q.AccessRequest)
	if err == nil && !on.asMinIO && q.Bucket != nil && q.Bucket.Config.Policy() != nil && c.h.minioMode() {
		if q.Identity.Anonymous {
			err = c.allowAsOnMinIO(action, on)
		} else {
			err = c.limitOpenAllows(q)
		}
	}
	c.checked.record(q, err)
	if c.uncharged && err == nil && !on.asMinIO {
		c.granted = true // The request now counts against its rate limits.
	}
	return err
}

// readError converts a read failure into the error that the caller is allowed to see.
func (c *call) readError(err error) error {
	if record, known := recordOf(err); known {
		if denied := c.allowRead(record); denied != nil {
			mayKnowAbsence := isMissingObject(err) && c.mayList(&c.info, c.key)
			if !mayKnowAbsence {
				return denied
			}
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

	denied := c.allow("s3:ListBucket", target{bucket: from, listPrefix: key})
	switch {
	case denied == nil:
		return err
	case undecided || !errors.Is(denied, auth.ErrDenied):
		return fail("AccessDenied", "")
	default:
		return fail("AccessDenied", errs.Public(denied))
	}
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

// owns reports whether account, which is an account ID or a canonical ID, owns the bucket b.
func (h *Handler) owns(account string, b *bucket.Bucket) bool {
	if b.Owner == "" {
		return false
	}
	return strings.EqualFold(account, b.Owner) || h.Accounts != nil && account == h.Accounts.AccountID(b.Owner)
}
