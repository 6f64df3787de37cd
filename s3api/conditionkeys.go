package s3api

import (
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/metadata"
)

// This file provides the condition keys of S3 requests. Package auth/policy lists all key names.
// Keys that are not handled here are always absent, as on AWS when the related service is not used.
// https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html#amazons3-policy-keys

// conditionKeys lists the keys that are collected for an Authorizer.
var conditionKeys = []string{
	"aws:SecureTransport", "aws:CurrentTime", "aws:EpochTime", "aws:SourceIp", "aws:UserAgent", "aws:Referer",
	"s3:VersionId", "s3:prefix", "s3:delimiter", "s3:max-keys",
	"s3:x-amz-acl", "s3:x-amz-copy-source", "s3:x-amz-metadata-directive", "s3:x-amz-storage-class", "s3:x-amz-content-sha256",
	"s3:x-amz-server-side-encryption",
}

// ConditionKey implements auth.ConditionKeys.
func (q *accessQuery) ConditionKey(name string) (values []string, unread bool) {
	c, v := q.c, ""
	switch name {
	case "aws:SecureTransport", "aws:CurrentTime", "aws:EpochTime", "aws:SourceIp", "aws:UserAgent", "aws:Referer":
		return auth.HTTPKeys{Request: c.r, Addr: c.rec.ClientAddr, HTTPS: c.rec.HTTPS, At: c.rec.Start}.ConditionKey(name)
	case "aws:RequestedRegion":
		if v = c.h.Region; q.Bucket != nil {
			v = c.h.regionOf(q.Bucket)
		}
	case "s3:prefix", "s3:delimiter", "s3:max-keys":
		return q.listing(strings.TrimPrefix(name, "s3:")), false
	case "s3:VersionId":
		v = q.on.version
	case "s3:annotation-prefix", "s3:max-annotation-results":
		return q.listing(strings.TrimPrefix(name, "s3:")), false
	case "s3:authType", "s3:signatureversion", "s3:signatureAge", "s3:TlsVersion", "s3:x-amz-content-sha256":
		if v = auth.SignatureKey(name, c.r, c.auth, c.rec.Start); v != "" && name == "s3:authType" && c.op.name == "PostObject" {
			v = "POST"
		}
	case "s3:InventoryAccessibleOptionalFields":
		return c.inventoryFields, c.op.name == "PutBucketInventoryConfiguration" && !c.bodyRead
	case "s3:" + annotationDirective:
		if v = c.r.Header.Get(annotationDirective); v == "" {
			// A copy request may also send the directive as a query parameter.
			return q.listing(annotationDirective), false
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
	case "s3:ObjectCreationOperation":
		v = strconv.FormatBool(createsObject[c.op.name])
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
			v = name + "/" + from.key
		}
	default:
		if tag, ok := strings.CutPrefix(name, "s3:ExistingObjectTag/"); ok {
			return q.on.tag(tag)
		}
		if tag, ok := strings.CutPrefix(name, "s3:RequestObjectTag/"); ok && tag != "" {
			return q.newTags(tag)
		}
		if tag, ok := strings.CutPrefix(name, "aws:RequestTag/"); ok && tag != "" {
			return c.newBucketTags(tag)
		}
		if q.Bucket != nil {
			if tagged, ok := q.Bucket.Config.TagConditionKey(name); ok {
				return tagged, false
			}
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
	if v == "" {
		return nil, false
	}
	return []string{v}, false
}

// createsObject lists the operations that create an object.
var createsObject = set("PutObject", "PostObject", "CopyObject", "CompleteMultipartUpload")

// listing returns the value of a listing's query parameter, such as prefix, for use as a condition
// key. An empty value counts as present. If the access check treats the request as a listing of a
// single key (q.on.listed), that key is the prefix and the other parameters are absent.
func (q *accessQuery) listing(param string) []string {
	if q.on.listed != "" {
		if param == "prefix" {
			return []string{q.on.listed}
		}
		return nil
	}
	if !q.c.op.params[param] { // The operation ignores this parameter.
		return nil
	}
	if v, ok := q.c.query.lookup(param); ok {
		return []string{v}
	}
	return nil
}

// newTags returns the value of an object tag that the request sets, or all tag keys if name is
// empty. If the tags are in a request body that has not been parsed yet, it returns unread = true.
func (q *accessQuery) newTags(name string) (values []string, unread bool) {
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

// tagOf returns the value of a tag, or all tag keys if name is empty. As on AWS, conditions match
// tag keys case-insensitively.
func tagOf(tags []metadata.Field, name string) (values []string) {
	for i := range tags {
		switch {
		case name == "":
			values = append(values, tags[i].Name)
		case strings.EqualFold(tags[i].Name, name):
			values = append(values, tags[i].Value)
		}
	}
	return values
}

// tag returns the value of an existing object tag. As on AWS, conditions match tag keys
// case-insensitively.
func (t *target) tag(name string) (values []string, unread bool) {
	if t.object == nil {
		return nil, t.reads
	}
	for i := range t.object.Tags {
		if strings.EqualFold(t.object.Tags[i].Name, name) {
			values = append(values, t.object.Tags[i].Value)
		}
	}
	return values, false
}
