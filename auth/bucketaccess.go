package auth

import (
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// AnonymousID is the canonical ID that S3 uses for anonymous clients. No account has this ID.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html#finding-canonical-id
const AnonymousID = "65a011a29cdf8ec533ec3d1ccaae921c"

// LogDelivery is the service principal that writes bucket access logs.
const LogDelivery = "logging.s3.amazonaws.com"

// Storage is the service principal that writes inventory reports.
const Storage = "s3.amazonaws.com"

// ObjectACL provides the ACL of the object that an action targets.
type ObjectACL interface {
	// ObjectACL returns the object's ACL, including its owner, or nil if the object does not exist.
	// unread is true if the object's record has not been read yet.
	ObjectACL() (list *bucket.ACL, unread bool)
}

// Accounts provides EvaluateBucket with information about bucket and object owners.
type Accounts interface {
	// AccountID returns an account's ID as used in policy.Principal.Account, or "" if the account
	// does not exist.
	AccountID(canonicalID string) string
	// PublicAccessBlock returns the account-level Block Public Access settings.
	PublicAccessBlock(canonicalID string) bucket.PublicAccessBlock
}

// EvaluateBucket authorizes an S3 action by p. It considers the policies of p and of the bucket,
// the bucket and object ACLs if the bucket has ACLs enabled, and Block Public Access. It is a pure
// function, and does not allocate for buckets with ACLs disabled.
//
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/how-s3-evaluates-access-control.html
func EvaluateBucket(r *AccessRequest, p *policy.Principal, accounts Accounts) policy.Decision {
	q := policy.Request{
		Principal: p, Action: string(r.Action), Resource: r.Resource.ARN, Owner: accounts.AccountID(r.Resource.Owner), Keys: r.Keys,
		Prefix: r.Prefix, WithoutOpenAllows: r.WithoutOpenAllows,
	}
	b := r.Bucket
	if b == nil {
		return policy.Evaluate(&q)
	}
	if b.Config.Closed() && (p.Type != policy.Root || p.Account != q.Owner) {
		return policy.Decision{Outcome: policy.ExplicitDeny}
	}
	q.Policy = b.Config.Policy()
	acls := b.Config.Ownership().ACLs()
	if q.Policy == nil && !acls {
		return policy.Evaluate(&q)
	}
	block, _ := b.Config.PublicAccessBlock()
	block = block.Or(accounts.PublicAccessBlock(b.Owner))
	q.Restricted = block.RestrictPublicBuckets && b.Config.PolicyIsPublic()
	if !acls {
		return policy.Evaluate(&q)
	}

	list, needs := b.Config.ACL(b.Owner), bucketPermissions[r.Action]
	if r.Object != nil && !bucketOwnerActions[r.Action] {
		object, unread := r.Object.ObjectACL()
		switch {
		case unread: // The object's owner is unknown, so only an explicit deny is certain.
			if d := policy.Evaluate(&q); d.Outcome == policy.ExplicitDeny {
				return d
			}
			return policy.Decision{Outcome: policy.Undecided}
		case object == nil: // Permission to create an object includes permission to tag it.
			needs = newObjectPermissions[r.Action]
		default:
			list, needs = object, objectPermissions[r.Action]
			if list.Owner != b.Owner {
				if q.Writer = accounts.AccountID(list.Owner); q.Writer == "" {
					// A deleted account or anonymous writer still differs from the bucket owner.
					q.Writer = list.Owner
				}
			}
		}
	}
	q.Listed = listed(list, needs, p, block.IgnorePublicACLs)
	return policy.Evaluate(&q)
}

// listed checks whether the ACL grants p the permissions in needs. The result says how broad the
// widest such grant is: to a group that includes p, to p's account, or none.
func listed(list *bucket.ACL, needs bucket.Permission, p *policy.Principal, ignorePublic bool) (most policy.Listed) {
	if needs == 0 {
		return policy.NotListed
	}
	for i := range list.Grants {
		switch g := &list.Grants[i]; {
		case g.Permission&needs != needs:
		case g.Group == bucket.AllUsers, g.Group == bucket.AuthenticatedUsers && p.Account != "":
			if !ignorePublic {
				return policy.AllListed
			}
		case g.Group == bucket.LogDelivery:
			if p.Type == policy.Service && p.ARN == LogDelivery {
				return policy.AllListed
			}
		case g.Account != "" && g.Account == p.CanonicalID:
			most = policy.AccountListed
		}
	}
	return most
}

// The ACL permissions that each action requires.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/acl-overview.html#acl-access-policy-permission-mapping
var (
	bucketPermissions = map[Action]bucket.Permission{
		"s3:ListBucket":                 bucket.Read,
		"s3:ListBucketVersions":         bucket.Read,
		"s3:ListBucketMultipartUploads": bucket.Read,
		"s3:PutObject":                  bucket.Write, // Deleting objects requires a policy.
		"s3:GetBucketAcl":               bucket.ReadACP,
		"s3:PutBucketAcl":               bucket.WriteACP,
	}
	newObjectPermissions = map[Action]bucket.Permission{"s3:PutObjectTagging": bucket.Write}
	objectPermissions    = map[Action]bucket.Permission{
		"s3:GetObject":           bucket.Read,
		"s3:GetObjectVersion":    bucket.Read,
		"s3:GetObjectAcl":        bucket.ReadACP,
		"s3:GetObjectVersionAcl": bucket.ReadACP,
		"s3:PutObjectAcl":        bucket.WriteACP,
		"s3:PutObjectVersionAcl": bucket.WriteACP,
	}
)

// bucketOwnerActions lists the object actions that the bucket owner authorizes regardless of the
// object's owner.
var bucketOwnerActions = map[Action]bool{
	"s3:PutObject": true, "s3:DeleteObject": true, "s3:DeleteObjectVersion": true, "s3:BypassGovernanceRetention": true,
	"s3:ReplicateObject": true, "s3:ReplicateDelete": true,
}
