package bucket

import (
	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/internal/fields"
	"github.com/ostraka/ostraka/policy"
)

// Names of the documents that control access to a bucket. A bucket without them is private to its
// owner, like a new bucket on AWS: ACLs are disabled and public access is blocked.
const (
	PolicyDocument            = "policy"
	PublicAccessBlockDocument = "public-access-block"
	OwnershipDocument         = "ownership"
	ACLDocument               = "acl"
)

// access is the parsed form of the access control documents.
type access struct {
	policy          *policy.Policy // nil if the bucket has no policy
	policyText      string
	public          bool // The policy is public.
	allowsAnonymous bool // The policy allows some anonymous requests.
	block           PublicAccessBlock
	unblocked       bool // The public access block was deleted.
	ownership       Ownership
	grants          []Grant
	listed          bool // The bucket has an ACL, stored in grants.
	closed          bool // See ClosedDocument.
}

// Ownership determines which account owns the objects of a bucket, and whether ACLs apply.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/about-object-ownership.html
type Ownership uint8

// The kinds of ownership.
const (
	BucketOwnerEnforced  Ownership = iota // The bucket owner owns all objects; ACLs are disabled.
	BucketOwnerPreferred                  // The bucket owner owns objects uploaded with bucket-owner-full-control.
	ObjectWriter                          // The writer owns the object.
	NoOwnership                           // No ownership controls are set; behaves like ObjectWriter.
)

var ownerships = [...]string{"BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter", "none"}

// String returns the S3 name of the setting.
func (o Ownership) String() string { return ownerships[o] }

// OwnershipOf returns the setting with the given S3 name, or false if there is none.
func OwnershipOf(name string) (Ownership, bool) {
	for i, n := range ownerships[:NoOwnership] {
		if n == name {
			return Ownership(i), true
		}
	}
	return 0, false
}

// Encode returns the stored form of the setting.
func (o Ownership) Encode() []byte { return []byte(o.String()) }

// ACLs reports whether access control lists are enabled.
func (o Ownership) ACLs() bool { return o != BucketOwnerEnforced }

// PublicAccessBlock prevents policies and ACLs from making a bucket public.
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-block-public-access.html
type PublicAccessBlock struct {
	BlockPublicACLs   bool `json:"block_public_acls,omitempty"`   // Reject new public ACLs.
	IgnorePublicACLs  bool `json:"ignore_public_acls,omitempty"`  // Ignore public grants.
	BlockPublicPolicy bool `json:"block_public_policy,omitempty"` // Reject new public policies.
	// RestrictPublicBuckets prevents a public policy from granting access outside the owner's
	// account.
	RestrictPublicBuckets bool `json:"restrict_public_buckets,omitempty"`
}

// AllBlocked is the default for new buckets.
var AllBlocked = PublicAccessBlock{true, true, true, true}

// Or returns the union of p and q: a setting is enabled if either enables it.
func (p PublicAccessBlock) Or(q PublicAccessBlock) PublicAccessBlock {
	return PublicAccessBlock{
		BlockPublicACLs:       p.BlockPublicACLs || q.BlockPublicACLs,
		IgnorePublicACLs:      p.IgnorePublicACLs || q.IgnorePublicACLs,
		BlockPublicPolicy:     p.BlockPublicPolicy || q.BlockPublicPolicy,
		RestrictPublicBuckets: p.RestrictPublicBuckets || q.RestrictPublicBuckets,
	}
}

// accessFormat is the format of the access control documents that have several fields.
var accessFormat = fields.Format{Op: "bucket.Parse", Malformed: errs.Corrupt}

// Encode returns the stored form of the settings, which has these numbered fields:
//
//	1, 2, 3, 4  the four settings, in the order of the struct
//	5           set if the public access block was deleted (see Unblocked)
func (p PublicAccessBlock) Encode() []byte {
	b := fields.AppendAnyUint(nil, 1, one(p.BlockPublicACLs))
	b = fields.AppendBool(b, 2, p.IgnorePublicACLs)
	b = fields.AppendBool(b, 3, p.BlockPublicPolicy)
	return fields.AppendBool(b, 4, p.RestrictPublicBuckets)
}

// Unblocked returns the document for a bucket whose public access block was deleted.
func Unblocked() []byte { return fields.AppendBool(nil, 5, true) }

func one(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

// ParsePublicAccessBlock parses the output of Encode or Unblocked. For the output of Unblocked,
// deleted is true.
func ParsePublicAccessBlock(encoded []byte) (p PublicAccessBlock, deleted bool, err error) {
	r := fields.Read(&accessFormat, encoded)
	for r.Next() {
		switch r.Num {
		case 1:
			p.BlockPublicACLs = r.Bool()
		case 2:
			p.IgnorePublicACLs = r.Bool()
		case 3:
			p.BlockPublicPolicy = r.Bool()
		case 4:
			p.RestrictPublicBuckets = r.Bool()
		case 5:
			deleted = r.Bool()
		default:
			r.Unknown()
		}
	}
	return p, deleted, r.Err()
}

// Binding ties a user or role in a policy to the unique ID that it had when the policy was stored.
type Binding struct{ ARN, ID string }

// EncodePolicy returns the stored form of a bucket policy, which has these numbered fields:
//
//	1  the policy text, as the client sent it
//	2  binding (repeated): 1 ARN, 2 unique ID
func EncodePolicy(text string, bound []Binding) []byte {
	b := fields.AppendString(nil, 1, text)
	for _, x := range bound {
		b = fields.AppendMessage(b, 2, func(b []byte) []byte { return fields.AppendString(fields.AppendString(b, 1, x.ARN), 2, x.ID) })
	}
	return b
}

// denyAll denies every request. It is used in place of a stored policy that cannot be parsed,
// because that policy might contain Deny statements.
var denyAll = func() *policy.Policy {
	p, err := policy.Parse(policy.Bucket, `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}`)
	if err != nil {
		panic(err) // The policy text is a constant.
	}
	return p
}()

func parsePolicy(encoded []byte) (text string, p *policy.Policy) {
	bound := map[string]string{}
	r := fields.Read(&accessFormat, encoded)
	for r.Next() {
		switch r.Num {
		case 1:
			text = r.String(policy.Bucket.MaxSize())
		case 2:
			r.Message(func(b []byte) error {
				var arn, id string
				r := fields.Read(&accessFormat, b)
				for r.Next() {
					switch r.Num {
					case 1:
						arn = r.String(4 << 10)
					case 2:
						id = r.String(128)
					default:
						r.Unknown()
					}
				}
				bound[arn] = id
				return r.Err()
			})
		default:
			r.Unknown()
		}
	}
	if r.Err() != nil {
		return text, denyAll
	}
	p, err := policy.Parse(policy.Bucket, text)
	if err == nil {
		p, err = p.Bind(func(arn string) string { return bound[arn] })
	}
	if err != nil {
		return text, denyAll
	}
	return text, p
}

// parseAccess parses the access control documents. An unreadable document grants no access.
func parseAccess(documents map[string][]byte) access {
	a := access{block: AllBlocked, closed: documents[ClosedDocument] != nil}
	if d, ok := documents[PolicyDocument]; ok {
		a.policyText, a.policy = parsePolicy(d)
		a.public, a.allowsAnonymous = a.policy.Public(), a.policy.Anybody()
	}
	if d, ok := documents[PublicAccessBlockDocument]; ok {
		if block, deleted, err := ParsePublicAccessBlock(d); err == nil {
			a.block, a.unblocked = block, deleted
		}
	}
	if d, ok := documents[ACLDocument]; ok {
		a.listed = true
		if list, err := ParseACL("", d); err == nil {
			a.grants = list.Grants
		}
	}
	for i, name := range ownerships {
		if string(documents[OwnershipDocument]) == name {
			a.ownership = Ownership(i)
		}
	}
	return a
}

// Shared reports whether a bucket policy or ACLs affect access to the bucket, in addition to the
// IAM policies of the owning account.
func (c *Config) Shared() bool {
	return c != nil && (c.access.policy != nil || c.access.ownership.ACLs())
}

// Open reports whether some anonymous requests may be allowed.
func (c *Config) Open() bool {
	return c != nil && (c.access.allowsAnonymous || c.access.ownership.ACLs())
}

// Policy returns the bucket policy, with its users and roles bound to their unique IDs, or nil if
// there is none.
func (c *Config) Policy() *policy.Policy {
	if c == nil {
		return nil
	}
	return c.access.policy
}

// PolicyText returns the policy as the client stored it, or "" if there is none. The ARNs of users
// and roles are replaced with their current ones, which the now function looks up; see
// policy.Policy.Named.
func (c *Config) PolicyText(now func(arn, id string) string) string {
	if c == nil {
		return ""
	}
	if c.access.policy == nil || c.access.policy == denyAll {
		return c.access.policyText
	}
	return c.access.policy.Named(now)
}

// PolicyIsPublic reports whether the bucket has a policy that grants access to arbitrary
// principals.
func (c *Config) PolicyIsPublic() bool { return c != nil && c.access.public }

// PublicAccessBlock returns the bucket's public access block. It returns false if the configuration
// was deleted, in which case nothing is blocked.
func (c *Config) PublicAccessBlock() (PublicAccessBlock, bool) {
	if c == nil {
		return AllBlocked, true
	}
	return c.access.block, !c.access.unblocked
}

// Ownership returns the bucket's object ownership setting.
func (c *Config) Ownership() Ownership {
	if c == nil {
		return BucketOwnerEnforced
	}
	return c.access.ownership
}

// ACL returns the access control list of the bucket with the given owner, even if ACLs are
// disabled. An unreadable ACL has no grants.
func (c *Config) ACL(owner string) *ACL {
	if c == nil || !c.access.listed {
		return PrivateACL(owner)
	}
	return &ACL{Owner: owner, Grants: c.access.grants}
}
