package rewind

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
	"github.com/ostraka/ostraka/object/sse"
)

// This file authorizes each change of a rewind like the equivalent CopyObject or DeleteObject request of
// the caller, against the policies that are in effect at the time of the change.

// caller describes the request that started a rewind. It contains no secrets.
type caller struct {
	Identity   auth.Identity       `json:"identity"`
	Conditions map[string][]string `json:"conditions"` // the condition keys that describe the request
}

var requestKeys = []string{
	"aws:SecureTransport", "aws:SourceIp", "aws:UserAgent", "aws:Referer",
	"s3:authType", "s3:signatureversion", "s3:signatureAge", "s3:TlsVersion", "s3:x-amz-content-sha256",
}

func (s *service) callerOf(r *http.Request, signed *auth.Request, b *bucket.Bucket) caller {
	c := caller{signed.Identity, map[string][]string{"aws:RequestedRegion": {cmp.Or(b.Region, s.Settings.Region)}}}
	c.Identity.SessionToken = ""
	from := s.Settings.Proxies.Client(r)
	keys := auth.HTTPKeys{Request: r, Addr: from.Addr, HTTPS: from.HTTPS, At: time.Now()}
	for _, name := range requestKeys {
		if values, _ := keys.ConditionKey(name); values != nil {
			c.Conditions[name] = values
		} else if value := auth.SignatureKey(name, r, signed, keys.At); value != "" {
			c.Conditions[name] = []string{value}
		}
	}
	return c
}

// value returns the value of one of the request's condition keys, or "".
func (c *caller) value(name string) string { return strings.Join(c.Conditions[name], ",") }

// access decides what a caller may do in one bucket.
type access struct {
	decider auth.Decider
	caller  caller
	bucket  *bucket.Bucket
}

// query is one authorization request. It provides the condition keys and the object's ACL.
type query struct {
	*access
	key      string       // empty for the bucket itself
	prefix   *string      // the prefix of a listing
	anyKey   bool         // the query concerns no particular object, so all object attributes are unknown
	existing *object.Info // the version that is read, or whose ACL is set
	source   *object.Info // the source of a copy
	restored *object.Info // the result of that copy
}

func (q query) allow(ctx context.Context, action auth.Action) error {
	r := auth.AccessRequest{
		Identity: &q.caller.Identity, Action: action, Bucket: q.bucket, Keys: q,
		Resource: auth.Resource{ARN: "arn:aws:s3:::" + q.bucket.Name, Owner: q.bucket.Owner},
	}
	if q.key != "" {
		r.Resource.ARN, r.Object = r.Resource.ARN+"/"+q.key, q
	}
	err := auth.Decide(ctx, q.decider, &r)
	if err == nil || q.anyKey && errors.Is(err, auth.ErrUndecided) {
		return nil
	}
	return &errs.Error{Op: op, Kind: errs.Denied, Msg: "the permission " + string(action) + " is required", Err: err}
}

// allowList authorizes reading the outcomes of a rewind, which reveal keys and version IDs.
func (a *access) allowList(ctx context.Context, prefix string) error {
	return query{access: a, prefix: &prefix}.allow(ctx, "s3:ListBucketVersions")
}

// allowAnyList rejects a caller who may not list the versions under any prefix.
func (a *access) allowAnyList(ctx context.Context) error {
	return query{access: a, anyKey: true}.allow(ctx, "s3:ListBucketVersions")
}

// allowControl authorizes starting and canceling a rewind. It keeps read-only users from doing either.
func (a *access) allowControl(ctx context.Context, prefix string) error {
	if err := a.allowList(ctx, prefix); err != nil {
		return err
	}
	return query{access: a, key: prefix + "*", anyKey: true}.allow(ctx, "s3:PutObject")
}

// allowChange implements object.Rewind.Authorize.
func (a *access) allowChange(ctx context.Context, key string, source, restored *object.Info) error {
	if source == nil {
		return query{access: a, key: key}.allow(ctx, "s3:DeleteObject")
	}
	read, write := query{access: a, key: key, existing: source}, query{access: a, key: key, source: source, restored: restored}
	err := cmp.Or(read.allow(ctx, "s3:GetObjectVersion"), write.allow(ctx, "s3:PutObject"))
	if len(source.Tags) > 0 {
		err = cmp.Or(err, read.allow(ctx, "s3:GetObjectVersionTagging"), write.allow(ctx, "s3:PutObjectTagging"))
	}
	if source.Annotations > 0 {
		err = cmp.Or(err, read.allow(ctx, "s3:GetObjectVersionAnnotation"), write.allow(ctx, "s3:PutObjectAnnotation"))
	}
	if len(restored.ACL) > 0 {
		write.existing = restored
		err = cmp.Or(err, write.allow(ctx, "s3:PutObjectAcl"))
	}
	return err
}

// ObjectACL implements auth.ObjectACL.
func (q query) ObjectACL() (list *bucket.ACL, unread bool) {
	if q.existing == nil || q.existing.Owner == "" {
		return nil, false
	}
	list, err := bucket.ParseACL(q.existing.Owner, q.existing.ACL)
	if err != nil {
		list = &bucket.ACL{Owner: q.existing.Owner} // An unparsable ACL grants no access.
	}
	return list, false
}

// ConditionKey implements auth.ConditionKeys.
func (q query) ConditionKey(name string) (values []string, unread bool) {
	if tagged, ok := q.bucket.Config.TagConditionKey(name); ok {
		return tagged, false
	}
	switch family, tag, _ := strings.Cut(name, "/"); {
	case name == "aws:CurrentTime", name == "aws:EpochTime":
		return auth.HTTPKeys{At: time.Now()}.ConditionKey(name)
	case q.caller.Conditions[name] != nil:
		return q.caller.Conditions[name], false
	case q.anyKey:
		return nil, strings.HasPrefix(name, "s3:")
	case name == "s3:prefix" && q.prefix != nil:
		return []string{*q.prefix}, false
	case q.restored != nil:
		return q.copyKey(name), false
	case name == "s3:VersionId" && q.existing != nil:
		return []string{q.existing.VersionID}, false
	case family == "s3:ExistingObjectTag" && q.existing != nil:
		return tagValues(q.existing.Tags, tag), false
	}
	return nil, false
}

// copyKey returns the values that a condition key has in a CopyObject request that creates q.restored.
func (q query) copyKey(name string) (values []string) {
	const encryptionKey = "s3:x-amz-server-side-encryption"
	encryption, _ := sse.Parse(q.restored.Encryption) // Damaged settings count as no encryption.
	encryption = cmp.Or(encryption, &sse.Settings{})
	value := ""
	switch family, tag, _ := strings.Cut(name, "/"); {
	case family == "s3:RequestObjectTag":
		return tagValues(q.restored.Tags, tag)
	case name == "s3:RequestObjectTagKeys":
		for _, t := range q.restored.Tags {
			values = append(values, t.Name)
		}
	case name == "s3:ObjectCreationOperation":
		value = "true"
	case name == "s3:x-amz-copy-source":
		value = q.bucket.Name + "/" + q.source.Key
	case name == "s3:x-amz-storage-class":
		value = q.restored.Class
	case name == "s3:x-amz-acl" && len(q.restored.ACL) > 0:
		if list, err := bucket.ParseACL(q.restored.Owner, q.restored.ACL); err != nil || list.IsPublic() {
			value = "public-read"
		}
	case name == encryptionKey && encryption.Method == sse.S3,
		name == encryptionKey+"-customer-algorithm" && encryption.Method == sse.Customer:
		value = bucket.AES256
	case name == encryptionKey && encryption.Method == sse.KMS:
		value = bucket.AWSKMS
	case name == encryptionKey+"-aws-kms-key-id":
		value = encryption.KeyID
	}
	if value != "" {
		return []string{value}
	}
	return values
}

// tagValues returns the values of a tag. As on AWS, conditions match tag keys case-insensitively.
func tagValues(tags []metadata.Field, name string) (values []string) {
	for _, t := range tags {
		if strings.EqualFold(t.Name, name) {
			values = append(values, t.Value)
		}
	}
	return values
}
