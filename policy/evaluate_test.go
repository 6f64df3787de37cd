package policy

import (
	"fmt"
	"strings"
	"testing"
)

// The expected results of these cases were derived by a model from the documentation page cited
// above each group.

const (
	pageLogic    = guide + "reference_policies_evaluation-logic_policy-eval-denyallow.html"
	pageAccounts = guide + "reference_policies_evaluation-logic-cross-account.html"
	pageNot      = guide + "reference_policies_elements_notprincipal.html"
	pageBoundary = guide + "access_policies_boundaries.html"
	pageSession  = guide + "access_policies.html#policies_session"
	pageBucket   = "https://docs.aws.amazon.com/AmazonS3/latest/userguide/access-control-auth-workflow-bucket-operation.html"
	pageRootKeep = "https://docs.aws.amazon.com/AmazonS3/latest/API/API_DeleteBucketPolicy.html"
	pageUniqueID = guide + "reference_identifiers.html#identifiers-unique-ids"
)

// people returns the named test principal.
func people(name string) *Principal {
	const sts = "arn:aws:sts::" + accountA + ":"
	switch name {
	case "nobody":
		return &Principal{}
	case "root":
		return &Principal{Type: Root, Account: accountA, CanonicalID: canonical, ARN: "arn:aws:iam::" + accountA + ":root", UserID: accountA}
	case "session": // session s1 of the role reader
		return &Principal{Type: AssumedRole, Account: accountA, CanonicalID: canonical, ARN: sts + "assumed-role/reader/s1",
			Issuer: "arn:aws:iam::" + accountA + ":role/reader", UniqueID: "AROAREADREADREADREAD", UserID: "AROAREADREADREADREAD:s1"}
	case "federated": // federated user f1, created by ann
		return &Principal{Type: FederatedUser, Account: accountA, CanonicalID: canonical, ARN: sts + "federated-user/f1",
			Issuer: "arn:aws:iam::" + accountA + ":user/ann", UniqueID: "AIDAANNANNANNANNANNA", UserID: accountA + ":f1"}
	case "federated root":
		return &Principal{Type: FederatedUser, Account: accountA, CanonicalID: canonical, ARN: sts + "federated-user/f2",
			Issuer: "arn:aws:iam::" + accountA + ":root", UserID: accountA + ":f2"}
	case "google":
		return &Principal{Type: WebIdentity, ARN: "accounts.google.com"}
	case "logging":
		return &Principal{Type: Service, ARN: "logging.s3.amazonaws.com"}
	}
	return person(name)
}

// named maps the test principals to their Principal elements.
var named = map[string]string{
	"everybody": `"*"`,
	"AWS *":     `{"AWS":"*"}`,
	"account":   `{"AWS":"` + accountA + `"}`,
	"root ARN":  `{"AWS":"arn:aws:iam::` + accountA + `:root"}`,
	"canonical": `{"CanonicalUser":"` + canonical + `"}`,
	"other":     `{"AWS":["999999999999","arn:aws:iam::999999999999:user/ann"]}`,
	"ann":       `{"AWS":"arn:aws:iam::` + accountA + `:user/ann"}`,
	"ann's id":  `{"AWS":"AIDAANNANNANNANNANNA"}`,
	"role":      `{"AWS":"arn:aws:iam::` + accountA + `:role/reader"}`,
	"role's id": `{"AWS":"AROAREADREADREADREAD"}`,
	"session":   `{"AWS":"arn:aws:sts::` + accountA + `:assumed-role/reader/s1"}`,
	"session 2": `{"AWS":"arn:aws:sts::` + accountA + `:assumed-role/reader/s2"}`,
	"federated": `{"AWS":"arn:aws:sts::` + accountA + `:federated-user/f1"}`,
	"google":    `{"Federated":"accounts.google.com"}`,
	"logging":   `{"Service":"logging.s3.amazonaws.com"}`,

	"google as a service":   `{"Service":"accounts.google.com"}`,
	"logging as a provider": `{"Federated":"logging.s3.amazonaws.com"}`,

	"ann and account":           `{"AWS":["arn:aws:iam::` + accountA + `:user/ann","` + accountA + `"]}`,
	"session and account":       `{"AWS":["arn:aws:sts::` + accountA + `:assumed-role/reader/s1","` + accountA + `"]}`,
	"session, role and account": `{"AWS":["arn:aws:sts::` + accountA + `:assumed-role/reader/s1","arn:aws:iam::` + accountA + `:role/reader","` + accountA + `"]}`,
}

// decisionCase describes a request to read an object in bucket b. Each policy is given as a
// keyword: "" (no policy), "allow", "deny", or "else" (the policy allows only other requests).
type decisionCase struct {
	who string
	// bucket is the principal that the bucket policy allows. With the prefix "deny", the policy
	// denies that principal, and with "deny not", it denies all other principals.
	bucket   string
	identity string
	boundary string
	session  string
	want     Outcome
	by       Source
}

var sameAccount = []struct {
	source string
	cases  []decisionCase
}{
	{pageLogic, []decisionCase{
		{"ann", "", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "", "else", "", "", ImplicitDeny, IdentityBased},
		{"ann", "", "allow", "", "", Allowed, IdentityBased},
		{"ann", "", "deny", "", "", ExplicitDeny, IdentityBased},
		{"ann", "", "allow deny", "", "", ExplicitDeny, IdentityBased},
		{"ann", "ann", "deny", "", "", ExplicitDeny, IdentityBased},
		{"ann", "deny ann", "allow", "", "", ExplicitDeny, ResourceBased},
		{"ann", "deny other", "allow", "", "", Allowed, IdentityBased},
		{"ann", "deny everybody", "allow", "", "", ExplicitDeny, ResourceBased},
		{"ann", "other", "else", "", "", ImplicitDeny, IdentityBased},
		{"ann", "other", "allow", "", "", Allowed, IdentityBased},
		{"root", "", "", "", "", Allowed, NoPolicy},
		{"root", "other", "", "", "", Allowed, NoPolicy},
		{"root", "deny everybody", "", "", "", ExplicitDeny, ResourceBased},
		{"root", "deny root ARN", "", "", "", ExplicitDeny, ResourceBased},
		{"root", "deny ann", "", "", "", Allowed, NoPolicy},
		{"nobody", "", "", "", "", ImplicitDeny, ResourceBased},
		{"session", "", "allow", "", "", Allowed, IdentityBased},
		{"session", "", "else", "", "", ImplicitDeny, IdentityBased},
		{"session", "deny role", "allow", "", "", ExplicitDeny, ResourceBased},
		{"session", "deny session", "allow", "", "", ExplicitDeny, ResourceBased},
		{"session", "deny session 2", "allow", "", "", Allowed, IdentityBased},
		{"federated", "deny ann", "allow", "", "allow", ExplicitDeny, ResourceBased},
		{"ann", "deny account", "allow", "", "", ExplicitDeny, ResourceBased},
	}},
	// These cases follow AWS's table "Resource-based policies and implicit denies in other policy
	// types (same account)".
	{pageLogic + "#policy-eval-principal-types", []decisionCase{
		{"ann", "ann", "else", "", "", Allowed, ResourceBased},
		{"ann", "ann", "else", "else", "", Allowed, ResourceBased},
		{"ann", "ann", "", "else", "", Allowed, ResourceBased},
		{"session", "role", "else", "", "", Allowed, ResourceBased},
		{"session", "role", "else", "else", "", ImplicitDeny, BoundaryPolicy},
		{"session", "role", "else", "", "else", ImplicitDeny, SessionPolicy},
		{"session", "role", "else", "allow", "allow", Allowed, ResourceBased},
		{"session", "role", "else", "else", "allow", ImplicitDeny, BoundaryPolicy},
		{"session", "session", "else", "else", "else", Allowed, ResourceBased},
		{"session", "session", "", "", "else", Allowed, ResourceBased},
		{"session", "session 2", "else", "", "", ImplicitDeny, IdentityBased},
		{"federated", "ann", "else", "", "", ImplicitDeny, SessionPolicy},
		{"federated", "ann", "else", "else", "else", ImplicitDeny, BoundaryPolicy},
		{"federated", "ann", "else", "allow", "else", ImplicitDeny, SessionPolicy},
		{"federated", "ann", "else", "", "allow", Allowed, ResourceBased},
		{"federated", "federated", "else", "else", "else", Allowed, ResourceBased},
		{"federated", "federated", "", "", "", Allowed, ResourceBased},
		{"root", "root ARN", "", "", "", Allowed, NoPolicy},
		{"logging", "logging", "", "", "", Allowed, ResourceBased},
		{"logging", "ann", "", "", "", ImplicitDeny, ResourceBased},
	}},
	{pageBoundary, []decisionCase{
		{"ann", "", "allow", "allow", "", Allowed, IdentityBased},
		{"ann", "", "allow", "else", "", ImplicitDeny, BoundaryPolicy},
		{"ann", "", "allow", "deny", "", ExplicitDeny, BoundaryPolicy},
		{"ann", "", "else", "allow", "", ImplicitDeny, IdentityBased},
		{"ann", "", "", "allow", "", ImplicitDeny, IdentityBased},
		{"ann", "ann", "", "deny", "", ExplicitDeny, BoundaryPolicy},
		{"ann", "account", "else", "allow", "", ImplicitDeny, IdentityBased},
		{"ann", "account", "allow", "else", "", ImplicitDeny, BoundaryPolicy},
		{"session", "", "allow", "else", "", ImplicitDeny, BoundaryPolicy},
		{"session", "", "allow", "allow", "", Allowed, IdentityBased},
	}},
	{pageSession, []decisionCase{
		{"session", "", "allow", "", "allow", Allowed, IdentityBased},
		{"session", "", "allow", "", "else", ImplicitDeny, SessionPolicy},
		{"session", "", "else", "", "allow", ImplicitDeny, IdentityBased},
		{"session", "", "allow", "", "deny", ExplicitDeny, SessionPolicy},
		{"session", "session", "allow", "", "deny", ExplicitDeny, SessionPolicy},
		{"session", "", "allow", "allow", "allow", Allowed, IdentityBased},
		{"session", "", "allow", "else", "allow", ImplicitDeny, BoundaryPolicy},
		{"federated", "", "allow", "", "allow", Allowed, IdentityBased},
		{"federated", "", "allow", "", "", ImplicitDeny, SessionPolicy},
		{"federated", "", "allow", "", "else", ImplicitDeny, SessionPolicy},
		{"federated", "", "else", "", "allow", ImplicitDeny, IdentityBased},
		{"federated", "", "", "", "allow", ImplicitDeny, IdentityBased},
		{"federated root", "", "", "", "allow", Allowed, NoPolicy},
		{"federated root", "", "", "", "else", ImplicitDeny, SessionPolicy},
		{"federated root", "", "", "", "", ImplicitDeny, SessionPolicy},
		{"root", "", "", "", "allow", Allowed, NoPolicy},
		{"root", "", "", "", "else", ImplicitDeny, SessionPolicy},
		{"root", "", "", "else", "", ImplicitDeny, BoundaryPolicy},
		{"ann", "ann", "", "", "allow", Allowed, ResourceBased},
		{"ann", "ann", "", "", "else", ImplicitDeny, IdentityBased},
		{"ann", "ann", "allow", "", "else", ImplicitDeny, SessionPolicy},
	}},
	{pagePrincipal, []decisionCase{
		{"nobody", "everybody", "", "", "", Allowed, ResourceBased},
		{"nobody", "AWS *", "", "", "", Allowed, ResourceBased},
		{"nobody", "account", "", "", "", ImplicitDeny, ResourceBased},
		{"nobody", "ann", "", "", "", ImplicitDeny, ResourceBased},
		{"nobody", "canonical", "", "", "", ImplicitDeny, ResourceBased},
		{"ann", "everybody", "", "", "", Allowed, ResourceBased},
		{"ann", "AWS *", "", "else", "", Allowed, ResourceBased},
		{"session", "everybody", "", "else", "else", Allowed, ResourceBased},
		{"ann", "account", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "root ARN", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "canonical", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "account", "allow", "", "", Allowed, IdentityBased},
		{"session", "account", "", "", "", ImplicitDeny, IdentityBased},
		{"bob", "ann", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "role", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "federated", "", "", "", ImplicitDeny, IdentityBased},
	}},
	{pageUniqueID, []decisionCase{
		{"ann", "ann's id", "", "", "", Allowed, ResourceBased},
		{"session", "role's id", "", "", "", Allowed, ResourceBased},
		{"session", "role's id", "", "else", "", ImplicitDeny, BoundaryPolicy},
		{"ann", "role's id", "", "", "", ImplicitDeny, IdentityBased},
		{"federated", "ann's id", "", "", "allow", Allowed, ResourceBased},
	}},
	{pageNot, []decisionCase{
		{"ann", "deny not ann and account", "allow", "", "", Allowed, IdentityBased},
		{"ann", "deny not ann", "allow", "", "", ExplicitDeny, ResourceBased},
		{"ann", "deny not account", "allow", "", "", ExplicitDeny, ResourceBased},
		{"bob", "deny not ann and account", "allow", "", "", ExplicitDeny, ResourceBased},
		{"session", "deny not session, role and account", "allow", "", "", Allowed, IdentityBased},
		{"session", "deny not session and account", "allow", "", "", ExplicitDeny, ResourceBased},
		{"session", "deny not role", "allow", "", "", ExplicitDeny, ResourceBased},
		{"root", "deny not account", "", "", "", Allowed, NoPolicy},
		{"root", "deny not ann", "", "", "", ExplicitDeny, ResourceBased},
		{"nobody", "deny not account", "", "", "", ExplicitDeny, ResourceBased},
		{"ann", "deny not everybody", "allow", "", "", Allowed, IdentityBased},
	}},
	{pageBoundary + "#access_policies_boundaries-eval-logic", []decisionCase{
		{"ann", "deny not ann and account", "allow", "allow", "", ExplicitDeny, ResourceBased},
		{"session", "deny not session, role and account", "allow", "allow", "", ExplicitDeny, ResourceBased},
	}},
}

// otherAccount lists the cases in which the bucket and the principal belong to different accounts.
var otherAccount = []struct {
	source string
	cases  []decisionCase
}{
	{pageAccounts, []decisionCase{
		{"ann", "", "allow", "", "", ImplicitDeny, ResourceBased},
		{"ann", "ann", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "ann", "else", "", "", ImplicitDeny, IdentityBased},
		{"ann", "ann", "allow", "", "", Allowed, IdentityBased},
		{"ann", "account", "allow", "", "", Allowed, IdentityBased},
		{"ann", "root ARN", "allow", "", "", Allowed, IdentityBased},
		{"ann", "canonical", "allow", "", "", Allowed, IdentityBased},
		{"ann", "account", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "everybody", "", "", "", ImplicitDeny, IdentityBased},
		{"ann", "everybody", "allow", "", "", Allowed, IdentityBased},
		{"ann", "other", "allow", "", "", ImplicitDeny, ResourceBased},
		{"ann", "ann", "allow", "else", "", ImplicitDeny, BoundaryPolicy},
		{"ann", "ann", "allow", "allow", "", Allowed, IdentityBased},
		{"ann", "deny ann", "allow", "", "", ExplicitDeny, ResourceBased},
		{"ann", "ann", "deny", "", "", ExplicitDeny, IdentityBased},
		{"session", "session", "allow", "", "", Allowed, IdentityBased},
		{"session", "role", "allow", "", "", Allowed, IdentityBased},
		{"session", "account", "allow", "", "", Allowed, IdentityBased},
		{"session", "session", "", "", "", ImplicitDeny, IdentityBased},
		{"session", "session", "allow", "", "else", ImplicitDeny, SessionPolicy},
		{"session", "role", "allow", "else", "", ImplicitDeny, BoundaryPolicy},
		{"federated", "federated", "allow", "", "allow", Allowed, IdentityBased},
		{"federated", "federated", "allow", "", "", ImplicitDeny, SessionPolicy},
		{"federated", "ann", "allow", "", "allow", Allowed, IdentityBased},
	}},
	{pageBucket, []decisionCase{
		{"root", "", "", "", "", ImplicitDeny, ResourceBased},
		{"root", "account", "", "", "", Allowed, ResourceBased},
		{"root", "root ARN", "", "", "", Allowed, ResourceBased},
		{"root", "canonical", "", "", "", Allowed, ResourceBased},
		{"root", "everybody", "", "", "", Allowed, ResourceBased},
		{"root", "ann", "", "", "", ImplicitDeny, ResourceBased},
		{"root", "deny account", "", "", "", ExplicitDeny, ResourceBased},
		{"root", "account", "", "", "allow", Allowed, ResourceBased},
		{"root", "account", "", "", "else", ImplicitDeny, SessionPolicy},
	}},
}

// some returns the policies that a decisionCase keyword, such as "allow", stands for.
func some(t *testing.T, kind Kind, words string) []*Policy {
	body := map[string]string{
		"":           "",
		"allow":      `"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"`,
		"else":       `"Effect":"Allow","Action":"s3:PutObject","Resource":"*"},{"Effect":"Allow","Action":"*","Resource":"arn:aws:s3:::c/*"`,
		"deny":       `"Effect":"Deny","Action":"s3:Get*","Resource":"*"`,
		"allow deny": `"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","Action":"s3:Get*","Resource":"*"`,
	}[words]
	if body == "" {
		return nil
	}
	p, err := Parse(kind, statementOf(body))
	if err != nil {
		t.Fatal(err)
	}
	return []*Policy{p}
}

func bucketPolicy(t *testing.T, whom string) *Policy {
	if whom == "" {
		return nil
	}
	effect, element := "Allow", "Principal"
	if rest, ok := cutWord(whom, "deny"); ok {
		effect, whom = "Deny", rest
	}
	if rest, ok := cutWord(whom, "not"); ok {
		element, whom = "NotPrincipal", rest
	}
	if named[whom] == "" {
		t.Fatalf("unknown test principal %q", whom)
	}
	p, err := ParseBucket("b", statementOf(fmt.Sprintf(`"Effect":%q,%q:%s,"Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"`, effect, element, named[whom])))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func cutWord(s, word string) (string, bool) {
	if len(s) > len(word) && s[:len(word)+1] == word+" " {
		return s[len(word)+1:], true
	}
	return s, false
}

func TestPoliciesTogetherDecideAsDocumented(t *testing.T) {
	check := func(c decisionCase, owner, source string) {
		p := people(c.who)
		p.Identity, p.Session = some(t, UserInline, c.identity), some(t, Session, c.session)
		if b := some(t, Managed, c.boundary); b != nil {
			p.Boundary = b[0]
		}
		r := &Request{Principal: p, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Owner: owner, Policy: bucketPolicy(t, c.bucket)}
		got := Evaluate(r)
		if got.Outcome != c.want || got.Source != c.by {
			t.Errorf("%+v, owner %s: got %v by %v (%s)", c, owner, got.Outcome, got.Source, source)
		}
		if decided := got.Outcome != ImplicitDeny && got.Source != NoPolicy; decided != (got.Policy != nil) {
			t.Errorf("%+v: the policy that decided is %v", c, got.Policy)
		}
		if slow := slowEvaluate(r, nil); slow != c.want {
			t.Errorf("%+v, owner %s: the reference evaluator returned %v (%s)", c, owner, slow, source)
		}
	}
	for _, group := range sameAccount {
		for _, c := range group.cases {
			check(c, accountA, group.source)
		}
	}
	for _, group := range otherAccount {
		for _, c := range group.cases {
			check(c, accountB, group.source)
		}
	}
}

// scene is a set of policies with expected decisions.
type scene struct {
	name, source string
	who          string
	identity     string
	bucket       string // policy of bucket b
	keys         someKeys
	cases        []ask
}

type ask struct {
	action, resource string
	want             Outcome
}

var scenes = []scene{
	{
		name: "a user sees and fills only the own folder", source: pageOperators + "#Conditions_String", who: "ann",
		identity: `"Effect":"Allow","Action":["s3:ListAllMyBuckets","s3:GetBucketLocation"],"Resource":"arn:aws:s3:::*"},
			{"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::b","Condition":{"StringLike":{"s3:prefix":["","home/","home/${aws:username}/*"]}}},
			{"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::b/home/${aws:username}","arn:aws:s3:::b/home/${aws:username}/*"]`,
		keys: someKeys{"s3:prefix": has("home/ann/x")},
		cases: []ask{
			{"s3:ListAllMyBuckets", "arn:aws:s3:::*", Allowed},
			{"s3:GetBucketLocation", "arn:aws:s3:::any", Allowed},
			{"s3:ListBucket", "arn:aws:s3:::b", Allowed},
			{"s3:ListBucket", "arn:aws:s3:::c", ImplicitDeny},
			{"s3:ListBucketVersions", "arn:aws:s3:::b", ImplicitDeny},
			{"s3:GetObject", "arn:aws:s3:::b/home/ann/k", Allowed},
			{"s3:DeleteObject", "arn:aws:s3:::b/home/ann", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/home/anna/k", ImplicitDeny},
			{"s3:GetObject", "arn:aws:s3:::b/home/bob/k", ImplicitDeny},
			{"iam:GetUser", "arn:aws:iam::" + accountA + ":user/ann", ImplicitDeny},
		},
	},
	{
		name: "another folder is not listed", source: pageOperators + "#Conditions_String", who: "ann",
		identity: `"Effect":"Allow","Action":"s3:ListBucket","Resource":"arn:aws:s3:::b","Condition":{"StringLike":{"s3:prefix":["","home/${aws:username}/*"]}}`,
		keys:     someKeys{"s3:prefix": has("home/bob/x")},
		cases:    []ask{{"s3:ListBucket", "arn:aws:s3:::b", ImplicitDeny}},
	},
	{
		name: "logs are denied although everything of a bucket is allowed", source: guide + "reference_policies_evaluation-logic_policy-eval-basics.html", who: "ann",
		identity: `"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*","arn:aws:s3:::b-logs/*"]},
			{"Effect":"Deny","Action":"s3:*","Resource":"arn:aws:s3:::*log*"`,
		bucket: `"Effect":"Allow","Principal":{"AWS":"arn:aws:iam::111122223333:user/ann"},"Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]`,
		cases: []ask{
			{"s3:PutObject", "arn:aws:s3:::b/k", Allowed},
			{"s3:PutObject", "arn:aws:s3:::b-logs/k", ExplicitDeny},
			{"s3:PutObject", "arn:aws:s3:::b/catalog", ExplicitDeny},
			{"s3:DeleteBucket", "arn:aws:s3:::b", Allowed},
			{"s3:DeleteBucket", "arn:aws:s3:::c", ImplicitDeny},
		},
	},
	{
		name: "get and list, but no reports", source: guide + "reference_policies_evaluation-logic_AccessPolicyLanguage_Interplay.html", who: "ann",
		identity: `"Effect":"Allow","Action":["iam:Get*","iam:List*"],"Resource":"*"},{"Effect":"Deny","Action":"iam:*Report","Resource":"*"`,
		cases: []ask{
			{"iam:GetUser", "arn:aws:iam::111122223333:user/ann", Allowed},
			{"iam:ListUsers", "arn:aws:iam::111122223333:user/", Allowed},
			{"iam:GetCredentialReport", "arn:aws:iam::111122223333:*", ExplicitDeny},
			{"iam:GenerateCredentialReport", "arn:aws:iam::111122223333:*", ExplicitDeny},
			{"iam:CreatePolicy", "arn:aws:iam::111122223333:policy/p", ImplicitDeny},
		},
	},
	{
		name: "everything but one service", source: guide + "reference_policies_elements_notaction.html", who: "ann",
		identity: `"Effect":"Allow","NotAction":"iam:*","Resource":"*"`,
		cases: []ask{
			{"s3:DeleteBucket", "arn:aws:s3:::b", Allowed},
			{"sts:GetCallerIdentity", "*", Allowed},
			{"iam:GetUser", "arn:aws:iam::111122223333:user/ann", ImplicitDeny},
			{"admin:RemoveNode", storeARN, ImplicitDeny},
		},
	},
	{
		name: "everything, the store too, but one service", source: guide + "reference_policies_elements_notaction.html", who: "ann",
		identity: `"Effect":"Allow","Action":"*","Resource":"*"},{"Effect":"Deny","NotAction":"s3:*","Resource":"*"`,
		cases: []ask{
			{"s3:DeleteBucket", "arn:aws:s3:::b", Allowed},
			{"admin:RemoveNode", storeARN, ExplicitDeny},
		},
	},
	{
		name: "nothing outside one folder", source: guide + "reference_policies_elements_notresource.html", who: "ann",
		identity: `"Effect":"Allow","Action":"s3:*","Resource":"*"},{"Effect":"Deny","Action":"s3:*","NotResource":["arn:aws:s3:::b/Payroll","arn:aws:s3:::b/Payroll/*"]`,
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/Payroll/may", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/payroll/may", ExplicitDeny},
			{"s3:GetObject", "arn:aws:s3:::c/k", ExplicitDeny},
			{"s3:ListBucket", "arn:aws:s3:::b", ExplicitDeny},
		},
	},
	{
		name: "wildcards reach over slashes", source: pageResource, who: "ann",
		identity: `"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*/test/*"`,
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/1/test/object.jpg", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/1/2/test/3/object.jpg", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/1///test///object.jpg", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b//test/object.jpg", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/1/test/", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/1-test/object.jpg", ImplicitDeny},
			{"s3:GetObject", "arn:aws:s3:::b/test/object.jpg", ImplicitDeny},
			{"s3:GetObject", "arn:aws:s3:::b/1/2/test.jpg", ImplicitDeny},
			{"s3:GetObject", "arn:aws:s3:::b/a:b/test/c:d", Allowed},
		},
	},
	{
		name: "a folder is public", source: "https://docs.aws.amazon.com/AmazonS3/latest/userguide/example-bucket-policies.html", who: "nobody",
		bucket: `"Effect":"Allow","Principal":"*","Action":["s3:GetObject","s3:GetObjectVersion"],"Resource":"arn:aws:s3:::b/public/*"`,
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/public/k", Allowed},
			{"s3:GetObjectVersion", "arn:aws:s3:::b/public/k", Allowed},
			{"s3:GetObject", "arn:aws:s3:::b/private/k", ImplicitDeny},
			{"s3:PutObject", "arn:aws:s3:::b/public/k", ImplicitDeny},
			{"s3:ListBucket", "arn:aws:s3:::b", ImplicitDeny},
		},
	},
	{
		name: "a certain network only, and encrypted", source: "https://docs.aws.amazon.com/AmazonS3/latest/userguide/example-bucket-policies.html", who: "nobody",
		bucket: `"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]},
			{"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"],"Condition":{"NotIpAddress":{"aws:SourceIp":"192.0.2.0/24"}}},
			{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::b/*","Condition":{"Null":{"s3:x-amz-server-side-encryption":"true"}}`,
		keys: someKeys{"aws:SourceIp": has("192.0.2.9")},
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/k", Allowed},
			{"s3:PutObject", "arn:aws:s3:::b/k", ExplicitDeny},
		},
	},
	{
		name: "from elsewhere", source: "https://docs.aws.amazon.com/AmazonS3/latest/userguide/example-bucket-policies.html", who: "root",
		bucket: `"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"],"Condition":{"NotIpAddress":{"aws:SourceIp":"192.0.2.0/24"}}`,
		keys:   someKeys{"aws:SourceIp": has("198.51.100.9")},
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/k", ExplicitDeny},
			{"s3:DeleteBucket", "arn:aws:s3:::b", ExplicitDeny},
		},
	},
	{
		name: "the root user can always mend a bucket policy", source: pageRootKeep, who: "root",
		bucket: `"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]`,
		cases: []ask{
			{"s3:GetBucketPolicy", "arn:aws:s3:::b", Allowed},
			{"s3:PutBucketPolicy", "arn:aws:s3:::b", Allowed},
			{"s3:DeleteBucketPolicy", "arn:aws:s3:::b", Allowed},
			{"s3:GetBucketAcl", "arn:aws:s3:::b", ExplicitDeny},
		},
	},
	{
		name: "a user cannot", source: pageRootKeep, who: "ann",
		identity: `"Effect":"Allow","Action":"*","Resource":"*"`,
		bucket:   `"Effect":"Deny","Principal":"*","Action":"s3:*","Resource":["arn:aws:s3:::b","arn:aws:s3:::b/*"]`,
		cases:    []ask{{"s3:DeleteBucketPolicy", "arn:aws:s3:::b", ExplicitDeny}},
	},
	{
		name:   "a team has its own bucket, and other users have the common one",
		source: pageVariables + "#policy-vars-default-values", who: "ann",
		identity: `"Effect":"Allow","Action":"s3:*","Resource":["arn:aws:s3:::b-${aws:PrincipalTag/team, 'company-wide'}","arn:aws:s3:::c-${aws:PrincipalTag/none, 'company-wide'}"]`,
		cases: []ask{
			{"s3:ListBucket", "arn:aws:s3:::b-blue", Allowed},
			{"s3:ListBucket", "arn:aws:s3:::b-company-wide", ImplicitDeny},
			{"s3:ListBucket", "arn:aws:s3:::c-company-wide", Allowed},
		},
	},
	{
		name: "a variable without a value matches no resource", source: pageVariables + "#policy-vars-no-value", who: "session",
		identity: `"Effect":"Allow","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*${aws:username}"},
			{"Effect":"Allow","Action":"s3:PutObject","NotResource":"arn:aws:s3:::b/*${aws:username}"`,
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/k", ImplicitDeny},
			{"s3:PutObject", "arn:aws:s3:::b/k", Allowed},
		},
	},
	{
		name: "only own keys", source: pageVariables, who: "ann",
		identity: `"Effect":"Allow","Action":"iam:*AccessKey*","Resource":"arn:aws:iam::111122223333:user/${aws:username}"`,
		cases: []ask{
			{"iam:CreateAccessKey", "arn:aws:iam::111122223333:user/ann", Allowed},
			{"iam:ListAccessKeys", "arn:aws:iam::111122223333:user/ann", Allowed},
			{"iam:CreateAccessKey", "arn:aws:iam::111122223333:user/bob", ImplicitDeny},
			{"iam:CreateUser", "arn:aws:iam::111122223333:user/ann", ImplicitDeny},
		},
	},
	{
		name: "the operator of the store is no matter of S3", source: pageAction, who: "ann",
		identity: `"Effect":"Allow","Action":["s3:*","iam:*","admin:Get*"],"Resource":"*"`,
		cases: []ask{
			{"admin:GetUsage", storeARN, Allowed},
			{"admin:RemoveNode", storeARN, ImplicitDeny},
			{"s3:RemoveNode", "*", ImplicitDeny},
			{"", "*", ImplicitDeny},
			{"s3:*", "*", ImplicitDeny},
		},
	},
	{
		name: "writes require the right ACL", source: "https://docs.aws.amazon.com/AmazonS3/latest/userguide/amazon-s3-policy-keys.html", who: "ann",
		identity: `"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::b/*","Condition":{"StringEquals":{"s3:x-amz-acl":"bucket-owner-full-control"},"Bool":{"aws:SecureTransport":"true"}}`,
		keys:     someKeys{"s3:x-amz-acl": has("bucket-owner-full-control"), "aws:SecureTransport": has("false")},
		cases:    []ask{{"s3:PutObject", "arn:aws:s3:::b/k", ImplicitDeny}},
	},
	{
		name:   "a service that acts for itself is identified as one",
		source: pageGlobalKeys + "#condition-keys-principalisawsservice", who: "logging",
		bucket: `"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":"arn:aws:s3:::b/*"},
			{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*","Condition":{"Bool":{"aws:PrincipalIsAWSService":"true"}}},
			{"Effect":"Deny","Principal":"*","Action":"s3:DeleteObject","Resource":"arn:aws:s3:::b/*","Condition":{"StringEquals":{"aws:PrincipalServiceName":"logging.s3.amazonaws.com"}}},
			{"Effect":"Deny","Principal":"*","Action":"s3:PutObjectAcl","Resource":"arn:aws:s3:::b/*","Condition":{"ForAnyValue:StringLike":{"aws:PrincipalServiceNamesList":"logging.*"}}},
			{"Effect":"Deny","Principal":"*","Action":"s3:PutObject","Resource":"arn:aws:s3:::b/*","Condition":{"BoolIfExists":{"aws:PrincipalIsAWSService":"false"}}`,
		cases: []ask{
			{"s3:GetObject", "arn:aws:s3:::b/k", ExplicitDeny},
			{"s3:DeleteObject", "arn:aws:s3:::b/k", ExplicitDeny},
			{"s3:PutObjectAcl", "arn:aws:s3:::b/k", ExplicitDeny},
			{"s3:PutObject", "arn:aws:s3:::b/k", Allowed},
		},
	},
	{
		name: "an anonymous caller is neither a service nor a non-service", source: pageGlobalKeys + "#condition-keys-principalisawsservice", who: "nobody",
		bucket: `"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*","Condition":{"Bool":{"aws:PrincipalIsAWSService":"false"}}`,
		cases:  []ask{{"s3:GetObject", "arn:aws:s3:::b/k", ImplicitDeny}},
	},
	{
		name: "both conditions hold", source: "https://docs.aws.amazon.com/AmazonS3/latest/userguide/amazon-s3-policy-keys.html", who: "ann",
		identity: `"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::b/*","Condition":{"StringEquals":{"s3:x-amz-acl":"bucket-owner-full-control"},"Bool":{"aws:SecureTransport":"true"}}`,
		keys:     someKeys{"s3:x-amz-acl": has("bucket-owner-full-control"), "aws:SecureTransport": has("true")},
		cases:    []ask{{"s3:PutObject", "arn:aws:s3:::b/k", Allowed}},
	},
}

func TestScenarios(t *testing.T) {
	for _, s := range scenes {
		p := people(s.who)
		r := &Request{Principal: p, Owner: accountA, Keys: s.keys}
		var err error
		if s.identity != "" {
			identity, e := Parse(Managed, statementOf(s.identity))
			p.Identity, err = []*Policy{identity}, e
		}
		if s.bucket != "" && err == nil {
			r.Policy, err = ParseBucket("b", statementOf(s.bucket))
		}
		if err != nil {
			t.Errorf("%s: %v", s.name, err)
			continue
		}
		for _, c := range s.cases {
			r.Action, r.Resource = c.action, c.resource
			if got := Evaluate(r); got.Outcome != c.want {
				t.Errorf("%s: %s on %s: got %v, want %v (%s)", s.name, c.action, c.resource, got.Outcome, c.want, s.source)
			}
		}
	}
}

// The trust policy must name the caller. If it names an account, that account's policies decide.
func TestTrustPoliciesControlAssumeRole(t *testing.T) {
	for _, c := range []struct {
		who, trusts, owner, identity string
		want                         Outcome
	}{
		{"ann", "ann", accountA, "", Allowed},
		{"ann", "account", accountA, "", ImplicitDeny},
		{"ann", "account", accountA, "allow", Allowed},
		{"ann", "other", accountA, "allow", ImplicitDeny},
		{"session", "role", accountA, "", Allowed},
		{"ann", "ann", accountB, "", ImplicitDeny},
		{"ann", "ann", accountB, "allow", Allowed},
		{"ann", "account", accountB, "allow", Allowed},
		{"root", "ann", accountA, "", ImplicitDeny},
		{"root", "account", accountA, "", Allowed},
		{"google", "google", accountA, "", Allowed},
		{"google", "ann", accountA, "", ImplicitDeny},
		{"nobody", "google", accountA, "", ImplicitDeny},
		{"google", "google as a service", accountA, "", ImplicitDeny},
		{"logging", "logging as a provider", accountA, "", ImplicitDeny},
	} {
		trust, err := Parse(Trust, statementOf(`"Effect":"Allow","Principal":`+named[c.trusts]+`,"Action":["sts:AssumeRole","sts:AssumeRoleWithWebIdentity"]`))
		if err != nil {
			t.Fatal(err)
		}
		p := people(c.who)
		if c.identity == "allow" {
			allow, err := Parse(Managed, statementOf(`"Effect":"Allow","Action":"sts:AssumeRole","Resource":"arn:aws:iam::*:role/r"`))
			if err != nil {
				t.Fatal(err)
			}
			p.Identity = []*Policy{allow}
		}
		r := &Request{Principal: p, Action: "sts:AssumeRole", Resource: "arn:aws:iam::" + c.owner + ":role/r", Owner: c.owner, Policy: trust}
		if got, slow := Evaluate(r), slowEvaluate(r, nil); got.Outcome != c.want || slow != c.want {
			t.Errorf("%+v: got %v, and %v from the reference evaluator", c, got.Outcome, slow)
		}
	}
}

func TestIncompleteRequestsAreDenied(t *testing.T) {
	all, err := Parse(Managed, statementOf(`"Effect":"Allow","Action":"*","Resource":"*"`))
	if err != nil {
		t.Fatal(err)
	}
	ann := person("ann")
	ann.Identity = []*Policy{all}
	good := Request{Principal: ann, Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Owner: accountA}
	if got := Evaluate(&good); got.Outcome != Allowed {
		t.Fatal("a valid request is denied:", got)
	}
	for name, spoil := range map[string]func(r *Request){
		"no owner":                           func(r *Request) { r.Owner = "" },
		"no resource":                        func(r *Request) { r.Resource = "" },
		"no owner, and no principal":         func(r *Request) { r.Owner, r.Principal = "", &Principal{Identity: ann.Identity} },
		"no principal":                       func(r *Request) { r.Principal = nil },
		"an unknown action":                  func(r *Request) { r.Action = "s3:GetObjects" },
		"an action in other case":            func(r *Request) { r.Action = "S3:getobject" },
		"an identity policy as the bucket's": func(r *Request) { r.Principal, r.Policy = &Principal{}, all },
		"a bucket policy as the user's": func(r *Request) {
			public, err := ParseBucket("b", bucketOf("s3:GetObject", "*"))
			if err != nil {
				t.Fatal(err)
			}
			r.Principal = person("bob")
			r.Principal.Identity = []*Policy{public}
		},
		"a role without a trust policy": func(r *Request) { r.Action, r.Resource = "sts:AssumeRole", "arn:aws:iam::"+accountA+":role/r" },
		"a role without a trust policy, for the root user": func(r *Request) {
			r.Principal, r.Action, r.Resource = people("root"), "sts:AssumeRole", "arn:aws:iam::"+accountA+":role/r"
		},
		"the policy of a bucket, for a session that may only read": func(r *Request) {
			r.Principal, r.Action, r.Resource = people("root"), "s3:PutBucketPolicy", "arn:aws:s3:::b"
			r.Principal.Session = some(t, Session, "allow")
		},
		"policies without a principal":   func(r *Request) { r.Principal = &Principal{Identity: ann.Identity} },
		"a root user without an account": func(r *Request) { r.Principal = &Principal{Type: Root} },
	} {
		r := good
		if spoil(&r); Evaluate(&r).Outcome != ImplicitDeny {
			t.Errorf("%s: got %v, want an implicit deny", name, Evaluate(&r))
		}
	}
}

// A bound policy follows a renamed user, and does not match a new user with the old name.
func TestBoundPolicyFollowsUniqueIDs(t *testing.T) {
	source := statementOf(`"Effect":"Allow","Principal":` + named["ann"] + `,"Action":"s3:GetObject","Resource":"arn:aws:s3:::b/*"`)
	loose, err := ParseBucket("b", source)
	if err != nil {
		t.Fatal(err)
	}
	bound, err := loose.Bind(func(arn string) string { return map[string]string{people("ann").ARN: people("ann").UniqueID}[arn] })
	if err != nil || bound.String() != source {
		t.Fatal(bound, err)
	}
	r := &Request{Principal: people("ann"), Action: "s3:GetObject", Resource: "arn:aws:s3:::b/k", Owner: accountA, Policy: bound}
	if got := Evaluate(r); got.Outcome != Allowed {
		t.Errorf("the user in the policy gets %v, want allowed", got.Outcome)
	}
	r.Principal.ARN += "-married"
	if got := Evaluate(r); got.Outcome != Allowed {
		t.Errorf("the renamed user gets %v, want allowed", got.Outcome)
	}
	shown := bound.Named(func(arn, id string) string { return arn + "-" + id })
	if want := strings.Replace(source, people("ann").ARN, people("ann").ARN+"-"+people("ann").UniqueID, 1); shown != want || shown == source {
		t.Errorf("after the rename, the policy is shown as %s, want the user's new ARN", shown)
	}
	r.Principal = people("ann")
	r.Principal.UniqueID = "AIDANEWNEWNEWNEWNEWN"
	if got := Evaluate(r); got.Outcome != ImplicitDeny {
		t.Errorf("a new user with the old name gets %v, want an implicit deny", got.Outcome)
	}
	if r.Policy = loose; Evaluate(r).Outcome != Allowed {
		t.Error("binding changed the policy that it was called on")
	}
	if _, err := loose.Bind(func(string) string { return "" }); err == nil {
		t.Error("a policy with an unknown principal is accepted")
	}
}
