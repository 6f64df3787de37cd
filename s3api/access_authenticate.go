package s3api

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/ostraka/ostraka/auth"
	"github.com/ostraka/ostraka/internal/checksum"
	"github.com/ostraka/ostraka/internal/httpfront"
)

// Verifier verifies a request's signature before its body is read. *auth.Verifier implements it.
type Verifier interface {
	Verify(r *http.Request) (*auth.Request, error)
}

// objectOnly lists the operations that a signature marked auth.Request.ObjectOnly may perform.
var objectOnly = set("GetObject", "HeadObject", "PutObject", "UploadPart")

// identifyAnonymous marks the request as anonymous. It is the sender function of operations that
// are never signed.
func (c *call) identifyAnonymous() error {
	c.auth = &auth.Request{Identity: auth.Identity{Anonymous: true}, Host: c.r.Host}
	return nil
}

// rejectNonForm rejects a bucket POST that is not multipart/form-data.
func (c *call) rejectNonForm() error {
	return fail("PreconditionFailed", "").with("Condition", "Bucket POST must be of the enclosure-type multipart/form-data")
}

// authenticate verifies the signature. If the signature covers another host or path than the one
// that was routed, it routes the request again.
func (c *call) authenticate() error {
	sent := c.r.URL
	req, err := c.verify()
	if err != nil {
		return err
	}
	c.setCaller(req)
	// A proxy may have changed the Host header.
	if host := cmp.Or(req.Host, c.r.Host); c.r.URL != sent || host != c.r.Host && c.h.hostBucket(host) != c.h.hostBucket(c.r.Host) {
		r := *c.r
		r.Host = host
		to := c.h.route(&r)
		if to.other != nil {
			return fail("InvalidURI", "")
		}
		if err := c.parseAddress(to); err != nil {
			return err
		}
		if err := c.matchOperation(); err != nil {
			return err
		}
	}
	if req.Presigned {
		if err := c.queryToHeaders(); err != nil {
			return err
		}
		// The query may have contained a copy source, which changes the operation.
		if err := c.matchOperation(); err != nil {
			return err
		}
	}
	c.dropIgnoredHeaders()
	c.normalizeMinIORequest()
	return nil
}

// checkAnonymous rejects an anonymous request that arrived at a listener for signed requests, such as
// the console's port. A CORS preflight is never signed, and does not access objects.
func (c *call) checkAnonymous() error {
	if c.auth.Identity.Anonymous && c.op.method != http.MethodOptions && httpfront.IsSignedOnly(c.ctx) {
		return fail("AccessDenied", "This port accepts only signed requests. Send anonymous requests to the S3 port.")
	}
	return nil
}

// verify verifies the signature. A + in the path is normally a plus sign, but aws4fetch sends it
// for a space and signs %20. If only that reading matches the signature, verify replaces c.r.URL.
func (c *call) verify() (*auth.Request, error) {
	req, err := c.h.Verifier.Verify(c.r)
	if err == nil || auth.ReasonOf(err) != auth.ReasonSignatureDoesNotMatch {
		return req, err
	}
	sent, spaced := c.r.URL, *c.r.URL
	path := cmp.Or(sent.RawPath, sent.EscapedPath())
	if !strings.Contains(path, "+") {
		return nil, err
	}
	spaced.RawPath = strings.ReplaceAll(path, "+", "%20")
	spaced.Path, _ = url.PathUnescape(spaced.RawPath) // net/http has rejected invalid escapes.
	c.r.URL = &spaced
	req, second := c.h.Verifier.Verify(c.r)
	if auth.ReasonOf(second) == auth.ReasonSignatureDoesNotMatch {
		c.r.URL = sent
		return nil, err
	}
	return req, second
}

// setCaller records the request's caller.
func (c *call) setCaller(req *auth.Request) {
	c.auth = req
	c.rec.Account, c.rec.AccessKey, c.rec.Principal = req.Identity.AccountID, req.Identity.AccessKeyID, principal(req.Identity)
}

// recordRejectedKey records the access key of a request that failed to authenticate, if it exists.
func (c *call) recordRejectedKey(f *failure) {
	rejected, ok := errors.AsType[*auth.Error](f.cause)
	if ok && rejected.RejectedKey != "" && c.rec.Principal == "" {
		c.rec.AccessKey = rejected.RejectedKey
		c.rec.KeyRejected = true
	}
}

// queryHeaders lists the headers, other than x-amz-*, that a presigned URL may pass as
// parameters.
var queryHeaders = set("if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "content-md5", "content-type")

// queryToHeaders converts a presigned URL's header parameters back into headers, as AWS does,
// because SDKs move x-amz-* headers into the query when they presign. It rejects invalid header
// names and values, which would be stored as metadata and then break or vanish from responses.
//
// As on AWS, parameters that describe the body are ignored: SDKs put the checksum of an empty body
// there, because the signer does not know the content. The corresponding headers still apply,
// and so does a checksum that the URL also lists as a signed header.
func (c *call) queryToHeaders() error {
	kept := c.query[:0]
	for _, p := range c.query {
		n := strings.ToLower(p.name)
		if c.auth.V2 && (p.name == "AWSAccessKeyId" || p.name == "Expires" || p.name == "Signature") {
			continue // The signature has already been verified.
		}
		if c.auth.V2 && queryHeaders[n] && !isConditionalHeader(n) {
			// Signature Version 2 does not cover these parameters, so ignore them: anyone who has
			// the URL could have added them. A condition is safe, because it only restricts.
			continue
		}
		if !strings.HasPrefix(n, "x-amz-") && !queryHeaders[n] && !c.storesParam(n) || commonParams[p.name] {
			kept = append(kept, p)
			continue
		}
		if _, sum := checksum.FromHeader(n); sum && !slices.Contains(c.auth.HeadersInQuery, n) || bodyParams[n] {
			continue
		}
		if !httpguts.ValidHeaderFieldName(n) || !httpguts.ValidHeaderFieldValue(p.value) {
			return fail("InvalidArgument", "A query parameter that represents a header has an invalid header name or value.")
		}
		if isConditionalHeader(n) {
			if err := setCondition(c.r.Header, n, p.value); err != nil {
				return err
			}
		} else if c.r.Header.Get(n) == "" {
			c.r.Header.Set(n, p.value)
		}
	}
	c.query = kept
	return nil
}

// bodyParams lists the headers, other than checksums, that describe how a request body is
// transmitted. They are ignored if they appear as parameters of a presigned URL.
var bodyParams = set("x-amz-sdk-checksum-algorithm", "x-amz-trailer", "x-amz-decoded-content-length")

func principal(id auth.Identity) string {
	switch {
	case id.Anonymous:
		return ""
	case id.UserARN != "":
		return id.UserARN
	}
	return "arn:aws:iam::" + id.AccountID + ":root"
}

// reasonCodes maps the reasons of package auth to S3 error codes.
var reasonCodes = map[auth.Reason]string{
	auth.ReasonAccessDenied:                      "AccessDenied",
	auth.ReasonSignatureDoesNotMatch:             "SignatureDoesNotMatch",
	auth.ReasonInvalidAccessKeyID:                "InvalidAccessKeyId",
	auth.ReasonInvalidToken:                      "InvalidToken",
	auth.ReasonRequestTimeTooSkewed:              "RequestTimeTooSkewed",
	auth.ReasonExpired:                           "AccessDenied",
	auth.ReasonNotYetValid:                       "AccessDenied",
	auth.ReasonAuthorizationHeaderMalformed:      "AuthorizationHeaderMalformed",
	auth.ReasonAuthorizationQueryParametersError: "AuthorizationQueryParametersError",
	auth.ReasonInvalidArgument:                   "InvalidArgument",
	auth.ReasonInvalidRequest:                    "InvalidRequest",
	auth.ReasonInvalidURI:                        "InvalidURI",
	auth.ReasonMissingSecurityHeader:             "MissingSecurityHeader",
	auth.ReasonSignatureVersionNotSupported:      "InvalidRequest",
	auth.ReasonHeadersNotSigned:                  "AccessDenied",
	auth.ReasonXAmzContentSHA256Mismatch:         "XAmzContentSHA256Mismatch",
	auth.ReasonIncompleteBody:                    "IncompleteBody",
	auth.ReasonInvalidChunkSize:                  "InvalidChunkSizeError",
	auth.ReasonMissingContentLength:              "MissingContentLength",
	auth.ReasonMalformedTrailer:                  "MalformedTrailerError",
	auth.ReasonEntityTooLarge:                    "EntityTooLarge",
	auth.ReasonEntityTooSmall:                    "EntityTooSmall",
	auth.ReasonInvalidPolicyDocument:             "InvalidPolicyDocument",
	auth.ReasonPolicyConditionFailed:             "AccessDenied",
	auth.ReasonUnavailable:                       "SlowDown",
	auth.ReasonExpiredToken:                      "ExpiredToken",
}
