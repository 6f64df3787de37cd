package auth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/checksum"
)

// DefaultMaxSkew is the maximum difference that S3 allows between a request's date and the server's
// clock.
const DefaultMaxSkew = 15 * time.Minute

// maxFormBody limits the body size of IAM and STS requests. Their clients do not send the payload
// hash, so the body must be read before the signature can be checked.
const maxFormBody = 1 << 20

// Config configures a Verifier.
type Config struct {
	Keys KeySource // required unless another key source is set
	// SigningKeys, if set, is used instead of Keys to verify signatures.
	SigningKeys SigningKeySource
	// SessionKeys and SessionSigningKeys replace Keys and SigningKeys if session tokens contain the
	// credentials' state.
	SessionKeys        SessionKeySource
	SessionSigningKeys SessionSigningKeySource
	Region             string // the server's region; "" accepts any
	// AnyRegion accepts any region in a credential scope, regardless of Region. Most clients of a
	// self-hosted server use an arbitrary region.
	AnyRegion bool
	// PublicHosts lists the names, with any non-default port, under which a reverse proxy that
	// rewrites the Host header publishes the server. Each name adds one verification attempt.
	PublicHosts []string
	Now         func() time.Time // defaults to time.Now
	MaxSkew     time.Duration    // defaults to DefaultMaxSkew
	// PostV2 also accepts Signature Version 2 in POST forms.
	PostV2 bool
	// FormChecksums allows checksum fields in POST forms even if the policy has no condition for
	// them, as Ceph does but AWS does not. Checksums only reject corrupted uploads and grant no
	// access.
	FormChecksums bool
	// FormChecksumsIf, if set, has the effect of FormChecksums whenever it returns true.
	FormChecksumsIf func() bool
	// V2 also accepts Signature Version 2 for S3 requests and presigned URLs. That version uses
	// SHA-1 and does not cover the body, the host or most of the query. Do not enable it for an API
	// that relies on those parts, such as the admin API.
	V2 bool
	// PresignedV2 accepts Signature Version 2 presigned URLs even if V2 is off, because boto3,
	// version 1 of the AWS CLI and s3cmd create them by default. They are limited to GET, HEAD and
	// PUT, to seven days, and to reading or writing one object (see Request.ObjectOnly).
	PresignedV2 bool
	// HostBucket returns the bucket in a Host header, or "" for a path-style request. V2 and
	// PresignedV2 are disabled if it is nil: version 2 signs the bucket name rather than the host,
	// so the verifier and the handler must derive the same bucket.
	HostBucket func(host string) string
	// Refresh, if set, is called by Verify and VerifyService once a signature is valid. It brings
	// the keys and permissions up to date, and the credentials are then checked again. After an
	// error, the request fails with ReasonUnavailable.
	Refresh func(r *http.Request, id *Identity) error
	// UpdateKeys, if set, is called if a signature does not match. It tries to bring the keys up to
	// date. If the key then has a new secret, the signature is verified again.
	UpdateKeys func(ctx context.Context)
}

// Verifier verifies requests. It is safe for concurrent use.
type Verifier struct {
	cfg  Config
	keys keyCache
}

// NewVerifier returns a verifier for cfg.
func NewVerifier(cfg Config) *Verifier {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.SessionKeys == nil && cfg.Keys != nil {
		cfg.SessionKeys = storedKeys{cfg.Keys}
	}
	if cfg.SessionSigningKeys == nil && cfg.SigningKeys != nil {
		cfg.SessionSigningKeys = remoteKeys{cfg.SigningKeys}
	}
	cfg.MaxSkew = cmp.Or(cfg.MaxSkew, DefaultMaxSkew)
	if cfg.HostBucket == nil {
		cfg.V2 = false
		cfg.PresignedV2 = false
	}
	return &Verifier{cfg: cfg}
}

// Request is a request with a valid signature, or an anonymous request.
type Request struct {
	Identity Identity
	// Body delivers the decoded payload; see the package's invariants. Close closes the request's
	// body. It is not safe for concurrent use.
	Body io.ReadCloser
	// DecodedLength is the length of Body, -1 if it is not known.
	DecodedLength int64
	Mode          PayloadMode
	// PayloadSHA256 is the lower case hex digest that the client declared, or "".
	PayloadSHA256 string
	// Host is the signed host. It is r.Host if that differs only in the port or if the request is
	// anonymous. Only this field may be used to determine the bucket.
	Host      string
	Region    string
	Service   string
	Presigned bool
	V2        bool // signed by Signature Version 2
	// ObjectOnly is true if the signature is valid only for reading or writing one object. The
	// handler must reject all other operations. See Config.PresignedV2.
	ObjectOnly    bool
	SignedHeaders []string
	// HeadersInQuery lists the SignedHeaders of a presigned URL that the request lacks, and whose
	// signed values are the query parameters of the same names.
	HeadersInQuery []string
	Time           time.Time     // signing time; zero for anonymous requests and V2 presigned URLs
	Expires        time.Duration // lifetime of a presigned URL, counted from Time; zero with V2

	trailers func() http.Header
}

// Trailers returns the trailers of the body. They are valid once Body has returned io.EOF or
// DecodedLength bytes, and nil before.
func (r *Request) Trailers() http.Header {
	if r.trailers == nil {
		return nil
	}
	return r.trailers()
}

// Verify verifies a request to S3. It reads nothing of the body. A request without any signature is
// anonymous, which is not an error. Every error is an *Error.
func (v *Verifier) Verify(r *http.Request) (*Request, error) { return v.VerifyService(r, "s3") }

// VerifyService is Verify for a credential scope that names service: "s3", "iam" or "sts". For
// services other than s3, a request without x-amz-content-sha256 has its body read, up to 1 MiB.
func (v *Verifier) VerifyService(r *http.Request, service string) (*Request, error) {
	out, err := v.verify(r, service)
	if err == nil {
		err = v.confirm(r, &out.Identity)
	}
	if err != nil {
		return nil, err // Avoid returning a typed nil.
	}
	return out, nil
}

// verify finds the request's claim, which is the access key, scope and signature that it presents,
// and verifies it with the matching version of the signature algorithm.
func (v *Verifier) verify(r *http.Request, service string) (*Request, *Error) {
	params, ok := parseQuery(r.URL.RawQuery)
	if !ok {
		return nil, refuse("auth.Verify", ReasonInvalidURI, "Couldn't parse the specified URI.")
	}

	allowV2 := service == "s3" && v.cfg.V2
	allowPresignedV2 := service == "s3" && (v.cfg.V2 || v.cfg.PresignedV2)
	c, anonymous, err := findClaim(r, params, allowV2, allowPresignedV2)
	switch {
	case err != nil:
		return nil, err
	case anonymous:
		return v.anonymous(r, service)
	case c.v2 != nil:
		return v.verifyV2(r, c.v2, params)
	}
	return v.verifyV4(r, c, params, service)
}

// verifyV4 verifies a Signature Version 4 claim.
func (v *Verifier) verifyV4(r *http.Request, c claim, params []param, service string) (*Request, *Error) {
	const op = "auth.Verify"
	if err := v.checkScope(c, service); err != nil {
		return nil, err
	}

	// An unknown key is reported before a wrong time, unless fetching the signing key takes an RPC.
	// That key is also not available for every date.
	timeErr := v.checkTime(c)
	if timeErr != nil && v.cfg.SessionSigningKeys != nil {
		return nil, timeErr
	}
	key := KeyClaim{c.accessKeyID, c.token}
	signer, err := v.findSigningKey(r.Context(), op, key, c.scope)
	if err != nil {
		return nil, err
	}
	if timeErr != nil {
		return nil, timeErr
	}

	if err := checkUnsigned(r, c); err != nil {
		return nil, err
	}
	payloads, form, err := payloadsOf(r, c, params, service)
	if err != nil {
		return nil, err
	}

	payload, host, inQuery, err := v.matchWithQuery(r, c, params, signer.key, payloads)
	if err != nil && err.Reason == ReasonSignatureDoesNotMatch {
		// The secret may have changed without this process knowing yet.
		if v.updateSigningKey(r.Context(), op, key, c.scope, &signer) {
			payload, host, inQuery, err = v.matchWithQuery(r, c, params, signer.key, payloads)
		}
	}
	if err != nil {
		return nil, err
	}
	signer.good()
	if err := v.checkToken(signer.id, c.token); err != nil {
		return nil, err
	}

	out := &Request{
		Identity:       signer.id,
		Host:           host,
		Region:         c.scope.region,
		Service:        service,
		Presigned:      c.presigned,
		SignedHeaders:  c.signed,
		HeadersInQuery: inQuery,
		Time:           c.time,
		Expires:        c.expires,
	}
	var seed *chunkSignature // The signatures of a streamed body's chunks follow from the request's.
	if payload == StreamingSigned || payload == StreamingSignedTrailer {
		seed = &chunkSignature{key: signer.key, time: c.time.Format(timeFormat), scope: c.scope.String(), previous: c.signature}
	}
	if err := setBody(out, r, payload, form, seed); err != nil {
		return nil, err
	}
	return out, nil
}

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
		return c, false, refuse(op, ReasonInvalidArgument, "Only one auth mechanism allowed; only the X-Amz-Algorithm query "+
			"parameter, Signature query string parameter or the Authorization header should be specified")
	}

	switch {
	case mechanisms == 0:
		return c, true, nil
	case v2 && presignedV2:
		c.v2, err = parsePresignedV2(params)
		return c, false, err
	case v2:
		return c, false, refuse(op, ReasonSignatureVersionNotSupported, notSupportedText)
	case v4:
		c, err = parsePresigned(params)
		if err == nil && c.time.Format(dayFormat) != c.scope.day {
			err = refuse(op, ReasonAuthorizationQueryParametersError, "Invalid credential date. This date is not the same as X-Amz-Date.")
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
		return c, refuse(op, ReasonSignatureVersionNotSupported, notSupportedText)
	case !strings.HasPrefix(scheme, algorithmV4):
		return c, refuse(op, ReasonInvalidArgument, "Unsupported Authorization Type")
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
		return c, refuse(op, ReasonAuthorizationHeaderMalformed,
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

// checkScope checks the service and the region of the credential scope.
func (v *Verifier) checkScope(c claim, service string) *Error {
	const op = "auth.checkScope"
	if c.scope.service != service {
		return refuse(op, c.malformed(), "The credential scope specifies an incorrect service; this endpoint belongs to \""+service+"\".")
	}
	if !v.cfg.AnyRegion && v.cfg.Region != "" && c.scope.region != v.cfg.Region {
		e := refuse(op, ReasonAuthorizationHeaderMalformed,
			"The authorization header is malformed; the region in the credential scope is wrong; expecting '"+v.cfg.Region+"'")
		if c.presigned {
			e = refuse(op, ReasonAuthorizationQueryParametersError,
				"Error parsing the X-Amz-Credential parameter; the region is wrong; expecting '"+v.cfg.Region+"'")
		}
		e.Region = v.cfg.Region
		return e
	}
	return nil
}

// checkTime rejects a presigned URL outside its lifetime, and any other request whose date differs
// from the clock by more than MaxSkew.
func (v *Verifier) checkTime(c claim) *Error {
	const op = "auth.checkTime"
	now := v.cfg.Now()
	ahead := c.time.Sub(now)

	switch {
	case c.presigned && ahead > v.cfg.MaxSkew:
		return refuse(op, ReasonNotYetValid, "Request is not yet valid")
	case c.presigned && (c.expires == 0 || -ahead > c.expires):
		return expired(op, c.time.Add(c.expires), now, c.expires)
	case !c.presigned && (ahead > v.cfg.MaxSkew || -ahead > v.cfg.MaxSkew):
		e := refuse(op, ReasonRequestTimeTooSkewed, "The difference between the request time and the current time is too large.")
		e.RequestTime = c.time
		e.ServerTime = now
		e.MaxSkew = v.cfg.MaxSkew
		return e
	}
	return nil
}

const amzPrefix = "x-amz-"

// cloudFrontID is a header that CloudFront adds to each request that it forwards, so the client
// cannot sign it. It only identifies the request, and the server ignores it.
const cloudFrontID = "x-amz-cf-id"

// checkUnsigned rejects x-amz-* headers that the signature does not cover. Otherwise the holder of
// a presigned URL could add a copy source or ACL that its signer never authorized. The payload hash
// is exempt for presigned URLs, because it only adds a restriction. So is cloudFrontID.
func checkUnsigned(r *http.Request, c claim) *Error {
	var unsigned []string
	for name := range r.Header {
		if len(name) < len(amzPrefix) || !strings.EqualFold(name[:len(amzPrefix)], amzPrefix) {
			continue
		}
		name = strings.ToLower(name)
		if slices.Contains(c.signed, name) {
			continue
		}
		if name == cloudFrontID || c.presigned && name == "x-amz-content-sha256" {
			continue
		}
		unsigned = append(unsigned, name)
	}
	if unsigned == nil {
		return nil
	}
	slices.Sort(unsigned)
	e := refuse("auth.checkUnsigned", ReasonHeadersNotSigned, "There were headers present in the request which were not signed")
	e.Headers = unsigned
	return e
}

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

// payloadsOf returns the payload hashes that the client may have signed. form is the body, if it
// had to be read to compute the hash.
func payloadsOf(r *http.Request, c claim, params []param, service string) (payloads []string, form []byte, err *Error) {
	const op = "auth.payloadsOf"
	headers := r.Header.Values("X-Amz-Content-Sha256")
	if len(headers) > 1 {
		return nil, nil, refuse(op, ReasonInvalidRequest, "x-amz-content-sha256 occurs more than once")
	}
	if c.presigned {
		// A signed header takes precedence, then the query parameter, then UNSIGNED-PAYLOAD. Some
		// SDKs sign the header's value without listing the header as signed.
		if len(headers) == 1 && slices.Contains(c.signed, "x-amz-content-sha256") {
			return headers, nil, nil
		}
		for _, p := range params {
			if strings.EqualFold(p.name, "X-Amz-Content-Sha256") {
				return []string{p.value}, nil, nil
			}
		}
		payloads = append([]string{UnsignedPayload}, headers...)
		if service != "s3" {
			// Services other than S3 do not use UNSIGNED-PAYLOAD. Their presigned URLs sign the
			// hash of an empty body.
			payloads = append(payloads, emptySHA256)
		}
		return payloads, nil, nil
	}

	if len(headers) == 1 {
		return headers, nil, nil
	}
	if service == "s3" {
		return nil, nil, refuse(op, ReasonMissingSecurityHeader, "Missing required header for this request: x-amz-content-sha256")
	}

	if r.Body != nil {
		var e error
		if form, e = io.ReadAll(io.LimitReader(r.Body, maxFormBody+1)); e != nil {
			return nil, nil, bodyError(op, e)
		}
		if len(form) > maxFormBody {
			return nil, nil, refuse(op, ReasonEntityTooLarge, "Your request is larger than the maximum allowed size")
		}
	}
	if form == nil {
		form = []byte{}
	}
	return []string{HashPayload(form)}, form, nil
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
		return "", "", refuse(op, ReasonInvalidURI, "Couldn't parse the specified URI.")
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

	e := refuse(op, ReasonSignatureDoesNotMatch,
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

// checkToken verifies the session token and rejects expired credentials. It runs after signature
// verification, so only a holder of the secret learns about expiry.
func (v *Verifier) checkToken(id Identity, token string) *Error {
	const op = "auth.checkToken"
	switch {
	case subtle.ConstantTimeCompare([]byte(id.SessionToken), []byte(token)) != 1:
		return refuse(op, ReasonInvalidToken, invalidToken)
	case id.Session != nil && !v.cfg.Now().Before(id.Session.Expires):
		return refuse(op, ReasonExpiredToken, "The provided token has expired.")
	}
	return nil
}

const invalidToken = "The provided token is malformed or otherwise invalid."

// anonymous returns the Request for a request without a signature. Its payload hash is still
// verified.
func (v *Verifier) anonymous(r *http.Request, service string) (*Request, *Error) {
	const op = "auth.Verify"
	payload := UnsignedPayload
	switch headers := r.Header.Values("X-Amz-Content-Sha256"); len(headers) {
	case 0:
	case 1:
		payload = headers[0]
	default:
		return nil, refuse(op, ReasonInvalidRequest, "x-amz-content-sha256 occurs more than once")
	}
	out := &Request{Identity: Identity{Anonymous: true}, Host: r.Host, Region: v.cfg.Region, Service: service}
	if err := setBody(out, r, payload, nil, nil); err != nil {
		return nil, err
	}
	return out, nil
}

// setBody sets out.Body. payload is the signed payload hash. form is the body if it has already
// been read and verified. sig is nil if there is no seed signature for chunks.
func setBody(out *Request, r *http.Request, payload string, form []byte, sig *chunkSignature) *Error {
	const op = "auth.setBody"
	body := r.Body
	if body == nil {
		body = http.NoBody
	}
	mode, err := parsePayload(payload)
	if err != nil {
		return err
	}

	// An unsigned hash header on a presigned URL can restrict an unsigned payload, but cannot
	// replace a signed hash.
	if h := r.Header.Get("X-Amz-Content-Sha256"); h != "" && h != payload {
		if mode != ModeUnsigned {
			return refuse(op, ReasonInvalidRequest, "x-amz-content-sha256 differs from the payload hash that was signed")
		}
		if mode, err = parsePayload(h); err != nil {
			return err
		}
		payload = h
	}
	if mode.signedChunks() && (sig == nil || out.Presigned) {
		return refuse(op, ReasonInvalidRequest, "x-amz-content-sha256 specifies signed chunks, which require an Authorization header")
	}
	out.Mode = mode
	if mode == ModeSHA256 {
		out.PayloadSHA256 = strings.ToLower(payload)
	}

	announced, err := announcedTrailers(r)
	if err != nil {
		return err
	}
	// The AWS SDK for Java can announce a trailer and then send that checksum as a header.
	required := slices.DeleteFunc(slices.Clone(announced), func(name string) bool { return r.Header.Get(name) != "" })
	if len(required) > 0 && !mode.hasTrailers() {
		return refuse(op, ReasonInvalidRequest, "x-amz-trailer requires a STREAMING-...-TRAILER value in x-amz-content-sha256")
	}

	if mode.streaming() {
		length, err := decodedLength(r)
		if err != nil {
			return err
		}
		if !mode.signedChunks() {
			sig = nil
		}
		b := newChunkedBody(body, length, sig, mode.hasTrailers(), announced)
		b.required = required
		out.Body = b
		out.DecodedLength = length
		out.trailers = b.Trailers
		return nil
	}
	if form != nil {
		out.Body = formBody{bytes.NewReader(form), body}
		out.DecodedLength = int64(len(form))
		out.PayloadSHA256 = HashPayload(form)
		return nil
	}

	out.DecodedLength = r.ContentLength
	if body == http.NoBody {
		out.DecodedLength = 0
	}
	if mode == ModeSHA256 && out.DecodedLength == 0 && out.PayloadSHA256 != emptySHA256 {
		return refuse(op, ReasonXAmzContentSHA256Mismatch, mismatchText)
	}
	out.Body = newPlainBody(body, out.DecodedLength, out.PayloadSHA256)
	return nil
}

// formBody is a body that was read already.
type formBody struct {
	*bytes.Reader
	io.Closer
}

// announcedTrailers parses x-amz-trailer. Only checksums can be trailers.
func announcedTrailers(r *http.Request) ([]string, *Error) {
	var names []string
	for _, line := range r.Header.Values("X-Amz-Trailer") {
		for name := range strings.SplitSeq(line, ",") {
			name = strings.ToLower(strings.Trim(name, " \t"))
			if name == "" {
				continue
			}
			if _, ok := checksum.FromHeader(name); !ok || slices.Contains(names, name) {
				return nil, refuse("auth.announcedTrailers", ReasonInvalidRequest,
					"The value specified in the x-amz-trailer header is not supported")
			}
			names = append(names, name)
		}
	}
	return names, nil
}

// decodedLength parses x-amz-decoded-content-length.
func decodedLength(r *http.Request) (int64, *Error) {
	const op = "auth.decodedLength"
	values := r.Header.Values("X-Amz-Decoded-Content-Length")
	if len(values) == 0 {
		return 0, refuse(op, ReasonMissingContentLength, "You must provide the x-amz-decoded-content-length HTTP header.")
	}
	n, err := strconv.ParseUint(values[0], 10, 63)
	if err != nil || len(values) > 1 {
		return 0, refuse(op, ReasonInvalidArgument, "x-amz-decoded-content-length is invalid")
	}
	return int64(n), nil
}

// lookup returns an access key's secret and its identity, with AccessKeyID set.
func (v *Verifier) lookup(ctx context.Context, op string, c KeyClaim) (secret string, id Identity, err *Error) {
	secret, id, ok := v.cfg.SessionKeys.Secret(ctx, c)
	if !ok || secret == "" { // Any client could sign with an empty secret.
		return "", Identity{}, unknownKey(op, c)
	}
	id.Anonymous = false
	id.AccessKeyID = c.AccessKeyID
	return secret, id, nil
}
