package auth

import (
	"context"
	"errors"
	"strings"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// CanUseBucket reports whether an identity may list at least a part of a bucket, get its location,
// or read or write all of its objects. It selects the buckets to show to a user who may not list
// all buckets, and grants nothing. keys provides the condition keys of the caller's request.
func CanUseBucket(ctx context.Context, d Decider, id *Identity, keys ConditionKeys, b *bucket.Bucket) bool {
	for _, probe := range []struct {
		action Action
		suffix string
	}{{"s3:ListBucket", ""}, {"s3:GetBucketLocation", ""}, {"s3:GetObject", "/*"}, {"s3:PutObject", "/*"}} {
		r := AccessRequest{
			Identity: id, Action: probe.action, Bucket: b, Keys: keys,
			Resource: bucketResource(b, probe.suffix),
		}
		if probe.action == "s3:ListBucket" {
			r.Keys = anyListing{keys}
		}
		if probe.suffix != "" {
			r.Object = newObject{}
		}
		if err := Decide(ctx, d, &r); err == nil || errors.Is(err, ErrUndecided) {
			return true
		}
	}
	return false
}

// ListableFolders returns the outermost folders that an identity may list, if it may not list the
// top of the bucket. p is the identity's principal. Only folders that a policy names are found.
func ListableFolders(ctx context.Context, d Decider, id *Identity, p *policy.Principal, keys ConditionKeys, b *bucket.Bucket) []string {
	mayList := func(folder string) bool {
		r := AccessRequest{
			Identity: id,
			Action:   "s3:ListBucket",
			Resource: bucketResource(b, ""),
			Bucket:   b,
			Keys:     folderListing{anyListing{keys}, folder},
		}
		err := Decide(ctx, d, &r)
		return err == nil || errors.Is(err, ErrUndecided)
	}
	if mayList("") {
		return nil
	}

	var folders []string
	for _, folder := range policy.NamedFolders(&policy.Request{Principal: p, Policy: b.Config.Policy(), Keys: keys}) {
		isNested := len(folders) > 0 && strings.HasPrefix(folder, folders[len(folders)-1])
		if !isNested && mayList(folder) {
			folders = append(folders, folder)
		}
	}
	return folders
}

// bucketResource returns the resource whose ARN is that of the bucket, followed by suffix.
func bucketResource(b *bucket.Bucket, suffix string) Resource {
	return Resource{ARN: "arn:aws:s3:::" + b.Name + suffix, Owner: b.Owner}
}

// folderListing provides the condition keys for a listing of one folder.
type folderListing struct {
	anyListing
	folder string
}

func (k folderListing) ConditionKey(name string) (values []string, unread bool) {
	if name == "s3:prefix" {
		return []string{k.folder}, false
	}
	return k.anyListing.ConditionKey(name)
}

// anyListing reports the parameters of a listing as unread. A decision that depends on them is then
// undecided, which means that some listings may be allowed.
type anyListing struct{ ConditionKeys }

func (k anyListing) ConditionKey(name string) (values []string, unread bool) {
	if name == "s3:prefix" || name == "s3:delimiter" || name == "s3:max-keys" {
		return nil, true
	}
	return k.ConditionKeys.ConditionKey(name)
}

// newObject is the ObjectACL of an object that does not exist.
type newObject struct{}

func (newObject) ObjectACL() (list *bucket.ACL, unread bool) { return nil, false }
