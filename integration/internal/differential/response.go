package differential

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// A response is a server's answer to a request.
type response struct {
	sent   string // the request line and the request's headers
	status int    // 0 if the server closed the connection instead
	header http.Header
	body   string
	root   element // empty for an object's data, and for a body that is not valid XML
}

// An element is an XML element.
type element struct {
	XMLName  xml.Name
	Text     string    `xml:",chardata"`
	Children []element `xml:",any"`
}

func (e element) name() string { return e.XMLName.Local }

// all returns the children that have one of the names.
func (e element) all(names ...string) []element {
	return slices.DeleteFunc(slices.Clone(e.Children), func(c element) bool { return !slices.Contains(names, c.name()) })
}

// text returns the text of the first child with a name, or "".
func (e element) text(name string) string {
	for _, child := range e.Children {
		if child.name() == name {
			return child.Text
		}
	}
	return ""
}

// decode returns the key that the response represents by a text.
func (r response) decode(text string) string {
	if !strings.EqualFold(r.root.text("EncodingType"), "url") {
		return text
	}
	key, err := url.QueryUnescape(text)
	if err != nil {
		return "invalid encoding: " + text
	}
	return key
}

// succeeded reports whether the server has served the request. That includes 304 Not Modified.
func (r response) succeeded() bool {
	return r.status >= 200 && r.status < 400 && r.root.name() != "Error"
}

// outcome returns the status, and the error code if there is one.
func (r response) outcome() string {
	if r.root.name() == "Error" {
		return fmt.Sprintf("%d %s", r.status, r.root.text("Code"))
	}
	if r.status >= 400 && r.body != "" {
		return fmt.Sprintf("%d InvalidXML", r.status)
	}
	return strconv.Itoa(r.status)
}

func (r response) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%.1500s%d\n", r.sent, r.status)
	_ = r.header.Write(&b) // A strings.Builder does not fail.
	fmt.Fprintf(&b, "\n%.1500q", r.body)
	return strings.ReplaceAll(b.String(), "\r\n", "\n")
}

// facts are the parts of a response or of a state that must be equal on both servers. The names of
// headers are in lowercase, and XML elements have their path below the root. An empty value is the
// same as none.
type facts map[string]string

// valueSeparator joins the values of a fact that occurs several times.
const valueSeparator = " | "

func (f facts) add(name, value string) {
	if f[name] != "" {
		value = f[name] + valueSeparator + value
	}
	f[name] = value
}

var (
	comparedHeader = regexp.MustCompile(`^(location|etag|x-amz-(version-id|delete-marker|copy-source-version-id|checksum-.*))$`)
	objectHeader   = regexp.MustCompile(`^(content-(type|length|range|encoding|language|disposition)|cache-control|expires|accept-ranges|` +
		`last-modified|x-amz-(meta-.*|tagging-count|storage-class|mp-parts-count|website-.*|object-lock-.*|server-side-encryption))$`)

	// volatileFact matches the facts whose values each server chooses.
	volatileFact = regexp.MustCompile(`LastModified|last-modified|Initiated|CreationDate|UploadId|Token|Next(Key)?Marker|IdMarker|` +
		`(Owner|Initiator|Grantee)/(ID|DisplayName)`)
	versionFact = regexp.MustCompile(`(?i)version-?id$`)
	keyFact     = regexp.MustCompile(`(^|/)(Key|Prefix|Delimiter|StartAfter|Marker|KeyMarker)$`)
	loopback    = regexp.MustCompile(`//127\.0\.0\.1:\d+`)
)

// facts returns the facts of a response. isObject tells whether its body is an object's data.
func (r response) facts(isObject bool) facts {
	f := facts{}
	if !r.succeeded() || r.status == http.StatusNotModified {
		return f
	}

	for name, values := range r.header {
		name = strings.ToLower(name)
		if comparedHeader.MatchString(name) || isObject && objectHeader.MatchString(name) {
			f[name] = r.normalize(name, strings.Join(values, ","))
		}
	}

	switch {
	case isObject:
		f["data"] = fmt.Sprintf("%d bytes with CRC32 %s", len(r.body), crc32Of(r.body))
	case r.root.name() == "Tagging":
		f["tags"] = r.tags()
	case r.root.name() != "":
		r.addElements(f, r.root, "")
	case strings.HasPrefix(r.body, "<"):
		f["data"] = "invalid XML"
	}
	return f
}

func (r response) addElements(f facts, parent element, prefix string) {
	for _, e := range parent.Children {
		path := prefix + e.name()
		if len(e.Children) == 0 && e.Text != "" {
			f.add(path, r.normalize(path, e.Text))
		}
		r.addElements(f, e, path+"/")
	}
}

// normalize removes the parts of a value that can differ between two equal servers.
func (r response) normalize(name, value string) string {
	switch {
	case value == "" || value == "null":
		return value
	case name == "ObjectSize" && value == "0": // MinIO omits this value.
		return ""
	case name == "Error/Key": // Only MinIO removes the slashes here.
		return strings.TrimLeft(value, "/")
	case name == "IsPublic":
		return strings.ToLower(value)
	case versionFact.MatchString(name):
		return "id"
	case volatileFact.MatchString(name):
		return "present"
	case keyFact.MatchString(name):
		return r.decode(value)
	case strings.EqualFold(name, "location"):
		if unescaped, err := url.PathUnescape(value); err == nil {
			value = unescaped
		}
		return loopback.ReplaceAllString(value, "//host")
	}
	return value
}

// tags returns the tags in a Tagging document, in the form a=b&c=d.
func (r response) tags() string {
	var tags []string
	for _, set := range r.root.all("TagSet") {
		for _, tag := range set.all("Tag") {
			tags = append(tags, tag.text("Key")+"="+tag.text("Value"))
		}
	}
	slices.Sort(tags)
	return strings.Join(tags, "&")
}
