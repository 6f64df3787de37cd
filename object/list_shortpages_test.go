package object

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/internal/errs"
	"github.com/ostraka/ostraka/metadata"
)

// namesOf returns the keys and common prefixes of a page, in order.
func namesOf(page *ListResult) []string {
	names := slices.Clone(page.Prefixes)
	for _, info := range page.Objects {
		names = append(names, info.Key)
	}
	slices.Sort(names)
	return names
}

func TestPagesAmongDeletedKeysAreFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newViewStack(t)
		s.putDeleteMarkers("dir/m", 800)
		s.putEmpty("dir/", "dir/a", "dir/z")
		s.at(time.Hour)

		for _, at := range []time.Time{{}, s.start.Add(time.Minute)} {
			for _, delimiter := range []string{"", "/"} {
				o := ListOptions{Prefix: "dir/", Delimiter: delimiter, Limit: 3, At: at}
				page, err := s.List(t.Context(), "bkt", o)
				noError(t, err)
				if got, want := namesOf(&page), []string{"dir/", "dir/a", "dir/z"}; !slices.Equal(got, want) {
					t.Errorf("%+v: got %q, want %q", o, got, want)
				}
			}
		}
	})
}

func TestSlowPageEndsShortOnlyAfterAnEntryOtherThanTheMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newViewStack(t)
		s.putDeleteMarkers("dir/m", 800)
		s.putEmpty("dir/", "dir/z")
		s.at(time.Hour)
		view := s.start.Add(time.Minute)
		s.stack.listed.Store(new(func(*metadata.ScanReply) { time.Sleep(shortPageDelay / 2) })) // virtual time

		for _, at := range []time.Time{{}, view} {
			for prefix, want := range map[string][]string{"dir/": {"dir/", "dir/z"}, "": {"dir/"}} {
				o := ListOptions{Prefix: prefix, Limit: 2, At: at}
				page, err := s.List(t.Context(), "bkt", o)
				noError(t, err)
				isComplete := len(want) == 2
				if got := namesOf(&page); !slices.Equal(got, want) || !isComplete && !page.Truncated {
					t.Errorf("%+v: got %q and truncated = %t, want %q", o, got, page.Truncated, want)
				}
			}
		}
	})
}

func TestSearchAmongDeletedKeysStopsWithItsRequest(t *testing.T) {
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	s.putDeleteMarkers("dir/m", 200)
	s.putEmpty("dir/", "dir/z")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var replies atomic.Int32
	s.listed.Store(new(func(*metadata.ScanReply) {
		if replies.Add(1) == 5 {
			cancel()
		}
	}))
	if page, err := s.List(ctx, "bkt", ListOptions{Prefix: "dir/", Limit: 2}); !errs.Is(err, errs.Canceled) {
		t.Errorf("a canceled listing returned %q and the error %v", namesOf(&page), err)
	}
}
