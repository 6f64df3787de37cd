package differential

import (
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A request is an S3 request before it is signed and encoded.
//
// Its query, its headers and its document can contain placeholders, such as «etag», for the values
// that differ between the servers. See call.resolve.
type request struct {
	method, bucket, key string
	query               url.Values
	header              http.Header
	user                string

	body       string
	isDocument bool // the body is XML or JSON, and is sent with its Content-MD5
	form       *form
	chunks     *chunking

	style  style
	region string // the region in the signature
	v2Zone string // the name of UTC in the date of a Version 2 signature; if empty, Version 4 is used
}

// A style is a set of ways to put a request on the wire.
type style uint

const (
	presigned style = 1 << iota
	pathAsBrowser
	pathLowerHex
	pathEncodedSlash
	bucketSlash
	queryPlus
	queryBare
	queryAsBrowser
	noLength
	noMD5
	noPayloadHash
	unsignedPayloadHash
	unsignedMetadata
)

// newRequest returns a request of the root user. query is a list of names and values.
func newRequest(method string, p place, query ...string) request {
	r := request{
		method: method,
		bucket: p.bucket,
		key:    p.key,
		query:  url.Values{},
		header: http.Header{},
		user:   root,
		region: "us-east-1",
	}
	for pair := range slices.Chunk(query, 2) {
		r.query.Set(pair[0], pair[1])
	}
	return r
}

// newDocument returns a request that sends a document to a subresource.
func newDocument(method string, p place, subresource, document string) request {
	r := newRequest(method, p, subresource, "")
	r.body = document
	r.isDocument = true
	return r
}

func (r request) has(s style) bool { return r.style&s != 0 }

func (r request) isRead() bool { return r.method == http.MethodGet || r.method == http.MethodHead }

// with returns a copy of the request with some changes.
func (r request) with(changes ...change) request {
	r.query = maps.Clone(r.query)
	r.header = r.header.Clone()
	r.form = r.form.clone()
	for _, apply := range changes {
		apply(&r)
	}
	return r
}

// A change modifies a request.
type change func(*request)

func setHeader(name string, values ...string) change {
	return func(r *request) { r.header[http.CanonicalHeaderKey(name)] = values }
}

func setParameter(name string, values ...string) change {
	return func(r *request) { r.query[name] = values }
}

func setStyle(s style) change { return func(r *request) { r.style |= s } }

func setBody(body string) change { return func(r *request) { r.body = body } }

func setUser(user string) change { return func(r *request) { r.user = user } }

// edit replaces the matches of a regular expression in the body.
func edit(pattern, replacement string) change {
	re := regexp.MustCompile("(?s)" + pattern)
	return func(r *request) { r.body = re.ReplaceAllString(r.body, replacement) }
}

func all(changes ...change) change {
	return func(r *request) { *r = r.with(changes...) }
}

// A variation is a named change that makes a plain request irregular. The part of its name before
// the colon is its family. A request has at most one variation of each family.
type variation struct {
	name  string
	apply change
}

func (v variation) family() string {
	family, _, _ := strings.Cut(v.name, ":")
	return family
}

// named returns the variations FAMILY:LABEL that set a header or a parameter to each of the values.
func named(family string, set func(string, ...string) change, name string, values map[string]string) []variation {
	var variations []variation
	for _, label := range slices.Sorted(maps.Keys(values)) {
		variations = append(variations, variation{family + ":" + label, set(name, values[label])})
	}
	return variations
}

// each is like named, for values that are their own labels.
func each(family string, set func(string, ...string) change, name string, values ...string) []variation {
	labeled := map[string]string{}
	for _, value := range values {
		labeled[strings.ReplaceAll(value, " ", "_")] = value
	}
	return named(family, set, name, labeled)
}
