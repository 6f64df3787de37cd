package auth_test

import (
	"testing"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/policy"
)

// Two accounts and their users: amy owns the bucket, and bob is in another account.
const (
	amyID, bobID           = "amy-canonical", "bob-canonical"
	amyAccount, bobAccount = "111111111111", "222222222222"
)

type accounts map[string]bucket.PublicAccessBlock // keyed by canonical ID

func (accounts) AccountID(canonical string) string {
	return map[string]string{amyID: amyAccount, bobID: bobAccount}[canonical]
}
func (a accounts) PublicAccessBlock(canonical string) bucket.PublicAccessBlock { return a[canonical] }

// noKeys represents a request without condition keys.
type noKeys struct{}

func (noKeys) ConditionKey(string) ([]string, bool) { return nil, false }

// record is a fake ObjectACL.
type record struct {
	list   *bucket.ACL
	unread bool
}

func (r record) ObjectACL() (*bucket.ACL, bool) { return r.list, r.unread }

func principal(t *testing.T, name string) *policy.Principal {
	all, err := policy.Parse(policy.Managed, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	switch name {
	case "amy":
		return &policy.Principal{Type: policy.Root, Account: amyAccount, CanonicalID: amyID}
	case "amy's user who may nothing":
		return &policy.Principal{Type: policy.User, Account: amyAccount, CanonicalID: amyID, ARN: "arn:aws:iam::" + amyAccount + ":user/u"}
	case "bob":
		return &policy.Principal{Type: policy.Root, Account: bobAccount, CanonicalID: bobID}
	case "bob's user":
		return &policy.Principal{Type: policy.User, Account: bobAccount, CanonicalID: bobID, ARN: "arn:aws:iam::" + bobAccount + ":user/u", Identity: []*policy.Policy{all}}
	case "bob's user who may nothing":
		return &policy.Principal{Type: policy.User, Account: bobAccount, CanonicalID: bobID, ARN: "arn:aws:iam::" + bobAccount + ":user/u"}
	case "anybody":
		return &policy.Principal{}
	}
	t.Fatalf("unknown test principal %s", name)
	return nil
}

func TestAccessOfBucketsWithACLs(t *testing.T) {
	canned := func(name, owner string) *bucket.ACL {
		a, ok := bucket.CannedACL(name, owner, amyID)
		if !ok {
			t.Fatal(name)
		}
		return a
	}
	toBob := func(p bucket.Permission) *bucket.ACL {
		a := bucket.PrivateACL(amyID)
		a.Grants = append(a.Grants, bucket.Grant{Account: bobID, Permission: p})
		return a
	}
	const (
		everybodyReads = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:PutObject"],"Resource":"arn:aws:s3:::b/*"}]}`
		bobReads       = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"222222222222"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}]}`
		nobodyReads    = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}]}`
		get, put, list = "s3:GetObject", "s3:PutObject", "s3:ListBucket"
		yes, no        = policy.Allowed, policy.ImplicitDeny
	)
	type state struct {
		ownership bucket.Ownership
		acl       *bucket.ACL // the bucket's ACL
		policy    string
		block     bucket.PublicAccessBlock
		account   bucket.PublicAccessBlock
		object    *record
	}
	ignore, restrict := bucket.PublicAccessBlock{IgnorePublicACLs: true}, bucket.PublicAccessBlock{RestrictPublicBuckets: true}
	on := bucket.ObjectWriter
	object := func(a *bucket.ACL) *record { return &record{list: a} }
	for _, c := range []struct {
		name   string
		state  state
		who    string
		action auth.Action
		want   policy.Outcome
	}{
		{"a public object of a public bucket", state{ownership: on, acl: canned("public-read", amyID), object: object(canned("public-read", amyID))}, "anybody", get, yes},
		{"a private object of a public bucket", state{ownership: on, acl: canned("public-read", amyID), object: object(canned("private", amyID))}, "anybody", get, no},
		{"a public object of a private bucket", state{ownership: on, object: object(canned("public-read", amyID))}, "anybody", get, yes},
		{"a public object where ACLs are off", state{object: object(canned("public-read", amyID))}, "anybody", get, no},
		{"a public bucket is listed", state{ownership: on, acl: canned("public-read", amyID)}, "anybody", list, yes},
		{"a public bucket where ACLs are off is listed", state{acl: canned("public-read", amyID)}, "anybody", list, no},
		{"a public bucket is written to", state{ownership: on, acl: canned("public-read", amyID)}, "anybody", put, no},
		{"a bucket for all writers is written to", state{ownership: on, acl: canned("public-read-write", amyID), object: object(nil)}, "anybody", put, yes},
		{"a bucket for all writers loses an object", state{ownership: on, acl: canned("public-read-write", amyID), object: object(nil)}, "anybody", "s3:DeleteObject", no},
		{"there is no such object", state{ownership: on, acl: canned("public-read-write", amyID), object: object(nil)}, "anybody", get, no},
		{"a new object gets tags", state{ownership: on, acl: canned("public-read-write", amyID), object: object(nil)}, "anybody", "s3:PutObjectTagging", yes},
		{"tags on a new object by a user without write permission", state{ownership: on, acl: canned("public-read", amyID), object: object(nil)}, "anybody", "s3:PutObjectTagging", no},
		{"an object for authenticated users", state{ownership: on, object: object(canned("authenticated-read", amyID))}, "anybody", get, no},
		{"an object for authenticated users, an authenticated caller", state{ownership: on, object: object(canned("authenticated-read", amyID))}, "bob", get, yes},
		{"an object for authenticated users, a user", state{ownership: on, object: object(canned("authenticated-read", amyID))}, "bob's user", get, yes},
		{"another account's ACL does not help a user without permissions", state{ownership: on, object: object(canned("public-read", amyID))}, "bob's user who may nothing", get, no},
		{"a public ACL is enough within the account", state{ownership: on, object: object(canned("public-read", amyID))}, "amy's user who may nothing", get, yes},
		{"an ACL for the account is not", state{ownership: on, object: object(canned("private", amyID))}, "amy's user who may nothing", get, no},
		{"an object for one account", state{ownership: on, object: object(toBob(bucket.Read))}, "bob's user", get, yes},
		{"an object whose ACL one account may read", state{ownership: on, object: object(toBob(bucket.ReadACP))}, "bob", get, no},
		{"the ACL that one account may read", state{ownership: on, object: object(toBob(bucket.ReadACP))}, "bob", "s3:GetObjectAcl", yes},
		{"an object that one account controls, its tags", state{ownership: on, object: object(toBob(bucket.FullControl))}, "bob", "s3:GetObjectTagging", no},

		{"another account's object", state{ownership: on, object: object(canned("private", bobID))}, "amy", get, no},
		{"another account's object is deleted", state{ownership: on, object: object(canned("private", bobID))}, "amy", "s3:DeleteObject", yes},
		{"another account's object that the bucket's owner controls", state{ownership: on, object: object(canned("bucket-owner-full-control", bobID))}, "amy", get, yes},
		{"another account's object with ACLs disabled", state{object: object(canned("private", bobID))}, "amy", get, yes},
		{"the own object in another's bucket", state{ownership: on, object: object(canned("private", bobID))}, "bob", get, yes},
		{"the own object in another's bucket where ACLs are off", state{object: object(canned("private", bobID))}, "bob", get, no},
		{"the bucket policy grants access to another account's object", state{ownership: on, policy: everybodyReads, object: object(canned("private", bobID))}, "anybody", get, no},
		{"the bucket policy grants access to its owner's object", state{ownership: on, policy: everybodyReads, object: object(canned("private", amyID))}, "anybody", get, yes},
		{"the bucket policy denies another account's object", state{ownership: on, policy: nobodyReads, object: object(canned("private", bobID))}, "bob", get, policy.ExplicitDeny},
		{"an anonymous uploader's object", state{ownership: on, object: object(canned("private", auth.AnonymousID))}, "amy", get, no},
		{"an anonymous uploader's object, other anonymous callers", state{ownership: on, object: object(canned("private", auth.AnonymousID))}, "anybody", get, no},

		{"before the record is read", state{ownership: on, object: &record{unread: true}}, "anybody", get, policy.Undecided},
		{"before the record is read, where the bucket decides", state{ownership: on, object: &record{unread: true}}, "amy", put, yes},
		{"before the record is read, where ACLs are off", state{object: &record{unread: true}}, "anybody", get, no},
		{"before the record is read, and it is denied", state{ownership: on, policy: nobodyReads, object: &record{unread: true}}, "amy", get, policy.ExplicitDeny},

		{"public ACLs are ignored, the object's", state{ownership: on, block: ignore, object: object(canned("public-read", amyID))}, "anybody", get, no},
		{"public ACLs are ignored, the bucket's", state{ownership: on, block: ignore, acl: canned("public-read", amyID)}, "bob", list, no},
		{"public ACLs are ignored in the whole account", state{ownership: on, account: ignore, object: object(canned("public-read", amyID))}, "anybody", get, no},
		{"public ACLs are ignored, and one account is named", state{ownership: on, block: ignore, object: object(toBob(bucket.Read))}, "bob", get, yes},

		{"a public policy", state{policy: everybodyReads}, "anybody", get, yes},
		{"a public policy is restricted", state{policy: everybodyReads, block: restrict}, "anybody", get, no},
		{"a public policy is restricted, other accounts", state{policy: everybodyReads, block: restrict}, "bob", get, no},
		{"a public policy is restricted, the own account", state{policy: everybodyReads, block: restrict}, "amy's user who may nothing", get, yes},
		{"a public policy is restricted in the whole account", state{policy: everybodyReads, account: restrict}, "anybody", get, no},
		{"a policy for one account is not restricted", state{policy: bobReads, block: restrict}, "bob", get, yes},
	} {
		config := (*bucket.Config)(nil).With(bucket.OwnershipDocument, c.state.ownership.Encode()).With(bucket.PublicAccessBlockDocument, c.state.block.Encode())
		if c.state.acl != nil {
			config = config.With(bucket.ACLDocument, c.state.acl.Encode())
		}
		if c.state.policy != "" {
			config = config.With(bucket.PolicyDocument, bucket.EncodePolicy(c.state.policy, nil))
		}
		r := &auth.AccessRequest{
			Action: c.action, Resource: auth.Resource{ARN: "arn:aws:s3:::b/k", Owner: amyID}, Bucket: &bucket.Bucket{ID: 1, Name: "b", Owner: amyID, Config: config}, Keys: noKeys{},
		}
		if c.action == list {
			r.Resource.ARN = "arn:aws:s3:::b"
		}
		if c.state.object != nil {
			r.Object = *c.state.object
		}
		if got := auth.EvaluateBucket(r, principal(t, c.who), accounts{amyID: c.state.account}).Outcome; got != c.want {
			t.Errorf("%s: %s requests %s: got %v, want %v", c.name, c.who, c.action, got, c.want)
		}
	}
}

func TestPrivateBucketDecisionDoesNotAllocate(t *testing.T) {
	r := &auth.AccessRequest{
		Action: "s3:PutObject", Resource: auth.Resource{ARN: "arn:aws:s3:::b/k", Owner: amyID}, Bucket: &bucket.Bucket{ID: 1, Name: "b", Owner: amyID}, Keys: noKeys{},
	}
	amy, all := principal(t, "amy"), accounts{}
	if n := testing.AllocsPerRun(100, func() { auth.EvaluateBucket(r, amy, all) }); n > 0 {
		t.Errorf("a decision allocates %v times, want 0", n)
	}
}
