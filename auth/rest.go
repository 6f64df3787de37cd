package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// VerifyREST verifies the Authorization header of a request to a JSON API whose clients follow the
// signing rules of AWS services other than S3: they encode the path twice, and always sign the hash of
// the body, whatever x-amz-content-sha256 contains. body is the complete request body. The credential
// scope must name one of services. For the service s3, the path may also be encoded once.
//
// Anonymous and presigned requests are rejected. The result has no Body. Every error is an *Error.
func (v *Verifier) VerifyREST(r *http.Request, body []byte, services ...string) (*Request, error) {
	out, err := v.verifyREST(r, body, services)
	if err != nil {
		return nil, err // Avoid returning a typed nil.
	}
	return out, nil
}

func (v *Verifier) verifyREST(r *http.Request, body []byte, services []string) (*Request, *Error) {
	const op = "auth.VerifyREST"
	params, ok := parseQuery(r.URL.RawQuery)
	if !ok {
		return nil, reject(op, ReasonInvalidURI, "Couldn't parse the specified URI.")
	}
	c, anonymous, err := findClaim(r, params, false, false)
	switch {
	case err != nil:
		return nil, err
	case anonymous || c.presigned:
		return nil, reject(op, ReasonAccessDenied, "The request must be signed in its Authorization header.")
	case !slices.Contains(services, c.scope.service):
		return nil, reject(op, c.malformed(), "The credential scope must specify one of these services: "+strings.Join(services, ", ")+".")
	}
	if err := v.checkScope(c, c.scope.service); err != nil {
		return nil, err
	}
	if err := v.checkTime(c); err != nil {
		return nil, err
	}
	by, err := v.findSigningKey(r.Context(), op, KeyClaim{c.accessKeyID, c.token}, c.scope)
	if err != nil {
		return nil, v.explainKey(err, c.accessKeyID)
	}
	sum := sha256.Sum256(body)
	payloads := []string{hex.EncodeToString(sum[:]), base64.StdEncoding.EncodeToString(sum[:])}
	twice := *r
	twice.URL = &url.URL{Path: r.URL.EscapedPath(), RawQuery: r.URL.RawQuery}
	_, host, err := v.match(&twice, c, params, by.key, payloads)
	if err != nil && c.scope.service == "s3" {
		_, host, err = v.match(r, c, params, by.key, payloads)
	}
	if err != nil {
		return nil, v.explainKey(err, c.accessKeyID)
	}
	by.onVerified()
	return &Request{
		Identity: by.id, Host: host, Region: c.scope.region, Service: c.scope.service, SignedHeaders: c.signed, Time: c.time,
	}, v.checkToken(by.id, c.token)
}
