package auth

import (
	"net/http"
	"strings"
)

const notSupportedText = "The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256."

// findClaim parses the signature of r, which may use at most one authentication mechanism. allowV2
// accepts Signature Version 2 in the Authorization header, and presignedV2 accepts it in the query.
func findClaim(r *http.Request, params []param, allowV2, presignedV2 bool) (c claim, anonymous bool, err *Error) {
	const op = "auth.findClaim"
	var v4, v2ID, v2Signature bool
	for _, p := range params {
		switch p.name {
		case "X-Amz-Algorithm", "X-Amz-Credential", "X-Amz-Signature":
			v4 = true
		case "AWSAccessKeyId":
			v2ID = true
		case "Signature":
			v2Signature = true
		}
	}

	headers := r.Header.Values("Authorization")
	v2 := v2ID && v2Signature || presignedV2 && (v2ID || v2Signature)
	mechanisms := len(headers)
	if v4 {
		mechanisms++
	}
	if v2 {
		mechanisms++
	}
	if mechanisms > 1 {
		return c, false, reject(op, ReasonInvalidArgument, "Only one auth mechanism allowed; only the X-Amz-Algorithm query "+
			"parameter, Signature query string parameter or the Authorization header should be specified")
	}

	switch {
	case mechanisms == 0:
		return c, true, nil
	case v2 && presignedV2:
		c.v2, err = parsePresignedV2(params)
		return c, false, err
	case v2:
		return c, false, reject(op, ReasonSignatureVersionNotSupported, notSupportedText)
	case v4:
		c, err = parsePresigned(params)
		if err == nil && c.time.Format(dayFormat) != c.scope.day {
			err = reject(op, ReasonAuthorizationQueryParametersError, "Invalid credential date. This date is not the same as X-Amz-Date.")
		}
		return c, false, err
	}
	c, err = parseHeaderClaim(r, headers[0], allowV2)
	return c, false, err
}

// parseHeaderClaim parses the claim of a request that has the given Authorization header.
func parseHeaderClaim(r *http.Request, header string, allowV2 bool) (c claim, err *Error) {
	const op = "auth.findClaim"
	value := strings.Trim(header, " \t")
	scheme, _, _ := strings.Cut(value, " ")
	switch {
	case scheme == algorithmV2 && allowV2:
		c.v2, err = parseAuthorizationV2(r, value)
		return c, err
	case scheme == algorithmV2, strings.HasPrefix(scheme, "AWS4-ECDSA-"):
		return c, reject(op, ReasonSignatureVersionNotSupported, notSupportedText)
	case !strings.HasPrefix(scheme, algorithmV4):
		return c, reject(op, ReasonInvalidArgument, "Unsupported Authorization Type")
	}

	c, err = parseAuthorization(value)
	if err != nil {
		return c, err
	}
	c.token = r.Header.Get("X-Amz-Security-Token")
	c.time, err = headerTime(r, c.signed)
	if err != nil {
		return c, err
	}
	if c.time.Format(dayFormat) != c.scope.day {
		return c, reject(op, ReasonAuthorizationHeaderMalformed,
			"The authorization header is malformed; Invalid credential date. This date is not the same as X-Amz-Date.")
	}
	return c, nil
}

// malformed returns the Reason for an invalid claim, which differs between headers and presigned
// URLs.
func (c claim) malformed() Reason {
	if c.presigned {
		return ReasonAuthorizationQueryParametersError
	}
	return ReasonAuthorizationHeaderMalformed
}
