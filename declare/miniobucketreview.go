package declare

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/ostraka/ostraka/policy"
)

// This file examines stored bucket policies. Releases up to 0.6.0 added an Allow for listing the
// bucket to a policy for BUCKET/*. MinIO mode marked that statement, so it can be removed. Conversions
// and imports also added an unmarked copy, which a user could have written, so it is only reported.

// RemoveImpliedListing returns a stored policy without the marked statements for listing that 0.6.0
// derived from its other statements. It returns stored unchanged if there are none.
func RemoveImpliedListing(bucket, stored string) string {
	if !strings.Contains(stored, impliedSid) {
		return stored
	}
	all, _ := statementsOf(stored)
	derived := derivedListings(bucket, all)
	isListing := func(s *yaml.Node) bool { return isMarked(s) && derived[formOf(s)] }
	if !slices.ContainsFunc(all, isListing) {
		return stored
	}
	if sent := ShownBucketPolicy(bucket, stored); sent != stored { // Keep the client's text as it is.
		_, added, _ := cutImplied(stored)
		return appendMarked(sent, slices.DeleteFunc(added, isListing))
	}
	return withStatements(stored, slices.DeleteFunc(all, isListing))
}

// WithImpliedListing reverses RemoveImpliedListing: it returns the text that 0.6.0 had stored.
func WithImpliedListing(bucket, stored string) string {
	return rulesOf060.withImplied(bucket, ShownBucketPolicy(bucket, stored))
}

// derivedListings returns the normal forms of the statements for listing that 0.6.0 derives from a
// policy's unmarked statements.
func derivedListings(bucket string, statements []*yaml.Node) map[string]bool {
	var all []*yaml.Node
	for _, s := range statements {
		if isForEveryone(s) && !isDeny(s) && !isMarked(s) {
			all = append(all, impliedListing(s, actionsOf(s))...)
		}
	}
	return formsOf(fitAll(bucket, all))
}

// isUnmarkedListing returns a test for the copies that a conversion or an import by 0.6.0 added to
// statements. These have no Sid.
func isUnmarkedListing(bucket string, statements []*yaml.Node) func(*yaml.Node) bool {
	derived := derivedListings(bucket, statements)
	return func(s *yaml.Node) bool { return member(s, "Sid") == nil && derived[formOf(s)] }
}

// withStatements returns a policy, which must be a JSON object, with its statements replaced.
func withStatements(text string, statements []*yaml.Node) string {
	document, _ := fromJSON(text) // The caller has parsed it.
	return toJSON(with(document, "Statement", &yaml.Node{Kind: yaml.SequenceNode, Content: statements}), false)
}

// BucketPolicyReview has the corrected forms of a stored policy that gives other access than it did
// on MinIO. A field is empty if the policy does not have that problem.
type BucketPolicyReview struct {
	// WithoutListing is the policy without the unmarked statements for listing that a conversion or
	// an import by 0.6.0 may have added. A statement with a Sid is not one of them.
	WithoutListing string
	// AnonymousOnly is set if a Deny for * applies to users. It is the policy with all statements for *
	// limited to anonymous requests.
	AnonymousOnly string
}

// ReviewBucketPolicy examines a valid stored policy.
func ReviewBucketPolicy(bucket, stored string) (review BucketPolicyReview) {
	shown := ShownBucketPolicy(bucket, stored)
	all, _ := statementsOf(shown)

	isCopy := isUnmarkedListing(bucket, all)
	rest := slices.DeleteFunc(slices.Clone(all), isCopy)
	if slices.ContainsFunc(all, func(s *yaml.Node) bool { return isCopy(s) && addsListing(bucket, s, rest) }) {
		review.WithoutListing = withStatements(shown, rest)
	}

	if slices.ContainsFunc(all, func(s *yaml.Node) bool { return isDeny(s) && isUnlimited(s) }) {
		review.AnonymousOnly = withStatements(shown, limitAllToAnonymous(bucket, all))
	}
	return review
}

// limitAllToAnonymous limits a policy's statements for * to anonymous requests. It prefers the
// translation, which the bucket keeps if a client sends the original again. The translation would
// drop statements with a condition on the principal.
func limitAllToAnonymous(bucket string, all []*yaml.Node) (limited []*yaml.Node) {
	translated, _, err := TranslateMinIOBucketPolicy(bucket, policyOf(all...), false, false)
	if err == nil && translated != "" && !slices.ContainsFunc(all, hasPrincipalCondition) {
		limited, _ = statementsOf(translated)
		return append(limited, forNamedPrincipals(bucket, all)...)
	}
	for _, s := range all {
		if isUnlimited(s) {
			s = limitToAnonymous(s)
		}
		limited = append(limited, s)
	}
	return limited
}

// isUnlimited reports whether s applies to every principal. A condition on the principal shows that
// the author has chosen whom the statement affects.
func isUnlimited(s *yaml.Node) bool { return isForEveryone(s) && !hasPrincipalCondition(s) }

// anyAccount stands for the owner of a bucket, which does not matter to an anonymous request.
const anyAccount = "000000000000"

// addsListing reports whether the Allow s lets anyone list something that the other statements do not.
func addsListing(bucket string, s *yaml.Node, others []*yaml.Node) bool {
	// Conditions are left out, so only statements that apply whenever s does can replace it.
	var allows []*yaml.Node
	for _, x := range others {
		if !isDeny(x) && (member(x, "Condition") == nil || conditionOf(x) == conditionOf(s)) {
			allows = append(allows, with(x, "Condition", nil))
		}
	}
	p, err := policy.ParseBucket(bucket, policyOf(allows...))
	return slices.ContainsFunc(actionsOf(s).patterns, func(action string) bool {
		if !strings.HasPrefix(action, "s3:List") {
			return false
		}
		request := &policy.Request{Principal: &policy.Principal{}, Action: action, Resource: s3ARN + bucket, Owner: anyAccount, Policy: p}
		return err != nil || policy.Evaluate(request).Outcome != policy.Allowed
	})
}

// conditionOf returns the Condition element of a statement as sorted JSON, or "".
func conditionOf(s *yaml.Node) string {
	if condition := member(s, "Condition"); condition != nil {
		return toJSON(condition, true)
	}
	return ""
}

func hasPrincipalCondition(s *yaml.Node) bool {
	return strings.Contains(strings.ToLower(conditionOf(s)), `"aws:principal`)
}
