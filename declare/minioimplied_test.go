package declare

import (
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/auth/iam/iamtest"
	"github.com/ostraka/ostraka/policy"
)

func TestAnAllowKeepsWhatItImpliesOnMinIO(t *testing.T) {
	for _, c := range []struct{ statement, allowed, denied, note string }{
		{stmt("Allow", "Action", "s3:GetObject s3:DeleteObject s3:PutObject", "Resource", "bkt/p/*"),
			"s3:GetObjectVersion bkt/p/k,s3:DeleteObjectVersion bkt/p/k",
			"s3:GetObjectVersion bkt/k,s3:PutObjectTagging bkt/p/k,s3:PutObjectAcl bkt/p/k,s3:ListBucket bkt", ""},
		{stmt("Allow", "Action", "s3:ListBucket", "Resource", "bkt/*"), "s3:ListBucket bkt,s3:ListBucketVersions bkt",
			"s3:ListBucket bkt2,s3:GetBucketLocation bkt", ""},
		{stmt("Allow", "Action", "s3:*", "Resource", "bkt/*"), "s3:GetBucketLocation bkt,s3:ListBucketMultipartUploads bkt",
			"s3:DeleteBucket bkt,s3:PutBucketPolicy bkt,s3:GetBucketVersioning bkt,s3:ListAllMyBuckets *", "applies only to the objects"},
		{stmt("Allow", "NotAction", "s3:ListBucket", "Resource", "bkt/*"), "s3:GetBucketLocation bkt",
			"s3:ListBucket bkt,s3:ListBucketVersions bkt", "applies only to the objects"},
		{stmt("Allow", "Action", "s3:GetObject", "NotResource", "bkt/secret/*"), "s3:GetObjectVersion bkt/k", "s3:GetObjectVersion bkt/secret/k", ""},
		{stmt("Allow", "Action", "s3:GetObject", "Resource", "*", "Condition", `{"StringEquals":{"aws:username":"bob"}}`),
			"", "s3:GetObjectVersion bkt/k", ""},
		{stmt("Allow", "Action", "admin:ServerInfo admin:ServerTrace"), "admin:GetInfo", "admin:ApplyState,iam:ListUsers", "admin:ServerTrace"},
		{stmt("Allow", "Action", "admin:Prometheus"), "", "admin:GetInfo,s3:GetObject bkt/k", "allows nothing on Ostraka"},
	} {
		text, notes, err := TranslateMinIOPolicy("policy p", policyText(c.statement), false)
		if all := strings.Join(notes, "\n"); err != nil || !strings.Contains(all, c.note) || (all == "") != (c.note == "") {
			t.Fatalf("%s: got the notes %q and the error %v, want a note with %q", c.statement, notes, err, c.note)
		}
		for list, want := range map[string]bool{c.allowed: true, c.denied: false} {
			for _, request := range strings.FieldsFunc(list, func(r rune) bool { return r == ',' }) {
				if got := allows(t, User{Name: "ann"}, text, request); got != want {
					t.Errorf("%s is allowed: %v, want %v, by\n%s\nwhich was translated from\n%s", request, got, want, text, c.statement)
				}
			}
		}
	}
}

func TestMistakesInAPolicyFromAClientAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		policyText(stmt("Deny", "Action", "s3:DeleteObjet", "Resource", "*")):                                     "s3:DeleteObjet",
		policyText(stmt("deny", "Action", "s3:DeleteObject", "Resource", "*")):                                    "Effect",
		policyText(stmt("Allow", "Action", "iam:*", "Resource", "*")):                                             "iam:*",
		policyText(stmt("Allow", "Action", "s3:GetObject")):                                                       "without a Resource",
		policyText(stmt("Allow", "Action", "s3:*", "Resource", "*", "Condition", `{"Equals":{"s3:prefix":"a"}}`)): "unsupported statement",
		policyText(): "no statements",
		"[]":         "cannot be parsed",
	} {
		if _, _, err := TranslateMinIOPolicy("policy p", text, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", text, err, want)
		}
	}
	for name, text := range MinIOPolicies() {
		if _, _, err := TranslateMinIOPolicy(name, text, false); err != nil {
			t.Errorf("the built-in policy %s is rejected: %v", name, err)
		}
	}
}

func forEveryone(statement string) string { return `{"Principal":{"AWS":["*"]},` + statement[1:] }

// anonymousMay evaluates a request such as "s3:GetObject bkt/k" against the policy of bucket bkt.
func anonymousMay(t *testing.T, text, request string) bool {
	t.Helper()
	p, err := policy.ParseBucket("bkt", text)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	action, resource, _ := strings.Cut(request, " ")
	r := &policy.Request{Principal: &policy.Principal{}, Action: action, Resource: s3ARN + resource, Owner: iamtest.Operator, Policy: p}
	return policy.Evaluate(r).Outcome == policy.Allowed
}

func TestBucketPoliciesAreTranslated(t *testing.T) {
	text := policyText(
		forEveryone(stmt("Allow", "Action", "s3:GetObject s3:PutObjectFanOut", "Resource", "bkt/*")),
		forEveryone(stmt("Allow", "Action", "s3:List*", "Resource", "bkt/*")),
		forEveryone(stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/secret/*")))
	stored, storedNotes := StoredBucketPolicy("bkt", text, "", false)
	text = strings.Replace(text, "[", `[{"Principal":{"AWS":["ann"]},"Effect":"Allow","Action":"s3:*","Resource":"arn:aws:s3:::bkt/*"},`, 1)
	inMode, _, err1 := TranslateMinIOBucketPolicy("bkt", text, true, false)
	plain, notes, err2 := TranslateMinIOBucketPolicy("bkt", text, false, false)
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	for name, text := range map[string]string{"sent": stored, "imported in the mode": inMode, "imported": plain} {
		for request, want := range map[string]bool{
			"s3:GetObject bkt/k": true, "s3:GetObjectVersion bkt/k": name != "imported", "s3:ListBucket bkt": false,
			"s3:GetObject bkt/secret/k": false, "s3:GetObjectVersion bkt/secret/k": false, "s3:PutObject bkt/k": false,
		} {
			if got := anonymousMay(t, text, request); got != want {
				t.Errorf("%s: %s is allowed: %v, want %v\n%s", name, request, got, want, text)
			}
		}
	}
	for want, in := range map[string][]string{"named principals": notes, "s3:GetObjectVersion": notes, "root user": storedNotes,
		"mc anonymous set none": notes, "s3:PutObjectFanOut": storedNotes} {
		if !slices.ContainsFunc(in, func(note string) bool { return strings.Contains(note, want) }) {
			t.Errorf("no note mentions %q: %q", want, in)
		}
	}
}

func TestOnlyImpliedStatementsAreHidden(t *testing.T) {
	sent := "{ \"Statement\": [\n" + forEveryone(stmt("Allow", "Action", "s3:GetObject", "Resource", "bkt/*")) + "\n], \"Version\": \"2012-10-17\" }"
	stored, _ := StoredBucketPolicy("bkt", sent, "", false)
	if shown := ShownBucketPolicy("bkt", stored); stored == sent || shown != sent {
		t.Errorf("sent\n%s\nstored\n%s\nshown\n%s", sent, stored, shown)
	}
	forged, _ := StoredBucketPolicy("bkt", strings.Replace(stored, "s3:GetObjectVersion", "s3:PutObject", 1), "", false)
	if shown := ShownBucketPolicy("bkt", forged); !strings.Contains(shown, "s3:PutObject") {
		t.Errorf("a statement that is not implied is hidden:\n%s", shown)
	}
}

func FuzzMinIOPolicies(f *testing.F) {
	f.Add(policyText(forEveryone(stmt("Deny", "NotAction", "s3:GetObject", "Resource", "bkt/*"))))
	f.Add(`{"Statement":` + forEveryone(stmt("Allow", "Action", "s3:*", "Resource", "bkt/*")) + "}")
	f.Add(MinIOPolicies()["consoleAdmin"])
	f.Fuzz(func(t *testing.T, text string) {
		if translated, _, err := TranslateMinIOPolicy("p", text, false); err == nil {
			if _, err := policy.Parse(policy.Long, translated); err != nil {
				t.Errorf("the translation is invalid: %v\n%s", err, translated)
			}
		}
		_, _, _ = TranslateMinIOBucketPolicy("bkt", text, true, false) // It validates its own result.
		stored, _ := StoredBucketPolicy("bkt", text, "", false)
		if shown := ShownBucketPolicy("bkt", stored); shown != stored && currentRules.withImplied("bkt", shown) != stored && stored != text {
			t.Errorf("the shown policy\n%s\ndoes not imply the stored one\n%s", shown, stored)
		}
	})
}

func TestPolicyElementsAreReadAsOnMinIO(t *testing.T) {
	const (
		admin     = `"Effect":"Allow","Action":["admin:*"]`
		read      = `"Effect":"Allow","Action":["s3:GetObject"],"Resource":["arn:aws:s3:::bkt/*"]`
		addresses = `{"IpAddress":{"aws:SourceIp":"10.0.0.0/8"}}`
	)
	for sent, same := range map[string]string{
		policyText(`{` + admin + `,"condition":` + addresses + `}`): policyText(`{` + admin + `,"Condition":` + addresses + `}`),
		policyText(`{"Principal":{"AWS":["*"]},` + read + `}`):      policyText(`{` + read + `}`),
		`{"comment":"x","statement":[{` + read + `}]}`:              policyText(`{` + read + `}`),
	} {
		got, _, err := TranslateMinIOPolicy("policy p", sent, false)
		want, _, _ := TranslateMinIOPolicy("policy p", same, false)
		if err != nil || got != want {
			t.Errorf("%s was translated to %s, %v; want %s", sent, got, err, want)
		}
	}
	for sent, want := range map[string]string{
		`{"Statement":[{` + read + `}],"statement":[{"Effect":"Deny","Action":["*"]}]}`: "repeats the element Statement",
		policyText(`{` + admin + `,"Effect":"Deny"}`):                                   "repeats the element Effect",
		policyText(`{` + admin + `,"Conditions":` + addresses + `}`):                    `unknown element "Conditions"`,
	} {
		if got, _, err := TranslateMinIOPolicy("policy p", sent, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s was translated to %s, %v; want an error with %q", sent, got, err, want)
		}
	}
}

func TestADenyOfABucketPolicySparesUsers(t *testing.T) {
	allow := forEveryone(stmt("Allow", "Action", "s3:GetObject", "Resource", "bkt/*"))
	deny := forEveryone(stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/secret/*"))
	deny = `{"Condition":{"StringEquals":{"aws:Referer":"x"}},` + deny[1:]
	for text, want := range map[string]bool{policyText(allow, deny): true, policyText(allow): false} {
		translated, _, err := TranslateMinIOBucketPolicy("bkt", text, true, false)
		statements, _ := statementsOf(translated)
		if err != nil || len(statements) < 2 || strings.Contains(translated, "aws:Referer") != want {
			t.Fatalf("%s was translated to %s, %v", text, translated, err)
		}
		for _, s := range statements {
			if isLimitedToAnonymous(s) != want {
				t.Errorf("want the condition: %t, in %s", want, policyOf(s))
			}
		}
	}
}

func TestKeyOfSiteReplicationIsNotImported(t *testing.T) {
	m := newMinIO(minioOptions{})
	m.accounts = map[string]minioAccount{MinIOSiteReplicator: {Parent: "root", Secret: "shared-secret", Status: "on"}}
	m.convertAll("root")
	if len(m.Secrets) > 0 || len(m.State.Operator.Users) > 0 || !strings.Contains(strings.Join(m.Notes, " "), MinIOSiteReplicator) {
		t.Errorf("the import has %d secrets, the users %v and the notes %q", len(m.Secrets), m.State.Operator.Users, m.Notes)
	}
	if len(m.losses) != 1 || !strings.Contains(m.losses[0], MinIOSiteReplicator) {
		t.Errorf("the losses are %q, want only the key", m.losses)
	}
}
