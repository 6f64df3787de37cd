package differential

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// maxPages is the number of pages that are read of a listing.
const maxPages = 5

func isListing(operation string) bool { return strings.HasPrefix(operation, "ListObject") }

var listVariations = slices.Concat(
	each("prefix", setParameter, "prefix", "", "docs", "/", "/docs/", "./", "docs//"),
	each("delimiter", setParameter, "delimiter", "", "/", ".", "/b", "%2F"),
	each("max", setParameter, "max-keys", "", "-1", "0", "1", "2", "3", "1001", "2147483647", "9223372036854775807"),
	each("encoding-type", setParameter, "encoding-type", "", "URL", "x"),
	each("fetch-owner", setParameter, "fetch-owner", "", "true", "True", "1"),
	[]variation{
		{"prefix:too-long", setParameter("prefix", strings.Repeat("k", 1025))},
		{"encoding-type:none", func(r *request) { r.query.Del("encoding-type") }},
		{"token:", setParameter("continuation-token", "")},
		{"version-marker:", setParameter("version-id-marker", "")},
		{"version:", setParameter("versionId", "")},
	},
)

// pickListing returns a listing of a bucket, and the name of its parameter for the start.
func (c *comparison) pickListing(bucket string) (listing call, start string) {
	r := newRequest("GET", place{bucket: bucket}, "encoding-type", "url")
	switch c.random.IntN(3) {
	case 0:
		return newCall("ListObjects", r), "marker"
	case 1:
		return newCall("ListObjectsV2", r.with(setParameter("list-type", "2"))), "start-after"
	}
	return newCall("ListObjectVersions", r.with(setParameter("versions", ""))), "key-marker"
}

func (c *comparison) listObjects() {
	p := c.pickPlace(0.8)
	call, start := c.pickListing(p.bucket)
	if c.chance(0.5) {
		call.plain.query.Set("prefix", "docs/")
	}
	if c.chance(0.5) {
		call.plain.query.Set("delimiter", "/")
	}
	if c.chance(0.2) {
		call.plain.query.Set("max-keys", pick(c, "1", "2", "5"))
	}

	runes := []rune(p.key)
	own := slices.Concat(
		named("prefix", setParameter, "prefix", map[string]string{"key": p.key, "cut": string(runes[:len(runes)-1])}),
		named("start", setParameter, start, map[string]string{"key": p.key, "in-folder": "docs/sub/a"}),
		each("start", setParameter, start, "", "docs/", "/docs/c", "zz"),
	)
	if call.operation == "ListObjects" {
		own = append(own, each("list-type", setParameter, "list-type", "", "1")...)
	}

	if c.chance(0.6) {
		c.compare(c.vary(call, own, listVariations))
		return
	}
	c.compare(c.vary(call, strayVariations, signatureVariations, commonVariations))
}

// listLargeBucket lists more keys, parts or uploads than fit into a page of 1,000.
func (c *comparison) listLargeBucket() {
	call, start := c.pickListing(largeBucket)
	variations := slices.Concat(
		each("max", setParameter, "max-keys", "999", "1000", "1001", "5000"),
		each("delimiter", setParameter, "delimiter", "/"),
		each("start", setParameter, start, "docs/0009", "docs/0099/a"),
	)

	// The kinds take turns, so that a short run has each of them.
	c.uses[largeBucket]++
	switch c.uses[largeBucket] % 4 {
	case 0:
		call.plain.query.Set("prefix", "docs/")
	case 1: // This is how s3fs and Hadoop test whether a folder is empty.
		call = newCall("ListObjectsV2", newRequest("GET", place{bucket: largeBucket}, "list-type", "2", "prefix", "gone/", "max-keys", "2"))
		variations = each("delimiter", setParameter, "delimiter", "/")
	case 2:
		call = newCall("ListParts", newRequest("GET", place{largeBucket, "parts"}, "uploadId", "«upload»"))
		call.values = c.largeUpload
		variations = listPartsVariations
	case 3:
		call = listUploads(place{largeBucket, "uploads"})
		variations = listUploadsVariations
	}
	c.compare(c.varyRequest(call, variations))
}

// An entry is an object, a version, a delete marker or a common prefix in a listing.
type entry struct {
	key, size, etag, class string
	kind                   string // the name of the element
	isLatest               bool
}

const commonPrefix = "CommonPrefixes"

func (r response) entries() []entry {
	var entries []entry
	for _, e := range r.root.all("Contents", "Version", "DeleteMarker", commonPrefix) {
		listed := entry{kind: e.name(), key: r.decode(cmp.Or(e.text("Key"), e.text("Prefix"))), isLatest: e.text("IsLatest") == "true"}
		if e.name() != "DeleteMarker" {
			listed.size = e.text("Size")
			listed.etag = e.text("ETag")
			listed.class = e.text("StorageClass")
		}
		entries = append(entries, listed)
	}
	return entries
}

// readPages returns the entries of a listing's first page and of the pages after it, up to limit pages.
func (s *server) readPages(r request, page response, limit int) [][]entry {
	pages := [][]entry{page.entries()}
	for len(pages) < limit && page.root.text("IsTruncated") == "true" {
		switch {
		case r.query.Has("versions"):
			r = r.with(setParameter("key-marker", page.decode(page.root.text("NextKeyMarker"))),
				setParameter("version-id-marker", page.root.text("NextVersionIdMarker")))
		case r.query.Get("list-type") == "2":
			r = r.with(setParameter("continuation-token", page.root.text("NextContinuationToken")))
		default:
			r = r.with(setParameter("marker", page.decode(page.root.text("NextMarker"))))
		}

		page = s.send(r)
		if !page.succeeded() {
			return append(pages, []entry{{kind: page.outcome()}})
		}
		pages = append(pages, page.entries())
	}
	return pages
}

// listingFacts returns the facts of a listing, whose first page is given.
func (s *server) listingFacts(r request, first response) facts {
	// The entries become one fact, and only the first one's owner is kept.
	summary := first
	summary.root.Children = slices.DeleteFunc(slices.Clone(first.root.Children), func(e element) bool { return len(e.Children) > 0 })
	f := summary.facts(false)
	if listed := first.root.all("Contents", "Version"); len(listed) > 0 {
		f["has owner"] = strconv.FormatBool(slices.ContainsFunc(listed[0].all("Owner"), func(e element) bool { return e.text("ID") != "" }))
	}

	// These facts follow from the pages, so they are compared with them.
	for _, name := range []string{"IsTruncated", "NextMarker", "NextKeyMarker", "NextVersionIdMarker", "NextContinuationToken"} {
		delete(f, name)
	}
	if count := f["KeyCount"]; count != "" {
		f["KeyCount"] = strconv.FormatBool(count == strconv.Itoa(len(first.entries())))
	}
	f["entries"] = describePages(s.readPages(r, first, maxPages))
	return f
}

// describePages returns the entries of a listing as text. It omits an empty last page, because a
// server may set IsTruncated on a full page without searching further.
func describePages(pages [][]entry) string {
	if last := len(pages) - 1; last >= 0 && len(pages[last]) == 0 {
		pages = pages[:last]
	}

	var b strings.Builder
	for i, page := range pages {
		fmt.Fprintf(&b, "page %d:", i+1)
		for _, isPrefix := range []bool{false, true} {
			for _, e := range page {
				if (e.kind == commonPrefix) == isPrefix {
					fmt.Fprintf(&b, " %s %q %s %s %s %t;", e.kind, e.key, e.size, e.etag, e.class, e.isLatest)
				}
			}
		}
	}
	return b.String()
}

// expectedEntries calculates the pages of a listing from all versions that a server has in the bucket.
func (s *server) expectedEntries(r request) string {
	everything := newRequest("GET", place{bucket: r.bucket}, "versions", "", "encoding-type", "url")
	versions := slices.Concat(s.readPages(everything, s.mustSend(everything), math.MaxInt)...)
	return describePages(paginate(versions, r))
}

// paginate returns the pages that S3 defines for a listing of the given versions.
func paginate(versions []entry, r request) [][]entry {
	prefix := r.query.Get("prefix")
	delimiter := r.query.Get("delimiter")
	start := cmp.Or(r.query.Get("marker"), r.query.Get("start-after"), r.query.Get("key-marker"))
	slices.SortStableFunc(versions, func(a, b entry) int { return strings.Compare(a.key, b.key) })

	var listed []entry
	for _, e := range versions {
		rest, hasPrefix := strings.CutPrefix(e.key, prefix)
		isCurrent := e.isLatest && e.kind == "Version"
		if !hasPrefix || !isCurrent && !r.query.Has("versions") {
			continue
		}
		if !r.query.Has("versions") {
			e.kind = "Contents"
			e.isLatest = false
		}
		if folder, _, found := strings.Cut(rest, delimiter); found && delimiter != "" {
			e = entry{kind: commonPrefix, key: prefix + folder + delimiter}
		}

		isRepeated := e.kind == commonPrefix && len(listed) > 0 && listed[len(listed)-1] == e
		if e.key > start && !isRepeated {
			listed = append(listed, e)
		}
	}

	size, err := strconv.Atoi(r.query.Get("max-keys"))
	if err != nil || size > 1000 {
		size = 1000
	}
	if size <= 0 {
		return nil
	}
	pages := slices.Collect(slices.Chunk(listed, size))
	return pages[:min(len(pages), maxPages)]
}
