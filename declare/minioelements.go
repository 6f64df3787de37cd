package declare

import (
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/policy"
)

// This file removes the parts of a policy that have no effect on MinIO, and that AWS's rules reject.

// emptyElement matches the empty Action or Resource that MinIO writes before a NotAction or a
// NotResource. It cannot match within a JSON string, whose quotes are escaped.
var emptyElement = regexp.MustCompile(`"Action"\s*:\s*(?:null|\[\s*\])\s*,\s*("NotAction")|` +
	`"Resource"\s*:\s*(?:null|\[\s*\])\s*,\s*("NotResource")`)

// nullElement matches an optional element whose value is null, with the comma after or before it.
// Applications that serialize an object send these, and MinIO ignores them.
var nullElement = regexp.MustCompile(nullMember + `\s*,|,\s*` + nullMember)

const nullMember = `"(?:Sid|Id|ID|NotResource|NotPrincipal)"\s*:\s*null`

// withoutEmptyElements removes the empty elements that MinIO writes or accepts from a policy.
func withoutEmptyElements(text string) string {
	text = nullElement.ReplaceAllString(text, "")
	return emptyElement.ReplaceAllString(text, "$1$2")
}

// trimAllow removes values from an invalid Allow of a bucket policy: the names of users, the action
// s3:ListAllMyBuckets and the resource BUCKET/. It returns the removed values, and nil for a statement
// that no longer applies to anything. A Deny is never changed, because its author may rely on it.
func trimAllow(bucket string, s *yaml.Node) (trimmed *yaml.Node, removed []string) {
	isValid := func(x *yaml.Node) bool {
		_, err := policy.ParseBucket(bucket, policyOf(x))
		return err == nil
	}
	if effect := member(s, "Effect"); effect == nil || effect.Value != "Allow" || isValid(s) {
		return s, nil
	}

	isEmpty := false
	remove := func(n *yaml.Node, name string, hasNoEffect func(string) bool) *yaml.Node {
		values := stringsOf(member(n, name))
		kept := slices.DeleteFunc(slices.Clone(values), hasNoEffect)
		if len(kept) == len(values) {
			return n
		}
		removed = append(removed, missing(values, kept)...)
		isEmpty = isEmpty || len(kept) == 0
		return with(n, name, listOf(kept))
	}
	if principal := member(s, "Principal"); principal != nil && len(principal.Content) == 2 {
		s = with(s, "Principal", remove(principal, "AWS", isMinIOUserName))
	}
	s = remove(s, "Action", func(action string) bool { return action == "s3:ListAllMyBuckets" })
	s = remove(s, "Resource", func(resource string) bool { return resource == s3ARN+bucket+"/" })
	if isEmpty {
		return nil, removed
	}
	return s, removed
}

// principalWithoutColon matches the valid principals that are not ARNs: *, account IDs and unique IDs.
var principalWithoutColon = regexp.MustCompile(`^(\*|[0-9]{12}|(AIDA|AROA)[A-Z0-9]{12,})$`)

// isMinIOUserName reports whether a principal is a plain user name, or a user's ARN without an account.
func isMinIOUserName(principal string) bool {
	if strings.Contains(principal, ":") {
		return strings.HasPrefix(principal, "arn:aws:iam:::user/")
	}
	return principal != "" && !principalWithoutColon.MatchString(principal)
}
