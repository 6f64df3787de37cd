package declare

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/policy"
)

// stmt returns a policy statement as JSON. The elements are pairs of a name and its space-separated
// values. Resources are given without the ARN prefix.
func stmt(effect string, elements ...string) string {
	s := fmt.Sprintf(`{"Effect":%q`, effect)
	for i := 0; i < len(elements); i += 2 {
		name, values := elements[i], strings.Fields(elements[i+1])
		if name == "Condition" {
			s += `,"Condition":` + elements[i+1]
			continue
		}
		for j := range values {
			if strings.HasSuffix(name, "Resource") {
				values[j] = s3ARN + values[j]
			}
		}
		s += fmt.Sprintf(",%q:%s", name, toJSON(listOf(values), false))
	}
	return s + "}"
}

func policyText(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + "]}"
}

// allows evaluates a request such as "s3:GetObject bkt/k" for a user with one policy.
func allows(t *testing.T, u User, text, request string) bool {
	t.Helper()
	p, err := policy.Parse(policy.Managed, text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	action, resource, _ := strings.Cut(request, " ")
	resource = map[string]string{"s3:": s3ARN + resource, "iam": "arn:aws:iam::" + iamtest.Operator + ":user/x", "adm": "arn:ostraka:admin:::store",
		"sts": "arn:aws:iam::" + iamtest.Operator + ":federated-user/x"}[action[:3]]
	who := &policy.Principal{Type: policy.User, Account: iamtest.Operator, UserName: u.Name, UserID: "AIDA", Tags: u.Tags, Identity: []*policy.Policy{p}}
	return policy.Evaluate(&policy.Request{Principal: who, Action: action, Resource: resource, Owner: iamtest.Operator}).Outcome == policy.Allowed
}

func importedPolicy(t *testing.T, text string) *Imported {
	t.Helper()
	m, err := FromMinIO(zipped(t, map[string]string{"policies.json": `{"p":` + text + "}"}), "")
	if err != nil || len(m.State.Operator.Policies) != 1 {
		t.Fatalf("%s was not imported: %v %q", text, err, m.Notes)
	}
	return m
}

func TestImportAllowsNoMoreThanMinIO(t *testing.T) {
	all := stmt("Allow", "Action", "s3:*", "Resource", "*") + ","
	for _, c := range []struct{ statements, denied, allowed string }{
		{all + stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/p/*"), "s3:GetObjectVersion bkt/p/k,s3:GetObjectAttributes bkt/p/k", "s3:GetObjectVersion bkt/k"},
		{all + stmt("Deny", "Action", "s3:GetObjectVersion", "Resource", "bkt/*"), "s3:GetObject bkt/k", "s3:PutObject bkt/k"},
		{all + stmt("Deny", "Action", "s3:*Object", "Resource", "bkt/*"), "s3:DeleteObjectVersion bkt/k", "s3:ListBucket bkt"},
		{all + stmt("Deny", "Action", "s3:PutObjectTagging", "Resource", "bkt/*"), "s3:PutObjectVersionTagging bkt/k", "s3:PutObject bkt/k"},
		{all + stmt("Deny", "Action", "s3:*", "Resource", "bkt/*"), "s3:ListBucket bkt,s3:DeleteBucket bkt", "s3:ListBucket bkt2"},
		{all + stmt("Deny", "Action", "s3:ListBucket", "Resource", "b*/"), "s3:ListBucket bkt,s3:ListBucketVersions bkt", "s3:ListBucket other"},
		{all + stmt("Deny", "Action", "s3:PutBucketPolicy", "Resource", "bkt"), "s3:PutBucketAcl bkt,s3:PutObjectAcl bkt/k", "s3:PutObject bkt/k"},
		{all + stmt("Deny", "Action", "s3:PutBucketTagging", "Resource", "bkt"), "s3:TagResource bkt", "s3:GetBucketTagging bkt"},
		{all + stmt("Deny", "NotAction", "s3:DeleteObjectVersion s3:PutObject", "Resource", "*"), "s3:DeleteObjectVersion bkt/k", "s3:PutObject bkt/k"},
		{all + stmt("Deny", "Action", "s3:DeleteObject", "Resource", "bkt/*", "Condition", `{"Null":{"s3:versionid":"false"}}`), "s3:DeleteObject bkt/k", "s3:GetObject bkt/k"},
		{all + stmt("Deny", "Action", "s3:PutObject", "Resource", "*", "Condition", `{"StringEquals":{"aws:userid":"ann"}}`), "s3:PutObject bkt/k", "s3:GetObject bkt/k"},
		{all + stmt("Allow", "Action", "admin:*") + "," + stmt("Deny", "Action", "admin:CreateUser"), "iam:CreateUser,iam:PutUserPolicy,admin:ApplyState", "s3:GetObject bkt/k"},
		{stmt("Allow", "Action", "admin:*") + "," + stmt("Allow", "Action", "sts:*"), "sts:GetFederationToken", "iam:CreateUser"},
		{stmt("Allow", "Action", "s3:DeleteObjectVersion s3:GetObject", "Resource", "bkt/*"), "s3:DeleteObjectVersion bkt/k", "s3:GetObject bkt/k"},
		{stmt("Allow", "Action", "s3:DeleteObject*", "Resource", "bkt/*"), "s3:GetObject bkt/k", "s3:DeleteObjectVersion bkt/k"},
		{stmt("Allow", "Action", "s3:PutObject*", "Resource", "bkt/*"), "s3:PutObjectAcl bkt/k", "s3:PutObjectTagging bkt/k"},
		{stmt("Allow", "Action", "s3:*", "Resource", "bkt/p/*"), "s3:PutObjectAcl bkt/p/k,iam:ListUsers", "s3:DeleteObjectVersion bkt/p/k"},
		{stmt("Allow", "Action", "s3:*", "Resource", "*-logs"), "s3:DeleteBucket web-logs", "s3:GetObject bkt/web-logs"},
		{stmt("Allow", "Action", "s3:*", "NotResource", "bkt/*"), "s3:DeleteBucket bkt", "s3:DeleteBucket other"},
		{stmt("Allow", "NotAction", "s3:DeleteObject", "Resource", "*"), "s3:DeleteObjectVersion bkt/k,iam:CreateUser", "s3:GetObject bkt/k"},
		{stmt("Allow", "NotAction", "s3:GetObject", "Resource", "*"), "s3:GetObjectVersion bkt/k", "s3:PutObject bkt/k"},
		{stmt("Allow", "NotAction", "s3:DeleteObject", "NotResource", "bkt"), "s3:DeleteObjectVersion bkt/k,iam:CreateUser", "s3:GetObject bkt/k"},
	} {
		text := importedPolicy(t, policyText(c.statements)).State.Operator.Policies[0].Document.Text
		for request := range strings.SplitSeq(c.denied, ",") {
			if allows(t, User{Name: "ann"}, text, request) {
				t.Errorf("%s is allowed by\n%s\nwhich was imported from\n%s", request, text, c.statements)
			}
		}
		if !allows(t, User{Name: "ann"}, text, c.allowed) {
			t.Errorf("%s is not allowed by\n%s\nwhich was imported from\n%s", c.allowed, text, c.statements)
		}
	}
}

func TestImportedServiceAccountKeepsItsParentsName(t *testing.T) {
	text := policyText(stmt("Allow", "Action", "s3:*", "Resource", "*"), stmt("Deny", "Action", "s3:PutObject", "Resource", "home/${aws:username}/*"))
	m, err := FromMinIOAsSeparateUsers(zipped(t, map[string]string{
		"policies.json": `{"p":` + text + "}", "users.json": `{"ann":{"secretKey":"secret-of-ann"}}`,
		"groups.json": `{"g":{"members":["ann"]}}`, "group_mappings.json": `{"g":{"policy":"p"}}`,
		"svcaccts.json": `{"KEY":{"parent":"ann","secretKey":"secret-of-key","expiration":"2031-02-03T04:05:06Z"}}`,
	}), "")
	if err != nil || len(m.State.Operator.Users) != 2 {
		t.Fatalf("got %+v, %v", m, err)
	}
	text = m.State.Operator.Policies[1].Document.Text
	for _, u := range m.State.Operator.Users {
		if allows(t, u, text, "s3:PutObject home/ann/k") || !allows(t, u, text, "s3:PutObject home/bob/k") {
			t.Errorf("the Deny does not apply to exactly ann's folder for %+v:\n%s", u, text)
		}
	}
	store := parsed(t, []byte("users: {ann-KEY: {tags: {team: blue}}}"))
	if fix := RepairMinIO(store, m).Fix.Operator.Users; len(fix) != 1 || fmt.Sprint(fix[0].Tags) != "[{team blue} {minio-user ann}]" {
		t.Errorf("the repair declares the users %+v", fix)
	}
}

func TestPoliciesOfAnEarlierImportAreFoundAndFixed(t *testing.T) {
	// An earlier import copied such statements unchanged.
	weak := policyText(stmt("Allow", "Action", "s3:*", "Resource", "*"), stmt("Deny", "Action", "s3:DeleteObject s3:ListBucket", "Resource", "bkt/*"),
		stmt("Deny", "Action", "s3:PutBucketPolicy", "Resource", "other"))
	native := policyText(stmt("Allow", "Action", "s3:DeleteObjectVersion", "Resource", "bkt/*"), `{"Effect":"Deny","Action":"iam:*","Resource":"*"}`)
	for name, fresh := range map[string]*Imported{"with the zip": importedPolicy(t, weak), "without the zip": nil} {
		w := newWorld(t)
		w.apply(fmt.Sprintf("policies: {p: {document: '%s'}, native: {document: '%s'}}", weak, native), Options{})
		r := RepairMinIO(parsed(t, []byte(w.export())), fresh)
		fix, err := r.Fix.Encode("")
		if err != nil || len(r.Findings) != 1 || !strings.HasPrefix(r.Findings[0], "policy p ") {
			t.Fatalf("%s: the findings are %q (%v)", name, r.Findings, err)
		}
		w.apply(string(fix), Options{})
		store := parsed(t, []byte(w.export()))
		text := store.Operator.Policies[1].Document.Text
		for request, want := range map[string]bool{"s3:DeleteObjectVersion bkt/k": false, "s3:ListBucket bkt": false, "s3:GetObject bkt/k": true} {
			if got := allows(t, User{}, text, request); got != want {
				t.Errorf("%s: %s is allowed: %v, want %v\n%s", name, request, got, want, text)
			}
		}
		if again := RepairMinIO(store, fresh); len(again.Findings) > 0 {
			t.Errorf("%s: after the fix, the findings are %q\n%s", name, again.Findings, text)
		}
	}
}

func TestImportRemovesTheInlinePoliciesOfExistingUsersAndGroups(t *testing.T) {
	m, err := FromMinIO(zipped(t, map[string]string{
		"users.json": `{"ann":{"secretKey":"secret-of-ann"}}`, "groups.json": `{"g":{"members":["ann"]}}`,
	}), "")
	if err != nil {
		t.Fatal(err)
	}
	file, err := m.State.Encode("")
	if err != nil {
		t.Fatal(err)
	}
	w := newWorld(t)
	inline := "{inline: {all: '" + policyText(stmt("Allow", "Action", "s3:*", "Resource", "*")) + "'}}"
	w.apply("users: {ann: "+inline+"}\ngroups: {g: "+inline+"}", Options{})
	w.env = m.Secrets
	report := lines(w.apply(string(file), Options{}))
	for _, want := range []string{"user ann: remove inline policy all", "group g: remove inline policy all"} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
	if state := w.export(); strings.Contains(state, "s3:*") {
		t.Errorf("an inline policy is left:\n%s", state)
	}
}

func TestTranslationGrantsReplicationOnlyIfThePolicyNamesIt(t *testing.T) {
	for statement, want := range map[string]bool{
		stmt("Allow", "Action", "s3:*", "Resource", "*"):                           false,
		stmt("Allow", "Action", "s3:*", "Resource", "bkt/*"):                       false,
		stmt("Allow", "Action", "*", "NotResource", "other/*"):                     false,
		stmt("Allow", "Action", "s3:*Object*", "Resource", "bkt/*"):                false,
		stmt("Allow", "NotAction", "s3:DeleteObject", "NotResource", "other/*"):    false,
		stmt("Allow", "Action", "s3:ReplicateObject", "Resource", "bkt/*"):         true,
		stmt("Allow", "Action", "s3:* s3:ReplicateObject", "Resource", "bkt/*"):    true,
		stmt("Allow", "Action", "s3:*Object* s3:Replicate*", "Resource", "bkt/k*"): true,
	} {
		text, _, err := TranslateMinIOPolicy("the policy", policyText(statement), false)
		if err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
		if got := allows(t, User{}, text, "s3:ReplicateObject bkt/k"); got != want {
			t.Errorf("%s allows replication: %t, want %t; its translation is %s", statement, got, want, text)
		}
	}
}
