package remote

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// listPage is a response to ListObjectsV2 or ListObjectVersions.
type listPage struct {
	XMLName               xml.Name
	EncodingType          string
	IsTruncated           bool
	NextContinuationToken string
	NextKeyMarker         string // not decoded, because Ceph does not encode it
	NextVersionIDMarker   string `xml:"NextVersionIdMarker"`
	// Entries holds objects, versions and delete markers in the order of the response.
	Entries []listEntry `xml:",any"`

	fromSeaweedFS, fromRclone bool
}

type listEntry struct {
	XMLName      xml.Name
	Key          string
	VersionID    string `xml:"VersionId"`
	Generation   string // Google's replacement for VersionId
	IsLatest     bool
	LastModified time.Time
	ETag         string
	Size         int64
	StorageClass string
	// Only MinIO lists UserTags and UserMetadata.
	UserTags     string
	UserMetadata struct {
		Fields []struct {
			XMLName xml.Name
			Value   string `xml:",chardata"`
		} `xml:",any"`
	}
}

var (
	errMalformedListing = errs.E(op, errs.Unavailable, "the remote's listing is malformed")
	errListingStuck     = errs.E(op, errs.Unavailable, "the remote's listing returned the same page again instead of advancing")

	// echoedKeys matches the elements in which some stores repeat a key without encoding it.
	echoedKeys = regexp.MustCompile(`<((Next)?(KeyMarker|ContinuationToken|Marker)|StartAfter|Prefix)>[^<]*</\w+>`)
)

func errListingOrder(key string) error {
	return errs.E(op, errs.Unavailable, fmt.Sprintf("the remote's listing repeats keys or is not sorted near %.200q, so it may be incomplete; "+
		"if a key there contains control characters, rename it at the remote", key))
}

// parseListPage decodes a page, and ignores unknown elements.
func parseListPage(document []byte) (*listPage, error) {
	p := new(listPage)
	err := xml.Unmarshal(document, p)
	if _, syntax := errors.AsType[*xml.SyntaxError](err); syntax { // XML cannot represent every key.
		p = new(listPage)
		err = xml.Unmarshal(echoedKeys.ReplaceAll(document, nil), p)
	}
	if err != nil || !strings.HasPrefix(p.XMLName.Local, "List") || p.XMLName.Local == "ListAllMyBucketsResult" {
		return nil, errMalformedListing
	}
	p.Entries = slices.DeleteFunc(p.Entries, func(e listEntry) bool {
		return e.XMLName.Local != "Contents" && e.XMLName.Local != "Version" && !e.isMarker()
	})
	for i := range p.Entries {
		e := &p.Entries[i]
		if strings.EqualFold(p.EncodingType, "url") {
			e.Key, err = url.QueryUnescape(e.Key)
		}
		if err != nil || e.Key == "" || e.Size < 0 {
			return nil, errMalformedListing
		}
	}
	return p, nil
}

// verifyOrder puts separately listed delete markers in their places, and verifies the order of the entries.
func (p *listPage) verifyOrder() error {
	if firstUnsorted(p.Entries, true) != "" {
		p.Entries = interleave(p.Entries)
	}
	if key := firstUnsorted(p.Entries, false); key != "" {
		return errListingOrder(key)
	}
	return nil
}

// lacksVersionIDs reports whether a response to ListObjectVersions has Google's format.
func (p *listPage) lacksVersionIDs() bool {
	return p.XMLName.Local == "ListBucketResult" && !slices.ContainsFunc(p.Entries, func(e listEntry) bool { return e.VersionID != "" }) ||
		slices.ContainsFunc(p.Entries, func(e listEntry) bool { return e.VersionID == "" && e.Generation != "" })
}

// precedes reports whether every store lists the key a before b. Most stores sort keys by their
// bytes. Stores that keep objects in directories sort the names of each directory, and so list "a/b"
// before "a-b".
func precedes(a, b string) bool {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	return a < b && (i == len(a) || b[i] != '/')
}

// firstUnsorted returns the first key that is out of order or whose entries are not adjacent, or "". If
// latestFirst is set, the current version of each key must also be its first entry.
func firstUnsorted(entries []listEntry, latestFirst bool) string {
	ended := make(map[string]bool, len(entries))
	for i := 1; i < len(entries); i++ {
		before, e := &entries[i-1], &entries[i]
		if ended[before.Key] = e.Key != before.Key; ended[e.Key] || precedes(e.Key, before.Key) || latestFirst && e.IsLatest && e.Key == before.Key {
			return e.Key
		}
	}
	return ""
}

// interleave merges the versions and the delete markers of a store that lists them separately.
func interleave(entries []listEntry) []listEntry {
	versions := slices.DeleteFunc(slices.Clone(entries), func(e listEntry) bool { return e.isMarker() })
	markers := slices.DeleteFunc(slices.Clone(entries), func(e listEntry) bool { return !e.isMarker() })
	merged := entries[:0]
	for len(versions) > 0 && len(markers) > 0 {
		v, m := &versions[0], &markers[0]
		if m.Key < v.Key || m.Key == v.Key && (m.IsLatest || !v.IsLatest && m.LastModified.After(v.LastModified)) {
			merged, markers = append(merged, *m), markers[1:]
		} else {
			merged, versions = append(merged, *v), versions[1:]
		}
	}
	return append(append(merged, versions...), markers...)
}

func (e *listEntry) isMarker() bool { return e.XMLName.Local == "DeleteMarker" }

func (e *listEntry) version() Version {
	v := Version{Key: e.Key, ID: cmp.Or(e.VersionID, object.NullVersion), ModTime: e.LastModified.Truncate(time.Millisecond), DeleteMarker: e.isMarker()}
	if !v.DeleteMarker {
		v.ETag, v.Size, v.Listed = strings.Trim(e.ETag, `"`), e.Size, e.attributes()
	}
	return v
}

// attributes returns the attributes that a MinIO listing includes, or nil.
func (e *listEntry) attributes() *Attributes {
	if len(e.UserMetadata.Fields) == 0 { // It has at least the content type.
		return nil
	}
	h := make(http.Header, len(e.UserMetadata.Fields))
	for _, f := range e.UserMetadata.Fields {
		h.Set(f.XMLName.Local, f.Value)
	}
	a, err := ParseAttributes(h)
	tags, tagsErr := url.ParseQuery(e.UserTags)
	if err != nil || tagsErr != nil {
		return nil
	}
	a.Headers, a.Class = nil, e.StorageClass // The listing omits some headers.
	for name := range tags {
		a.Tags = append(a.Tags, metadata.Field{Name: name, Value: tags.Get(name)})
	}
	SortFields(a.Tags)
	return a
}
