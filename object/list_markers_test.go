package object

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/ostraka/ostraka/metadata"
)

// putDeleteMarkers creates n keys under prefix whose current version is a delete marker.
func (s *stack) putDeleteMarkers(prefix string, n int) {
	s.t.Helper()
	var keys []DeleteRequest
	for i := range n {
		keys = append(keys, DeleteRequest{Key: fmt.Sprintf("%s%06d", prefix, i)})
	}
	for batch := range slices.Chunk(keys, MaxDeleteKeys) {
		outcomes, err := s.DeleteMany(context.Background(), "bkt", batch)
		if err != nil || slices.ContainsFunc(outcomes, func(o DeleteOutcome) bool { return o.Err != nil }) {
			s.t.Fatalf("failed to create delete markers: %v", err)
		}
	}
}

func (s *stack) putEmpty(keys ...string) {
	s.t.Helper()
	for _, key := range keys {
		if _, err := s.put("bkt", key, nil, PutOptions{}); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestListEndsEarlyBeforeManyDeleteMarkers(t *testing.T) {
	// In virtual time, a stall of the machine causes no hedged requests.
	synctest.Test(t, testListEndsEarlyBeforeManyDeleteMarkers)
}

func testListEndsEarlyBeforeManyDeleteMarkers(t *testing.T) {
	const markers = 1500
	ctx := context.Background()
	s := newStack(t, stackOptions{})
	s.bucketFor("bkt", Enabled)
	s.putDeleteMarkers("b/x/", markers)
	s.putEmpty("a", "b/0", "b/1", "c")
	_, err := s.Delete(ctx, "bkt", "b/0", DeleteOptions{})
	errOf(t, err)
	var rows atomic.Int64
	count := func(r *metadata.ScanReply) { rows.Add(int64(len(r.Entries))) }
	s.listed.Store(&count)

	for _, c := range []struct {
		options ListOptions
		want    []string
	}{
		{ListOptions{Prefix: "b/"}, []string{"b/1"}},                   // Only delete markers follow the entry.
		{ListOptions{Prefix: "b/", Delimiter: "/"}, []string{"b/1"}},   // A deleted common prefix follows it.
		{ListOptions{Delimiter: "/", After: "a"}, []string{"b/", "c"}}, // The prefix starts with a delete marker.
		{ListOptions{After: "a"}, []string{"b/1", "c"}},                // The second page starts with delete markers.
	} {
		for _, limit := range []int{1, 2, MaxListKeys} {
			o := c.options
			o.Limit = limit
			var got []string
			for page := range 4 {
				rows.Store(0)
				r, err := s.List(ctx, "bkt", o)
				errOf(t, err)
				// A listing reads every row from at least two drives, so scanning all delete
				// markers would take 2*markers rows.
				if page == 0 && limit == 1 && rows.Load() >= 2*markers {
					t.Errorf("%+v: the first page read %d rows for %d delete markers", o, rows.Load(), markers)
				}
				if r.Truncated && len(r.Objects)+len(r.Prefixes) == 0 {
					t.Fatalf("%+v: empty truncated page", o)
				}
				if limit == MaxListKeys && r.Truncated {
					t.Errorf("%+v: a large page ended early", o)
				}
				got = append(got, r.Prefixes...)
				for _, info := range r.Objects {
					got = append(got, info.Key)
				}
				if o.After = r.Next; !r.Truncated {
					break
				}
			}
			// Drives omit most delete markers from their replies, even when a page has to scan past
			// all of the markers.
			if limit == 1 && rows.Load() >= markers {
				t.Errorf("%+v: drives sent %d rows for the last page", o, rows.Load())
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%+v with limit %d: got %q, want %q", c.options, limit, got, c.want)
			}
		}
	}
}

// Drives omit deleted keys from their listing replies. Such an omission must not cause an outdated
// row from another drive to be listed, and an outdated delete marker must not hide a newer object.
func TestListOverDeleteMarkersIgnoresStaleDrives(t *testing.T) {
	ctx := context.Background()
	for _, stale := range []int{5, 400} {
		// These counts are below and above the limit at which drives stop omitting rows.
		s := newStack(t, stackOptions{})
		s.bucketFor("bkt", Enabled)
		s.putDeleteMarkers("a/", 200)
		s.putDeleteMarkers("c/", 3)
		for i := range stale {
			s.putEmpty(fmt.Sprintf("b/%06d", i))
		}
		drive := s.control.Layout().Drives()[0].Num
		s.down[drive].Store(true)
		s.putDeleteMarkers("b/", stale)
		want := []string{"b/000003x", "c/000001", "d"}
		s.putEmpty(want...)
		s.down[drive].Store(false)

		for range 2 * coverSalts {
			var got []string
			o := ListOptions{Limit: 3}
			for range len(want) + 1 {
				r, err := s.List(ctx, "bkt", o)
				errOf(t, err)
				for _, info := range r.Objects {
					got = append(got, info.Key)
				}
				if o.After = r.Next; !r.Truncated {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%d stale rows: got %q, want %q", stale, got, want)
			}
		}
	}
}

// BenchmarkListDeleteMarkers lists one key that has 20,000 delete markers before or after it.
func BenchmarkListDeleteMarkers(b *testing.B) {
	s := newStack(b, stackOptions{raw: true})
	s.bucketFor("bkt", Enabled)
	s.putDeleteMarkers("m/", 20_000)
	s.putEmpty("a", "z")
	for name, after := range map[string]string{"AfterEntry": "", "BeforeEntry": "a"} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if r, err := s.List(context.Background(), "bkt", ListOptions{After: after, Limit: 1}); err != nil || len(r.Objects) != 1 {
					b.Fatal(r, err)
				}
			}
		})
	}
}
