package remote

import (
	"cmp"
	"fmt"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// listingStore serves listings with the quirks of real stores.
type listingStore struct {
	pageSize       int
	directoryOrder bool // "a/b" precedes "a-b"
	repeatsMarker  bool // a page starts with the key or version of its marker
	needsExisting  bool // a marker that is not a key is ignored
	onlyTokens     bool // start-after is ignored
	markersLast    bool // the delete markers of a page follow its versions
}

var awkwardKeys = []string{
	"a", "a b", "a%20b", "a%3A1", "a%3A2", "a%zz", "a+b", "a-b", "a.b/c", "a/b", "a/c", "a0", "b\x01", "b\r\n", "b&<c>", "long", "z", "é", "😀",
}

// entries returns the contents of the bucket in the store's order. The ID "0" is a delete marker.
func (s listingStore) entries(versioned bool) (all []Version) {
	keys := slices.Clone(awkwardKeys)
	if s.directoryOrder {
		slices.SortFunc(keys, func(a, b string) int { return slices.Compare(strings.Split(a, "/"), strings.Split(b, "/")) })
	}
	for _, key := range keys {
		ids := []string{"null"}
		if versioned {
			ids = map[bool][]string{false: {"0", "null"}, true: {"7", "6", "5", "4", "3", "2", "1", "null"}}[key == "long"]
		}
		for _, id := range ids {
			all = append(all, Version{Key: key, ID: id, DeleteMarker: id == "0"})
		}
	}
	return all
}

func (s listingStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	versioned := q.Has("versions")
	all := slices.DeleteFunc(s.entries(versioned), func(v Version) bool { return !strings.HasPrefix(v.Key, q.Get("prefix")) })
	if s.onlyTokens {
		q.Del("start-after")
	}
	token, _ := url.QueryUnescape(q.Get("continuation-token"))
	key, id := q.Get("key-marker")+q.Get("start-after")+token, q.Get("version-id-marker")
	isMarker := func(v Version) bool { return v.Key == key && (id == "" || v.ID == id) }
	if at := slices.IndexFunc(all, isMarker); at >= 0 {
		for all = all[at:]; len(all) > 0 && isMarker(all[0]) && !s.repeatsMarker; {
			all = all[1:]
		}
	} else if !s.needsExisting {
		all = slices.DeleteFunc(all, func(v Version) bool {
			return !s.directoryOrder && v.Key < key || s.directoryOrder && slices.Compare(strings.Split(v.Key, "/"), strings.Split(key, "/")) < 0
		})
	}
	page, root := all[:min(len(all), s.pageSize)], map[bool]string{false: "ListBucketResult", true: "ListVersionsResult"}[versioned]
	fmt.Fprintf(w, "<%s><Tenant>t</Tenant><EncodingType>url</EncodingType><IsTruncated>%t</IsTruncated>", root, len(page) < len(all))
	if len(page) < len(all) { // As in Ceph 16, the key marker is not encoded.
		last := page[len(page)-1].Key
		fmt.Fprintf(w, "<NextKeyMarker>%s</NextKeyMarker>", html.EscapeString(last))
		if !versioned && !strings.Contains(last, "\x01") || s.onlyTokens {
			fmt.Fprintf(w, "<NextContinuationToken>%s</NextContinuationToken>", url.QueryEscape(last))
		}
	}
	var markers strings.Builder
	for _, v := range page {
		name := map[bool]string{false: "Version", true: "DeleteMarker"}[v.DeleteMarker]
		if !versioned {
			name = "Contents"
		}
		entry := fmt.Sprintf("<%s><Key>%s</Key><VersionId>%s</VersionId><IsLatest>%t</IsLatest><Type>Normal</Type></%[1]s>",
			name, url.QueryEscape(v.Key), v.ID, v.DeleteMarker)
		if s.markersLast && v.DeleteMarker {
			markers.WriteString(entry)
		} else {
			fmt.Fprint(w, entry)
		}
	}
	fmt.Fprintf(w, "%s</%s>", &markers, root)
}

func listRange(t *testing.T, b *Bucket, r Range) (all []Version, err error) {
	t.Helper()
	for versions, err := range b.KeysIn(t.Context(), r) {
		if err != nil {
			return all, err
		}
		if len(all) > 0 && all[len(all)-1].Key == versions[0].Key {
			t.Errorf("the versions of %q were split", versions[0].Key)
		}
		all = append(all, versions...)
	}
	return all, nil
}

func TestListingIsCompleteAtEveryPageBoundary(t *testing.T) {
	for _, s := range []listingStore{{}, {directoryOrder: true}, {repeatsMarker: true}, {needsExisting: true}, {markersLast: true}} {
		for _, s.pageSize = range []int{2, 3, 5, 1000} {
			b := openFake(t, s.ServeHTTP)
			for _, b.Versioning = range []bucket.Versioning{bucket.Unversioned, bucket.Enabled} {
				want := s.entries(b.Versioning == bucket.Enabled)
				if got, err := listRange(t, b, Range{}); err != nil || !slices.Equal(got, want) {
					t.Fatalf("%+v, versioning %v: got %v, %v; want %v", s, b.Versioning, got, err, want)
				}
				want = slices.DeleteFunc(want, func(v Version) bool { return v.Key != "long" })
				if got, err := b.ListKey(t.Context(), "long"); err != nil || !slices.Equal(got, want) {
					t.Errorf("%+v: ListKey returned %v, %v; want %v", s, got, err, want)
				}
			}
		}
	}
}

func TestListingUsesTokensIfStartAfterIsIgnored(t *testing.T) {
	s := listingStore{pageSize: 3, onlyTokens: true}
	if got, err := listRange(t, openFake(t, s.ServeHTTP), Range{}); err != nil || !slices.Equal(got, s.entries(false)) {
		t.Errorf("got %v, %v; want all keys", got, err)
	}
}

func TestAdjacentRangesOmitNoKey(t *testing.T) {
	for _, s := range []listingStore{{pageSize: 4}, {pageSize: 4, directoryOrder: true}, {pageSize: 4, needsExisting: true}} {
		b, want := openFake(t, s.ServeHTTP), s.entries(false)
		for _, bound := range append([]string{"a-", "a/", "a/bb", "m"}, awkwardKeys...) {
			low, err := listRange(t, b, Range{Until: bound})
			high, highErr := listRange(t, b, Range{After: bound})
			got := append(low, high...)
			if err != nil || highErr != nil || slices.ContainsFunc(want, func(v Version) bool { return !slices.Contains(got, v) }) ||
				slices.Contains(awkwardKeys, bound) && len(got) != len(want) {
				t.Errorf("%+v, split at %q: got %v, %v and %v, %v", s, bound, low, err, high, highErr)
			}
		}
	}
}

func TestListingRejectsPagesThatMayHideKeys(t *testing.T) {
	page := func(truncated bool, keys ...string) string {
		return fmt.Sprintf("<ListBucketResult><IsTruncated>%t</IsTruncated><Contents><Key>%s</Key></Contents></ListBucketResult>",
			truncated, strings.Join(keys, "</Key></Contents><Contents><Key>"))
	}
	for name, pages := range map[string]map[string]string{ // by start-after
		"unsorted":      {"": page(false, "b", "a")},
		"repeated":      {"": page(false, "a", "a")},
		"going back":    {"": page(true, "b", "d"), "d": page(false, "c", "e")},
		"stuck":         {"": page(true, "a"), "a": page(true, "a")},
		"looping":       {"": page(true, "a/b"), "a/b": page(true, "a-b"), "a-b": page(true, "a/b")},
		"no marker":     {"": "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>"},
		"not a listing": {"": "<html><body>Sign in</body></html>"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := openFake(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, pages[r.FormValue("start-after")]) })
			if got, err := listRange(t, b, Range{}); !errs.Is(err, errs.Unavailable) {
				t.Errorf("got %v, %v; want an error", got, err)
			}
		})
	}
}

func TestListingContinuesAfterAnEmptyPage(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, "<ListVersionsResult><EncodingType>url</EncodingType>")
		if marker := r.FormValue("key-marker"); marker == "" {
			fmt.Fprint(w, "<IsTruncated>true</IsTruncated><NextKeyMarker>a%3A1</NextKeyMarker>")
		} else if marker < "a%3A2" {
			fmt.Fprint(w, "<Version><Key>a%253A2</Key><VersionId>1</VersionId></Version>")
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	})
	b.Versioning = bucket.Enabled
	if got, err := listRange(t, b, Range{}); err != nil || len(got) != 1 || got[0].Key != "a%3A2" {
		t.Errorf("got %v, %v; want the key after the empty page", got, err)
	}
}

func TestVersionsWithoutIDsAreListedAsCurrentObjects(t *testing.T) {
	b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
		switch q := r.URL.Query(); {
		case q.Has("versions"):
			fmt.Fprint(w, "<ListBucketResult><Version><Key>deleted</Key><Generation>1</Generation></Version></ListBucketResult>")
		case q.Has("list-type"):
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>key</Key><Generation>2</Generation></Contents></ListBucketResult>")
		case q.Has("versionId"):
			w.WriteHeader(http.StatusBadRequest)
		default:
			w.Header().Set("X-Amz-Version-Id", "2")
		}
	})
	b.Versioning = bucket.Enabled
	got, err := listRange(t, b, Range{})
	if err != nil || !slices.Equal(got, []Version{{Key: "key", ID: "null"}}) || !b.CurrentOnly() {
		t.Fatalf("got %v, %v, CurrentOnly %t; want only the current object", got, err, b.CurrentOnly())
	}
	if _, err := b.Stat(t.Context(), &got[0]); err != nil {
		t.Error(err)
	}
}

func TestKeysThatSeaweedFSSkipsAreListed(t *testing.T) {
	var all []Version
	for _, key := range []string{"a", "a b", "a-b/1", "a-b/2", "a-b/3", "a-b/4", "a-b/5", "a-b+", "a.txt", "a/1", "a/2", "a/3", "a/4", "b", "b-1", "c"} {
		all = append(all, Version{Key: "dir/" + key, ID: "1"}, Version{Key: "dir/" + key, ID: "2"})
	}
	byKey := func(a, b Version) int { return strings.Compare(a.Key+"\x00"+a.ID, b.Key+"\x00"+b.ID) }
	stored := slices.Clone(all)
	slices.SortFunc(all, byKey)
	slices.SortStableFunc(stored, func(a, b Version) int {
		return slices.Compare(strings.Split(a.Key+".versions", "/"), strings.Split(b.Key+".versions", "/"))
	})
	for pageSize := 3; pageSize < len(all); pageSize++ {
		b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
			if w.Header().Set("Server", "SeaweedFS 30GB 4.18"); r.Method == http.MethodHead {
				if r.URL.Path == "/bkt/dir" { // A directory has no ETag.
					return
				}
				if serveEmptyObject(w); !slices.Contains(all, Version{Key: strings.TrimPrefix(r.URL.Path, "/bkt/"), ID: "1"}) {
					w.WriteHeader(http.StatusNotFound)
				}
				return
			}
			q, size := r.URL.Query(), pageSize
			if slices.Contains(all, Version{Key: q.Get("prefix"), ID: "1"}) {
				size = len(all) // Real pages are larger than the number of such keys.
			}
			page := slices.DeleteFunc(slices.Clone(stored), func(v Version) bool {
				return !strings.HasPrefix(v.Key, q.Get("prefix")) ||
					byKey(v, Version{Key: q.Get("key-marker"), ID: cmp.Or(q.Get("version-id-marker"), "9")}) <= 0
			})
			page = page[:min(len(page), size+1)]
			slices.SortFunc(page, byKey)
			fmt.Fprintf(w, "<ListVersionsResult><IsTruncated>%t</IsTruncated>", len(page) > size)
			for _, v := range page[:min(len(page), size)] {
				fmt.Fprintf(w, "<Version><Key>%s</Key><VersionId>%s</VersionId></Version>", v.Key, v.ID)
			}
			fmt.Fprint(w, "</ListVersionsResult>")
		})
		b.Versioning = bucket.Enabled
		if got, err := listRange(t, b, Range{}); err != nil || !slices.Equal(got, all) {
			t.Fatalf("with pages of %d: got %d of %d versions, %v", pageSize, len(got), len(all), err)
		}
	}
}

// serveKeys lists up to size of the keys that follow start-after.
func serveKeys(w http.ResponseWriter, r *http.Request, keys []string, size int) {
	keys = keys[slices.Index(keys, r.FormValue("start-after"))+1:]
	fmt.Fprintf(w, "<ListBucketResult><IsTruncated>%t</IsTruncated>", len(keys) > size)
	for _, key := range keys[:min(len(keys), size)] {
		fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
	}
	fmt.Fprint(w, "</ListBucketResult>")
}

func TestEndOfASeaweedFSPageIsListedAgain(t *testing.T) {
	var keys []string
	for i := range 1200 {
		keys = append(keys, fmt.Sprintf("%04d/part", i))
	}
	b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "SeaweedFS 30GB 4.18")
		serveKeys(w, r, keys[:min(slices.Index(keys, r.FormValue("start-after"))+990, len(keys))], 1000) // Some folders are empty.
	})
	if got, err := listRange(t, b, Range{}); err != nil || len(got) != len(keys) {
		t.Errorf("got %d of %d keys, %v", len(got), len(keys), err)
	}
}

func TestEndOfASeaweedFSListingIsConfirmed(t *testing.T) {
	b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", "SeaweedFS 30GB 4.18")
		serveKeys(w, r, map[bool][]string{true: {"a"}, false: {"a", "b"}}[r.FormValue("start-after") == ""], 1000)
	})
	if got, err := listRange(t, b, Range{}); err != nil || len(got) != 2 {
		t.Errorf("got %v, %v; want both keys", got, err)
	}
}

func TestRcloneListingsAreSorted(t *testing.T) {
	b := memoryBucket(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Amz-Request-Id", "A1D806197D212DC1")
		w.Header().Set("X-Amz-Id-2", "QTFEODA2MTk3RDIxMkRDMUExRDgwNjE5N0QyMTJEQzFBMUQ4MDYxOTdEMjEyREMxQTFEODA2MTk3RDIxMkRDMQ==")
		serveKeys(w, r, []string{"d", "a", "e", "b", "c"}, 2)
	})
	for r, want := range map[Range]string{{}: "abcde", {After: "b"}: "cde", {After: "a", Until: "d"}: "bcd"} {
		versions, err := listRange(t, b, r)
		got := ""
		for _, v := range versions {
			got += v.Key
		}
		if got != want || err != nil {
			t.Errorf("%+v: got %q, %v; want %q", r, got, err, want)
		}
	}
}

func FuzzParseListPage(f *testing.F) {
	f.Add("<ListVersionsResult><Version><Key>b</Key></Version><DeleteMarker><Key>a</Key></DeleteMarker></ListVersionsResult>")
	f.Add("<ListBucketResult><Prefix>\x01</Prefix><Contents><Key>%</Key><UserMetadata><a>b</a></UserMetadata></Contents></ListBucketResult>")
	f.Fuzz(func(t *testing.T, document string) {
		p, err := parseListPage([]byte(document))
		if err == nil {
			err = p.verifyOrder()
		}
		for i := 0; err == nil && i < len(p.Entries); i++ {
			if v := p.Entries[i].version(); v.Key == "" || v.Size < 0 || i > 0 && precedes(v.Key, p.Entries[i-1].Key) {
				t.Errorf("entry %d is %+v", i, v)
			}
		}
	})
}
