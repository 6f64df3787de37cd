package auth

import (
	"net/http"
	"slices"
	"strings"
)

// This file compares a Signature Version 4 signature with the requests that the client may have
// signed.

// withHeadersFromQuery returns a copy of r in which the query supplies the signed x-amz-* headers
// that r lacks, and the names of those headers. Version 2 of the AWS SDK for JavaScript puts such
// values in the query of a presigned URL, and also signs them as headers.
func withHeadersFromQuery(r *http.Request, signed []string, params []param) (with *http.Request, names []string) {
	with = r.WithContext(r.Context())
	with.Header = r.Header.Clone()
	for _, p := range params {
		name := strings.ToLower(p.name)
		if strings.HasPrefix(name, amzPrefix) && len(valuesOf(with.Header, name)) == 0 && slices.Contains(signed, name) {
			with.Header.Set(name, p.value)
			names = append(names, name)
		}
	}
	return with, names
}

// matchWithQuery is like match, but also accepts a presigned URL that has signed headers in its
// query. inQuery lists them.
func (v *Verifier) matchWithQuery(
	r *http.Request, c claim, params []param, key []byte, payloads []string,
) (payload, host string, inQuery []string, err *Error) {
	payload, host, err = v.match(r, c, params, key, payloads)
	if err != nil && c.presigned {
		if with, names := withHeadersFromQuery(r, c.signed, params); names != nil {
			inQuery = names
			payload, host, err = v.match(with, c, params, key, payloads)
		}
	}
	return payload, host, inQuery, err
}

// match verifies the signature against each variant of the canonical request that the client may
// have signed. It returns the payload hash and host of the variant that matches.
func (v *Verifier) match(r *http.Request, c claim, params []param, key []byte, payloads []string) (payload, host string, err *Error) {
	const op = "auth.Verify"
	uris, ok := canonicalURIs(r.URL.EscapedPath())
	if !ok {
		return "", "", reject(op, ReasonInvalidURI, "Couldn't parse the specified URI.")
	}
	skip := ""
	if c.presigned {
		skip = "X-Amz-Signature"
	}
	queries := canonicalQueries(params, skip)
	names := strings.Join(c.signed, ";")

	// A mismatch reports the first variant, which is the standard one.
	var firstToSign, firstRequest string
	for _, host := range v.hosts(r.Host) {
		for _, headers := range headerForms(r, host, c.signed) {
			for _, uri := range uris {
				for _, payload := range payloads {
					for _, query := range queries {
						request := canonicalRequest(r.Method, uri, query, headers, names, payload)
						toSign := stringToSign(c.time, c.scope, request)
						if sameSignature(signature(key, toSign), c.signature) {
							return payload, v.effectiveHost(r.Host, host), nil
						}
						if firstToSign == "" {
							firstToSign = toSign
							firstRequest = request
						}
					}
				}
			}
		}
	}

	e := reject(op, ReasonSignatureDoesNotMatch,
		"The request signature we calculated does not match the signature you provided. Check your key and signing method.")
	e.AccessKeyID = c.accessKeyID
	e.StringToSign = firstToSign
	e.CanonicalRequest = hideSecrets(firstRequest)
	e.SignatureProvided = c.signature
	return "", "", e
}

// hosts returns the host names that the client may have signed: the Host header, the public names,
// and the Host header without its port or with a default port. Some clients sign the port
// incorrectly, which goes unnoticed on AWS because it uses only default ports. For example,
// git-annex omits the port, and others sign a port that their HTTP library does not send.
func (v *Verifier) hosts(host string) []string {
	out := append([]string{host}, v.cfg.PublicHosts...)
	if i := strings.LastIndexByte(host, ':'); i > 0 && strings.IndexByte(host[i:], ']') < 0 {
		return append(out, host[:i])
	}
	return append(out, host+":80", host+":443")
}

// effectiveHost returns the host name that the client used: the signed name, unless its port was
// wrong.
func (v *Verifier) effectiveHost(sent, signed string) string {
	if slices.Contains(v.cfg.PublicHosts, signed) || sent == signed+":80" || sent == signed+":443" {
		return signed
	}
	return sent
}
