package remote

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ostraka/ostraka/bucket"
	"github.com/ostraka/ostraka/internal/errs"
)

// The responses of stores to a version marker that no longer exists.
const (
	repeatsKey    = "repeats the key"
	rejectsMarker = "rejects the marker"
	skipsKey      = "skips the key"
)

// changingStore lists versions, and changes them after the first page that ends with trigger.
type changingStore struct {
	pageSize      int
	missingMarker string
	trigger       string
	change        func(entries []string) []string

	mu      sync.Mutex
	entries []string // KEY/ID
}

func (s *changingStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, id := r.FormValue("key-marker"), r.FormValue("version-id-marker")
	at := slices.Index(s.entries, key+"/"+id)
	if at < 0 && id != "" && s.missingMarker == rejectsMarker {
		http.Error(w, "<Error><Code>InvalidArgument</Code></Error>", http.StatusBadRequest)
		return
	}
	repeats := at >= 0 || id != "" && s.missingMarker == repeatsKey
	rest := slices.DeleteFunc(slices.Clone(s.entries[at+1:]), func(e string) bool {
		return e[:1] < key || e[:1] == key && !repeats || !strings.HasPrefix(e, r.FormValue("prefix"))
	})

	page := rest[:min(len(rest), s.pageSize)]
	fmt.Fprintf(w, "<ListVersionsResult><IsTruncated>%t</IsTruncated>", len(page) < len(rest))
	for _, e := range page {
		fmt.Fprintf(w, "<Version><Key>%s</Key><VersionId>%s</VersionId></Version>", e[:1], e[2:])
	}
	fmt.Fprint(w, "</ListVersionsResult>")
	if s.change != nil && len(page) > 0 && page[len(page)-1] == s.trigger {
		s.entries = s.change(s.entries)
		s.change = nil
	}
}

// checkListsUnchangedVersions lists s, and checks that every version but the trigger appears once, in
// order.
func checkListsUnchangedVersions(t *testing.T, s *changingStore, singleKey bool) {
	t.Helper()
	isTrigger := func(e string) bool { return e == s.trigger }
	want := slices.DeleteFunc(slices.Clone(s.entries), func(e string) bool { return isTrigger(e) || singleKey && e[:1] != "k" })
	b := openFake(t, s.ServeHTTP)
	b.Versioning = bucket.Enabled
	list := func() ([]Version, error) { return listRange(t, b, Range{}) }
	if singleKey {
		list = func() ([]Version, error) { return b.ListKey(t.Context(), "k") }
	}

	versions, err := list()
	var got []string
	for _, v := range versions {
		got = append(got, v.Key+"/"+v.ID)
	}
	if err != nil || !slices.Equal(slices.DeleteFunc(got, isTrigger), want) {
		t.Errorf("a store that %s, pages of %d, change after %s: got %v, %v; want %v",
			s.missingMarker, s.pageSize, s.trigger, versions, err, want)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.change != nil {
		t.Errorf("no page of %d ended with %s", s.pageSize, s.trigger)
	}
}

func TestListingContinuesIfThePagesLastVersionIsDeleted(t *testing.T) {
	for _, c := range []struct {
		trigger   string
		pageSizes []int
		stores    []string
	}{
		{"k/null", []int{2, 3, 6}, []string{repeatsKey, rejectsMarker, skipsKey}},
		{"k/null", []int{1}, []string{repeatsKey, rejectsMarker}},
		{"k/6", []int{1, 3}, []string{repeatsKey, rejectsMarker}},
	} {
		for _, store := range c.stores {
			for _, size := range c.pageSizes {
				for _, singleKey := range []bool{false, true} {
					checkListsUnchangedVersions(t, &changingStore{
						pageSize:      size,
						missingMarker: store,
						trigger:       c.trigger,
						entries:       strings.Fields("a/1 k/8 k/7 k/6 k/5 k/4 k/null k/2 k/1 z/1"),
						change: func(entries []string) []string {
							return slices.DeleteFunc(entries, func(e string) bool { return e == c.trigger })
						},
					}, singleKey)
				}
			}
		}
	}
}

// While versioning is suspended, a write moves the null version to the top of its key.
func TestListingContinuesIfThePagesLastVersionIsReplaced(t *testing.T) {
	for _, size := range []int{1, 2, 4} {
		checkListsUnchangedVersions(t, &changingStore{
			pageSize: size,
			trigger:  "k/null",
			entries:  strings.Fields("k/5 k/4 k/3 k/null k/1 z/1"),
			change:   func([]string) []string { return strings.Fields("k/null k/5 k/4 k/3 k/1 z/1") },
		}, false)
	}
}

func TestListingFailsIfEveryVersionMarkerFails(t *testing.T) {
	for store, want := range map[string]errs.Kind{repeatsKey: errs.Unavailable, rejectsMarker: errs.Invalid} {
		s := &changingStore{pageSize: 3, missingMarker: store, entries: strings.Fields("k/5 k/4 k/3 k/2 k/1")}
		b := openFake(t, func(w http.ResponseWriter, r *http.Request) {
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "version-id-marker=", "version-id-marker=x", 1)
			s.ServeHTTP(w, r)
		})
		b.Versioning = bucket.Enabled
		if got, err := listRange(t, b, Range{}); !errs.Is(err, want) || len(got) > 0 {
			t.Errorf("a store that %s: got %v, %v; want an error of kind %q", store, got, err, want)
		}
	}
}
