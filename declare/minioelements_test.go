package declare

import (
	"strings"
	"testing"

	"github.com/ostraka/ostraka/policy"
)

// The statements have the form in which MinIO RELEASE.2025-01-20T14-49-07Z stores them.
func TestNegatedElementsAreReadAsMinIOStoresThem(t *testing.T) {
	const deny = `{"Effect":"Deny","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],"Resource":[],"NotResource":["arn:aws:s3:::bkt/pub/*"]}`
	text := policyText(allowReading, deny)
	sent, _ := StoredBucketPolicy("bkt", text, "", false)
	for _, stored := range []string{convertedBy(t, currentRules, text), sent} {
		if !anonymousMay(t, stored, "s3:GetObject bkt/pub/k") || anonymousMay(t, stored, "s3:GetObject bkt/secret/k") {
			t.Errorf("want only pub/ to be public in %s", stored)
		}
	}

	const allow = `{"Effect":"Allow","Action":null,"NotAction":["s3:DeleteObject"],"Resource":["arn:aws:s3:::bkt/*"]}`
	got, _, err := TranslateMinIOPolicy("p", policyText(allow), false)
	want, _, _ := TranslateMinIOPolicy("p", policyText(strings.Replace(allow, `"Action":null,`, "", 1)), false)
	if err != nil || got != want {
		t.Errorf("%s was translated to %s, %v; want %s", allow, got, err, want)
	}
}

func TestValuesWithoutEffectAreRemovedOnlyFromAnAllow(t *testing.T) {
	forUser := func(principals, s string) string { return `{"Principal":{"AWS":[` + principals + `]},` + s[1:] }
	reading := stmt("Allow", "Action", "s3:GetObject", "Resource", "bkt/*")
	listing := stmt("Allow", "Action", "s3:ListBucket", "Resource", "bkt")
	for sent, want := range map[string]string{
		forUser(`"ann"`, reading):                    "",
		forUser(`"arn:aws:iam:::user/ann"`, reading): "",
		forUser(`"ann","123456789012"`, reading):     forUser(`"123456789012"`, reading),

		forEveryone(stmt("Allow", "Action", "s3:*", "Resource", "bkt/")):                             "",
		forEveryone(stmt("Allow", "Action", "s3:ListAllMyBuckets s3:ListBucket", "Resource", "bkt")): forEveryone(listing),
	} {
		stored, notes := StoredBucketPolicy("bkt", policyText(sent), "", false)
		shown := ShownBucketPolicy("bkt", stored)
		if len(notes) == 0 || IsEmptyBucketPolicy(stored) != (want == "") || want != "" && normalForm(shown) != normalForm(policyText(want)) {
			t.Errorf("%s was stored as %s with the notes %q; want the statement %q", sent, stored, notes, want)
		}
	}

	for _, sent := range []string{
		forUser(`"ann"`, stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/*")),
		forEveryone(stmt("Deny", "Action", "s3:*", "Resource", "bkt/")),
		forEveryone(stmt("Allow", "Action", "s3:GetObject", "Resource", "bkt")),
		forEveryone(stmt("Allow", "Action", "s3:GetObjekt", "Resource", "bkt/*")),
		forEveryone(stmt("Allow", "Action", "s3:GetObject", "Resource", "other/*")),
	} {
		stored, _ := StoredBucketPolicy("bkt", policyText(forUser(`"ann"`, reading), sent), "", false)
		if _, err := policy.ParseBucket("bkt", stored); err == nil || IsEmptyBucketPolicy(stored) {
			t.Errorf("%s was accepted as %s", sent, stored)
		}
	}
}
