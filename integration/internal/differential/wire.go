package differential

import (
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file signs requests and encodes them as HTTP/1.1. It uses no SDK and no HTTP client, because
// they correct the irregularities that the comparison needs.

const (
	algorithm         = "AWS4-HMAC-SHA256"
	payloadHashHeader = "X-Amz-Content-Sha256"
	unsignedPayload   = "UNSIGNED-PAYLOAD"
)

// encode returns the request line with the headers, and the body.
func (r request) encode(host string, s signer) (head, body string) {
	r = r.with(setHeader("Host", host))
	if r.isDocument && !r.has(noMD5) && r.header["Content-Md5"] == nil {
		r.header.Set("Content-Md5", md5Of(r.body))
	}

	switch {
	case r.form != nil:
		r.body = r.form.encode(r, s)
	case r.user == anonymous:
	case r.v2Zone != "":
		s.signV2(r)
	case r.chunks != nil && !r.has(presigned):
		r.chunks.announce(r)
		r.body = r.chunks.encode(r.body, s, s.signV4(r))
	default:
		s.signV4(r)
	}

	mayHaveBody := r.method == http.MethodPut || r.method == http.MethodPost
	switch {
	case r.header["Transfer-Encoding"] != nil && r.body == "":
		r.body = "0\r\n\r\n"
	case r.header["Transfer-Encoding"] != nil:
		r.body = fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(r.body), r.body)
	case r.body != "" || mayHaveBody && !r.has(noLength):
		r.header.Set("Content-Length", strconv.Itoa(len(r.body)))
	}

	var b strings.Builder
	fmt.Fprintf(&b, "%s %s%s HTTP/1.1\r\n", r.method, r.wirePath(), r.wireQuery())
	for _, name := range slices.Sorted(maps.Keys(r.header)) {
		for _, value := range r.header[name] {
			b.WriteString(name + ": " + value + "\r\n")
		}
	}
	return b.String() + "\r\n", r.body
}

func (r request) path() string {
	if r.key == "" && (r.bucket == "" || !r.has(bucketSlash)) {
		return "/" + r.bucket
	}
	return "/" + r.bucket + "/" + r.key
}

var escapedByte = regexp.MustCompile("%..")

func (r request) wirePath() string {
	switch {
	case r.has(pathAsBrowser):
		return escape(r.path(), "/!$&'()*+,;=:@[]|")
	case r.has(pathLowerHex):
		return escapedByte.ReplaceAllStringFunc(escape(r.path(), "/"), strings.ToLower)
	case r.has(pathEncodedSlash) && r.key != "":
		return "/" + r.bucket + "/" + escape(r.key, "")
	}
	return escape(r.path(), "/")
}

func (r request) wireQuery() string {
	if len(r.query) == 0 {
		return ""
	}

	safe := ""
	if r.has(queryAsBrowser) {
		safe = "/:,@"
	}
	pairs := r.queryPairs(safe)
	for i := range pairs {
		if r.has(queryBare) {
			pairs[i] = strings.TrimSuffix(pairs[i], "=")
		}
		if r.has(queryPlus) {
			pairs[i] = strings.ReplaceAll(pairs[i], "%20", "+")
		}
	}
	return "?" + strings.Join(pairs, "&")
}

// queryPairs returns the escaped parameters, ordered by name.
func (r request) queryPairs(safe string) []string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(r.query)) {
		for _, value := range r.query[name] {
			pairs = append(pairs, escape(name, "")+"="+escape(value, safe))
		}
	}
	return pairs
}

// escape percent-encodes all bytes except the unreserved characters of RFC 3986 and those in safe.
func escape(text, safe string) string {
	var b strings.Builder
	for _, c := range []byte(text) {
		isAlphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if isAlphanumeric || strings.IndexByte("-_.~", c) >= 0 || strings.IndexByte(safe, c) >= 0 {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// A signer signs one request.
type signer struct {
	accessKey, secret, region string
	now                       time.Time // in UTC
}

func (s signer) timestamp() string { return s.now.Format("20060102T150405Z") }

func (s signer) scope() string { return s.now.Format("20060102") + "/" + s.region + "/s3/aws4_request" }

func (s signer) credential() string { return s.accessKey + "/" + s.scope() }

// sign returns the Version 4 signature of a text.
func (s signer) sign(text string) string {
	key := []byte("AWS4" + s.secret)
	for _, part := range append(strings.Split(s.scope(), "/"), text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return hex.EncodeToString(key)
}

// signLines signs some lines after the kind of the signature, its time and its scope.
func (s signer) signLines(kind string, lines ...string) string {
	return s.sign(kind + "\n" + s.timestamp() + "\n" + s.scope() + "\n" + strings.Join(lines, "\n"))
}

// signV4 adds a Version 4 signature to the request's headers or query, and returns it.
func (s signer) signV4(r request) string {
	payloadHash := r.header.Get(payloadHashHeader)
	switch {
	case payloadHash != "":
	case r.has(presigned):
		payloadHash = unsignedPayload
	case r.has(noPayloadHash):
		payloadHash = sha256Of(r.body)
	default:
		payloadHash = sha256Of(r.body)
		r.header.Set(payloadHashHeader, payloadHash)
	}
	if !r.has(presigned) {
		r.header.Set("X-Amz-Date", s.timestamp())
	}

	names, headers := r.canonicalHeaders(r.signsHeader)
	if r.has(presigned) {
		r.query.Set("X-Amz-Algorithm", algorithm)
		r.query.Set("X-Amz-Credential", s.credential())
		r.query.Set("X-Amz-Date", s.timestamp())
		r.query.Set("X-Amz-Expires", "604800")
		r.query.Set("X-Amz-SignedHeaders", names)
	}
	canonical := []string{r.method, escape(r.path(), "/"), strings.Join(r.queryPairs(""), "&"), headers, names, payloadHash}
	signature := s.signLines(algorithm, sha256Of(strings.Join(canonical, "\n")))

	if r.has(presigned) {
		r.query.Set("X-Amz-Signature", signature)
	} else {
		r.header.Set("Authorization", algorithm+" Credential="+s.credential()+", SignedHeaders="+names+", Signature="+signature)
	}
	return signature
}

func (r request) signsHeader(name string) bool {
	switch {
	case name == "expect", name == "transfer-encoding", name == "authorization":
		return false
	case name == "x-amz-content-sha256":
		return !r.has(unsignedPayloadHash)
	case strings.HasPrefix(name, "x-amz-meta-"):
		return !r.has(unsignedMetadata)
	}
	return true
}

// canonicalHeaders returns the names and the lines of the selected headers, as signatures cover them.
func (r request) canonicalHeaders(selects func(lowercaseName string) bool) (names, lines string) {
	values := map[string]string{}
	for name, list := range r.header {
		if lower := strings.ToLower(name); selects(lower) {
			values[lower] = strings.Join(strings.Fields(strings.Join(list, ",")), " ")
		}
	}

	sorted := slices.Sorted(maps.Keys(values))
	for _, name := range sorted {
		lines += name + ":" + values[name] + "\n"
	}
	return strings.Join(sorted, ";"), lines
}

// signV2 adds a Version 2 signature. Of all subresources, it covers only versions.
func (s signer) signV2(r request) {
	date := s.now.Format("Mon, 02 Jan 2006 15:04:05 ") + r.v2Zone
	if r.has(presigned) {
		date = strconv.FormatInt(s.now.Add(time.Hour).Unix(), 10)
	}
	_, headers := r.canonicalHeaders(func(name string) bool { return strings.HasPrefix(name, "x-amz-") })
	resource := r.wirePath()
	if r.query.Has("versions") {
		resource += "?versions"
	}

	mac := hmac.New(sha1.New, []byte(s.secret))
	fmt.Fprintf(mac, "%s\n%s\n%s\n%s\n%s%s", r.method, r.header.Get("Content-Md5"), r.header.Get("Content-Type"), date, headers, resource)
	signature := base64.StdEncoding.EncodeToString(mac.Sum(nil))

	if r.has(presigned) {
		r.query.Set("AWSAccessKeyId", s.accessKey)
		r.query.Set("Expires", date)
		r.query.Set("Signature", signature)
	} else {
		r.header.Set("Date", date)
		r.header.Set("Authorization", "AWS "+s.accessKey+":"+signature)
	}
}

func sha256Of(data string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(data))) }

func md5Of(data string) string {
	sum := md5.Sum([]byte(data))
	return base64.StdEncoding.EncodeToString(sum[:])
}

func crc32Of(data string) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte(data))))
}
