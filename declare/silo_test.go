package declare

import (
	"errors"
	"strings"
	"testing"
)

const eraseVersion = deleteVersion + " bkt/k"

// versionDeletionCases state whether a translation from each source allows erasing a version.
var versionDeletionCases = []struct {
	statements          []string
	fromMinIO, fromSilo bool
}{
	{[]string{stmt("Allow", "Action", "s3:GetObject s3:DeleteObject", "Resource", "bkt/*")}, true, false},
	{[]string{stmt("Allow", "Action", "s3:*Object", "Resource", "bkt/*")}, true, false},
	{[]string{stmt("Allow", "Action", "s3:GetObject s3:DeleteObjectVersion", "Resource", "bkt/*")}, false, true},
	{[]string{stmt("Allow", "Action", "s3:DeleteObject s3:DeleteObjectVersion", "Resource", "bkt/*")}, true, true},
	{[]string{stmt("Allow", "Action", "s3:*", "Resource", "bkt/*")}, true, true},
	{[]string{stmt("Allow", "NotAction", "s3:DeleteObject", "Resource", "bkt/*")}, false, false},
	{[]string{stmt("Allow", "Action", "s3:*", "Resource", "bkt/*"), stmt("Deny", "Action", "s3:DeleteObject", "Resource", "bkt/*")}, false, false},
}

func hasVersionDeletionNote(notes []string, what string) bool {
	return strings.Contains(strings.Join(notes, "\n"), what+" now allows "+deleteVersion)
}

func TestUsersGainVersionDeletionOnlyFromMinIOAndWithANote(t *testing.T) {
	for _, c := range versionDeletionCases {
		text := policyText(c.statements...)
		export := zipped(t, map[string]string{
			"policies.json": `{"p":` + text + `}`,
			"users.json":    `{"ann":{"secretKey":"secret-of-ann"}}`,
			"svcaccts.json": `{"key-of-ann":{"parent":"ann","secretKey":"secret-of-key","sessionPolicy":` + text + `}}`,
		})
		for silo, want := range map[bool]bool{false: c.fromMinIO, true: c.fromSilo} {
			m, err := fromMinIO(export, "", minioOptions{silo: silo})
			if err != nil {
				t.Fatal(err)
			}
			for what, translated := range map[string]string{
				"policy p":              m.State.Operator.Policies[0].Document.Text,
				"access key key-of-ann": m.State.Operator.Users[0].Keys[1].Service.Policy,
			} {
				got := allows(t, User{Name: "ann"}, translated, eraseVersion)
				if got != want || hasVersionDeletionNote(m.Notes, what) != (want && !c.fromSilo) {
					t.Errorf("%s, from Silo: %t: %s allows it: %t, want %t; the notes are %q\n%s", text, silo, what, got, want, m.Notes, translated)
				}
			}
		}
	}
}

func TestBucketsGainVersionDeletionOnlyFromMinIOAndWithANote(t *testing.T) {
	for _, c := range versionDeletionCases {
		var statements []string
		for _, s := range c.statements {
			statements = append(statements, forEveryone(s))
		}
		text := policyText(statements...)
		for rules, want := range map[bucketRules]bool{currentRules: c.fromMinIO, rulesOfSilo: c.fromSilo} {
			stored, notes, err := rules.translate("bkt", text, true)
			if err != nil {
				t.Fatal(err)
			}
			got := anonymousMay(t, stored, eraseVersion)
			if got != want || hasVersionDeletionNote(notes, "bucket bkt") != (want && !c.fromSilo) {
				t.Errorf("%s, by the rules %d, allows it: %t, want %t; the notes are %q\n%s", text, rules, got, want, notes, stored)
			}
			if shown := ShownBucketPolicy("bkt", stored); strings.Contains(shown, impliedSid) {
				t.Errorf("`mc anonymous` would keep the implied statements of %s", shown)
			}
		}
	}
}

func TestSendingTheOriginalAgainKeepsTheTranslationFromSilo(t *testing.T) {
	original := policyText(
		forEveryone(stmt("Allow", "Action", "s3:GetObject s3:DeleteObjectVersion", "Resource", "bkt/*")),
		forEveryone(stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/secret/*")))
	converted, _, err := TranslateMinIOBucketPolicy("bkt", original, true, true)
	if stored, _ := StoredBucketPolicy("bkt", original, converted, false); err != nil || stored != converted {
		t.Errorf("the policy %s (%v) was replaced by %s", converted, err, stored)
	}
}

func TestPoliciesSentAfterSiloEraseVersionsOnlyExplicitly(t *testing.T) {
	deny := forEveryone(stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/secret/*"))
	for actions, want := range map[string]bool{"s3:DeleteObject": false, "s3:DeleteObject " + deleteVersion: true} {
		allow := stmt("Allow", "Action", actions, "Resource", "bkt/*")
		identity, _, identityErr := TranslateMinIOPolicy("p", policyText(allow), true)
		session, sessionErr := TranslateMinIOSessionPolicy(policyText(allow), true)
		original := policyText(forEveryone(allow), deny)
		converted, _, bucketErr := TranslateMinIOBucketPolicy("bkt", original, true, true)
		if err := errors.Join(identityErr, sessionErr, bucketErr); err != nil {
			t.Fatal(err)
		}
		created, _ := StoredBucketPolicy("bkt", original, "", true)
		resent, _ := StoredBucketPolicy("bkt", original, converted, true)

		for _, text := range []string{identity, strings.Join(session, ""), created, resent} {
			if strings.Contains(text, deleteVersion) != want {
				t.Errorf("an Allow of %s becomes %s", actions, text)
			}
		}
	}
}
