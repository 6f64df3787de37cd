package object

import (
	"errors"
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
	noError(t, s.SetVersioning(t.Context(), "bkt", Enabled))
	for range 12 { // Updates without data get their IDs elsewhere.
		_, err := s.Delete(t.Context(), "bkt", "k", DeleteOptions{})
		noError(t, err)
	}
	if st := s.stateOfKey(t, "bkt"); len(st.Ring) > 2 {
		t.Errorf("after deletions, the record lists %d operations, want at most 2", len(st.Ring))
	}
}

// A policy can restrict listings to a prefix, so markers must not reveal keys outside of it.
func TestVersionMarkerDoesNotListKeyOutsidePrefix(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	var newest Info
	for _, key := range []string{"a", "a", "public/k", "z", "z"} {
		var err error
		newest, err = s.put("bkt", key, nil, PutOptions{})
		noError(t, err)
	}
	for key, want := range map[string][]string{"a": {"public/k"}, "z": nil} {
		for _, marker := range []string{NullVersion, newest.VersionID, "position-18446744073709551615"} {
			o := ListVersionsOptions{Prefix: "public/", KeyMarker: key, VersionMarker: marker, Limit: 9}
			page, err := s.ListVersions(t.Context(), "bkt", o)
			noError(t, err)
			var got []string
			for _, v := range page.Versions {
				got = append(got, v.Key)
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %q after the markers %q and %q, want %q", got, key, marker, want)
			}
		}
	}
	_, err := s.put("bkt", "imported", nil, PutOptions{Origin: &Origin{VersionID: "foreign", ModTime: importedAt}})
	noError(t, err)
	for _, key := range []string{"imported", "missing"} {
		o := ListVersionsOptions{Prefix: "public/", KeyMarker: key, VersionMarker: "foreign", Limit: 9}
		if _, err := s.ListVersions(t.Context(), "bkt", o); !errors.Is(err, ErrInvalidVersionID) {
			t.Errorf("got %v for an imported ID as the marker of %q, want an invalid version ID", err, key)
		}
	}
}
