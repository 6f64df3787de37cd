package declare

import (
	"cmp"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/policy"
)

// This file limits the statements of a bucket policy to anonymous requests, with a condition.
//
// `mc anonymous` reads a policy, edits it and stores it again. It skips statements with conditions,
// so it could not revoke such a policy. MinIO's clients therefore see the policy without the
// condition, and the policy that they store gets it back.

const principalTypeKey = "aws:PrincipalType"

// signerKeys matches MinIO's condition keys that tell signed requests from anonymous ones.
var signerKeys = regexp.MustCompile(`(?i)("|\$\{)(aws:user(name|id)|s3:signature|s3:authType|ldap:|jwt:)`)

// dependsOnSigner reports whether s uses one of signerKeys, in a condition or as a variable.
func dependsOnSigner(s *yaml.Node) bool { return signerKeys.MatchString(toJSON(s, false)) }

// needsLimit reports whether s, which affects only anonymous requests on MinIO, would take access
// from users, or give them access that anonymous clients lack.
func needsLimit(s *yaml.Node) bool {
	return isForEveryone(s) && !isLimitedToAnonymous(s) && (isDeny(s) || dependsOnSigner(s))
}

// stringEquals returns the keys of a statement's StringEquals condition, which may be none.
func stringEquals(s *yaml.Node) *yaml.Node {
	conditions := cmp.Or(member(s, "Condition"), mapping().Node)
	return cmp.Or(member(conditions, "StringEquals"), mapping().Node)
}

// limitToAnonymous returns s with a further condition that only unsigned requests satisfy. s must
// not have a condition on the principal's type.
func limitToAnonymous(s *yaml.Node) *yaml.Node {
	keys := with(stringEquals(s), principalTypeKey, str(policy.Anonymous.String()))
	conditions := cmp.Or(member(s, "Condition"), mapping().Node)
	return with(s, "Condition", with(conditions, "StringEquals", keys))
}

// isLimitedToAnonymous reports whether s has the condition that limitToAnonymous adds.
func isLimitedToAnonymous(s *yaml.Node) bool {
	return slices.Equal(stringsOf(member(stringEquals(s), principalTypeKey)), []string{policy.Anonymous.String()})
}

// removeLimit reverses limitToAnonymous.
func removeLimit(s *yaml.Node) *yaml.Node {
	keys := with(stringEquals(s), principalTypeKey, nil)
	conditions := with(member(s, "Condition"), "StringEquals", nilIfEmpty(keys))
	return with(s, "Condition", nilIfEmpty(conditions))
}

func nilIfEmpty(n *yaml.Node) *yaml.Node {
	if len(n.Content) == 0 {
		return nil
	}
	return n
}

// hasHiddenLimit reports whether MinIO's clients see s without its limit, if the policy is limited.
func hasHiddenLimit(s *yaml.Node) bool { return isLimitedToAnonymous(s) && isUnlimited(removeLimit(s)) }

// isLimitedPolicy reports whether a policy has limited statements, and no Deny that is meant for all
// principals. It may have such an Allow, which `mc anonymous` could add up to release 0.8.0.
func isLimitedPolicy(statements []*yaml.Node) bool {
	deniesAll := func(s *yaml.Node) bool { return isDeny(s) && isUnlimited(s) }
	return slices.ContainsFunc(statements, hasHiddenLimit) && !slices.ContainsFunc(statements, deniesAll)
}

// HideAnonymousLimit returns the policy to show to MinIO's clients, for a result of
// ShownBucketPolicy.
func HideAnonymousLimit(shown string) string {
	all, _ := statementsOf(shown)
	if !isLimitedPolicy(all) {
		return shown
	}

	for i, s := range all {
		if hasHiddenLimit(s) {
			all[i] = removeLimit(s)
		}
	}
	return withStatements(shown, all)
}

// KeepAnonymousLimit reverses HideAnonymousLimit for a policy that one of MinIO's clients has sent.
// current is the bucket's stored policy, or "". An invalid policy stays invalid.
func KeepAnonymousLimit(bucket, sent, current string) string {
	existing, _ := statementsOf(current)
	if !isLimitedPolicy(existing) {
		return sent
	}
	if _, isOriginal := keepTranslation(bucket, sent, current); isOriginal {
		return sent // StoredBucketPolicy keeps the translation.
	}

	sent = normalizeDocument(sent)
	all, _ := statementsOf(sent)
	if !slices.ContainsFunc(all, isUnlimited) {
		return sent
	}

	for i, s := range all {
		if isUnlimited(s) && hasValidConditions(s) {
			all[i] = limitToAnonymous(s)
		}
	}
	return withStatements(sent, all)
}

// hasValidConditions reports whether limitToAnonymous can extend the conditions of s without losing
// any.
func hasValidConditions(s *yaml.Node) bool {
	conditions := member(s, "Condition")
	return conditions == nil || conditions.Kind == yaml.MappingNode && stringEquals(s).Kind == yaml.MappingNode
}
