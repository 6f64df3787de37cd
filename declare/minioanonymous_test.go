package declare

import (
	"slices"
	"strings"
	"testing"
)

func TestMinIOClientsEditALimitedPolicyWithoutItsLimit(t *testing.T) {
	allow := forEveryone(stmt("Allow", "Action", "s3:GetObject", "Resource", "bkt/*"))
	deny := forEveryone(stmt("Deny", "Action", "s3:GetObject", "Resource", "bkt/drafts/*"))
	current, _, err := TranslateMinIOBucketPolicy("bkt", policyText(allow, deny), true, false)
	if err != nil {
		t.Fatal(err)
	}

	if shown := HideAnonymousLimit(ShownBucketPolicy("bkt", current)); strings.Contains(shown, "Condition") {
		t.Errorf("mc would skip the statements of\n%s", shown)
	}

	// These are the policies that mc sends to revoke the access, and to grant it again.
	for _, step := range []struct {
		sent     string
		isPublic bool
	}{{policyText(deny), false}, {policyText(deny, allow), true}} {
		current, _ = StoredBucketPolicy("bkt", KeepAnonymousLimit("bkt", step.sent, current), current, false)
		if got := anonymousMay(t, current, "s3:GetObject bkt/k"); got != step.isPublic {
			t.Errorf("the bucket is public: %t, want %t\n%s", got, step.isPublic, current)
		}
		if all, _ := statementsOf(current); slices.ContainsFunc(all, isUnlimited) {
			t.Errorf("a statement applies to users:\n%s", current)
		}
	}

	if unlimited := policyText(allow, deny); KeepAnonymousLimit("bkt", unlimited, policyText(deny)) != unlimited {
		t.Error("a Deny that applied to users was limited")
	}
}

func TestATranslatedAllowGivesUsersNoMoreThanAnonymousClients(t *testing.T) {
	const start = `{"Effect":"Allow","Principal":"*","Action":"s3:GetObject",`
	for _, rest := range []string{
		`"Resource":"arn:aws:s3:::bkt/${aws:username}/*"}`,
		`"Resource":"arn:aws:s3:::bkt/*","Condition":{"StringEquals":{"s3:authType":"REST-HEADER"}}}`,
	} {
		translated, _, err := TranslateMinIOBucketPolicy("bkt", policyText(start+rest), true, false)
		all, _ := statementsOf(translated)
		if err != nil || len(all) == 0 || slices.ContainsFunc(all, isUnlimited) {
			t.Errorf("got %s, %v; want statements only for anonymous requests", translated, err)
		}
	}
}
