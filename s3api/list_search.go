package s3api

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ostraka/ostraka/metadata"
	"github.com/ostraka/ostraka/object"
)

// This file implements SearchObjects, an extension that filters a recursive listing on the server.
// The parameters are described in docs/reference/s3-compatibility.md.

// Limits of one search request.
const (
	maxSearchKeys    = 10 * object.MaxListKeys // keys examined
	maxSearchTime    = time.Second             // after which no further key is examined
	maxSearchName    = 255                     // bytes
	maxSearchFilters = 10                      // tag parameters, and also meta parameters
)

var searchParams = []string{"prefix", "name", "min-size", "max-size", "modified-since", "modified-before",
	"tag", "meta", "continuation-token", "max-keys", "encoding-type"}

// searchObjects handles SearchObjects.
func (h *Handler) searchObjects(c *call) (*response, error) {
	filter, err := parseSearchFilter(c.query)
	if err != nil {
		return nil, err
	}
	limit, err := c.query.count("max-keys", object.MaxListKeys)
	if err != nil {
		return nil, err
	}
	if limit == 0 {
		return nil, invalid("max-keys", "0", "max-keys must be at least 1.")
	}
	encode, err := c.query.encoding()
	if err != nil {
		return nil, err
	}
	o := object.ListOptions{
		Prefix:     c.query.get("prefix"),
		Limit:      object.MaxListKeys,
		AllowShort: true,
		Attributes: len(filter.tags)+len(filter.meta) > 0,
	}
	if cursor, ok := c.query.lookup("continuation-token"); ok {
		o.After, err = parseToken(cursor)
		if err != nil {
			return nil, err
		}
	}

	if o.Attributes {
		if err := c.usage.reserveAttributes(o.Limit); err != nil {
			return nil, err
		}
	}
	result, err := filter.search(c, o, limit)
	if err != nil {
		return nil, err
	}

	x := newXML("SearchObjectsResult", 640+len(result.found)*384)
	x.elem("Name", c.bucket)
	x.key("Prefix", o.Prefix, encode)
	x.int("KeyCount", int64(len(result.found)))
	x.int("ScannedCount", int64(result.scanned))
	if result.truncated {
		x.key("LastScannedKey", result.lastKey, encode)
		x.elem("NextContinuationToken", token(result.lastKey))
	}
	x.listTail(&listParams{limit: limit, encode: encode}, result.truncated)
	x.contents(c, result.found, encode, false, nil)
	x.close("SearchObjectsResult")
	return respond(x).setRegion(c), nil
}

// searchPage is the result of one search request.
type searchPage struct {
	found     []object.Info
	scanned   int    // the number of keys that were examined
	lastKey   string // the key after which the search continues
	truncated bool   // more keys follow lastKey
}

// search lists the bucket as o specifies, until limit objects have matched or the request has
// reached one of its limits.
func (f *searchFilter) search(c *call, o object.ListOptions, limit int) (searchPage, error) {
	result := searchPage{lastKey: o.After}
	var deadline time.Time
	for {
		o.After = result.lastKey
		page, err := c.h.Store.List(c.ctx, c.info, o)
		if err != nil {
			return searchPage{}, err
		}
		if deadline.IsZero() {
			// The time for the first page does not count. Otherwise, a search of a slow cluster
			// would examine one key for each request.
			deadline = c.h.Now().Add(maxSearchTime)
		}

		for i := range page.Objects {
			info := &page.Objects[i]
			if f.matchesListed(info) && f.matchesAttributes(c, info) {
				result.found = append(result.found, *info)
			}
			result.lastKey = info.Key
			result.scanned++

			if len(result.found) == limit || result.scanned == maxSearchKeys || c.h.Now().After(deadline) {
				result.truncated = page.Truncated || i+1 < len(page.Objects)
				return result, nil
			}
		}
		if !page.Truncated {
			return result, nil
		}
	}
}

// searchFilter holds the conditions of a search. An object must meet all of them.
type searchFilter struct {
	name             namePattern
	folder           int // length of the prefix up to its last slash, which name does not search
	minSize, maxSize int64
	since, before    time.Time // The zero time means no limit.
	tags, meta       []string  // Each element is NAME or NAME=VALUE.
}

// parseSearchFilter reads the conditions from the query. It ignores the other parameters.
func parseSearchFilter(q query) (*searchFilter, error) {
	f := &searchFilter{folder: strings.LastIndexByte(q.get("prefix"), '/') + 1, maxSize: 1<<63 - 1}
	for _, p := range q {
		var err error
		switch p.name {
		case "name":
			if len(p.value) > maxSearchName {
				return nil, invalid(p.name, p.value, "The name must be at most "+strconv.Itoa(maxSearchName)+" bytes long.")
			}
			f.name = newNamePattern(p.value)
		case "min-size":
			f.minSize, err = parseSearchSize(p)
		case "max-size":
			f.maxSize, err = parseSearchSize(p)
		case "modified-since":
			f.since, err = parseTimestamp(p.name, p.value)
		case "modified-before":
			f.before, err = parseTimestamp(p.name, p.value)
		case "tag":
			f.tags, err = appendSearchField(f.tags, p)
		case "meta":
			f.meta, err = appendSearchField(f.meta, p)
		case "delimiter", "start-after", "marker":
			err = invalid(p.name, p.value, "A search does not accept this parameter.")
		}
		if err != nil {
			return nil, err
		}
	}
	return f, nil
}

// parseSearchSize parses min-size or max-size.
func parseSearchSize(p param) (int64, error) {
	n, err := strconv.ParseInt(p.value, 10, 64)
	if err != nil || n < 0 {
		return 0, invalid(p.name, p.value, p.name+" must be a number of bytes.")
	}
	return n, nil
}

// appendSearchField validates a tag or meta parameter, and appends its value to list.
func appendSearchField(list []string, p param) ([]string, error) {
	switch {
	case p.value == "" || p.value[0] == '=':
		return nil, invalid(p.name, p.value, p.name+" must have the form NAME or NAME=VALUE.")
	case len(list) == maxSearchFilters:
		return nil, invalid(p.name, p.value, "A search accepts at most "+strconv.Itoa(maxSearchFilters)+" "+p.name+" parameters.")
	}
	return append(list, p.value), nil
}

// matchesListed evaluates the conditions on the fields that a listing shows.
func (f *searchFilter) matchesListed(i *object.Info) bool {
	if i.Size < f.minSize || i.Size > f.maxSize {
		return false
	}
	if !f.since.IsZero() || !f.before.IsZero() {
		precision := time.Second // Compare the time that xmlBuf.lastModified shows.
		if i.ImportedTime {
			precision = time.Millisecond
		}
		modified := i.ModTime.Truncate(precision)
		tooNew := !f.before.IsZero() && !modified.Before(f.before)
		if modified.Before(f.since) || tooNew {
			return false
		}
	}
	return f.name.matches(i.Key[f.folder:])
}

// matchesAttributes evaluates the conditions on tags and metadata. Attributes that the caller may
// not read never match. Each permission is checked before its attributes are compared, so that the
// duration of a search does not depend on them either.
func (f *searchFilter) matchesAttributes(c *call, i *object.Info) bool {
	on := target{bucket: &c.info, key: i.Key, object: i, implied: true}
	if len(f.tags) > 0 && c.allow(readTagsAction(false), on) != nil {
		return false
	}
	if len(f.meta) > 0 {
		// HeadObject returns the metadata of an SSE-C object only to a caller that has its key.
		if _, err := checkCustomerKey(i, nil, false); err != nil || c.allow("s3:GetObject", on) != nil {
			return false
		}
	}

	for _, want := range f.tags {
		if !matchesTag(i.Tags, want) {
			return false
		}
	}
	for _, want := range f.meta {
		if !matchesMetadata(i, want) {
			return false
		}
	}
	return true
}

// matchesTag reports whether want is the key of a tag, or its key and value joined by "=". A key
// may itself contain that character.
func matchesTag(tags []metadata.Field, want string) bool {
	return slices.ContainsFunc(tags, func(tag metadata.Field) bool {
		rest, ok := strings.CutPrefix(want, tag.Name)
		return ok && (rest == "" || rest[0] == '=' && rest[1:] == tag.Value)
	})
}

// matchesMetadata reports whether want, which is NAME or NAME=VALUE, describes a header that
// HeadObject returns from the object's attributes. Names are not case-sensitive, and may start with
// x-amz-meta-.
func matchesMetadata(i *object.Info, want string) bool {
	name, value, hasValue := strings.Cut(want, "=")
	if len(name) > len(metaPrefix) && strings.EqualFold(name[:len(metaPrefix)], metaPrefix) {
		name = name[len(metaPrefix):]
	} else if header, ok := storedHeader(i, name); ok && (!hasValue || header == value) {
		return true
	}
	return slices.ContainsFunc(i.Meta, func(f metadata.Field) bool {
		// A client may search for the text, for the value that it sent, or for the one that it
		// received.
		return strings.EqualFold(f.Name, name) &&
			(!hasValue || decodeWords(f.Value) == value || f.Value == value || metaValue(f.Value) == value)
	})
}

// storedHeader returns the value of a header such as Content-Type, or its default.
func storedHeader(i *object.Info, name string) (value string, ok bool) {
	for _, f := range i.Headers {
		if strings.EqualFold(f.Name, name) {
			return f.Value, true
		}
	}
	if strings.EqualFold(name, "content-type") {
		return defaultContentType, true
	}
	return "", false
}
