package policy

import (
	"strings"
	"unicode/utf8"

	"github.com/ostraka/ostraka/internal/errs"
)

// Kind is the type of a policy. It determines the allowed elements, the size limit and the error
// codes.
type Kind uint8

// Policy kinds.
const (
	// Managed is a standalone identity-based policy, used as a permissions policy or a permissions
	// boundary.
	Managed Kind = iota
	// UserInline, GroupInline and RoleInline are identity-based policies that are part of one user,
	// group or role.
	UserInline
	GroupInline
	RoleInline
	// Session is passed when temporary credentials are issued, and limits their permissions.
	Session
	// Trust is a role's resource-based policy, which specifies the principals that can assume it.
	Trust
	// Bucket is the resource-based policy of a bucket.
	Bucket
	// Long is like Managed, with a size limit that fits the translation of any policy from MinIO.
	Long
	kindCount
)

// kinds contains AWS's rules for each kind. The limits come from "IAM and AWS STS quotas" and
// "Adding a bucket policy".
// https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_iam-quotas.html
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/add-bucket-policy.html
var kinds = [kindCount]struct {
	name    string
	max     int
	blanks  bool   // whitespace counts toward the size
	tooLong string // error code for an oversized policy
	code    string // error code for other problems
}{
	Managed:     {"managed", 6144, false, "LimitExceeded", "MalformedPolicyDocument"},
	UserInline:  {"inline user", 2048, false, "LimitExceeded", "MalformedPolicyDocument"},
	GroupInline: {"inline group", 5120, false, "LimitExceeded", "MalformedPolicyDocument"},
	RoleInline:  {"inline role", 10240, false, "LimitExceeded", "MalformedPolicyDocument"},
	Session:     {"session", 2048, true, "PackedPolicyTooLarge", "MalformedPolicyDocument"},
	Trust:       {"trust", 2048, false, "LimitExceeded", "MalformedPolicyDocument"},
	Bucket:      {"bucket", 20 << 10, true, "MalformedPolicy", "MalformedPolicy"},
	Long:        {"managed", 64 << 10, false, "LimitExceeded", "MalformedPolicyDocument"},
}

// maxSource is the maximum length of any policy including whitespace, as in the IAM API.
const maxSource = 128 << 10

// String names the kind.
func (k Kind) String() string { return kinds[k].name }

// MaxSize returns the largest Size that a policy of this kind may have. For inline policies, the
// limit applies to the combined size of all policies of one user, group or role.
func (k Kind) MaxSize() int { return kinds[k].max }

// size returns the size of source that counts toward the limit. Bucket policies are measured in
// bytes. Other kinds are measured in characters, and most of them exclude whitespace.
func (k Kind) size(source string) int {
	if k == Bucket {
		return len(source)
	}
	n := utf8.RuneCountInString(source)
	if !kinds[k].blanks {
		for _, blank := range []string{" ", "\t", "\r", "\n"} {
			n -= strings.Count(source, blank)
		}
	}
	return n
}

// Error reports an invalid policy. It wraps an *errs.Error of kind Invalid, whose public text gives
// the location of the problem.
type Error struct {
	Code string // AWS error code, such as MalformedPolicy
	err  error
}

// Error returns the operation and the public text.
func (e *Error) Error() string { return e.err.Error() }

// Unwrap returns the *errs.Error.
func (e *Error) Unwrap() error { return e.err }

// NewError returns an Error for callers that reject a policy for reasons of their own.
func NewError(code, message string) *Error { return reject(code, message) }

func reject(code, msg string) *Error {
	return &Error{Code: code, err: errs.E("policy.Parse", errs.Invalid, msg)}
}
