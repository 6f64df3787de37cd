package s3api

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/origin"
)

// Record describes a completed request, for metrics and access logs. It contains no secrets:
// signatures, session tokens and SSE-C keys are redacted from URI.
type Record struct {
	RequestID string
	Operation string // name in the operation table, or "" if none matched
	Method    string
	Bucket    string
	Key       string
	VersionID string // as requested
	Status    int
	Code      string // S3 error code, "" on success
	BytesIn   int64  // body bytes read, as sent
	BytesOut  int64  // body bytes written
	Start     time.Time
	FirstByte time.Duration // time until the response header was ready
	Duration  time.Duration
	Account   string // canonical id; "" when anonymous or not authenticated
	Principal string // ARN
	AccessKey string // access key ID, never the secret
	// KeyRejected is true if AccessKey exists, but did not authenticate the request.
	KeyRejected bool
	RemoteAddr  string
	Host        string
	UserAgent   string
	TLS         bool
	Err         error // the cause of a failure, for the log

	// client address without a port, as reported by trusted proxies if there are any
	ClientAddr   string
	ClientHidden bool   // ClientAddr may be that of a proxy; see origin.Client
	HTTPS        bool   // the client's own connection is encrypted
	URI          string // as sent, with secrets redacted
	Proto        string // such as HTTP/1.1
	Referer      string
	BucketOwner  string // canonical ID, or "" if the bucket was not looked up
	ObjectSize   int64  // full size of the object; -1 if unknown or not applicable
	HostID       string // x-amz-id-2
	Signature    int    // signature version, 2 or 4; 0 if missing or invalid
	Presigned    bool
	TLSVersion   uint16 // crypto/tls constant; 0 without TLS
	CipherSuite  uint16
	// Found is the request's bucket, or nil if it was not found. An observer must not retain the
	// pointer, but may copy the value.
	Found *bucket.Bucket
	// Touched lists the other objects that the request read or changed: the source of a copy, or
	// the keys of DeleteObjects. It is set only if Config.ObserveTouched returns true or their bucket
	// has logging enabled.
	Touched []Touched
}

// Client returns the origin of the request.
func (r *Record) Client() origin.Client {
	return origin.Client{Addr: r.ClientAddr, HTTPS: r.HTTPS, Hidden: r.ClientHidden}
}

// Touched is an object that a request affected in addition to the one in its URL.
type Touched struct {
	Operation string // GetObject or DeleteObject
	Bucket    string
	Key       string
	VersionID string // as requested
	Status    int
	Code      string
	Found     *bucket.Bucket // as in Record
}

// Observer is called on the request's goroutine after each response. It must not block.
type Observer interface {
	Observe(ctx context.Context, r *Record)
}

// observe completes the record and gives it to the Observer.
func (c *call) observe() {
	r := &c.rec
	r.URI, r.Proto, r.Referer, r.HostID, r.BucketOwner = withoutSecrets(c.r.RequestURI), c.r.Proto, withoutSecrets(c.r.Referer()), c.h.hostID, c.info.Owner
	if c.info.ID != 0 {
		r.Found = &c.info
	}
	if c.auth != nil && !c.auth.Identity.Anonymous {
		if r.Signature, r.Presigned = 4, c.auth.Presigned; c.auth.V2 {
			r.Signature = 2
		}
	}
	if c.r.TLS != nil {
		r.TLSVersion, r.CipherSuite = c.r.TLS.Version, c.r.TLS.CipherSuite
	}
	c.h.Observer.Observe(c.ctx, r)
}

// touched records an additional object that the request affected. err is the result for that
// object.
func (c *call) touched(operation string, b *bucket.Bucket, key string, version *string, err error) {
	observed := c.h.ObserveTouched != nil && c.h.ObserveTouched()
	if !observed && b.Config.Logging() == nil {
		return
	}
	t := Touched{Operation: operation, Bucket: b.Name, Key: key, Status: http.StatusOK, Found: b}
	if version != nil {
		t.VersionID = *version
	}
	if err != nil {
		f := c.h.explain(c, err)
		t.Status, t.Code = f.httpStatus(), f.code
	} else if operation == "DeleteObject" {
		t.Status = http.StatusNoContent
	}
	c.rec.Touched = append(c.rec.Touched, t)
}

// secretParams lists the lowercase names of query parameters whose values are redacted.
var secretParams = []string{"x-amz-signature", "signature", "x-amz-security-token", "x-amz-server-side-encryption-customer-key",
	"x-amz-copy-source-server-side-encryption-customer-key",
	// IAM and STS parameters, normally sent in the body
	"password", "oldpassword", "newpassword", "ldappassword", "webidentitytoken", "samlassertion"}

// redacted replaces the value of a secret parameter.
const redacted = "REDACTED"

// withoutSecrets redacts the secret parameters in a URI. A URI without any is returned unchanged.
func withoutSecrets(uri string) string {
	path, query, ok := strings.Cut(uri, "?")
	if !ok {
		return uri
	}
	var out []string
	rest := query
	for i := 0; rest != ""; i++ {
		var pair string
		pair, rest, _ = strings.Cut(rest, "&")
		name, _, has := strings.Cut(pair, "=")
		if has && secretParam(name) {
			if out == nil {
				out = strings.Split(query, "&")
			}
			out[i] = name + "=" + redacted
		}
	}
	if out == nil {
		return uri
	}
	return path + "?" + strings.Join(out, "&")
}

func secretParam(name string) bool {
	if strings.ContainsAny(name, "%+") {
		if plain, err := url.QueryUnescape(name); err == nil {
			name = plain
		}
	}
	return slices.ContainsFunc(secretParams, func(s string) bool { return strings.EqualFold(name, s) })
}
