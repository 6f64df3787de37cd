package declare

import (
	"strings"
	"testing"
)

// These are a policy, and the statements that the binary of 0.6.0 appended to it in MinIO mode.
const (
	sentTo060 = `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject", "s3:List*"], ` +
		`"Resource": ["arn:aws:s3:::bkt/*"]}, {"Effect": "Deny", "Principal": {"AWS": ["*"]}, "Action": ["s3:DeleteObject"], ` +
		`"Resource": ["arn:aws:s3:::bkt/*"]}`
	addedBy060 = `,{"Sid":"ImpliedByMinIOMode1","Effect":"Allow","Action":["s3:GetObjectVersion"],"Resource":["arn:aws:s3:::bkt/*"],` +
		`"Principal":{"AWS":["*"]}},{"Sid":"ImpliedByMinIOMode2","Effect":"Allow","Action":["s3:ListBucket","s3:ListBucketVersions",` +
		`"s3:ListBucketMultipartUploads"],"Resource":["arn:aws:s3:::bkt"],"Principal":{"AWS":["*"]}},{"Sid":"ImpliedByMinIOMode3",` +
		`"Effect":"Deny","Principal":{"AWS":["*"]},"Action":["s3:DeleteObject","s3:DeleteObjectVersion","s3:DeleteObjectAnnotation",` +
		`"s3:DeleteObjectVersionAnnotation"],"Resource":["arn:aws:s3:::bkt/*","arn:aws:s3:::bkt"]}`
)

var (
	allowReading = forEveryone(stmt("Allow", "Action", "s3:Get* s3:List*", "Resource", "bkt/*"))
	denySecrets  = forEveryone(stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/secret/*"))
)

func convertedBy(t *testing.T, rules bucketRules, text string) string {
	t.Helper()
	translated, _, err := rules.translate("bkt", text, true)
	if err != nil {
		t.Fatal(err)
	}
	return translated
}

func TestAPolicyForObjectsDoesNotAllowListing(t *testing.T) {
	for _, actions := range []string{"s3:*", "*", "s3:Get* s3:List*"} {
		text := policyText(forEveryone(stmt("Allow", "Action", actions, "Resource", "bkt/*")))
		sent, _ := StoredBucketPolicy("bkt", text, "", false)
		imported, _, _ := TranslateMinIOBucketPolicy("bkt", text, false, false)
		for _, stored := range []string{sent, imported, convertedBy(t, currentRules, text)} {
			for _, action := range s3Names(listingActions) {
				if anonymousMay(t, stored, action+" bkt") || !anonymousMay(t, stored, "s3:GetObject bkt/k") {
					t.Errorf("want only the objects to be public, and %s denied, in\n%s", action, stored)
				}
			}
			if review := ReviewBucketPolicy("bkt", stored); review != (BucketPolicyReview{}) {
				t.Errorf("%s is reported: %+v", stored, review)
			}
		}
	}
}

func TestOnlyTheImpliedListingIsRemoved(t *testing.T) {
	sent := sentTo060 + "]}"
	stored := sentTo060 + addedBy060 + "]}"
	repaired := RemoveImpliedListing("bkt", stored)
	if want, _ := StoredBucketPolicy("bkt", sent, "", false); repaired != want || anonymousMay(t, repaired, "s3:ListBucket bkt") {
		t.Errorf("the repaired policy is\n%s\nwant\n%s", repaired, want)
	}
	if earlier := WithImpliedListing("bkt", repaired); earlier != stored {
		t.Errorf("the policy before the repair is\n%s\nwant\n%s", earlier, stored)
	}
	if again, _ := StoredBucketPolicy("bkt", stored, "", false); again != repaired {
		t.Errorf("an exported policy is stored as\n%s\nwant\n%s", again, repaired)
	}
	// `mc anonymous set none` removes the statements that it sees, and would keep the others.
	for _, text := range []string{stored, repaired} {
		if shown := ShownBucketPolicy("bkt", text); shown != sent {
			t.Errorf("%s is shown as %s", text, shown)
		}
	}

	// A client that has edited the policy outside the mode may have reordered it.
	reordered := RemoveImpliedListing("bkt", meaning(stored))
	if normalForm(reordered) != normalForm(meaning(repaired)) {
		t.Errorf("the reordered policy is repaired as\n%s\nwant\n%s", reordered, repaired)
	}

	for name, text := range map[string]string{
		"repaired":    repaired,
		"unmarked":    strings.Replace(stored, impliedSid+"2", "Mine", 1),
		"not derived": strings.Replace(stored, `, "s3:List*"`, "", 1),
	} {
		if got := RemoveImpliedListing("bkt", text); got != text {
			t.Errorf("%s: %s was changed to %s", name, text, got)
		}
	}
}

func TestTheListingOfAnEarlierConversionIsReported(t *testing.T) {
	for _, original := range []string{policyText(allowReading), policyText(allowReading, denySecrets)} {
		stored := RemoveImpliedListing("bkt", convertedBy(t, rulesOf060, original))
		corrected := ReviewBucketPolicy("bkt", stored).WithoutListing
		if corrected == "" {
			t.Fatalf("%s is not reported", stored)
		}
		after, _ := StoredBucketPolicy("bkt", corrected, stored, false)
		if strings.Contains(after, "s3:ListBucket") || ReviewBucketPolicy("bkt", after) != (BucketPolicyReview{}) {
			t.Errorf("the correction is stored as %s", after)
		}

		confirmed := strings.Replace(stored, `{"Effect":"Allow","Action":["s3:ListBucket"`, `{"Sid":"Mine","Effect":"Allow","Action":["s3:ListBucket"`, 1)
		if review := ReviewBucketPolicy("bkt", confirmed); review != (BucketPolicyReview{}) {
			t.Errorf("%s is still reported: %+v", confirmed, review)
		}
	}

	listing := forEveryone(stmt("Allow", "Action", "s3:ListBucket*", "Resource", "bkt"))
	if stored := convertedBy(t, rulesOf060, policyText(allowReading, listing)); ReviewBucketPolicy("bkt", stored).WithoutListing != "" {
		t.Errorf("%s is reported, although MinIO allowed the listing too", stored)
	}
}

func TestSendingTheOriginalKeepsItsTranslation(t *testing.T) {
	original := policyText(allowReading, denySecrets)
	earlier := RemoveImpliedListing("bkt", convertedBy(t, rulesOf060, SortPolicyValues(original)))
	withoutListing, _ := StoredBucketPolicy("bkt", ReviewBucketPolicy("bkt", earlier).WithoutListing, earlier, false)
	locking, _ := StoredBucketPolicy("bkt", original, "", false)
	unlocked, _ := StoredBucketPolicy("bkt", ReviewBucketPolicy("bkt", locking).AnonymousOnly, locking, false)

	for _, current := range []string{convertedBy(t, currentRules, original), earlier, withoutListing, unlocked} {
		reordered := policyText(denySecrets, forEveryone(stmt("Allow", "Action", "s3:List* s3:Get*", "Resource", "bkt/*")))
		for _, sent := range []string{original, reordered} {
			if stored, _ := StoredBucketPolicy("bkt", sent, current, false); stored != current {
				t.Errorf("%s replaced\n%s\nwith\n%s", sent, current, stored)
			}
		}
		if review := ReviewBucketPolicy("bkt", current); review.AnonymousOnly != "" {
			t.Errorf("%s is reported: %+v", current, review)
		}

		changed := strings.Replace(original, "secret", "private", 1)
		if stored, _ := StoredBucketPolicy("bkt", changed, current, false); ShownBucketPolicy("bkt", stored) != changed {
			t.Errorf("another Deny was stored as %s", stored)
		}

		denyUser := `{"Principal":{"AWS":"arn:aws:iam::123456789012:user/bob"},` + stmt("Deny", "Action", "s3:*", "Resource", "bkt/*")[1:]
		stored, _ := StoredBucketPolicy("bkt", policyText(allowReading, denySecrets, denyUser), current, false)
		if !strings.Contains(stored, denyUser) || ReviewBucketPolicy("bkt", stored).AnonymousOnly != "" {
			t.Errorf("want the translation and the Deny for a user, got %s", stored)
		}
	}
}

func TestBucketPoliciesAreReadAsOnMinIO(t *testing.T) {
	rest := `"Version":"2012-10-17","Statement":[` + allowReading + "]}"
	for _, text := range []string{"\r\n\t {" + rest, `{"ID":"x",` + rest, `{"ID":"",` + rest, `{"ID":"x","Id":"y",` + rest} {
		if stored, _ := StoredBucketPolicy("bkt", text, "", false); !anonymousMay(t, stored, "s3:GetObject bkt/k") {
			t.Errorf("%s was stored as %s", text, stored)
		}
	}
	fields := strings.Trim(allowReading, "{}")
	for _, statement := range []string{`{"Sid": null, ` + fields + `}`, `{` + fields + `, "NotResource":null, "Sid":null}`} {
		text := `{"Id":null,"Version":"2012-10-17","Statement":[` + statement + "]}"
		if stored, _ := StoredBucketPolicy("bkt", text, "", false); !anonymousMay(t, stored, "s3:GetObject bkt/k") {
			t.Errorf("%s was stored as %s", text, stored)
		}
	}
	for text, want := range map[string]bool{
		policyText(): true,
		` {"ID":"","Version":"2012-10-17","Statement":null}`: true,
		`{"Version":"2012-10-17"}`:                           true,
		`{"Version":"2012-10-17","Statements":[{}]}`:         false,
		policyText() + "x":                                   false,
		policyText(allowReading):                             false,
		"{}":                                                 false,
		"":                                                   false,
	} {
		if got := IsEmptyBucketPolicy(text); got != want {
			t.Errorf("%q is empty: %t, want %t", text, got, want)
		}
	}
}

func TestAnImportedPolicyForObjectsDoesNotAllowACLRequests(t *testing.T) {
	for resources, want := range map[string]bool{"bkt/*": false, "bkt bkt/*": true} {
		imported, _, err := TranslateMinIOBucketPolicy("bkt", policyText(forEveryone(stmt("Allow", "Action", "s3:*", "Resource", resources))), false, false)
		if err != nil || anonymousMay(t, imported, "s3:PutObjectAcl bkt/k") != want {
			t.Errorf("%s was translated to %s, %v; want ACL requests to be allowed: %t", resources, imported, err, want)
		}
	}
}

func TestConditionsOnTagsDoNotAllowWhatMinIODecidesWithoutTags(t *testing.T) {
	const tag = `{"s3:ExistingObjectTag/public":"yes"}`
	allow := stmt("Allow", "Action", "s3:GetObject*", "Resource", "*", "Condition", `{"StringEquals":`+tag+"}")
	text, _, err := TranslateMinIOPolicy("p", policyText(allow), false)
	if err != nil || !strings.Contains(text, `"s3:GetObject"`) || strings.Contains(text, "Attributes") || strings.Contains(text, "s3:GetObject*") {
		t.Errorf("want an Allow without the attributes, got %s, %v", text, err)
	}
	for operator, want := range map[string]int{"StringEquals": 1, "StringNotEquals": 2} {
		deny := stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/*", "Condition", `{"`+operator+`":`+tag+"}")
		text, _, err := TranslateMinIOPolicy("p", policyText(deny), false)
		statements, _ := statementsOf(text)
		if err != nil || len(statements) != want {
			t.Fatalf("%s was translated to %s, %v; want %d statements", deny, text, err, want)
		}
		if last := statements[want-1]; want == 2 && (member(last, "Condition") != nil || actionsOf(last).covers("s3:GetObject")) {
			t.Errorf("want an unconditional Deny of only the attributes in %s", text)
		}
	}
}
