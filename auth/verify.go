package auth

import (
	"cmp"
	"context"
	"crypto/subtle"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// DefaultMaxSkew is the maximum difference that S3 allows between a request's date and the server's
// clock.
const DefaultMaxSkew = 15 * time.Minute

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
	// RepeatedParamsIf, if set, reports whether a presigned PUT may repeat one of its x-amz-* parameters
	// as an unsigned header with the same value.
	RepeatedParamsIf func() bool
	// SmallChunksIf, if set, reports whether any chunk of a streamed body may be smaller than 8 KiB.
	// The number of chunks is then limited in proportion to the body's size.
	SmallChunksIf func() bool
	// V2 also accepts Signature Version 2 for S3 requests and presigned URLs. That version uses
	// SHA-1 and does not cover the body, the host or most of the query. Do not enable it for an API
	// that relies on those parts, such as the admin API.
	V2 bool
	// PresignedV2 accepts Signature Version 2 presigned URLs even if V2 is off, because boto3,
	// version 1 of the AWS CLI and s3cmd create them by default. They are limited to GET, HEAD and
	// PUT, to seven days, and to reading or writing one object (see Request.ObjectOnly).
	PresignedV2 bool
	// HeaderV2If, if set, reports whether to accept Signature Version 2 in the Authorization header
	// even if V2 is off. It has no effect on presigned URLs.
	HeaderV2If func() bool
	// HostBucket returns the bucket in a Host header, or "" for a path-style request. V2, PresignedV2
	// and HeaderV2If are disabled if it is nil: version 2 signs the bucket name rather than the host,
	// so the verifier and the handler must derive the same bucket.
	HostBucket func(host string) string
	// Refresh, if set, is called by Verify and VerifyService once a signature is valid. It brings
	// the keys and permissions up to date, and the credentials are then checked again. After an
	// error, the request fails with ReasonUnavailable.
	Refresh func(r *http.Request, id *Identity) error
	// UpdateKeys, if set, is called if a signature does not match. It tries to bring the keys up to
	// date. If the key then has a new secret, the signature is verified again.
	UpdateKeys func(ctx context.Context)
	// FindKey, if set, is called for a rejected request. It reports whether an access key exists,
	// active or not, and whether it has expired. It must not block on the network.
	FindKey func(accessKeyID string) (exists, expired bool)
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
		cfg.HeaderV2If = nil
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

	chunks *chunkedBody // the decoder of Body, or nil if it is not chunked
}

// Trailers returns the trailers of the body. They are valid once Body has returned io.EOF or
// DecodedLength bytes, and nil before.
func (r *Request) Trailers() http.Header {
	if r.chunks == nil {
		return nil
	}
	return r.chunks.Trailers()
}

// SetBufferBudget lets a large body with signed chunks ask b for a larger buffer. Call it before
// Body is read.
func (r *Request) SetBufferBudget(b BufferBudget) {
	if r.chunks != nil {
		r.chunks.budget = b
	}
}

// Verify verifies a request to S3. It reads nothing of the body. A request without any signature is
// anonymous, which is not an error. Every error is an *Error.
func (v *Verifier) Verify(r *http.Request) (*Request, error) { return v.VerifyService(r, "s3") }

// VerifyService is Verify for a credential scope that names service: "s3", "iam" or "sts". For
// services other than s3, a request without x-amz-content-sha256 has its body read, up to 1 MiB.
func (v *Verifier) VerifyService(r *http.Request, service string) (*Request, error) {
	out, err := v.verify(r, service)
	if err == nil {
		err = v.explainKey(v.confirm(r, &out.Identity), out.Identity.AccessKeyID)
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
		return nil, reject("auth.Verify", ReasonInvalidURI, "Couldn't parse the specified URI.")
	}

	allowV2 := service == "s3" && (v.cfg.V2 || v.cfg.HeaderV2If != nil && v.cfg.HeaderV2If())
	allowPresignedV2 := service == "s3" && (v.cfg.V2 || v.cfg.PresignedV2)
	c, anonymous, err := findClaim(r, params, allowV2, allowPresignedV2)
	switch {
	case err != nil:
		return nil, err
	case anonymous:
		return v.anonymous(r, service)
	case c.v2 != nil:
		out, err := v.verifyV2(r, c.v2, params)
		return out, v.explainKey(err, c.v2.accessKeyID)
	}
	out, err := v.verifyV4(r, c, params, service)
	return out, v.explainKey(err, c.accessKeyID)
}

// verifyV4 verifies a Signature Version 4 claim.
func (v *Verifier) verifyV4(r *http.Request, c claim, params []param, service string) (*Request, *Error) {
	const op = "auth.Verify"
	if err := v.checkScope(c, service); err != nil {
		return nil, err
	}

	// An unknown key is normally reported before a wrong time. If signing keys come from another
	// process, the time is reported first: a lookup takes an RPC, and fails for a date that is far
	// off.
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

	if err := v.checkUnsigned(r, c, params); err != nil {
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
	signer.onVerified()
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
	if err := v.setBody(out, r, payload, form, seed); err != nil {
		return nil, err
	}
	return out, nil
}

// checkScope checks the service and the region of the credential scope.
func (v *Verifier) checkScope(c claim, service string) *Error {
	const op = "auth.checkScope"
	if c.scope.service != service {
		return reject(op, c.malformed(), "The credential scope specifies an incorrect service; this endpoint belongs to \""+service+"\".")
	}
	if !v.cfg.AnyRegion && v.cfg.Region != "" && c.scope.region != v.cfg.Region {
		e := reject(op, ReasonAuthorizationHeaderMalformed,
			"The authorization header is malformed; the region in the credential scope is wrong; expecting '"+v.cfg.Region+"'")
		if c.presigned {
			e = reject(op, ReasonAuthorizationQueryParametersError,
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
		return reject(op, ReasonNotYetValid, "Request is not yet valid")
	case c.presigned && (c.expires == 0 || -ahead > c.expires):
		return expired(op, c.time.Add(c.expires), now, c.expires)
	case !c.presigned && (ahead > v.cfg.MaxSkew || -ahead > v.cfg.MaxSkew):
		e := reject(op, ReasonRequestTimeTooSkewed, "The difference between the request time and the current time is too large.")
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
// a presigned URL could add a copy source or ACL that its signer never authorized.
//
// cloudFrontID and the payload hash are exempt. With an Authorization header, the hash is the last
// line of the canonical request, so the signature covers it anyway. With a presigned URL, it only
// adds a restriction.
func (v *Verifier) checkUnsigned(r *http.Request, c claim, params []param) *Error {
	mayRepeat := c.presigned && r.Method == http.MethodPut && v.cfg.RepeatedParamsIf != nil && v.cfg.RepeatedParamsIf()
	var unsigned []string
	for name, values := range r.Header {
		if len(name) < len(amzPrefix) || !strings.EqualFold(name[:len(amzPrefix)], amzPrefix) {
			continue
		}
		name = strings.ToLower(name)
		if slices.Contains(c.signed, name) {
			continue
		}
		if name == cloudFrontID || name == "x-amz-content-sha256" {
			continue
		}
		if mayRepeat && repeatsParam(name, values, params) {
			continue
		}
		unsigned = append(unsigned, name)
	}
	if unsigned == nil {
		return nil
	}
	slices.Sort(unsigned)
	e := reject("auth.checkUnsigned", ReasonHeadersNotSigned, "There were headers present in the request which were not signed")
	e.Headers = unsigned
	return e
}

// repeatsParam reports whether a header has the value of the only query parameter with its name.
func repeatsParam(name string, values []string, params []param) bool {
	var signed []string
	for _, p := range params {
		if strings.EqualFold(p.name, name) {
			signed = append(signed, p.value)
		}
	}
	return len(signed) == 1 && slices.Equal(signed, values)
}

// checkToken verifies the session token and rejects expired credentials. It runs after signature
// verification, so only a holder of the secret learns about expiry.
func (v *Verifier) checkToken(id Identity, token string) *Error {
	const op = "auth.checkToken"
	switch {
	case subtle.ConstantTimeCompare([]byte(id.SessionToken), []byte(token)) != 1:
		return reject(op, ReasonInvalidToken, invalidToken)
	case id.Session != nil && !v.cfg.Now().Before(id.Session.Expires):
		return reject(op, ReasonExpiredToken, "The provided token has expired.")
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
		return nil, reject(op, ReasonInvalidRequest, "x-amz-content-sha256 occurs more than once")
	}
	out := &Request{Identity: Identity{Anonymous: true}, Host: r.Host, Region: v.cfg.Region, Service: service}
	if err := v.setBody(out, r, payload, nil, nil); err != nil {
		return nil, err
	}
	return out, nil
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
