package accesslog

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/ostraka/ostraka/s3api"
)

// Lines is a destination for log lines, such as *logfile.Buffer. appendTo appends a line to its
// argument and does not block.
type Lines interface {
	Line(appendTo func([]byte) []byte)
}

// Log writes one line for each S3 request, and one for each additional object that the request
// affected. It implements s3api.Observer.
type Log struct {
	to   Lines
	json bool
}

// New returns a Log that writes JSON if asJSON is true, and otherwise AWS's server access log
// format: https://docs.aws.amazon.com/AmazonS3/latest/userguide/LogFormat.html.
func New(to Lines, asJSON bool) *Log {
	return &Log{to: to, json: asJSON}
}

// Observe implements s3api.Observer.
func (a *Log) Observe(_ context.Context, r *s3api.Record) {
	write := appendAWS
	if a.json {
		write = appendJSON
	}
	a.to.Line(func(b []byte) []byte {
		b = write(b, r, nil)
		for i := range r.Touched {
			b = write(b, r, &r.Touched[i])
		}
		return b
	})
}

// resources maps operations to the resource names in AWS's logs, such as OBJECT in REST.GET.OBJECT.
// Other operations use their subresource name.
var resources = map[string]string{
	"AbortMultipartUpload": "UPLOAD", "CompleteMultipartUpload": "UPLOAD", "CreateBucket": "BUCKET", "CreateMultipartUpload": "UPLOADS",
	"DeleteBucket": "BUCKET", "DeleteObject": "OBJECT", "DeleteObjects": "MULTI_OBJECT_DELETE", "GetObject": "OBJECT", "HeadBucket": "BUCKET",
	"HeadObject": "OBJECT", "ListBuckets": "SERVICE", "ListMultipartUploads": "UPLOADS", "ListObjectVersions": "BUCKETVERSIONS",
	"ListObjects": "BUCKET", "ListObjectsV2": "BUCKET", "ListParts": "UPLOAD", "PostObject": "BUCKET", "PutObject": "OBJECT", "UploadPart": "PART",
	"DeleteObjectTagging": "OBJECT_TAGGING", "GetObjectTagging": "OBJECT_TAGGING", "PutObjectTagging": "OBJECT_TAGGING",
	"GetObjectAttributes": "OBJECT_ATTRIBUTES", "GetBucketPolicy": "BUCKETPOLICY", "PutBucketPolicy": "BUCKETPOLICY", "DeleteBucketPolicy": "BUCKETPOLICY",
	"GetBucketLogging": "LOGGING_STATUS", "PutBucketLogging": "LOGGING_STATUS", "GetObjectAcl": "ACL", "PutObjectAcl": "ACL",
	"GetBucketAcl": "ACL", "PutBucketAcl": "ACL", "SearchObjects": "BUCKET",
}

// appendOperation appends an operation name such as REST.PUT.OBJECT.
func appendOperation(b []byte, r *s3api.Record) []byte {
	switch r.Operation {
	case "CopyObject":
		return append(b, "REST.COPY.OBJECT"...)
	case "UploadPartCopy":
		return append(b, "REST.COPY.PART"...)
	case "GetPage", "HeadPage":
		return append(append(append(b, "WEBSITE."...), r.Method...), ".OBJECT"...)
	}
	b = appendToken(append(b, "REST."...), r.Method)
	b = append(b, '.')
	if name, ok := resources[r.Operation]; ok {
		return append(b, name...)
	}
	name := r.Operation
	for _, verb := range []string{"Get", "Put", "Delete", "List", "Create", "Update"} {
		if rest, ok := strings.CutPrefix(name, verb); ok {
			name = strings.TrimSuffix(strings.TrimPrefix(rest, "Bucket"), "Configuration")
			break
		}
	}
	if name == "" { // The request matched no operation.
		return append(b, "UNKNOWN"...)
	}
	return append(b, strings.ToUpper(name)...)
}

// appendAWS appends a line in AWS's format. If also is not nil, the line describes that additional
// object, as AWS does for each key of DeleteObjects and for the source of a copy.
func appendAWS(b []byte, r *s3api.Record, also *s3api.Touched) []byte {
	owner, bucket, key, version, status, code := r.BucketOwner, r.Bucket, r.Key, r.VersionID, r.Status, r.Code
	if also != nil {
		bucket, key, version, status, code = also.Bucket, also.Key, also.VersionID, also.Status, also.Code
		if also.Found != nil {
			owner = also.Found.Owner
		}
	}
	b = appendToken(b, owner)
	b = appendToken(append(b, ' '), bucket)
	b = r.Start.UTC().AppendFormat(append(b, ' '), "[02/Jan/2006:15:04:05 -0700]")
	b = appendToken(append(b, ' '), r.ClientAddr)
	b = appendToken(append(b, ' '), requester(r))
	b = appendToken(append(b, ' '), r.RequestID)
	b = append(b, ' ')
	switch {
	case also == nil:
		b = appendOperation(b, r)
	case also.Operation == "DeleteObject":
		b = append(b, "BATCH.DELETE.OBJECT"...)
	case r.Operation == "UploadPartCopy":
		b = append(b, "REST.COPY.PART_GET"...)
	default:
		b = append(b, "REST.COPY.OBJECT_GET"...)
	}
	b = appendKey(append(b, ' '), key)
	b = append(b, ' ')
	if also != nil {
		b = append(b, '-')
	} else {
		b = append(b, '"')
		b = appendText(b, r.Method)
		b = appendText(append(b, ' '), r.URI)
		b = appendText(append(b, ' '), r.Proto)
		b = append(b, '"')
	}
	b = appendCount(append(b, ' '), int64(status))
	b = appendToken(append(b, ' '), code)
	if also != nil {
		b = append(b, " - - - -"...)
	} else {
		b = appendCount(append(b, ' '), r.BytesOut)
		if r.ObjectSize >= 0 {
			b = strconv.AppendInt(append(b, ' '), r.ObjectSize, 10)
		} else {
			b = append(b, " -"...)
		}
		b = strconv.AppendInt(append(b, ' '), r.Duration.Milliseconds(), 10)
		b = strconv.AppendInt(append(b, ' '), r.FirstByte.Milliseconds(), 10)
	}
	b = appendQuoted(append(b, ' '), r.Referer)
	b = appendQuoted(append(b, ' '), r.UserAgent)
	b = appendToken(append(b, ' '), version)
	b = appendToken(append(b, ' '), r.HostID)
	b = appendToken(append(b, ' '), signatureVersion(r))
	b = appendToken(append(b, ' '), cipherSuite(r))
	b = appendToken(append(b, ' '), authenticationType(r))
	b = appendToken(append(b, ' '), r.Host)
	b = appendToken(append(b, ' '), tlsVersion(r))
	// The access point, aclRequired and source region fields are always empty.
	return append(b, " - - -\n"...)
}

// requester returns the ARN of an IAM user or a session, or the canonical ID for a root user. For a
// rejected access key, it returns the key's ID after a prefix.
func requester(r *s3api.Record) string {
	if r.KeyRejected {
		return "rejected:" + r.AccessKey
	}
	if r.Principal == "" || strings.HasSuffix(r.Principal, ":root") {
		return r.Account
	}
	return r.Principal
}

func signatureVersion(r *s3api.Record) string {
	switch r.Signature {
	case 2:
		return "SigV2"
	case 4:
		return "SigV4"
	}
	return ""
}

func authenticationType(r *s3api.Record) string {
	switch {
	case r.Signature == 0:
		return ""
	case r.Presigned:
		return "QueryString"
	}
	return "AuthHeader"
}

func cipherSuite(r *s3api.Record) string {
	if r.TLSVersion == 0 {
		return ""
	}
	return suiteNames()[r.CipherSuite]
}

// suiteNames are the names of cipher suites as OpenSSL and AWS write them, such as
// ECDHE-RSA-AES128-GCM-SHA256.
var suiteNames = sync.OnceValue(func() map[uint16]string {
	names := map[uint16]string{}
	for _, s := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		name := s.Name
		if before, after, ok := strings.Cut(strings.TrimPrefix(name, "TLS_"), "_WITH_"); ok {
			// TLS 1.3 suites keep their standard names.
			name = strings.NewReplacer("_CBC", "", "AES_", "AES", "POLY1305_SHA256", "POLY1305", "_", "-").Replace(after)
			if before != "RSA" {
				name = strings.ReplaceAll(before, "_", "-") + "-" + name
			}
		}
		names[s.ID] = name
	}
	return names
})

func tlsVersion(r *s3api.Record) string {
	switch r.TLSVersion {
	case tls.VersionTLS12:
		return "TLSv1.2"
	case tls.VersionTLS13:
		return "TLSv1.3"
	}
	return ""
}

const upperHex = "0123456789ABCDEF"

func appendEscaped(b []byte, c byte) []byte { return append(b, '%', upperHex[c>>4], upperHex[c&15]) }

// appendToken appends an unquoted field, or "-" if s is empty. Characters that would end the field
// or line are percent-encoded. So is a leading bracket, as in an IPv6 host, which parsers would
// read as a timestamp.
func appendToken(b []byte, s string) []byte {
	if s == "" {
		return append(b, '-')
	}
	for i := 0; i < len(s); i++ {
		if c := s[i]; c <= ' ' || c == '"' || c >= 0x7F || c == '[' && i == 0 {
			b = appendEscaped(b, c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

// appendText appends the content of a quoted field. Spaces are not escaped.
func appendText(b []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < ' ' || c == '"' || c >= 0x7F {
			b = appendEscaped(b, c)
		} else {
			b = append(b, c)
		}
	}
	return b
}

func appendQuoted(b []byte, s string) []byte {
	b = append(b, '"')
	if s == "" {
		b = append(b, '-')
	}
	return append(appendText(b, s), '"')
}

// appendKey appends a URL-encoded object key.
func appendKey(b []byte, key string) []byte {
	if key == "" {
		return append(b, '-')
	}
	for i := 0; i < len(key); i++ {
		c := key[i]
		if c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("-_.~/", c) >= 0 {
			b = append(b, c)
		} else {
			b = appendEscaped(b, c)
		}
	}
	return b
}

func appendCount(b []byte, n int64) []byte {
	if n <= 0 {
		return append(b, '-')
	}
	return strconv.AppendInt(b, n, 10)
}

// appendJSON appends a line of JSON. Fields that are empty are left out.
func appendJSON(b []byte, r *s3api.Record, also *s3api.Touched) []byte {
	operation, bucket, key, version, status, code := r.Operation, r.Bucket, r.Key, r.VersionID, r.Status, r.Code
	if also != nil {
		operation, bucket, key, version, status, code = also.Operation, also.Bucket, also.Key, also.VersionID, also.Status, also.Code
	}
	b = append(b, `{"time":"`...)
	b = r.Start.UTC().AppendFormat(b, "2006-01-02T15:04:05.000Z")
	b = append(b, '"')
	text := func(name, value string) {
		if value != "" {
			b = append(b, ',', '"')
			b = append(b, name...)
			b = append(b, '"', ':')
			b = appendJSONString(b, value)
		}
	}
	number := func(name string, n int64) {
		b = append(b, ',', '"')
		b = append(b, name...)
		b = append(b, '"', ':')
		b = strconv.AppendInt(b, n, 10)
	}
	text("request_id", r.RequestID)
	text("remote_ip", r.ClientAddr)
	text("requester", r.Account)
	text("principal", r.Principal)
	text("access_key", r.AccessKey)
	if r.KeyRejected {
		b = append(b, `,"key_rejected":true`...)
	}
	text("operation", operation)
	if also != nil {
		text("part_of", r.Operation)
	}
	text("bucket", bucket)
	text("bucket_owner", r.BucketOwner)
	text("key", key)
	text("version_id", version)
	number("status", int64(status))
	text("error_code", code)
	if also == nil {
		text("method", r.Method)
		text("uri", r.URI)
		text("protocol", r.Proto)
		number("bytes_received", r.BytesIn)
		number("bytes_sent", r.BytesOut)
		if r.ObjectSize >= 0 {
			number("object_size", r.ObjectSize)
		}
		b = append(b, `,"total_ms":`...)
		b = appendMillis(b, r.Duration)
		b = append(b, `,"first_byte_ms":`...)
		b = appendMillis(b, r.FirstByte)
	}
	text("referer", r.Referer)
	text("user_agent", r.UserAgent)
	text("host", r.Host)
	text("host_id", r.HostID)
	text("signature", signatureVersion(r))
	text("authentication", authenticationType(r))
	text("tls_version", tlsVersion(r))
	text("cipher_suite", cipherSuite(r))
	return append(b, '}', '\n')
}

func appendMillis(b []byte, d time.Duration) []byte {
	return strconv.AppendFloat(b, float64(d.Microseconds())/1000, 'f', -1, 64)
}

// appendJSONString appends s as a JSON string. Invalid UTF-8 is replaced with U+FFFD.
func appendJSONString(b []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < ' ' || c == '"' || c == '\\' || c >= utf8.RuneSelf || c == 0x7F {
			raw, err := json.Marshal(s)
			if err != nil { // strings always marshal
				raw = []byte(`""`)
			}
			return append(b, raw...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

// Observers passes each request to several observers in order.
type Observers []s3api.Observer

// Observe implements s3api.Observer.
func (o Observers) Observe(ctx context.Context, r *s3api.Record) {
	for _, x := range o {
		x.Observe(ctx, r)
	}
}
