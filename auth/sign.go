package auth

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
)

// UnsignedPayload is the payload hash of a body that the signature does not cover.
const UnsignedPayload = "UNSIGNED-PAYLOAD"

// HashPayload returns the payload hash of a body.
func HashPayload(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}

// SignRequest signs req with an Authorization header. It sets X-Amz-Date, X-Amz-Content-Sha256 and,
// for temporary credentials, X-Amz-Security-Token. The signature covers all x-amz-* headers,
// Content-Type, Content-Md5 and the host. payloadHash is the hex SHA-256 of the body,
// UnsignedPayload, a STREAMING-… value, or "" for an empty body.
func SignRequest(req *http.Request, c Credentials, region, service, payloadHash string, now time.Time) error {
	const op = "auth.SignRequest"
	payloadHash = cmp.Or(payloadHash, emptySHA256)
	now = now.UTC()
	req.Header.Set("X-Amz-Date", now.Format(timeFormat))
	req.Header.Set("X-Amz-Content-Sha256", payloadHash)
	if c.SessionToken != "" {
		req.Header.Set("X-Amz-Security-Token", c.SessionToken)
	}
	params, ok := parseQuery(req.URL.RawQuery)
	if !ok {
		return errs.E(op, errs.Invalid, "invalid percent-encoding in the query")
	}
	uris, ok := canonicalURIs(req.URL.EscapedPath())
	if !ok {
		return errs.E(op, errs.Invalid, "invalid percent-encoding in the path")
	}
	signed := headersToSign(req)
	s := scope{now.Format(dayFormat), region, service}
	names := strings.Join(signed, ";")
	canonical := canonicalRequest(req.Method, uris[0], canonicalQuery(params, ""),
		canonicalHeaders(req, hostOf(req), signed, false), names, payloadHash)
	sig := signature(signingKey(c.Secret, s), stringToSign(now, s, canonical))
	req.Header.Set("Authorization", algorithmV4+" Credential="+c.AccessKeyID+"/"+s.String()+
		",SignedHeaders="+names+",Signature="+sig)
	return nil
}

// Presign returns a presigned URL for req without modifying req. expires is rounded down to seconds
// and must be between one second and seven days. The signature covers the host and any x-amz-*,
// Content-Type and Content-Md5 headers of req, so the URL's user must send the same headers. It
// does not cover the body.
func Presign(req *http.Request, c Credentials, region, service string, expires time.Duration, now time.Time) (string, error) {
	const op = "auth.Presign"
	seconds := int64(expires / time.Second)
	if seconds < 1 || seconds > maxExpires {
		return "", errs.E(op, errs.Invalid, "expiry must be between one second and seven days")
	}
	params, ok := parseQuery(req.URL.RawQuery)
	if !ok {
		return "", errs.E(op, errs.Invalid, "invalid percent-encoding in the query")
	}
	uris, ok := canonicalURIs(req.URL.EscapedPath())
	if !ok {
		return "", errs.E(op, errs.Invalid, "invalid percent-encoding in the path")
	}
	now = now.UTC()
	s := scope{now.Format(dayFormat), region, service}
	signed := headersToSign(req)
	names := strings.Join(signed, ";")
	params = append(params,
		param{"X-Amz-Algorithm", algorithmV4},
		param{"X-Amz-Credential", c.AccessKeyID + "/" + s.String()},
		param{"X-Amz-Date", now.Format(timeFormat)},
		param{"X-Amz-Expires", strconv.FormatInt(seconds, 10)},
		param{"X-Amz-SignedHeaders", names})
	if c.SessionToken != "" {
		params = append(params, param{"X-Amz-Security-Token", c.SessionToken})
	}
	query := canonicalQuery(params, "")
	canonical := canonicalRequest(req.Method, uris[0], query, canonicalHeaders(req, hostOf(req), signed, false), names, UnsignedPayload)
	u := *req.URL
	u.RawQuery = query + "&X-Amz-Signature=" + signature(signingKey(c.Secret, s), stringToSign(now, s, canonical))
	return u.String(), nil
}

// headersToSign returns the sorted, lowercase names of the headers that the signature covers.
func headersToSign(req *http.Request) []string {
	names := []string{"host"}
	for k := range req.Header {
		k = strings.ToLower(k)
		if strings.HasPrefix(k, "x-amz-") || k == "content-type" || k == "content-md5" {
			names = append(names, k)
		}
	}
	slices.Sort(names)
	return names
}

// hostOf returns the Host header that a client request will carry.
func hostOf(req *http.Request) string {
	return cmp.Or(req.Host, req.URL.Host)
}
