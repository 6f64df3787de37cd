// Package policy implements the AWS IAM policy language. Parse converts a document into a Policy,
// and Evaluate decides a Request from the applicable policies. The package does not use storage,
// HTTP or a clock.
//
// Parsing is strict, so that no part of a policy is silently ignored later. An unknown operator,
// action, condition key or element, or a resource that cannot match anything, is rejected with
// AWS's error code and its location. Actions and condition keys of other AWS services are accepted
// in identity-based policies and never match. Each API checks the allowed characters itself.
// ParseLenient makes one exception, for nonexistent actions in an Allow.
//
// Suggested reading order: kind.go (policy types and limits), parse.go (policy structure),
// action.go, resource.go, principal.go and condition.go (elements), key.go (condition keys),
// pattern.go (wildcards and variables), evaluate.go (decisions), explain.go (their reasons),
// public.go (public bucket policies). gen.go generates data.go, which lists AWS's actions, resource
// types and condition keys.
//
// # Invariants
//
//   - String returns a policy's original text, byte for byte.
//   - The default is to deny: an unknown action, a resource without an owner and a policy of the
//     wrong type allow nothing.
//   - An applicable Deny always wins, except that the root user can always repair the policies of
//     its own buckets.
//   - A parsed policy is immutable and Evaluate has no side effects, so goroutines can share
//     policies.
//   - Matching takes time proportional to the pattern length times the text length, for any
//     wildcards. A decision takes at most a few milliseconds; a request that needs more work is
//     denied.
package policy
