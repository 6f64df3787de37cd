package s3api

import (
	"encoding/base64"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ostraka/ostraka/object"
)

// param is one parameter of a query.
type param struct{ name, value string }

// query holds a request's decoded query parameters, in the order in which they were sent.
type query []param

// parseQuery decodes a raw query string. Unlike url.ParseQuery, it returns no parameters at all if
// any of them is malformed.
func parseQuery(raw string) (query, error) {
	if raw == "" {
		return nil, nil
	}
	q := make(query, 0, strings.Count(raw, "&")+1)
	for part := range strings.SplitSeq(raw, "&") {
		if part == "" {
			continue
		}
		name, value, _ := strings.Cut(part, "=")
		n, err := url.QueryUnescape(name)
		if err != nil {
			return nil, fail("InvalidURI", "").because(err)
		}
		v, err := url.QueryUnescape(value)
		if err != nil || !utf8.ValidString(n) || !utf8.ValidString(v) {
			return nil, fail("InvalidURI", "").because(err)
		}
		q = append(q, param{n, v})
	}
	return q, nil
}

// lookup returns the first value of name, and whether there is one.
func (q query) lookup(name string) (string, bool) {
	for i := range q {
		if q[i].name == name {
			return q[i].value, true
		}
	}
	return "", false
}

func (q query) get(name string) string {
	v, _ := q.lookup(name)
	return v
}

func (q query) has(name string) bool {
	_, ok := q.lookup(name)
	return ok
}

// count parses a page size parameter such as max-keys. The argument most is both the default and
// the upper limit.
func (q query) count(name string, most int) (int, error) {
	v, ok := q.lookup(name)
	if !ok || v == "" {
		return most, nil
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil {
		return 0, invalid(name, v, "Provided "+name+" not an integer or within integer range")
	}
	if n < 0 || n > math.MaxInt32 {
		return 0, invalid(name, v, "Argument "+name+" must be an integer between 0 and 2147483647")
	}
	return int(min(n, int64(most))), nil
}

// partNumber reads a part number, 1 to 10,000.
func partNumber(v string) (int, error) {
	n, err := strconv.Atoi(v)
	if err != nil || n < 1 || n > object.MaxParts {
		return 0, invalid("partNumber", v, "Part number must be an integer between 1 and 10000, inclusive")
	}
	return n, nil
}

// encoding parses the encoding-type parameter and reports whether it requests URL encoding.
func (q query) encoding() (bool, error) {
	switch v, ok := q.lookup("encoding-type"); {
	case !ok:
		return false, nil
	case v == "url":
		return true, nil
	default:
		return false, invalid("encoding-type", v, "Invalid Encoding Method specified in Request")
	}
}

// versionID returns the version that the query asks for, or nil.
func (q query) versionID() (*string, error) {
	v, ok := q.lookup("versionId")
	if !ok {
		return nil, nil
	}
	if v == "" {
		return nil, invalid("versionId", v, "Version id cannot be the empty string")
	}
	return &v, nil
}

// parseRange parses a Range header. It returns nil, meaning the whole object, unless the header is
// a single valid byte range. RFC 9110 allows ignoring other ranges, and AWS does so.
func parseRange(h string) *object.Range {
	spec, ok := strings.CutPrefix(h, "bytes=")
	if !ok || strings.Contains(spec, ",") {
		return nil
	}
	first, last, ok := strings.Cut(strings.TrimSpace(spec), "-")
	if !ok {
		return nil
	}
	if first == "" {
		n, ok := parseOffset(last)
		if !ok {
			return nil
		}
		if n == 0 { // A suffix of zero bytes is unsatisfiable for any object size.
			return &object.Range{First: math.MaxInt64 - 1, Last: -1}
		}
		return &object.Range{Suffix: n}
	}
	a, ok := parseOffset(first)
	if !ok {
		return nil
	}
	if last == "" {
		return &object.Range{First: a, Last: -1}
	}
	b, ok := parseOffset(last)
	if !ok || b < a {
		return nil
	}
	return &object.Range{First: a, Last: b}
}

// parseOffset parses a decimal offset, clamping values that overflow.
func parseOffset(s string) (int64, bool) {
	if s == "" {
		return 0, false
	}
	for i := 0; i < len(s); i++ {
		if s[i] < '0' || s[i] > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		n = math.MaxInt64 - 1
	}
	return min(n, math.MaxInt64-1), true
}

// parseCopyRange reads x-amz-copy-source-range, which must be bytes=first-last.
func parseCopyRange(h string) (*object.Range, error) {
	spec, ok := strings.CutPrefix(h, "bytes=")
	first, last, ok2 := strings.Cut(spec, "-")
	a, ok3 := parseOffset(first)
	b, ok4 := parseOffset(last)
	if !ok || !ok2 || !ok3 || !ok4 || b < a {
		return nil, invalid(
			"x-amz-copy-source-range",
			h,
			"The x-amz-copy-source-range value must be of the form bytes=first-last where first and last are the zero-based offsets of the first and last bytes to copy",
		)
	}
	return &object.Range{First: a, Last: b}, nil
}

// copySource is the parsed value of the x-amz-copy-source header.
type copySource struct {
	bucket, key string
	versionID   *string
}

// parseCopySource parses a copy source of the form [/]bucket/key[?versionId=id]. unescape decodes
// the bucket and the key. AWS decodes them like a query string, in which "+" means a space.
func parseCopySource(h string, unescape func(string) (string, error)) (copySource, error) {
	bad := func() (copySource, error) {
		return copySource{}, invalid("x-amz-copy-source", "x-amz-copy-source", "Invalid copy source object key")
	}
	var src copySource
	path := h
	if i := strings.LastIndex(h, "?versionId="); i >= 0 {
		v, err := url.QueryUnescape(h[i+len("?versionId="):])
		if err != nil || v == "" {
			return copySource{}, invalid("x-amz-copy-source", h, "Version id cannot be the empty string")
		}
		src.versionID, path = &v, h[:i]
	} else if strings.Contains(h, "?") {
		// An unescaped question mark is treated as part of the key, unless it is followed by
		// "versionId", which indicates a malformed query.
		if _, tail, _ := strings.Cut(h, "?"); strings.HasPrefix(tail, "versionId") {
			return bad()
		}
	}
	path, err := unescape(path)
	if err != nil || !utf8.ValidString(path) {
		return bad()
	}
	path = strings.TrimPrefix(path, "/")
	var ok bool
	if src.bucket, src.key, ok = strings.Cut(path, "/"); !ok || src.bucket == "" || src.key == "" {
		return bad()
	}
	if strings.HasPrefix(src.bucket, "arn:") {
		return copySource{}, fail("NotImplemented", "Access points as copy source are not implemented.").with("Header", "x-amz-copy-source")
	}
	if len(src.key) > object.MaxKeyLen {
		return copySource{}, fail("KeyTooLongError", "").with("Size", strconv.Itoa(len(src.key))).with("MaxSizeAllowed", strconv.Itoa(object.MaxKeyLen))
	}
	return src, nil
}

// parseETags parses header values that contain lists of ETags. It returns nil if the header is
// absent.
func parseETags(values []string) []string {
	var tags []string
	for _, v := range values {
		for len(v) > 0 {
			v = strings.TrimLeft(v, " \t,")
			if v == "" {
				break
			}
			w := strings.TrimPrefix(v, "W/")
			var tag string
			if strings.HasPrefix(w, `"`) {
				end := strings.IndexByte(w[1:], '"')
				if end < 0 {
					tag, v = w[1:], ""
				} else {
					tag, v = w[1:1+end], w[end+2:]
				}
			} else {
				tag, v, _ = strings.Cut(v, ",")
				tag = strings.TrimSpace(tag)
			}
			tags = append(tags, tag)
		}
	}
	if tags == nil && hasValue(values) {
		return []string{""} // A list of only commas is still a condition, which no ETag matches.
	}
	return tags
}

// unquote removes the quotes of one entity tag.
func unquote(tag string) string {
	if len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"' {
		return tag[1 : len(tag)-1]
	}
	return tag
}

// conditionDate parses the date of a conditional header. It returns zero if the date is invalid
// (RFC 9110) or in the future.
func conditionDate(v string, now time.Time) time.Time {
	t, ok := parseDate(v)
	if !ok || t.After(now) {
		return time.Time{}
	}
	return t
}

// zones maps the time zone names of RFC 822 to hours east of Greenwich. Clients mostly send "UTC".
var zones = map[string]int{
	"UTC": 0, "UT": 0, "Z": 0, "EST": -5, "EDT": -4, "CST": -6, "CDT": -5, "MST": -7, "MDT": -6, "PST": -8, "PDT": -7,
}

// parseDate parses an HTTP date. It also accepts time zones other than GMT, by name or offset.
func parseDate(v string) (time.Time, bool) {
	if v = strings.TrimSpace(v); v == "" {
		return time.Time{}, false
	}
	if t, err := http.ParseTime(v); err == nil && (strings.HasSuffix(v, "GMT") || !strings.Contains(v, ",")) {
		// The suffix check is needed because ParseTime ignores the zone of an RFC 850 date.
		return t, true
	}
	at := strings.LastIndexByte(v, ' ')
	if at < 0 {
		return time.Time{}, false
	}
	date, zone := v[:at], v[at+1:]
	if hours, ok := zones[strings.ToUpper(zone)]; ok {
		zone = fmt.Sprintf("%+03d00", hours)
	}
	for _, layout := range []string{"Mon, 2 Jan 2006 15:04:05 -0700", "Monday, 02-Jan-06 15:04:05 -0700", "2 Jan 2006 15:04:05 -0700"} {
		if t, err := time.Parse(layout, date+" "+zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseTimestamp parses the timestamp of a conditional delete, which is an HTTP date or in ISO 8601
// format.
func parseTimestamp(name, v string) (time.Time, error) {
	if v == "" {
		return time.Time{}, nil
	}
	if t, ok := parseDate(v); ok {
		return t, nil
	}
	if t, err := time.Parse(time.RFC3339Nano, v); err == nil {
		return t, nil
	}
	return time.Time{}, invalid(name, v, "The timestamp is not valid.")
}

// parseMD5 reads Content-MD5.
func parseMD5(v string) ([]byte, error) {
	sum, err := base64.StdEncoding.Strict().DecodeString(v)
	if err != nil || len(sum) != 16 {
		return nil, fail("InvalidDigest", "The Content-MD5 you specified was invalid.").with("Content-MD5", v)
	}
	return sum, nil
}

// skipCommonPrefix returns the marker after which a listing continues. If the marker is inside a
// common prefix, that prefix has already been listed and is skipped entirely.
func skipCommonPrefix(marker, prefix, delimiter string) (from string, rolled bool) {
	if delimiter == "" || !strings.HasPrefix(marker, prefix) {
		return marker, false
	}
	if i := strings.Index(marker[len(prefix):], delimiter); i >= 0 {
		return marker[:len(prefix)+i+len(delimiter)], true
	}
	return marker, false
}

// token returns an opaque continuation token that encodes a format version and a position.
func token(position string) string {
	return base64.RawURLEncoding.EncodeToString(append([]byte{1}, position...))
}

func parseToken(v string) (string, error) {
	b, err := base64.RawURLEncoding.DecodeString(v)
	if err != nil || len(b) < 1 || b[0] != 1 || !utf8.Valid(b) || len(b) > 2*object.MaxKeyLen+16 {
		return "", fail("InvalidArgument", "The continuation token provided is incorrect").with("ArgumentName", "continuation-token")
	}
	return string(b[1:]), nil
}
