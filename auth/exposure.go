package auth

import (
	"slices"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// Exposure describes the access that the public has to a bucket.
type Exposure string

// The values of Exposure.
const (
	Private Exposure = "private"
	// Public means that the bucket's policy or ACL allows some requests from any client or account.
	Public Exposure = "public"
	// ObjectACLs means that the bucket is private, but an object's own ACL can make the object public.
	ObjectACLs Exposure = "object_acls"
)

// ExposureOf reports whether the public can use a bucket. It asks EvaluateBucket, so the result
// reflects Block Public Access, Object Ownership and Deny statements. As on AWS, a policy that
// allows only fixed networks or accounts is not public.
func ExposureOf(b *bucket.Bucket, accounts Accounts) Exposure {
	if b.Config.Closed() {
		return Private
	}

	block, _ := b.Config.PublicAccessBlock()
	block = block.Or(accounts.PublicAccessBlock(b.Owner))
	aclsApply := b.Config.Ownership().ACLs() && !block.IgnorePublicACLs
	hasPublicGrant := b.Config.PolicyIsPublic() || aclsApply && b.Config.ACL(b.Owner).IsPublic()

	switch {
	case hasPublicGrant && mayAllowPublic(b, accounts):
		return Public
	case aclsApply:
		return ObjectACLs
	}
	return Private
}

// mayAllowPublic reports whether any request by an anonymous client or an unrelated account may be
// allowed. It disregards the ACLs of objects.
func mayAllowPublic(b *bucket.Bucket, accounts Accounts) bool {
	principals := []policy.Principal{
		{Type: policy.Anonymous},
		{Type: policy.Root, Account: "unrelated"},
	}
	bucketActions := policy.BucketActions()

	for _, action := range policy.S3Actions() {
		r := AccessRequest{
			Action:   Action(action),
			Resource: bucketResource(b, ""),
			Bucket:   b,
			Keys:     anyRequest{},
		}
		if !slices.Contains(bucketActions, action) {
			r.Resource = bucketResource(b, "/")
			r.Prefix = true
			r.Object = newObject{}
		}
		for i := range principals {
			outcome := EvaluateBucket(&r, &principals[i], accounts).Outcome
			if outcome == policy.Allowed || outcome == policy.Undecided {
				return true
			}
		}
	}
	return false
}

// anyRequest reports every condition key as unread, so that a decision that depends on one is
// undecided.
type anyRequest struct{}

func (anyRequest) ConditionKey(string) (values []string, unread bool) { return nil, true }
