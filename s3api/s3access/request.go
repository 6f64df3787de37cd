// Package s3access describes an S3 action for an authorization decision. It derives the resource,
// the condition keys and the object's ACL from that description.
//
// The S3 endpoint, point-in-time restore, the Iceberg catalog and the admin API's bucket routes all
// use it, so a policy has the same effect through each of them. The package makes no decisions, and
// does not parse requests.
//
// A Request describes one action, not the HTTP request that caused it. If an HTTP request needs
// several permissions, only the keys of Sender are common to all of them. In particular, an action
// on an object never has the keys of a listing.
//
// Package policy lists all key names. Keys that are not handled are absent, as on AWS when the
// related service is not used.
// https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazons3.html#amazons3-policy-keys
package s3access

import (
	"context"
	"strconv"
	"strings"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// Request describes an action on a bucket or an object. It implements auth.ConditionKeys and
// auth.ObjectACL.
type Request struct {
	// Sender provides the keys of the time, connection and signature; see Sender and SavedSender.
	Sender auth.ConditionKeys
	// Region is the endpoint's region. It applies unless the bucket has its own.
	Region string
	// Bucket is nil if the action involves no existing bucket.
	Bucket *bucket.Bucket
	// Key is empty for an action on the bucket itself.
	Key string
	// Version is the version ID that the action specifies, or "".
	Version string
	// Prefix, if set, makes the action a listing that has no other parameter.
	Prefix *string
	// Object is the object's record, if it has been read.
	Object *object.Info
	// Pending is true if the caller will read the record and then repeat the decision.
	Pending bool
	// Creates is true if the request creates an object.
	Creates bool
	// Params, if set, provides the keys that come from the action's own parameters, headers and body.
	Params auth.ConditionKeys
}

// Decide authorizes an action for an identity. r.Bucket must be set.
func (r *Request) Decide(ctx context.Context, d auth.Decider, id *auth.Identity, action auth.Action) error {
	access := r.AccessRequest(id, action)
	return auth.Decide(ctx, d, &access)
}

// AccessRequest returns the input of the decision on an action. r.Bucket must be set.
func (r *Request) AccessRequest(id *auth.Identity, action auth.Action) auth.AccessRequest {
	access := auth.AccessRequest{
		Identity: id,
		Action:   action,
		Resource: Resource(r.Bucket, r.Key),
		Bucket:   r.Bucket,
		Keys:     r,
	}
	if r.Key != "" {
		access.Object = r
	}
	return access
}

// ConditionKey implements auth.ConditionKeys.
func (r *Request) ConditionKey(name string) (values []string, unread bool) {
	if IsSenderKey(name) {
		if r.Sender == nil {
			return nil, false
		}
		return r.Sender.ConditionKey(name)
	}
	if r.Bucket != nil {
		if tagged, ok := r.Bucket.Config.TagConditionKey(name); ok {
			return tagged, false
		}
	}
	if tag, ok := strings.CutPrefix(name, "s3:ExistingObjectTag/"); ok {
		if r.Object == nil {
			return nil, r.Pending
		}
		return TagValues(r.Object.Tags, tag), false
	}

	switch name {
	case "aws:RequestedRegion":
		return Values(Region(r.Bucket, r.Region)), false
	case "s3:VersionId":
		return Values(r.Version), false
	case "s3:ObjectCreationOperation":
		return Values(strconv.FormatBool(r.Creates)), false
	case "s3:prefix", "s3:delimiter", "s3:max-keys":
		if r.Key != "" {
			return nil, false
		}
		if name == "s3:prefix" && r.Prefix != nil {
			return []string{*r.Prefix}, false // An empty prefix counts as present.
		}
	}
	if r.Params == nil {
		return nil, false
	}
	return r.Params.ConditionKey(name)
}

// ObjectACL implements auth.ObjectACL.
func (r *Request) ObjectACL() (list *bucket.ACL, unread bool) {
	if r.Object == nil {
		return nil, r.Pending
	}
	if r.Object.Owner == "" {
		return nil, false
	}
	list, err := bucket.ParseACL(r.Object.Owner, r.Object.ACL)
	if err != nil {
		list = &bucket.ACL{Owner: r.Object.Owner} // An unparsable ACL grants no access.
	}
	return list, false
}

// Resource returns the resource of an object, or that of the bucket if key is empty.
func Resource(b *bucket.Bucket, key string) auth.Resource {
	const prefix = "arn:aws:s3:::"
	if key == "" {
		return auth.Resource{ARN: prefix + b.Name, Owner: b.Owner}
	}
	return auth.Resource{ARN: prefix + b.Name + "/" + key, Owner: b.Owner}
}

// Region returns the region of a bucket. If b is nil or has no region, it returns the endpoint's.
func Region(b *bucket.Bucket, endpoint string) string {
	switch {
	case b == nil || b.Region == "":
		return endpoint
	case b.Region == "EU": // This is the legacy location constraint of eu-west-1.
		return "eu-west-1"
	}
	return b.Region
}

// Values returns the values of a key that has one value, or none if value is empty.
func Values(value string) []string {
	if value == "" {
		return nil
	}
	return []string{value}
}

// TagValues returns the values of a tag. As on AWS, conditions match tag keys case-insensitively.
func TagValues(tags []metadata.Field, key string) (values []string) {
	for _, tag := range tags {
		if strings.EqualFold(tag.Name, key) {
			values = append(values, tag.Value)
		}
	}
	return values
}

// TagKeys returns the keys of tags.
func TagKeys(tags []metadata.Field) (keys []string) {
	for _, tag := range tags {
		keys = append(keys, tag.Name)
	}
	return keys
}
