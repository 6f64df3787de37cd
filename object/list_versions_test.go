package object

import (
	"slices"
	"testing"
)

func TestVersionListingContinuesAfterChangedNullVersion(t *testing.T) {
	s := newStack(t, stackOptions{})
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	put := func(name string, state Versioning) string {
		t.Helper()
		check(s.SetVersioning(t.Context(), name, state))
		info, err := s.put(name, "k", nil, PutOptions{})
		check(err)
		return info.VersionID
	}
	for _, name := range []string{"deleted", "replaced", "marker-from-client"} {
		s.bucketFor(name, Enabled)
		older := put(name, Enabled)
		put(name, Suspended)
		newer := put(name, Enabled)
		page, err := s.ListVersions(t.Context(), name, ListVersionsOptions{Limit: 2})
		check(err)
		if name == "replaced" {
			put(name, Suspended)
		} else {
			_, err = s.Delete(t.Context(), name, "k", DeleteOptions{VersionID: new(NullVersion)})
			check(err)
		}
		o := ListVersionsOptions{KeyMarker: page.NextKeyMarker, VersionMarker: page.NextVersionMarker, Limit: 9}
		want := []string{older}
		if name == "marker-from-client" { // The position is lost, so the key is listed again.
			o.VersionMarker, want = NullVersion, []string{newer, older}
		}
		page, err = s.ListVersions(t.Context(), name, o)
		check(err)
		var got []string
		for _, v := range page.Versions {
			got = append(got, v.VersionID)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q after the marker %q, want %q", name, got, o.VersionMarker, want)
		}
	}
}

func TestUnversionedListingUsesNullAsVersionMarker(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	for _, key := range []string{"a", "b"} {
		if _, err := s.put("bkt", key, nil, PutOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	page, err := s.ListVersions(t.Context(), "bkt", ListVersionsOptions{Limit: 1})
	if err != nil || page.NextVersionMarker != NullVersion {
		t.Errorf("got the marker %q and %v, want %q", page.NextVersionMarker, err, NullVersion)
	}
}

// If the IDs of finished writes stayed in the record, they would evict those of preempted writers.
func TestFinishedWritesLeaveTheListOfRecentOperations(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Unversioned)
	for range 12 {
		if _, err := s.put("bkt", "k", nil, PutOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if st := s.stateOfKey(t, "bkt"); len(st.Ring) > 2 {
		t.Errorf("the record lists %d operations, want at most 2", len(st.Ring))
	}
}
