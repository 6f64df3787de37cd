package auth

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/origin"
	"github.com/ostraka/ostraka/policy"
)

// HTTPKeys provides the condition keys common to all HTTP requests.
type HTTPKeys struct {
	Request *http.Request
	Client  origin.Client
	At      time.Time
}

// ConditionKey implements ConditionKeys.
func (k HTTPKeys) ConditionKey(name string) (values []string, unread bool) {
	v := ""
	switch name {
	case "aws:SecureTransport":
		v = strconv.FormatBool(k.Client.HTTPS)
	case "aws:CurrentTime":
		v = k.At.UTC().Format("2006-01-02T15:04:05Z")
	case "aws:EpochTime":
		v = strconv.FormatInt(k.At.Unix(), 10)
	case "aws:SourceIp":
		if k.Client.Hidden {
			v = policy.HiddenBehind(k.Client.Addr)
		} else if _, err := netip.ParseAddr(k.Client.Addr); err == nil {
			v = k.Client.Addr
		}
	case "aws:UserAgent":
		v = k.Request.UserAgent()
	case "aws:Referer":
		v = k.Request.Referer()
	}
	if v == "" {
		return nil, false
	}
	return []string{v}, false
}

// SignatureKey returns the value of an S3 condition key that describes how a request was signed and
// transported, or "" if the request does not have it. The request arrived at the given time.
// https://docs.aws.amazon.com/AmazonS3/latest/API/bucket-policy-s3-sigv4-conditions.html
func SignatureKey(name string, r *http.Request, signed *Request, at time.Time) string {
	const payloadKey, payloadHeader = "s3:x-amz-content-sha256", "X-Amz-Content-Sha256"
	switch {
	case name == "s3:TlsVersion" && r.TLS != nil:
		// Behind a proxy, the client's TLS version is unknown.
		return strings.TrimPrefix(tls.VersionName(r.TLS.Version), "TLS ")
	case name == payloadKey && signed.Presigned:
		return cmp.Or(r.Header.Get(payloadHeader), UnsignedPayload)
	case name == payloadKey:
		return r.Header.Get(payloadHeader)
	case signed.Identity.Anonymous:
		return ""
	case name == "s3:signatureversion" && signed.V2:
		return algorithmV2
	case name == "s3:signatureversion":
		return algorithmV4
	case name == "s3:authType" && signed.Presigned:
		return "REST-QUERY-STRING"
	case name == "s3:authType":
		return "REST-HEADER"
	case name == "s3:signatureAge" && !signed.Time.IsZero():
		return strconv.FormatInt(max(at.Sub(signed.Time).Milliseconds(), 0), 10)
	}
	return ""
}
