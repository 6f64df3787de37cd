package object

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ostraka/ostraka/metadata"
)

func TestListingUploadsByFolderReadsFewRecords(t *testing.T) {
	open := &metadata.State{Current: &metadata.Version{Status: metadata.UploadOpen}}
	for _, c := range []struct{ folders, uploadsEach, maxRecords, maxScans int }{
		{1000, 1, 1000, 1},
		{1000, 10, 10000, 10},
		{100, 100, MaxListKeys + 100*recordsPerEntry, 100},
		{50, 2000, MaxListKeys + 50*recordsPerEntry, 51},
	} {
		var items []metadata.ScanItem
		for n := range c.folders * c.uploadsEach {
			key := fmt.Appendf(nil, "%04d/%04d", n/c.uploadsEach, n%c.uploadsEach)
			items = append(items, metadata.ScanItem{Address: metadata.Address{Key: key}, State: open})
		}
		records, scans := 0, 0
		scan := func(o metadata.ScanOptions) (metadata.ScanPage, error) {
			after := string(o.After)
			if o.AfterPrefix {
				after += "\xff"
			}
			rest := items[sort.Search(len(items), func(i int) bool { return string(items[i].Address.Key) > after }):]
			page := metadata.ScanPage{Items: rest[:min(o.Limit, len(rest))], Truncated: len(rest) > o.Limit}
			if page.Truncated {
				page.After = rest[o.Limit-1].Address.Key
			}
			records += len(page.Items)
			scans++
			return page, nil
		}

		got, err := collectUploads(&Bucket{}, ListUploadsOptions{Delimiter: "/", Limit: MaxListKeys}, nil, scan)
		if err != nil || len(got.Prefixes) != c.folders || got.Truncated {
			t.Errorf("%+v: got %d prefixes, truncated %t, error %v", c, len(got.Prefixes), got.Truncated, err)
		}
		if records > c.maxRecords || scans > c.maxScans {
			t.Errorf("%+v: read %d records in %d scans", c, records, scans)
		}
	}
}

func TestPagesOfUploadsByFolderListEachEntryOnce(t *testing.T) {
	s := newStack(t, stackOptions{})
	ctx := t.Context()
	s.bucketFor("bkt", Unversioned)
	create := func(key string, count int, abort bool) {
		for range count {
			up, err := s.CreateUpload(ctx, "bkt", key, UploadOptions{})
			if err == nil && abort {
				err = s.AbortUpload(ctx, "bkt", key, up.UploadID)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	create("p/a", 2, false)
	create("p/aborted/1", 2, true)
	create("p/large/1", recordsPerEntry+3, false) // A scan for one entry ends within this folder.
	create("p/large/2", 1, false)
	create("p/large0", 1, false)
	create("p/mixed/1", 1, true)
	create("p/mixed/2", 2, false)
	create("q/outside", 1, false)

	want := strings.Fields("p/a p/a p/large/ p/large0 p/mixed/")
	for _, limit := range []int{1, 2, 5, MaxListKeys} {
		var got []string
		o := ListUploadsOptions{Prefix: "p/", Delimiter: "/", Limit: limit}
		pages := 0
		for more := true; more && pages < 10; pages++ {
			page, err := s.ListUploads(ctx, "bkt", o)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, page.Prefixes...)
			for _, up := range page.Uploads {
				got = append(got, up.Key)
			}
			o.KeyMarker = page.NextKeyMarker
			o.UploadMarker = page.NextUploadMarker
			more = page.Truncated
		}
		slices.Sort(got)
		if wantPages := (len(want) + limit - 1) / limit; !slices.Equal(got, want) || pages != wantPages {
			t.Errorf("limit %d: got %q in %d pages, want %q in %d", limit, got, pages, want, wantPages)
		}
	}
}

func TestListingUploadsOmitsFinishedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		s := newStack(t, stackOptions{})
		s.bucketFor("bkt", Unversioned)
		for range 2 * recordsPerEntry {
			id, parts := s.openUpload(t, "bkt")
			_, err := s.CompleteUpload(ctx, "bkt", "k", id, parts, CompleteOptions{})
			errOf(t, err)
		}

		// One drive misses the end of an upload, and the start of another.
		finished, parts := s.openUpload(t, "bkt")
		time.Sleep(time.Second) // The drives learn that the writes were chosen.
		s.down[1].Store(true)
		_, err := s.CompleteUpload(ctx, "bkt", "k", finished, parts, CompleteOptions{})
		errOf(t, err)
		open, _ := s.openUpload(t, "bkt")
		time.Sleep(time.Minute)
		s.down[1].Store(false)

		var rows atomic.Int64
		s.listed.Store(new(func(r *metadata.ScanReply) { rows.Add(int64(len(r.Entries))) }))
		for range coverSalts {
			page, err := s.ListUploads(ctx, "bkt", ListUploadsOptions{Limit: MaxListKeys})
			if err != nil || len(page.Uploads) != 1 || page.Uploads[0].UploadID != open || page.Truncated {
				t.Fatalf("got %+v, %v; want only the upload %s", page, err, open)
			}
			if n := rows.Swap(0); n > 4 {
				t.Errorf("the drives sent %d rows, want at most one each", n)
			}
		}
	})
}

// interruptCompletion leaves an upload as a crash does, before or after the commit of its object.
func interruptCompletion(t *testing.T, s *stack, key string, committed bool) (uploadID string) {
	t.Helper()
	ctx := t.Context()
	up, err := s.CreateUpload(ctx, "bkt", key, UploadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	part, err := s.PutPart(ctx, "bkt", key, up.UploadID, 1, bytes.NewReader(body(1, 70)), PartOptions{Size: 70})
	if err != nil {
		t.Fatal(err)
	}
	b, _ := s.control.Bucket("bkt")
	loc, id, st, err := s.locateUpload(ctx, "test", b, key, up.UploadID, true)
	if err != nil {
		t.Fatal(err)
	}
	u := s.multipart("test", loc, id)
	list := []CompletedPart{{Number: 1, ETag: part.ETag}}
	pick := func() ([]manifestPart, error) { return u.pickParts(ctx, list, false) }
	if st, err = u.beginCompletion(ctx, st, list, pick, "etag-1", &CompleteOptions{}, func() {}); err != nil {
		t.Fatal(err)
	}
	if committed {
		_, err = s.update(ctx, "test", loc, loc.objectAddress(), metadata.Operation{ID: completionOp(id)},
			func(base *metadata.State, r versionRows, round *roundState) (*metadata.Change, error) {
				return pushVersion(base, r, new(*st.Current.Completed), b.Versioning, newSalt(), s.now(), round)
			})
		if err != nil {
			t.Fatal(err)
		}
	}
	return up.UploadID
}

func TestUploadIsListedOnlyUntilItsObjectExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		s := newStack(t, stackOptions{})
		s.bucketFor("bkt", Enabled)
		put := func(key string) {
			if _, err := s.Put(ctx, "bkt", key, bytes.NewReader(body(2, 10)), PutOptions{Size: 10}); err != nil {
				t.Fatal(err)
			}
		}
		interruptCompletion(t, s, "a/current", true)
		put("b")
		interruptCompletion(t, s, "b", true)
		put("b")
		put("b")
		put("c")
		pending := interruptCompletion(t, s, "c", false)
		put("c")

		for range 2 {
			page, err := s.ListUploads(ctx, "bkt", ListUploadsOptions{Delimiter: "/", Limit: 1})
			if err != nil || len(page.Uploads) != 1 || page.Uploads[0].UploadID != pending || len(page.Prefixes) > 0 || page.Truncated {
				t.Errorf("got %+v and %v, want only the upload of the key c", page, err)
			}
		}
	})
}
