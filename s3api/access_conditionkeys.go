package s3api

import (
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/policy"
	"github.com/ostraka/ostraka/s3api/s3access"
)

// This file describes the actions of S3 requests for package s3access, and provides the condition
// keys that come from a request's parameters, headers and body.

// conditionKeys lists the keys that are collected for an Authorizer.
var conditionKeys = []string{
	"aws:SecureTransport", "aws:CurrentTime", "aws:EpochTime", "aws:SourceIp", "aws:UserAgent", "aws:Referer",
	"s3:VersionId", "s3:prefix", "s3:delimiter", "s3:max-keys",
	"s3:x-amz-acl", "s3:x-amz-copy-source", "s3:x-amz-metadata-directive", "s3:x-amz-storage-class", "s3:x-amz-content-sha256",
	"s3:x-amz-server-side-encryption",
}

// describe returns the description of the action.
func (q *accessQuery) describe() s3access.Request {
	r := s3access.Request{
		Sender:  (*senderKeys)(q.c),
		Region:  q.c.h.Region,
		Bucket:  q.Bucket,
		Key:     q.on.key,
		Version: q.on.version,
		Object:  q.on.object,
		Pending: q.on.readsRecord,
	}
	switch {
	case q.on.listPrefix != "":
		r.Prefix = &q.on.listPrefix
	case q.on.isCopySource:
		r.Params = (*sourceKeys)(q.c)
	case !q.on.implied:
		r.Creates = createsObject[q.c.op.name]
		r.Params = (*paramKeys)(q)
	}
	return r
}

// ConditionKey implements auth.ConditionKeys.
func (q *accessQuery) ConditionKey(name string) (values []string, unread bool) {
	if q.on.hidesTags && policy.IsExistingTagKey(name) {
		return nil, false
	}
	if q.on.asAnonymous && auth.IsSignatureKey(name) {
		return nil, false
	}
	if q.on.versionUnread && name == "s3:VersionId" {
		return nil, true
	}
	r := q.describe()
	values, unread = r.ConditionKey(name)
	if q.on.asMinIO && len(values) == 0 && policy.IsAlwaysSetByMinIO(name) {
		return []string{""}, false
	}
	return values, unread
}

// ObjectACL implements auth.ObjectACL.
func (q *accessQuery) ObjectACL() (list *bucket.ACL, unread bool) {
	r := q.describe()
	return r.ObjectACL()
}

// senderKeys provides the keys of a call's connection and signature. Like the two types below, it
// is a conversion of an existing pointer, so that a decision allocates nothing for it.
type senderKeys call

func (c *senderKeys) ConditionKey(name string) (values []string, unread bool) {
	sender := s3access.Sender{
		HTTP:   auth.HTTPKeys{Request: c.r, Client: c.rec.Client(), At: c.rec.Start},
		Signed: c.auth,
		Form:   c.op.name == "PostObject",
	}
	return sender.ConditionKey(name)
}

// sourceKeys provides the keys that the headers of a copy give to the read of its source. All other
// headers describe the destination.
type sourceKeys call

func (c *sourceKeys) ConditionKey(name string) (values []string, unread bool) {
	if name == "s3:x-amz-server-side-encryption-customer-algorithm" {
		values = s3access.Values(c.r.Header.Get("X-Amz-Copy-Source-Server-Side-Encryption-Customer-Algorithm"))
	}
	return values, false
}

// paramKeys provides the keys that come from the request's parameters, headers and body.
type paramKeys accessQuery

func (q *paramKeys) ConditionKey(name string) (values []string, unread bool) {
	c := q.c
	v := ""
	switch name {
	case "s3:prefix", "s3:delimiter", "s3:max-keys", "s3:annotation-prefix", "s3:max-annotation-results":
		return q.param(strings.TrimPrefix(name, "s3:")), false
	case "s3:InventoryAccessibleOptionalFields":
		return c.inventoryFields, c.op.name == "PutBucketInventoryConfiguration" && !c.bodyRead
	case "s3:" + annotationDirective:
		if v = c.r.Header.Get(annotationDirective); v == "" {
			// A copy request may also send the directive as a query parameter.
			return q.param(annotationDirective), false
		}
	case "s3:locationconstraint":
		if c.op.name == "CreateBucket" && !c.bodyRead {
			return nil, true
		}
		v = c.constraint
	case "s3:if-match":
		switch {
		case c.op.name == "DeleteObjects":
			v = q.on.ifMatch
		case createsObject[c.op.name]:
			v = c.writeCondition("If-Match")
		default:
			v = c.r.Header.Get("If-Match")
		}
	case "s3:if-none-match":
		if v = c.r.Header.Get("If-None-Match"); createsObject[c.op.name] {
			v = c.writeCondition("If-None-Match")
		}
	case "s3:object-lock-mode", "s3:object-lock-retain-until-date", "s3:object-lock-remaining-retention-days", "s3:object-lock-legal-hold":
		var unread bool
		if q.on.releasesHold && name == "s3:object-lock-legal-hold" {
			v = "OFF"
		} else if v, unread = c.lockKey(name); unread {
			return nil, true
		}
	case "s3:RequestObjectTagKeys":
		return q.newTags("")
	case "aws:TagKeys":
		return c.newBucketTags("")
	case "s3:x-amz-copy-source":
		if from, err := c.copySource(); err == nil { // Normalize the source's spelling.
			_, name := c.accountAndBucket(from.bucket)
			if c.viewSource != nil {
				name = c.viewSource.bucket.Name
			}
			v = name + "/" + from.key
		}
	default:
		if tag, ok := strings.CutPrefix(name, "s3:RequestObjectTag/"); ok && tag != "" {
			return q.newTags(tag)
		}
		if tag, ok := strings.CutPrefix(name, "aws:RequestTag/"); ok && tag != "" {
			return c.newBucketTags(tag)
		}
		if header, ok := strings.CutPrefix(name, "s3:"); ok && strings.HasPrefix(header, "x-amz-") {
			if v = c.r.Header.Get(header); strings.HasPrefix(header, "x-amz-grant-") {
				v = strings.Join(c.r.Header.Values(header), ",") // Every value takes effect.
			}
			if v == "" && strings.HasPrefix(header, "x-amz-server-side-encryption") {
				v = c.uploadEncryption(header)
			}
		}
	}
	return s3access.Values(v), false
}

// createsObject lists the operations that create an object.
var createsObject = set("PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload")

// param returns the value of a query parameter, such as prefix, for use as a condition key. An empty
// value counts as present.
func (q *paramKeys) param(name string) []string {
	if !q.c.op.params[name] { // The operation ignores this parameter.
		return nil
	}
	if v, ok := q.c.query.lookup(name); ok {
		return []string{v}
	}
	return nil
}

// newTags returns the value of an object tag that the request sets, or all tag keys if name is
// empty. If the tags are in a request body that has not been parsed yet, it returns unread = true.
func (q *paramKeys) newTags(name string) (values []string, unread bool) {
	c := q.c
	tags := c.tags
	switch c.op.name {
	case "PutObject", "PostObject", "CopyObject", "CreateMultipartUpload":
		if h := c.r.Header.Get("X-Amz-Tagging"); h != "" && !c.bodyRead {
			if c.op.name != "CopyObject" || c.r.Header.Get("X-Amz-Tagging-Directive") == "REPLACE" {
				// A copy uses the header only if its tagging directive is REPLACE.
				c.tags, _ = parseTaggingHeader(h) // Errors are reported later, before any write.
			}
			c.bodyRead = true
		}
		tags = c.tags
	case "PutObjectTagging":
		if !c.bodyRead {
			return nil, true
		}
	}
	return tagOf(tags, name), false
}

// newBucketTags is like newTags for a request that adds or removes bucket tags.
func (c *call) newBucketTags(name string) (values []string, unread bool) {
	switch c.op.name {
	case "CreateBucket", "TagResource":
		if !c.bodyRead {
			return nil, true
		}
	case "UntagResource":
		for _, p := range c.query {
			if p.name == "tagKeys" && name == "" {
				values = append(values, p.value)
			}
		}
		return values, false
	}
	return tagOf(c.bucketTags, name), false
}

// tagOf returns the value of a tag, or all tag keys if name is empty.
func tagOf(tags []metadata.Field, name string) []string {
	if name == "" {
		return s3access.TagKeys(tags)
	}
	return s3access.TagValues(tags, name)
}
