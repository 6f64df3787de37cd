package auth

import (
	"errors"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// Reason is the specific cause of a rejected request. s3api maps each to an S3 error code. The
// names follow S3's codes where one exists.
type Reason uint8

// Reasons for rejecting a request.
const (
	ReasonNone                         Reason = iota
	ReasonAccessDenied                        // not allowed, or signed in a way that S3 denies
	ReasonSignatureDoesNotMatch               // of the request, a chunk, a trailer or a policy
	ReasonInvalidAccessKeyID                  // unknown access key
	ReasonInvalidToken                        // missing, superfluous or wrong session token
	ReasonRequestTimeTooSkewed                // the date is too far from the server's clock
	ReasonExpired                             // expired presigned URL or POST policy
	ReasonNotYetValid                         // presigned URL dated in the future
	ReasonAuthorizationHeaderMalformed        // including a wrong region: see Error.Region
	// malformed authentication parameters in a presigned URL
	ReasonAuthorizationQueryParametersError
	ReasonInvalidArgument              // unknown scheme, several mechanisms, bad value
	ReasonInvalidRequest               // a header that contradicts another
	ReasonInvalidURI                   // path or query that does not decode
	ReasonMissingSecurityHeader        // x-amz-content-sha256 is missing
	ReasonSignatureVersionNotSupported // SigV2, SigV4A
	ReasonHeadersNotSigned             // x-amz-* headers that no signature covers
	ReasonXAmzContentSHA256Mismatch    // the body does not match its declared digest
	ReasonIncompleteBody               // shorter or longer than announced, or bad framing
	ReasonInvalidChunkSize             // the chunks of a streamed body are too small
	ReasonMissingContentLength         // no x-amz-decoded-content-length
	ReasonMalformedTrailer             // trailers differ from those announced
	ReasonEntityTooLarge               // the body exceeds its size limit
	ReasonEntityTooSmall               // a form upload is smaller than its policy's minimum
	ReasonInvalidPolicyDocument        // a POST policy that does not parse
	ReasonPolicyConditionFailed        // a POST form that its policy does not cover
	ReasonUnavailable                  // the access key cannot be looked up right now
	ReasonExpiredToken                 // expired temporary credentials
	reasonCount
)

var reasonTable = [reasonCount]struct {
	name string
	kind errs.Kind
}{
	ReasonNone:                              {"None", errs.Internal},
	ReasonAccessDenied:                      {"AccessDenied", errs.Denied},
	ReasonSignatureDoesNotMatch:             {"SignatureDoesNotMatch", errs.Denied},
	ReasonInvalidAccessKeyID:                {"InvalidAccessKeyId", errs.Denied},
	ReasonInvalidToken:                      {"InvalidToken", errs.Denied},
	ReasonRequestTimeTooSkewed:              {"RequestTimeTooSkewed", errs.Denied},
	ReasonExpired:                           {"Expired", errs.Denied},
	ReasonNotYetValid:                       {"NotYetValid", errs.Denied},
	ReasonAuthorizationHeaderMalformed:      {"AuthorizationHeaderMalformed", errs.Invalid},
	ReasonAuthorizationQueryParametersError: {"AuthorizationQueryParametersError", errs.Invalid},
	ReasonInvalidArgument:                   {"InvalidArgument", errs.Invalid},
	ReasonInvalidRequest:                    {"InvalidRequest", errs.Invalid},
	ReasonInvalidURI:                        {"InvalidURI", errs.Invalid},
	ReasonMissingSecurityHeader:             {"MissingSecurityHeader", errs.Invalid},
	ReasonSignatureVersionNotSupported:      {"SignatureVersionNotSupported", errs.Unsupported},
	ReasonHeadersNotSigned:                  {"HeadersNotSigned", errs.Denied},
	ReasonXAmzContentSHA256Mismatch:         {"XAmzContentSHA256Mismatch", errs.Invalid},
	ReasonIncompleteBody:                    {"IncompleteBody", errs.Incomplete},
	ReasonInvalidChunkSize:                  {"InvalidChunkSize", errs.Invalid},
	ReasonMissingContentLength:              {"MissingContentLength", errs.Invalid},
	ReasonMalformedTrailer:                  {"MalformedTrailer", errs.Invalid},
	ReasonEntityTooLarge:                    {"EntityTooLarge", errs.Invalid},
	ReasonEntityTooSmall:                    {"EntityTooSmall", errs.Invalid},
	ReasonInvalidPolicyDocument:             {"InvalidPolicyDocument", errs.Invalid},
	ReasonPolicyConditionFailed:             {"PolicyConditionFailed", errs.Denied},
	ReasonUnavailable:                       {"Unavailable", errs.Unavailable},
	ReasonExpiredToken:                      {"ExpiredToken", errs.Denied},
}

// String names the reason for logs and metrics.
func (r Reason) String() string {
	if r >= reasonCount {
		return "None"
	}
	return reasonTable[r].name
}

// Kind returns the kind of errors with this reason.
func (r Reason) Kind() errs.Kind {
	if r >= reasonCount {
		return errs.Internal
	}
	return reasonTable[r].kind
}

// Error describes a rejected request. It wraps an *errs.Error of the reason's kind, so errs.KindOf
// and errs.Public work on it. It contains no secrets.
type Error struct {
	Reason Reason
	// Region is the expected region. It is set if the credential scope names a different one.
	Region string
	// AccessKeyID and StringToSign are reported to a client whose signature does not match, as in
	// S3.
	AccessKeyID  string
	StringToSign string
	// RejectedKey is the request's access key ID, for logs. It is empty if no such key is known, because
	// an unknown ID may be a misplaced secret.
	RejectedKey string
	// KeyExpired is true if Reason is ReasonInvalidAccessKeyID because the key has expired.
	KeyExpired bool
	// CanonicalRequest is the Signature Version 4 canonical request, with secrets redacted.
	CanonicalRequest string
	// SignatureProvided is the signature that the client sent.
	SignatureProvided string
	// Expires, ServerTime and Life describe an expired presigned URL. Life is zero for Signature
	// Version 2.
	Expires, ServerTime time.Time
	Life                time.Duration
	// RequestTime and MaxSkew are set, with ServerTime, if Reason is ReasonRequestTimeTooSkewed.
	RequestTime time.Time
	MaxSkew     time.Duration
	// Headers lists the unsigned headers, if Reason is ReasonHeadersNotSigned.
	Headers []string
	// Field is the field that is missing from a POST form.
	Field string

	err error
}

// Error returns the operation, the public text and the cause.
func (e *Error) Error() string { return e.err.Error() }

// Unwrap returns the *errs.Error.
func (e *Error) Unwrap() error { return e.err }

// reject returns an Error. msg is sent to the client.
func reject(op string, r Reason, msg string) *Error {
	return &Error{Reason: r, err: errs.E(op, r.Kind(), msg)}
}

// rejectWithCause is reject with a cause for the log.
func rejectWithCause(op string, r Reason, msg string, cause error) *Error {
	return &Error{Reason: r, err: &errs.Error{Op: op, Kind: r.Kind(), Msg: msg, Err: cause}}
}

// ReasonOf returns the reason of the outermost *Error in err's chain, or ReasonNone.
func ReasonOf(err error) Reason {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Reason
	}
	return ReasonNone
}
