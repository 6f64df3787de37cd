package s3api

import (
	"net/http"
	"slices"
	"strings"
)

// This file makes sure that a conditional header is either evaluated or rejected. An ignored one
// could overwrite data, or satisfy a policy that requires conditional writes.

// conditionalHeaders lists the preconditions of RFC 9110, apart from If-Range.
var conditionalHeaders = []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"}

// isConditionalHeader reports whether name, in any case, is one of conditionalHeaders.
func isConditionalHeader(name string) bool {
	return slices.Contains(conditionalHeaders, http.CanonicalHeaderKey(name))
}

// acceptsCondition reports whether a request for the operation may have the conditional header.
func (op *operation) acceptsCondition(name string) bool {
	if op.header == replicaSelector {
		return false
	}
	switch op.name {
	case "GetObject", "HeadObject", "GetObjectAttributes":
		return true
	case "PutObject", "PostObject", "CopyObject", "CreateMultipartUpload", "UploadPart", "UploadPartCopy", "CompleteMultipartUpload":
		return name == "If-Match" || name == "If-None-Match"
	case "DeleteObject":
		return name == "If-Match"
	}

	// Caches add these two headers to any read, and a full response is always correct for them.
	isRead := op.method == http.MethodGet || op.method == http.MethodHead
	return isRead && (name == "If-None-Match" || name == "If-Modified-Since")
}

// checkConditions rejects the conditional headers that the operation does not accept.
func (op *operation) checkConditions(h http.Header) error {
	for _, name := range conditionalHeaders {
		if hasValue(h[name]) && !op.acceptsCondition(name) {
			return fail("NotImplemented", "A header you provided implies functionality that is not implemented.").with("Header", name)
		}
	}
	return nil
}

// hasValue reports whether any line of a header is not empty.
func hasValue(lines []string) bool { return strings.Join(lines, "") != "" }

// setCondition sets a conditional header from a query parameter or a form field. It rejects a header
// with another value, because one of the two conditions would be lost.
func setCondition(h http.Header, name, value string) error {
	if sent := h.Values(name); hasValue(sent) && !slices.Equal(sent, []string{value}) {
		return invalid(name, value, "The request specifies this condition twice, with different values.")
	}
	h.Set(name, value)
	return nil
}

// writeCondition returns the condition key value for a write's If-Match or If-None-Match header. A
// completion without such a header has the value that is stored with its upload.
func (c *call) writeCondition(header string) string {
	if isStrictCondition(header, parseETags(c.r.Header.Values(header))) {
		return c.r.Header.Get(header)
	}
	if c.op.name != "CompleteMultipartUpload" {
		return ""
	}

	stored, err := c.h.Store.UploadConditions(c.ctx, c.info, c.key, c.query.get("uploadId"))
	switch {
	case err != nil:
		return ""
	case header == "If-None-Match" && isStrictCondition(header, stored.IfNoneMatch):
		return "*"
	case header == "If-Match" && isStrictCondition(header, stored.IfMatch):
		return quote(strings.Join(stored.IfMatch, `", "`))
	}
	return ""
}

// isStrictCondition reports whether AWS accepts the ETags in the If-Match or If-None-Match header of
// a write. The other values, which OpenBuckets allows, must not satisfy a policy that requires
// conditional writes.
func isStrictCondition(header string, etags []string) bool {
	matchesAny := slices.Contains(etags, "*") || slices.Contains(etags, "W/*")
	return etags != nil && matchesAny == (header == "If-None-Match")
}
