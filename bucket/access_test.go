package bucket

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/policy"
)

const everybodyReads = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}]}`

func read(c *Config, p *policy.Principal) policy.Outcome {
	return policy.Evaluate(&policy.Request{Principal: p, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Owner: "111111111111", Policy: c.Policy()}).Outcome
}

func TestBucketWithoutSettingsIsPrivate(t *testing.T) {
	for name, c := range map[string]*Config{"without a configuration": nil, "with another one": (*Config)(nil).With("cors", []byte("x"))} {
		block, configured := c.PublicAccessBlock()
		if c.Ownership() != BucketOwnerEnforced || block != AllBlocked || !configured || c.Policy() != nil || c.PolicyIsPublic() || !c.ACL(alice).IsPrivate() {
			t.Errorf("%s: %v, %+v, %v, %v", name, c.Ownership(), block, c.Policy(), c.ACL(alice))
		}
	}
}

func TestAccessSettingsRoundTrip(t *testing.T) {
	var c *Config
	some := PublicAccessBlock{IgnorePublicACLs: true, RestrictPublicBuckets: true}
	open, _ := CannedACL("public-read", alice, alice)
	c = c.With(PublicAccessBlockDocument, some.Encode()).With(OwnershipDocument, ObjectWriter.Encode()).
		With(ACLDocument, open.Encode()).With(PolicyDocument, EncodePolicy(everybodyReads, nil))
	if block, ok := c.PublicAccessBlock(); block != some || !ok {
		t.Errorf("the public access block is %+v, %v; want the stored one", block, ok)
	}
	if c.Ownership() != ObjectWriter || !c.ACL(alice).IsPublic() || c.PolicyText(asPut) != everybodyReads || !c.PolicyIsPublic() {
		t.Errorf("%v, %v, %s", c.Ownership(), c.ACL(alice), c.PolicyText(asPut))
	}
	private := (*Config)(nil).With(PolicyDocument, EncodePolicy(strings.Replace(everybodyReads, `"*"`, `{"AWS":"111111111111"}`, 1), nil))
	if !c.Open() || !c.Shared() || private.Open() || !private.Shared() {
		t.Errorf("Open is %v for a public policy and %v for one account's; want true and false, and both shared", c.Open(), private.Open())
	}
	if got := read(c, &policy.Principal{}); got != policy.Allowed {
		t.Errorf("an anonymous read of a public bucket is %v, want allowed", got)
	}
	if block, ok := c.With(PublicAccessBlockDocument, Unblocked()).PublicAccessBlock(); ok || block != (PublicAccessBlock{}) {
		t.Errorf("after its deletion, the block is %+v, %v; want none", block, ok)
	}
	if o := c.With(OwnershipDocument, NoOwnership.Encode()).Ownership(); o != NoOwnership || !o.ACLs() {
		t.Errorf("after its deletion, the ownership is %v, want none", o)
	}
	if b := (PublicAccessBlock{}).Encode(); len(b) == 0 {
		t.Error("a block with all settings off is encoded as an empty document")
	}
}

func TestRecreatedPrincipalInheritsNoAccess(t *testing.T) {
	const ann = "arn:aws:iam::222222222222:user/ann"
	text := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` + ann + `"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}]}`
	c := (*Config)(nil).With(PolicyDocument, EncodePolicy(text, []Binding{{ann, "AIDAFIRST"}}))
	all, err := policy.Parse(policy.Managed, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"*","Resource":"*"}]}`)
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[string]policy.Outcome{"AIDAFIRST": policy.Allowed, "AIDASECOND": policy.ImplicitDeny} {
		p := &policy.Principal{Type: policy.User, Account: "222222222222", ARN: ann, UniqueID: id, Identity: []*policy.Policy{all}}
		if got := read(c, p); got != want {
			t.Errorf("%s: %v, want %v", id, got, want)
		}
	}
}

func TestUnreadableSettingsDenyAccess(t *testing.T) {
	broken := []byte{1, 2, 3}
	var c *Config
	for _, name := range []string{PolicyDocument, PublicAccessBlockDocument, OwnershipDocument, ACLDocument} {
		c = c.With(name, broken)
	}
	if block, _ := c.PublicAccessBlock(); block != AllBlocked || c.Ownership() != BucketOwnerEnforced || len(c.ACL(alice).Grants) > 0 {
		t.Errorf("%+v, %v, %v", block, c.Ownership(), c.ACL(alice))
	}
	for name, d := range map[string][]byte{"damaged": broken, "of words that are not known": EncodePolicy(`{"Statement":1}`, nil), "that binds nobody": EncodePolicy(
		`{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::222222222222:user/ann"},"Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"}]}`, nil)} {
		owner := &policy.Principal{Type: policy.Root, Account: "111111111111"}
		if got := read(c.With(PolicyDocument, d), owner); got != policy.ExplicitDeny {
			t.Errorf("a policy %s: got %v, want an explicit deny, because its statements are unknown", name, got)
		}
	}
}

func asPut(arn, _ string) string { return arn }
