package miniovolume

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/declare"
)

// The files of these tests imitate those of Silo, according to its documentation.

const (
	beforeDeletion = `"2026-10-01T00:00:00Z"`
	atDeletion     = `"2026-10-02T00:00:00Z"`
	afterDeletion  = `"2026-10-03T00:00:00Z"`

	deletionRecord = `{"version":1,"deleted":true,"updatedAt":` + atDeletion + `,"revokedBefore":` + atDeletion + `,"reason":"unknown"}`
	plainUser      = `{"version":1,"credentials":{"secretKey":"secret-key"}}`
	recreatedUser  = `{"version":1,"credentials":{"secretKey":"secret-key"},"revokedBefore":` + atDeletion + `}`
)

func parseIdentityFiles(texts map[string]string) identityFiles {
	files := identityFiles{}
	for key, text := range texts {
		files[key] = parseIdentityFile([]byte(text))
	}
	return files
}

// serviceAccountOf returns a service account that was edited after the deletion.
func serviceAccountOf(parent, claims string) string {
	token := "e30." + base64.RawURLEncoding.EncodeToString([]byte(`{"sa-policy":"inherited-policy"`+claims+`}`)) + ".x"
	return fmt.Sprintf(`{"updatedAt":%s,"credentials":{"secretKey":"secret-key","parentUser":%q,"sessionToken":%q}}`, afterDeletion, parent, token)
}

func attachmentAt(time, policies string) string {
	return `{"version":1,"policy":"` + policies + `","updatedAt":` + time + `}`
}

func TestNothingThatSiloHasDeletedReturns(t *testing.T) {
	files := parseIdentityFiles(map[string]string{
		"users/ann/identity.json":  plainUser,
		"users/gone/identity.json": deletionRecord,
		"users/new/identity.json":  recreatedUser,
		"users/odd/identity.json":  `{"revokedBefore":7,"deleted":true}`,

		"service-accounts/of-ann/identity.json":    serviceAccountOf("ann", ""),
		"service-accounts/deleted/identity.json":   deletionRecord,
		"service-accounts/of-gone/identity.json":   serviceAccountOf("gone", ""),
		"service-accounts/no-claim/identity.json":  serviceAccountOf("new", ""),
		"service-accounts/odd-claim/identity.json": serviceAccountOf("new", `,"siloParentRevocation":7`),
		"service-accounts/old-claim/identity.json": serviceAccountOf("new", `,"siloParentRevocation":`+beforeDeletion),
		"service-accounts/of-new/identity.json":    serviceAccountOf("new", `,"siloParentRevocation":`+atDeletion),

		"groups/gone/members.json":   deletionRecord,
		"groups/legacy/members.json": `{"members":["ann","gone","new"]}`,
		"groups/edited/members.json": `{"members":["ann","new"],"memberGrants":{"ann":` + beforeDeletion + `,"new":` + afterDeletion + `}}`,
		"groups/new/members.json": `{"status":"disabled","members":["ann","new"],"revokedBefore":` + atDeletion +
			`,"memberGrants":{"ann":` + atDeletion + `,"new":` + afterDeletion + `}}`,

		"policies/gone/policy.json":      deletionRecord,
		"policies/readwrite/policy.json": deletionRecord,

		"policydb/users/ann.json":          attachmentAt(beforeDeletion, "readonly, consolereadonly"),
		"policydb/users/gone.json":         attachmentAt(beforeDeletion, "readonly"),
		"policydb/users/new.json":          attachmentAt(beforeDeletion, "consoleAdmin"),
		"policydb/groups/new.json":         attachmentAt(afterDeletion, "readonly"),
		"policydb/groups/edited.json":      deletionRecord,
		"policydb/sts-users/gone.json":     deletionRecord,
		"policydb/unknown-kind/other.json": deletionRecord,
	})
	var removed []string
	files.removeRevoked(func(key, _ string) { removed = append(removed, key) })
	members := files.exportMembers(func(key string, err error) { t.Errorf("%s: %v", key, err) })

	for member, want := range map[string]string{
		"users.json":            "ann new",
		"svcaccts.json":         "of-ann of-new",
		"groups.json":           "edited legacy new",
		"policies.json":         "consoleAdmin consolereadonly diagnostics readonly readwrite writeonly",
		"user_mappings.json":    "ann",
		"group_mappings.json":   "new",
		"stsuser_mappings.json": "",
	} {
		if got := strings.Join(slices.Sorted(maps.Keys(members[member])), " "); got != want {
			t.Errorf("%s has %q, want %q", member, got, want)
		}
	}
	for name, want := range map[string]string{"legacy": "{ [ann]}", "edited": "{ [ann new]}", "new": "{disabled [new]}"} {
		var group struct {
			Status  string
			Members []string
		}
		must(t, json.Unmarshal(members["groups.json"][name].(json.RawMessage), &group))
		if got := fmt.Sprint(group); got != want {
			t.Errorf("the group %s is %s, want %s", name, got, want)
		}
	}
	want := []string{"groups/legacy/members.json", "groups/new/members.json", "policydb/users/new.json",
		"service-accounts/no-claim/identity.json", "service-accounts/odd-claim/identity.json", "service-accounts/old-claim/identity.json"}
	if !slices.Equal(removed, want) {
		t.Errorf("the reported files are %q, want %q", removed, want)
	}
}

func TestDeletionResetsABuiltInPolicy(t *testing.T) {
	files := parseIdentityFiles(map[string]string{"policies/readonly/policy.json": deletionRecord})
	members := files.exportMembers(func(key string, err error) { t.Errorf("%s: %v", key, err) })
	got, _ := members["policies.json"]["readonly"].(json.RawMessage)
	if want := declare.MinIOPolicies()["readonly"]; string(got) != want {
		t.Errorf("the policy is %s, want %s", got, want)
	}
}

func TestBuiltInPolicyOfSiloIsUsedOnlyIfAttachedAndNotStored(t *testing.T) {
	const stored = "policies/consolereadonly/policy.json"
	for _, c := range []struct {
		attached, definition string
		want                 bool
	}{
		{"consolereadonly", "", true},
		{"readonly", "", false},
		{"consolereadonly", deletionRecord, true},
		{"consolereadonly", `{"Version":"2012-10-17","Statement":[]}`, false},
	} {
		files := identityFiles{"policydb/users/ann.json": parseIdentityFile([]byte(attachmentAt(beforeDeletion, c.attached)))}
		if c.definition != "" {
			files[stored] = parseIdentityFile([]byte(c.definition))
		}
		if got := files.usesConsoleReadOnly(); got != c.want {
			t.Errorf("%s is attached, and the stored policy is %q: got %t, want %t", c.attached, c.definition, got, c.want)
		}
	}
}

func TestOnlyDocumentedFieldsOfSiloAreKnown(t *testing.T) {
	for _, c := range []struct {
		text, unknown string
		isFromSilo    bool
	}{
		{plainUser, "", false},
		{deletionRecord, "", true},
		{recreatedUser, "", true},
		{`{"memberGrants":{"ann":` + atDeletion + `},"mfa":true}`, "mfa", true},
		{`{"revokedBefore":7}`, "revokedBefore", false},
		{`{"deleted":"yes"}`, "deleted", false},
	} {
		f := parseIdentityFile([]byte(c.text))
		unknown := strings.Join(f.unknownFields(identityKinds()[0].fields), " ")
		if unknown != c.unknown || f.isFromSilo() != c.isFromSilo {
			t.Errorf("%s has the unknown fields %q, and is from Silo: %t; want %q and %t", c.text, unknown, f.isFromSilo(), c.unknown, c.isFromSilo)
		}
	}
}
